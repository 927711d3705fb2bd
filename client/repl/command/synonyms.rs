//! Synonyms from textbooks and other programs for the shell's commands and the manual's topics.

use super::Definition;
use super::table::find;

type Synonyms = &'static [(&'static str, &'static [&'static str])];

const COMMANDS: Synonyms = &[
    ("board", &["blackboard", "post"]),
    ("crash", &["kill", "stop"]),
    ("create", &["touch"]),
    ("delete", &["rm"]),
    ("dht", &["chord"]),
    ("diagram", &["draw"]),
    ("elect", &["bully"]),
    ("explain", &["why"]),
    ("flood", &["gnutella"]),
    ("heal", &["reconnect"]),
    ("help", &["man"]),
    ("index", &["napster"]),
    ("read", &["cat"]),
    ("restart", &["reset"]),
    ("set", &["propose"]),
    ("start", &["recover", "revive"]),
    ("tutorial", &["tour"]),
];

/// Synonyms for the manual's section headings.
pub(super) const SECTIONS: Synonyms = &[
    ("The protocol", &["paxos", "basic paxos"]),
    (
        "Leader election",
        &["bully", "election", "elections", "bully algorithm", "bully election", "coordinator", "split brain"],
    ),
    (
        "Log replication",
        &["log", "log and files", "replication", "replicated log", "raft", "zab", "multi-paxos", "atomic broadcast"],
    ),
    (
        "The two blackboards",
        &[
            "board",
            "boards",
            "strong board",
            "eventual board",
            "blackboard",
            "blackboards",
            "eventual",
            "eventual consistency",
            "strong",
            "strong consistency",
            "cap",
        ],
    ),
    ("Mutual exclusion", &["mutex", "critical section", "distributed lock"]),
    ("Quorum registers", &["quorum", "quorums", "abd", "read quorum", "write quorum"]),
    ("Two-phase commit", &["2pc", "two phase commit", "atomic commit"]),
    ("XML-RPC", &["xmlrpc", "rpc"]),
    ("Testing against a lab", &["testing", "tests", "unittest"]),
    ("Logical clocks", &["lamport clock", "vector clock"]),
];

/// The command that `word` is another name for.
pub(super) fn command(word: &str) -> Option<&'static Definition> {
    lookup(COMMANDS, word).and_then(find)
}

/// The heading that `topic` is another name for.
pub(super) fn heading(topic: &str) -> Option<&'static str> {
    lookup(SECTIONS, topic)
}

fn lookup(table: Synonyms, word: &str) -> Option<&'static str> {
    let found = table.iter().find(|(_, synonyms)| synonyms.iter().any(|synonym| synonym.eq_ignore_ascii_case(word)));
    found.map(|(name, _)| *name)
}
