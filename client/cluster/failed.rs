//! A failed command: its exit status, its message, and whether the outcome is definite.

use synod::control;
use synod::protocol::faults::{FaultKind, NOT_REACHED, UNAVAILABLE};
use synod::rpc::client::CallError;
use ureq::Error;

use crate::cluster::ClusterError;
use crate::port::{Port, listed};
use crate::status::Status;

/// The result of a command.
pub(crate) type Ended = Result<Status, Failed>;

/// The failure of a command.
#[derive(Debug)]
pub(crate) struct Failed {
    pub(crate) status: Status,
    /// The node whose call failed; `None` if the failure concerns no single node.
    pub(crate) node: Option<Port>,
    /// The fault code, or the HTTP status of a request that was rejected unread.
    pub(crate) code: Option<i32>,
    /// The message, with advice.
    pub(crate) text: String,
}

impl Failed {
    /// A failure that the shell itself detects.
    pub(crate) fn new(status: Status, text: impl Into<String>) -> Self {
        Self { status, node: None, code: None, text: text.into() }
    }

    /// A refusal by the shell itself.
    pub(crate) fn refused(text: impl Into<String>) -> Self {
        Self::new(Status::Refused, text)
    }

    /// A usage error that is detected only when the command runs.
    pub(crate) fn usage(text: impl Into<String>) -> Self {
        Self::new(Status::Usage, text)
    }

    /// The usage error for a node that is not among `ports`.
    pub(crate) fn unknown_node(port: Port, ports: &[Port]) -> Self {
        Self::usage(format!("unknown node {port}; the nodes are {}", listed(ports)))
    }

    /// Classifies a failed call to a node.
    pub(crate) fn of(port: Port, error: &CallError) -> Self {
        let mut code = None;
        let (status, text) = match error {
            CallError::Fault(fault) => {
                code = Some(fault.code);
                let status = match FaultKind::of_code(fault.code) {
                    Some(UNAVAILABLE | NOT_REACHED) => Status::Unavailable,
                    Some(kind) if !kind.definite => Status::Unknown,
                    _ => Status::Refused,
                };
                (status, format!("node {port}: {}", fault.string))
            }
            CallError::Unreachable(Error::Io(cause)) if error.misdirected().is_some() => (
                Status::Unavailable,
                format!(
                    "unavailable: node {port} was not reached: {cause}; nothing was done; check that it is up, or pass \
                     an address of its own (--connect)"
                ),
            ),
            CallError::Unreachable(cause) if !error.is_refused() && !matches!(cause, Error::ConnectionFailed) => (
                Status::Unavailable,
                format!(
                    "unavailable: node {port} did not receive the request ({cause}); nothing was done; retry, or use another node"
                ),
            ),
            CallError::Unreachable(_) => (
                Status::Unavailable,
                format!(
                    "unavailable: node {port} is down; nothing was sent; start it ('start {port}') or use another node"
                ),
            ),
            CallError::NoAnswer(cause @ Error::Tls(_)) => (
                Status::Unavailable,
                format!("unavailable: node {port} did not read the request ({cause}); nothing was done; pass --tls-ca"),
            ),
            CallError::NoAnswer(_) if error.is_given_up() => (
                Status::Unknown,
                format!(
                    "outcome unknown: interrupted before node {port} responded; the request may still take effect; \
                     check with 'status'"
                ),
            ),
            CallError::NoAnswer(cause) => (
                Status::Unknown,
                format!("outcome unknown: node {port} did not respond to the request ({cause}); check with 'status'"),
            ),
            CallError::Status(http @ (401 | 403 | 413 | 429 | 503)) => {
                code = Some(i32::from(*http));
                let status = if matches!(http, 401 | 403 | 413) { Status::Refused } else { Status::Unavailable };
                (status, format!("node {port} rejected the request, and nothing was done: {error}"))
            }
            CallError::Status(_) => {
                (Status::Unknown, format!("outcome unknown: unexpected response from node {port} ({error})"))
            }
            CallError::Garbled(what) => {
                (Status::Unknown, format!("outcome unknown: unexpected response from node {port} ({what})"))
            }
            CallError::Arguments(what) => (Status::Usage, format!("{what}; nothing was sent")),
        };
        Self { status, node: Some(port), code, text }
    }

    pub(crate) fn is(&self, kind: FaultKind) -> bool {
        self.code == Some(kind.code)
    }
}

impl From<ClusterError> for Failed {
    fn from(error: ClusterError) -> Self {
        let status = if matches!(error, ClusterError::NotOurs(_)) { Status::Refused } else { Status::Unavailable };
        Self::new(status, error.to_string())
    }
}

impl From<control::Error> for Failed {
    fn from(error: control::Error) -> Self {
        let status = match &error {
            control::Error::Usage(_) => Status::Usage,
            control::Error::Refused(_) => Status::Refused,
            control::Error::Unavailable(_) => Status::Unavailable,
            control::Error::Unknown(_) => Status::Unknown,
            control::Error::Call(node, error) => match Port::new(node.number()) {
                Some(port) => return Self::of(port, error),
                None => Status::Unknown,
            },
        };
        Self::new(status, error.to_string())
    }
}
