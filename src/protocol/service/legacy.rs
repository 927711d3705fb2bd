//! Retries of requests that a stored log has in the form of early 0.1.0.
//!
//! Version 1 of the commands has two forms. The *legacy* form lacks request IDs that are scoped by the caller,
//! [`Action::LockTake`] and [`Action::KvIncr`]. Deduplication compares the ID and a hash of the action, so a retry must
//! enter the log in the form of its first attempt.

use super::command::{Action, Command, Decoded, RequestKey, fingerprint};
use super::request::unscoped;

/// The first command version without a legacy form.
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
        let Decoded { command, action_bytes, .. } = Command::decode_parts(command).ok()?;
        let request = command.request.filter(|request| request.client == client)?;
        Some(Self { sequence: request.sequence, fingerprint: fingerprint(action_bytes), may_be_legacy: true })
    }
}

impl Command<'_> {
    /// Whether this command's legacy form would differ from it.
    pub(crate) fn has_additions(&self) -> bool {
        matches!(self.action, Action::LockTake { .. })
            || self.request.is_some_and(|request| unscoped(request.client).is_some())
    }

    /// Returns this command in its legacy form if it retries a request that was logged in that form, and otherwise
    /// unchanged. `last` returns a client's last request in the log.
    pub(crate) fn as_first_attempt(self, last: impl Fn(&str) -> Option<LastRequest>) -> Self {
        let request = self.request.map(|RequestKey { client, sequence }| {
            let is_repeated =
                |legacy: &str| last(legacy).is_some_and(|last| last.may_be_legacy && last.sequence >= sequence);
            let legacy = unscoped(client).filter(|legacy| is_repeated(legacy) && last(client).is_none());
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
        let action = if request.is_some_and(is_repeated) { legacy } else { self.action };
        Self { request, action, ..self }
    }
}
