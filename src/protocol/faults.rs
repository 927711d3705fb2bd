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

/// No majority answered before the deadline, and no Accept with the value was sent.
pub const UNAVAILABLE: FaultKind = FaultKind {
    code: 100,
    name: "unavailable",
    definite: true,
    meaning: "no majority of the nodes answered in time; the value was not written. Start the nodes that are down, or \
              try again with a longer deadline_ms.",
};
/// Higher ballots pre-empted the proposal, and no Accept with the value was sent.
pub const PREEMPTED: FaultKind = FaultKind {
    code: 101,
    name: "preempted",
    definite: true,
    meaning: "other proposers' higher ballots stood in the way until the deadline; the value was not written. Try again.",
};
/// An Accept with the value was sent, but no majority answered.
pub const UNKNOWN: FaultKind = FaultKind {
    code: 102,
    name: "unknown",
    definite: false,
    meaning: "the value was sent to the acceptors, but no majority was heard in time: it may or may not be chosen. Ask \
              again with decided(instance), or propose again.",
};
/// The node was restarted during the call.
pub const RESTARTED: FaultKind = FaultKind {
    code: 103,
    name: "restarted",
    definite: false,
    meaning: "the node was restarted while the call was running and has forgotten it. Propose again.",
};
/// The node stopped during the call.
pub const STOPPED: FaultKind = FaultKind {
    code: 104,
    name: "stopped",
    definite: false,
    meaning: "the node stopped before it could answer: the call may or may not have had its effect. Ask another node.",
};
/// The node was not started for the lab.
pub const NOT_A_LAB: FaultKind = FaultKind {
    code: 110,
    name: "not a lab",
    definite: true,
    meaning: "the method is for nodes started with --lab; this one was started for service.",
};
/// The protocol dropped the message.
pub const IGNORED: FaultKind = FaultKind {
    code: 111,
    name: "ignored",
    definite: true,
    meaning: "the acceptor dropped the message and changed nothing; the text says why.",
};
/// A limit is reached: on instances, or on what a service holds.
pub const FULL: FaultKind = FaultKind {
    code: 112,
    name: "full",
    definite: true,
    meaning: "a limit is reached, which the text names; the value was not written. Delete something, raise the limit if the \
              cluster sets it, or use an instance that exists.",
};
/// The value exceeds a limit.
pub const TOO_LARGE: FaultKind = FaultKind {
    code: 113,
    name: "too large",
    definite: true,
    meaning: "the value is larger than 1 MiB in its XML-RPC form; it was not written. Store a reference to it instead.",
};
/// A gate or a timeout is invalid.
pub const BAD_OPTION: FaultKind = FaultKind {
    code: 114,
    name: "bad option",
    definite: true,
    meaning: "an option or argument has a value that cannot be meant; the text says which. Nothing was done.",
};

/// The caller lacks the role that the method requires, or a rule for the names that the call concerns.
pub const FORBIDDEN: FaultKind = FaultKind {
    code: 115,
    name: "forbidden",
    definite: true,
    meaning: "these credentials do not allow the call; nothing was done. An administrator gives roles with \
              'synod credentials add NAME --role ROLE --replace', and further names with 'synod credentials allow'.",
};

/// A compare-and-set failed.
pub const COMPARE: FaultKind = FaultKind {
    code: 116,
    name: "compare",
    definite: true,
    meaning: "the key has another version than the one compared with, which the text names; nothing was written. Get it, and compare again.",
};
/// There is no such post or file.
pub const NOT_FOUND: FaultKind = FaultKind {
    code: 117,
    name: "not found",
    definite: true,
    meaning: "there is no such post or file; nothing was changed.",
};
/// The file already exists.
pub const EXISTS: FaultKind = FaultKind {
    code: 118,
    name: "exists",
    definite: true,
    meaning: "there is such a file already; it was not changed.",
};
/// The token's grant has ended.
pub const FENCED: FaultKind = FaultKind {
    code: 119,
    name: "fenced",
    definite: true,
    meaning: "the token's lock has a newer holder, or none any more; nothing was written. Acquire the lock anew.",
};
/// The caller does not hold the lock.
pub const NOT_HOLDER: FaultKind = FaultKind {
    code: 120,
    name: "not the holder",
    definite: true,
    meaning: "the owner neither holds the lock nor waits for it; nothing was changed.",
};
/// A later call of the client was applied.
pub const SUPERSEDED: FaultKind = FaultKind {
    code: 121,
    name: "superseded",
    definite: false,
    meaning: "a later call of the same client was applied: this one was not applied now, but may have been before. Number your calls in the order in which you make them.",
};
/// Another call had the same request id.
pub const REUSED: FaultKind = FaultKind {
    code: 122,
    name: "reused",
    definite: true,
    meaning: "the request id was given to another call before; nothing was done. Give each call a number of its own.",
};
/// The requested events are no longer kept.
pub const FORGOTTEN: FaultKind = FaultKind {
    code: 123,
    name: "forgotten",
    definite: true,
    meaning: "not all that happened since that counter is kept. List anew, and go on from there.",
};

