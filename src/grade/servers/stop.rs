//! Why grading cannot continue. A submission whose grading stops gets no score.

use std::{fmt, io};

use crate::wire::message::{Request, Response};
use crate::wire::pattern::Reply;
use crate::wire::transport::Transport;

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Stop {
    #[error("interrupted")]
    Interrupted,
    #[error(
        "the submission exceeded its time limit; raise total_seconds in [servers], or set sleep_scale = 0.01 there for \
         Python servers that sleep"
    )]
    TimeLimit,
    /// A server exited or exceeded a limit. After the handshake, this only fails the current case.
    #[error("{0}")]
    Server(String),
    /// One case needs a setting that the lab file lacks. The other cases still run.
    #[error("{0}")]
    MissingSetting(String),
    /// A problem with the lab file or this machine.
    #[error("{0}")]
    Setup(String),
    #[error("{0}")]
    Mismatch(Box<Mismatch>),
}

/// The lab file does not describe the servers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Mismatch {
    /// The key of the lab file that most likely must change.
    pub(crate) key: &'static str,
    pub(crate) problem: String,
    /// The calls that show the mismatch, each with its response.
    pub(crate) exchange: Vec<String>,
    /// The number and content of the line that sets the key.
    pub(crate) line: Option<(usize, String)>,
}

impl Stop {
    /// For `map_err`: this machine failed to do `what`.
    pub(crate) fn cannot(what: &str) -> impl Fn(io::Error) -> Self {
        move |error| Self::Setup(format!("cannot {what}: {error}"))
    }

    /// Attributes a server's failure to a key of the lab file.
    pub(crate) fn blaming(self, key: &'static str) -> Self {
        if let Self::Server(problem) = self { Mismatch::new(key, problem).into() } else { self }
    }

    /// Adds the calls that led to a mismatch.
    pub(crate) fn after(mut self, exchange: Vec<String>) -> Self {
        if let Self::Mismatch(mismatch) = &mut self {
            mismatch.exchange = exchange;
        }
        self
    }

    /// Adds the offending line of the lab file to a mismatch.
    pub(crate) fn located_in(mut self, lab_file: &str) -> Self {
        if let Self::Mismatch(mismatch) = &mut self {
            let sets_key = |line: &str| {
                let name = line.split(['=', '#']).next().unwrap_or_default();
                name.split(['.', '[', ']']).any(|part| part.trim() == mismatch.key)
            };
            mismatch.line = (1..).zip(lab_file.lines().map(str::to_owned)).find(|(_, line)| sets_key(line));
        }
        self
    }
}

impl Mismatch {
    pub(crate) fn new(key: &'static str, problem: impl Into<String>) -> Self {
        Self { key, problem: problem.into(), exchange: Vec::new(), line: None }
    }

    /// The reply to a call of the handshake, if the server has understood its transport.
    pub(crate) fn check_transport(node: usize, request: &Request, response: Option<&Response>) -> Result<Reply, Stop> {
        let Request { transport, path, .. } = request;
        response.and_then(Response::reply).ok_or_else(|| {
            match response {
                Some(Response { status: 404, transport: Transport::XmlRpc, .. }) => Self::new(
                    "path",
                    format!("Server {node} has no XML-RPC at the path {path}, or uses another transport."),
                ),
                _ => Self::new(
                    "transport",
                    format!("Server {node} gave no valid response over the transport \"{transport}\"."),
                ),
            }
            .into()
        })
    }
}

impl From<Mismatch> for Stop {
    fn from(mismatch: Mismatch) -> Self {
        Self::Mismatch(Box::new(mismatch))
    }
}

impl fmt::Display for Mismatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}\n", self.problem)?;
        if !self.exchange.is_empty() {
            writeln!(f, "  {}\n", self.exchange.join("\n").replace('\n', "\n  "))?;
        }
        match &self.line {
            Some((number, line)) => write!(f, "Check line {number} of the lab file:\n  {}", line.trim()),
            None => write!(f, "The lab file does not set `{}`. Add it as 'synod help grading' describes.", self.key),
        }
    }
}
