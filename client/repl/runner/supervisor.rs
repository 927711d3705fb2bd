//! The process between the shell and one run of a program. It starts the program, reaps its orphans, and kills them all if
//! the shell dies or misses its deadline. It exits after the last of them.
//!
//! Its stdin is a socket, which the kernel closes however the shell exits. The shell passes its own stdin through it,
//! and then both exchange lines of JSON. When the shell no longer needs the supervisor, it kills the supervisor, so the
//! program's remaining descendants keep running.
//!
//! The program stays in the shell's process group, with the terminal and its signals. The supervisor then begins its own
//! session, so that it outlives a `kill -9 %1`. Another group in the same session would change whether the shell's group
//! counts as orphaned, and so how the kernel treats its stopped processes.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::io::{self, BufRead, BufReader, IoSlice, IoSliceMut, Write};
use std::mem::MaybeUninit;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;
use std::{fs, thread};

use rustix::net::{
    RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SendAncillaryBuffer, SendAncillaryMessage, SendFlags,
    recvmsg, sendmsg,
};
use rustix::process::{Signal, WaitOptions, getppid, kill_process, setsid, wait};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use signal_hook::consts::SIGCHLD;
use signal_hook::iterator::Signals;
use synod_client::lease;

use super::POLL;
use super::process_tree::ProcessTree;
use crate::cluster::Processes;
use crate::process::this_program;
use crate::repl::signals::SignalGuard;
use crate::status::{code_of, not_started};

/// The only argument of a `synod` process that is a supervisor.
pub(crate) const ARGUMENT: &str = "--supervise";
/// Its process name. Under the shell's name, `killall -9 synod` would leave nobody to kill the program.
const NAME: &str = "supervise-job";
const SIGNAL_POLL: Duration = Duration::from_millis(100);

/// One run of a program.
#[derive(Serialize, Deserialize)]
pub(super) struct Job {
    pub(super) program: OsString,
    pub(super) arguments: Vec<String>,
    /// A variable without a value is removed.
    pub(super) variables: Vec<(String, Option<OsString>)>,
    /// `None` for the shell's stdin.
    pub(super) input: Option<Vec<u8>>,
    pub(super) spares_daemons: bool,
}

/// What the shell tells its supervisor.
#[derive(Serialize, Deserialize)]
enum Order {
    Run(Job),
    /// Sets the time on the lease clock at which the job is killed.
    KillAt(Duration),
}

/// The progress of a job.
#[derive(Serialize, Deserialize)]
pub(super) enum Event {
    Started { id: u32 },
    NotStarted { code: u8, why: String },
    Exited { code: u8 },
}

/// The shell's handle of its supervisor.
pub(super) struct Supervisor {
    process: Child,
    socket: UnixStream,
    kill_at: Option<Duration>,
    pub(super) events: Receiver<Event>,
}

impl Supervisor {
    /// With JSON output, the programs' stdout goes to stderr.
    pub(super) fn start(is_json: bool) -> io::Result<Self> {
        let ((socket, theirs), (sender, events)) = (UnixStream::pair()?, channel());
        send_stdin(&socket)?;
        let mut incoming = messages(socket.try_clone()?);
        thread::Builder::new().spawn(move || incoming.try_for_each(|event| sender.send(event)))?;
        let mut command = Command::new(this_program()?);
        command.arg0(NAME).arg(ARGUMENT).stdin(OwnedFd::from(theirs));
        if is_json {
            command.stdout(io::stderr());
        }
        Ok(Self { process: command.spawn()?, socket, kill_at: None, events })
    }

    pub(super) fn id(&self) -> i32 {
        self.process.id().cast_signed()
    }

    pub(super) fn is_running(&mut self) -> bool {
        matches!(self.process.try_wait(), Ok(None))
    }

    pub(super) fn run(&self, job: Job) {
        send(&self.socket, &Order::Run(job));
    }

    /// Sends the time at which to kill the job, if it has changed.
    pub(super) fn set_deadline(&mut self, kill_at: Option<Duration>) {
        if let Some(at) = kill_at
            && self.kill_at.replace(at) != Some(at)
        {
            send(&self.socket, &Order::KillAt(at));
        }
    }
}

impl Drop for Supervisor {
    fn drop(&mut self) {
        if !thread::panicking() {
            _ = self.process.kill();
            _ = self.process.wait();
        }
    }
}

enum Wakeup {
    Order(Order),
    ChildExited,
    ShellExited,
}