/// The node to be added is already a member.
pub const MEMBER: FaultKind = FaultKind {
    code: 124,
    name: "member",
    definite: true,
    meaning: "the node is a member already, or its address is another member's; the members were not changed.",
};
/// The node is no member.
pub const NO_MEMBER: FaultKind = FaultKind {
    code: 125,
    name: "no member",
    definite: true,
    meaning: "the node that the text names is no member of the cluster; nothing was changed. cluster.members() lists them.",
};
/// The number of members is out of range.
pub const MEMBER_COUNT: FaultKind = FaultKind {
    code: 126,
    name: "member count",
    definite: true,
    meaning: "a cluster has at least one member and at most 64; the members were not changed.",
};
/// Another membership change is not finished.
pub const CHANGING: FaultKind = FaultKind {
    code: 127,
    name: "changing",
    definite: true,
    meaning: "another change of the members is under way, or the leader has only just been elected; this one was not begun. \
              Try again in a moment.",
};
/// The node to be added did not receive the log.
pub const NEWCOMER_SILENT: FaultKind = FaultKind {
    code: 128,
    name: "newcomer silent",
    definite: true,
    meaning: "the node to be added does not answer the leader at that address; the members were not changed. Start it with \
              --join, and try again.",
};

/// The disk is full.
pub const DISK_FULL: FaultKind = FaultKind {
    code: 129,
    name: "disk full",
    definite: true,
    meaning: "the disk of the node that the text names is full; nothing was changed. Free space there: the node goes on by \
              itself. Until then, what it has can be read from it with the option read = 'local'.",
};

/// A register's new value was sent, but no write quorum answered.
pub const HALF_WRITTEN: FaultKind = FaultKind {
    code: 130,
    name: "half written",
    definite: false,
    meaning: "the value was sent to the nodes, but fewer than a write quorum said in time that they hold it: some reads may \
              find it and others not, until one writes it back. Read the register, or write again.",
};
/// With these quorum sizes reads can miss writes.
pub const APART: FaultKind = FaultKind {
    code: 131,
    name: "quorums apart",
    definite: true,
    meaning: "with these quorum sizes a read can miss a write, so a node in service does not take them; nothing was changed. \
              A lab's node takes them.",
};
/// The position belongs to another history.
pub const OTHER_HISTORY: FaultKind = FaultKind {
    code: 132,
    name: "other history",
    definite: true,
    meaning: "the position is from another history: from before a restart, from another cluster, or from after a backup \
              that was restored. Nothing is known of what happened since. List anew, and go on from there.",
};
/// The session has ended.
pub const NO_SESSION: FaultKind = FaultKind {
    code: 133,
    name: "no session",
    definite: true,
    meaning: "there is no such session of this caller, or none any more: no call named it within its time to live, or it was \
              closed. Nothing was done, and what was bound to it is gone. Open another.",
};
/// A retried transaction was applied, and its result is gone.
pub const RESULT_EVICTED: FaultKind = FaultKind {
    code: 134,
    name: "result evicted",
    definite: false,
    meaning: "an earlier attempt of this transaction was applied, and its result is no longer cached. It was not applied \
              again. The text says whether its comparisons held; read the keys for the rest.",
};
/// There is no such key in the overlay.
pub const NO_KEY: FaultKind = FaultKind {
    code: 140,
    name: "no key",
    definite: true,
    meaning: "there is no such key in the overlay, or none within reach; nothing was changed.",
};
/// The overlay's nodes could not be reached, and no message was sent that changes anything.
pub const NOT_REACHED: FaultKind = FaultKind {
    code: 141,
    name: "not reached",
    definite: true,
    meaning: "the nodes that the overlay's call needs did not answer in time; nothing was changed. The text says which \
              were missing. Try again, or start the nodes that are down.",
};
/// Not all of the overlay's nodes have confirmed a change.
pub const NOT_CONFIRMED: FaultKind = FaultKind {
    code: 142,
    name: "not confirmed",
    definite: false,
    meaning: "the change was sent out, and not all that must confirm it did so in time: it may have happened, on some \
              nodes or on all. Get the key, or do it again.",
};
/// The node's state does not allow this.
pub const NOT_NOW: FaultKind = FaultKind {
    code: 143,
    name: "not now",
    definite: true,
    meaning: "the node's place in the overlay, or the state of its process, does not allow it at present; the text says why. Nothing was changed.",
};
/// The key is too long.
pub const KEY_TOO_LONG: FaultKind = FaultKind {
    code: 144,
    name: "key too long",
    definite: true,
    meaning: "a key of an overlay is a text of at most 512 bytes; nothing was done.",
};
/// A node of the overlay is full.
pub const OVERLAY_FULL: FaultKind = FaultKind {
    code: 145,
    name: "overlay full",
    definite: true,
    meaning: "a node that would hold the key holds as many keys or bytes as it may; nothing was changed. Remove keys.",
};

/// There is no link between these nodes that could fail.
pub const NO_LINK: FaultKind = FaultKind {
    code: 150,
    name: "no link",
    definite: true,
    meaning: "there is no link from this node to the one that is named: it is no member of the cluster, or the node \
              itself. Nothing was done. status() names the members.",
};

/// A transaction was aborted.
pub const ABORTED: FaultKind = FaultKind {
    code: 160,
    name: "aborted",
    definite: true,
    meaning: "a participant refused the transaction or did not vote in time, or it cannot be; nothing was changed on any \
              node. The text says which.",
};

/// The node belongs to another cluster than the client expects.
pub const OTHER_CLUSTER: FaultKind = FaultKind {
    code: 170,
    name: "other cluster",
    definite: true,
    meaning: "the node at this address belongs to another cluster than the one that the client has used so far; nothing was \
              done. Locks, sessions and revisions of the earlier cluster mean nothing here.",
};

/// All of them, by code.
pub const FAULTS: [FaultKind; 39] = [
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
    fn codes_are_positive_and_apart() {
        for pair in FAULTS.windows(2) {
            assert!(0 < pair[0].code && pair[0].code < pair[1].code);
        }
    }
}
