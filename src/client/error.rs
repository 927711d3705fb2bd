//! Why a call has failed, and whether it may have had an effect.

use std::fmt;

use synod_api::faults::{
    BAD_OPTION, COMPARE, DISK_FULL, EXISTS, FENCED, FORBIDDEN, FORGOTTEN, FULL, FaultKind, NO_SESSION, NO_SUM,
    NOT_FOUND, NOT_HOLDER, OTHER_CLUSTER, OTHER_HISTORY, RETIRED, TOO_LARGE, UNAVAILABLE,
};

use crate::failover::{Attempt, Failure};
use crate::multicall::INTERNAL_ERROR;
use crate::node::CallError;

/// The result of a call.
pub type Result<T> = std::result::Result<T, Error>;

/// A failed call. Its message states the known outcome and the next step.
#[derive(Debug, Clone)]
pub struct Error {
    kind: ErrorKind,
    fault_code: Option<i32>,
    request_id: Option<String>,
    message: String,
}

/// The class of an [`Error`]. All but [`ErrorKind::OutcomeUnknown`] are definite.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum ErrorKind {
    /// The write may have been applied, or may yet be.
    OutcomeUnknown,
    /// No majority was reachable before the deadline.
    Unavailable,
    /// A setting or an argument is invalid.
    InvalidInput,
    /// A stored value does not have the requested type.
    WrongType,
    /// The credentials are wrong, or do not permit the call.
    PermissionDenied,
    /// The file or post does not exist.
    NotFound,
    /// The file exists.
    AlreadyExists,
    /// The key has another version than expected, or holds no integer to increment.
    Conflict,
    /// The lock or session has ended.
    Expired,
    /// The Paxos instance is retired.
    Retired,
    /// A value or request is too large, a limit of the cluster is reached, or its disk is full.
    LimitExceeded,
    /// The changes after a revision are compacted, or belong to another history. List again, and continue from there.
    HistoryLost,
    /// Another cluster has taken over the addresses.
    OtherCluster,
    /// Any other definite refusal: see [`Error::fault_code`].
    Rejected,
    /// The flag of [`Client::cancel_on`](crate::Client::cancel_on) was set.
    Cancelled,
}

impl Error {
    pub(crate) fn new(kind: ErrorKind, message: impl fmt::Display) -> Self {
        Self { kind, fault_code: None, request_id: None, message: message.to_string() }
    }

    pub(crate) fn invalid_input(why: impl fmt::Display) -> Self {
        Self::new(ErrorKind::InvalidInput, format_args!("{why}; nothing was sent"))
    }

    pub(crate) fn cancelled() -> Self {
        Self::new(ErrorKind::Cancelled, "cancelled; nothing was done")
    }

    /// The error's class.
    #[must_use]
    pub const fn kind(&self) -> ErrorKind {
        self.kind
    }

    /// Whether the call certainly had no effect, so that it is safe to repeat.
    #[must_use]
    pub fn is_definite(&self) -> bool {
        self.kind != ErrorKind::OutcomeUnknown
    }

    /// The code of the node's fault, as `synod help reference` lists them.
    #[must_use]
    pub const fn fault_code(&self) -> Option<i32> {
        self.fault_code
    }

    /// The request ID of a write whose outcome is unknown. The shell's `outcome` command looks the write up by this ID.
    /// A failed lock acquisition may have no request ID.
    #[must_use]
    pub fn request_id(&self) -> Option<&str> {
        self.request_id.as_deref()
    }

    pub(crate) fn with_request_id(self, request_id: String) -> Self {
        Self { request_id: (!self.is_definite()).then_some(request_id), ..self }
    }

    /// Converts the error of one attempt. The result is definite unless the error is an indefinite fault.
    pub(crate) fn from_call(error: &CallError) -> Self {
        let (kind, fault_code) = match error {
            // On the wire, a key that holds no integer shares its fault code with invalid options.
            CallError::Fault(fault) if fault.code == BAD_OPTION.code && fault.string.starts_with(NO_SUM) => {
                (ErrorKind::Conflict, Some(fault.code))
            }
            CallError::Fault(fault) => (kind_of(fault.code), Some(fault.code)),
            CallError::Arguments(_) => (ErrorKind::InvalidInput, None),
            CallError::Status(401 | 403) => (ErrorKind::PermissionDenied, None),
            CallError::Status(413) => (ErrorKind::LimitExceeded, None),
            _ => (ErrorKind::Unavailable, None),
        };
        Self { fault_code, ..Self::new(kind, error) }
    }

