//! The rules that a server can break. The first hint of each asks a question; the second says where to look.

use crate::results::Rule;

pub(super) const DIALECT: &Rule = &Rule {
    name: "dialect",
    source: "the lab file",
    statement: "The servers call and answer each other as the lab file describes.",
    hints: [
        "Do the names of the methods and the order of their arguments agree with the lab file?",
        "Compare the evidence with `prepare`, `accept` and `ballots` in the lab file, and call peers only at \
         the addresses that the start command passes.",
    ],
};

pub(super) const VALIDITY: &Rule = &Rule {
    name: "validity",
    source: "Lamport, \"Paxos Made Simple\", 2.1",
    statement: "Only a value that a client has proposed may be chosen.",
    hints: [
        "Where does this value come from?",
        "Follow the value from the client to Accept. Look for conversions, and for how the code says that \
         nothing was accepted.",
    ],
};

pub(super) const AGREEMENT: &Rule = &Rule {
    name: "agreement",
    source: "Lamport, \"Paxos Made Simple\", 2.1",
    statement: "Only a single value is chosen.",
    hints: [
        "Two majorities always share a server. What did that server know, and who asked it?",
        "Check that the proposer's own acceptor follows the same rules as the others, and that no state is \
         cleared after a decision.",
    ],
};

pub(super) const PREPARE: &Rule = &Rule {
    name: "prepare",
    source: "Lamport, \"Paxos Made Simple\", 2.2, phase 1a",
    statement: "A proposer picks a ballot and sends Prepare to a majority of the acceptors.",
    hints: [
        "What is the first thing that a server must do with a client's value?",
        "Start with the method that clients call. If it is written, compare `propose` and `prepare` in the lab file \
         with your code.",
    ],
};

pub(super) const PROMISE: &Rule = &Rule {
    name: "promise",
    source: "Lamport, \"Paxos Made Simple\", 2.2, phase 1b",
    statement: "An acceptor promises no ballot below one that it has promised.",
    hints: [
        "What does the answer to a Prepare depend on?",
        "Look at the comparison in the handler of Prepare, and at what one call leaves behind for the next.",
    ],
};

pub(super) const REPORT: &Rule = &Rule {
    name: "report",
    source: "Lamport, \"Paxos Made Simple\", 2.2, phase 1b",
    statement: "A promise reports the proposal with the highest ballot that the acceptor has accepted.",
    hints: [
        "How can a later proposer find out that a value may be chosen already?",
        "Compare what the handler of Accept stores with what the handler of Prepare returns.",
    ],
};

pub(super) const ACCEPTANCE: &Rule = &Rule {
    name: "acceptance",
    source: "Lamport, \"Paxos Made Simple\", 2.2, P1a",
    statement: "An acceptor accepts a proposal only if it has not promised a higher ballot.",
    hints: [
        "What exactly has an acceptor promised when it answers a Prepare?",
        "Look at which stored ballot the handler of Accept compares with.",
    ],
};

pub(super) const QUORUM: &Rule = &Rule {
    name: "quorum",
    source: "Lamport, \"Paxos Made Simple\", 2.2, phase 2a",
    statement: "A proposer sends Accept only after a majority has promised that ballot.",
    hints: [
        "Which servers had promised when the first Accept left?",
        "Look at how the proposer counts a refusal, a call that failed, and itself.",
    ],
};

pub(super) const ADOPTION: &Rule = &Rule {
    name: "adoption",
    source: "Lamport, \"Paxos Made Simple\", 2.2, P2c",
    statement: "A proposer proposes the value with the highest ballot that the promises report, and its own only if \
                they report none.",
    hints: [
        "Which of the reported values may be chosen already?",
        "Look at how the proposer combines the promises, its own included. The order in which they arrive must \
         not matter.",
    ],
};

pub(super) const CHOSEN: &Rule = &Rule {
    name: "chosen",
    source: "Lamport, \"Paxos Made Simple\", 2.1 and 2.3",
    statement: "A server treats a value as chosen only after a majority has accepted it in one ballot.",
    hints: [
        "What does the server know at this moment about the other acceptors?",
        "Look at what happens between sending Accept and committing, and at when the value becomes visible to \
         clients.",
    ],
};

pub(super) const BALLOTS: &Rule = &Rule {
    name: "ballots",
    source: "Lamport, \"Paxos Made Simple\", 2.2 and 2.5",
    statement: "No two proposals have the same ballot, and a proposer starts each attempt with a higher one.",
    hints: [
        "What makes a ballot differ from another server's, and from this server's last one?",
        "Look at what the next ballot is computed from: after a refusal, on another server, and after a \
         restart.",
    ],
};

pub(super) const DURABILITY: &Rule = &Rule {
    name: "durability",
    source: "Lamport, \"Paxos Made Simple\", 2.5",
    statement: "An acceptor remembers its promise and its acceptance when it crashes and restarts.",
    hints: [
        "What does the server know right after it starts?",
        "Look at what is written to disk, whether that happens before the answer leaves, and what is read at \
         the start.",
    ],
};

pub(super) const MAJORITY: &Rule = &Rule {
    name: "majority",
    source: "Lamport, \"Paxos Made Simple\", 2.2",
    statement: "Any majority of the acceptors is enough, and the proposer's own acceptor is one of them.",
    hints: [
        "How many servers were ready to agree, and how many did the proposer need?",
        "Look at the threshold of each phase, and at who is counted.",
    ],
};

pub(super) const RETRY: &Rule = &Rule {
    name: "retry",
    source: "Lamport, \"Paxos Made Simple\", 2.4",
    statement: "A proposer whose ballot is refused tries again with a higher one, at least twice.",
    hints: [
        "Does a refusal mean that another value is chosen?",
        "Look at what the proposer does after a phase without a majority, and at what keeps two proposers from \
         doing so in step.",
    ],
};

pub(super) const PROGRESS: &Rule = &Rule {
    name: "progress",
    source: "Lamport, \"Paxos Made Simple\", 2.4",
    statement: "A client gets an answer in time: a decision if a majority works, and a refusal if not.",
    hints: [
        "What is the server waiting for, and does it need that?",
        "Look at what a failed call does to the calls to the other servers, at the end of each retry loop, and \
         at locks held during calls.",
    ],
};

pub(super) const LEARNING: &Rule = &Rule {
    name: "learning",
    source: "Lamport, \"Paxos Made Simple\", 2.3",
    statement: "Every running server learns the chosen value, even if it has missed a message.",
    hints: [
        "Which message tells this server the value, and what happens if that message is lost?",
        "Either the server that knows or the server that does not know has to act again. Also check `read` in \
         the lab file.",
    ],
};

pub(super) const INSTANCES: &Rule = &Rule {
    name: "instances",
    source: "Lamport, \"Paxos Made Simple\", 3",
    statement: "Each instance is a separate run of Paxos with its own state.",
    hints: [
        "Which variables belong to the server, and which to one decision?",
        "Look for state that is read or written without the name of the instance.",
    ],
};

pub(super) const RESET: &Rule = &Rule {
    name: "reset",
    source: "the lab file",
    statement: "After a reset a server behaves like a new one.",
    hints: [
        "Where can a value survive the reset?",
        "Compare the reset with a first start: the acceptor, the decision, the files, and threads that still \
         run.",
    ],
};
