//! The rules that a server can violate. Each has two hints: a question, and a pointer to the relevant code.

use synod_lab::rules as paxos;

use crate::defects::Cause;
use crate::results::{RUNS, Rule};

pub(super) const DIALECT: &Rule = &Rule {
    name: "dialect",
    cause: Cause::liveness("Some messages are malformed"),
    source: "the lab file",
    statement: "Requests and responses between servers are well-formed for every value.",
    hints: [
        "What distinguishes this message from those that work?",
        "Look at how special characters are escaped, and at the declared character encoding.",
    ],
};

pub(super) const VALIDITY: &Rule = &Rule {
    name: "validity",
    cause: Cause::safety("A value appears that no client proposed"),
    source: "Lamport, \"Paxos Made Simple\", 2.1",
    statement: "Only a value that a client has proposed may be chosen.",
    hints: [
        "Where does this value come from?",
        "Trace the value from the client to Accept. Look for type conversions, and at how the code represents that \
         nothing was accepted.",
    ],
};

pub(super) const AGREEMENT: &Rule = &Rule {
    name: paxos::AGREEMENT.name,
    cause: Cause::safety("Two values are chosen"),
    source: paxos::AGREEMENT.source,
    statement: paxos::AGREEMENT.statement,
    hints: [
        "Any two majorities share a server. What had that server accepted, and which proposer queried it?",
        "Check that the proposer's own acceptor follows the same rules as the others, and that no state is cleared \
         after a value is chosen.",
    ],
};

pub(super) const PREPARE: &Rule = &Rule {
    name: "prepare",
    cause: Cause::liveness("A proposer skips phase 1"),
    source: "Lamport, \"Paxos Made Simple\", 2.2, phase 1a",
    statement: "A proposer picks a ballot and sends Prepare to a majority of the acceptors.",
    hints: [
        "What must a server do first when a client proposes a value?",
        "Start with the method that clients call. If it is implemented, compare `propose` and `prepare` in the lab \
         file with your code.",
    ],
};

pub(super) const PROMISE: &Rule = &Rule {
    name: "promise",
    cause: Cause::liveness("An acceptor promises a lower ballot"),
    source: "Lamport, \"Paxos Made Simple\", 2.2, phase 1b",
    statement: "An acceptor never promises a ballot lower than one it has already promised.",
    hints: [
        "What does the response to a Prepare depend on?",
        "Look at the comparison in the Prepare handler, and at the state that it keeps between calls.",
    ],
};

pub(super) const REPORT: &Rule = &Rule {
    name: "report",
    cause: Cause::safety("A promise omits the accepted proposal"),
    source: "Lamport, \"Paxos Made Simple\", 2.2, phase 1b",
    statement: "A promise reports the highest-ballot proposal that the acceptor has accepted.",
    hints: [
        "How can a later proposer find out that a value may already be chosen?",
        "Compare what the Accept handler stores with what the Prepare handler returns.",
    ],
};

pub(super) const ACCEPTANCE: &Rule = &Rule {
    name: "acceptance",
    cause: Cause::safety("An acceptor breaks its promise"),
    source: "Lamport, \"Paxos Made Simple\", 2.2, P1a",
    statement: "An acceptor accepts a proposal only if it has not promised a higher ballot.",
    hints: [
        "What exactly does an acceptor promise in response to a Prepare?",
        "Look at which stored ballot the Accept handler compares against.",
    ],
};

pub(super) const QUORUM: &Rule = &Rule {
    name: paxos::QUORUM.name,
    cause: Cause::safety("Phase 2 starts without a majority"),
    source: paxos::QUORUM.source,
    statement: paxos::QUORUM.statement,
    hints: [
        "Which servers had promised when the first Accept was sent?",
        "Look at how the proposer counts a rejection, a failed call and its own vote, and at what its threads share.",
    ],
};

