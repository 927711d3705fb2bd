//! Synod's own faults: positive, stable codes, each definite (the call had no effect) or indefinite (it may have had
//! one).
//!
//! The negative codes are the standard ones of the `faults_interop` specification.

use synod_xmlrpc::Fault;

/// One kind of fault. The codes are part of the interface and never change their meaning.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FaultKind {
    /// The `faultCode`.
    pub code: i32,
    /// A name for programs and people.
    pub name: &'static str,
    /// Whether the call certainly had no effect.
    pub definite: bool,
    /// The meaning, and what the caller can do.
    pub meaning: &'static str,
}

/// The default advice in the message of an [`UNAVAILABLE`] fault. A protocol cannot distinguish a crash from a
/// partition, so the server replaces this text if it knows the cause.
pub const START_NODES: &str = "start the nodes that are down";

/// The start of the message of a [`BAD_OPTION`] fault that means a conflict: `kv.incr` found no integer, or the sum
/// overflows. Clients expect that code, and a fault has only a code and a string. So only this prefix
/// identifies the conflict, and it is part of the wire format.
pub const NO_SUM: &str = "cannot add ";

/// No majority responded before the deadline, and no Accept with the value was sent.
pub const UNAVAILABLE: FaultKind = FaultKind {
    code: 100,
    name: "unavailable",
    definite: true,
    meaning: "no majority of the nodes responded in time; the value was not written. Start the nodes that are down, or \
              retry with a longer deadline_ms.",
};
/// Higher ballots pre-empted the proposal, and no Accept with the value was sent.
pub const PREEMPTED: FaultKind = FaultKind {
    code: 101,
    name: "preempted",
    definite: true,
    meaning: "competing proposers kept preempting the proposal with higher ballots until the deadline; the value was \
              not written. Retry.",
};
/// An Accept with the value was sent, but no majority responded.
pub const UNKNOWN: FaultKind = FaultKind {
    code: 102,
    name: "unknown",
    definite: false,
    meaning: "the request was sent, but no majority confirmed it in time: it may or may not take effect. Retry (a \
              write with the same request ID) until a call returns a result: after a read or a failed retry it can \
              still take effect.",
};
/// The node was restarted during the call.
pub const RESTARTED: FaultKind = FaultKind {
    code: 103,
    name: "restarted",
    definite: false,
    meaning: "the node was restarted during the call, so the outcome is unknown. Retry.",
};
/// The node stopped during the call.
pub const STOPPED: FaultKind = FaultKind {
    code: 104,
    name: "stopped",
    definite: false,
    meaning: "the node stopped before it could respond: the call may or may not have taken effect. Try another node.",
};
/// The node was not started for the lab.
pub const NOT_A_LAB: FaultKind = FaultKind {
    code: 110,
    name: "not a lab",
    definite: true,
    meaning: "the method needs a lab node (started with --lab); this is a production node.",
};
/// The protocol dropped the message.
pub const IGNORED: FaultKind = FaultKind {
    code: 111,
    name: "ignored",
    definite: true,
    meaning: "the acceptor dropped the message and changed nothing; the fault string gives the reason.",
};
/// A limit is reached: on Paxos instances, or on a service's data.
pub const FULL: FaultKind = FaultKind {
    code: 112,
    name: "full",
    definite: true,
    meaning: "a limit was reached (the fault string names it); the value was not written. Delete something, raise the \
              limit if it is configurable, or use an existing instance.",
};
/// The value exceeds a limit.
pub const TOO_LARGE: FaultKind = FaultKind {
    code: 113,
    name: "too large",
    definite: true,
    meaning: "a parameter exceeds its size limit (1 MiB for a value, encoded as XML-RPC); nothing was written. Store a \
              reference to a large value instead.",
};
/// A gate or a timeout is invalid.
pub const BAD_OPTION: FaultKind = FaultKind {
    code: 114,
    name: "bad option",
    definite: true,
    meaning: "an option or argument is invalid; the fault string names it. Nothing was done.",
};

/// The caller lacks the role that the method requires, or an access rule for the names that the call accesses.
pub const FORBIDDEN: FaultKind = FaultKind {
    code: 115,
    name: "forbidden",
    definite: true,
    meaning: "these credentials do not permit the call; nothing was done. An administrator assigns roles with 'synod \
              credentials add NAME --role ROLE --replace', and adds access rules with 'synod credentials allow'.",
};

/// A compare-and-set failed.
pub const COMPARE: FaultKind = FaultKind {
    code: 116,
    name: "compare",
    definite: true,
    meaning: "compare-and-set failed: the key has a different version, given in the fault string; nothing was written. \
              Read the key again and retry.",
};
/// There is no such post or file.
pub const NOT_FOUND: FaultKind = FaultKind {
    code: 117,
    name: "not found",
    definite: true,
    meaning: "the post, file or other object was not found; nothing was changed.",
};
/// The file already exists.
pub const EXISTS: FaultKind =
    FaultKind { code: 118, name: "exists", definite: true, meaning: "the file already exists; it was not changed." };
