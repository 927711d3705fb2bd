//! Classifies a failed call, and describes it with advice for the user.

#[cfg(test)]
mod tests;

use std::io::{self, ErrorKind};

use rustls::{CertificateError, Error as TlsError};
use synod::protocol::faults::{FORBIDDEN, FaultKind};
use synod::rpc::access::OTHER_USER as OTHER_LOCAL_USER;
use synod::rpc::client::{CallError, Calling};
use ureq::Error;

/// Explains why a call to this address with these settings failed, with advice.
pub(crate) fn why(address: &str, error: &CallError, calling: &Calling) -> String {
    let (what, advice) = match error {
        CallError::Unreachable(Error::Io(cause)) if error.misdirected().is_some() => {
            (format!("was not reached, because {cause}"), "start the node, or pass an address of its own (--connect)")
        }
        CallError::Unreachable(error) | CallError::NoAnswer(error) => transport_failure(error, calling),
        CallError::Status(status) => http_failure(*status, calling),
        CallError::Garbled(_) => ("responds, but is not a Synod node".to_owned(), OTHER_ADDRESS),
        CallError::Fault(fault) if error.is_other_cluster() => {
            // The fault names both clusters.
            let what = fault.string.trim_start_matches("this node ").split("; ").next().unwrap_or_default();
            (what.to_owned(), "check that node's --data and --member")
        }
        CallError::Fault(fault) if fault.string == OTHER_LOCAL_USER => (
            "belongs to another user of this machine".to_owned(),
            "use other ports, or have it started with --credentials or --all-local-users",
        ),
        CallError::Fault(_) if error.is_stopping() => {
            ("is stopping".to_owned(), "retry, or list more nodes (--connect)")
        }
        // Synod nodes use only known fault codes, and all of them implement `status`.
        CallError::Fault(fault) if FaultKind::of_code(fault.code).is_none() => {
            ("speaks XML-RPC, but is not a Synod node".to_owned(), OTHER_ADDRESS)
        }
        CallError::Fault(_) | CallError::Arguments(_) => (format!("rejected the status request: {error}"), OTHER_USER),
    };
    format!("{address} {what}: {advice}")
}

/// Whether the node is running but not accessible: it requires TLS, credentials or another host name, or is overloaded.
pub(crate) fn is_closed(error: &CallError) -> bool {
    match error {
        CallError::Status(status) => matches!(status, 401 | 403 | 429 | 503),
        CallError::Unreachable(error) | CallError::NoAnswer(error) => match error {
            Error::Tls(_) => true,
            Error::Io(error) => tls_error(error).is_some(),
            _ => false,
        },
        CallError::Fault(fault) => fault.code == FORBIDDEN.code,
        CallError::Garbled(_) | CallError::Arguments(_) => false,
    }
}

/// The state that tables show for a node whose call failed with this error.
pub(crate) fn state_of(error: &CallError) -> &'static str {
    match error {
        _ if error.is_other_cluster() => "other cluster",
        _ if is_closed(error) => "closed",
        _ => "down",
    }
}

/// The TLS error inside an I/O error, if any.
fn tls_error(error: &io::Error) -> Option<&TlsError> {
    error.get_ref()?.downcast_ref()
}

const OTHER_ADDRESS: &str = "check the address (--connect)";
const OTHER_USER: &str = "pass --user and set SYNOD_SECRET";

/// The cause and advice for a call that got no HTTP response.
fn transport_failure(error: &Error, calling: &Calling) -> (String, &'static str) {
    let is_tls = calling.authorities.is_some();
    let error = match error {
        Error::Timeout(_) => {
            return ("timed out".to_owned(), "check the address and the network, or list more nodes (--connect)");
        }
        Error::HostNotFound => return ("cannot be resolved".to_owned(), OTHER_ADDRESS),
        Error::Protocol(_) => return ("does not speak HTTP, so it is not a Synod node".to_owned(), OTHER_ADDRESS),
        Error::Tls(_) if !is_tls => {
            return ("requires TLS".to_owned(), "pass its CA certificate (--tls-ca)");
        }
        Error::Io(error) => error,
        error => return (format!("cannot be reached: {error}"), OTHER_ADDRESS),
    };
    match (tls_error(error), error.kind()) {
        (Some(TlsError::InvalidMessage(_)), _) => {
            ("does not use TLS".to_owned(), "remove --tls-ca, SYNOD_TLS_CA and the context's tls_ca")
        }
        // Another CA of the same name has another key, so its signatures look forged.
        (Some(TlsError::InvalidCertificate(CertificateError::UnknownIssuer | CertificateError::BadSignature)), _) => {
            ("presented a certificate from an untrusted CA".to_owned(), "pass this cluster's CA certificate (--tls-ca)")
        }
        (Some(error @ TlsError::InvalidCertificate(_)), _) => (
            format!("presented an invalid certificate ({error})"),
            "use a name listed in the certificate (--connect), or renew the certificate",
        ),
        (_, ErrorKind::ConnectionRefused) => {
            ("refused the connection".to_owned(), "start the node, or list more nodes (--connect)")
        }
        // The next two errors concern the file of a Unix socket.
        (_, ErrorKind::NotFound) => (
            "does not exist".to_owned(),
            "check the path, and whether the node was started with --listen unix:PATH (--connect)",
        ),
        (_, ErrorKind::PermissionDenied) => (
            "cannot be opened by this user".to_owned(),
            "run as the node's user, or start the node with --unix-mode 660 to admit its group",
        ),
        (_, ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset | ErrorKind::BrokenPipe) if !is_tls => (
            "closed the connection without a response".to_owned(),
            "check the address (--connect), and whether it requires TLS (--tls-ca)",
        ),
        _ => (format!("cannot be reached ({error})"), OTHER_ADDRESS),
    }
}

/// The cause and advice for an HTTP error status.
fn http_failure(status: u16, calling: &Calling) -> (String, &'static str) {
    let (what, advice) = match status {
        401 if calling.authorization.is_none() => ("requires authentication", OTHER_USER),
        401 => ("rejected the user name or secret", "check --user and SYNOD_SECRET"),
        403 => {
            ("does not accept this host name", "start it with --host for this name, or use its own address (--connect)")
        }
        429 => ("is rate-limiting this address after too many wrong secrets", "check SYNOD_SECRET, and retry later"),
        503 => ("is overloaded", "retry, or list more nodes (--connect)"),
        _ => ("is an HTTP server, but not a Synod node", OTHER_ADDRESS),
    };
    (format!("{what} (HTTP status {status})"), advice)
}
