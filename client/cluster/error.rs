//! Errors in starting or reaching a cluster.

use std::io;

use crate::console::Console;
use crate::port::Port;
use crate::status::Status;

/// An error in starting or reaching a cluster.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ClusterError {
    #[error(
        "port {port} is in use by a program that is not a Synod node; choose other ports with --base-port, or stop \
         that program"
    )]
    PortInUse { port: Port },
    #[error("the node on port {port} belongs to another user of this machine; choose other ports with --base-port")]
    OtherUser { port: Port },
    #[error("{}", describe_failures(.0))]
    NoNode(Vec<String>),
    #[error("{0}")]
    Settings(String),
    #[error("node {port} did not start: {why}")]
    NotStarted { port: Port, why: String },
    #[error("{0}")]
    NotOurs(String),
    #[error("{doing}: {source}")]
    Io { doing: String, source: io::Error },
}

/// The message when every address has failed.
fn describe_failures(reasons: &[String]) -> String {
    match reasons {
        [why] => why.clone(),
        reasons => format!("cannot reach a cluster at any of these addresses:\n  {}", reasons.join("\n  ")),
    }
}

impl ClusterError {
    /// Prints the error as the result of the command, and returns the exit status.
    pub(crate) fn report(&self, console: &mut Console) -> Status {
        console.error(&self.to_string());
        console.end("", if matches!(self, Self::Settings(_)) { Status::Usage } else { Status::Unavailable })
    }
}
