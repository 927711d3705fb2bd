//! The exhibits. To add one, list its mutants in `Mutant::is_in_museum`, find a run with `synod explore`, and save it
//! in `runs/`.

use synod_protocol::mutants::Mutant;

use super::Exhibit;
use crate::Protocol;

/// All exhibits, by protocol.
pub static EXHIBITS: &[Exhibit] = &[
    Exhibit {
        name: "broken-promise",
        title: "A broken promise",
        protocol: Protocol::Paxos,
        mutants: &[Mutant::AcceptsLower],
        mistake: "The acceptor compares ballots for a Prepare, but accepts every Accept.",
        explanation: "8001 promises 1.8002 and reports that it has accepted nothing. 8002 relies on that and keeps its \
                      own value. Then 8001 accepts the older ballot anyway, so both values get a majority.",
        paper: "Lamport, \"Paxos Made Simple\" (2001), section 2.2, P1a: an acceptor may accept a proposal only if it \
                has not responded to a Prepare with a higher number.",
        run: include_str!("runs/broken-promise.run"),
    },
    Exhibit {
        name: "lower-promise",
        title: "The last Prepare wins",
        protocol: Protocol::Paxos,
        mutants: &[Mutant::PromisesLower],
        mistake: "The acceptor stores the ballot of every Prepare, even if it has promised a higher one.",
        explanation: "The Prepare for 1.8000 arrives late and overwrites the promise of 1.8002. So 8001 accepts 'red', \
                      which breaks its promise to 8002.",
        paper: "Lamport, \"Paxos Made Simple\" (2001), section 2.2, phase 1b: an acceptor promises only a number \
                higher than all its earlier promises.",
        run: include_str!("runs/lower-promise.run"),
    },
    Exhibit {
        name: "value-not-adopted",
        title: "The accepted value is not adopted",
        protocol: Protocol::Paxos,
        mutants: &[Mutant::AdoptsNothing],
        mistake: "The proposer counts the promises, then sends its own client's value regardless of what they report.",
        explanation: "'red' is chosen, and 8001 reports it in its promise. 8002 sends 'blue' anyway. Its ballot is \
                      higher, so the acceptors must accept it: only the proposer can protect a chosen value.",
        paper: "Lamport, \"Paxos Made Simple\" (2001), section 2.2, P2c: the proposer must adopt the value of the \
                highest-numbered proposal that its promises report. It may pick its own only if they report none.",
        run: include_str!("runs/value-not-adopted.run"),
    },
    Exhibit {
        name: "empty-promise",
        title: "A promise without the accepted value",
        protocol: Protocol::Paxos,
        mutants: &[Mutant::PromiseHidesAccepted],
        mistake: "The acceptor responds to a Prepare with yes or no, and does not report what it has accepted.",
        explanation: "8001 is the only node in both majorities, so only it can report 'red' to 8002. It does not, and \
                      8002 proceeds as if nothing had been accepted.",
        paper: "Lamport, \"Paxos Made Simple\" (2001), section 2.2, phase 1b: the response has two parts, the promise \
                and the highest-numbered proposal that the acceptor has accepted.",
        run: include_str!("runs/empty-promise.run"),
    },
    Exhibit {
        name: "own-vote-forgotten",
        title: "The proposer ignores its own acceptor",
        protocol: Protocol::Paxos,
        mutants: &[Mutant::OwnAcceptanceForgotten],
        mistake: "The proposer counts itself towards the majority of promises, but ignores what its own acceptor has \
                  accepted.",
        explanation: "The two majorities intersect only in 8001, the second proposer. Its own acceptor has accepted \
                      'red', but it proposes 'blue'.",
        paper: "Lamport, \"Paxos Made Simple\" (2001), section 2.2, P2c: the value depends on every acceptor of the \
                majority. A proposer that counts itself is one of them.",
        run: include_str!("runs/own-vote-forgotten.run"),
    },
    Exhibit {
        name: "lowest-adopted",
        title: "The oldest value is adopted",
        protocol: Protocol::Paxos,
        mutants: &[Mutant::AdoptsLowest],
        mistake: "If the promises report several values, the proposer adopts the one with the lowest ballot, because \
                  it came first.",
        explanation: "'red' came first, but only 8000 accepted it. 'blue' is chosen in a higher ballot. When 8000 \
                      retries, it sees both and adopts the one that was never chosen.",
        paper: "Lamport, \"Paxos Made Simple\" (2001), section 2.2, P2b and P2c: once a value is chosen, all \
                higher-numbered proposals carry it. So only the highest reported proposal is safe to adopt.",
        run: include_str!("runs/lowest-adopted.run"),
    },
    Exhibit {
        name: "majority-minus-one",
        title: "Half counts as a majority",
        protocol: Protocol::Paxos,
        mutants: &[Mutant::MajorityMinusOne],
        mistake: "The code tests votes >= n / 2 instead of votes > n / 2. With integer division that is 1 of 3, or 2 \
                  of 5.",
        explanation: "Quorums smaller than a majority need not intersect. Here each proposer treats its own acceptance \
                      as a quorum, and no message between nodes is delivered at all.",
        paper: "Lamport, \"Paxos Made Simple\" (2001), section 2.2: a value needs a majority because any two \
                majorities share an acceptor.",
        run: include_str!("runs/majority-minus-one.run"),
    },
    Exhibit {
        name: "counted-twice",
        title: "One vote is counted twice",
        protocol: Protocol::Paxos,
        mutants: &[Mutant::CountsTwice],
        mistake: "The proposer counts responses instead of distinct acceptors.",
        explanation: "The network duplicates the Accepted from 8001, as a retry would. 8000 counts two votes, but only \
                      one node has accepted 'red'. The other two form a majority that has never seen it.",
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
        explanation: "Phase 1 is how a proposer finds out what may have been chosen. Here both proposers start phase 2 \
                      before any other node has received their Prepare. So 8002 never sees 'red', and its higher \
                      ballot overwrites it.",
        paper: "Lamport, \"Paxos Made Simple\" (2001), section 2.2, phase 2a: the proposer sends Accept only after a \
                majority has responded to its Prepare.",
        run: include_str!("runs/accept-without-promise.run"),
    },
    Exhibit {
        name: "late-promise",
        title: "An old promise counts for a new ballot",
        protocol: Protocol::Paxos,
        mutants: &[Mutant::LatePromiseCounts],
        mistake: "The proposer does not check which ballot a promise is for.",
        explanation: "8001 promises 1.8000 and reports no accepted value, which is true at the time. Then it accepts \
                      'blue', which is chosen. Its old promise arrives during ballot 2.8000, and 8000 counts it as \
                      current.",
        paper: "Lamport, \"Paxos Made Simple\" (2001), sections 2.1 and 2.2: messages may be delayed arbitrarily, so \
                the proposer needs responses to the Prepare with exactly this number.",
        run: include_str!("runs/late-promise.run"),
    },
    Exhibit {
        name: "early-commit",
        title: "Commit at the first acceptance",
        protocol: Protocol::Paxos,
        mutants: &[Mutant::CommitBeforeMajority],
        mistake: "The proposer has a majority of promises, so it assumes that phase 2 will succeed, and treats its \
                  value as chosen at the first Accepted.",
        explanation: "A promise does not reserve an acceptor: 8001 may promise a higher ballot at any time. Only 8000 \
                      has accepted 'red', and it is not in the majority that 8002 uses.",
        paper: "Lamport, \"Paxos Made Simple\" (2001), section 2.3: a value is chosen only when a majority has \
                accepted it.",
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
        paper: "Lamport, \"The Part-Time Parliament\" (1998): a priest votes only in the ballot that he promised last. \
                So an acceptor that accepts a higher ballot must treat the Accept as a Prepare too.",
        run: include_str!("runs/accept-keeps-promise.run"),
    },
    Exhibit {
        name: "promise-in-memory",
        title: "A promise that is not durable",
        protocol: Protocol::Paxos,
        mutants: &[Mutant::PromiseUnsaved],
        mistake: "The acceptor persists accepted values, but keeps its promise only in memory.",
        explanation: "8001 promises 1.8002, restarts and loses the promise. It then accepts 1.8000, while 8002 still \
                      relies on the promise.",
        paper: "Lamport, \"Paxos Made Simple\" (2001), section 2.2: an acceptor must retain its highest promise and \
                its highest accepted proposal, even across a restart.",
        run: include_str!("runs/promise-in-memory.run"),
    },
    Exhibit {
        name: "ballot-reused",
        title: "A ballot is reused after a restart",
        protocol: Protocol::Paxos,
        mutants: &[Mutant::BallotUnsaved],
        mistake: "The proposer keeps its round only in memory, so it starts at 1 after each restart.",
        explanation: "Ballot 1.8000 has two values. 8000 counts an Accepted for 'red' as a vote for 'blue'. The other \
                      two nodes have seen only 'red', and choose it.",
        paper: "Lamport, \"Paxos Made Simple\" (2001), section 2.5: a proposer keeps the highest number that it has \
                tried in stable storage, and starts above it.",
        run: include_str!("runs/ballot-reused.run"),
    },
    Exhibit {
        name: "answer-before-sync",
        title: "The response is sent before the sync",
        protocol: Protocol::Paxos,
        mutants: &[Mutant::AcceptBeforeSave],
        mistake: "The acceptor responds first and writes afterwards, or it writes without fsync.",
        explanation: "8001 sends Accepted and loses power. 8000 counts a vote that no longer exists, and the next \
                      majority finds no trace of 'red'.",
        paper: "Lamport, \"Paxos Made Simple\" (2001), section 2.5: an acceptor records its response in stable storage \
                before sending it.",
        run: include_str!("runs/answer-before-sync.run"),
    },
    Exhibit {
        name: "textbook-bully",
        title: "Split brain in textbook Bully",
        protocol: Protocol::Bully,
        mutants: &[Mutant::KeepsLostMajority, Mutant::VictoryIsAuthority],
        mistake: "The winner of an election becomes leader at once, without waiting for a majority. It remains leader \
                  when it can no longer reach one.",
        explanation: "The run shows both parts of the mistake. In step 1, 8002 becomes leader (★) before any other \
                      node has promised its epoch. Prepare and Promise belong to Synod's replicated log, not to Bully, \
                      and the winner does not wait for them. The harm comes with the partition, which looks like a \
                      crash: 8000 and 8001 elect 8001. A correct 8002 would step down. This one does not, so each side \
                      has a leader until the partition heals.",
        paper: "Garcia-Molina, \"Elections in a Distributed Computing System\" (1982): Bully assumes that the network \
                never fails and that a live node responds in time. For networks that can partition, the paper gives \
                another algorithm.",
        run: include_str!("runs/textbook-bully.run"),
    },
    Exhibit {
        name: "stale-leader-read",
        title: "A stale read from a deposed leader",
        protocol: Protocol::Log,
        mutants: &[Mutant::ReadsUnconfirmed],
        mistake: "The leader serves a read from its local state, assuming that it has every committed entry.",
        explanation: "8002 is the first leader. While it is partitioned, the others elect 8001 and commit a write. \
                      8002 has not noticed yet, which happens to correct nodes too. But a correct node would wait for \
                      a majority to confirm its leadership. 8002 responds at once, with the state before the write.",
        paper: "Ongaro and Ousterhout, \"In Search of an Understandable Consensus Algorithm\" (2014): before it serves \
                a read, a leader checks with a majority that it has not been deposed.",
        run: include_str!("runs/stale-leader-read.run"),
    },
    Exhibit {
        name: "tombstone-too-early",
        title: "A tombstone is dropped too early",
        protocol: Protocol::Eventual,
        mutants: &[Mutant::ForgetsThatItForgot, Mutant::CoveredComesBack],
        mistake: "A node drops the tombstone of a deleted post too early, and treats every post that it does not have \
                  as new.",
        explanation: "A tombstone records that a post was deleted. 8001 misses the delete and keeps the post. During \
                      step 4, 8002 drops its tombstone; that needs no message, so the diagram does not show it. Then \
                      8002 requests missing entries from 8001, receives the old post and treats it as new.",
        paper: "Demers and others, \"Epidemic Algorithms for Replicated Database Maintenance\" (1987): old copies \
                resurrect a deleted item unless a death certificate replaces it for long enough.",
        run: include_str!("runs/tombstone-too-early.run"),
    },
    Exhibit {
        name: "last-arrival-wins",
        title: "The last message wins",
        protocol: Protocol::Eventual,
        mutants: &[Mutant::LastArrivalWins],
        mistake: "A node applies the changes to a post in arrival order.",
        explanation: "The arrival order differs from node to node. Here an edit arrives after the delete, and the post \
                      reappears.",
        paper: "Shapiro and others, \"Conflict-free Replicated Data Types\" (2011): replicas converge if concurrent \
                operations commute, so that their order does not matter.",
        run: include_str!("runs/last-arrival-wins.run"),
    },
    Exhibit {
        name: "no-write-back",
        title: "A read does not write back",
        protocol: Protocol::Register,
        mutants: &[Mutant::ReadsDoNotWriteBack],
        mistake: "A read queries a majority and returns the newest value at once.",
        explanation: "After step 3, only 8000 has stored the new value. The first read uses the copies of 8000 and \
                      8001, and returns that value. The second read begins after the first has ended, uses the \
                      copies of 8001 and 8002, and finds nothing.",
        paper: "Attiya, Bar-Noy and Dolev, \"Sharing Memory Robustly in Message-Passing Systems\" (1995): a reader \
                sends the value to a majority before it returns it.",
        run: include_str!("runs/no-write-back.run"),
    },
    Exhibit {
        name: "quorums-apart",
        title: "Quorums that do not intersect",
        protocol: Protocol::Register,
        mutants: &[Mutant::WriteQuorumMinusOne],
        mistake: "A write waits for one node too few. So the read quorum R and the write quorum W add up to only the \
                  number of nodes: here 2 + 1 = 3.",
        explanation: "8000 queries the timestamp of 8001, stores the value locally, and acknowledges the write with \
                      that one copy. A later read uses the copies of 8001 and 8002, and misses it.",
        paper: "Gifford, \"Weighted Voting for Replicated Data\" (1979): R + W must exceed the total number of votes, \
                so that every read quorum has a current copy.",
        run: include_str!("runs/quorums-apart.run"),
    },
    Exhibit {
        name: "older-copy-wins",
        title: "A copy is stored without a version check",
        protocol: Protocol::Overlay,
        mutants: &[Mutant::DhtOlderReplaces],
        mistake: "A node of the hash table stores every copy that it receives, without comparing versions.",
        explanation: "Two clients set one key concurrently. 8000 and 8001 each store their own version first, and then \
                      the other one. So 8001 overwrites the newer version with the older.",
        paper: "DeCandia and others, \"Dynamo\" (2007): updates reach the replicas at different times, so each value \
                has a version, which determines what may be discarded.",
        run: include_str!("runs/older-copy-wins.run"),
    },
    Exhibit {
        name: "commit-at-first-vote",
        title: "Commit without all votes",
        protocol: Protocol::Tpc,
        mutants: &[Mutant::TpcCommitsWithoutAll],
        mistake: "The coordinator commits as soon as one participant has voted yes.",
        explanation: "In step 3, 8000 decides to commit with only the vote of 8001. The run ends before a Commit \
                      arrives, so the diagram shows none, but the decision is final: 8001 must pay 60. 8002 has not \
                      prepared to receive the money, and may never do so.",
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
        explanation: "Two transfers of 60 both see a balance of 100. The participant votes yes on both, but cannot pay \
                      both.",
        paper: "Gray, \"Notes on Data Base Operating Systems\" (1978), on two-phase commit: a participant that has \
                agreed must stay able to commit, so it keeps its locks until the decision.",
        run: include_str!("runs/prepared-without-lock.run"),
    },
];
