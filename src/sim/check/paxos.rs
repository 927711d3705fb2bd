//! The clients and invariants of single-decree Paxos.
//!
//! Each generation and instance is checked separately. [`rule`] names the invariants.

mod instance;

use std::collections::{BTreeMap, BTreeSet};

use rand::RngExt;
use rand_pcg::Pcg64Mcg;
use synod_protocol::ask::{ClientRequest, ClientResult};
use synod_protocol::durable::{Durable, InstanceState};
use synod_protocol::host::{Host, Sender};
use synod_protocol::paxos::fast_ballot::is_fast;
use synod_protocol::paxos::{Message, Outcome, Proposal};
use synod_protocol::quorum::Members;
use synod_protocol::recovery::state::{Part, Record as Memories};
use synod_protocol::types::{Ballot, Instance, NodeId, RequestId, Value};
use synod_protocol::{Effect, Event, Message as HostMessage, Record};

use self::instance::{Held, InstanceRecord};
use super::{Call, NodeIdentity, Subject, Verdict, ensure, shown};
use crate::disk::DiskFaultEffects;
use crate::manual::Request;
use crate::report::Tally;

/// The names of the invariants.
mod rule {
    rules! {
        PROMISE_FALLS = "a promise never decreases, even across restarts";
        GENERATION_FALLS = "a generation never decreases";
        KEPT = "synced state survives a crash";
        ACCEPTED_PROMISED = "the accepted ballot never exceeds the promised ballot";
        ARCHIVED = "a Promise reports an archived value";
        ONE_VALUE = "a ballot has one value";
        ONE_OWNER = "a ballot has one owner";
        ONE_USE = "a ballot is never used twice";
        MAJORITY = "an Accept is sent only after a majority of distinct members promised its ballot";
        ADOPT = "an Accept carries the value of the highest ballot accepted among its promises";
        PROPOSED = "only a proposed value is chosen";
        ONE_CHOSEN = "at most one value is chosen, and it never changes";
        COMMITTED = "a learned value was accepted by a majority in one ballot";
        SAVED_FIRST = "promises and acceptances are durable before they are sent";
        ANSWER = "a client gets one response, which matches the actual outcome";
    }
}

/// Limits the instances of a run, so that no node reaches its instance limit.
const MAX_TURNS: u64 = 20;

/// The fast ballot of all acceptors, which is constant because the membership never changes in these runs.
const FAST_BALLOT: Ballot = Ballot { round: 0, node: NodeId::GUEST };

type InstanceKey = (u64, Instance);

/// The state of all instances in one simulation.
#[derive(Debug, Clone)]
pub(crate) struct Paxos {
    members: Members,
    /// Proposals per thousand ticks. Clients use `width` instances at a time, and move to new ones after `turn`
    /// proposals. A width of one gives long conflicts, and a width of four gives many short ones.
    call_rate: u32,
    width: u64,
    turn: u64,
    client_calls: u64,
    instance_records: BTreeMap<InstanceKey, InstanceRecord>,
    /// Each node's promises and acceptances in a generation, by instance.
    nodes: BTreeMap<(NodeId, u64), BTreeMap<Instance, Held>>,
    /// The waiting clients, each with its node.
    requests: BTreeMap<RequestId, (NodeId, InstanceKey, Value)>,
    next_request: u64,
    /// The instance that the healed nodes must decide to show liveness.
    goal: Instance,
    goals: u32,
    goal_request: Option<RequestId>,
    /// The generation that each node's disk has durably reached.
    generations: BTreeMap<NodeId, u64>,
    /// Nodes whose disk was rolled back and that have not noticed yet: the others ignore their messages.
    unaware: BTreeSet<NodeId>,
    tally: Tally,
    steps: u64,
}

impl Paxos {
    pub(crate) fn new(members: Members, rng: &mut Pcg64Mcg) -> Self {
        Self {
            members,
            call_rate: rng.random_range(20..=400),
            width: rng.random_range(1..=4),
            turn: rng.random_range(4..=40),
            client_calls: 0,
            instance_records: BTreeMap::new(),
            nodes: BTreeMap::new(),
            requests: BTreeMap::new(),
            next_request: 0,
            goal: Instance::default(),
            goals: 0,
            goal_request: None,
            generations: BTreeMap::new(),
            unaware: BTreeSet::new(),
            tally: Tally::default(),
            steps: 0,
        }
    }

