//! Nodes as child processes. They are killed and started by shell commands, and by requests that nodes forward from
//! other shells and from web pages ([`synod::lab::parent`]); one thread per node serves those requests.

use std::collections::BTreeMap;
use std::env;
use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::os::fd::OwnedFd;
use std::os::unix::fs::OpenOptionsExt;
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::{Arc, Weak};
use std::thread;
use std::time::{Duration, Instant};

use log::{debug, info, warn};
use parking_lot::Mutex;
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process, waitid};
use serde::{Deserialize, Serialize};
use synod::api::Version;
use synod::lab::links;
use synod::lab::parent::{self, Request};
use synod::lab::trace::record::Files;
use synod::protocol::host::{Era, Extent};
use synod::rpc::client::Client;
use synod_base::clock::unix_us;

use super::error::ClusterError;
use crate::data_dir;
use crate::logging::{self, message_of};
use crate::port::Port;
use crate::process::this_program;

const START_TIMEOUT: Duration = Duration::from_secs(20);
const STOP_TIMEOUT: Duration = Duration::from_secs(10);
const POLL: Duration = Duration::from_millis(2);

/// The registry of node processes. It holds weak references, so an entry is valid only while the cluster has that node.
#[derive(Clone, Default)]
pub(crate) struct Processes(Arc<Mutex<BTreeMap<Port, Weak<Process>>>>);

/// The process of one node, whether it runs or not.
pub(super) struct Process {
    port: Port,
    dir: PathBuf,
    client: Client,
    all: Processes,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The options of `synod serve`; `None` once the node is permanently stopped.
    options: Option<Vec<OsString>>,
    child: Option<Child>,
    /// Whether the child is suspended by SIGSTOP.
    paused: bool,
    /// How many children have been started.
    starts: u64,
}

impl Processes {
    /// Registers a node that is not running yet, with its directory and a client for it.
    pub(super) fn add(&self, port: Port, dir: PathBuf, client: Client) -> Arc<Process> {
        // If no node listens on the port, the stored record and link faults belong to an earlier lab, so delete them.
        if !super::is_listening(port) {
            Files::shared(&dir, port.node()).remove();
            _ = std::fs::remove_file(links::file_of(&dir, port.node()));
        }
        let process = Arc::new(Process { port, dir, client, all: self.clone(), state: Mutex::default() });
        self.0.lock().insert(port, Arc::downgrade(&process));
        process
    }

    /// The process ids of the nodes.
    pub(crate) fn ids(&self) -> Vec<i32> {
        let id = |process: &Weak<Process>| process.upgrade()?.state.lock().child.as_ref()?.id().try_into().ok();
        self.0.lock().values().filter_map(id).collect()
    }

    /// A node that was down has missed the lab's restarts and resets. This makes each running node catch up with them.
    /// The node would also catch up at its first message from a peer, but a client's call could come first, and get a
    /// value that the restart has deleted.
    pub(super) fn align_restarts(&self) {
        /// The only member of the result of `lab.restart_local` that is needed here. `Order` is the argument.
        #[derive(Deserialize)]
        struct Report {
            era: Era,
        }
        #[derive(Serialize)]
        struct Order {
            era: Era,
            extent: Extent,
        }
        let all = Vec::from_iter(self.0.lock().values().filter_map(Weak::upgrade));
        let era_of = |process: &Process| process.client.call("lab.restart_local", &()).ok().map(|it: Report| it.era);
        let running = all.iter().filter(|process| process.is_up() && !process.is_paused());
        let eras = Vec::from_iter(running.filter_map(|process| Some((process, era_of(process)?))));
        let Some(era) = eras.iter().map(|(_, era)| *era).max() else { return };
        for (process, _) in eras.into_iter().filter(|(_, own)| *own < era) {
            // The era alone determines what the node deletes. `DefaultInstance` only keeps the node from starting an
            // election, and from clearing the link faults that were set after the restart.
            let order = Order { era, extent: Extent::DefaultInstance };
            if let Err(error) = process.client.call::<_, Report>("lab.restart_local", &(order,)) {
                debug!("node {} has not followed the last restart: {error}", process.port);
            }
        }
    }

    fn perform(&self, Request { node, up }: Request) -> Result<(), ClusterError> {
        // Hold the lock until the node is dead, so that two concurrent requests cannot kill the last two nodes.
        let all = self.0.lock();
        let process = Port::new(node.number()).and_then(|port| all.get(&port)?.upgrade()).ok_or_else(|| {
            ClusterError::NotOurs(format!(
                "node {node} was not started with the others; stop and start it from where it was launched"
            ))
        })?;
        if up {
            drop(all);
            return process.spawn(false).and_then(|()| process.wait_until_up()).map(|()| self.align_restarts());
        }
        if !all.values().filter_map(Weak::upgrade).any(|other| other.port != process.port && other.is_up()) {
            let text = format!("{node} is the last node that is up, and 'start' needs one; start another node first");
            return Err(ClusterError::NotOurs(text));
        }
        process.kill()
    }
}

