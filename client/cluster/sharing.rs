//! Lets concurrent shells share the lab that one of them starts, through two lock files in the data directory.
//!
//! `lab-PORT.start` is locked while a shell or `synod up` looks for the lab and starts it. It is not empty if the lab was
//! started only for the commands on a command line. `lab-PORT.users` is locked shared by each
//! shell that uses the lab, and exclusively while the lab stops. The nodes inherit their shell's descriptor of it, so the
//! exclusive lock lasts until they have exited.
//!
//! A shell cannot wait for the other users of its lab, because they may be waiting for it: `synod get a | synod put b`. So
//! a *keeper* process also holds the nodes' stdin pipes, until the shell has exited and it gets the exclusive lock.

use std::fs::{File, TryLockError};
use std::os::fd::AsFd;
use std::os::unix::fs::OpenOptionsExt;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};
use std::{io, thread};

use log::{debug, warn};
use rustix::io::{FdFlags, fcntl_setfd};

use super::args::LocalArgs;
use super::free_ports::FreePorts;
use super::{Cluster, ClusterError, moved};
use crate::interrupt;
use crate::process::this_program;

/// The only argument of a `synod` process that is a keeper.
pub(crate) const ARGUMENT: &str = "--keep-lab";
const POLL: Duration = Duration::from_millis(20);
/// How long `synod up` waits for the end of a lab that a command has started for itself.
const BRIEF_LAB_TIMEOUT: Duration = Duration::from_secs(30);

impl Cluster {
    /// Starts a lab for `synod up`. A command that runs at the same time waits for this lab. If the command was first,
    /// and has started a lab for itself, this function waits until that lab has stopped, or until `is_cancelled`
    /// returns `true`.
    pub(crate) fn start_alone(local: &LocalArgs, is_cancelled: impl Fn() -> bool) -> Result<Self, ClusterError> {
        if local.base_port == 0 {
            return Self::start_on_free_ports(local);
        }
        let local = &moved::follow(local);
        let deadline = Instant::now() + BRIEF_LAB_TIMEOUT;
        let start = loop {
            let start = lock(local, "start", true, File::try_lock)?;
            if !is_marked_brief(start.as_ref()) || Self::listening(local).is_empty() || Instant::now() >= deadline {
                break start;
            }
            // Unlock while waiting: the command that owns the lab may wait for a second command, as in a pipeline, and
            // the second command needs this lock to join the lab.
            drop(start);
            if is_cancelled() {
                return Err(interrupted());
            }
            thread::sleep(POLL);
        };
        // This waits until the nodes of a lab that is stopping have exited.
        drop(lock(local, "users", true, File::try_lock_shared)?);
        Self::start_lab(local).inspect(|_| mark(start.as_ref(), false))
    }

    fn start_on_free_ports(local: &LocalArgs) -> Result<Self, ClusterError> {
        let (local, free_ports) = FreePorts::choose(local)?;
        let mut cluster = Self::start_lab(&local)?;
        cluster.free_ports = Some(free_ports);
        Ok(cluster)
    }

    /// Connects to the nodes on these ports. If nothing listens there, starts them, unless `forbidden` gives a reason
    /// not to. `is_brief` says that the shell has its commands from the command line.
    pub(crate) fn open(local: &LocalArgs, forbidden: Option<&str>, is_brief: bool) -> Result<Self, ClusterError> {
        let may_start = forbidden.is_none();
        if local.base_port == 0 && may_start {
            return Self::start_on_free_ports(local);
        }
        let current = moved::follow(local);
        match Self::open_at(&current, forbidden, is_brief) {
            Err(_) if may_start && moved::is_needed(local, &Self::listening(&current)) => {
                Self::open_at(&moved::choose(local)?, forbidden, is_brief)
            }
            opened => opened,
        }
    }

    fn open_at(local: &LocalArgs, forbidden: Option<&str>, is_brief: bool) -> Result<Self, ClusterError> {
        let creates = forbidden.is_none() && Self::listening(local).is_empty();
        let start = lock(local, "start", creates, File::try_lock)?;
        let is_others_brief_lab = is_marked_brief(start.as_ref()) && has_users(local);
        let users = lock(local, "users", creates, File::try_lock_shared)?;
        let listening = Self::listening(local);
        let mut cluster = if let Some(&first) = listening.first() {
            drop(start);
            let mut cluster = Self::join(local, first, &listening)?;
            cluster.is_others_brief_lab = is_others_brief_lab;
            cluster
        } else if let Some(why) = forbidden {
            return Err(ClusterError::NotOurs(format!(
                "no lab runs on port {}, and {why}; select a cluster with --connect or --context, or run 'synod up'",
                local.base_port
            )));
        } else {
            let set_flags = |flags| _ = users.as_ref().map(|file| fcntl_setfd(file, flags));
            set_flags(FdFlags::empty());
            mark(start.as_ref(), is_brief);
            Self::start_lab(local).inspect(|_| set_flags(FdFlags::CLOEXEC))?
        };
        cluster.users = users;
        Ok(cluster)
    }

