//! Errors in starting or reaching a cluster.

use std::io;

use crate::port::Port;

/// Why the shell has no cluster.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ClusterError {
    #[error(
        "port {port} is in use by a program that is not a Synod node; choose other ports with --base-port, or stop \
         that program"
    )]
    PortInUse { port: Port },
    #[error("{}", none_answered(.0))]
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

/// Why no address led to a cluster.
fn none_answered(whys: &[String]) -> String {
    match whys {
        [why] => why.clone(),
        whys => format!("cannot reach a cluster at any of these addresses:\n  {}", whys.join("\n  ")),
    }
}
