//! Ends a run with starts on wrong directories, which an operator then corrects in any order.
//!
//! Each member has several directories: the real one, empty ones, old copies, and those of its earlier starts. One
//! member, the *witness*, keeps running on its real directory. A joining node and any learners or removed nodes look
//! on. The oracle follows one directory per node, so it is switched off, and two rules of the guide's chapter `state`
//! are checked instead. First, a start that has not passed its directory check invalidates no other directory. Second,
//! no node recovers from a directory that another responder knows to be rolled back.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::PathBuf;

use synod_protocol::Message;
use synod_protocol::host::{Host, Sender};
use synod_protocol::recovery::message::Message as Recovery;
use synod_protocol::recovery::state::{BootId, Part};
use synod_protocol::recovery::{DirectoryCheck, Identity};
use synod_protocol::types::NodeId;
use synod_server::rpc::client::PEER_TIMEOUT;

use super::clients::Task;
use super::coverage::Sometimes;
use super::disk::Image;
use super::machine::Crash;
use super::oracle::{replicated, rule};
use super::swarm::{MS, SECOND};
use super::world::{Step, Stop, World, index, node_id};
use crate::check::{Verdict, ensure};

/// How long the transport tries to reach a silent member.
const AWAITS_WITNESS: u64 = PEER_TIMEOUT.as_micros() as u64;
/// The number of each member's real directory.
const REAL: usize = 0;

/// The checker of the two rules that the module's documentation states.
pub(super) struct Mistakes {
    witness: NodeId,
    /// The number of responses that a readmission needs.
    needed: usize,
    members: BTreeMap<NodeId, Member>,
    /// The starts whose directory check has not ended.
    unaccepted: Vec<(NodeId, BootId)>,
    /// The starts that the witness knows to be rolled back.
    rolled_back: Vec<(NodeId, BootId)>,
    /// Whether a start on a rolled-back directory has passed its directory check, because the witness was out of its
    /// reach.
    is_unwitnessed: bool,
}

#[derive(Default)]
struct Member {
    /// The number of the directory in use, and of the last one that has passed a directory check.
    directory: usize,
    accepted: usize,
    /// The number of directories besides the real one.
    others: usize,
    /// Whether a directory besides the real one has passed a directory check.
    has_moved: bool,
    /// The directories whose files the node recognises as copies.
    copies: BTreeSet<usize>,
    started: u64,
    /// While the process recovers its log: its incarnation, and the members that have sent their logs to it. A member
    /// that runs on a rolled-back directory is not counted.
    responders: Option<(u64, BTreeSet<NodeId>)>,
}

const fn is_same_start(one: BootId, other: BootId) -> bool {
    one.start == other.start && one.nonce == other.nonce
}

fn has_start(starts: &[(NodeId, BootId)], node: NodeId, boot_id: BootId) -> bool {
    starts.iter().any(|(id, boot)| *id == node && is_same_start(*boot, boot_id))
}

impl Mistakes {
    /// Checks a turn of a node. Returns `false` after a rollback that no witness could detect, because the nodes may
    /// then disagree.
    pub(super) fn observe(&mut self, host: &Host, received: &[(Sender, Message)], now: u64) -> Result<bool, Stop> {
        self.observe_directory_check(host, now)?;
        self.check_responders(host, received)?;
        // No node may save a record of a start that has not passed its directory check. A node that is waiting for its
        // own readmission is exempt, because it discards its records of other nodes before it is readmitted.
        let mut saved = host.recovery().durable().heard.iter();
        let kept = saved.find(|(node, peer)| has_start(&self.unaccepted, **node, peer.life));
        ensure(
            kept.is_none() || host.identity().directory_check == Some(DirectoryCheck::StateLoss),
            rule::HARMLESS_START,
            || format!("node {} has saved {kept:?}", host.id()),
        )?;
        Ok(!self.is_unwitnessed)
    }

