//! Commands as the first release wrote them.
//!
//! Three things were added to commands of version 1 without a new version: request IDs scoped by the caller,
//! [`Action::LockTake`] and [`Action::KvIncr`]. A node of the first release treats the two actions as malformed, and a
//! scoped request ID as another client's. `strong::versions` decides when a command needs its legacy form; applying a
//! command never depends on that, so every release computes the same state from the same log.

use super::command::{Action, Command, RequestKey, fingerprint, version};
use super::request::unscoped;

/// The first command version in which all nodes support scoped request IDs, `LockTake` and `KvIncr`.
pub(crate) const ADDITIONS: u8 = 2;

/// The last request of a client.
#[derive(Debug, Clone, Copy)]
pub(crate) struct LastRequest {
    pub(crate) sequence: u64,
    /// The hash of the request's action.
    pub(crate) fingerprint: u64,
    /// Whether the request entered the log while request IDs could lack a user name. Only then can an ID without a user
    /// name belong to an authenticated caller.
    pub(crate) may_be_legacy: bool,
}

impl LastRequest {
    /// The request of an encoded command, if this client made it.
    pub(crate) fn of(command: &[u8], client: &str) -> Option<Self> {
        let (command, action) = Command::decode_parts(command).ok()?;
        let request = command.request.filter(|request| request.client == client)?;
        Some(Self { sequence: request.sequence, fingerprint: fingerprint(action), may_be_legacy: true })
    }
}

/// The version that all members must support before this encoded command may enter the log; `cluster` is the cluster's
/// version. The command is decoded only if a member may still run the first release.
pub(crate) fn required_version(command: &[u8], cluster: u8) -> u8 {
    let is_incr = || matches!(Command::decode(command), Ok(Command { action: Action::KvIncr { .. }, .. }));
    let version = version(command);
    if version.max(cluster) < ADDITIONS && is_incr() { ADDITIONS } else { version }
}

impl Command<'_> {
    /// Whether a node of the first release would apply or deduplicate this command differently.
    pub(crate) fn has_additions(&self) -> bool {
        matches!(self.action, Action::LockTake { .. } | Action::KvIncr { .. })
            || self.request.is_some_and(|request| unscoped(request.client).is_some())
    }

    /// Returns this command in the form in which it must enter the log. `last` returns a client's last request in the
    /// log.
    ///
    /// With `for_legacy`, the command is converted to the first release's form. Otherwise it is converted only if it
    /// retries a request that was logged in that form, so that deduplication recognizes the retry.
    pub(crate) fn compatible(self, for_legacy: bool, last: impl Fn(&str) -> Option<LastRequest>) -> Self {
        let request = self.request.map(|RequestKey { client, sequence }| {
            let is_repeated =
                |legacy: &str| last(legacy).is_some_and(|last| last.may_be_legacy && last.sequence >= sequence);
            let legacy =
                unscoped(client).filter(|legacy| (for_legacy || is_repeated(legacy)) && last(client).is_none());
            RequestKey { client: legacy.unwrap_or(client), sequence }
        });
        let legacy = match self.action {
            Action::LockTake { name, owner, ttl_ms, wait_ms, token: None } => {
                Action::LockAcquire { name, owner, ttl_ms, wait_ms }
            }
            Action::LockTake { name, owner, ttl_ms, token, .. } => {
                Action::LockRenew { name, owner, token, ttl_ms: Some(ttl_ms) }
            }
            _ => return Self { request, ..self },
        };
        let is_repeated = |request: RequestKey<'_>| {
            let same = last(request.client).filter(|last| last.sequence == request.sequence);
            same.is_some_and(|last| postcard::to_vec(&legacy).is_ok_and(|it| fingerprint(&it) == last.fingerprint))
        };
        let action = if for_legacy || request.is_some_and(is_repeated) { legacy } else { self.action };
        Self { request, action, ..self }
    }
}