pub(super) const ADOPTION: &Rule = &Rule {
    name: paxos::ADOPTION.name,
    cause: Cause::safety("A proposer ignores the highest accepted value"),
    source: paxos::ADOPTION.source,
    statement: paxos::ADOPTION.statement,
    hints: [
        "Which of the reported values may already be chosen?",
        "Look at how the proposer combines the promises, including its own. Their order of arrival must not matter.",
    ],
};

pub(super) const CHOSEN: &Rule = &Rule {
    name: paxos::CHOSEN.name,
    cause: Cause::safety("A value is committed without a majority"),
    source: paxos::CHOSEN.source,
    statement: paxos::CHOSEN.statement,
    hints: [
        "What does the server know about the other acceptors at this point?",
        "Look at what happens between sending Accept and committing, and at when the value becomes visible to \
         clients.",
    ],
};

pub(super) const BALLOTS: &Rule = &Rule {
    name: paxos::BALLOTS.name,
    cause: Cause::liveness("Ballots are not unique"),
    source: paxos::BALLOTS.source,
    statement: paxos::BALLOTS.statement,
    hints: [
        "What distinguishes a ballot from another server's, and from this server's previous one?",
        "Look at how the next ballot is computed: after a rejection, on another server, and after a restart.",
    ],
};

/// The violations of [`BALLOTS`] that have a more specific cause.
pub(super) const CONSTANT_BALLOT: &Rule = &Rule {
    cause: Cause::liveness("Constant ballot"),
    statement: "A proposer uses a higher ballot for each attempt.",
    hints: [
        "How can a server win after another one has used a higher ballot?",
        "Look at what the ballot is computed from, and at when that changes.",
    ],
    ..*BALLOTS
};
pub(super) const TWO_VALUES_IN_BALLOT: &Rule = &Rule { cause: Cause::safety(BALLOTS.cause.title), ..*BALLOTS };

pub(super) const DURABILITY: &Rule = &Rule {
    name: "durability",
    cause: Cause::safety("State is lost in a restart"),
    source: "Lamport, \"Paxos Made Simple\", 2.5",
    statement: "A server's promise, accepted proposal and own highest ballot survive a crash and restart.",
    hints: [
        "What state does the server have immediately after a restart?",
        "Look at what is written to disk, whether it is written before the response is sent, and what is read at \
         startup.",
    ],
};

/// A restarted proposer returns to a ballot that it had left behind. That alone chooses no second value.
pub(super) const BALLOT_AFTER_RESTART: &Rule = &Rule { cause: Cause::liveness(DURABILITY.cause.title), ..*DURABILITY };

pub(super) const MAJORITY: &Rule = &Rule {
    name: "majority",
    cause: Cause::liveness("A bare majority is not enough"),
    source: "Lamport, \"Paxos Made Simple\", 2.2",
    statement: "Any majority of the acceptors is a quorum, and the proposer's own acceptor counts towards it.",
    hints: [
        "How many votes were available, and how many did the proposer require?",
        "Look at the quorum size in each phase, and at which votes are counted.",
    ],
};

pub(super) const RETRY: &Rule = &Rule {
    name: "retry",
    cause: Cause::liveness("A rejected proposer gives up"),
    source: "Lamport, \"Paxos Made Simple\", 2.4",
    statement: "A proposer whose ballot is rejected retries with a higher ballot, at least twice.",
    hints: [
        "Does a rejection mean that another value is chosen?",
        "Look at what the proposer does when a phase fails to reach a majority, and at what keeps two proposers from \
         retrying in lockstep.",
    ],
};

pub(super) const PROGRESS: &Rule = &Rule {
    name: "progress",
    cause: Cause::liveness("A proposal does not finish"),
    source: "Lamport, \"Paxos Made Simple\", 2.4",
    statement: "A client receives a timely response: the chosen value if a majority is available, and a failure \
                otherwise.",
    hints: [
        "What is the server waiting for, and is that necessary?",
        "Look at how one failed call affects the calls to other servers, at the exit condition of each retry loop, \
         and at locks held during calls.",
    ],
};

