//! The chapter on the two blackboards.

use super::{Chapter, Scene, Subject, Suggestion, step};

pub(super) static CHAPTER: Chapter = Chapter {
    name: "blackboard",
    title: "Blackboards",
    scenes: &SCENES,
    summary: "There are two ways to replicate a blackboard:",
    rules: &[
        ("Strong", "The leader orders each change, and a majority stores it before anyone sees it."),
        ("Eventual", "Any node takes a change at once, and fixed rules merge the copies later."),
    ],
    remark: "In a partition, the strong board stays consistent, and the eventual board stays available.",
    next: &[
        Suggestion { text: "Post on real servers", command: "scenario board-concurrent", path: "/stage?show=board" },
        Suggestion {
            text: "Split the eventual board",
            command: "scenario eventual-partition",
            path: "/stage?show=eventual",
        },
    ],
};

static SCENES: [Scene; 6] = [
    Scene {
        title: "A post on the strong board",
        subject: Subject::StrongBoard,
        mistake: None,
        text: "A blackboard is a list of posts, and every node has a copy. On the strong board, all changes go \
               through the leader, 8002.",
        question: "A client posts red at 8000. When does it appear?",
        choices: &["At once", "When a majority has stored it", "When every node has stored it"],
        right: 1,
        steps: &[
            step("Three empty boards; 8002 leads", &[], ""),
            step("8000 forwards the post to the leader", &["post 8000 red"], "all log.forward"),
            step("The leader sends it to the others as a log entry", &[], "all log.accept"),
            step("Two of three have stored it: the post appears", &[], "deliver 8001 8002 log.accepted 1.8002"),
            step("The others learn of the commit, and show it too", &["run 20"], ""),
        ],
        lesson: "The client waits for a majority. In return, every later read sees its post.",
    },
    Scene {
        title: "Two posts at once",
        subject: Subject::StrongBoard,
        mistake: None,
        text: "One client posts red at 8000. A moment later, another posts blue at 8001.",
        question: "What decides their order on the boards?",
        choices: &["The clients' clocks", "Each node puts its own first", "Their arrival at the leader"],
        right: 2,
        steps: &[
            step("Red is slow on its way to the leader", &["post 8000 red; delay 8000 8002 log.forward"], ""),
            step("Blue reaches the leader first", &["post 8001 blue"], "deliver 8001 8002 log.forward"),
            step("Red arrives second", &[], "all log.forward"),
            step("Every board shows blue, then red", &["run 20"], ""),
        ],
        lesson: "One leader makes one order. Modifications and deletions take their turn in the same way.",
    },
    Scene {
        title: "The strong board in a partition",
        subject: Subject::StrongBoard,
        mistake: None,
        text: "The network has cut 8000 off. Clients post red at 8000, and blue at 8001.",
        question: "Which posts succeed?",
        choices: &["Only blue", "Both", "Neither"],
        right: 0,
        steps: &[
            step("8000 is cut off", &["cut 8000"], ""),
            step("Only blue reaches the leader", &["post 8000 red; post 8001 blue"], "all log.forward"),
            step("The majority posts blue; the client of 8000 waits", &["run 20"], ""),
            step("The network heals, and 8000 catches up", &["heal; run 100"], ""),
        ],
        lesson: "The copies never contradict each other. The price: a minority cannot post.",
    },
    Scene {
        title: "A post on the eventual board",
        subject: Subject::EventualBoard,
        mistake: None,
        text: "The eventual board has no leader. A node stamps each post with clock.node. Its logical clock is \
               one above the highest that it has seen.",
        question: "A client posts red at 8000. When does it appear there?",
        choices: &["At once", "When a majority has stored it", "When every node has stored it"],
        right: 0,
        steps: &[
            step("Three empty boards, and no leader", &[], ""),
            step("8000 stores the post, and responds at once", &["post 8000 red"], ""),
            step("Then it sends the update to the others", &[], "all eventual.spread"),
        ],
        lesson: "The client waits for no other node. But for a moment, readers elsewhere miss its post.",
    },
    Scene {
        title: "The eventual board in a partition",
        subject: Subject::EventualBoard,
        mistake: None,
        text: "Again 8000 is cut off. A client posts blue at 8002. Later, another posts red at 8000.",
        question: "What do the boards show after the network heals?",
        choices: &["Only blue", "Both posts, in the same order everywhere", "Both posts, in order of arrival"],
        right: 1,
        steps: &[
            step("8000 is cut off", &["cut 8000"], ""),
            step("Blue reaches one side", &["post 8002 blue"], "all eventual.spread"),
            step("8000 posts red alone: the boards differ", &["post 8000 red"], ""),
            step("The network heals, and the nodes exchange missing posts", &["heal; run 300"], ""),
        ],
        lesson: "Every node sorts by clock, then by node, so the copies converge. Red is first, although it was \
                 posted later.",
    },
    Scene {
        title: "Modify against delete",
        subject: Subject::EventualBoard,
        mistake: None,
        text: "On the eventual board, 8000 deletes a post. At the same moment, 8002 changes it to blue.",
        question: "What remains?",
        choices: &["Blue, on every board", "It depends on the order of arrival", "Nothing, because the deletion wins"],
        right: 2,
        steps: &[
            step("Every board shows red", &["post 8000 red; settle"], ""),
            step("Two changes, and three different boards", &["delete 8000; edit 8002 blue"], ""),
            step(
                "8001 takes blue; 8000 keeps the post deleted",
                &[],
                "deliver 8002 8000 eventual.spread 2.8002; deliver 8002 8001 eventual.spread 2.8002",
            ),
            step("The deletion arrives, and wins everywhere", &[], "all eventual.spread"),
        ],
        lesson: "A deletion leaves a marker, a tombstone, which beats every modification. Between two \
                 modifications, the higher stamp wins.",
    },
];
