//! A user's program, written with each of the three clients.
//!
//! A program runs each command in a thread, and all its threads share one client. In a command, `@` is the client's
//! name, so that the three programs can use one cluster at the same time. To report "its end" means to report that the
//! command has succeeded, or with which error it has failed.
//!
//! | command | reports |
//! |---|---|
//! | `get KEY`, `incr KEY`, `read FILE` | the value; a missing key is empty |
//! | `put KEY TEXT`, `cas KEY VERSION TEXT`, `create FILE`, `append FILE LINE` | its end |
//! | `register write NAME TEXT`, which has no request ID | its end |
//! | `put-stale KEY`, with the token of a grant that has ended | its end |
//! | `lock-briefly NAME` | its end |
//! | `lock NAME TTL [WAIT]`, in seconds | the token on entering, and its end after [`Task::leave`] |
//! | `watch KEY REVISION [WAIT]` | each integer value, and its end |
//! | `watch-connection KEY`, not in the shell | each integer value, `false` in an outage, and `true` after it |
//! | `put-many PREFIX PUTS KEYS BYTES`, not in the shell; a value is the put's number and padding | its first error |

mod python;
mod rust;
mod shell;

use std::path::PathBuf;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread;
use std::time::Duration;

use serde::Deserialize;

use crate::support::MAX_WAIT;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Language {
    Rust,
    Python,
    Shell,
}

pub(super) const LANGUAGES: [Language; 3] = [Language::Rust, Language::Python, Language::Shell];

/// The errors that all clients distinguish: by kind, by class, or by exit code and fault code.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
pub(super) enum Kind {
    /// The only indefinite one.
    Unknown,
    Unavailable,
    Forbidden,
    Conflict,
    NotFound,
    Exists,
    TooLarge,
    HistoryLost,
    OtherCluster,
    LockBusy,
    LockLost,
    Cancelled,
    /// Any other refusal.
    Rejected,
    /// An exception that is none of the client's errors.
    Crashed,
}

#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub(super) struct Failure {
    pub(super) kind: Kind,
    pub(super) message: String,
    pub(super) request_id: Option<String>,
}

pub(super) type Report = Result<String, Failure>;

#[derive(Clone)]
pub(super) struct Settings {
    pub(super) addresses: Vec<String>,
    pub(super) tls_ca: Option<PathBuf>,
    /// Identifies the program at the proxies; `@` is the client's name. Nodes without credentials ignore it.
    pub(super) user: &'static str,
    pub(super) secret: String,
    /// The deadline of a call. The shell's is always 10 s.
    pub(super) deadline: Duration,
    /// A function of `driver.py` that breaks the Python client.
    pub(super) bug: Option<&'static str>,
}

impl Settings {
    pub(super) fn new(addresses: impl IntoIterator<Item = String>) -> Self {
        let (addresses, deadline) = (addresses.into_iter().collect(), Duration::from_secs(10));
        Self { addresses, tls_ca: None, user: "@", secret: "unused".into(), deadline, bug: None }
    }

    /// Starts a program, which connects at its first command.
    pub(super) fn program(&self, language: Language) -> Program {
        let name = format!("{language:?}").to_lowercase();
        let user = self.user.replace('@', &name);
        let driver: Box<dyn Driver> = match language {
            Language::Rust => Box::new(rust::Rust::new(self, &user)),
            Language::Python => Box::new(python::Python::new(self, &user)),
            Language::Shell => Box::new(shell::Shells::new(self, &user)),
        };
        Program { language, name, user, driver }
    }

    pub(super) fn programs(&self) -> [Program; 3] {
        LANGUAGES.map(|language| self.program(language))
    }

    /// Starts the three programs, and has each make a call.
    pub(super) fn connect(&self) -> [Program; 3] {
        let programs = self.programs();
        each(&programs, |program| program.ok("get connected"));
        programs
    }
}

#[derive(Clone, Copy)]
enum Signal {
    Leave,
    Cancel,
}

type Control = Box<dyn FnMut(Signal) + Send>;

trait Driver: Send + Sync {
    fn start(&self, command: &str, reports: Sender<Report>) -> Control;
}

pub(super) struct Program {
    pub(super) language: Language,
    pub(super) name: String,
    pub(super) user: String,
    driver: Box<dyn Driver>,
}

impl Program {
    pub(super) fn start(&self, command: &str) -> Task {
        let (sender, reports) = channel();
        let control = self.driver.start(&command.replace('@', &self.name), sender);
        Task { label: format!("{}: '{command:.60}'", self.name), reports, control }
    }

    #[track_caller]
    pub(super) fn ok(&self, command: &str) -> String {
        self.start(command).ok()
    }

    #[track_caller]
    pub(super) fn fails(&self, command: &str, kind: Kind) -> Failure {
        self.start(command).fails(&[kind])
    }

    /// Starts a lock or a watch, and waits for its first report.
    #[track_caller]
    pub(super) fn enter(&self, command: &str) -> Task {
        let task = self.start(command);
        task.ok();
        task
    }
}

/// A running command.
pub(super) struct Task {
    label: String,
    reports: Receiver<Report>,
    control: Control,
}

impl Task {
    #[track_caller]
    pub(super) fn report(&self) -> Report {
        match self.reports.recv_timeout(MAX_WAIT) {
            Ok(report) => report,
            Err(error) => panic!("{} reported nothing: {error}", self.label),
        }
    }

    pub(super) fn try_report(&self) -> Option<Report> {
        self.reports.try_recv().ok()
    }

    #[track_caller]
    pub(super) fn ok(&self) -> String {
        match self.report() {
            Ok(value) => value,
            Err(failure) => panic!("{} failed: {failure:?}", self.label),
        }
    }

    #[track_caller]
    pub(super) fn yields(&self, expected: impl ToString) {
        assert_eq!(self.ok(), expected.to_string(), "{}", self.label);
    }

    #[track_caller]
    pub(super) fn fails(&self, kinds: &[Kind]) -> Failure {
        match self.report() {
            Err(failure) if kinds.contains(&failure.kind) => failure,
            other => panic!("{} must fail as one of {kinds:?}: {other:?}", self.label),
        }
    }

    /// Ends the block that holds the lock.
    pub(super) fn leave(mut self) -> Self {
        (self.control)(Signal::Leave);
        self
    }

    /// Cancels the wait from another thread, or with a signal.
    pub(super) fn cancel(mut self) -> Self {
        (self.control)(Signal::Cancel);
        self
    }
}

/// Runs a step for all items at the same time.
pub(super) fn each<I: Send, T: Send>(items: impl IntoIterator<Item = I>, step: impl Fn(I) -> T + Sync) -> Vec<T> {
    thread::scope(|scope| {
        let threads: Vec<_> = items.into_iter().map(|item| scope.spawn(|| step(item))).collect();
        threads.into_iter().map(|it| it.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))).collect()
    })
}
