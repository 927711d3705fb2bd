//! The reasons for refusing a command, and their faults. Replicated state holds the variants, never the message text.

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use synod_xmlrpc::Fault;

use crate::faults::{
    BAD_OPTION, COMPARE, DISK_FULL, EXISTS, FENCED, FORGOTTEN, FULL, NO_SESSION, NO_SUM, NOT_FOUND, NOT_HOLDER,
    RESULT_EVICTED, REUSED, SUPERSEDED, TOO_LARGE, UNKNOWN,
};
use crate::paxos::retirement::MAX_PREFIXES;
use crate::service::limits::Limits;
use crate::service::locks::Share;
use crate::service::reply::Position;
use crate::service::request::USER_SEPARATOR;

/// Why a command was refused. Nothing has changed, but an earlier attempt of the same request may have been applied.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize, thiserror::Error)]
pub enum Refusal {
    /// The entry is not a valid command. No client can cause this.
    #[error("this version cannot decode the entry; nothing was done")]
    Malformed,
    /// A compare-and-set failed.
    #[error(
        "key '{key}' {}; nothing was written; read it again and retry",
        .current.map_or_else(
            || format!("not found (expected version {wanted})"),
            |current| format!("has version {current}, not {wanted}")
        )
    )]
    Compare {
        /// The key.
        key: Arc<str>,
        /// The version that the caller expected; 0 for none.
        wanted: u64,
        /// The actual version; `None` if the key does not exist.
        current: Option<u64>,
    },
    /// No such post.
    #[error("post {id} not found; nothing was changed; list the board to see the post IDs")]
    NoPost {
        /// The ID.
        id: u64,
    },
    /// The file already exists.
    #[error("FILE '{name}' ALREADY EXISTS")]
    FileExists {
        /// The file.
        name: Arc<str>,
    },
    /// There is no such file.
    #[error("FILE '{name}' DOESN'T EXIST")]
    NoFile {
        /// The file.
        name: Arc<str>,
    },
    /// The token's grant has ended.
    #[error(
        "token {token} does not hold {}{}; nothing was written; acquire the lock again",
        .lock.as_ref().map_or_else(|| "any lock".into(), |lock| format!("lock '{lock}'")),
        .newest.map_or_else(String::new, |newest| format!(", token {newest} does"))
    )]
    TokenOld {
        /// The token.
        token: u64,
        /// The lock, if the caller named one.
        lock: Option<Arc<str>>,
        /// The token of the current grant of this lock.
        newest: Option<u64>,
    },
    /// The caller does not hold the lock.
    #[error(
        "'{owner}' does not hold lock '{name}'{}; nothing was changed",
        .holder.as_ref().map_or_else(
            || ", which is not held".into(), |(owner, token)| format!(": '{owner}' does, with token {token}")
        )
    )]
    NotHolder {
        /// The lock.
        name: Arc<str>,
        /// The owner that is not the holder.
        owner: Arc<str>,
        /// The holder and its token.
        holder: Option<(Arc<str>, u64)>,
    },
    /// A later call of the same client was applied.
    #[error(
        "request {client}/{sequence} was superseded by {client}/{last}; this attempt was not applied, and the result \
         of any earlier attempt is no longer cached"
    )]
    Superseded {
        /// The client.
        client: Arc<str>,
        /// The number of the refused call.
        sequence: u64,
        /// The number of the latest applied call.
        last: u64,
    },
    /// An earlier, different call had the same request ID.
    #[error(
        "request {client}/{sequence} was already used for a different call; nothing was done; use a new sequence \
         number"
    )]
    Reused {
        /// The client.
        client: Arc<str>,
        /// The number of the call.
        sequence: u64,
    },
    /// A name or text is too long.
    #[error("{what} of {bytes} bytes is larger than {most}; nothing was written{}", .what.how_to_raise())]
    TooLarge {
        /// The kind of name or text that is too long.
        what: Resource,
        /// The length of the name or text.
        bytes: u64,
        /// The greatest length allowed.
        most: u64,
    },
    /// A name is empty or contains control characters.
    #[error("{what} is empty or contains control characters; nothing was done")]
    BadName {
        /// The kind of object whose name is invalid.
        what: Resource,
    },
    /// A time for a lock is out of range.
    #[error("{what} of {ms} ms is not between {least} and {most}; nothing was done")]
    BadTime {
        /// The kind of time.
        what: Resource,
        /// The requested time.
        ms: u64,
        /// The least time allowed.
        least: u64,
        /// The greatest time allowed.
        most: u64,
    },
    /// A limit on the total is reached.
    #[error("limit of {most} {what} would be exceeded; nothing was written; delete something first{}", .what.how_to_raise())]
    Full {
        /// The kind of object.
        what: Resource,
        /// The limit.
        most: u64,
    },
    /// Some of the requested events are no longer kept. Only reads get this.
    #[error(
        "some changes after revision {since} have been compacted (the oldest available revision is {oldest}); list \
         again, and continue from there"
    )]
    Forgotten {
        /// The requested `since`.
        since: u64,
        /// The lowest `since` that still works.
        oldest: u64,
    },
    /// The leader's disk is full, so the command did not become an entry. This response comes from the log, not from the
    /// services.
    #[error("the leader's disk is full; nothing was written")]
    NoRoom,
    /// The key does not hold an integer that the number can be added to.
    #[error("{NO_SUM}{by} to key '{key}': not an integer, or the sum overflows 64 bits; nothing was written")]
    NoSum {
        /// The key.
        key: Arc<str>,
        /// The number.
        by: i64,
    },
    /// A limit that the cluster sets is out of range.
    #[error("{wanted} is out of range for the limit on {what}, whose maximum is {most}; nothing was changed")]
    BadLimit {
        /// The limited resource.
        what: Resource,
        /// The requested limit.
        wanted: u64,
        /// The highest allowed limit.
        most: u64,
    },
    /// The session does not exist, or belongs to another user.
    #[error("session {id} not found or expired; nothing was done; open a new session, and recreate its keys and locks")]
    NoSession {
        /// The ID.
        id: u64,
    },
    /// The state at this revision has been compacted. Only reads get this.
    #[error(
        "revision {revision} has been compacted (the oldest available revision is {oldest}); nothing was read; use a \
         later revision"
    )]
    Compacted {
        /// The revision.
        revision: u64,
        /// The oldest retained revision.
        oldest: u64,
    },
    /// There is no such revision yet. Only reads get this.
    #[error("revision {revision} does not exist yet: the latest is {newest}; nothing was done")]
    NotYet {
        /// The revision.
        revision: u64,
        /// The latest revision.
        newest: u64,
    },
    /// A list's cursor key does not exist. Only reads get this.
    #[error("cursor key '{key}' not found; nothing was read; read all pages at one revision")]
    NoKey {
        /// The key.
        key: Arc<str>,
    },
    /// A transaction has too many parts.
    #[error(
        "a transaction may have at most {most} comparisons, and as many operations per branch, got {count}; nothing \
         was written"
    )]
    TxnTooLong {
        /// How many comparisons or operations it has.
        count: u64,
        /// The most allowed.
        most: u64,
    },
    /// The lock is in use in another mode, by other clients or by the caller itself.
    #[error(
        "lock '{name}' is in use for {has}, not {wanted}; nothing was done; request the same mode, or release it first"
    )]
    OtherShare {
        /// The lock.
        name: Arc<str>,
        /// The lock's current mode.
        has: Share,
        /// The requested mode.
        wanted: Share,
    },
    /// The token holds no lease on an item of this queue.
    #[error(
        "token {token} holds no lease on an item of queue '{name}'; nothing was done; an item whose lease has ended is \
         redelivered"
    )]
    NotTaken {
        /// The queue.
        name: Arc<str>,
        /// The token.
        token: u64,
    },
    /// The client's deduplication record was evicted, so the services cannot tell whether this request was already
    /// applied.
    #[error(
        "outcome unknown: request {client}/{sequence} was evicted from the deduplication table; this attempt was not \
         applied, but an earlier one may have been; read the data to check, and continue with a higher sequence number"
    )]
    RequestUnknown {
        /// The client.
        client: Arc<str>,
        /// The number of the call.
        sequence: u64,
    },
    /// The request is a retry of a transaction whose result was evicted.
    #[error(
        "the transaction was applied at revision {}, and its comparisons {}; its result is no longer cached; read the \
         keys again",
        .at.counter, if *.succeeded { "held" } else { "did not hold" }
    )]
    ResultEvicted {
        /// The log entry that applied the transaction.
        at: Position,
        /// Whether all comparisons of the transaction held.
        succeeded: bool,
    },
    /// The call needs the key history, which is disabled. Only reads get this.
    #[error(
        "key history is disabled; nothing was read; finish upgrading the cluster, or have an administrator enable it: \
         kv.set_limits({{history_bytes: ...}})"
    )]
    NoHistory,
    /// One entry would delete too many keys by prefix.
    #[error("one call may delete at most {} keys by prefix; nothing was changed; use longer prefixes", Limits::PAGE)]
    TooManyDeletes,
    /// A put with `keep_ttl` names a key that does not exist. Applying it would create a permanent key.
    #[error("key not found, so it has no TTL to keep; nothing was written; put it with a new TTL or session")]
    NoKeyToUpdate,
    /// The limit on retired prefixes is reached.
    #[error("{MAX_PREFIXES} prefixes are retired; nothing was changed; retire a shorter prefix that covers several")]
    TooManyRetired,
}

