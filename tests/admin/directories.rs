//! The location and permissions of data directories.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use serde_json::Value as Json;
use synod::api::{Got, Status, WriteOptions, Wrote};
use synod::protocol::faults::UNAVAILABLE;
use synod::protocol::values::shown;
use tempfile::TempDir;

use crate::support::nodes::{Nodes, SYNOD, address_of, fault};
use crate::support::ports::Ports;
use crate::support::process::{Process, Ran, Running};
use crate::support::shell::Shell;
use crate::support::{until, wait_for};

/// A `synod` command with this working directory and home directory.
fn synod(dir: &Path, home: &Path) -> Command {
    let mut command = Command::new(SYNOD);
    command.current_dir(dir).env("HOME", home).env_remove("XDG_STATE_HOME").env_remove("RUST_LOG");
    command.env("XDG_CONFIG_HOME", "/nowhere");
    command
}

/// All paths below a directory, each with its mode.
fn list_tree(dir: &Path) -> Vec<(PathBuf, u32)> {
    let mut found = Vec::new();
    for entry in fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        // SQLite may delete one of its files in the meantime.
        let Ok(about) = fs::metadata(&path) else { continue };
        found.push((path.clone(), about.permissions().mode() & 0o777));
        if about.is_dir() {
            found.extend(list_tree(&path));
        }
    }
    found
}

#[test]
fn state_defaults_to_a_private_directory_in_the_users_home() {
    let (dir, home, ports) = (TempDir::new().unwrap(), TempDir::new().unwrap(), Ports::take(3));
    let data = home.path().join(".local/state/synod");
    let config = |command: &mut Command| -> Json {
        let ran = Ran::run(command.args(["config", "--output", "json"]), "");
        serde_json::from_str::<Json>(ran.success()[0]).unwrap()["data"].clone()
    };
    assert_eq!(config(&mut synod(dir.path(), home.path())), *data.to_str().unwrap());
    assert_eq!(config(synod(dir.path(), home.path()).env("XDG_STATE_HOME", "/srv")), "/srv/synod");

    let first = ports.first().to_string();
    let mut shell = synod(dir.path(), home.path());
    // The user's umask makes no difference.
    let script = format!("set value 5 on {first}\nput k v\ncreate notes\n");
    Ran::run(shell.args(["--nodes", "3", "--base-port", &first]), &script).success();
    let found = list_tree(&home.path().join(".local"));
    for name in ["node.db", "seal", "reserve", "lock", "cluster", "node.log", "default.txt"] {
        assert!(found.iter().any(|(path, _)| path.ends_with(name)), "no {name} in {found:?}");
    }
    for (path, mode) in &found {
        assert_eq!(*mode, if path.is_dir() { 0o700 } else { 0o600 }, "{}", path.display());
    }
    assert!(data.join(&first).join("node.db").exists());
    assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 0);

    // In a source checkout the default is `./data`, as documented in the README.
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    assert_eq!(config(&mut synod(root, home.path())), *root.join("data").to_str().unwrap());
}

/// A working directory and a home, with a lab of three nodes.
struct User {
    dir: TempDir,
    home: TempDir,
    ports: Ports,
}

impl User {
    fn new() -> Self {
        Self { dir: TempDir::new().unwrap(), home: TempDir::new().unwrap(), ports: Ports::take(3) }
    }

    /// Runs the program with these arguments and the lab's ports.
    fn run(&self, args: &[&str], script: &str) -> Ran {
        let first = self.ports.first().to_string();
        Ran::run(self.synod().args(args).args(["--nodes", "3", "--base-port", &first]), script)
    }

    fn synod(&self) -> Command {
        synod(self.dir.path(), self.home.path())
    }

    fn default_dir(&self) -> PathBuf {
        self.home.path().join(".local/state/synod")
    }
}

const USING_LOCAL: &str = "using the state in ./data";

#[test]
fn state_that_is_only_in_the_working_directory_is_used() {
    let user = User::new();
    user.run(&["--data", "data"], "put color blue\n").success();

    let ran = user.run(&[], "get color\n");
    assert!(ran.assert_exit(0).concat().contains("blue"), "{ran:?}");
    assert!(ran.stderr.contains(USING_LOCAL) && ran.stderr.lines().count() == 1, "{ran:?}");

    let ran = user.run(&["config", "--output", "json"], "");
    let config: Json = serde_json::from_str(ran.assert_exit(0)[0]).unwrap();
    assert_eq!(config["data"], *user.dir.path().canonicalize().unwrap().join("data").to_str().unwrap());

    let (first, address) = (user.ports.first().to_string(), address_of(user.ports.first()));
    let mut serve = user.synod();
    serve.args(["serve", "--lab", "--until-stdin-closes", "--id", &first, "--listen", &address]);
    serve.args(user.ports.all().into_iter().map(|port| format!("--member={port}={}", address_of(port))));
    let ran = Ran::run(&mut serve, "");
    ran.assert_exit(0);
    ran.assert_stderr(&[USING_LOCAL]);

    let mut up = user.synod();
    up.args(["up", "--nodes", "3", "--base-port", &first]).stdout(Stdio::piped()).stderr(Stdio::piped());
    let up = Running::capture(Process(up.spawn().unwrap()));
    wait_for("the key", || Shell::connect(user.ports.first()).commands(["get color"]).stdout.contains("blue"));
    up.process.signal("TERM");
    up.finish().assert_stderr(&[USING_LOCAL]);
    assert!(!user.default_dir().exists());
}