    fn instance_record(&mut self, generation: u64, instance: &Instance) -> &mut InstanceRecord {
        self.instance_records.entry((generation, instance.clone())).or_default()
    }

    fn held(&mut self, node: NodeId, generation: u64, instance: &Instance) -> &mut Held {
        self.nodes.entry((node, generation)).or_default().entry(instance.clone()).or_default()
    }

    fn request(&mut self) -> RequestId {
        self.next_request += 1;
        RequestId(self.next_request)
    }

    /// Checks that a value that a node has learned or reports is chosen.
    fn check_chosen(&mut self, node: NodeId, generation: u64, instance: &Instance, value: &Value) -> Verdict {
        let record = self.instance_records.entry((generation, instance.clone())).or_default();
        if record.chosen.is_none() {
            record.choose_from_report(value, &self.members)?;
        }
        let chosen = &record.chosen;
        ensure(chosen.as_ref() == Some(value), rule::COMMITTED, || {
            format!("{instance}: {node} has learned {value}, but {} is chosen", shown(chosen.as_ref()))
        })
    }

    /// A node starts a ballot.
    fn on_ballot(&mut self, who: NodeIdentity, host: &Host, instance: &Instance, ballot: Ballot) -> Verdict {
        self.tally.ballots += 1;
        if self.unaware.contains(&who.node) || is_fast(ballot) {
            return Ok(());
        }
        let accepted = host.paxos().cached_state(instance).and_then(|state| state.accepted.clone());
        let run = self.instance_record(who.generation, instance).ballots.entry(ballot).or_default();
        let node = who.node;
        ensure(ballot.node == node, rule::ONE_OWNER, || format!("{node} runs ballot {ballot}"))?;
        ensure(run.started_in != Some(who.starts), rule::ONE_USE, || {
            format!("{node} starts ballot {ballot} twice without a restart")
        })?;
        ensure(!run.is_sent, rule::ONE_USE, || format!("{node} reuses {ballot}, which it has already sent"))?;
        run.started_in = Some(who.starts);
        run.promises = BTreeMap::from([(node, accepted)]);
        Ok(())
    }

    /// Checks that a promise is durable before it is sent, and records that it binds the node.
    fn report_promise(&mut self, who: NodeIdentity, instance: &Instance, ballot: Ballot, disk: &Durable) -> Verdict {
        if self.held(who.node, who.generation, instance).is_archived {
            return Ok(());
        }
        let saved = on_disk(disk, who, instance).map(|state| state.and_then(|state| state.promised));
        ensure(saved.is_none_or(|saved| saved >= Some(ballot)), rule::SAVED_FIRST, || {
            format!("{instance}: {} reports a promise of {ballot} with {} on disk", who.node, shown(saved.flatten()))
        })?;
        let held = self.held(who.node, who.generation, instance);
        held.reported = held.reported.max(Some(ballot));
        Ok(())
    }

    /// Like [`Self::report_promise`], for an acceptance.
    fn report_acceptance(&mut self, who: NodeIdentity, instance: &Instance, ballot: Ballot, disk: &Durable) -> Verdict {
        if self.held(who.node, who.generation, instance).is_archived {
            return Ok(());
        }
        let accepted = |state: &InstanceState| state.accepted.as_ref().map(|(ballot, _)| *ballot);
        let saved = on_disk(disk, who, instance).map(|state| state.and_then(accepted));
        ensure(saved.is_none_or(|saved| saved >= Some(ballot)), rule::SAVED_FIRST, || {
            format!(
                "{instance}: {} reports that it accepted {ballot} with {} on disk",
                who.node,
                shown(saved.flatten())
            )
        })?;
        self.report_promise(who, instance, ballot, disk)
    }