/// The object of a limit, as refusals name it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[expect(missing_docs, reason = "the names are self-explanatory, and `Display` spells them out")]
pub enum Resource {
    Client,
    Key,
    Value,
    Post,
    File,
    Line,
    Lock,
    Owner,
    Ttl,
    Wait,
    Keys,
    KvBytes,
    Posts,
    BoardBytes,
    Files,
    FileBytes,
    FilesBytes,
    Locks,
    Waiters,
    Session,
    Sessions,
    SessionKeys,
    Txn,
    TxnAnswer,
    HistoryMs,
    HistoryBytes,
    Holders,
    Items,
    ItemsBytes,
    Instances,
    InstanceBytes,
}

impl Resource {
    /// Advice on how to raise this resource's limit, for the limits that an administrator can change.
    const fn how_to_raise(self) -> &'static str {
        match self {
            Self::Keys => "; an administrator can raise the limit: kv.set_limits({keys: ...})",
            Self::KvBytes => "; an administrator can raise the limit: kv.set_limits({bytes: ...})",
            Self::Value => "; an administrator can raise the limit: kv.set_limits({value_bytes: ...})",
            _ => "",
        }
    }
}

impl fmt::Display for Resource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Client => "a client name",
            Self::Key => "a key",
            Self::Value => "a value",
            Self::Post => "a post",
            Self::File => "a file name",
            Self::Line => "a line",
            Self::Lock => "a lock name",
            Self::Owner => "an owner name",
            Self::Ttl => "a TTL",
            Self::Wait => "a wait time",
            Self::Keys => "keys",
            Self::KvBytes => "bytes of keys and values",
            Self::Posts => "posts",
            Self::BoardBytes => "bytes of posts",
            Self::Files => "files",
            Self::FileBytes => "bytes per file (counting 16 extra per line)",
            Self::FilesBytes => "bytes in all files (counting 16 extra per line)",
            Self::Locks => "held locks",
            Self::Waiters => "lock waiters",
            Self::Session => "a session name",
            Self::Sessions => "sessions",
            Self::SessionKeys => "keys per session",
            Self::Txn => "a transaction",
            Self::TxnAnswer => "a transaction result",
            Self::HistoryMs => "milliseconds of history",
            Self::HistoryBytes => "bytes of history",
            Self::Holders => "holders of a lock",
            Self::Items => "items in queues",
            Self::ItemsBytes => "bytes of items in queues",
            Self::Instances => "instances",
            Self::InstanceBytes => "bytes of instances",
        })
    }
}

