//! The program as operators use it: from shell scripts, with their files, and while a node hangs.

mod backups;
mod composition;
mod exports;
mod files;
mod hung_nodes;
mod input;
mod labs;
mod programs;
mod waits;

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::{env, fs};

use serde_json::Value as Json;
use tempfile::TempDir;

use crate::support::nodes::{Nodes, SYNOD, address_of};
use crate::support::process::{Process, Ran, Running};
use crate::support::wait_for;

/// A directory in which `sh` runs scripts, with `synod` on the path.
struct Workdir {
    dir: TempDir,
    /// The value of `SYNOD_CONNECT`.
    connect: String,
}

impl Workdir {
    fn new() -> Self {
        Self { dir: TempDir::new().unwrap(), connect: String::new() }
    }

    fn connect(nodes: &Nodes) -> Self {
        Self { connect: nodes.ports.all().into_iter().map(address_of).collect::<Vec<_>>().join(","), ..Self::new() }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    fn write(&self, name: &str, content: impl AsRef<[u8]>) {
        fs::write(self.path(name), content).unwrap();
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).unwrap_or_default()
    }

    #[track_caller]
    fn wait_for(&self, name: &str, text: &str) {
        wait_for(&format!("{text:?} in {name}"), || self.read(name).contains(text));
    }

    /// Starts a script. Its stdin stays open until the result is dropped.
    fn start(&self, script: &str) -> Running {
        let mut command = self.command(script);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        Running::capture(Process(command.spawn().unwrap()))
    }

    #[track_caller]
    fn run(&self, script: &str) -> Ran {
        Ran::run(&mut self.command(script), "")
    }

    /// The last line of a script that must succeed.
    #[track_caller]
    fn last_line(&self, script: &str) -> String {
        self.run(script).assert_exit(0).pop().unwrap_or_default().to_owned()
    }

    #[track_caller]
    fn json(&self, command: &str) -> Json {
        serde_json::from_str(&self.last_line(&format!("synod {command} --output json"))).unwrap()
    }

    #[track_caller]
    fn fails(&self, script: &str, code: i32, message: &str) {
        let ran = self.run(script);
        ran.assert_exit(code);
        ran.assert_stderr(&[message]);
    }

    fn command(&self, script: &str) -> Command {
        let path = format!("{}:{}", Path::new(SYNOD).parent().unwrap().display(), env::var("PATH").unwrap());
        let mut command = Command::new("sh");
        command.args(["-ec", script]).current_dir(&self.dir).env_clear();
        command.env("PATH", path).env("HOME", self.dir.path()).env("SYNOD_CONNECT", &self.connect);
        command
    }
}
