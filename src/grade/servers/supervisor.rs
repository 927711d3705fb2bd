//! `synod grade supervise`: the parent process of one server or build.
//!
//! The supervisor runs a command, enforces its limits, and kills all its processes when stdin closes. The kernel closes
//! that socket however the grader exits, even on SIGKILL. On Linux the supervisor is also a subreaper, so it finds daemons
//! that have left their process group. It writes each [`Notification`] to stdout; the command's output goes to stderr.
//!
//! Unlike the shell's supervisor, which shares the user's terminal and signals with a trusted program, it confines the
//! command to a process group of its own and gives it no grace period.
//!
//! Two bytes on stdin name a peer, and whether its bridge must refuse connections. One byte acknowledges them.

use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{self, Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, LazyLock};
use std::time::{Duration, Instant};
use std::{env, fs, thread};

use rustix::process::{
    Pid, Resource, Rlimit, Signal, WaitOptions, WaitStatus, getrlimit, kill_process, kill_process_group, setrlimit,
    test_kill_process_group, wait,
};
use serde::{Deserialize, Serialize};
use signal_hook::consts::{SIGINT, SIGTERM};

use super::namespaces::Network;
use super::{POLL, procfs};

pub(super) const MB: u64 = 1 << 20;
/// The interval between resource measurements.
const INTERVAL: Duration = Duration::from_millis(200);
const OPEN_FILES: u64 = 4096;
/// The minimum size charged per file, so that the disk limit also bounds the number of files.
const BLOCK: u64 = 4096;

/// A command to supervise.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Job {
    pub(super) command: String,
    /// Where the server will listen; `None` for a build.
    pub(super) listen: Option<SocketAddr>,
    pub(super) limits: Limits,
    pub(super) network: Option<Network>,
}

/// Resource limits for all processes of a command together.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(super) struct Limits {
    /// Resident memory. A limit on address space would stop Java, Go and Node, which reserve gigabytes.
    pub(super) memory_mb: u64,
    /// The size of the working directory, and of any single file elsewhere.
    pub(super) disk_mb: u64,
    pub(super) processes: usize,
}

/// A message from the supervisor to the grader, sent as a line of JSON.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Notification {
    Listens,
    /// `how` continues a sentence that begins with "Server 2".
    Ended {
        how: String,
        is_success: bool,
    },
}

impl Notification {
    pub(super) fn failure(how: String) -> Self {
        Self::Ended { how, is_success: false }
    }

    fn of_exit(status: WaitStatus) -> Self {
        match status.exit_status() {
            Some(code) => Self::Ended { how: format!("exited with code {code}"), is_success: code == 0 },
            None => Self::failure(format!("was killed by signal {}", status.terminating_signal().unwrap_or_default())),
        }
    }

    fn send(&self) {
        // Ignore a failed write. If the grader has exited, stdin closes too, which ends the job.
        _ = writeln!(io::stdout(), "{}", serde_json::to_string(self).unwrap_or_default());
    }
}

/// Runs a job, given as JSON, until it ends or stdin closes.
pub(crate) fn run(job: &str) {
    supervise(job).unwrap_or_else(|error| Notification::failure(format!("could not be started: {error}"))).send();
}

/// A flag that Ctrl-C and SIGTERM set instead of ending this process. SIGHUP is left alone, for `nohup`.
pub(crate) fn stop_flag() -> io::Result<Arc<AtomicBool>> {
    let flag = Arc::new(AtomicBool::new(false));
    for signal in [SIGINT, SIGTERM] {
        signal_hook::flag::register(signal, flag.clone())?;
    }
    Ok(flag)
}

fn supervise(job: &str) -> io::Result<Notification> {
    let job: Job = serde_json::from_str(job)?;
    #[cfg(target_os = "linux")]
    rustix::process::set_child_subreaper(Some(rustix::process::getpid()))?;
    let file_size = job.limits.disk_mb.saturating_mul(MB);
    for (resource, limit) in [(Resource::Core, 0), (Resource::Fsize, file_size), (Resource::Nofile, OPEN_FILES)] {
        let limit = Some(limit.min(getrlimit(resource).maximum.unwrap_or(u64::MAX)));
        setrlimit(resource, Rlimit { current: limit, maximum: limit })?;
    }
    let stop = stop_flag()?;
    // This thread keeps the bridges until the server is dead, so that the server cannot react to their end.
    let bridges = Arc::new(job.network.as_ref().map(Network::bridge_inside).transpose()?.unwrap_or_default());
    let (flag, main, shared, mut request) = (stop.clone(), thread::current(), bridges.clone(), [0; 2]);
    thread::Builder::new().spawn(move || {
        while io::stdin().read_exact(&mut request).is_ok() {
            shared.get(&Some(usize::from(request[0]))).iter().for_each(|bridge| bridge.set_refusing(request[1] != 0));
            _ = rustix::io::write(io::stdin(), &[0]);
        }
        flag.store(true, Ordering::SeqCst);
        main.unpark();
    })?;
    let mut command = job.network.as_ref().map_or_else(|| Command::new("sh"), Network::shell);
    command.args(["-c", &job.command]).process_group(0).stdin(Stdio::null()).stdout(io::stderr());
    if job.listen.is_some() {
        // Put temporary files in the working directory, so that they count against the disk limit and are deleted
        // afterwards. Also make calls to peers bypass the machine's web proxy.
        command.env("TMPDIR", env::current_dir()?).env("no_proxy", "*").env("NO_PROXY", "*");
    }
    let shell = Pid::from_child(&command.spawn()?);
    let notification = watch(&job, shell, &stop);
    kill_all(shell);
    Ok(notification)
}

