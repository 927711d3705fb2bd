//! Access control for a fencing token that is given without the name of its lock.
//!
//! The outcome of a fenced write reveals whether the token holds its lock, so the caller must be allowed to read that
//! lock. Only the state knows which lock that is. A token never moves to another lock, so one linearizable read before
//! the write is enough.

use crate::protocol::ask::{Ask, Done};
use crate::protocol::faults::FENCED;
use crate::protocol::host::Host;
use crate::protocol::method::{Caller, Place, Plan};
use crate::protocol::rules::{self, Object, Space, Use};
use crate::protocol::service::calls::{failed, log_of};
use crate::protocol::service::request::request_key;
use crate::xmlrpc::Fault;

/// Runs `write` only if the token holds a lock that the caller may read. A token of any other lock gets the same fault
/// as an expired one. `request` is the write's request ID, scoped to the caller.
pub(in crate::service) fn authorize<A: Send + 'static>(
    write: Plan<A>,
    token: u64,
    request: Option<String>,
    caller: &Caller<'_>,
    place: Place,
    deadline_ticks: u64,
) -> Plan<A> {
    let rules = caller.rules.cloned();
    if rules::allows(&rules, &Object { space: Space::Lock, name: "".into(), usage: Use::List }) {
        return write;
    }
    let check = move |host: Option<&Host>, done: Done| -> Result<(), Fault> {
        done.readable().map_err(|failure| failed(&place, &failure, "nothing was written"))?;
        let services = log_of(host)?.services();
        // A retry gets the recorded outcome, and its token is not looked at again.
        let request = request.as_deref().map(request_key).transpose()?;
        let is_retry = request.is_some_and(|request| services.is_retry(&request));
        let lock = services.state.locks.index.tokens.get(&token);
        if is_retry || lock.is_some_and(|name| rules::may_read_lock(&rules, name)) {
            return Ok(());
        }
        Err(FENCED.fault(format!(
            "token {token} does not hold a lock that you may read; nothing was written; acquire the lock again"
        )))
    };
    let then =
        move |host: Option<&Host>, done| check(host, done).map_or_else(|fault| Plan::Answer(Err(fault)), |()| write);
    Plan::Ask { ask: Ask::Read, deadline_ticks, then: Box::new(then) }
}