#[test]
fn default_directory_is_preferred_if_it_and_the_working_directory_have_state() {
    let user = User::new();
    user.run(&[], "put color green\n").success();
    user.run(&["--data", "data"], "put color blue\n").success();
    let ran = user.run(&[], "get color\n");
    assert!(ran.assert_exit(0).concat().contains("green"), "{ran:?}");
    ran.assert_stderr(&["ignoring that in ./data"]);
}

#[test]
fn an_unrelated_data_directory_is_left_alone() {
    let user = User::new();
    let data = user.dir.path().join("data");
    // A directory with a node's name and no state, and the state of a node that is not in this lab.
    for file in [data.join(user.ports.first().to_string()).join("notes.txt"), data.join("1/node.db")] {
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::write(file, "").unwrap();
    }
    let before = list_tree(&data);
    user.run(&[], "put color green\n").success();
    assert!(user.default_dir().join(user.ports.first().to_string()).join("node.db").exists());
    assert_eq!(list_tree(&data), before);
}

#[test]
fn permission_fixes_are_logged_in_one_line_per_node() {
    let user = User::new();
    let data = user.dir.path().join("state");
    user.run(&["--data", "state"], &format!("set value 5 on {}\n", user.ports.first())).success();
    // The modes that the first release left under the usual umask.
    for (path, _) in list_tree(&data) {
        fs::set_permissions(&path, fs::Permissions::from_mode(if path.is_dir() { 0o755 } else { 0o644 })).unwrap();
    }
    let ran = user.run(&["--data", "state"], "status\n");
    ran.assert_exit(0);
    assert_eq!(ran.stderr.lines().count(), 3, "{ran:?}");
    for port in user.ports.all() {
        ran.assert_stderr(&[&format!("state/{port} or files in it were accessible to other users")]);
        let dir = data.join(port.to_string());
        let log = fs::read_to_string(dir.join("node.log")).unwrap();
        assert!(!log.contains("other users") && !log.contains("cannot restrict access"));
        for name in ["", "node.db", "seal", "decided"] {
            assert_eq!(fs::metadata(dir.join(name)).unwrap().permissions().mode() & 0o077, 0, "{name}");
        }
    }
    user.run(&["--data", "state"], "status\n").success();
}

#[test]
fn an_unusable_directory_error_names_the_option_to_change() {
    let (dir, ports) = (TempDir::new().unwrap(), Ports::take(1));
    let (first, good) = (ports.first().to_string(), dir.path().join("good"));
    let address = format!("127.0.0.1:{first}");
    let serve = |data: &str, seal: &str| {
        let member = format!("1={address}");
        let args = ["serve", "--id", "1", "--listen", &address, "--member", &member, "--data", data, "--seal", seal];
        Ran::run(synod(dir.path(), dir.path()).args(args), "")
    };
    // Not even root can create a directory there.
    for (ran, option, code) in [
        (serve("/proc/synod", "seals"), "--data", 2),
        (serve(good.to_str().unwrap(), "/dev/null/seals"), "--seal", 2),
        (
            Ran::run(
                synod(dir.path(), dir.path()).args(["--nodes", "1", "--base-port", &first, "--data", "/proc/s"]),
                "",
            ),
            "--data",
            3,
        ),
    ] {
        assert_eq!(ran.code, Some(code), "{ran:?}");
        ran.assert_stderr(&["cannot use directory /", &format!("choose another with {option}")]);
    }
}

/// The directory holds the membership, so a node whose options name only itself cannot lead alone.
#[test]
fn stored_membership_overrides_the_start_options() {
    let mut nodes = Nodes::production(3);
    wait_for("a leader", || nodes.client(0).call::<_, Wrote>("kv.put", &("color", "blue")).is_ok());
    nodes.kill_all();
    let (port, dir) = (nodes.ports.at(0), nodes.data_of(0));
    let (id, address) = (port.to_string(), address_of(port));
    let mut alone = Command::new(SYNOD);
    alone.args(["serve", "--until-stdin-closes", "--id", &id, "--listen", &address]);
    alone.args(["--member", &format!("{id}={address}"), "--data"]).arg(dir).env_remove("RUST_LOG");
    let _alone = Process(alone.stdin(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap());
    let status: Status = until("the node to start", || nodes.client(0).call("status", &()).ok());
    assert_eq!(status.members.len(), 3, "{status:?}");
    let options = WriteOptions { deadline_ms: Some(500), ..WriteOptions::default() };
    assert_eq!(fault(nodes.client(0).call::<_, Wrote>("kv.put", &("color", "red", options))).code, UNAVAILABLE.code);
    nodes.start(1);
    let got: Got = until("the cluster's key", || nodes.client(0).call("kv.get", &("color",)).ok());
    assert_eq!(got.value.map(|value| shown(&value)).as_deref(), Some("blue"));
}
