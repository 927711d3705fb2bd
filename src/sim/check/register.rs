//! The clients and invariants of the quorum registers.
//!
//! At the end of a run the history checker verifies the clients' histories. In addition every response is checked
//! against the algorithm's proof: the order of timestamps must match real time. Each generation is checked separately.
//! [`rule`] names the invariants.

use std::collections::{BTreeMap, BTreeSet};

use rand::RngExt;
use rand_pcg::Pcg64Mcg;
use synod_history::{Answer, Event as Seen, Op};
use synod_protocol::ask::ClientRequest;
use synod_protocol::durable::Durable;
use synod_protocol::host::Host;
use synod_protocol::recovery::state::Part;
use synod_protocol::register::state::{DurableState, Timestamped};
use synod_protocol::register::{Ask, Done, Failure, Message, Register, Timestamp};
use synod_protocol::registry::state::Persistent as _;
use synod_protocol::registry::{self, Registered};
use synod_protocol::types::{NodeId, RequestId, Value};
use synod_protocol::{Event, Message as HostMessage, Record};

use super::{Call, MANUAL_TICKS, NodeIdentity, Subject, Verdict, ensure, is_linearizable, shown};
use crate::disk::DiskFaultEffects;
use crate::manual::Request;
use crate::report::Tally;

/// The names of the invariants.
mod rule {
    rules! {
        ONE_VALUE = "a timestamp has one value, which a client wrote";
        SAVED_FIRST = "a register value is durable before it is sent or acknowledged";
        KEPT = "synced register state survives a crash";
        RISES = "a node's register timestamp only increases";
        ORDER = "timestamps respect real-time order, strictly for writes";
        ANSWER = "a response matches the write's actual outcome";
        LINEARIZABLE = "the register history is linearizable";
    }
}

/// A running call.
#[derive(Debug, Clone)]
struct Open {
    process: u64,
    node: NodeId,
    name: String,
    /// The value to write; `None` for a read.
    value: Option<Value>,
    /// Set when the call reaches its node: the node's generation, and the highest timestamp of any call completed by
    /// then.
    begun: Option<(u64, Option<Timestamp>)>,
}

/// The state of the registers in one simulation.
#[derive(Debug, Clone)]
pub(crate) struct Registers {
    call_rate: u32,
    names: u32,
    processes: u64,
    ticks: u64,
    requests: u64,
    open: BTreeMap<RequestId, Open>,
    generations: BTreeSet<u64>,
    /// The value of each timestamp, by generation and register name.
    values: BTreeMap<(u64, String, Timestamp), Value>,
    /// By generation: the values that clients wrote.
    written: BTreeSet<(u64, Value)>,
    /// By generation and name: the highest timestamp of a call that has ended.
    ended: BTreeMap<(u64, String), Timestamp>,
    stored_states: BTreeMap<NodeId, (u64, DurableState)>,
    /// Whether the healed nodes have completed the liveness probe's write, and its subsequent read.
    goal: (bool, bool),
    seen: Vec<Seen>,
    tally: Tally,
}

impl Registers {
    pub(crate) fn new(rng: &mut Pcg64Mcg) -> Self {
        Self {
            call_rate: rng.random_range(20..=400),
            names: rng.random_range(1..=3),
            processes: rng.random_range(2..=5),
            ticks: 0,
            requests: 0,
            open: BTreeMap::new(),
            generations: BTreeSet::new(),
            values: BTreeMap::new(),
            written: BTreeSet::new(),
            ended: BTreeMap::new(),
            stored_states: BTreeMap::new(),
            goal: (false, false),
            seen: Vec::new(),
            tally: Tally::default(),
        }
    }

    fn begin(&mut self, node: NodeId, process: u64, name: String, writes: bool, deadline_ticks: u64) -> Call {
        self.requests += 1;
        let request = RequestId(self.requests);
        let value = writes.then(|| Value::new(&format!("<int>{}</int>", self.requests)));
        let op = match &value {
            Some(value) => Op::WriteRegister { key: name.clone(), value: value.as_str().to_owned() },
            None => Op::ReadRegister { key: name.clone() },
        };
        self.seen.push(Seen::Invoke { process, time_ns: self.ticks, op });
        self.open.insert(request, Open { process, node, name: name.clone(), value: value.clone(), begun: None });
        Call::Ask { request, ask: Ask { name, value }.into(), deadline_ticks }
    }

    /// Checks a value that a node sends: no different value has the same timestamp, and a client wrote it.
    fn check_sent(&mut self, who: NodeIdentity, name: &str, held: &Timestamped) -> Verdict {
        let key = (who.generation, name.to_owned(), held.timestamp);
        let first = self.values.entry(key).or_insert_with(|| held.value.clone());
        let written = self.written.contains(&(who.generation, held.value.clone()));
        ensure(*first == held.value && written, rule::ONE_VALUE, || {
            format!("{} sends {} with timestamp {}, which belongs to {first}", who.node, held.value, held.timestamp)
        })
    }

