//! Runs the programs of `lock` and `watch`, so that they end with the shell.
//!
//! If the shell receives a fatal signal or loses its lock, the program and its descendants get SIGTERM, then SIGKILL after
//! a grace period. A SIGINT that did not come from the terminal is forwarded, and counts as a fatal signal if the program
//! outlives the grace period. If the shell is killed, its [`supervisor`] kills them. The supervisor also kills them before
//! the lock can expire, even if the shell is stopped.

mod process_tree;
pub(crate) mod supervisor;

use std::collections::BTreeSet;
use std::sync::mpsc::RecvTimeoutError;
use std::thread;
use std::time::{Duration, Instant};

use process_tree::ProcessTree;
use rustix::process::{Signal, getpid};
use signal_hook::low_level::signal_name;
use supervisor::{Event, Job, Supervisor};
use synod_client::lease;

use crate::cluster::failed::{Ended, Failed};
use crate::console::one_line;
use crate::home;
use crate::repl::lab::Lab;
use crate::repl::signals::SignalGuard;
use crate::status::Status;

const POLL: Duration = Duration::from_millis(10);

/// The interval between scans for a program's remaining descendants.
const DESCENDANT_POLL: Duration = Duration::from_millis(100);

/// A program, and how it is stopped.
pub(crate) struct Program<'a> {
    pub(crate) name: &'a str,
    pub(crate) arguments: &'a [String],
    pub(crate) signal: Signal,
    /// The time between `signal` and SIGKILL.
    pub(crate) grace: Duration,
    /// Under a lock, a run lasts until all descendants except daemons (processes in their own session) have exited, and
    /// stopping it also stops the daemons. Otherwise a run ends with the program, and daemons are left alone.
    pub(crate) lock: Option<&'a str>,
}

impl<'a> Program<'a> {
    pub(crate) const fn new(name: &'a str, arguments: &'a [String]) -> Self {
        Self { name, arguments, signal: Signal::TERM, grace: Duration::from_secs(5), lock: None }
    }

    fn signal_name(&self) -> &'static str {
        signal_name(self.signal.as_raw()).unwrap_or("a signal")
    }
}

/// For how long a program may run.
pub(crate) trait Permission {
    /// A message, once the program must be stopped.
    fn why_stop(&self) -> Option<String> {
        None
    }

    /// The time on the lease clock at which the program is killed, unless a later call returns a later one.
    fn kill_at(&self) -> Option<Duration> {
        None
    }
}

/// The permission to run for any time.
pub(crate) struct Unlimited;

impl Permission for Unlimited {}

/// Runs one program any number of times.
pub(crate) struct Runner<'a> {
    program: &'a Program<'a>,
    /// Dropped first, so that the shell does not adopt the daemons that the supervisor leaves.
    tree: ProcessTree,
    /// The supervisor of the current run. The first run's supervisor is started in advance.
    supervisor: Supervisor,
    has_run: bool,
    /// The supervisors of earlier runs, whose programs may have left descendants.
    earlier: Vec<Supervisor>,
}

impl Lab {
    /// Executes a command that runs a program. Meanwhile a fatal signal cancels calls like Ctrl-C, and ends the shell only
    /// afterwards.
    pub(crate) fn with_runner(
        &mut self,
        program: &Program<'_>,
        command: impl FnOnce(&mut Self, &mut Runner<'_>) -> Ended,
    ) -> Ended {
        let supervisor = Supervisor::start(self.console.is_json()).map_err(unsupervised)?;
        let guard = self.guard.take().map_or_else(|| SignalGuard::new(&self.interrupted), Ok).map_err(unsupervised)?;
        self.guard.insert(guard).defer();
        let mut tree = ProcessTree::new(self.cluster.processes.clone(), getpid());
        tree.spares_daemons = program.lock.is_none();
        let mut runner = Runner { program, tree, supervisor, has_run: false, earlier: Vec::new() };
        let ended = command(self, &mut runner);
        if self.is_interrupted() {
            // Earlier runs may have left descendants.
            _ = runner.wait(self, Some(Ok(0)), &Unlimited);
        }
        drop(runner);
        self.ended_by = self.guard.as_ref().and_then(SignalGuard::restore);
        ended
    }

    /// The status of a wait that a signal has cancelled.
    pub(crate) fn cancelled(&self) -> Status {
        self.ending_signal().map_or(Status::Refused, |signal| Status::Program(128 | signal))
    }

    /// The fatal signal that the guard has deferred, if any.
    fn ending_signal(&self) -> Option<u8> {
        self.guard.as_ref().and_then(SignalGuard::seen)
    }
}

fn unsupervised(error: std::io::Error) -> Failed {
    Failed::refused(format!("cannot supervise a program: {error}; nothing was run"))
}

impl Runner<'_> {
    /// Runs the program, and returns its exit code. Without `input` it reads the shell's stdin, unless that holds the
    /// script. When `permission` ends, its message is reported and the program is stopped.
    pub(crate) fn run(
        &mut self,
        lab: &mut Lab,
        variables: &[(&str, &str)],
        input: Option<Vec<u8>>,
        permission: &dyn Permission,
    ) -> Result<u8, Failed> {
        if let Some(why) = permission.why_stop() {
            return Err(Failed::refused(format!("{why}; nothing was run")));
        }
        if std::mem::replace(&mut self.has_run, true) {
            let next = Supervisor::start(lab.console.is_json()).map_err(unsupervised)?;
            self.earlier.push(std::mem::replace(&mut self.supervisor, next));
            self.earlier.retain_mut(Supervisor::is_running);
        }
        self.tree.supervisors = self.earlier.iter().chain([&self.supervisor]).map(Supervisor::id).collect();
        let is_direct = lab.connection.connect.is_none() || lab.cluster.is_direct();
        let members = if is_direct { lab.caller.addresses() } else { Vec::new() };
        let variables = variables.iter().map(|&(name, value)| (name, Some(value.into())));
        let variables = variables.chain(lab.connection.variables(&members));
        self.supervisor.set_deadline(permission.kill_at());
        self.supervisor.run(Job {
            program: home::expand(self.program.name).into(),
            arguments: self.program.arguments.to_vec(),
            variables: variables.map(|(name, value)| (name.to_owned(), value)).collect(),
            input: input.or_else(|| lab.script_on_stdin.then(Vec::new)),
            spares_daemons: self.tree.spares_daemons,
        });
        let ended = self.on_event(self.supervisor.events.recv().ok());
        self.wait(lab, ended, permission)
    }

