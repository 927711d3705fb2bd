//! Errors that end a benchmark without a result.

use std::sync::atomic::{AtomicBool, Ordering};

use synod::xmlrpc::EncodeError;

use crate::cluster::ClusterError;

/// Why there is no result.
#[derive(Debug, thiserror::Error)]
pub(super) enum Failure {
    /// The arguments do not fit each other.
    #[error("{0}")]
    Usage(String),
    /// The cluster is not there, or not any more.
    #[error("{0}")]
    Unavailable(String),
    #[error("{0}")]
    Cluster(#[from] ClusterError),
    /// What was asked for was not done.
    #[error("{0}")]
    Refused(String),
    #[error("cannot encode a request: {0}")]
    Encode(#[from] EncodeError),
    #[error("interrupted")]
    Interrupted,
}

/// Whether somebody asked the benchmark to end.
pub(super) trait Interrupted {
    fn check(&self) -> Result<(), Failure>;
}

impl Interrupted for AtomicBool {
    fn check(&self) -> Result<(), Failure> {
        if self.load(Ordering::Relaxed) { Err(Failure::Interrupted) } else { Ok(()) }
    }
}
