//! The grader's handle on a [supervisor](super::supervisor).

use std::env;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::Shutdown;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::thread;
use std::time::Duration;

use parking_lot::Mutex;

use super::adapter::Environment;
use super::supervisor::{Job, Notification};
use super::{Stop, namespaces, procfs};

/// How much of a command's output a report shows.
const TAIL_BYTES: usize = 2000;
const TAIL_LINES: usize = 12;

/// A running command. Dropping it kills all its processes and waits for them to exit.
pub(super) struct Process {
    supervisor: Child,
    /// The supervisor's stdin.
    control: UnixStream,
    notifications: Mutex<Receiver<Notification>>,
    /// Receives the tail of the output when the output ends.
    output: Mutex<Receiver<Vec<u8>>>,
}

impl Process {
    pub(super) fn spawn(job: &Job, dir: &Path, environment: &Environment) -> Result<Self, Stop> {
        Self::try_spawn(job, dir, environment).map_err(Stop::cannot("start a process"))
    }

    fn try_spawn(job: &Job, dir: &Path, environment: &Environment) -> io::Result<Self> {
        let program = env::current_exe()?;
        let mut command = if job.network.is_some() { namespaces::command(&program) } else { Command::new(program) };
        command.args(["grade", "supervise", &serde_json::to_string(job)?]).current_dir(dir).envs(environment.clone());
        // Hide these variables from the submission, because they hold the options and passwords of the user who runs
        // the grader.
        for (name, _) in env::vars_os().filter(|(name, _)| name.as_encoded_bytes().starts_with(b"SYNOD_")) {
            command.env_remove(name);
        }
        let ((notification_reader, notification_writer), (output_reader, output_writer)) = (io::pipe()?, io::pipe()?);
        let ((notification_sender, notifications), (output_sender, output)) = (mpsc::channel(), mpsc::channel());
        thread::Builder::new().spawn(move || {
            let lines = BufReader::new(notification_reader).lines().map_while(Result::ok);
            lines
                .filter_map(|line| serde_json::from_str(&line).ok())
                .try_for_each(|notification| notification_sender.send(notification))
        })?;
        thread::Builder::new().spawn(move || output_sender.send(tail(output_reader)))?;
        let (control, stdin) = UnixStream::pair()?;
        control.set_read_timeout(Some(Duration::from_secs(60)))?;
        // In a group of its own, the supervisor outlives a Ctrl-C and can clean up.
        command.process_group(0).stdin(OwnedFd::from(stdin)).stdout(notification_writer).stderr(output_writer);
        Ok(Self { supervisor: command.spawn()?, control, notifications: notifications.into(), output: output.into() })
    }

    /// The next message of the supervisor, if one comes in time.
    pub(super) fn next_notification(&self, wait: Duration) -> Option<Notification> {
        match self.notifications.lock().recv_timeout(wait) {
            Ok(notification) => Some(notification),
            Err(RecvTimeoutError::Timeout) => None,
            Err(RecvTimeoutError::Disconnected) => Some(Notification::failure("exited".to_owned())),
        }
    }

    pub(super) fn is_busy(&self) -> bool {
        let id = self.supervisor.id();
        procfs::descendants(id).into_iter().chain([id]).any(procfs::is_busy)
    }

    /// Waits until the bridge to server `to` has changed. If the supervisor has ended, its notification reports that.
    pub(super) fn set_refusing(&self, to: usize, is_refusing: bool) {
        let mut control = &self.control;
        _ = control.write_all(&[to as u8, is_refusing.into()]).and_then(|()| control.read_exact(&mut [0]));
    }

    pub(super) fn request_kill(&self) {
        _ = self.control.shutdown(Shutdown::Write);
    }

    /// Kills the command, and returns the tail of its output, formatted to follow a sentence.
    pub(super) fn last_output(self) -> String {
        self.request_kill();
        let bytes = self.output.lock().recv_timeout(Duration::from_secs(10)).unwrap_or_default();
        let text = String::from_utf8_lossy(&bytes);
        let lines: Vec<&str> = text.trim_end().lines().collect();
        match &lines[lines.len().saturating_sub(TAIL_LINES)..] {
            [] => String::new(),
            last => format!(" Its last output:\n  {}", last.join("\n  ")),
        }
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.request_kill();
        _ = self.supervisor.wait();
    }
}

fn tail(mut output: impl Read) -> Vec<u8> {
    let (mut tail, mut buffer) = (Vec::new(), [0; 8192]);
    while let Ok(length @ 1..) = output.read(&mut buffer) {
        tail.extend_from_slice(&buffer[..length]);
        tail.drain(..tail.len().saturating_sub(TAIL_BYTES));
    }
    tail
}
