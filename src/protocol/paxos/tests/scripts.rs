//! Scenarios, one script each in `tests/data/scripts/paxos`, which describes what it shows.
//!
//! The test scenarios of public courses (MIT's 6.824, the University of Washington's dslabs), and the corresponding
//! scripts:
//!
//! | course | here |
//! |---|---|
//! | single proposer | `basic_agreement` |
//! | many proposers, same value; different values | `many_proposers_same_value`, `many_proposers_different_values` |
//! | out-of-order instances; many instances | `out_of_order_instances`, `instances_are_independent` |
//! | deaf proposer | `deaf_proposer` |
//! | minority proposal ignored | `minority_proposal_ignored` |
//! | progress in majority; no progress in minority | `minority_down`, `majority_down_is_unavailable` |
//! | no decision if partitioned, decision in majority partition, all agree after full heal | `minority_side_cannot_decide` |
//! | one peer switches partitions | `one_peer_switches_partitions` |
//! | RPC counts aren't too high; message count | `basic_agreement` |
//! | crashes and restarts | `promise_survives_crash`, `acceptance_survives_crash`, `ballot_not_reused_after_crash` |
//! | unreliable network, constant repartitioning, many requests | the simulation: `synod::sim` |
//! | search of all states | `super::model` |
//! | garbage collection (Done and Max) | none: instances are kept, and a full node refuses new ones (`full_node_refuses`) |
//!
//! Their tests of a replicated service (clients, exactly once, garbage collection) correspond to those of the log.

use synod_testkit::scripts::{Args, Fallible, Interpreter, key, pos, rest, word};

use super::adapter::PaxosCluster;
use super::format;
use crate::Message as HostMessage;
use crate::ask::ClientRequest;
use crate::durable::InstanceState;
use crate::host::{Host, Sender};
use crate::paxos::{Message, Options, Proposal};
use crate::testing::cluster::{Envelope, MAX_DELIVERIES};
use crate::types::{Ballot, Instance, NodeId, Value};

synod_testkit::scripts! { PaxosCluster::of(3, Options::default(), 1), "paxos":
    a_wins
    acceptance_survives_crash
    accepted_of_older_ballot_is_ignored
    accepting_raises_the_promise
    adopts_highest_accepted
    b_wins
    ballot_not_reused_after_crash
    basic_agreement
    bb_wins
    deaf_proposer
    decided_instance_answers_at_once
    duplicate_promise_counts_once
    full_node_refuses
    guest_ballots
    instances_are_independent
    joined_proposals_on_one_node
    late_promise_is_ignored
    leaping_ballot_is_ignored
    learner_counts_acceptances_when_proposer_died
    learner_does_not_add_up_ballots
    livelock_then_pause
    lost_commit_is_learned
    majority_down_is_unavailable
    many_proposers_different_values
    many_proposers_same_value
    maximum_ballot_does_not_poison
    message_of_an_earlier_generation_is_ignored
    minority_down
    minority_proposal_ignored
    minority_side_cannot_decide
    node_that_was_down_follows_the_restart
    notes_may_be_lost
    one_peer_switches_partitions
    out_of_order_instances
    preempted_is_definite
    promise_survives_crash
    restart_moves_the_generation
    scattered_acceptances_are_finished
    second_value_in_a_ballot_is_refused
    strangers_are_ignored
    unknown_after_accept_left
    unknown_although_rejected
}

const DOWN: &str = "the node is down";
/// The longest `wait`, in ticks.
const MAX_WAIT_TICKS: u32 = 5000;

