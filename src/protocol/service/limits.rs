//! Limits on the size of the replicated state.

use synod_api::method::limits::{KEY_BYTES, NAME_BYTES, TEXT_BYTES};

use super::reply::{Refusal, Resource};
use crate::values::MAX_VALUE_BYTES;

/// The limits of the services. Every node must refuse the same commands, so **all nodes must have the same limits**:
/// they are constants of a build, and only tests use others. The limits of keys and values are the cluster's to set: see
/// [`KvLimits`](super::kv::limits::KvLimits).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Limits {
    /// Bytes of a name (of a file, a lock, an owner or a client).
    pub name_bytes: usize,
    /// Bytes of a key.
    pub key_bytes: usize,
    /// Bytes of a post, or of one append to a file.
    pub text_bytes: usize,
    /// The number of posts on the board.
    pub posts: u64,
    /// Bytes of all posts.
    pub board_bytes: u64,
    /// The number of files.
    pub files: u64,
    /// Bytes of one file, including an overhead of [`Limits::LINE`] per line.
    pub file_bytes: u64,
    /// Bytes of all files, including the overhead per line.
    pub files_bytes: u64,
    /// The number of locks held at the same time.
    pub locks: u64,
    /// The number of waiting owners over all locks.
    pub waiters: u64,
    /// The number of items in all queues.
    pub items: u64,
    /// Bytes of the items in all queues.
    pub items_bytes: u64,
    /// The longest time to live of a grant, and the longest wait, in milliseconds.
    pub lock_ms: u64,
    /// The number of clients whose last reply is cached.
    pub clients: u64,
    /// Bytes of the transaction results among the cached replies.
    pub clients_bytes: u64,
    /// The number of evicted clients whose last sequence number is kept.
    pub tombstones: u64,
    /// The number of events kept for watchers, per service.
    pub events: u64,
    /// Bytes of the events kept for watchers, per service.
    pub events_bytes: u64,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            name_bytes: NAME_BYTES,
            key_bytes: KEY_BYTES,
            text_bytes: TEXT_BYTES,
            posts: 100_000,
            board_bytes: 32 << 20,
            files: 10_000,
            file_bytes: 1 << 20,
            files_bytes: 64 << 20,
            locks: 10_000,
            waiters: 4096,
            items: 100_000,
            items_bytes: 64 << 20,
            lock_ms: 24 * 60 * 60 * 1000,
            clients: 16_384,
            clients_bytes: 16 << 20,
            tombstones: 1_000_000,
            events: 4096,
            events_bytes: 8 << 20,
        }
    }
}

impl Limits {
    /// The overhead of a line, so that a file of empty lines is limited too.
    pub const LINE: u64 = 16;
    /// The maximum size of a read's response, unless its first element alone is larger: a response must fit into a
    /// message.
    pub const PAGE_BYTES: usize = 2 << 20;
    /// The maximum number of rows in a response. It also limits the keys that one log entry may delete, because a
    /// watcher receives all these deletions in one response.
    pub const PAGE: usize = 1000;
    /// The number of open sessions.
    pub const SESSIONS: u64 = 100_000;
    /// The longest time to live of a key: ten years, in milliseconds.
    pub const KEY_MS: u64 = 3_653 * 24 * 60 * 60 * 1000;

    /// Checks that a name can be displayed: not empty, not too long, and without control characters.
    pub(super) fn name(&self, what: Resource, name: &str) -> Result<(), Refusal> {
        check_name(what, name, if what == Resource::Key { self.key_bytes } else { self.name_bytes })
    }

    /// Checks the length of a value, a post or a line.
    pub(super) fn text(&self, what: Resource, text: &str) -> Result<(), Refusal> {
        let most = if what == Resource::Value { MAX_VALUE_BYTES } else { self.text_bytes };
        size(what, text, most as u64)
    }

    /// Checks the time to live of a grant or a session, or the time to wait for one.
    pub fn lock_time(&self, what: Resource, ms: u64, least: u64) -> Result<(), Refusal> {
        if ms < least || ms > self.lock_ms {
            return Err(Refusal::BadTime { what, ms, least, most: self.lock_ms });
        }
        Ok(())
    }
}

fn check_name(what: Resource, name: &str, most: usize) -> Result<(), Refusal> {
    size(what, name, most as u64)?;
    // A fast path for printable ASCII, without UTF-8 decoding or branches. Speed matters here, because every node
    // checks every name.
    let is_plain = name.bytes().fold(true, |is_plain, byte| is_plain & matches!(byte, b' '..=b'~'));
    if name.is_empty() || !is_plain && name.chars().any(char::is_control) {
        return Err(Refusal::BadName { what });
    }
    Ok(())
}

/// Refuses a string that is too long.
pub(super) fn size(what: Resource, text: &str, most: u64) -> Result<(), Refusal> {
    let bytes = text.len() as u64;
    if bytes > most { Err(Refusal::TooLarge { what, bytes, most }) } else { Ok(()) }
}

/// Refuses a total that would exceed its limit.
pub(super) fn check_limit(what: Resource, wanted: u64, most: u64) -> Result<(), Refusal> {
    if wanted > most { Err(Refusal::Full { what, most }) } else { Ok(()) }
}
