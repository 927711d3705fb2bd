//! What a node holds, and the ranking by which an operator picks the survivor for a new cluster.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::Host;
use crate::durable::Durable;
use crate::log::state::DurableState as LogState;
use crate::register::Register;
use crate::types::NodeId;

/// The data that a new cluster from one node would have.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Survivor {
    /// Whether the node is an acceptor, and has lost neither instances nor registers. A learner receives neither.
    pub intact_acceptor: bool,
    /// The epoch of the last log entry.
    pub epoch: u64,
    /// The index of that entry.
    pub entry: u64,
    /// The number of Paxos instances with a value.
    pub instances: u64,
    /// The number of quorum registers.
    pub registers: u64,
}

impl Survivor {
    /// Describes [`Survivor::rank`].
    pub const RANKING: &str = "The best survivor is an intact acceptor with instances or registers, or else has the \
                               most instances. Then the round decides, then the entry. 'synod doctor' also passes \
                               over nodes that have diverged or have no log.";

    /// The best survivor has the highest rank. Running acceptors learn each other's decisions even without a majority,
    /// so between them the log decides.
    #[must_use]
    pub const fn rank(&self) -> [u64; 5] {
        let Self { intact_acceptor, epoch, entry, instances, registers } = *self;
        [
            if intact_acceptor && (instances > 0 || registers > 0) { u64::MAX } else { instances },
            epoch,
            entry,
            instances,
            registers,
        ]
    }

    /// What a running node holds.
    #[must_use]
    pub fn running(host: &Host) -> Self {
        Self {
            intact_acceptor: host.decides() && host.recovery().durable().has_acceptor_state(),
            instances: host.paxos().used_instances() as u64,
            registers: host.protocol::<Register>().map_or(0, |register| register.durable().registers.len() as u64),
            ..host.strong().map(|strong| Self::with_log(strong.log().durable())).unwrap_or_default()
        }
    }

    /// What a stopped node holds.
    #[must_use]
    pub fn stopped(node: NodeId, durable: &Durable) -> Self {
        let (recovery, cluster) = (&durable.recovery, &durable.recovery.cluster.cluster);
        let acceptors = cluster.view.as_ref().map(|view| view.acceptors.nodes()).or_else(|| cluster.initial.clone());
        let with_value = durable.instances.values().filter(|state| state.accepted.is_some() || state.decided.is_some());
        Self {
            intact_acceptor: acceptors.is_none_or(|acceptors| acceptors.contains(node))
                && recovery.has_acceptor_state(),
            instances: durable.archive.loaded.count + with_value.count() as u64,
            registers: durable.registered.register.registers.len() as u64,
            ..Self::with_log(&durable.log)
        }
    }

    fn with_log(log: &LogState) -> Self {
        let compacted = || log.snapshot.as_ref().map_or(0, |snapshot| snapshot.state.applied().epoch);
        let epoch = log.entries.get(log.length()).map_or_else(compacted, |last| last.epoch.round);
        Self { epoch, entry: log.length(), ..Self::default() }
    }
}

impl fmt::Display for Survivor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { intact_acceptor, epoch, entry, instances, registers } = self;
        let role = if *intact_acceptor { "an intact acceptor" } else { "not an intact acceptor" };
        write!(f, "has the log up to entry {entry} from round {epoch}, {instances} Paxos instances and ")?;
        write!(f, "{registers} registers, and is {role}")
    }
}
