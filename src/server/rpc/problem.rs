//! Maps faults to HTTP statuses and problem details (RFC 9457).

use serde_json::json;
use synod_protocol::faults::FaultKind;
use synod_xmlrpc::Fault;

use super::http::Reply;

/// Standard XML-RPC fault codes.
const NO_METHOD: i32 = -32601;
const INTERNAL: i32 = -32603;

/// The HTTP status for a fault.
pub(crate) fn status_of(fault: &Fault) -> u16 {
    let Some(kind) = FaultKind::of_code(fault.code) else {
        return match fault.code {
            NO_METHOD => 404,
            INTERNAL | 0.. => 500,
            _ => 400,
        };
    };
    match kind.code {
        100 | 101 | 103 | 104 => 503,
        110 | 115 => 403,
        112 => 507,
        113 => 413,
        114 => 400,
        117 => 404,
        123 | 132 | 135 => 410,
        _ if kind.definite => 409,
        // The remaining faults are indefinite: the call may have taken effect.
        _ => 504,
    }
}

/// A fault as problem details, with its code, and whether the call certainly had no effect.
pub(crate) fn problem(fault: &Fault) -> Reply {
    with_status(status_of(fault), fault)
}

/// Like [`problem`], with an explicit HTTP status.
pub(super) fn with_status(status: u16, fault: &Fault) -> Reply {
    let kind = FaultKind::of_code(fault.code);
    let mut reply = Reply::new(status, "application/problem+json", "");
    let details = json!({
        "type": kind.map_or_else(|| "about:blank".to_owned(), |kind| format!("/guide/reference#{}", kind.code)),
        "title": kind.map_or_else(|| reply.status.default_reason_phrase(), |kind| kind.name),
        "status": status,
        "detail": fault.string,
        "code": fault.code,
        // A standard XML-RPC fault code means that the call never started, so the fault is definite. The only exception
        // is the internal error.
        "definite": kind.map_or(fault.code < 0 && fault.code != INTERNAL, |kind| kind.definite),
    });
    reply.body = details.to_string().into_bytes();
    reply
}

#[cfg(test)]
mod tests {
    use synod_protocol::faults::FAULTS;

    use super::*;

    #[test]
    fn indefinite_faults_map_to_5xx_statuses() {
        for kind in FAULTS {
            let status = status_of(&kind.fault("x"));
            assert_ne!(status, 500, "{}", kind.name);
            assert!(kind.definite || status >= 500, "{}: {status}", kind.name);
        }
        for (code, status) in [(-32601, 404), (-32602, 400), (-32603, 500), (-32700, 400), (7, 500)] {
            assert_eq!(status_of(&Fault { code, string: String::new() }), status, "{code}");
        }
    }
}
