//! A failed command: its exit status, its message, and whether the outcome is definite.

use synod::control;
use synod::protocol::faults::{FaultKind, NOT_REACHED, UNAVAILABLE};
use synod::rpc::client::CallError;
use ureq::Error;

use crate::cluster::ClusterError;
use crate::port::{Port, listed};
use crate::status::Status;

/// The fault code of a node of an earlier release that lacks a method.
pub(crate) const NO_METHOD: i32 = -32601;

/// What a command comes to.
pub(crate) type Ended = Result<Status, Failed>;

/// Why there is no result.
#[derive(Debug)]
pub(crate) struct Failed {
    pub(crate) status: Status,
    /// Who said so; `None` if it is about all nodes.
    pub(crate) node: Option<Port>,
    /// The code of the fault, or the HTTP status of a call that was not read.
    pub(crate) code: Option<i32>,
    /// What is known, and what to do.
    pub(crate) text: String,
}

impl Failed {
    /// Something that the shell itself finds.
    pub(crate) fn new(status: Status, text: impl Into<String>) -> Self {
        Self { status, node: None, code: None, text: text.into() }
    }

    /// A refusal of the shell's own.
    pub(crate) fn refused(text: impl Into<String>) -> Self {
        Self::new(Status::Refused, text)
    }

    /// The command does not fit the cluster.
    pub(crate) fn usage(text: impl Into<String>) -> Self {
        Self::new(Status::Usage, text)
    }

    /// There is no such node among these.
    pub(crate) fn unknown_node(port: Port, ports: &[Port]) -> Self {
        Self::usage(format!("unknown node {port}; the nodes are {}", listed(ports)))
    }

    /// What a failed call of a node means.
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
            CallError::Status(http @ (401 | 403 | 429 | 503)) => {
                code = Some(i32::from(*http));
                let status = if matches!(http, 401 | 403) { Status::Refused } else { Status::Unavailable };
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