    /// Returns the program's result if it has ended. No event means that the supervisor is gone.
    fn on_event(&mut self, event: Option<Event>) -> Option<Result<u8, Failed>> {
        let name = one_line(self.program.name);
        let (id, ended) = match event {
            Some(Event::Started { id }) => (Some(id), None),
            Some(Event::Exited { code }) => (None, Some(Ok(code))),
            Some(Event::NotStarted { code, why }) => {
                (None, Some(Err(Failed::new(Status::Program(code), format!("cannot run '{name}': {why}")))))
            }
            None => (None, Some(Err(Failed::refused(format!("stopped '{name}', because its supervisor was killed"))))),
        };
        self.tree.set_program(id);
        ended
    }

    fn wait(
        &mut self,
        lab: &mut Lab,
        mut ended: Option<Result<u8, Failed>>,
        permission: &dyn Permission,
    ) -> Result<u8, Failed> {
        let Program { signal, grace, lock, .. } = *self.program;
        let (mut forwarded, mut stopping): (Option<Instant>, Option<Instant>) = (None, None);
        let (mut signalled, mut killed) = (BTreeSet::new(), BTreeSet::new());
        let (mut must_stop, mut is_killing, mut reported, mut next_scan) = (false, false, false, Instant::now());
        // A Ctrl-C from before the program's start has not reached it.
        let mut is_missed = ended.is_none() && lab.is_interrupted() && lab.ending_signal().is_none();
        loop {
            self.supervisor.set_deadline(permission.kill_at());
            if !must_stop && let Some(why) = permission.why_stop() {
                must_stop = true;
                lab.console.error(&format!("{why}; sending {} to the program", self.program.signal_name()));
            }
            let is_sent = lab.guard.as_mut().is_some_and(SignalGuard::take_sent_interrupt);
            if std::mem::take(&mut is_missed) || is_sent {
                self.tree.signal(Signal::INT, &mut BTreeSet::new());
                forwarded.get_or_insert_with(Instant::now);
            }
            let is_overdue = forwarded.is_some_and(|since| since.elapsed() >= grace);
            // Ctrl-C reaches the program directly, but may not end its remaining descendants.
            let is_abandoned = ended.as_ref().is_some_and(|ended| ended.is_err() || lab.is_interrupted());
            if must_stop || lab.ending_signal().is_some() || is_overdue || is_abandoned {
                stopping.get_or_insert_with(Instant::now);
            }
            if let Some(since) = stopping.filter(|_| Instant::now() >= next_scan) {
                next_scan = Instant::now() + DESCENDANT_POLL;
                // Signal on every iteration, because a signalled process may spawn new processes before it exits.
                self.tree.signal(signal, &mut signalled);
                if since.elapsed() >= grace {
                    self.tree.signal(Signal::KILL, &mut killed);
                }
                if !killed.is_empty() && !std::mem::replace(&mut is_killing, true) {
                    let (seconds, signal) = (grace.as_secs_f64(), self.program.signal_name());
                    let text = format!("processes did not exit within {seconds} s of {signal}; sending SIGKILL");
                    lab.console.error(&text);
                }
            }
            if ended.is_none() {
                match self.supervisor.events.recv_timeout(POLL) {
                    Err(RecvTimeoutError::Timeout) => self.tree.track(),
                    event => ended = self.on_event(event.ok()),
                }
                continue;
            }
            let rest = if stopping.is_some() || lock.is_some() { self.tree.descendants() } else { Vec::new() };
            let left = rest.iter().filter(|process| stopping.is_some() || !process.is_detached).count();
            if let Some(ended) = ended.take_if(|_| left == 0) {
                return ended;
            }
            if let Some(name) = lock.filter(|_| !reported && stopping.is_none()).map(one_line) {
                reported = true;
                lab.console.tell(format!("The program exited; holding lock '{name}' for {left} of its descendants."));
            }
            // A renewal must reach the supervisor well before its deadline.
            let pause = permission.kill_at().map_or(DESCENDANT_POLL, |at| at.saturating_sub(lease::now()) / 8);
            thread::sleep(if stopping.is_some() { POLL } else { pause.clamp(POLL, DESCENDANT_POLL) });
        }
    }
}
