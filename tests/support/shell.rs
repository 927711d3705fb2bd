//! The shell, run as a script or line by line.

use std::env;
use std::ffi::OsStr;
use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{ChildStdin, Command, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::thread;

use tempfile::TempDir;

use super::files::decided_file;
use super::nodes::address_of;
use super::ports::Ports;
use super::process::{Process, Ran, Running};
use super::{MAX_WAIT, until};

/// A builder for a shell process.
pub(crate) struct Shell {
    command: Command,
}

impl Shell {
    /// `synod` without arguments.
    pub(crate) fn bare() -> Self {
        Self::new(env!("CARGO_BIN_EXE_synod").as_ref())
    }

    fn new(program: &Path) -> Self {
        let mut command = Command::new(program);
        // Isolate the test from the user's terminal settings.
        command.env_remove("RUST_LOG").env_remove("NO_COLOR").env("TERM", "xterm-256color");
        // Isolate it from the user's cluster configuration, too.
        let own = env::vars_os().map(|(name, _)| name);
        own.filter(|name| name.as_encoded_bytes().starts_with(b"SYNOD_")).for_each(|name| _ = command.env_remove(name));
        command.env("XDG_CONFIG_HOME", "/nowhere").envs(super::security::variables());
        Self { command }
    }

    /// Makes the shell start its own nodes on these ports, or use the ones running there.
    fn on(self, ports: &Ports, data: &Path) -> Self {
        let (count, first) = (ports.count().to_string(), ports.first().to_string());
        self.with(["--nodes", &count, "--base-port", &first, "--data"]).with([data])
    }

    /// A shell connected to running nodes.
    pub(crate) fn connect(port: u16) -> Self {
        Self::bare().with(["--connect", &address_of(port)])
    }

    pub(crate) fn with<S: AsRef<OsStr>>(mut self, args: impl IntoIterator<Item = S>) -> Self {
        self.command.args(args);
        self
    }

    pub(crate) fn env(mut self, name: &str, value: &str) -> Self {
        self.command.env(name, value);
        self
    }

    /// Like [`Self::env`], for a value that need not be UTF-8.
    pub(crate) fn env_os(mut self, name: &str, value: &OsStr) -> Self {
        self.command.env(name, value);
        self
    }

    pub(crate) fn into_command(self) -> Command {
        self.command
    }

    /// Runs a script from a pipe.
    #[track_caller]
    pub(crate) fn run(mut self, script: &str) -> Ran {
        Ran::run(&mut self.command, script)
    }

    /// Runs commands given with `-c`.
    #[track_caller]
    pub(crate) fn commands<C: AsRef<str>>(mut self, commands: impl IntoIterator<Item = C>) -> Ran {
        commands.into_iter().for_each(|command| _ = self.command.args(["-c", command.as_ref()]));
        Ran::run(&mut self.command, "")
    }

    /// Starts the shell with `-c`, without waiting.
    pub(crate) fn start(mut self, command: &str) -> Running {
        self.command.args(["-c", command]).stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
        Running::capture(Process(self.command.spawn().unwrap()))
    }

    /// Starts the shell with a pipe for stdin, to send it one line at a time.
    pub(crate) fn session(mut self) -> Session {
        let mut process = self.command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().map(Process).unwrap();
        let stdin = process.0.stdin.take();
        let stdout = BufReader::new(process.0.stdout.take().unwrap());
        let (sender, lines) = channel();
        thread::spawn(move || stdout.lines().map_while(Result::ok).try_for_each(|line| sender.send(line)));
        Session { process, stdin, lines }
    }
}

/// A shell that is given one line at a time.
pub(crate) struct Session {
    process: Process,
    stdin: Option<ChildStdin>,
    lines: Receiver<String>,
}

impl Session {
    /// Sends a command, and reads the output up to the line that starts with `last`.
    #[track_caller]
    pub(crate) fn send(&mut self, command: &str, last: &str) -> Vec<String> {
        writeln!(self.stdin.as_mut().unwrap(), "{command}").unwrap();
        self.read_until(command, last)
    }

    /// Reads more output of a command, up to the line that starts with `last`.
    #[track_caller]
    pub(crate) fn read_until(&mut self, command: &str, last: &str) -> Vec<String> {
        let mut lines = Vec::new();
        loop {
            let line = self.lines.recv_timeout(MAX_WAIT);
            let line =
                line.unwrap_or_else(|_| panic!("{command}: no line begins with '{last}':\n{}", lines.join("\n")));
            let is_last = line.starts_with(last);
            lines.push(line);
            if is_last {
                return lines;
            }
        }
    }

    /// Runs `restart`, which resets the Paxos instances.
    #[track_caller]
    pub(crate) fn restart(&mut self) {
        self.send("restart", "All nodes are restarted and their states reset.");
    }

    /// Closes stdin, and asserts that the shell exits with 0 and prints nothing more.
    #[track_caller]
    pub(crate) fn close(mut self) {
        drop(self.stdin.take());
        assert_eq!(self.process.wait_exit().code(), Some(0));
        assert_eq!(self.lines.iter().collect::<Vec<_>>(), Vec::<String>::new());
    }
}

/// Ports and a directory for a shell that starts nodes of its own.
pub(crate) struct Sandbox {
    pub(crate) ports: Ports,
    pub(crate) data: TempDir,
}

impl Sandbox {
    /// Creates a sandbox for five nodes.
    pub(crate) fn new() -> Self {
        Self { ports: Ports::take(5), data: TempDir::new().unwrap() }
    }

    pub(crate) fn shell(&self) -> Shell {
        Shell::bare().on(&self.ports, self.data.path())
    }

    /// A shell that runs `program`, a copy of the binary.
    pub(crate) fn shell_of(&self, program: &Path) -> Shell {
        Shell::new(program).on(&self.ports, self.data.path())
    }

    /// Waits until every node has a decided file, which must contain `value`. The nodes must be running.
    #[track_caller]
    pub(crate) fn wait_for_default_files(&self, value: &str) {
        for port in self.ports.all() {
            let found = until("a decided file", || decided_file(self.data.path(), port, "default"));
            assert_eq!(found, value, "the file of {port}");
        }
    }

    /// Like [`Self::wait_for_default_files`], but starts a shell that runs the nodes during the wait.
    #[track_caller]
    pub(crate) fn run_until_default_files(&self, value: &str) {
        let session = self.shell().session();
        self.wait_for_default_files(value);
        session.close();
    }

    /// The port of the node with this index.
    pub(crate) fn port(&self, index: usize) -> u16 {
        self.ports.at(index)
    }
}