impl Process {
    pub(super) fn set_options(&self, options: Vec<OsString>) {
        self.state.lock().options = Some(options);
    }

    /// Starts the node without waiting for it. With `is_new`, it does not treat an empty directory as lost state.
    pub(super) fn spawn(&self, is_new: bool) -> Result<(), ClusterError> {
        let (port, mut state) = (self.port, self.state.lock());
        if state.is_up() {
            return Err(ClusterError::NotOurs(format!("node {port} is already up")));
        }
        let Some(options) = &state.options else {
            return Err(ClusterError::NotOurs(format!("node {port} is permanently stopped")));
        };
        let io = |doing: String| move |source| ClusterError::Io { doing, source };
        data_dir::make(&self.dir, "--data").map_err(|error| ClusterError::NotOurs(error.to_string()))?;
        let log_file = self.dir.join("node.log");
        let log = File::options().create(true).append(true).mode(0o600).open(&log_file);
        let log = log.map_err(io(format!("cannot open {}", log_file.display())))?;
        let mut command = Command::new(this_program().map_err(io("cannot locate the synod executable".to_owned()))?);
        command.args(["serve", "--until-stdin-closes"]).args(options).args(is_new.then_some("--new"));
        command.arg("--data").arg(&self.dir);
        env::vars_os().filter(|(name, _)| is_client_setting(name)).for_each(|(name, _)| _ = command.env_remove(name));
        if env::var_os("RUST_LOG").is_none() {
            command.env("RUST_LOG", logging::QUIET);
        }
        // A separate process group, because Ctrl-C at the terminal is meant for the shell. However the shell exits, the
        // stdin pipe closes, which stops the node.
        command.process_group(0).stdin(Stdio::piped()).stderr(log);
        let child = self.serve(state.starts + 1).and_then(|socket| command.stdout(socket).spawn());
        let child = child.map_err(io(format!("cannot start node {port}")))?;
        info!("node {port} is process {}", child.id());
        (state.child, state.paused, state.starts) = (Some(child), false, state.starts + 1);
        Ok(())
    }

    /// Starts the thread that serves the node's requests, and returns the node's end of its socket. `start` is the value
    /// of [`State::starts`] for this child.
    fn serve(&self, start: u64) -> io::Result<OwnedFd> {
        let ((ours, theirs), all, port) = (UnixStream::pair()?, self.all.clone(), self.port);
        let serve = move || {
            parent::serve(ours, |request| all.perform(request).map_err(|error| error.to_string()));
            // The socket closes when the node exits, whoever has killed it.
            let (exited_us, process) = (unix_us(), all.0.lock().get(&port).and_then(Weak::upgrade));
            if let Some(process) = process
                && let state = process.state.lock()
                && state.starts == start
            {
                process.record_crash(exited_us);
            }
        };
        thread::Builder::new().name(format!("parent of {}", self.port)).spawn(serve)?;
        Ok(theirs.into())
    }

    pub(super) fn wait_until_up(&self) -> Result<(), ClusterError> {
        let (port, deadline) = (self.port, Instant::now() + START_TIMEOUT);
        loop {
            let answer: Result<Version, _> = self.client.call("synod.version", &());
            let mut state = self.state.lock();
            let ended = state.reap();
            let Some(expected) = state.child.as_ref().map(Child::id) else {
                let message = last_line(&self.dir.join("node.log"));
                let how = ended.map(|status| format!(" with {status}")).unwrap_or_default();
                let why = if message.is_empty() { format!("it exited{how}") } else { message };
                return Err(ClusterError::NotStarted { port, why });
            };
            drop(state);
            // The response may come from another node that already owns the port. In that case the child process is
            // about to exit.
            let why = match answer {
                Ok(version) if version.process == expected => return Ok(()),
                Ok(version) => format!("process {} is listening on its port", version.process),
                Err(error) => format!("no response: {error}"),
            };
            if Instant::now() > deadline {
                return Err(ClusterError::NotStarted { port, why });
            }
            thread::sleep(POLL);
        }
    }