    fn observe_directory_check(&mut self, host: &Host, now: u64) -> Verdict {
        let (id, life) = (host.id(), host.identity().life);
        let Some(member) = self.members.get_mut(&id).filter(|_| host.identity().directory_check.is_none()) else {
            return Ok(());
        };
        self.unaccepted.retain(|(node, boot)| *node != id || !is_same_start(*boot, life));
        (member.accepted, member.has_moved) = (member.directory, member.has_moved || member.directory != REAL);
        let is_old_copy = self.rolled_back.contains(&(id, life));
        self.is_unwitnessed |= is_old_copy;
        let is_recognised = member.copies.remove(&member.directory);
        ensure(!is_old_copy || !is_recognised && now - member.started >= AWAITS_WITNESS, rule::NO_OLD_SOURCE, || {
            format!("node {id} votes on an old copy without waiting for node {}", self.witness)
        })
    }

    /// Checks that a node which has the witness's response does not count the response of a rolled-back member.
    fn check_responders(&mut self, host: &Host, received: &[(Sender, Message)]) -> Verdict {
        let Some(member) = self.members.get_mut(&host.id()) else { return Ok(()) };
        let incarnation = host.identity().life.incarnation;
        let earlier = member.responders.take().filter(|(earlier, _)| *earlier == incarnation);
        let mut responders = earlier.map(|(_, responders)| responders).unwrap_or_default();
        let has_witness = responders.contains(&self.witness);
        for (sender, message) in received {
            if let (Some(identity), Message::Recovery(Recovery::Told(response))) = (&sender.identity, message)
                && (response.part, response.incarnation, response.is_directory_check) == (Part::Log, incarnation, false)
                && response.page.is_some()
                && identity.directory_check.is_none()
                && !self.rolled_back.contains(&(sender.from, identity.life))
            {
                responders.insert(sender.from);
            }
        }
        if host.recovery().is_lost(Part::Log) {
            member.responders = Some((incarnation, responders));
            return Ok(());
        }
        ensure(!has_witness || responders.len() >= self.needed, rule::NO_OLD_SOURCE, || {
            format!("node {} is readmitted by {responders:?} and old copies", host.id())
        })
    }
}

impl World {
    pub(super) fn play_wrong_directories(&mut self) -> Step {
        let members = self.dice.shuffled(self.oracle.members().iter().map(index).collect());
        let (witness, others, patience) = (members[0], &members[1..], self.patience());
        let Some(copies) = self.make_old_copies(witness, others)? else { return Ok(()) };
        let committed = self.oracle.committed();
        let before: Vec<u64> = others.iter().map(|at| self.oracle.nodes[*at].view.incarnation).collect();
        self.replace_oracle()?;
        self.mistakes = Some(Mistakes {
            witness: node_id(witness),
            needed: self.oracle.members().blocking(),
            members: others.iter().map(|at| (node_id(*at), Member::default())).collect(),
            unaccepted: Vec::new(),
            rolled_back: Vec::new(),
            is_unwitnessed: false,
        });
        if self.machines[witness].process.is_none() {
            others.iter().try_for_each(|at| self.crash(*at, Crash::Process))?;
            self.start(witness)?;
        }
        self.make_mistakes(witness, others, &copies)?;
        self.network.filters.clear();
        self.correct_mistakes(witness, others)?;

        let serves = |host: &Host| {
            let (replica, applied) = (replicated(host), replicated(host).services().applied());
            let is_led = replica.leader().is_some_and(|(_, epoch)| epoch.round == applied.epoch);
            host.has_state() && host.identity().directory_check.is_none() && is_led && applied.counter >= committed
        };
        let is_unwitnessed = |world: &Self| world.mistakes.as_ref().is_some_and(|it| it.is_unwitnessed);
        let failing = |world: &Self| members.iter().copied().find(|at| !world.machines[*at].host().is_some_and(serves));
        self.run_until_true(patience, |world| is_unwitnessed(world) || failing(world).is_none())?;
        if is_unwitnessed(self) {
            return Err(Stop::Undetectable(Sometimes::UnwitnessedRollback));
        }
        let host = failing(self).and_then(|at| self.machines[at].host());
        ensure(host.is_none(), rule::HARMLESS_START, || {
            format!("after the corrections: {:?}", host.map(|it| (it.id(), it.identity(), it.recovery_status())))
        })?;
        for (&at, before) in others.iter().zip(before) {
            let is_kept = self.machines[at].host().is_some_and(|host| host.identity().life.incarnation == before);
            ensure(is_kept || self.member(at).has_moved, rule::HARMLESS_START, || {
                format!("the real directory of node {} was invalidated", node_id(at))
            })?;
        }
        self.reach(Sometimes::DirectoriesCorrected);
        Ok(())
    }

