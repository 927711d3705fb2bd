//! Classifies a failed call, and describes it with advice for the user.

#[cfg(test)]
mod tests;

use std::io::{self, ErrorKind};

use rustls::{CertificateError, Error as TlsError};
use synod::protocol::faults::FaultKind;
use synod::rpc::client::{CallError, Calling};
use ureq::Error;

/// Why a node at this address, which was called so, cannot be used, and what to do.
pub(crate) fn why(address: &str, error: &CallError, calling: &Calling) -> String {
    let (what, advice) = match error {
        CallError::Unreachable(error) | CallError::NoAnswer(error) => without_answer(error, calling),
        CallError::Status(status) => refused(*status, calling),
        CallError::Garbled(_) => ("answers, but is no Synod node".to_owned(), OTHER_ADDRESS),
        CallError::Fault(fault) if error.is_other_cluster() => {
            // The fault names both clusters.
            let what = fault.string.trim_start_matches("this node ").split("; ").next().unwrap_or_default();
            (what.to_owned(), "check that node's --data and --member")
        }
        // Nodes have faults of their own, and every node tells its status.
        CallError::Fault(fault) if FaultKind::of_code(fault.code).is_none() => {
            ("speaks XML-RPC, but is no Synod node".to_owned(), OTHER_ADDRESS)
        }
        CallError::Fault(_) | CallError::Arguments(_) => (format!("refuses to tell its status: {error}"), OTHER_USER),
    };
    format!("{address} {what}: {advice}")
}

/// Whether this shows that a node runs, and only does not serve calls that are made so: it may want TLS, a name and a
/// secret, or another host name, or have too many callers now.
pub(crate) fn is_closed(error: &CallError) -> bool {
    match error {
        CallError::Status(status) => matches!(status, 401 | 403 | 429 | 503),
        CallError::Unreachable(error) | CallError::NoAnswer(error) => match error {
            Error::Tls(_) => true,
            Error::Io(error) => tls_error(error).is_some(),
            _ => false,
        },
        CallError::Fault(_) | CallError::Garbled(_) | CallError::Arguments(_) => false,
    }
}

/// Whether no node of this cluster is at the address, so that the call had no effect and another node may be asked.
pub(crate) fn is_absent(error: &CallError) -> bool {
    matches!(error, CallError::Unreachable(_)) || error.is_other_cluster()
}

/// How a table calls the state of a node whose call failed so.
pub(crate) fn state_of(error: &CallError) -> &'static str {
    match error {
        _ if error.is_other_cluster() => "other cluster",
        _ if is_closed(error) => "closed",
        _ => "down",
    }
}

/// What the TLS library found, if it is behind the error.
fn tls_error(error: &io::Error) -> Option<&TlsError> {
    error.get_ref()?.downcast_ref()
}

const OTHER_ADDRESS: &str = "check the address (--connect)";
const OTHER_USER: &str = "name yourself with --user, and put your secret into SYNOD_SECRET";

/// The call was not answered over HTTP.
fn without_answer(error: &Error, calling: &Calling) -> (String, &'static str) {
    let is_tls = calling.authorities.is_some();
    let error = match error {
        Error::Timeout(_) => {
            return (
                "does not answer in time".to_owned(),
                "check the address and the network, or name other nodes, too (--connect)",
            );
        }
        Error::HostNotFound => return ("has a host name that is not known".to_owned(), OTHER_ADDRESS),
        Error::Protocol(_) => return ("does not speak HTTP, so it is no Synod node".to_owned(), OTHER_ADDRESS),
        Error::Tls(_) if !is_tls => {
            return ("speaks TLS only".to_owned(), "give the file with the authorities of its certificate (--tls-ca)");
        }
        Error::Io(error) => error,
        error => return (format!("cannot be called: {error}"), OTHER_ADDRESS),
    };
    match tls_error(error) {
        Some(TlsError::InvalidMessage(_)) => {
            return ("does not speak TLS".to_owned(), "leave out --tls-ca, SYNOD_TLS_CA and tls_ca of the context");
        }
        // Another authority of the same name has another key, so what it has signed looks forged.
        Some(TlsError::InvalidCertificate(CertificateError::UnknownIssuer | CertificateError::BadSignature)) => {
            return (
                "shows a certificate from an authority that is not trusted".to_owned(),
                "give the file with the authority of this cluster (--tls-ca)",
            );
        }
        Some(error @ TlsError::InvalidCertificate(_)) => {
            return (
                format!("shows a certificate that does not hold ({error})"),
                "call it by a name that stands in the certificate (--connect), or renew that",
            );
        }
        _ => {}
    }
    match error.kind() {
        ErrorKind::ConnectionRefused => (
            "refuses the connection, so no node runs there".to_owned(),
            "start it, or name other nodes, too (--connect)",
        ),
        // These two are about the file of a Unix socket.
        ErrorKind::NotFound => (
            "is not there".to_owned(),
            "check the path, and whether the node was started with --listen unix:PATH (--connect)",
        ),
        ErrorKind::PermissionDenied => (
            "cannot be opened by this user".to_owned(),
            "run this as the user of the node, or start the node with --unix-mode 660 for its group",
        ),
        ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset | ErrorKind::BrokenPipe if !is_tls => (
            "closes the connection without an answer".to_owned(),
            "check the address (--connect), and whether it speaks TLS (--tls-ca)",
        ),
        _ => (format!("cannot be reached ({error})"), OTHER_ADDRESS),
    }
}

/// The call was refused with an HTTP status.
fn refused(status: u16, calling: &Calling) -> (String, &'static str) {
    let (what, advice) = match status {
        401 if calling.authorization.is_none() => ("serves only callers whom it knows", OTHER_USER),
        401 => ("does not know this name with this secret", "check --user and SYNOD_SECRET"),
        403 => (
            "does not serve calls under this host name",
            "use an address by which the node knows itself, as in its cluster.toml or --listen (--connect)",
        ),
        429 => (
            "does not check secrets from here for a while, after too many wrong ones",
            "check SYNOD_SECRET, and try again later",
        ),
        503 => ("has too many callers now", "try again, or name other nodes, too (--connect)"),
        _ => ("is an HTTP server, but no Synod node", OTHER_ADDRESS),
    };
    (format!("{what} (HTTP status {status})"), advice)
}