pub(super) const RESPONSE: &Rule = &Rule {
    name: "response",
    cause: Cause::liveness("A successful proposal is reported as failed"),
    source: "the lab file",
    statement: "If an undisturbed proposal is chosen, its client receives a success.",
    hints: [
        "What does the response to the client depend on?",
        "Look at what the proposer returns after a majority has accepted, and at how it treats the responses to Commit.",
    ],
};

/// The cause that is reported for a stalled proposal after a failed call, if one failed call stops even a lone proposer.
pub(super) const FAILED_CALL: &Rule = &Rule {
    cause: Cause::liveness("One unreachable server stops a proposal"),
    hints: [
        "How many votes were available, and what happened to the call that failed?",
        "Look at how one failed call affects the calls to other servers, and at which votes are counted.",
    ],
    ..*PROGRESS
};

/// The cause that is reported for a stalled proposal after a failed call, if a lone proposer cannot continue once its
/// links have failed and recovered.
pub(super) const RECONNECTION: &Rule = &Rule {
    cause: Cause::liveness("A server does not recover from a failed call"),
    hints: [
        "What does the next call to a peer do after one has failed?",
        "Look at when connections are opened, and at any list of peers that are considered dead.",
    ],
    ..*PROGRESS
};

/// The violations of [`PROGRESS`] that have a more specific cause.
pub(super) const DEADLOCK: &Rule = &Rule {
    cause: Cause::liveness("Concurrent proposers block each other"),
    hints: [
        "Can a server respond to a Prepare while it waits for the responses to its own?",
        "Look at how many requests the server handles at once, at locks held during calls, and at the backoff.",
    ],
    ..*PROGRESS
};
pub(super) const NO_TIMEOUT: &Rule = &Rule {
    cause: Cause::liveness("A silent server blocks a proposal"),
    hints: [
        "What ends a call to a server that accepts the connection but never responds?",
        "Look at the timeouts of your sockets, and at whether a phase waits for all servers or for a majority.",
    ],
    ..*PROGRESS
};

/// Whether this is a liveness rule, so that timers may contribute to a violation.
pub(super) fn is_liveness_rule(rule: &Rule) -> bool {
    [PREPARE, PROGRESS, MAJORITY, RETRY, RESPONSE, LEARNING, &RUNS].iter().any(|known| known.name == rule.name)
}

/// Whether violating this rule may let two values be chosen. Promising a lower ballot is unsafe only if the acceptor
/// also stores that ballot.
pub(super) fn is_safety_rule(rule: &Rule) -> bool {
    rule.cause.is_safety || rule == PROMISE
}

pub(super) const LEARNING: &Rule = &Rule {
    name: "learning",
    cause: Cause::liveness("A server never learns the chosen value"),
    source: "Lamport, \"Paxos Made Simple\", 2.3",
    statement: "Every running server eventually learns the chosen value, even if it has missed a message.",
    hints: [
        "Which message carries the chosen value to this server, and what happens if it is lost?",
        "Either a server that has the value must resend it, or a server that lacks it must request it. Also check \
         `read` in the lab file.",
    ],
};

pub(super) const INSTANCES: &Rule = &Rule {
    name: "instances",
    cause: Cause::liveness("Instances share their state"),
    source: "Lamport, \"Paxos Made Simple\", 3",
    statement: "Each instance is a separate run of Paxos with its own state.",
    hints: [
        "Which variables belong to the server, and which to a single instance?",
        "Look for state that is not keyed by the instance name.",
    ],
};

pub(super) const RESET: &Rule = &Rule {
    name: "reset",
    cause: Cause::liveness("A reset leaves state behind"),
    source: "the lab file",
    statement: "After a reset, a server behaves like a new one.",
    hints: [
        "Where can a value survive the reset?",
        "Compare a reset with a first start: acceptor state, learned value, files, and threads that are still running.",
    ],
};
