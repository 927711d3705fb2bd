//! The rules that a server can violate. Each has two hints: a question, and a pointer to the relevant code.

use crate::results::Rule;

pub(super) const DIALECT: &Rule = &Rule {
    name: "dialect",
    source: "the lab file",
    statement: "Requests and responses between servers match the lab file.",
    hints: [
        "Do the method names and the argument order match the lab file?",
        "Compare the evidence with `prepare`, `accept` and `ballots` in the lab file. Call peers only at the \
         addresses passed by the start command.",
    ],
};

pub(super) const VALIDITY: &Rule = &Rule {
    name: "validity",
    source: "Lamport, \"Paxos Made Simple\", 2.1",
    statement: "Only a value that a client has proposed may be chosen.",
    hints: [
        "Where does this value come from?",
        "Trace the value from the client to Accept. Look for type conversions, and at how the code represents that \
         nothing was accepted.",
    ],
};

pub(super) const AGREEMENT: &Rule = &Rule {
    name: "agreement",
    source: "Lamport, \"Paxos Made Simple\", 2.1",
    statement: "Only a single value is chosen.",
    hints: [
        "Any two majorities share a server. What had that server accepted, and which proposer queried it?",
        "Check that the proposer's own acceptor follows the same rules as the others, and that no state is cleared \
         after a value is chosen.",
    ],
};

pub(super) const PREPARE: &Rule = &Rule {
    name: "prepare",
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
    source: "Lamport, \"Paxos Made Simple\", 2.2, phase 1b",
    statement: "An acceptor never promises a ballot lower than one it has already promised.",
    hints: [
        "What does the response to a Prepare depend on?",
        "Look at the comparison in the Prepare handler, and at the state that it keeps between calls.",
    ],
};

pub(super) const REPORT: &Rule = &Rule {
    name: "report",
    source: "Lamport, \"Paxos Made Simple\", 2.2, phase 1b",
    statement: "A promise reports the highest-ballot proposal that the acceptor has accepted.",
    hints: [
        "How can a later proposer find out that a value may already be chosen?",
        "Compare what the Accept handler stores with what the Prepare handler returns.",
    ],
};

pub(super) const ACCEPTANCE: &Rule = &Rule {
    name: "acceptance",
    source: "Lamport, \"Paxos Made Simple\", 2.2, P1a",
    statement: "An acceptor accepts a proposal only if it has not promised a higher ballot.",
    hints: [
        "What exactly does an acceptor promise in response to a Prepare?",
        "Look at which stored ballot the Accept handler compares against.",
    ],
};

pub(super) const QUORUM: &Rule = &Rule {
    name: "quorum",
    source: "Lamport, \"Paxos Made Simple\", 2.2, phase 2a",
    statement: "A proposer sends Accept only after a majority has promised that ballot.",
    hints: [
        "Which servers had promised when the first Accept was sent?",
        "Look at how the proposer counts a rejection, a failed call and its own vote.",
    ],
};

pub(super) const ADOPTION: &Rule = &Rule {
    name: "adoption",
    source: "Lamport, \"Paxos Made Simple\", 2.2, P2c",
    statement: "A proposer adopts the value of the highest-ballot proposal reported in the promises, and uses its own \
                value only if none is reported.",
    hints: [
        "Which of the reported values may already be chosen?",
        "Look at how the proposer combines the promises, including its own. Their order of arrival must not matter.",
    ],
};

pub(super) const CHOSEN: &Rule = &Rule {
    name: "chosen",
    source: "Lamport, \"Paxos Made Simple\", 2.1 and 2.3",
    statement: "A server treats a value as chosen only after a majority has accepted it in the same ballot.",
    hints: [
        "What does the server know about the other acceptors at this point?",
        "Look at what happens between sending Accept and committing, and at when the value becomes visible to \
         clients.",
    ],
};

pub(super) const BALLOTS: &Rule = &Rule {
    name: "ballots",
    source: "Lamport, \"Paxos Made Simple\", 2.2 and 2.5",
    statement: "No two proposals have the same ballot, and a proposer uses a higher ballot for each attempt.",
    hints: [
        "What distinguishes a ballot from another server's, and from this server's previous one?",
        "Look at how the next ballot is computed: after a rejection, on another server, and after a restart.",
    ],
};

pub(super) const DURABILITY: &Rule = &Rule {
    name: "durability",
    source: "Lamport, \"Paxos Made Simple\", 2.5",
    statement: "An acceptor's promised ballot and accepted proposal are durable: they survive a crash and restart.",
    hints: [
        "What state does the server have immediately after a restart?",
        "Look at what is written to disk, whether it is written before the response is sent, and what is read at \
         startup.",
    ],
};

pub(super) const MAJORITY: &Rule = &Rule {
    name: "majority",
    source: "Lamport, \"Paxos Made Simple\", 2.2",
    statement: "Any majority of the acceptors is a quorum, and the proposer's own acceptor counts towards it.",
    hints: [
        "How many votes were available, and how many did the proposer require?",
        "Look at the quorum size in each phase, and at which votes are counted.",
    ],
};

pub(super) const RETRY: &Rule = &Rule {
    name: "retry",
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
    source: "Lamport, \"Paxos Made Simple\", 2.4",
    statement: "A client receives a timely response: the chosen value if a majority is available, and a failure \
                otherwise.",
    hints: [
        "What is the server waiting for, and is that necessary?",
        "Look at how one failed call affects the calls to other servers, at the exit condition of each retry loop, \
         and at locks held during calls.",
    ],
};

pub(super) const LEARNING: &Rule = &Rule {
    name: "learning",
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
    source: "Lamport, \"Paxos Made Simple\", 3",
    statement: "Each instance is a separate run of Paxos with its own state.",
    hints: [
        "Which variables belong to the server, and which to a single instance?",
        "Look for state that is not keyed by the instance name.",
    ],
};

pub(super) const RESET: &Rule = &Rule {
    name: "reset",
    source: "the lab file",
    statement: "After a reset, a server behaves like a new one.",
    hints: [
        "Where can a value survive the reset?",
        "Compare a reset with a first start: acceptor state, learned value, files, and threads that are still running.",
    ],
};