    /// Lets this shell's nodes outlive it for as long as other shells use them, however it exits.
    pub(crate) fn share(&mut self) {
        let Some(users) = self.users.as_ref().filter(|_| self.is_own()) else { return };
        // The keeper inherits these.
        let _pipes = Vec::from_iter(self.nodes.values().filter_map(|member| member.process.as_ref()?.dup_stdin()));
        let keeper = this_program().and_then(|program| {
            let mut command = Command::new(program);
            command.arg(ARGUMENT).process_group(0).stdin(Stdio::piped());
            command.stdout(users.try_clone()?).stderr(Stdio::null()).spawn()
        });
        self.keeper = keeper.map_err(|error| warn!("the lab will stop with this shell, even if in use: {error}")).ok();
    }

    /// Replaces the keeper, if there is one, so that it holds the pipes of exactly the current nodes.
    pub(super) fn renew_keeper(&mut self) {
        if let Some(mut former) = self.keeper.take() {
            if !self.nodes.is_empty() {
                self.share();
            }
            _ = former.kill().and_then(|()| former.wait());
        }
    }

    /// Ends this shell's use of its own lab, and returns whether the keeper keeps that running for others.
    pub(super) fn hand_over(&mut self) -> bool {
        let Some(users) = self.users.as_ref().filter(|_| self.is_own()) else { return false };
        _ = users.unlock();
        let is_kept = matches!(users.try_lock(), Err(TryLockError::WouldBlock)) && self.keeper.is_some();
        if is_kept {
            self.renew_keeper();
        }
        is_kept
    }
}

/// The keeper's main function. Its stdin closes when its shell exits, and its stdout is the users' lock file.
pub(crate) fn keep() -> io::Result<()> {
    io::copy(&mut io::stdin(), &mut io::sink())?;
    let users = File::from(io::stdout().as_fd().try_clone_to_owned()?);
    users.unlock().and_then(|()| users.lock())
}

/// Records in the locked file `lab-PORT.start` whether the lab is only for the commands on a command line.
fn mark(start: Option<&File>, is_brief: bool) {
    _ = start.map(|file| file.set_len(is_brief.into()));
}

fn is_marked_brief(start: Option<&File>) -> bool {
    start.and_then(|file| file.metadata().ok()).is_some_and(|file| file.len() > 0)
}

/// Whether a shell's lab runs. Otherwise the mark in `lab-PORT.start` is that of an earlier lab.
fn has_users(local: &LocalArgs) -> bool {
    File::open(path_of(local, "users")).is_ok_and(|file| matches!(file.try_lock(), Err(TryLockError::WouldBlock)))
}

fn path_of(local: &LocalArgs, kind: &str) -> PathBuf {
    local.data_dir().path().join(format!("lab-{}.{kind}", local.base_port))
}

/// Waits for a lock; `None` if the file cannot be locked. Safety does not depend on it: each node locks its directory.
fn lock(
    local: &LocalArgs,
    kind: &str,
    creates: bool,
    try_lock: fn(&File) -> Result<(), TryLockError>,
) -> Result<Option<File>, ClusterError> {
    if creates {
        // Starting a node reports the error.
        _ = synod::store::create_directory(local.data_dir().path());
    }
    let path = path_of(local, kind);
    let Ok(file) = File::options().read(true).append(true).create(creates).mode(0o600).open(&path) else {
        return Ok(None);
    };
    while !interrupt::has_occurred() {
        match try_lock(&file) {
            Err(TryLockError::WouldBlock) => thread::sleep(POLL),
            locked => return Ok(locked.map_err(|error| debug!("{}: {error}", path.display())).ok().map(|()| file)),
        }
    }
    Err(interrupted())
}

fn interrupted() -> ClusterError {
    ClusterError::NotOurs("interrupted while waiting for the lab".to_owned())
}
