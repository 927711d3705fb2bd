//! The invariants of Paxos instances: agreement, reads and retirement.

use std::collections::{BTreeMap, BTreeSet};

use synod_protocol::Record;
use synod_protocol::host::Host;
use synod_protocol::paxos::fast_ballot::is_fast;
use synod_protocol::types::{Ballot, Instance, Value};

use super::rule;
use crate::check::{Verdict, ensure};
use crate::cluster::coverage::Sometimes;
use crate::cluster::swarm::NARROW_LINK;
use crate::cluster::world::{World, node_id};

#[derive(Default)]
pub(crate) struct Instances {
    /// The chosen value of each instance, retired ones included, and when and in which ballot a node first learned it.
    chosen: BTreeMap<Instance, (Value, u64, Ballot)>,
    /// The prefixes that each node has retired since it last loaded its state.
    retired: BTreeMap<(usize, u64), BTreeSet<Instance>>,
}

impl Instances {
    pub(super) fn chosen(&self) -> Vec<Instance> {
        self.chosen.keys().cloned().collect()
    }

    /// Whether a node has the chosen value of an instance, or its retirement. If the current fast quorum chose the
    /// value, a node outside that quorum need not have it.
    pub(super) fn is_kept(&self, host: &Host, instance: &Instance) -> bool {
        let held = host.paxos().state(instance).and_then(|state| state.decided.or(state.accepted));
        let Some((value, _, ballot)) = self.chosen.get(instance) else { return held.is_none() };
        let members = &host.acceptors().members;
        let is_outside = members.iter().take(members.len() - members.majority()).any(|node| node == host.id());
        held.is_some_and(|(_, held)| held == *value)
            || is_outside && is_of_fixed_quorum(*ballot, host)
            || host.paxos().retired().covering(instance.as_str()).is_some()
    }

    /// Checks a linearizable read that found no value: no node may have learned a value before the read was sent.
    pub(crate) fn check_undecided(&self, instance: &str, sent: u64) -> Verdict {
        let is_possible = self.chosen.get(instance).is_none_or(|(_, learned, _)| *learned >= sent);
        ensure(is_possible, rule::STALE, || format!("{instance} is read as undecided after its value was learned"))
    }
}

fn is_of_fixed_quorum(ballot: Ballot, host: &Host) -> bool {
    is_fast(ballot) && u64::from(ballot.node.number()) == host.cluster().view_number() + 1
}

impl World {
    pub(super) fn observe_instance_record(&mut self, at: usize, record: &Record) -> Verdict {
        let Instances { chosen, retired } = &mut self.oracle.instances;
        let retired = retired.entry((at, self.oracle.nodes[at].loads)).or_default();
        if let Record::Promise { instance, .. } | Record::Accept { instance, .. } | Record::Archive { instance, .. } =
            record
        {
            let is_open = retired.iter().all(|prefix| !instance.as_str().starts_with(prefix.as_str()));
            ensure(is_open, rule::RETIRED, || format!("node {} uses {instance} after retiring it", node_id(at)))?;
        }
        match record {
            Record::Retire { prefix } => _ = retired.insert(prefix.clone()),
            Record::Delete { .. } => self.reach(Sometimes::Retired),
            Record::Decide { instance, ballot, value } | Record::Archive { instance, ballot, value } => {
                let is_first = !chosen.contains_key(instance);
                let (first, ..) = chosen.entry(instance.clone()).or_insert_with(|| (value.clone(), self.now, *ballot));
                ensure(first == value, rule::ONE_VALUE, || {
                    format!("node {} learns a second value of {instance}", node_id(at))
                })?;
                let is_narrow = self.setup.bytes_per_ms == NARROW_LINK && value.as_str().len() >= 1_000_000;
                self.reach_if(is_first, Sometimes::Decided);
                self.reach_if(is_first && is_narrow, Sometimes::DecidedOnNarrowLink);
                self.reach_if(is_first && is_fast(*ballot) && ballot.node.number() > 1, Sometimes::FastAfterChange);
                let is_fixed = self.machines[at].host().is_some_and(|host| is_of_fixed_quorum(*ballot, host));
                self.reach_if(is_first && is_fixed, Sometimes::FixedQuorum);
                // Detect cache evictions. A cache with fewer instances than the node's total proves an eviction only if
                // the node has neither reloaded its state nor retired instances.
                let paxos = self.machines[at].host().filter(|_| self.oracle.nodes[at].loads == 1).map(Host::paxos);
                self.reach_if(
                    paxos.is_some_and(|paxos| {
                        paxos.retired().iter().len() == 0 && paxos.instances().len() < paxos.instance_count()
                    }),
                    Sometimes::Evicted,
                );
            }
            _ => {}
        }
        Ok(())
    }
}