fn watch(job: &Job, shell: Pid, stop: &AtomicBool) -> Notification {
    let mut awaited = job.listen;
    let (began, mut measured) = (Instant::now(), Instant::now());
    while !stop.load(Ordering::SeqCst) {
        loop {
            match wait(WaitOptions::NOHANG) {
                // A start script may end with success and leave its server in the background.
                Ok(Some((id, status))) if id == shell && (job.listen.is_none() || status.exit_status() != Some(0)) => {
                    return job.limits.exceeded().map_or_else(|| Notification::of_exit(status), Notification::failure);
                }
                Ok(Some(_)) => {}
                Ok(None) => break,
                // Without a subreaper, a background server does not become a child of this process, but it stays in the
                // process group.
                Err(_) if test_kill_process_group(shell).is_ok() => break,
                Err(_) => return Notification::failure("exited".to_owned()),
            }
        }
        if awaited.take_if(|address| listens(*address)).is_some() {
            Notification::Listens.send();
        }
        if measured.elapsed() >= INTERVAL {
            if let Some(how) = job.limits.exceeded() {
                return Notification::failure(how);
            }
            measured = Instant::now();
        }
        thread::park_timeout(if awaited.is_some() { (began.elapsed() / 16).clamp(POLL, INTERVAL) } else { INTERVAL });
    }
    Notification::failure("was stopped".to_owned())
}

/// Whether a server listens. A trial connection is only the fallback, because many socket servers crash on a connection
/// without a message.
fn listens(address: SocketAddr) -> bool {
    static LISTS_SOCKETS: LazyLock<bool> = LazyLock::new(procfs::lists_sockets);
    match address {
        SocketAddr::V4(address) if *LISTS_SOCKETS => {
            procfs::descendants(process::id()).into_iter().any(|server| procfs::listens(server, address))
        }
        _ => TcpStream::connect_timeout(&address, INTERVAL).is_ok(),
    }
}

/// Kills child processes repeatedly until none is left, because a process may spawn another just before it dies.
fn kill_all(shell: Pid) {
    _ = kill_process_group(shell, Signal::KILL);
    while let Ok(reaped) = wait(WaitOptions::NOHANG) {
        if reaped.is_none() {
            let left = procfs::descendants(process::id()).into_iter();
            left.filter_map(|id| Pid::from_raw(id.cast_signed())).for_each(|id| _ = kill_process(id, Signal::KILL));
            thread::sleep(Duration::from_millis(1));
        }
    }
    // Without a subreaper, the rest of the group cannot be awaited. A restart needs its ports to be free.
    while !cfg!(target_os = "linux") && kill_process_group(shell, Signal::KILL).is_ok() {
        thread::sleep(Duration::from_millis(1));
    }
}

impl Limits {
    fn exceeded(&self) -> Option<String> {
        let processes = procfs::descendants(process::id());
        if processes.len() > self.processes {
            Some(format!("ran more than {} processes (limit: processes)", self.processes))
        } else if processes.into_iter().map(procfs::resident).sum::<u64>() / MB >= self.memory_mb {
            Some(format!("used more than {} MB of memory (limit: memory_mb)", self.memory_mb))
        } else if size(Path::new(".")) / MB >= self.disk_mb {
            Some(format!("wrote more than {} MB of files (limit: disk_mb)", self.disk_mb))
        } else {
            None
        }
    }
}

/// The bytes in a directory, without following links.
fn size(dir: &Path) -> u64 {
    let of = |entry: fs::DirEntry| match entry.metadata() {
        Ok(about) if about.is_dir() => BLOCK + size(&entry.path()),
        Ok(about) => about.len().max(BLOCK),
        Err(_) => 0,
    };
    fs::read_dir(dir).into_iter().flatten().flatten().map(of).sum()
}