impl Interpreter for PaxosCluster {
    fn command(&mut self, name: &str, args: &mut Args<'_>) -> Fallible<String> {
        match name {
            "cluster" => *self = cluster(args)?,
            // propose 8000 A [instance=default] [deadline=500] [impatient=0] [crash-after=EFFECTS]
            "propose" => {
                let (id, request) = (pos(args)?, self.next_request());
                let ask = ClientRequest::Propose(Proposal {
                    value: Value::new(word(args)?),
                    instance: key(args, "instance")?.unwrap_or_default(),
                    impatient: key(args, "impatient")?.unwrap_or(0),
                    ballot_ticks: None,
                });
                let (deadline, crash_after) = (key(args, "deadline")?.unwrap_or(500), key(args, "crash-after")?);
                self.step_or_crash(id, crash_after, |host, out| _ = host.ask(request, ask, deadline, out))
                    .ok_or(DOWN)?;
            }
            // deliver | drop | duplicate | hold FILTER: the messages that match now
            "deliver" => {
                let crash_after = key(args, "crash-after")?;
                self.take(args)?.into_iter().for_each(|envelope| self.deliver(envelope, crash_after, true));
            }
            "drop" | "hold" => {
                for envelope in self.take(args)? {
                    let action = if name == "hold" { "held" } else { "lost" };
                    self.print(&format!("{} is {action}", format::envelope(&envelope)));
                    self.held.extend((name == "hold").then_some(envelope));
                }
            }
            "duplicate" => {
                let matches = filter(args)?;
                for copy in self.in_flight.clone().into_iter().filter(matches) {
                    self.print(&format!("{} is doubled", format::envelope(&copy)));
                    self.in_flight.push_back(copy);
                }
            }
            "deliver-all" => self.deliver_all(&filter(args)?)?,
            // Puts all held messages back in flight, behind the messages that are already there.
            "release" => self.in_flight.extend(self.held.drain(..)),
            "queue" => self.output.extend(self.in_flight.iter().map(|envelope| format::envelope(envelope) + "\n")),
            // Advances time until something happens.
            "wait" => {
                let ticks = (1..=MAX_WAIT_TICKS).find(|_| {
                    self.run(1);
                    !self.output.is_empty()
                });
                let ticks = ticks.ok_or("nothing happens any more")?;
                let what = if ticks == 1 { "tick passes" } else { "ticks pass" };
                self.output.insert_str(0, &format!("{ticks} {what}\n"));
            }
            "crash" => {
                let id = pos(args)?;
                self.nodes.get(&id).ok_or(DOWN)?;
                self.crash(id);
                self.print(&format!("{id} crashes"));
            }
            // recover ID [lose-notes]: restarts from its disk; with `lose-notes` unsynced records are lost, as in a
            // power failure
            "recover" => {
                let id = pos(args)?;
                match args.next_pos() {
                    _ if self.is_up(id) => return Err("the node is not down".into()),
                    Some("lose-notes") => _ = self.unsynced.remove(&id),
                    Some(other) => return Err(format!("'{other}' is not lose-notes").into()),
                    None => {}
                }
                self.start(id);
                self.status(id);
            }
            // restart ID: a lab restart
            "restart" => self.step(pos(args)?, Host::restart).ok_or(DOWN)?,
            // guest ID MESSAGE: a message from a guest
            "guest" => {
                let (to, message) = (pos(args)?, message(args)?);
                self.step(to, |host, out| host.on_message(Sender::GUEST, message, out)).ok_or(DOWN)?;
            }
            // forge FROM TO MESSAGE [generation=1]: a message that no node has sent
            "forge" => {
                let mut envelope = self.envelope(pos(args)?, pos(args)?, message(args)?);
                envelope.sender.generation = key(args, "generation")?.or(Some(1));
                self.deliver(envelope, None, true);
            }
            "status" => self.ids().into_iter().for_each(|id| self.status(id)),
            _ => self.common_command(name, args)?,
        }
        Ok(std::mem::take(&mut self.output))
    }
}

impl PaxosCluster {
    /// Removes and returns the matching messages. Fails if none matches, because that is a mistake in the script.
    fn take(&mut self, args: &mut Args<'_>) -> Fallible<Vec<Envelope>> {
        let (taken, left): (Vec<_>, Vec<_>) = self.in_flight.drain(..).partition(filter(args)?);
        self.in_flight = left.into();
        if taken.is_empty() { Err("no such message is in flight".into()) } else { Ok(taken) }
    }

    /// Delivers until no message matches: a node's messages to itself first, then the oldest.
    fn deliver_all(&mut self, matches: &dyn Fn(&Envelope) -> bool) -> Fallible {
        for _ in 0..MAX_DELIVERIES {
            let matching = self.in_flight.iter().enumerate().filter(|(_, envelope)| matches(envelope));
            let next = matching.min_by_key(|(_, envelope)| envelope.sender.from != envelope.to);
            let Some((index, _)) = next else { return Ok(()) };
            let envelope = self.in_flight.remove(index).unwrap();
            self.deliver(envelope, None, false);
        }
        Err("the cluster does not become quiescent".into())
    }

    fn deliver(&mut self, envelope: Envelope, crash_after: Option<usize>, prints_no_effect: bool) {
        let (text, to) = (format::envelope(&envelope), envelope.to);
        if !self.is_up(to) {
            return self.print(&format!("{text} is lost: {to} is down"));
        }
        self.receive(envelope, crash_after);
        if self.adapter.effects == 0 && prints_no_effect {
            self.print(&format!("{text} has no effect"));
        }
    }

