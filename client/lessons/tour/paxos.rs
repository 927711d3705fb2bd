//! The chapter on Paxos.

use super::{Chapter, Scene, Step, Subject, Suggestion, step};

pub(super) static CHAPTER: Chapter = Chapter {
    name: "paxos",
    title: "Paxos",
    scenes: &SCENES,
    summary: "That is Paxos. A proposer takes three steps:",
    rules: &[
        ("Prepare", "Pick a new ballot, and get promises from a majority."),
        ("Adopt", "Take the reported value with the highest ballot, or your own if there is none."),
        ("Accept", "Once a majority accepts that ballot, its value is chosen and final."),
    ],
    remark: "Every acceptor keeps its promises, reports its last vote, and writes both to disk first.",
    next: &[
        Suggestion { text: "Race two proposers on real servers", command: "race 8000 8001 red blue", path: "/stage" },
        Suggestion { text: "Deliver and lose messages yourself", command: "explore", path: "/explore" },
        Suggestion { text: "See more ways to get it wrong", command: "museum", path: "/museum" },
        Suggestion { text: "Read the whole protocol on one page", command: "help races", path: "/guide/races" },
        Suggestion { text: "Next chapter: elect a leader", command: "tutorial bully", path: "/tour?chapter=bully" },
    ],
};

const RED: &str = "propose 8000 red";
const BLUE: &str = "propose 8002 blue";
const PREPARE_RED: &str = "deliver 8000 8001 Prepare 1.8000; deliver 8001 8000 Promise 1.8000";
const PREPARE_BLUE: &str = "deliver 8002 8001 Prepare 1.8002; deliver 8001 8002 Promise 1.8002";
const ACCEPT_RED: &str =
    "deliver 8000 8000 Accept 1.8000; deliver 8000 8001 Accept 1.8000; deliver 8001 8000 Accepted 1.8000";
const ACCEPT_BLUE: &str =
    "deliver 8002 8002 Accept 1.8002; deliver 8002 8001 Accept 1.8002; deliver 8001 8002 Accepted 1.8002";

const LATE_ACCEPT: Step = step(
    "8001 promises blue's ballot; red's Accept is late",
    &[RED, PREPARE_RED, BLUE, "delay 8000 8001 Accept 1.8000"],
    PREPARE_BLUE,
);

