//! The teaching topics other than Basic Paxos: the node state shown for each, and the trace of a scenario.
//!
//! A scenario's trace has the messages of its topic, and two further kinds of event: each change of a [`NodeState`], and the
//! scenario's [`Caption`]s. The page's steps, the shell's output, `diagram` and `explain` all derive from it.

mod caption;
mod focus;
mod lock;
mod recorder;
mod replay;
mod state;

use serde::{Deserialize, Serialize};

pub use self::caption::{Caption, Setting};
pub use self::focus::{focus, focus_on};
pub use self::recorder::{Change, Recorder, interleave};
pub use self::replay::{Moment, election_messages, explain, moments, narrate};
pub use self::state::{Entry, Line, Lock, NodeState, ObjectNames, Objects, Post, Progress, Role};

/// The name of the file, the register and the lock that the scenarios use. No user has it by chance.
pub const NAME: &str = "synod.stage";

/// A teaching topic, which is one view of the stage page.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Topic {
    /// The Bully election.
    Bully,
    /// The strongly consistent blackboard.
    Board,
    /// The eventually consistent blackboard.
    Eventual,
    /// Log replication.
    Log,
    /// Quorum registers.
    Quorum,
    /// Mutual exclusion.
    Mutex,
}

impl Topic {
    /// All topics.
    pub const ALL: [Self; 6] = [Self::Bully, Self::Board, Self::Eventual, Self::Log, Self::Quorum, Self::Mutex];

    /// The topic's name in URLs and in scenario names.
    #[must_use]
    pub const fn name(self) -> &'static str {
        self.texts().0
    }

    /// The title for a page.
    #[must_use]
    pub const fn title(self) -> &'static str {
        self.texts().1
    }

    /// A one-sentence summary of the topic's idea.
    #[must_use]
    pub const fn purpose(self) -> &'static str {
        self.texts().2
    }

    const fn texts(self) -> (&'static str, &'static str, &'static str) {
        match self {
            Self::Bully => ("bully", "Bully", "The nodes elect one coordinator, and replace it when it fails."),
            Self::Board => ("board", "Strong board", "A leader orders the posts, so all blackboards show one order."),
            Self::Eventual => {
                ("eventual", "Eventual board", "Each node posts at once; the blackboards converge later.")
            }
            Self::Log => ("log", "Log and files", "All nodes apply one log, so their files are identical."),
            Self::Quorum => ("quorum", "Quorums", "A read sees the last write if their sets of nodes overlap."),
            Self::Mutex => ("mutex", "Mutual exclusion", "One client holds the lock; the others wait in a queue."),
        }
    }
}