    /// Copies the directories of `others`, and lets the witness see their next starts. The witness may then be stopped,
    /// to miss some writes. `None` if the members are changing or still recovering.
    fn make_old_copies(&mut self, witness: usize, others: &[usize]) -> Result<Option<Vec<Image>>, Stop> {
        let (patience, mut copies) = (self.patience(), Vec::new());
        // A node that still recovers any part from an earlier loss takes a new incarnation at each start.
        let is_whole = |host: &Host| Part::ALL.iter().all(|part| !host.recovery().is_lost(*part));
        let are_whole = |world: &Self| others.iter().all(|at| world.machines[*at].host().is_some_and(is_whole));
        if !self.run_until_true(patience, are_whole)? {
            return Ok(None);
        }
        self.serves(others, others.len(), &[Task::ProbePut, Task::Get], patience)?;
        for &at in others {
            self.crash(at, Crash::Process)?;
            copies.push(Image::of(&self.machines[at].dir)?);
            self.start(at)?;
        }
        let is_seen = |world: &Self, at: &usize| {
            let seen = world.machines[witness].host().and_then(|it| it.recovery().durable().heard.get(&node_id(*at)));
            seen.map(|peer| peer.life) == world.machines[*at].host().map(|host| host.identity().life)
        };
        let are_seen = self.run_until_true(patience, |world| others.iter().all(|at| is_seen(world, at)))?;
        ensure(are_seen, rule::LIVE, || format!("node {} does not hear all members", node_id(witness)))?;
        if !self.is_settled() || self.memberships(&self.in_use()).iter().any(|now| now != self.oracle.members()) {
            return Ok(None);
        }
        if others.len() > 1 && self.dice.one_in(2) {
            self.crash(witness, Crash::Process)?;
        }
        self.serves(others, 1, &[Task::ProbePut, Task::ProbePut], patience)?;
        Ok(Some(copies))
    }

    fn make_mistakes(&mut self, witness: usize, others: &[usize], copies: &[Image]) -> Step {
        if self.dice.one_in(4) {
            self.revert_together(witness, others, copies)?;
        } else if self.dice.one_in(3) {
            let mut unreachable = self.dice.shuffled(others.to_vec());
            unreachable.truncate(self.dice.index(others.len()) + 1);
            self.disconnect(witness, &unreachable, 1000 * SECOND);
        }
        for _ in 0..self.dice.between(2, 12) {
            let (at, copy) = self.dice.choose(&others.iter().copied().zip(copies).collect::<Vec<_>>()).expect("a peer");
            match self.dice.between(0, 7) {
                0 => self.crash(at, Crash::Process)?,
                1 => self.start_bystander()?,
                2 => {
                    let count = self.member(at).others + 1;
                    let directory = self.dice.index(count);
                    self.start_on(at, witness, directory)?;
                }
                kind => {
                    let directory = self.add_directory(at, (kind > 4).then_some(copy), kind == 7)?;
                    self.start_on(at, witness, directory)?;
                }
            }
            self.pause()?;
        }
        Ok(())
    }

    /// Restarts all other members on their old copies, while the witness is silent for longer than the transport waits.
    /// The first of them never hears from the witness.
    fn revert_together(&mut self, witness: usize, others: &[usize], copies: &[Image]) -> Step {
        let (silence, is_recognised) = (3 * AWAITS_WITNESS, self.dice.one_in(2));
        self.disconnect(witness, &others[..1], 1000 * SECOND);
        self.disconnect(witness, &others[1..], silence);
        others.iter().try_for_each(|at| self.crash(*at, Crash::Process))?;
        for (&at, copy) in others.iter().zip(copies) {
            let directory = self.add_directory(at, Some(copy), is_recognised)?;
            self.start_on(at, witness, directory)?;
        }
        self.run_until(self.now + silence)
    }