const fn corrected_step(caption: &'static str, hidden: &'static [&'static str], shown: &'static str) -> Step {
    Step { caption, corrects: true, hidden, shown }
}

static SCENES: [Scene; 10] = [
    Scene {
        title: "A normal round",
        subject: Subject::Votes,
        mistake: None,
        text: "Three servers, called nodes, must agree on one value. A client sends red to 8000, which becomes the \
               proposer. Every node, 8000 too, is an acceptor: it votes on proposals.",
        question: "Any one node may crash. How many acceptors should have to accept red?",
        choices: &["One", "Two, a majority", "All three"],
        right: 1,
        steps: &[
            step("One proposer, three acceptors", &[RED], ""),
            step("Prepare: the proposer announces its attempt", &[], "all Prepare"),
            step("Promise: the acceptors will reject older attempts", &[], "all Promise"),
            step("Accept: the proposer sends red, and the acceptors store it", &[], "all Accept"),
            step("Accepted: a majority confirms, so red is chosen", &[], "all Accepted"),
            step("Commit: the other nodes learn the result", &[], "all Commit"),
        ],
        lesson: "Paxos has two phases: Prepare and Promise, then Accept and Accepted. Each needs a majority of the \
                 acceptors.",
    },
    Scene {
        title: "Two proposers",
        subject: Subject::Votes,
        mistake: None,
        text: "One client sends red to 8000. At the same moment, another sends blue to 8002. No node is in charge, \
               any node may crash, and messages may be late or lost.",
        question: "Which results must the two clients get?",
        choices: &[
            "Each gets its own value",
            "Both get the same value; either will do",
            "Both get the value that was sent first",
        ],
        right: 1,
        steps: &[
            step("Two clients want different values", &[RED, BLUE], ""),
            step(
                "Both proposers compete for the same acceptors",
                &[],
                "deliver 8000 8001 Prepare 1.8000; deliver 8002 8001 Prepare 1.8002",
            ),
            step("All three learn the same value", &["settle"], ""),
        ],
        lesson: "This is consensus: one of the proposed values is chosen, and it never changes. Without a shared \
                 clock, no node can tell which came first. The next scenes show why Paxos needs each rule.",
    },
    Scene {
        title: "First come, first served",
        subject: Subject::Votes,
        mistake: Some("majority-minus-one"),
        text: "Would one vote do? We have planted a bug: a node accepts the first value that reaches it, and that \
               settles the matter. Red has just reached 8000, and blue 8002. The network is slow.",
        question: "What will the two nodes return to their clients?",
        choices: &["Both return red", "Both return blue", "One returns red, the other blue"],
        right: 2,
        steps: &[
            step(
                "The messages are still on their way",
                &[RED, BLUE],
                "delay 8000 8001 Accept 1.8000; delay 8002 8001 Accept 1.8002",
            ),
            step("For 8000, red came first", &["deliver 8000 8000 Accept 1.8000"], ""),
            step("For 8002, blue came first", &["deliver 8002 8002 Accept 1.8002"], ""),
        ],
        lesson: "Each node sees its own order of events, so each has a different first value. No node may decide \
                 alone.",
    },
    Scene {
        title: "Majorities",
        subject: Subject::Votes,
        mistake: None,
        text: "Without the bug, accepting a value is only a vote, and a value is chosen when a majority has voted \
               for it. The network has cut 8002 off, and again two clients want red and blue.",
        question: "Which value can be chosen now?",
        choices: &["Only red", "Both, one on each side", "Neither, until all three are connected"],
        right: 0,
        steps: &[
            step("8002 is cut off", &["cut 8002", RED, BLUE], ""),
            step("Two of three accept red; 8002 must wait", &[PREPARE_RED], ACCEPT_RED),
            step("The network heals, and 8002 learns red", &["settle; heal; run 200"], ""),
        ],
        lesson: "Any two majorities share a node. If each node votes once, only one value can win. But three values \
                 can split the vote, or the deciding node can crash. So nodes must be able to vote again, safely.",
    },
    Scene {
        title: "Ballots and promises",
        subject: Subject::Ballots,
        mistake: None,
        text: "A proposer numbers each attempt with a ballot: 1.8002 is round 1 of node 8002. The higher round wins, \
               then the higher node. An acceptor's Promise names the ballot.",
        question: "8001 has promised 1.8002. A late Accept for red arrives, with 1.8000. What does 8001 do?",
        choices: &["It rejects red", "It accepts red, which came first", "It waits for blue"],
        right: 0,
        steps: &[
            LATE_ACCEPT,
            step("8001 rejects the lower ballot", &[], "deliver 8000 8001 Accept 1.8000; all Reject"),
            step("It accepts the promised ballot: blue is chosen", &[], ACCEPT_BLUE),
        ],
        lesson: "An acceptor that has promised a ballot accepts no lower one. That shuts out older attempts, however \
                 late their messages are.",
    },
    Scene {
        title: "A broken promise",
        subject: Subject::Ballots,
        mistake: Some("broken-promise"),
        text: "The same situation, but we have planted a bug: the acceptors ignore their promises.",
        question: "A late Accept for red arrives, with the lower ballot 1.8000. What follows?",
        choices: &[
            "No harm: blue simply replaces red",
            "With this bug, both values are chosen",
            "No value gets a majority",
        ],
        right: 1,
        steps: &[
            LATE_ACCEPT,
            step("8001 breaks its promise: red is chosen", &[], ACCEPT_RED),
            step("8001 accepts blue, which is chosen too", &[], ACCEPT_BLUE),
        ],
        lesson: "8001 is the only acceptor in both majorities. Only its promise kept them from choosing two values.",
    },
    Scene {
        title: "Adopt the earlier value",
        subject: Subject::Ballots,
        mistake: Some("value-not-adopted"),
        text: "Red is chosen, but 8002 does not know. It starts a higher ballot for blue. The promise of 8001 \
               carries a report: it has already accepted red.",
        question: "Which value must 8002 send in its Accept?",
        choices: &[
            "Blue: its ballot is higher",
            "Blue: one report is not a majority",
            "Red, although its client wants blue",
        ],
        right: 2,
        steps: &[
            step("8001 promises, and reports red", &[RED, PREPARE_RED, ACCEPT_RED, BLUE], PREPARE_BLUE),
            step("With a planted bug, 8002 sends blue: both are chosen", &[], ACCEPT_BLUE),
            corrected_step("Without the bug, 8002 sends red", &[], ""),
        ],
        lesson: "One report may be the only trace of a chosen value. So a proposer adopts the reported value with \
                 the highest ballot, and uses its own only if there is none. Here 8002's ballot wins, with 8000's \
                 value.",
    },
    Scene {
        title: "A crash",
        subject: Subject::Ballots,
        mistake: None,
        text: "Red is chosen, and only 8000 knows it. Then 8000 fails permanently, and 8001 loses power too. A client \
               sends blue to 8002.",
        question: "8001 restarts. Which value will 8002 learn?",
        choices: &["Red", "Blue: no running node knew the result", "None, until 8000 returns"],
        right: 0,
        steps: &[
            step(
                "Both nodes that accepted red are down",
                &[RED, PREPARE_RED, ACCEPT_RED, "crash 8000; crash 8001", BLUE],
                "",
            ),
            step("8001 reads its vote from disk", &["restart 8001"], ""),
            step("Its promise reports red", &[], PREPARE_BLUE),
            step("8002 adopts red, and finishes the job", &[ACCEPT_BLUE], "deliver 8002 8001 Commit 1.8002"),
        ],
        lesson: "An acceptor writes each promise and vote to disk before it responds. So any majority can carry on, \
                 and it finds what was chosen.",
    },
    Scene {
        title: "Livelock and back-off",
        subject: Subject::Ballots,
        mistake: None,
        text: "8001 has promised the higher ballot of 8002, so it rejects the Accept from 8000. A rejected proposer \
               tries again in a higher round.",
        question: "What can happen if both always retry immediately?",
        choices: &[
            "Two values are chosen",
            "Unless one pauses, they can block each other forever",
            "The higher node always wins",
        ],
        right: 1,
        steps: &[
            step(
                "8001 rejects the Accept from 8000",
                &[RED, PREPARE_RED, BLUE, PREPARE_BLUE, "deliver 8000 8001 Accept 1.8000"],
                "deliver 8001 8000 Reject 1.8000",
            ),
            step(
                "8000 starts round 2, so 8002 is rejected",
                &["timeout 8000; deliver 8000 8001 Prepare 2.8000; deliver 8001 8000 Promise 2.8000"],
                "deliver 8002 8001 Accept 1.8002; deliver 8001 8002 Reject 1.8002",
            ),
            step(
                "8002 starts round 3, so 8000 is rejected",
                &["timeout 8002; deliver 8002 8001 Prepare 3.8002; deliver 8001 8002 Promise 3.8002"],
                "deliver 8000 8001 Accept 2.8000; deliver 8001 8000 Reject 2.8000",
            ),
            step("8000 waits a while, and 8002 finishes", &["drop 8000 8000 Accept 2.8000; settle"], ""),
        ],
        lesson: "This is a livelock: nothing goes wrong, but nothing gets done. So a rejected proposer waits for a \
                 random time, and soon one of them gets through.",
    },
    Scene {
        title: "From one value to a log",
        subject: Subject::Log,
        mistake: None,
        text: "A real service must agree on a sequence of commands: a log, with one run of Paxos per entry. The \
               nodes have elected a leader, and promised its ballot for all future entries.",
        question: "How many round trips does the next entry need?",
        choices: &["One, for Accept", "Two, for Prepare and Accept", "None: the leader decides alone"],
        right: 0,
        steps: &[
            step("Two entries are chosen; 8002 leads", &["write 8002; run 20"], ""),
            step(
                "The leader sends Accept for entry 3",
                &["write 8002"],
                "deliver 8002 8000 log.accept 1.8002; deliver 8002 8001 log.accept 1.8002",
            ),
            step("With its own vote, one response is a majority", &[], "deliver 8001 8002 log.accepted 1.8002"),
            step("Every node applies the same entries in order", &["run 20"], ""),
        ],
        lesson: "This is Multi-Paxos. Prepare runs once per leader, and a single proposer cannot livelock. Synod's \
                 keys, files and locks are built on this log.",
    },
];
