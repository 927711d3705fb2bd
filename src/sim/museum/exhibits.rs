//! The exhibits. To add one, list its mutants in `Mutant::is_in_museum`, find a run with `synod explore`, and save it
//! in `runs/`.

use synod_protocol::mutants::Mutant;

use super::Exhibit;
use crate::Protocol;

/// All exhibits, by protocol.
pub static EXHIBITS: &[Exhibit] = &[
    Exhibit {
        name: "broken-promise",
        title: "A promise that is not kept",
        protocol: Protocol::Paxos,
        mutants: &[Mutant::AcceptsLower],
        mistake: "The acceptor compares ballots when it answers a Prepare, but it accepts every Accept.",
        explanation: "8001 promises 1.8002 and reports that it has accepted nothing. 8002 relies on that, and keeps \
                      its own value. Then 8001 accepts the older ballot all the same, so both values get a majority.",
        paper: "Lamport, \"Paxos Made Simple\" (2001), section 2.2, P1a: an acceptor may accept a proposal only if \
                it has not answered a Prepare with a higher number.",
        run: include_str!("runs/broken-promise.run"),
    },
    Exhibit {
        name: "lower-promise",
        title: "The last Prepare wins",
        protocol: Protocol::Paxos,
        mutants: &[Mutant::PromisesLower],
        mistake: "The acceptor stores the ballot of every Prepare, even if it has promised a higher one.",
        explanation: "The Prepare for 1.8000 comes late, and overwrites the promise of 1.8002. So 8001 accepts \
                      'red', although it has told 8002 that it would not.",
        paper: "Lamport, \"Paxos Made Simple\" (2001), section 2.2, phase 1b: an acceptor promises only a number \
                that is higher than all that it has promised.",
        run: include_str!("runs/lower-promise.run"),
    },
    Exhibit {
        name: "value-not-adopted",
        title: "The value is not adopted",
        protocol: Protocol::Paxos,
        mutants: &[Mutant::AdoptsNothing],
        mistake: "The proposer counts the promises, and then sends its own client's value whatever they report.",
        explanation: "'red' is chosen, and 8001 reports it in its promise. 8002 sends 'blue' all the same. Its \
                      ballot is higher, so the acceptors must take it: only the proposer can protect a chosen value.",
        paper: "Lamport, \"Paxos Made Simple\" (2001), section 2.2, P2c: the proposer must take the value of the \
                highest proposal that its promises report. It is free only if they report none.",
        run: include_str!("runs/value-not-adopted.run"),
    },
    Exhibit {
        name: "empty-promise",
        title: "A promise that only says yes",
        protocol: Protocol::Paxos,
        mutants: &[Mutant::PromiseHidesAccepted],
        mistake: "The acceptor answers a Prepare with yes or no, and does not report what it has accepted.",
        explanation: "8001 is the only node in both majorities, so only it can tell 8002 about 'red'. It does not, \
                      and 8002 believes that it is the first.",
        paper: "Lamport, \"Paxos Made Simple\" (2001), section 2.2, phase 1b: the answer has two parts, the promise \
                and the highest proposal that the acceptor has accepted.",
        run: include_str!("runs/empty-promise.run"),
    },
    Exhibit {
        name: "own-vote-forgotten",
        title: "The proposer does not ask itself",
        protocol: Protocol::Paxos,
        mutants: &[Mutant::OwnAcceptanceForgotten],
        mistake: "The proposer counts itself for the majority of promises, but does not look at what its own \
                  acceptor has accepted.",
        explanation: "The two majorities share only 8001, the second proposer. It has accepted 'red' itself, and \
                      overlooks that.",
        paper: "Lamport, \"Paxos Made Simple\" (2001), section 2.2, P2c: the value depends on every acceptor of the \
                majority. A proposer that counts itself is one of them.",
        run: include_str!("runs/own-vote-forgotten.run"),
    },
    Exhibit {
        name: "lowest-adopted",
        title: "The oldest value is adopted",
        protocol: Protocol::Paxos,
        mutants: &[Mutant::AdoptsLowest],
        mistake: "If the promises report several values, the proposer takes the one with the lowest ballot, because \
                  it was first.",
        explanation: "'red' was first, but only 8000 accepted it. 'blue' is chosen in a higher ballot. When 8000 \
                      tries again it sees both, and takes the one that was never chosen.",
        paper: "Lamport, \"Paxos Made Simple\" (2001), section 2.2, P2b and P2c: once a value is chosen, all higher \
                proposals have it. So only the highest one that is reported is safe.",
        run: include_str!("runs/lowest-adopted.run"),
    },
    Exhibit {
        name: "majority-minus-one",
        title: "Half is taken for a majority",
        protocol: Protocol::Paxos,
        mutants: &[Mutant::MajorityMinusOne],
        mistake: "The code says votes >= n / 2 instead of votes > n / 2. With integer division that is 1 of 3, or 2 \
                  of 5.",
        explanation: "Two groups that are no majorities need not share a node. Here each proposer decides alone, and \
                      no message between nodes arrives at all.",
        paper: "Lamport, \"Paxos Made Simple\" (2001), section 2.2: a value needs a majority because any two \
                majorities share an acceptor.",
        run: include_str!("runs/majority-minus-one.run"),
    },
    Exhibit {
        name: "counted-twice",
        title: "One vote is counted twice",
        protocol: Protocol::Paxos,
        mutants: &[Mutant::CountsTwice],
        mistake: "The proposer counts answers instead of the nodes that have answered.",
        explanation: "The network doubles the answer of 8001, as a retry does. 8000 counts two votes, but only one \
                      node has 'red'. The other two form a majority that knows nothing of it.",
        paper: "Lamport, \"Paxos Made Simple\" (2001), section 2.1: messages may be duplicated. A majority consists \
                of acceptors, not of messages.",
        run: include_str!("runs/counted-twice.run"),
    },
    Exhibit {
        name: "accept-without-promise",
        title: "Accept without promises",
        protocol: Protocol::Paxos,
        mutants: &[Mutant::AcceptBeforeMajority],
        mistake: "The proposer sends Prepare, and then Accept without waiting for a majority of promises.",
        explanation: "Phase 1 is how a proposer learns what may be chosen. Here both proposers go on before any \
                      other node has their Prepare. So 8002 does not hear of 'red', and its higher ballot overwrites \
                      it.",
        paper: "Lamport, \"Paxos Made Simple\" (2001), section 2.2, phase 2a: the proposer sends Accept only when a \
                majority has answered its Prepare.",
        run: include_str!("runs/accept-without-promise.run"),
    },
    Exhibit {
        name: "late-promise",
        title: "An old promise counts for a new ballot",
        protocol: Protocol::Paxos,
        mutants: &[Mutant::LatePromiseCounts],
        mistake: "The proposer does not check which ballot a promise is for.",
        explanation: "8001 promises 1.8000 and reports nothing, which is true at that time. Then it helps to choose \
                      'blue'. Its old promise arrives during 2.8000, and 8000 takes it for news.",
        paper: "Lamport, \"Paxos Made Simple\" (2001), sections 2.1 and 2.2: a message may take any time, so the \
                proposer needs answers to the Prepare with this very number.",
        run: include_str!("runs/late-promise.run"),
    },
    Exhibit {
        name: "early-commit",
        title: "Decided at the first acceptance",
        protocol: Protocol::Paxos,
        mutants: &[Mutant::CommitBeforeMajority],
        mistake: "The proposer has a majority of promises, so it expects phase 2 to succeed, and decides at the \
                  first Accepted.",
        explanation: "A promise does not reserve an acceptor: 8001 may promise a higher ballot at any time. 'red' is \
                      on one node only, and 8002 does not ask that one.",
        paper: "Lamport, \"Paxos Made Simple\" (2001), section 2.3: a value counts as chosen only with the \
                acceptances of a majority.",
        run: include_str!("runs/early-commit.run"),
    },
    Exhibit {
        name: "accept-keeps-promise",
        title: "Accepting does not raise the promise",
        protocol: Protocol::Paxos,
        mutants: &[Mutant::AcceptKeepsPromise],
        mistake: "An acceptor that has missed a Prepare accepts its ballot, but keeps its lower promise.",
        explanation: "8001 accepts 'blue' in 1.8002, so 'blue' is chosen. Its promise is still 1.8000, so it accepts \
                      the late 'red', which overwrites 'blue'. Ballot 2.8001 then finds only 'red', and chooses it.",
        paper: "Lamport, \"The Part-Time Parliament\" (1998): a priest votes only in the ballot that he promised \
                last. So an acceptor that takes a higher Accept must treat it as a Prepare too.",
        run: include_str!("runs/accept-keeps-promise.run"),
    },
    Exhibit {
        name: "promise-in-memory",
        title: "A promise that is not on disk",
        protocol: Protocol::Paxos,
        mutants: &[Mutant::PromiseUnsaved],
        mistake: "The acceptor saves accepted values, but keeps its promise only in memory.",
        explanation: "8001 promises 1.8002 and restarts. Now nothing tells it to refuse 1.8000, but 8002 still \
                      relies on the promise.",
        paper: "Lamport, \"Paxos Made Simple\" (2001), section 2.2: an acceptor must remember its highest promise \
                and its highest acceptance, also across a restart.",
        run: include_str!("runs/promise-in-memory.run"),
    },
    Exhibit {
        name: "ballot-reused",
        title: "A ballot is used again after a restart",
        protocol: Protocol::Paxos,
        mutants: &[Mutant::BallotUnsaved],
        mistake: "The proposer keeps its round in memory, so it begins at 1 after each restart.",
        explanation: "Ballot 1.8000 has two values. 8000 counts an Accepted that was meant for 'red' as a vote for \
                      'blue'. The other two nodes know only 'red', and choose it.",
        paper: "Lamport, \"Paxos Made Simple\" (2001), section 2.5: a proposer keeps the highest number that it has \
                tried in stable storage, and begins above it.",
        run: include_str!("runs/ballot-reused.run"),
    },
    Exhibit {
        name: "answer-before-sync",
        title: "The answer leaves before the sync",
        protocol: Protocol::Paxos,
        mutants: &[Mutant::AcceptBeforeSave],
        mistake: "The acceptor answers first and writes afterwards, or it writes without fsync.",
        explanation: "8001 says Accepted and loses power. 8000 counts a vote that no longer exists, and the next \
                      majority finds nothing of 'red'.",
        paper: "Lamport, \"Paxos Made Simple\" (2001), section 2.5: an acceptor puts its answer into stable storage \
                before it sends it.",
        run: include_str!("runs/answer-before-sync.run"),
    },
    Exhibit {
        name: "textbook-bully",
        title: "Split brain by the textbook's Bully",
        protocol: Protocol::Bully,
        mutants: &[Mutant::KeepsLostMajority, Mutant::VictoryIsAuthority],
        mistake: "The winner of an election leads at once, without waiting for a majority. It keeps leading when it \
                  no longer reaches one.",
        explanation: "The run shows both halves of the mistake. In step 1, 8002 leads (★) before another node has \
                      promised its epoch. Prepare and Promise belong to Synod's log, not to Bully, and the winner \
                      does not wait for them. The harm comes with the cut, which looks like a crash: 8000 and 8001 \
                      elect 8001. A correct 8002 would step down. This one does not, so each side has a leader for \
                      as long as the cut lasts.",
        paper: "Garcia-Molina, \"Elections in a Distributed Computing System\" (1982): Bully assumes that the \
                network never fails and that a live node answers in time. For networks that can be cut, the paper \
                gives another algorithm.",
        run: include_str!("runs/textbook-bully.run"),
    },
    Exhibit {
        name: "stale-leader-read",
        title: "A leader reads without asking",
        protocol: Protocol::Log,
        mutants: &[Mutant::ReadsUnconfirmed],
        mistake: "The leader answers a read from its own state, because it has every committed entry.",
        explanation: "8002 leads at first. While it is cut off, the others elect 8001 and commit a write. 8002 has \
                      not noticed yet, which happens to correct nodes too. But a correct node would wait until a \
                      majority confirms that it still leads. 8002 answers at once, with the state before the write.",
        paper: "Ongaro and Ousterhout, \"In Search of an Understandable Consensus Algorithm\" (2014): before it \
                answers a read, a leader checks with a majority that it has not been deposed.",
        run: include_str!("runs/stale-leader-read.run"),
    },
    Exhibit {
        name: "tombstone-too-early",
        title: "The tombstone goes too early",
        protocol: Protocol::Eventual,
        mutants: &[Mutant::ForgetsThatItForgot, Mutant::CoveredComesBack],
        mistake: "A node soon drops the tombstone of a deleted post, and takes every post that it does not have for \
                  a new one.",
        explanation: "A tombstone is the record that a post was deleted. 8001 misses the delete, and keeps the post. \
                      During step 4, 8002 drops its tombstone; that takes no message, so the diagram does not show \
                      it. Then 8002 asks 8001 for what it lacks, gets the old post, and takes it for a new one.",
        paper: "Demers and others, \"Epidemic Algorithms for Replicated Database Maintenance\" (1987): old copies \
                bring a deleted item back, unless a death certificate takes its place for long enough.",
        run: include_str!("runs/tombstone-too-early.run"),
    },
    Exhibit {
        name: "last-arrival-wins",
        title: "The last message wins",
        protocol: Protocol::Eventual,
        mutants: &[Mutant::LastArrivalWins],
        mistake: "A node applies the changes of a post in the order in which they arrive.",
        explanation: "Each node has its own order of arrival. Here an edit arrives after the delete, and the post is \
                      back.",
        paper: "Shapiro and others, \"Conflict-free Replicated Data Types\" (2011): replicas converge if concurrent \
                operations commute, so that their order does not matter.",
        run: include_str!("runs/last-arrival-wins.run"),
    },
    Exhibit {
        name: "no-write-back",
        title: "A read does not write back",
        protocol: Protocol::Register,
        mutants: &[Mutant::ReadsDoNotWriteBack],
        mistake: "A read asks a majority, and returns the newest value at once.",
        explanation: "After step 3, only 8000 has stored the new value. The first read uses the copies of 8000 and \
                      8001, and returns that value. The second read begins after the first has ended, uses the \
                      copies of 8001 and 8002, and finds nothing.",
        paper: "Attiya, Bar-Noy and Dolev, \"Sharing Memory Robustly in Message-Passing Systems\" (1995): a reader \
                sends the value to a majority before it returns it.",
        run: include_str!("runs/no-write-back.run"),
    },
    Exhibit {
        name: "quorums-apart",
        title: "Quorums that need not meet",
        protocol: Protocol::Register,
        mutants: &[Mutant::WriteQuorumMinusOne],
        mistake: "A write waits for one node too few. So a read quorum R and a write quorum W add up to only the \
                  number of nodes: here 2 + 1 = 3.",
        explanation: "8000 asks 8001 for its timestamp, stores the value itself, and acknowledges the write with \
                      that one copy. A later read uses the copies of 8001 and 8002, and misses it.",
        paper: "Gifford, \"Weighted Voting for Replicated Data\" (1979): R + W must be more than all votes, so that \
                every read quorum has a current copy.",
        run: include_str!("runs/quorums-apart.run"),
    },
    Exhibit {
        name: "older-copy-wins",
        title: "A copy is stored without comparing",
        protocol: Protocol::Overlay,
        mutants: &[Mutant::DhtOlderReplaces],
        mistake: "A node of the hash table stores every copy that it gets, and does not compare its version.",
        explanation: "Two clients set one key at the same time. 8000 and 8001 each store their own version first, \
                      and then the other one. So 8001 replaces the newer version by the older.",
        paper: "DeCandia and others, \"Dynamo\" (2007): updates reach the replicas at different times, so each value \
                has a version, which decides what may be forgotten.",
        run: include_str!("runs/older-copy-wins.run"),
    },
    Exhibit {
        name: "commit-at-first-vote",
        title: "Commit without all votes",
        protocol: Protocol::Tpc,
        mutants: &[Mutant::TpcCommitsWithoutAll],
        mistake: "The coordinator commits as soon as one participant has voted yes.",
        explanation: "In step 3, 8000 decides to commit with the vote of 8001 alone. The run ends before a Commit \
                      arrives, so the diagram shows none, but the decision is final: 8001 must pay 60. 8002 has not \
                      prepared to receive them, and may never do so.",
        paper: "Gray, \"Notes on Data Base Operating Systems\" (1978), on two-phase commit: the coordinator commits \
                only if every participant has agreed.",
        run: include_str!("runs/commit-at-first-vote.run"),
    },
    Exhibit {
        name: "prepared-without-lock",
        title: "A vote without a lock",
        protocol: Protocol::Tpc,
        mutants: &[Mutant::TpcLocksNothing],
        mistake: "A participant checks the balance and votes yes, but does not lock the account.",
        explanation: "Two transfers of 60 both see a balance of 100. The participant has promised both, and cannot \
                      pay both.",
        paper: "Gray, \"Notes on Data Base Operating Systems\" (1978), on two-phase commit: a participant that has \
                agreed must stay able to commit, so it keeps its locks until the decision.",
        run: include_str!("runs/prepared-without-lock.run"),
    },
];
