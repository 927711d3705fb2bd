//! Ends a run with the loss of a majority and a forced recovery.
//!
//! A forced recovery may lose acknowledged writes, so the oracle is switched off. Three invariants are still checked:
//! nodes with the same cluster ID have the same log, entries committed by a survivor are kept, and the cluster makes
//! progress again.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use synod_protocol::cluster::ClusterId;
use synod_protocol::host::{Host, Problem};
use synod_store::sqlite::Sqlite;
use synod_store::{Store as _, recover};

use super::clients::Task;
use super::coverage::Sometimes;
use super::machine::Crash;

use super::oracle::{replicated, rule};
use super::swarm::{FaultMix, MS, SECOND};
use super::world::{Step, World, index, node_id};
use crate::check::{Verdict, ensure};

/// The hashes of the committed entries, by cluster ID and log index.
#[derive(Default)]
pub(super) struct Histories(BTreeMap<(u64, u64), u64>);

impl Histories {
    pub(super) fn observe(&mut self, host: &Host) -> Verdict {
        let (Some(id), log) = (host.cluster().id, replicated(host).log().durable()) else { return Ok(()) };
        for slot in (log.entries.base()..=log.committed).rev() {
            let hash = log.entries.hash_at(slot).unwrap_or_default();
            if let Some(known) = self.0.insert((id.random, slot), hash) {
                return ensure(known == hash, rule::FORCED, || {
                    format!("node {} forks {id} at entry {slot}", host.id())
                });
            }
        }
        Ok(())
    }
}

impl World {
    /// Whether all members are intact and agree on the members.
    pub(super) fn is_settled(&self) -> bool {
        let members = self.oracle.members();
        let is_settled = |at: usize| {
            let agrees = |host: &Host| {
                host.cluster().id.is_some()
                    && replicated(host).log().members() == members
                    && *host.acceptors() == members.clone().into()
            };
            self.oracle.nodes[at].is_intact() && self.machines[at].host().is_some_and(agrees)
        };
        self.oracle.is_established() && members.len() > 1 && members.iter().map(index).all(is_settled)
    }

    pub(super) fn play_forced_recovery(&mut self) -> Step {
        let members = self.dice.shuffled(self.oracle.members().iter().map(index).collect());
        let (survivors, lost) = members.split_at((members.len() - self.oracle.members().majority()).max(1));
        let Some(host) = self.machines[survivors[0]].host() else { return Ok(()) };
        let (former, committed) = (host.cluster().id, replicated(host).applied());
        // Stop the survivors first, so that they miss some writes.
        survivors.iter().try_for_each(|at| self.crash(*at, Crash::Process))?;
        (0..5).for_each(|_| _ = self.probe(lost[0], &[Task::ProbePut]));
        self.run_until(self.now + SECOND + 10 * self.setup.round())?;
        if self.memberships(&self.in_use()).iter().any(|now| now.len() != members.len()) {
            return Ok(());
        }
        let patience = self.patience();
        self.lose_majority(&members, lost)?;

        let is_new_cluster = self.dice.one_in(2);
        self.log(|_| format!("forced recovery; new cluster on node {}: {is_new_cluster}", node_id(survivors[0])));
        let forced = if is_new_cluster { &survivors[..1] } else { lost };
        for &at in forced {
            self.crash(at, Crash::Process)?;
            self.run_forced_recovery(at, is_new_cluster).map_err(io::Error::other)?;
        }
        // The empty nodes may get a head start, and any node may crash.
        let order = if is_new_cluster { forced.to_vec() } else { self.dice.shuffled(members.clone()) };
        for at in order.iter().copied().chain(self.dice.choose(&order)) {
            self.crash(at, Crash::Process)?;
            self.start(at)?;
            let delay = self.dice.scaled(MS, 2 * SECOND);
            self.run_until(self.now + delay)?;
        }
        // In a two-member cluster the survivor can readmit the wiped node without data loss, so the cluster ID need not
        // change.
        let former = former.filter(|_| is_new_cluster || members.len() > 2);
        self.require_recovery(&order, former, committed, patience)
    }

    /// Dismisses the clients, and replaces the oracle with a single check: nodes with the same cluster ID must have the
    /// same committed entries.
    pub(super) fn replace_oracle(&mut self) -> Step {
        self.check_history()?;
        self.clients.reset_for_new_cluster();
        let mut histories = Histories::default();
        self.machines.iter().filter_map(|machine| machine.host()).try_for_each(|host| histories.observe(host))?;
        (self.histories, self.faults) = (Some(histories), FaultMix::default());
        Ok(())
    }

    fn lose_majority(&mut self, members: &[usize], lost: &[usize]) -> Step {
        self.replace_oracle()?;
        self.in_use().into_iter().try_for_each(|at| self.crash(at, Crash::Process))?;

        for &at in lost {
            self.wipe(at)?;
            let machine = &mut self.machines[at];
            (machine.contacts, machine.joins) = (members.iter().copied().map(node_id).collect(), true);
            self.start(at)?;
        }
        Ok(())
    }

    /// Runs `synod recover --yes`.
    fn run_forced_recovery(&mut self, at: usize, is_new_cluster: bool) -> Result<(), recover::RecoverError> {
        let (machine, random) = (&self.machines[at], self.dice.any());
        if is_new_cluster {
            return recover::new_cluster(&machine.dir, machine.seal_dir.as_deref(), None, random).map(drop);
        }
        let mut store = Sqlite::open_with(&machine.dir, machine.id, machine.seal_dir.as_deref())?;
        let records = store.load()?.give_up("", random).records;
        Ok(store.write(&records, "", true)?)
    }

    /// Runs `members update` once for each member for which a node advises it. Old data names the real addresses at
    /// which its nodes ran.
    fn update_stale_addresses(&mut self, members: &[usize], updated: &mut BTreeSet<usize>) {
        let problems = members.iter().filter_map(|at| self.machines[*at].host()).flat_map(Host::problems);
        let stale = problems.filter(|it| it.name == Problem::STALE_ADDRESS).flat_map(|it| it.peers).map(index);
        for at in Vec::from_iter(stale.filter(|at| updated.insert(*at))) {
            self.probe(members[0], &[Task::UpdateAddress(at)]);
        }
    }

    fn require_recovery(
        &mut self,
        members: &[usize],
        former: Option<ClusterId>,
        committed: u64,
        patience: u64,
    ) -> Step {
        let works = |host: &Host| {
            let applied = replicated(host).services().applied();
            host.has_state()
                && host.recovery().durable().forgotten.is_empty()
                && replicated(host).leader().is_some_and(|(_, epoch)| epoch.round == applied.epoch)
                && applied.counter > committed
                && host.cluster().id != former
                && host.problems().is_empty()
        };
        let failing = |world: &Self| members.iter().find(|at| !world.machines[**at].host().is_some_and(works));
        let (deadline, mut updated) = (self.now + patience, BTreeSet::new());
        while failing(self).is_some() && self.now < deadline {
            if self.has_old_data {
                self.update_stale_addresses(members, &mut updated);
            }
            self.run_until(self.now + 100 * MS)?;
        }
        self.reach(Sometimes::Forced);
        let host = failing(self).and_then(|at| self.machines[*at].host());
        Ok(ensure(host.is_none(), rule::FORCED, || {
            let state = host.map(|it| (it.id(), it.cluster(), it.recovery_status(), it.problems()));
            let log = host.map(replicated).map(|it| (it.leader(), it.services().applied()));
            format!("{state:?}, with the log {log:?}, after entry {committed} of {former:?}")
        })?)
    }
}