/// The fencing token no longer holds its lock.
pub const FENCED: FaultKind = FaultKind {
    code: 119,
    name: "fenced",
    definite: true,
    meaning: "the fencing token is stale: its lock has expired, was released or has a new holder; nothing was written. \
              Acquire the lock again.",
};
/// The caller does not hold the lock.
pub const NOT_HOLDER: FaultKind = FaultKind {
    code: 120,
    name: "not the holder",
    definite: true,
    meaning: "the owner neither holds nor is waiting for the lock, or its lease on the queue item has ended; nothing \
              was changed.",
};
/// The request is stale: the cluster has already applied a later request of the same client.
pub const SUPERSEDED: FaultKind = FaultKind {
    code: 121,
    name: "superseded",
    definite: false,
    meaning: "a later request from the same client was already applied: this attempt was not applied, but an earlier \
              attempt may have been. Use increasing sequence numbers.",
};
/// Another call had the same request ID.
pub const REUSED: FaultKind = FaultKind {
    code: 122,
    name: "reused",
    definite: true,
    meaning: "the request ID was already used for a different call; nothing was done. Use a new sequence number for \
              each call.",
};
/// The requested events are no longer kept.
pub const FORGOTTEN: FaultKind = FaultKind {
    code: 123,
    name: "forgotten",
    definite: true,
    meaning: "the requested revision has been compacted, key history is disabled, or the node no longer has the state of a \
              list's first page. List again, and continue from the current revision.",
};

/// The node to be added is already a member.
pub const MEMBER: FaultKind = FaultKind {
    code: 124,
    name: "member",
    definite: true,
    meaning: "the node is already a member, or another member has its address; the membership was not changed.",
};
/// The node is not a member.
pub const NO_MEMBER: FaultKind = FaultKind {
    code: 125,
    name: "no member",
    definite: true,
    meaning: "the node named in the fault string is not a member of the cluster; nothing was changed. \
              cluster.members() lists the members.",
};
/// The number of members is out of range.
pub const MEMBER_COUNT: FaultKind = FaultKind {
    code: 126,
    name: "member count",
    definite: true,
    meaning: "a cluster must have 1 to 64 members and a live majority; the membership was not changed.",
};
/// Another membership change is not finished.
pub const CHANGING: FaultKind = FaultKind {
    code: 127,
    name: "changing",
    definite: true,
    meaning: "another membership change is in progress, or the leader was only just elected; this change was not \
              started. Retry shortly.",
};
/// The node to be added did not receive the log.
pub const NEWCOMER_SILENT: FaultKind = FaultKind {
    code: 128,
    name: "newcomer silent",
    definite: true,
    meaning: "the leader cannot reach the joining node at that address; the membership was not changed. Start the node \
              with --join, and retry.",
};

/// The disk is full.
pub const DISK_FULL: FaultKind = FaultKind {
    code: 129,
    name: "disk full",
    definite: true,
    meaning: "the disk of the node named in the fault string is full; nothing was changed. Free disk space there: the \
              node resumes automatically. Until then it serves reads with the option read = 'local'.",
};