/// The supervisor's main function.
pub(crate) fn run() -> io::Result<()> {
    let socket = UnixStream::from(io::stdin().as_fd().try_clone_to_owned()?);
    let (stdin, shell) = (receive_stdin(&socket)?, getppid().ok_or(io::ErrorKind::NotFound)?);
    _ = fs::write("/proc/self/comm", NAME);
    let mut guard = SignalGuard::new(&Arc::default())?;
    guard.defer();
    let (wakeups, mut tree) = (wakeups(&socket)?, ProcessTree::new(Processes::default(), shell));
    let (mut program, mut has_relayed, mut has_run) = (None, false, false);
    let mut kill_at = Duration::MAX;
    loop {
        match wakeups.recv_timeout(kill_at.saturating_sub(lease::now()).clamp(POLL, SIGNAL_POLL)) {
            Ok(Wakeup::ShellExited) => break,
            Ok(Wakeup::Order(Order::KillAt(at))) => kill_at = at,
            Ok(Wakeup::Order(Order::Run(job))) => {
                tree.spares_daemons = job.spares_daemons;
                let started = job.spawn(&stdin).inspect(|id| program = Some(*id));
                _ = setsid();
                has_run = true;
                let failure = |error| Event::NotStarted { code: not_started(&error).code(), why: format!("{error}") };
                send(&socket, &started.map_or_else(failure, |id| Event::Started { id }));
            }
            Ok(Wakeup::ChildExited) | Err(_) => {}
        }
        let mut reaped = wait(WaitOptions::NOHANG);
        // A program's `kill $PPID` is meant for the shell, which must learn of it before the program's exit.
        if let Some(signal) = guard.seen().filter(|_| !has_relayed && getppid() == Some(shell)) {
            has_relayed = true;
            _ = kill_process(shell, Signal::from_named_raw(signal.into()).unwrap_or(Signal::TERM));
        }
        while let Ok(Some((child, status))) = reaped {
            if program.take_if(|id| id.cast_signed() == child.as_raw_pid()).is_some() {
                send(&socket, &Event::Exited { code: code_of(ExitStatus::from_raw(status.as_raw())) });
            }
            reaped = wait(WaitOptions::NOHANG);
        }
        tree.set_program(program);
        if has_run && lease::now() >= kill_at {
            tree.signal(Signal::KILL, &mut BTreeSet::new());
        }
        if has_run && reaped.is_err() && tree.descendants().is_empty() {
            return Ok(());
        }
        tree.track();
    }
    // There is no grace period, because nobody renews the lock any more.
    loop {
        tree.signal(Signal::KILL, &mut BTreeSet::new());
        tree.set_program(None);
        thread::sleep(POLL);
        if tree.descendants().is_empty() {
            return Ok(());
        }
    }
}

fn wakeups(socket: &UnixStream) -> io::Result<Receiver<Wakeup>> {
    let (sender, wakeups) = channel();
    let (mut exits, on_exit) = (Signals::new([SIGCHLD])?, sender.clone());
    thread::Builder::new().spawn(move || exits.forever().for_each(|_| _ = on_exit.send(Wakeup::ChildExited)))?;
    let jobs = messages(socket.try_clone()?).map(Wakeup::Order).chain([Wakeup::ShellExited]);
    thread::Builder::new().spawn(move || jobs.for_each(|job| _ = sender.send(job)))?;
    Ok(wakeups)
}

impl Job {
    fn spawn(self, stdin: &OwnedFd) -> io::Result<u32> {
        let stdin: Stdio = match self.input {
            None => stdin.try_clone()?.into(),
            Some(input) if input.is_empty() => Stdio::null(),
            Some(input) => {
                let (reader, mut writer) = io::pipe()?;
                // The program need not read its input.
                thread::Builder::new().spawn(move || writer.write_all(&input))?;
                reader.into()
            }
        };
        let mut command = Command::new(self.program);
        for (name, value) in self.variables {
            command.env_remove(&name).envs(value.map(|value| (name, value)));
        }
        Ok(command.args(self.arguments).stdin(stdin).spawn()?.id())
    }
}

/// A write fails only if the peer is gone, which ends its [`messages`].
fn send(mut socket: &UnixStream, message: &impl Serialize) {
    _ = writeln!(socket, "{}", serde_json::to_string(message).unwrap_or_default());
}

fn messages<T: DeserializeOwned>(socket: UnixStream) -> impl Iterator<Item = T> {
    BufReader::new(socket).lines().map_while(|line| serde_json::from_str(&line.ok()?).ok())
}

fn send_stdin(socket: &UnixStream) -> io::Result<usize> {
    let (stdin, mut space) = (io::stdin(), [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))]);
    let files = [stdin.as_fd()];
    let mut control = SendAncillaryBuffer::new(&mut space);
    control.push(SendAncillaryMessage::ScmRights(&files));
    Ok(sendmsg(socket, &[IoSlice::new(&[0])], &mut control, SendFlags::empty())?)
}

fn receive_stdin(socket: &UnixStream) -> io::Result<OwnedFd> {
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
    let mut control = RecvAncillaryBuffer::new(&mut space);
    recvmsg(socket, &mut [IoSliceMut::new(&mut [0])], &mut control, RecvFlags::empty())?;
    let Some(RecvAncillaryMessage::ScmRights(mut files)) = control.drain().next() else {
        return Err(io::ErrorKind::InvalidData.into());
    };
    // Unlike the received descriptor, its clone is closed on exec.
    files.next().ok_or(io::ErrorKind::InvalidData)?.try_clone()
}