    pub(super) fn kill(&self) -> Result<(), ClusterError> {
        let (port, mut state) = (self.port, self.state.lock());
        let Some(mut child) = state.child.take() else {
            return Err(ClusterError::NotOurs(format!("node {port} is already down; start it with 'start {port}'")));
        };
        state.paused = false;
        // Take the time before the kill. The other nodes notice the crash first, and must come after it in a diagram.
        let killed_us = unix_us();
        let killed = child.kill().and_then(|()| child.wait()).inspect(|_| self.record_crash(killed_us));
        killed.map(|_| ()).map_err(|source| ClusterError::Io { doing: format!("cannot kill node {port}"), source })
    }

    /// Adds a crash to the lab's record, because the node cannot. The caller must hold the state's lock.
    fn record_crash(&self, unix_us: u64) {
        Files::shared(&self.dir, self.port.node()).add_crash(unix_us);
    }

    pub(super) fn signal(&self, signal: Signal) -> Result<(), ClusterError> {
        let (port, mut state) = (self.port, self.state.lock());
        let child = state.child.as_ref().ok_or_else(|| ClusterError::NotOurs(format!("node {port} is down")))?;
        let doing = format!("cannot signal node {port}");
        let pid = Pid::from_child(child);
        kill_process(pid, signal).map_err(|errno| ClusterError::Io { doing, source: errno.into() })?;
        state.paused = signal == Signal::STOP;
        if state.paused {
            wait_until_suspended(pid);
        }
        Ok(())
    }

    pub(super) fn is_up(&self) -> bool {
        self.state.lock().is_up()
    }

    /// A descriptor of the node's stdin pipe that child processes inherit.
    pub(super) fn dup_stdin(&self) -> Option<OwnedFd> {
        rustix::io::dup(self.state.lock().child.as_ref()?.stdin.as_ref()?).ok()
    }

    pub(super) fn is_paused(&self) -> bool {
        self.state.lock().paused
    }

    /// Whether the node has exited by itself since the last call.
    pub(super) fn reap(&self) -> bool {
        self.state.lock().reap().inspect(|status| warn!("node {} exited: {status}", self.port)).is_some()
    }
}

impl State {
    fn is_up(&mut self) -> bool {
        self.child.as_mut().is_some_and(|child| matches!(child.try_wait(), Ok(None)))
    }

    fn reap(&mut self) -> Option<ExitStatus> {
        let status = self.child.as_mut()?.try_wait().ok()??;
        (self.child, self.paused) = (None, false);
        Some(status)
    }
}

/// SIGSTOP is asynchronous: a node keeps responding until one of its threads has handled the signal.
fn wait_until_suspended(pid: Pid) {
    let options = WaitIdOptions::STOPPED | WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
    let deadline = Instant::now() + STOP_TIMEOUT;
    while matches!(waitid(WaitId::Pid(pid), options), Ok(None)) && Instant::now() < deadline {
        thread::sleep(POLL);
    }
}

/// Whether an environment variable configures this process or another node. A child node must not inherit such a
/// variable, because it gets its settings as options. `SYNOD_MUTANT` is inherited, because it has no option.
fn is_client_setting(name: &OsStr) -> bool {
    name.as_encoded_bytes().starts_with(b"SYNOD_") && name != "SYNOD_MUTANT"
}

/// Stops the nodes permanently: closes the stdin of all, then waits for each.
pub(super) fn end(processes: impl Iterator<Item = Arc<Process>>) {
    let mut children = Vec::new();
    for process in processes {
        let State { child: Some(mut child), paused, .. } = std::mem::take(&mut *process.state.lock()) else { continue };
        // A suspended process would not notice the closed pipe.
        if paused && let Err(error) = kill_process(Pid::from_child(&child), Signal::CONT) {
            debug!("cannot resume a paused node: {error}");
        }
        drop(child.stdin.take());
        children.push((process.port, child));
    }
    let deadline = Instant::now() + STOP_TIMEOUT;
    for (port, mut child) in children {
        while matches!(child.try_wait(), Ok(None)) && Instant::now() < deadline {
            thread::sleep(POLL);
        }
        if matches!(child.try_wait(), Ok(None)) {
            warn!("node {port} did not shut down in time; killing it");
            _ = child.kill();
            _ = child.wait();
        }
    }
}

/// The message of the last line in a node's diagnostic log.
fn last_line(log: &Path) -> String {
    const TAIL: u64 = 2000;
    let read = || -> io::Result<String> {
        let mut file = File::open(log)?;
        let length = file.metadata()?.len();
        file.seek(SeekFrom::Start(length.saturating_sub(TAIL)))?;
        let mut bytes = Vec::new();
        file.take(TAIL).read_to_end(&mut bytes)?;
        Ok(String::from_utf8_lossy(&bytes).into_owned())
    };
    let text = read().unwrap_or_default();
    let line = text.lines().rfind(|line| !line.trim().is_empty()).unwrap_or_default();
    message_of(line)
}