    fn check_sent(&mut self, who: NodeIdentity, message: &Message, disk: &Durable) -> Verdict {
        match message {
            Message::Prepare { instance, ballot } => {
                self.instance_record(who.generation, instance).ballots.entry(*ballot).or_default().is_sent = true;
                self.report_promise(who, instance, *ballot, disk)
            }
            Message::Promise { instance, ballot, accepted } => {
                if let Some((accepted, _)) = accepted {
                    self.report_acceptance(who, instance, *accepted, disk)?;
                }
                self.report_promise(who, instance, *ballot, disk)
            }
            Message::Accepted { instance, ballot } => self.report_acceptance(who, instance, *ballot, disk),
            Message::Reject { instance, promised, .. } => self.report_promise(who, instance, *promised, disk),
            Message::Commit { instance, value, .. } => self.check_chosen(who.node, who.generation, instance, value),
            Message::Learned(answer) => {
                for known in &answer.decided {
                    self.check_chosen(who.node, who.generation, &known.instance, &known.value)?;
                }
                answer
                    .accepted
                    .iter()
                    .try_for_each(|known| self.report_acceptance(who, &known.instance, known.ballot, disk))
            }
            Message::Vote { instance, accepted: true, .. } => self.report_acceptance(who, instance, FAST_BALLOT, disk),
            Message::Accept { .. }
            | Message::Committed { .. }
            | Message::Learn(_)
            | Message::Offer { .. }
            | Message::Vote { .. }
            | Message::Chosen { .. }
            | Message::Query { .. }
            | Message::Report { .. }
            | Message::Retired { .. }
            | Message::Batch(_) => Ok(()),
        }
    }

    fn on_outcome(&mut self, who: NodeIdentity, request: RequestId, outcome: &Outcome) -> Verdict {
        let Some((_, (generation, instance), proposed)) = self.requests.remove(&request) else {
            return ensure(false, rule::ANSWER, || format!("{request:?} got two responses"));
        };
        match outcome {
            Outcome::Chosen { value, yours, .. } => {
                self.tally.answered_chosen += 1;
                ensure(*yours == (proposed == *value), rule::ANSWER, || {
                    format!("{request:?} proposed {proposed}, but got `yours` = {yours} for {value}")
                })?;
                self.held(who.node, generation, &instance).answered = true;
                self.check_chosen(who.node, generation, &instance, value)
            }
            Outcome::Preempted { .. }
            | Outcome::Unavailable { .. }
            | Outcome::Full
            | Outcome::OverByteLimit
            | Outcome::Retired
            | Outcome::Undecided
            | Outcome::NoRoom
            | Outcome::NoMember => {
                self.tally.answered_refused += 1;
                let record = self.instance_record(generation, &instance);
                ensure(record.chosen.as_ref() != Some(&proposed), rule::ANSWER, || {
                    format!("{instance}: {proposed} is chosen, but its client got {outcome:?}")
                })?;
                record.refused.insert(proposed);
                Ok(())
            }
            Outcome::Unknown { .. } | Outcome::Restarted => {
                self.tally.answered_unknown += 1;
                Ok(())
            }
        }
    }
}

