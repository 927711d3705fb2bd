//! Child processes that end with the test.

use std::io::{Read, Write};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::thread;

use rustix::process::{Pid, WaitId, WaitIdOptions, waitid};

use super::until;

/// A child process; dropping it kills it.
#[derive(Debug)]
pub(crate) struct Process(pub(crate) Child);

impl Drop for Process {
    fn drop(&mut self) {
        // The process may have exited already.
        _ = self.0.kill();
        _ = self.0.wait();
    }
}

impl Process {
    /// Sends SIGKILL, so the process cannot clean up.
    pub(crate) fn kill(&mut self) {
        self.0.kill().unwrap();
        self.0.wait().unwrap();
    }

    /// Sends a signal by its name, such as `TERM`.
    pub(crate) fn signal(&self, name: &str) {
        // Use the shell's built-in `kill`, because minimal systems have no `kill` program.
        let status = Command::new("sh").args(["-c", &format!("kill -{name} {}", self.0.id())]).status().unwrap();
        assert!(status.success(), "kill -{name} {}", self.0.id());
        if name == "STOP" {
            // SIGSTOP is asynchronous: the process's threads keep running until one of them has handled the signal.
            let options =
                WaitIdOptions::STOPPED | WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
            until("a process to stop", || waitid(WaitId::Pid(Pid::from_child(&self.0)), options).unwrap());
        }
    }

    /// Waits until the process exits by itself.
    #[track_caller]
    pub(crate) fn wait_exit(&mut self) -> ExitStatus {
        until("a process to end", || self.0.try_wait().unwrap())
    }
}

/// The output and exit code of a finished process.
#[derive(Debug)]
pub(crate) struct Ran {
    pub(crate) stdout: String,
    pub(crate) stderr: String,
    pub(crate) code: Option<i32>,
}

impl Ran {
    /// Runs a command to completion, with this string on stdin.
    #[track_caller]
    pub(crate) fn run(command: &mut Command, stdin: &str) -> Self {
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut process = Process(command.spawn().unwrap_or_else(|error| panic!("{command:?}: {error}")));
        let mut pipe = process.0.stdin.take().unwrap();
        let text = stdin.to_owned();
        // The process may exit before it has read everything, which breaks the pipe.
        let writer = thread::spawn(move || _ = pipe.write_all(text.as_bytes()));
        let running = Running::capture(process);
        let ran = running.finish();
        writer.join().unwrap();
        ran
    }

    /// Asserts the exit code, and returns the lines of stdout.
    #[track_caller]
    pub(crate) fn assert_exit(&self, code: i32) -> Vec<&str> {
        assert_eq!(self.code, Some(code), "stdout:\n{}\nstderr:\n{}", self.stdout, self.stderr);
        self.stdout.lines().collect()
    }

    /// Asserts exit code 0 and an empty stderr, and returns the lines of stdout.
    #[track_caller]
    pub(crate) fn success(&self) -> Vec<&str> {
        let lines = self.assert_exit(0);
        assert_eq!(self.stderr, "", "stdout:\n{}", self.stdout);
        lines
    }

    /// Asserts that stderr contains each of these strings.
    #[track_caller]
    pub(crate) fn assert_stderr(&self, texts: &[&str]) {
        for text in texts {
            assert!(self.stderr.contains(text), "no '{text}' in stderr:\n{}\nstdout:\n{}", self.stderr, self.stdout);
        }
    }
}

/// A process whose output is being collected.
pub(crate) struct Running {
    pub(crate) process: Process,
    stdout: thread::JoinHandle<String>,
    stderr: thread::JoinHandle<String>,
}

impl Running {
    /// Collects the output of a process that was started with pipes.
    pub(crate) fn capture(mut process: Process) -> Self {
        let stdout = read_all(process.0.stdout.take().unwrap());
        let stderr = read_all(process.0.stderr.take().unwrap());
        Self { process, stdout, stderr }
    }

    /// Waits until the process exits.
    #[track_caller]
    pub(crate) fn finish(mut self) -> Ran {
        let code = self.process.wait_exit().code();
        Ran { stdout: self.stdout.join().unwrap(), stderr: self.stderr.join().unwrap(), code }
    }
}

fn read_all(mut pipe: impl Read + Send + 'static) -> thread::JoinHandle<String> {
    thread::spawn(move || {
        let mut bytes = Vec::new();
        pipe.read_to_end(&mut bytes).unwrap();
        String::from_utf8(bytes).unwrap()
    })
}