    /// Checks that a value is durable before it is sent: the register on disk must have this timestamp or a higher one.
    fn check_durable(who: NodeIdentity, name: Option<&str>, timestamp: Timestamp, disk: &Durable) -> Verdict {
        let registers = &disk.registered.register.registers;
        let saved = match name {
            Some(name) => registers.get(name).is_some_and(|held| held.timestamp >= timestamp),
            None => registers.values().any(|held| held.timestamp >= timestamp),
        };
        ensure(saved || disk.generation != who.generation, rule::SAVED_FIRST, || {
            format!("{} reports timestamp {timestamp} with {registers:?} on disk", who.node)
        })
    }

    fn end(&mut self, open: &Open, ending: Option<Answer>, is_definite: bool) {
        let (process, time_ns) = (open.process, self.ticks);
        self.seen.push(match ending {
            Some(answer) => Seen::Return { process, time_ns, answer, revision: None },
            // A read without a response has no effect, so record it as a definite failure.
            None if is_definite || open.value.is_none() => Seen::Fail { process, time_ns, reason: String::new() },
            None => Seen::Unknown { process, time_ns, reason: String::new() },
        });
    }

    fn on_finish(&mut self, who: NodeIdentity, request: RequestId, result: &Result<Done, Failure>) -> Verdict {
        let Some(open) = self.open.remove(&request) else { return Ok(()) };
        let timestamp = match result {
            Ok(Done::Written(timestamp)) => Some(*timestamp),
            Ok(Done::Read(held)) => held.as_ref().map(|held| held.timestamp),
            Err(_) => None,
        };
        if let (Ok(_), Some((generation, floor))) = (result, open.begun)
            && generation == who.generation
        {
            let fits = if open.value.is_some() { timestamp > floor } else { timestamp >= floor };
            ensure(fits, rule::ORDER, || {
                let [timestamp, floor] = [timestamp, floor].map(shown);
                format!("{} returns {timestamp} as its timestamp, but an earlier call returned {floor}", who.node)
            })?;
            if let Some(timestamp) = timestamp {
                let ended = self.ended.entry((generation, open.name.clone())).or_insert(timestamp);
                *ended = (*ended).max(timestamp);
            }
            if open.process == GOAL {
                self.goal = (true, open.value.is_none());
            }
        }
        let answer = match result {
            Ok(Done::Written(_)) => Some(Answer::Done),
            Ok(Done::Read(None)) => Some(Answer::Absent),
            Ok(Done::Read(Some(held))) => Some(Answer::Found { value: held.value.as_str().to_owned(), version: None }),
            Err(_) => None,
        };
        self.tally.answered_chosen += u64::from(answer.is_some());
        let is_definite = matches!(result, Err(Failure::Unavailable { .. } | Failure::Full | Failure::NoRoom));
        self.tally.answered_refused += u64::from(is_definite);
        self.tally.answered_unknown += u64::from(answer.is_none() && !is_definite);
        if let (true, Some(value)) = (is_definite, &open.value) {
            let heard_of =
                self.values.iter().any(|((generation, ..), known)| *generation == who.generation && known == value);
            ensure(!heard_of, rule::ANSWER, || {
                format!("{} reports a definite failure for {value}, but the value was sent", who.node)
            })?;
        }
        self.end(&open, answer, is_definite);
        Ok(())
    }
}

/// The client ID of the liveness probe.
const GOAL: u64 = 1000;

