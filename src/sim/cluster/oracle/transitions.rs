//! Derives coverage, and the occasions for aimed faults, from the changes that the oracle sees.

use std::collections::BTreeSet;

use xxhash_rust::xxh3::xxh3_64;

use super::{Health, View};
use crate::cluster::coverage::Sometimes;
use crate::cluster::swarm::MS;
use crate::cluster::world::{World, index};

impl World {
    pub(super) fn cover_transitions(&mut self, at: usize, before: &View, view: &View) {
        if view.snapshot > before.snapshot {
            self.enter_state(at, Sometimes::Snapshot);
        }
        if let Some(epoch) = view.rank.0.filter(|epoch| before.rank.0 < Some(*epoch) && index(epoch.node) != at) {
            self.depose_before_first_commit(epoch);
        }
        if view.class() == before.class() {
            return;
        }
        let members = self.oracle.members();
        let count =
            |is: fn(&View) -> bool| members.iter().filter(|node| is(&self.oracle.nodes[index(*node)].view)).count();
        let becomes = |is: fn(&View) -> bool| is(view) && !is(before);
        let (leads, recovers) = (|it: &View| it.leads.is_some(), |it: &View| it.health == Health::Recovering);
        let has_gaps = |it: &View| it.health == Health::Gaps;
        let states = [
            (becomes(|it| it.campaigns.is_some()), Sometimes::Campaign),
            (becomes(leads), Sometimes::Elected),
            (becomes(|it| it.leads.is_none()), Sometimes::Deposed),
            (becomes(leads) && count(leads) > 1, Sometimes::TwoLeaders),
            (becomes(leads) && view.is_changing, Sometimes::ElectedWhileChanging),
            (becomes(leads) && count(|it| it.is_fetching) > 0, Sometimes::ElectedWhileFetching),
            (becomes(|it| it.is_changing), Sometimes::Changing),
            (becomes(|it| it.is_in_handoff), Sometimes::Handoff),
            (becomes(recovers), Sometimes::Recovering),
            (becomes(recovers) && count(recovers) > 1, Sometimes::TwoRecovering),
            (
                becomes(recovers) && before.is_member && count(|it| it.is_changing) > 0,
                Sometimes::RecoveringWhileChanging,
            ),
            (becomes(|it| it.has_responses), Sometimes::RecoveryAnswered),
            (becomes(has_gaps) || becomes(|it| it.health == Health::Restoring), Sometimes::Repairing),
            (becomes(has_gaps) && count(has_gaps) >= members.majority(), Sometimes::GapsOnMajority),
            (becomes(|it| it.health == Health::Voting) && before.health != Health::Empty, Sometimes::Readmitted),
            (becomes(|it| it.is_fetching), Sometimes::Fetching),
            (becomes(|it| it.is_fetching && it.campaigns.is_some()), Sometimes::CandidateFetches),
        ];
        states.into_iter().filter(|(is_entered, _)| *is_entered).for_each(|(_, state)| self.enter_state(at, state));
        self.cover_abstract_state();
    }

    pub(super) fn cover_new_members(&mut self) {
        let members = self.oracle.members().clone();
        self.reach(Sometimes::MembersChanged);
        self.reach_if(members.len() == 1, Sometimes::ShrunkToOne);
        self.reach_if(members.iter().all(|node| !self.oracle.initial.contains(node)), Sometimes::AllReplaced);
    }

    pub(super) fn cover_abstract_state(&mut self) {
        let class = |at: usize| self.machines[at].host().map_or(u16::MAX, |_| self.oracle.nodes[at].view.class());
        let classes: BTreeSet<u16> = self.oracle.members().iter().map(index).map(class).collect();
        let state = xxh3_64(&classes.into_iter().flat_map(u16::to_le_bytes).collect::<Vec<_>>());
        if self.now + MS < self.fault_phase_end {
            self.coverage.states.entry(state).or_insert((self.now / MS + 1) as u32);
        }
    }
}