/// A register's new value was sent, but no write quorum responded.
pub const HALF_WRITTEN: FaultKind = FaultKind {
    code: 130,
    name: "half written",
    definite: false,
    meaning: "fewer than a write quorum acknowledged the value in time: some reads may return it and others not, until \
              read repair completes the write. Read the register, or write again.",
};
/// With these quorum sizes reads can miss writes.
pub const APART: FaultKind = FaultKind {
    code: 131,
    name: "quorums apart",
    definite: true,
    meaning: "these read and write quorums need not intersect, so a read could miss a write; nothing was changed. Only \
              a lab node accepts such sizes.",
};
/// The watch position belongs to another history, such as another cluster's log.
pub const OTHER_HISTORY: FaultKind = FaultKind {
    code: 132,
    name: "other history",
    definite: true,
    meaning: "the position belongs to another history: it predates a restart, comes from another cluster, or is later \
              than a restored backup. The changes since then are unknown. List again, and continue from the current \
              revision.",
};
/// The session has ended.
pub const NO_SESSION: FaultKind = FaultKind {
    code: 133,
    name: "no session",
    definite: true,
    meaning: "the session has expired, was closed or does not belong to this user. Nothing was done; an ended \
              session's keys and locks are gone. Open a new session.",
};
/// A retried transaction was already applied, but its result is no longer stored.
pub const RESULT_EVICTED: FaultKind = FaultKind {
    code: 134,
    name: "result evicted",
    definite: false,
    meaning: "an earlier attempt of this transaction was applied, and its result is no longer cached. It was not \
              applied again. The fault string states whether its comparisons succeeded; read the keys for the rest.",
};
/// The Paxos instance is retired.
pub const RETIRED: FaultKind = FaultKind {
    code: 135,
    name: "retired",
    definite: true,
    meaning: "an administrator has retired the instance: its value is deleted, and its name cannot be used again. \
              Nothing was done. Use another name.",
};
/// There is no such key in the overlay.
pub const NO_KEY: FaultKind = FaultKind {
    code: 140,
    name: "no key",
    definite: true,
    meaning: "the key was not found in the reachable part of the overlay; nothing was changed.",
};
/// The overlay's nodes could not be reached. The call sent no write, so nothing has changed.
pub const NOT_REACHED: FaultKind = FaultKind {
    code: 141,
    name: "not reached",
    definite: true,
    meaning: "the overlay nodes needed for the call did not respond in time; nothing was changed. The fault string \
              names them. Retry, or start the nodes that are down.",
};
/// Not all of the overlay's nodes have confirmed a change.
pub const NOT_CONFIRMED: FaultKind = FaultKind {
    code: 142,
    name: "not confirmed",
    definite: false,
    meaning: "the change was sent, but not all required nodes acknowledged it in time: it may have taken effect on \
              some or all nodes. Read the key, or retry.",
};
/// The node's state does not allow the call.
pub const NOT_NOW: FaultKind = FaultKind {
    code: 143,
    name: "not now",
    definite: true,
    meaning: "the node's current overlay state or process state does not allow the call; the fault string gives the \
              reason. Nothing was changed.",
};
/// The key is too long.
pub const KEY_TOO_LONG: FaultKind = FaultKind {
    code: 144,
    name: "key too long",
    definite: true,
    meaning: "an overlay key is a string of at most 512 bytes; nothing was done.",
};
/// A node of the overlay is full.
pub const OVERLAY_FULL: FaultKind = FaultKind {
    code: 145,
    name: "overlay full",
    definite: true,
    meaning: "a node responsible for the key has reached its limit on keys or bytes; nothing was changed. Remove keys.",
};

/// The nodes have no link into which a fault could be injected.
pub const NO_LINK: FaultKind = FaultKind {
    code: 150,
    name: "no link",
    definite: true,
    meaning: "this node has no link to the given node, which is either not a member or this node itself. Nothing was \
              done. status() lists the members.",
};

/// A transaction was aborted.
pub const ABORTED: FaultKind = FaultKind {
    code: 160,
    name: "aborted",
    definite: true,
    meaning: "a participant voted no or did not vote in time, or the transaction is invalid; nothing was changed on \
              any node. The fault string gives the reason.",
};

/// The node belongs to another cluster than the client expects.
pub const OTHER_CLUSTER: FaultKind = FaultKind {
    code: 170,
    name: "other cluster",
    definite: true,
    meaning: "the node at this address belongs to a different cluster from the one that the client has been using; \
              nothing was done. Locks, sessions and revisions of the earlier cluster are not valid here.",
};

/// All fault kinds, ordered by code.
pub const FAULTS: [FaultKind; 40] = [
    UNAVAILABLE,
    PREEMPTED,
    UNKNOWN,
    RESTARTED,
    STOPPED,
    NOT_A_LAB,
    IGNORED,
    FULL,
    TOO_LARGE,
    BAD_OPTION,
    FORBIDDEN,
    COMPARE,
    NOT_FOUND,
    EXISTS,
    FENCED,
    NOT_HOLDER,
    SUPERSEDED,
    REUSED,
    FORGOTTEN,
    MEMBER,
    NO_MEMBER,
    MEMBER_COUNT,
    CHANGING,
    NEWCOMER_SILENT,
    DISK_FULL,
    HALF_WRITTEN,
    APART,
    OTHER_HISTORY,
    NO_SESSION,
    RESULT_EVICTED,
    RETIRED,
    NO_KEY,
    NOT_REACHED,
    NOT_CONFIRMED,
    NOT_NOW,
    KEY_TOO_LONG,
    OVERLAY_FULL,
    NO_LINK,
    ABORTED,
    OTHER_CLUSTER,
];

impl FaultKind {
    /// Creates a fault of this kind.
    #[must_use]
    pub fn fault(self, text: impl Into<String>) -> Fault {
        Fault { code: self.code, string: text.into() }
    }

    /// The kind of fault with this code, if it is one of Synod's own.
    #[must_use]
    pub fn of_code(code: i32) -> Option<Self> {
        FAULTS.into_iter().find(|kind| kind.code == code)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fault_codes_are_positive_and_ascending() {
        for pair in FAULTS.windows(2) {
            assert!(0 < pair[0].code && pair[0].code < pair[1].code);
        }
    }
}