impl Subject for Paxos {
    fn parts(&self) -> &'static [Part] {
        &[Part::Single]
    }
    fn next_call(&mut self, members: &[NodeId], rng: &mut Pcg64Mcg) -> Option<(NodeId, Call)> {
        if !rng.random_ratio(self.call_rate, 1000) {
            return None;
        }
        let at = members[rng.random_range(0..members.len())];
        self.client_calls += 1;
        let (turn, name) = ((self.client_calls / self.turn).min(MAX_TURNS), rng.random_range(0..self.width));
        let instance = format!("{turn}/{name}").parse().unwrap_or_default();
        if rng.random_ratio(1, 8) {
            return Some((at, Call::Tell(instance)));
        }
        let deadline_ticks = if rng.random_ratio(1, 4) { rng.random_range(1..20) } else { rng.random_range(1..400) };
        let impatient = if rng.random_ratio(1, 8) { 3 } else { 0 };
        let ballot_ticks = rng.random_ratio(1, 8).then(|| rng.random_range(1..10));
        let request = self.request();
        let value = Value::new(&format!("<int>{}</int>", request.0));
        let ask = ClientRequest::Propose(Proposal { instance, value, impatient, ballot_ticks });
        Some((at, Call::Ask { request, ask, deadline_ticks }))
    }

    fn on_heal(&mut self) {
        self.goals += 1;
        self.goal = format!("goal {}", self.goals).parse().unwrap_or_default();
        self.goal_request = None;
    }

    fn next_probe(&mut self, core: &[NodeId], rng: &mut Pcg64Mcg) -> Option<(NodeId, Call)> {
        if self.goal_request.is_some_and(|request| self.requests.contains_key(&request)) {
            return None;
        }
        // The previous call may have ended in a timeout or a restart, so keep proposing until all nodes know the value.
        let request = self.request();
        self.goal_request = Some(request);
        let value = Value::new(&format!("<int>{}</int>", request.0));
        let (instance, deadline_ticks) = (self.goal.clone(), 500);
        let ask = ClientRequest::Propose(Proposal { instance, value, impatient: 0, ballot_ticks: None });
        Some((core[rng.random_range(0..core.len())], Call::Ask { request, ask, deadline_ticks }))
    }

    /// Checks convergence: all nodes are in the same generation and have learned the same values, including the
    /// liveness probe's and those reported to clients; no client is still waiting.
    fn check_converged(&self, core: &[&Host]) -> Result<(), String> {
        let knows = |host: &Host, instance: &Instance| {
            host.paxos().cached_state(instance).is_some_and(|state| state.decided.is_some())
        };
        let Some(generation) = core.first().map(|host| host.generation()) else { return Ok(()) };
        if core.iter().any(|host| host.generation() != generation) {
            let each: Vec<u64> = core.iter().map(|host| host.generation()).collect();
            return Err(format!("the nodes are in generations {each:?}"));
        }
        let held = core.iter().filter_map(|host| self.nodes.get(&(host.id(), generation))).flatten();
        let mut known: BTreeSet<&Instance> =
            held.filter(|(_, held)| held.answered).map(|(instance, _)| instance).collect();
        known.insert(&self.goal);
        known.extend(
            core.iter().flat_map(|host| host.paxos().instances().keys().filter(|instance| knows(host, instance))),
        );
        for host in core {
            if let Some(instance) = known.iter().find(|instance| !knows(host, instance)) {
                return Err(format!("{} has not learned the value chosen in {instance}", host.id()));
            }
            if let Some(request) = host.paxos().waiting().next() {
                return Err(format!("{} has not responded to {request:?}", host.id()));
            }
        }
        Ok(())
    }

    fn on_call(&mut self, who: NodeIdentity, call: &Call) {
        if let Call::Ask { request, ask: ClientRequest::Propose(Proposal { instance, value, .. }), .. } = call {
            self.tally.proposals += 1;
            self.instance_record(who.generation, instance).proposed.insert(value.clone());
            self.requests.insert(*request, (who.node, (who.generation, instance.clone()), value.clone()));
        }
    }

    fn on_receive(&mut self, who: NodeIdentity, sender: Sender, message: &HostMessage) {
        for message in parts(message).iter().filter(|_| sender.generation == Some(who.generation)) {
            let Message::Promise { instance, ballot, accepted } = message else { continue };
            // A promise that contains the same ballot or a later one is the response to a duplicated Prepare.
            if accepted.as_ref().is_some_and(|(accepted, _)| accepted >= ballot) {
                continue;
            }
            let run = self.instance_record(who.generation, instance).ballots.entry(*ballot).or_default();
            if ballot.node == who.node && run.started_in == Some(who.starts) && run.value.is_none() {
                run.promises.entry(sender.from).or_insert_with(|| accepted.clone());
            }
        }
    }

    fn on_effect(&mut self, who: NodeIdentity, host: &Host, effect: &Effect) -> Verdict {
        let majority = self.members.majority();
        match effect {
            Effect::Notify(Event::Proposing { instance, ballot }) => self.on_ballot(who, host, instance, *ballot),
            Effect::Send { message, .. } => parts(message).iter().try_for_each(|message| match message {
                Message::Accept { instance, ballot, value } => {
                    self.instance_record(who.generation, instance).accept(who.node, *ballot, value, majority)
                }
                Message::Offer { instance, ballot, value, .. } => {
                    self.instance_record(who.generation, instance).offer(who.node, *ballot, value)
                }
                Message::Promise { instance, ballot, accepted: None } => {
                    ensure(!self.held(who.node, who.generation, instance).is_archived, rule::ARCHIVED, || {
                        format!("{instance}: {} promises {ballot} and omits its archived value", who.node)
                    })
                }
                _ => Ok(()),
            }),
            _ => Ok(()),
        }
    }

    fn on_step(&mut self, who: NodeIdentity, host: &Host) -> Verdict {
        let all_held = self.nodes.entry((who.node, who.generation)).or_default();
        let instances = host.paxos().instances();
        // Both lists have the same order, so one pass compares them.
        let mut walk = all_held.iter_mut().peekable();
        let mut new = Vec::new();
        for (instance, state) in instances {
            let accepted = state.accepted.as_ref().map(|(ballot, _)| *ballot);
            ensure(accepted <= state.promised, rule::ACCEPTED_PROMISED, || {
                format!("{instance}: {} accepted {} with {} promised", who.node, shown(accepted), shown(state.promised))
            })?;
            while walk.peek().is_some_and(|(held, _)| *held < instance) {
                Held::check_absent(who.node, walk.next())?;
            }
            match walk.next_if(|(held, _)| *held == instance) {
                Some((_, held)) => held.step(who.node, instance, state)?,
                None => new.push((
                    instance.clone(),
                    Held { promised: state.promised, is_archived: state.is_archived(), ..Held::default() },
                )),
            }
        }
        walk.try_for_each(|rest| Held::check_absent(who.node, Some(rest)))?;
        all_held.extend(new);
        // Runs the protocol's own assertions; a panic is a violation too. This is slow, and debug builds check after
        // every step anyway.
        self.steps += 1;
        if self.steps.is_multiple_of(16) {
            host.paxos().check_invariants();
        }
        Ok(())
    }

    /// A durable acceptance counts, even if no other node learns of it.
    fn on_save(&mut self, node: NodeId, records: &[(u64, Record)]) -> Verdict {
        for (generation, record) in records {
            match record {
                Record::Promise { instance, ballot } => {
                    let held = self.held(node, *generation, instance);
                    held.saved_promise = held.saved_promise.max(Some(*ballot));
                }
                Record::Accept { instance, ballot, value } => {
                    let held = self.held(node, *generation, instance);
                    held.saved_promise = held.saved_promise.max(Some(*ballot));
                    if held.saved_acceptance.as_ref().is_none_or(|(saved, _)| saved < ballot) {
                        held.saved_acceptance = Some((*ballot, value.clone()));
                    }
                    // Ignore a fast-ballot vote from a node that has not detected its rollback: no proposer counts the
                    // vote, and recovery replaces it.
                    if !(is_fast(*ballot) && self.unaware.contains(&node)) {
                        let record = self.instance_records.entry((*generation, instance.clone())).or_default();
                        record.accepted(node, *ballot, value, &self.members)?;
                    }
                }
                Record::Decide { instance, value, .. } | Record::Archive { instance, value, .. } => {
                    self.held(node, *generation, instance).saved_decision = true;
                    self.check_chosen(node, *generation, instance, value)?;
                }
                Record::Generation { generation, .. } => _ = self.generations.insert(node, *generation),
                Record::Recovery(Memories::Renew { .. }) => _ = self.unaware.remove(&node),
                // This acceptance was copied from another node, so it does not count as this node's vote.
                Record::Inherit { instance, ballot, value } => {
                    let held = self.held(node, *generation, instance);
                    held.saved_promise = held.saved_promise.max(Some(*ballot));
                    held.saved_acceptance = Some((*ballot, value.clone()));
                }
                Record::Cursor { .. }
                | Record::Retire { .. }
                | Record::Delete { .. }
                | Record::Restart { .. }
                | Record::Log(_)
                | Record::Recovery(_)
                | Record::Registered(_) => {}
            }
        }
        Ok(())
    }

    fn on_send(&mut self, who: NodeIdentity, message: &HostMessage, disk: &Durable) -> Verdict {
        parts(message).iter().try_for_each(|message| self.check_sent(who, message, disk))
    }

    fn on_event(&mut self, who: NodeIdentity, event: &Event, _disk: &Durable) -> Verdict {
        match event {
            Event::Done { request, done: ClientResult::Chosen(outcome) } => self.on_outcome(who, *request, outcome),
            Event::Decided { instance, value, .. } => self.check_chosen(who.node, who.generation, instance, value),
            _ => Ok(()),
        }
    }

    fn on_answer(
        &mut self,
        who: NodeIdentity,
        instance: &Instance,
        known: Option<&InstanceState>,
        disk: &Durable,
    ) -> Verdict {
        let Some((_, value)) = known.and_then(|known| known.decided.as_ref()) else { return Ok(()) };
        let saved = on_disk(disk, who, instance);
        ensure(saved.is_none_or(|state| state.is_some_and(|state| state.decided.is_some())), rule::ANSWER, || {
            format!("{instance}: {} reports {value} to a client before it is on disk", who.node)
        })?;
        self.held(who.node, who.generation, instance).answered = true;
        self.check_chosen(who.node, who.generation, instance, value)
    }

    /// After a disk fault a node's promises and acceptances no longer bind it, except for chosen values. It may reuse a
    /// ballot only if it had not sent Accept in it.
    fn on_loss(&mut self, node: NodeId, disk: &Durable, harmed: DiskFaultEffects) {
        if !harmed.forgot {
            return;
        }
        self.nodes.retain(|(of, _), _| *of != node);
        // A node with an empty disk knows that it may have lost promises.
        if !harmed.noticed && disk.recovery.is_founded {
            self.unaware.insert(node);
        }
        self.generations.insert(node, disk.generation);
        for offer in self.instance_records.values_mut().flat_map(|record| record.offers.values_mut()) {
            offer.held.remove(&node);
        }
        for (ballot, run) in self.instance_records.values_mut().flat_map(|record| record.ballots.iter_mut()) {
            run.acceptances.held.remove(&node);
            if ballot.node == node && run.value.is_none() {
                (run.is_sent, run.started_in) = (false, None);
            }
        }
    }

    fn on_crash(&mut self, node: NodeId) {
        let of_node = self.nodes.iter_mut().filter(|((of, _), _)| *of == node);
        of_node
            .flat_map(|(_, held)| held.values_mut())
            .for_each(|held| (held.promised, held.is_archived) = (None, false));
        self.requests.retain(|_, (at, _, _)| *at != node);
    }

    fn on_restart(&mut self, who: NodeIdentity, host: &Host) -> Verdict {
        let kept = self.generations.get(&who.node).copied().unwrap_or(1);
        ensure(kept <= who.generation, rule::GENERATION_FALLS, || {
            format!("{} synced generation {kept}, but restarts in {}", who.node, who.generation)
        })?;
        for (instance, held) in self.nodes.get(&(who.node, who.generation)).into_iter().flatten() {
            let state = host.paxos().cached_state(instance);
            let promised = state.and_then(|state| state.promised);
            let accepted = state.and_then(|state| state.accepted.as_ref());
            let decided = state.is_some_and(|state| state.decided.is_some());
            // A record that was written but not synced may have survived.
            let saved = held.saved_acceptance.as_ref();
            let holds = promised >= held.saved_promise
                && (accepted == saved || accepted.map(|(ballot, _)| ballot) > saved.map(|(ballot, _)| ballot))
                && decided >= held.saved_decision;
            ensure(holds || state.is_some_and(InstanceState::is_archived), rule::KEPT, || {
                let [promised, saved_promise] = [promised, held.saved_promise].map(shown);
                let acceptance = |(ballot, value): &(Ballot, Value)| format!("{value} in {ballot}");
                let [accepted, saved_acceptance] = [accepted, saved].map(|accepted| shown(accepted.map(acceptance)));
                format!(
                    "{instance}: {} restarts with {promised} promised, {accepted} accepted, learned: {decided}; it had \
                     synced {saved_promise}, {saved_acceptance}, learned: {}",
                    who.node, held.saved_decision
                )
            })?;
        }
        self.on_step(who, host)
    }

    fn rules(&self) -> &'static [&'static str] {
        rule::ALL
    }

    fn call_for(&mut self, _: NodeId, request: &Request) -> Option<Call> {
        let Request::Propose(value) = request else { return None };
        let proposal =
            Proposal { instance: Instance::default(), value: Value::new(value), impatient: 0, ballot_ticks: None };
        // Use no deadline. An interactive user may propose the same value twice, so one failed call would not prove
        // that the value is never chosen.
        Some(Call::Ask { request: self.request(), ask: ClientRequest::Propose(proposal), deadline_ticks: u64::MAX })
    }

    fn count(&self, tally: &mut Tally) {
        *tally += self.tally;
        tally.chosen += self.instance_records.values().filter(|record| record.chosen.is_some()).count() as u64;
    }
}

/// The state of an instance on disk; `None` if the disk has moved on to another generation.
fn on_disk<'a>(disk: &'a Durable, who: NodeIdentity, instance: &Instance) -> Option<Option<&'a InstanceState>> {
    (disk.generation == who.generation).then(|| disk.instances.get(instance))
}

/// Unpacks the Paxos messages that a host message carries; empty for other protocols.
fn parts(message: &HostMessage) -> &[Message] {
    if let HostMessage::Paxos(message) = message { message.parts() } else { &[] }
}
