//! Errors that end a benchmark without a result.

use std::sync::atomic::{AtomicBool, Ordering};

use synod::xmlrpc::EncodeError;

use crate::cluster::ClusterError;

#[derive(Debug, thiserror::Error)]
pub(super) enum Failure {
    /// The arguments conflict.
    #[error("{0}")]
    Usage(String),
    /// The cluster is unreachable.
    #[error("{0}")]
    Unavailable(String),
    #[error("{0}")]
    Cluster(#[from] ClusterError),
    /// An operation was refused or failed.
    #[error("{0}")]
    Refused(String),
    #[error("cannot encode a request: {0}")]
    Encode(#[from] EncodeError),
    #[error("interrupted")]
    Interrupted,
}

/// Turns an interrupt request into an error.
pub(super) trait Interrupted {
    fn check(&self) -> Result<(), Failure>;
}

impl Interrupted for AtomicBool {
    fn check(&self) -> Result<(), Failure> {
        if self.load(Ordering::Relaxed) { Err(Failure::Interrupted) } else { Ok(()) }
    }
}