impl Subject for Registers {
    fn parts(&self) -> &'static [Part] {
        &[Part::Register]
    }

    fn on_loss(&mut self, node: NodeId, disk: &Durable, harmed: DiskFaultEffects) {
        if harmed.forgot {
            self.stored_states.insert(node, (disk.generation, disk.registered.register.clone()));
        }
    }

    fn registry(&self) -> registry::Options {
        registry::Options { register: Some(Default::default()), ..Default::default() }
    }

    fn next_call(&mut self, members: &[NodeId], rng: &mut Pcg64Mcg) -> Option<(NodeId, Call)> {
        self.ticks += 1;
        if !rng.random_ratio(self.call_rate, 1000) {
            return None;
        }
        let (at, process) = (members[rng.random_range(0..members.len())], rng.random_range(0..self.processes));
        let (name, writes) = (rng.random_range(0..self.names).to_string(), rng.random_bool(0.5));
        let deadline_ticks = rng.random_range(1..200);
        let is_busy = self.open.values().any(|open| open.process == process);
        (!is_busy).then(|| (at, self.begin(at, process, name, writes, deadline_ticks)))
    }

    fn on_heal(&mut self) {
        self.goal = (false, false);
    }

    fn next_probe(&mut self, core: &[NodeId], rng: &mut Pcg64Mcg) -> Option<(NodeId, Call)> {
        self.ticks += 1;
        let at = core[rng.random_range(0..core.len())];
        let is_busy = self.open.values().any(|open| open.process == GOAL);
        (!is_busy && !self.goal.1).then(|| (at, self.begin(at, GOAL, "0".to_owned(), !self.goal.0, 200)))
    }

    fn check_converged(&self, core: &[&Host]) -> Result<(), String> {
        if !self.goal.1 {
            return Err("the core has not completed a write and a read".to_owned());
        }
        let waits = core.iter().find(|host| host.protocol::<Register>().is_some_and(|register| register.waiting() > 0));
        waits.map_or(Ok(()), |host| Err(format!("{} has pending calls", host.id())))
    }

    fn call_undeliverable(&mut self, call: &Call) {
        if let Call::Ask { request, .. } = call
            && let Some(open) = self.open.remove(request)
        {
            self.end(&open, None, true);
        }
    }

    fn on_call(&mut self, who: NodeIdentity, call: &Call) {
        let Call::Ask { request, ask: ClientRequest::Registered(registry::Ask::Register(Ask { name, value })), .. } =
            call
        else {
            return;
        };
        self.generations.insert(who.generation);
        if let Some(value) = value {
            self.tally.proposals += 1;
            self.written.insert((who.generation, value.clone()));
        } else {
            self.tally.reads += 1;
        }
        let floor = self.ended.get(&(who.generation, name.clone())).copied();
        if let Some(open) = self.open.get_mut(request) {
            open.begun = Some((who.generation, floor));
        }
    }

    fn on_send(&mut self, who: NodeIdentity, message: &HostMessage, disk: &Durable) -> Verdict {
        let HostMessage::Registered(registry::Message::Register(message)) = message else { return Ok(()) };
        match message {
            Message::Store(store) => {
                Self::check_durable(who, Some(&store.name), store.held.timestamp, disk)?;
                self.check_sent(who, &store.name, &store.held)
            }
            Message::Held(answer) => match &answer.held {
                Some(held) => Self::check_durable(who, None, held.timestamp, disk),
                None => Ok(()),
            },
            Message::Stored(stored) => Self::check_durable(who, None, stored.timestamp, disk),
            Message::Query(_) => Ok(()),
        }
    }

    fn on_save(&mut self, node: NodeId, records: &[(u64, Record)]) -> Verdict {
        for (generation, record) in records {
            let (_, stored_state) =
                self.stored_states.entry(node).or_insert_with(|| (*generation, DurableState::default()));
            match record {
                Record::Generation { generation, .. } => {
                    self.stored_states.insert(node, (*generation, DurableState::default()));
                }
                record => {
                    let Some(record) = Register::saved(record) else { continue };
                    let before = stored_state.registers.get(&record.name).map(|held| held.timestamp);
                    stored_state.apply(record);
                    ensure(before < Some(record.held.timestamp), rule::RISES, || {
                        format!(
                            "{node} had timestamp {before:?} for '{}', and now has {}",
                            record.name, record.held.timestamp
                        )
                    })?;
                }
            }
        }
        Ok(())
    }

    fn on_event(&mut self, who: NodeIdentity, event: &Event, _disk: &Durable) -> Verdict {
        let Event::Done { request, done } = event else { return Ok(()) };
        done.clone().of::<Register>().map_or(Ok(()), |result| self.on_finish(who, *request, &result))
    }

    fn on_crash(&mut self, node: NodeId) {
        let here: Vec<RequestId> = self.open.iter().filter(|(_, open)| open.node == node).map(|(id, _)| *id).collect();
        for request in here {
            if let Some(open) = self.open.remove(&request) {
                self.end(&open, None, false);
            }
        }
    }

    fn on_restart(&mut self, who: NodeIdentity, host: &Host) -> Verdict {
        let (Some(register), Some((generation, stored_state))) =
            (host.protocol::<Register>(), self.stored_states.get(&who.node))
        else {
            return Ok(());
        };
        ensure(*generation != who.generation || register.durable() == stored_state, rule::KEPT, || {
            format!("{} restarts with {:?}, but had synced {stored_state:?}", who.node, register.durable())
        })
    }

    fn on_run_end(&mut self) -> Verdict {
        // Skip runs with a lab restart, because it empties the registers in the middle of the history.
        if self.generations.len() > 1 {
            return Ok(());
        }
        is_linearizable(std::mem::take(&mut self.seen), rule::LINEARIZABLE, &mut self.tally)
    }

    fn rules(&self) -> &'static [&'static str] {
        rule::ALL
    }

    fn call_for(&mut self, node: NodeId, request: &Request) -> Option<Call> {
        matches!(request, Request::Write | Request::Read).then(|| {
            self.ticks += 1;
            // Each call has a client of its own.
            self.begin(node, GOAL + 1 + self.requests, "0".to_owned(), *request == Request::Write, MANUAL_TICKS)
        })
    }

    fn count(&self, tally: &mut Tally) {
        *tally += self.tally;
    }
}
