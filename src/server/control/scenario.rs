//! Scenarios: scripted demonstrations of the topics other than Basic Paxos, played on the real nodes of a lab.
//!
//! A scenario acts as the clients and as the network. It waits for the nodes after each action, and its captions report what it
//! then observes. The result is a trace; see [`synod_lab::topics`].
//!
//! Every run has the same steps. The nodes' election timeouts are held, gates order the messages that would race, and each
//! part of a script selects the kinds of message that it shows.

mod boards;
mod bully;
mod lab;
mod log;
mod mutex;
mod quorum;
mod run;

use std::sync::atomic::AtomicBool;

use synod_lab::topics::Topic;
use synod_lab::trace::Trace;
use synod_protocol::types::NodeId;

use self::run::Run;
use super::{Error, Nodes};
pub use crate::rpc::topics::LastScenario;

type Script = fn(&mut Run<'_>) -> Result<(), Error>;

/// A scripted run of a lab.
#[derive(Debug)]
pub struct Scenario {
    /// The topic that it shows.
    pub topic: Topic,
    /// The name by which a user selects it.
    pub name: &'static str,
    /// Its title.
    pub title: &'static str,
    script: Script,
}

impl PartialEq for Scenario {
    fn eq(&self, other: &Self) -> bool {
        self.name == other.name
    }
}

const fn scenario(topic: Topic, name: &'static str, title: &'static str, script: Script) -> Scenario {
    Scenario { topic, name, title, script }
}

/// All scenarios.
pub static SCENARIOS: [Scenario; 16] = [
    scenario(Topic::Bully, "bully-crash", "The coordinator crashes", bully::crash),
    scenario(Topic::Bully, "bully-return", "The coordinator returns", bully::comeback),
    scenario(Topic::Bully, "bully-partition", "A partition", bully::partition),
    scenario(Topic::Board, "board-concurrent", "Concurrent posts", boards::replicated_concurrent),
    scenario(Topic::Board, "board-conflict", "Modify against delete", boards::replicated_conflict),
    scenario(Topic::Board, "board-partition", "Partition and heal", boards::replicated_partition),
    scenario(Topic::Eventual, "eventual-concurrent", "Concurrent posts", boards::eventual_concurrent),
    scenario(Topic::Eventual, "eventual-conflict", "Modify against delete", boards::eventual_conflict),
    scenario(Topic::Eventual, "eventual-partition", "Partition and heal", boards::eventual_partition),
    scenario(Topic::Log, "log-append", "Append through a follower", log::append),
    scenario(Topic::Log, "log-failover", "The leader fails mid-write", log::failover),
    scenario(Topic::Log, "log-catch-up", "A follower catches up", log::catch_up),
    scenario(Topic::Quorum, "quorum-overlap", "R + W > N: a fresh read", quorum::overlap),
    scenario(Topic::Quorum, "quorum-stale", "R + W ≤ N: a stale read", quorum::stale),
    scenario(Topic::Mutex, "mutex-queue", "Request, grant, release", mutex::queue),
    scenario(Topic::Mutex, "mutex-crash", "The holder crashes", mutex::crash),
];

/// A finished scenario.
#[derive(Debug)]
pub struct Played {
    /// The events of the run.
    pub trace: Trace,
    /// The lasting changes to the lab, one sentence each.
    pub notices: Vec<String>,
    /// The responses to the clients of a quorum scenario: `written`, a timestamp, and `read`, a value.
    pub results: serde_json::Value,
}

impl Scenario {
    /// The scenario with this name.
    #[must_use]
    pub fn named(name: &str) -> Option<&'static Self> {
        SCENARIOS.iter().find(|scenario| scenario.name.eq_ignore_ascii_case(name))
    }

    /// Plays the scenario, and publishes its trace to the stage page of every node. First clears all faults and starts
    /// the nodes that are down. Never crashes `page_node`.
    ///
    /// # Errors
    /// The nodes are not a lab or are too few, they do not reach an expected state, or `interrupted` is set.
    pub fn play(
        &self,
        nodes: &impl Nodes,
        page_node: Option<NodeId>,
        interrupted: &AtomicBool,
    ) -> Result<Played, Error> {
        let mut run = Run::new(nodes, self.topic, page_node, interrupted)?;
        let result = (self.script)(&mut run);
        let cleaned = run.clean_up();
        result.and(cleaned)?;
        Ok(run.publish())
    }
}