impl Refusal {
    /// The fault that the client gets.
    pub fn fault(&self) -> Fault {
        let kind = match self {
            Self::Compare { .. } => COMPARE,
            Self::NoPost { .. } | Self::NoFile { .. } | Self::NoKeyToUpdate => NOT_FOUND,
            Self::FileExists { .. } => EXISTS,
            Self::TokenOld { .. } => FENCED,
            Self::NotHolder { .. } | Self::NotTaken { .. } => NOT_HOLDER,
            Self::Superseded { .. } => SUPERSEDED,
            Self::Reused { .. } => REUSED,
            Self::TooLarge { .. } | Self::TxnTooLong { .. } | Self::TooManyDeletes => TOO_LARGE,
            Self::BadName { .. }
            | Self::BadTime { .. }
            | Self::BadLimit { .. }
            | Self::Malformed
            | Self::NoSum { .. }
            | Self::NotYet { .. }
            | Self::OtherShare { .. }
            | Self::NoKey { .. } => BAD_OPTION,
            Self::Full { .. } | Self::TooManyRetired => FULL,
            Self::NoRoom => DISK_FULL,
            Self::Forgotten { .. } | Self::Compacted { .. } | Self::NoHistory => FORGOTTEN,
            Self::RequestUnknown { .. } => UNKNOWN,
            Self::ResultEvicted { .. } => RESULT_EVICTED,
            Self::NoSession { .. } => NO_SESSION,
        };
        kind.fault(client_message(self))
    }
}

/// A refusal's message for the client. It omits the user name that the node has added to the client's name.
fn client_message(refusal: &Refusal) -> String {
    let text = refusal.to_string();
    let (Refusal::Superseded { client, .. } | Refusal::Reused { client, .. } | Refusal::RequestUnknown { client, .. }) =
        refusal
    else {
        return text;
    };
    match client.rsplit_once(USER_SEPARATOR) {
        Some((caller, _)) => text.replace(&format!("{caller}{USER_SEPARATOR}"), ""),
        None => text,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::service::request::{caller_key, request_key};

    #[test]
    fn refusal_message_omits_user_scope() {
        for caller in [None, Some("alice")] {
            let written = caller_key(caller, "me/3");
            let client = request_key(&written).unwrap().client;
            let reused = client_message(&Refusal::Reused { client: client.into(), sequence: 3 });
            assert!(reused.starts_with("request me/3 was already used for a different call"), "{reused}");
            let superseded = client_message(&Refusal::Superseded { client: client.into(), sequence: 3, last: 4 });
            assert!(superseded.starts_with("request me/3 was superseded by me/4;"), "{superseded}");
        }
    }
}
