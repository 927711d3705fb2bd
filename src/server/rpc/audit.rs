//! The audit log: administrators' actions and refused calls.
//!
//! Each record is one JSON object on one line of the diagnostic log, under the target `audit`:
//!
//! | member | meaning |
//! |---|---|
//! | `caller` | the user's name; absent if the client is unauthenticated |
//! | `address` | the client's IP address |
//! | `method` | absent if the node did not read the call |
//! | `objects` | the first 16 names that the call concerned, written as in access rules |
//! | `outcome` | `done`; `refused`; `failed` (definite); or `unknown` (indefinite) |
//! | `fault` | the fault code returned to the client |
//! | `unlogged` | the number of refusals of unauthenticated clients suppressed since the last one logged |
//!
//! Values and call parameters are never logged. Unauthenticated clients cause at most one line per second. Records of
//! authenticated users are not rate-limited, and the program's log queue buffers them while its output is busy.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Instant;

use log::info;
use parking_lot::Mutex;
use serde::Serialize;
use synod_protocol::acl::Object;
use synod_protocol::faults::FaultKind;
use synod_xmlrpc::Fault;

use super::access::Principal;
use crate::node::rate_limiter::RateLimiter;

/// The target of all lines.
const TARGET: &str = "audit";
/// The maximum number of objects in one record.
const MAX_OBJECTS: usize = 16;

/// One audit record.
#[derive(Debug, Serialize)]
struct Entry {
    #[serde(skip_serializing_if = "Option::is_none")]
    caller: Option<Arc<str>>,
    address: IpAddr,
    #[serde(skip_serializing_if = "Option::is_none")]
    method: Option<&'static str>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    objects: Vec<String>,
    outcome: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    fault: Option<i32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    unlogged: Option<u64>,
}

impl Entry {
    fn write(&self) {
        // All keys are strings, so encoding cannot fail.
        info!(target: TARGET, "{}", serde_json::to_string(self).unwrap_or_default());
    }
}

/// An administrator's call in flight. It is logged when it ends, or with an unknown outcome if it is dropped first.
#[derive(Debug)]
pub(super) struct AuditedCall(Option<Entry>);

impl AuditedCall {
    pub(super) fn new(principal: &Principal, method: &'static str, objects: Option<Vec<Object<'_>>>) -> Self {
        Self(Some(entry(principal, method, objects)))
    }

    /// Logs the call with this outcome.
    pub(super) fn end<T>(mut self, outcome: &Result<T, Fault>) {
        let Some(mut entry) = self.0.take() else { return };
        entry.outcome = match outcome {
            Ok(_) => "done",
            Err(fault) if FaultKind::of_code(fault.code).is_some_and(|kind| kind.definite) => "failed",
            Err(_) => "unknown",
        };
        entry.fault = outcome.as_ref().err().map(|fault| fault.code);
        entry.write();
    }
}

impl Drop for AuditedCall {
    fn drop(&mut self) {
        self.0.iter().for_each(Entry::write);
    }
}

fn entry(principal: &Principal, method: &'static str, objects: Option<Vec<Object<'_>>>) -> Entry {
    Entry {
        caller: principal.name.clone(),
        address: principal.from,
        method: Some(method),
        objects: objects.unwrap_or_default().iter().take(MAX_OBJECTS).map(ToString::to_string).collect(),
        outcome: "unknown",
        fault: None,
        unlogged: None,
    }
}

/// Logs refused calls, with a rate limit for unauthenticated clients.
#[derive(Debug, Default)]
pub(crate) struct Refusals(Mutex<UnauthenticatedClients>);

#[derive(Debug, Default)]
struct UnauthenticatedClients {
    limiter: RateLimiter,
    unlogged: u64,
}

impl Refusals {
    /// Logs a call that was refused with this fault.
    pub(super) fn call(
        &self,
        principal: &Principal,
        method: &'static str,
        objects: Option<Vec<Object<'_>>>,
        fault: &Fault,
    ) {
        self.write(Entry { outcome: "refused", fault: Some(fault.code), ..entry(principal, method, objects) });
    }

    /// Logs a client that was refused before its call was read.
    pub(crate) fn unauthenticated(&self, address: IpAddr) {
        let (caller, method, objects, fault, unlogged) = (None, None, Vec::new(), None, None);
        self.write(Entry { caller, address, method, objects, outcome: "refused", fault, unlogged });
    }

    fn write(&self, entry: Entry) {
        if entry.caller.is_some() {
            return entry.write();
        }
        let mut unauthenticated = self.0.lock();
        if unauthenticated.limiter.allows(Instant::now()) {
            let unlogged = Some(std::mem::take(&mut unauthenticated.unlogged)).filter(|&count| count > 0);
            drop(unauthenticated);
            Entry { unlogged, ..entry }.write();
        } else {
            unauthenticated.unlogged += 1;
        }
    }
}