    fn status(&mut self, id: NodeId) {
        let (host, disk) = (self.nodes.get(&id), self.read(id));
        let generation = host.map_or(disk.generation, Host::generation);
        let instances = host.map_or(&disk.instances, |host| host.paxos().instances());
        let down = if host.is_none() { " (down)" } else { "" };
        let who =
            if generation == 1 { format!("{id}{down}") } else { format!("{id}{down} in generation {generation}") };
        if instances.is_empty() {
            self.output += &format!("{who}: nothing\n");
        }
        for (instance, InstanceState { promised, accepted, decided, .. }) in instances {
            let mut parts = Vec::new();
            parts.extend(promised.map(|ballot| format!("promised {ballot}")));
            parts.extend(accepted.as_ref().map(|(ballot, value)| format!("accepted {ballot} '{value}'")));
            parts.extend(decided.as_ref().map(|(ballot, value)| format!("decided '{value}' in {ballot}")));
            let running = host.and_then(|host| host.paxos().running_ballot(instance));
            parts.extend(running.map(|ballot| format!("runs {ballot}")));
            let parts = if parts.is_empty() { "nothing".to_owned() } else { parts.join(", ") };
            self.output += &format!("{who}: {}{parts}\n", format::label(instance));
        }
    }
}

/// `cluster nodes=3 [seed=1] [learn=TICKS] [ballot-ticks=40] [max-pause=64] [max-instances=N] [finish=TICKS]`
fn cluster(args: &mut Args<'_>) -> Fallible<PaxosCluster> {
    let (defaults, learn_ticks) = (Options::default(), key(args, "learn")?);
    let options = Options {
        ballot_ticks: key(args, "ballot-ticks")?.unwrap_or(defaults.ballot_ticks),
        max_pause_ticks: key(args, "max-pause")?.unwrap_or(defaults.max_pause_ticks),
        learn_ticks: learn_ticks.unwrap_or(defaults.learn_ticks),
        max_instances: key(args, "max-instances")?.unwrap_or(defaults.max_instances),
        finish_ticks: key(args, "finish")?,
        ..defaults
    };
    let mut cluster = PaxosCluster::of(key(args, "nodes")?.unwrap_or(3), options, key(args, "seed")?.unwrap_or(1));
    cluster.adapter.sends_learn = learn_ticks.is_some();
    Ok(cluster)
}

/// `[from=ID] [to=ID] [ballot=B] [instance=I] [KIND ...]`: selects the messages that match every given part.
fn filter(args: &mut Args<'_>) -> Fallible<impl Fn(&Envelope) -> bool + use<>> {
    let (from, to) = (key::<NodeId>(args, "from")?, key::<NodeId>(args, "to")?);
    let (ballot, instance) = (key::<Ballot>(args, "ballot")?, key::<Instance>(args, "instance")?);
    let kinds: Vec<String> = rest(args)?;
    Ok(move |envelope: &Envelope| {
        let (kind, its_instance, its_ballot) = format::parts(&envelope.message);
        from.is_none_or(|from| from == envelope.sender.from)
            && to.is_none_or(|to| to == envelope.to)
            && (ballot.is_none() || ballot == its_ballot)
            && (instance.is_none() || instance.as_ref() == its_instance)
            && (kinds.is_empty() || kinds.iter().any(|wanted| wanted.eq_ignore_ascii_case(kind)))
    })
}

/// `KIND BALLOT [VALUE] [promised=BALLOT] [accepted=BALLOT value=VALUE] [instance=I]`
fn message(args: &mut Args<'_>) -> Fallible<HostMessage> {
    let kind = word(args)?;
    if kind == "elsewhere" {
        return Ok(HostMessage::Elsewhere);
    }
    let ballot: Ballot = pos(args)?;
    let instance = key(args, "instance")?.unwrap_or_default();
    let mut value = || word(args).map(Value::new);
    let message = match kind {
        "prepare" => Message::Prepare { instance, ballot },
        "promise" => {
            let accepted = key(args, "accepted")?.zip(args.take_key("value").map(Value::new));
            Message::Promise { instance, ballot, accepted }
        }
        "accept" => Message::Accept { instance, ballot, value: value()? },
        "accepted" => Message::Accepted { instance, ballot },
        "reject" => Message::Reject { instance, ballot, promised: key(args, "promised")?.ok_or("promised what?")? },
        "commit" => Message::Commit { instance, ballot, value: value()? },
        _ => return Err(format!("there is no message '{kind}'").into()),
    };
    Ok(message.into())
}
