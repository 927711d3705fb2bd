//! Errors in starting or reaching a cluster.

use std::io;

use crate::port::Port;

/// An error in starting or reaching a cluster.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ClusterError {
    #[error(
        "port {port} is in use by a program that is not a Synod node; choose other ports with --base-port, or stop \
         that program"
    )]
    PortInUse { port: Port },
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
