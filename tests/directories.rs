//! Where nodes keep their state, and who can read it.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value as Json;
use synod::api::{Got, Wrote};
use tempfile::TempDir;

use crate::support::nodes::{Nodes, SYNOD, address_of};
use crate::support::ports::Ports;
use crate::support::process::Ran;
use crate::support::until_so;

/// The program in this directory, of a user whose home is this one.
fn synod(dir: &Path, home: &Path) -> Command {
    let mut command = Command::new(SYNOD);
    command.current_dir(dir).env("HOME", home).env_remove("XDG_STATE_HOME").env_remove("RUST_LOG");
    command.env("XDG_CONFIG_HOME", "/nowhere");
    command
}

/// All that is below a directory, each with its mode.
fn below(dir: &Path) -> Vec<(PathBuf, u32)> {
    let mut found = Vec::new();
    for entry in fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        // A file of SQLite's may vanish meanwhile.
        let Ok(about) = fs::metadata(&path) else { continue };
        found.push((path.clone(), about.permissions().mode() & 0o777));
        if about.is_dir() {
            found.extend(below(&path));
        }
    }
    found
}

#[test]
fn the_state_is_in_the_home_of_its_user_who_alone_can_read_it() {
    let (dir, home, ports) = (TempDir::new().unwrap(), TempDir::new().unwrap(), Ports::take(3));
    let data = home.path().join(".local/state/synod");
    let told = |command: &mut Command| -> Json {
        let ran = Ran::of(command.args(["config", "--output", "json"]), "");
        serde_json::from_str::<Json>(ran.good()[0]).unwrap()["data"].clone()
    };
    assert_eq!(told(&mut synod(dir.path(), home.path())), *data.to_str().unwrap());
    assert_eq!(told(synod(dir.path(), home.path()).env("XDG_STATE_HOME", "/srv")), "/srv/synod");

    let first = ports.first().to_string();
    let mut shell = synod(dir.path(), home.path());
    // What the user lets others read by default makes no difference.
    let script = format!("set value 5 on {first}\nput k v\ncreate notes\n");
    Ran::of(shell.args(["--nodes", "3", "--base-port", &first]), &script).good();
    let found = below(&home.path().join(".local"));
    for name in ["node.db", "seal", "reserve", "lock", "node.log", "default.txt"] {
        assert!(found.iter().any(|(path, _)| path.ends_with(name)), "no {name} in {found:?}");
    }
    for (path, mode) in &found {
        assert_eq!(*mode, if path.is_dir() { 0o700 } else { 0o600 }, "{}", path.display());
    }
    assert!(data.join(&first).join("node.db").exists());
    assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 0);

    // In a checkout it is as the README says.
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    assert_eq!(told(&mut synod(root, home.path())), *root.join("data").to_str().unwrap());
}

#[test]
fn who_cannot_keep_state_learns_which_option_helps() {
    let (dir, ports) = (TempDir::new().unwrap(), Ports::take(1));
    let (first, good) = (ports.first().to_string(), dir.path().join("good"));
    let address = format!("127.0.0.1:{first}");
    let serve = |data: &str, seal: &str| {
        let member = format!("1={address}");
        let args = ["serve", "--id", "1", "--listen", &address, "--member", &member, "--data", data, "--seal", seal];
        Ran::of(synod(dir.path(), dir.path()).args(args), "")
    };
    // Not even root can make a directory there.
    for (ran, option) in [
        (serve("/proc/synod", "seals"), "--data"),
        (serve(good.to_str().unwrap(), "/dev/null/seals"), "--seal"),
        (
            Ran::of(
                synod(dir.path(), dir.path()).args(["--nodes", "1", "--base-port", &first, "--data", "/proc/s"]),
                "",
            ),
            "--data",
        ),
    ] {
        assert_eq!(ran.code, Some(3), "{ran:?}");
        ran.complains(&["no state can be kept in /", &format!("name another directory with {option}")]);
    }
}

/// A node that is started with fewer members than the cluster has could lead alone.
#[test]
fn a_node_keeps_to_the_founders_of_its_cluster() {
    let mut nodes = Nodes::service(3);
    until_so("a leader", || nodes.client(0).call::<_, Wrote>("kv.put", &("color", "blue")).is_ok());
    nodes.kill(0);
    let (port, dir) = (nodes.ports.at(0), nodes.data_of(0));
    let (id, address) = (port.to_string(), address_of(port));
    let mut alone = Command::new(SYNOD);
    alone.args(["serve", "--until-stdin-closes", "--id", &id, "--listen", &address]);
    alone.args(["--member", &format!("{id}={address}"), "--data"]).arg(dir).env_remove("RUST_LOG");
    let refused = alone.output().unwrap();
    let said = String::from_utf8_lossy(&refused.stderr);
    assert!(refused.status.code() == Some(2) && said.contains("was founded by the nodes"), "{refused:?}");
    nodes.start(0);
    until_so("the cluster's key", || nodes.client(0).call::<_, Got>("kv.get", &("color",)).is_ok_and(|got| got.found));
}
