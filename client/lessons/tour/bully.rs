//! The chapter on the textbook's Bully election.

use super::{Chapter, Scene, Subject, Suggestion, step};

pub(super) static CHAPTER: Chapter = Chapter {
    name: "bully",
    title: "Bully",
    scenes: &SCENES,
    summary: "That is Bully. It has three messages:",
    rules: &[
        ("Election", "A node that has recovered, or cannot reach the coordinator, sends it to all higher IDs."),
        ("OK", "A higher node responds, and starts its own election. The lower one waits."),
        ("I won", "A node that gets no OK is the coordinator, and notifies all lower IDs."),
    ],
    remark: "Synod's default election differs: it needs a majority, prefers the newest log, and lets no returning node take over.",
    next: &[
        Suggestion { text: "Crash a real coordinator", command: "scenario bully-crash", path: "/stage?show=bully" },
        Suggestion {
            text: "Next chapter: the blackboards",
            command: "tutorial blackboard",
            path: "/tour?chapter=blackboard",
        },
    ],
};

static SCENES: [Scene; 3] = [
    Scene {
        title: "A normal election",
        subject: Subject::Election,
        mistake: None,
        text: "The nodes need one leader, the coordinator, to order their posts. It was 8002, which has crashed. 8000 \
               notices first, and starts an election.",
        question: "Which node becomes coordinator?",
        choices: &["8000, which noticed first", "8001, the highest ID that is up", "None, until 8002 returns"],
        right: 1,
        steps: &[
            step("The coordinator has crashed", &["crash 8002"], ""),
            step(
                "8000 sends Election to all higher IDs",
                &["elect 8000"],
                "deliver 8000 8001 textbook.election; deliver 8000 8002 textbook.election",
            ),
            step("8001 responds OK, so 8000 drops out", &[], "all textbook.ok"),
            step("8001 holds its own election, and gets no OK", &[], "all textbook.election"),
            step("After a timeout, 8001 announces: I won", &["await textbook.won"], "all textbook.won"),
        ],
        lesson: "A higher node always pushes a lower one aside: hence the name Bully.",
    },
    Scene {
        title: "The highest node returns",
        subject: Subject::Election,
        mistake: None,
        text: "8001 is the coordinator, and works well. Now 8002 restarts.",
        question: "What does 8002 do?",
        choices: &["It takes over", "It follows 8001", "It requests a vote"],
        right: 0,
        steps: &[
            step("8001 coordinates while 8002 is down", &["crash 8002; run 200"], ""),
            step("8002 recovers, and no ID is higher", &["restart 8002"], ""),
            step("It sends I won to all lower IDs", &["await textbook.won"], "all textbook.won"),
        ],
        lesson: "This election is cheap: one message to each other node. The lowest node starts the most \
                 expensive one, because every node above it holds its own.",
    },
    Scene {
        title: "A partition",
        subject: Subject::Election,
        mistake: None,
        text: "The network cuts the coordinator off. To the other two, that looks exactly like a crash.",
        question: "How many coordinators will there be?",
        choices: &["One", "Two, and both can post", "Two, but only one can post"],
        right: 2,
        steps: &[
            step("8002 is cut off, but still running", &["cut 8002"], ""),
            step("The others elect 8001: each side has a coordinator", &["run 200"], ""),
            step("8002 tries to post blue, but reaches no majority", &["post 8002 blue; run 20"], ""),
            step("8001 posts red: two of three store it", &["post 8001 red; run 20"], ""),
        ],
        lesson: "Bully alone cannot prevent two coordinators. The posts stay safe because each needs a majority, as \
                 in Paxos.",
    },
];
