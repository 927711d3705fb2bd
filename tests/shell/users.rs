//! Two users share a machine. Each test has a loopback interface of its own, because it needs the default ports.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::process::Command;

use tempfile::TempDir;

use crate::support::nodes::SYNOD;
use crate::support::process::Ran;
use crate::support::tools::runs;

/// `ann` and `bob` run a command as that user, in that user's home. All processes end with the script.
const PRELUDE: &str = r#"
ip link set lo up
as() { user=$1; shift; install -d -o "$user" "$user"; (cd "$user"; HOME=$PWD setpriv --reuid "$user" --regid "$user" --clear-groups "$@"); }
ann() { as 61001 "$@"; }
bob() { as 61002 "$@"; }
"#;

fn run(script: &str) -> Option<Ran> {
    let isolated = ["--net", "--pid", "--fork", "--kill-child", "--mount-proc"];
    runs("unshare", &[&isolated[..], &["setpriv", "--reuid", "61001", "true"]].concat()).then(|| {
        let dir = TempDir::new().unwrap();
        fs::set_permissions(dir.path(), Permissions::from_mode(0o755)).unwrap();
        // The build directory may be closed to other users.
        let program = dir.path().join("synod");
        fs::hard_link(SYNOD, &program).or_else(|_| fs::copy(SYNOD, &program).map(drop)).unwrap();
        let mut command = Command::new("unshare");
        command.env_clear().env("PATH", format!("{}:/usr/sbin:/usr/bin:/sbin:/bin", dir.path().display()));
        command.args(isolated).args(["sh", "-ec", &format!("{PRELUDE}{script}")]).current_dir(dir.path());
        Ran::run(&mut command, "")
    })
}

#[test]
fn the_second_user_gets_a_lab_of_their_own() {
    let script = "
        lab=$(ann synod up --detach | grep -o 'kill [0-9]*')
        ann synod put owner ann >/dev/null
        bob synod -c 'restart --all' -c 'put owner bob' >/dev/null
        ann synod get owner
        bob synod get owner
        bob synod up --detach >/dev/null
        bob synod export | grep -o '\"bob\"'
        synod --connect 127.0.0.1:8000 get owner
        bob synod --base-port 8000 get owner || echo refused
        bob curl -sf http://127.0.0.1:8000/livez >/dev/null && echo probed
        bob curl -s -o /dev/null -w '%{http_code}\\n' http://127.0.0.1:8000/keys
        $lab
        bob synod get owner";
    let Some(ran) = run(script) else { return };
    assert_eq!(ran.assert_exit(0), ["ann", "bob", "\"bob\"", "ann", "refused", "probed", "403", "bob"], "{ran:?}");
    ran.assert_stderr(&["another user's lab has the usual ports", "belongs to another user of this machine"]);
}

#[test]
fn an_option_opens_a_node_to_all_local_users() {
    let script = "
        ann synod serve --id 1 --member 1=127.0.0.1:7001 --new --all-local-users >/dev/null 2>&1 &
        timeout 60 sh -c 'until curl -sf http://127.0.0.1:7001/readyz >/dev/null; do sleep 0.1; done'
        bob synod --connect 127.0.0.1:7001 put owner bob >/dev/null
        ann synod --connect 127.0.0.1:7001 get owner";
    let Some(ran) = run(script) else { return };
    assert_eq!(ran.success(), ["bob"], "{ran:?}");
}