    /// Gives a member another directory, which is empty or an old copy, and returns its number.
    fn add_directory(&mut self, at: usize, copy: Option<&Image>, is_recognised: bool) -> Result<usize, Stop> {
        self.member(at).others += 1;
        let directory = self.member(at).others;
        let parked = self.parked(at, directory);
        copy.map_or_else(|| fs::create_dir(&parked), |copy| copy.write_to(&parked))?;
        self.member(at).copies.extend(is_recognised.then_some(directory));
        Ok(directory)
    }

    /// Restarts the members on their real directories. If too few real directories are still valid to readmit the other
    /// members, each member stays on the directory on which it was readmitted.
    fn correct_mistakes(&mut self, witness: usize, others: &[usize]) -> Step {
        for at in self.dice.shuffled(others.to_vec()) {
            let unmoved = 1 + others.iter().filter(|at| !self.member(**at).has_moved).count();
            let directory = if unmoved >= self.oracle.members().blocking() { REAL } else { self.member(at).accepted };
            if self.member(at).directory != directory || self.machines[at].process.is_none() {
                self.start_on(at, witness, directory)?;
                self.pause()?;
            }
        }
        Ok(())
    }

    fn start_bystander(&mut self) -> Step {
        let Some(at) = self.machines.iter().position(|machine| !machine.dir.exists()) else { return Ok(()) };
        let machine = &mut self.machines[at];
        (machine.contacts, machine.joins, machine.is_in_use) = (self.oracle.members().iter().collect(), true, true);
        self.start(at)
    }

    /// Restarts a member on one of its directories.
    fn start_on(&mut self, at: usize, witness: usize, directory: usize) -> Step {
        self.crash(at, Crash::Process)?;
        self.log(|_| format!("node {} gets its directory {directory}", node_id(at)));
        let (former, now) = (self.member(at).directory, self.now);
        fs::rename(&self.machines[at].dir, self.parked(at, former))?;
        fs::rename(self.parked(at, directory), &self.machines[at].dir)?;
        let member = self.member(at);
        (member.directory, member.started, member.responders) = (directory, now, None);
        let (contacts, joins) = (self.oracle.members().iter().collect(), self.dice.one_in(4));
        let machine = &mut self.machines[at];
        (machine.contacts, machine.joins, machine.is_new) = (contacts, joins, false);
        self.start(at)?;
        if self.member(at).copies.contains(&directory) {
            self.machines[at].process.iter_mut().for_each(|process| process.node.on_copied_directory());
        }
        let (Some(host), Some(witness), Some(mistakes)) =
            (self.machines[at].host(), self.machines[witness].host(), &mut self.mistakes)
        else {
            return Ok(());
        };
        let life = host.identity().life;
        mistakes.unaccepted.push((host.id(), life));
        if host.has_state() && !witness.recovery().counts(host.id(), &Identity { life, ..Identity::default() }) {
            mistakes.rolled_back.push((host.id(), life));
        }
        Ok(())
    }

    fn pause(&mut self) -> Step {
        // Some pauses outlast the transport's patience with the witness.
        let least = if self.dice.one_in(4) { AWAITS_WITNESS } else { 0 };
        let delay = least + self.dice.scaled(MS, SECOND + 10 * self.setup.round());
        self.run_until(self.now + delay)
    }

    fn member(&mut self, at: usize) -> &mut Member {
        self.mistakes.as_mut().and_then(|it| it.members.get_mut(&node_id(at))).expect("a member besides the witness")
    }

    /// Where a member's directory lies while it is not in use.
    fn parked(&self, at: usize, directory: usize) -> PathBuf {
        self.root.path().join(format!("{}-{directory}", node_id(at)))
    }
}