    pub(crate) fn from_failure(failure: Failure) -> Self {
        let in_doubt = |Attempt { error, .. }: Attempt| {
            let cause = error.to_string().replacen("outcome unknown: ", "", 1);
            let cause = cause.split("; ").next().unwrap_or_default();
            let message = format!("outcome unknown: {cause}; the call takes effect at most once");
            Self { kind: ErrorKind::OutcomeUnknown, message, ..Self::from_call(&error) }
        };
        match failure {
            Failure::InDoubt(attempt) => in_doubt(attempt),
            Failure::Replaced { in_doubt: Some(attempt), .. } => in_doubt(*attempt),
            Failure::Final(Attempt { address, error: error @ CallError::Status(403), .. }) => {
                Self { message: format!("{address}: {error}"), ..Self::from_call(&error) }
            }
            Failure::Final(attempt) | Failure::Replaced { refusal: attempt, .. } => Self::from_call(&attempt.error),
            Failure::Unavailable(attempt) => Self { kind: ErrorKind::Unavailable, ..Self::from_call(&attempt.error) },
            Failure::Interrupted { is_in_doubt: true } => {
                Self::new(ErrorKind::OutcomeUnknown, "outcome unknown: cancelled")
            }
            Failure::Interrupted { .. } => Self::cancelled(),
            Failure::Unreachable(attempt) => {
                let cause = attempt.map(|attempt| format!(" ({})", attempt.error)).unwrap_or_default();
                Self::new(
                    ErrorKind::Unavailable,
                    format_args!("unavailable: no node responded{cause}; nothing was done; try again"),
                )
            }
        }
    }
}

fn kind_of(fault_code: i32) -> ErrorKind {
    match FaultKind::of_code(fault_code) {
        Some(kind) if !kind.definite => ErrorKind::OutcomeUnknown,
        Some(UNAVAILABLE) => ErrorKind::Unavailable,
        Some(BAD_OPTION) => ErrorKind::InvalidInput,
        Some(FORBIDDEN) => ErrorKind::PermissionDenied,
        Some(NOT_FOUND) => ErrorKind::NotFound,
        Some(EXISTS) => ErrorKind::AlreadyExists,
        Some(COMPARE) => ErrorKind::Conflict,
        Some(FENCED | NOT_HOLDER | NO_SESSION) => ErrorKind::Expired,
        Some(RETIRED) => ErrorKind::Retired,
        Some(FULL | TOO_LARGE | DISK_FULL) => ErrorKind::LimitExceeded,
        Some(FORGOTTEN | OTHER_HISTORY) => ErrorKind::HistoryLost,
        Some(OTHER_CLUSTER) => ErrorKind::OtherCluster,
        // XML-RPC's code for invalid parameters.
        None if fault_code == -32602 => ErrorKind::InvalidInput,
        None if fault_code == INTERNAL_ERROR => ErrorKind::OutcomeUnknown,
        _ => ErrorKind::Rejected,
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl std::error::Error for Error {}

#[cfg(test)]
mod tests {
    use synod_api::faults::{FAULTS, UNKNOWN};
    use synod_api::types::NodeId;

    use super::*;

    fn attempt(kind: FaultKind) -> Attempt {
        Attempt { node: NodeId::GUEST, address: String::new(), error: kind.fault("why").into() }
    }

    #[test]
    fn error_is_definite_only_if_the_server_fault_is_definite() {
        for kind in FAULTS {
            let error = Error::from_failure(Failure::Final(attempt(kind)));
            assert_eq!((error.is_definite(), error.fault_code()), (kind.definite, Some(kind.code)), "{}", kind.name);
        }
        assert_eq!(kind_of(INTERNAL_ERROR), ErrorKind::OutcomeUnknown);
    }

    #[test]
    fn write_stays_in_doubt_after_other_cluster_fault() {
        let replaced = |in_doubt| Error::from_failure(Failure::Replaced { refusal: attempt(OTHER_CLUSTER), in_doubt });
        assert_eq!(replaced(None).kind(), ErrorKind::OtherCluster);
        assert_eq!(replaced(Some(Box::new(attempt(UNKNOWN)))).kind(), ErrorKind::OutcomeUnknown);
    }
}
