//! Admission control: the clients' inputs that wait because the node is overloaded.
//!
//! Heartbeats leave only between the driver's turns, so a long turn looks like a crash. Peers limit their own traffic, and
//! their messages never wait here. Clients' inputs are admitted in their order within each [`Lane`], under two limits:
//!
//! - A turn admits inputs until it has spent its [`Allowance`].
//! - Writes and proposals cause work in later turns and on other nodes, so a lane admits no more of them while its
//!   running calls add up to [`WINDOW_BYTES`].
//!
//! A write or proposal that has waited for half of its deadline fails definitely. Started later, it would probably time
//! out, and its retry would add to the load.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use synod_base::clock;
use synod_protocol::Record;
use synod_protocol::ask::{ClientRequest, ClientResult, Run};
use synod_protocol::paxos::Outcome;
use synod_protocol::strong::Failure;
use synod_protocol::types::NodeId;

use super::input::{Action, Input};

const WINDOW_BYTES: usize = 4 << 20;
/// The bytes that a write or proposal adds to its lane's window, besides the size of its data. Every input also takes
/// this many bytes of the turn's allowance.
const CALL_BYTES: usize = 1 << 10;
/// The lanes whose calls send messages: two for commands, and one each for proposals, registers, accounts and the three
/// overlays.
const SENDING_LANES: usize = 8;
/// The size of all writes and proposals that can run at once, and their number.
pub(crate) const MAX_RUNNING_BYTES: usize = SENDING_LANES * WINDOW_BYTES;
pub(crate) const MAX_RUNNING_CALLS: usize = MAX_RUNNING_BYTES / CALL_BYTES;
const BULK_BYTES: usize = 16 << 10;
const TURN_BYTES: usize = 1 << 20;
/// The time that a turn may spend on starting calls. A turn may spend the same time again on serving reads.
pub(super) const SLICE: Duration = Duration::from_millis(10);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Lane {
    /// Small single commands, such as the renewals of locks.
    Commands,
    /// Large commands, and all commands of a multicall that must keep its order.
    Bulk,
    Proposals,
    /// The writes to the named service, such as the registers or one overlay. Each service has its own lane, so that one
    /// which is unavailable holds up no other.
    Leaderless(&'static str),
    Others,
}

/// The lane of a call, and the bytes that the call adds to that lane's window while it runs.
#[derive(Debug, Clone, Copy)]
pub(super) struct Load {
    lane: Lane,
    bytes: usize,
}

impl Load {
    pub(super) fn of(ask: &ClientRequest, run: Option<Run>) -> Self {
        match ask {
            ClientRequest::Command { command, .. } => {
                let lane = if run.is_some() || command.len() > BULK_BYTES { Lane::Bulk } else { Lane::Commands };
                Self { lane, bytes: CALL_BYTES + command.len() }
            }
            // The size of the value is not counted here, because Paxos itself limits the bytes of its running
            // proposals.
            ClientRequest::Propose(_) => Self { lane: Lane::Proposals, bytes: CALL_BYTES },
            ClientRequest::Registered(ask) if let Some((service, bytes)) = ask.written_bytes() => {
                Self { lane: Lane::Leaderless(service), bytes: CALL_BYTES + bytes }
            }
            _ => Self { lane: Lane::Others, bytes: 0 },
        }
    }
}

/// What the current turn may still admit.
struct Allowance {
    bytes: usize,
    until: Instant,
}

struct Queue {
    lane: Lane,
    /// The waiting inputs, each with the tick of its arrival.
    inputs: VecDeque<(u64, Input)>,
    bytes_in_flight: usize,
}

pub(super) struct Backlog {
    /// The lanes that have been used so far.
    lanes: Vec<Queue>,
    /// The lanes take turns, so that none starves.
    last_lane: usize,
    allowance: Allowance,
    has_unserved_reads: bool,
    /// No waiting call expires before this tick.
    next_expiry: u64,
}

impl Backlog {
    pub(super) fn new() -> Self {
        let allowance = Allowance { bytes: 0, until: clock::now() };
        Self { lanes: Vec::new(), last_lane: 0, allowance, has_unserved_reads: false, next_expiry: u64::MAX }
    }

    /// Gives the new turn its allowance. If an earlier turn has left reads unserved, this turn admits nothing from
    /// [`Lane::Others`], which has the reads.
    pub(super) fn begin_turn(&mut self, has_unserved_reads: bool) {
        self.allowance = Allowance { bytes: TURN_BYTES, until: clock::now() + SLICE };
        self.has_unserved_reads = has_unserved_reads;
    }

    /// Returns the input if it may be handled now, and otherwise keeps it.
    pub(super) fn admit(&mut self, input: Input, now_ticks: u64) -> Option<Input> {
        let lane = match &input {
            Input::Ask { ask, run, .. } => Load::of(ask, *run).lane,
            Input::Act(_) | Input::Look(_) | Input::Watch { .. } | Input::Status { .. } => Lane::Others,
            Input::Call { sender, .. } if sender.from == NodeId::GUEST => Lane::Others,
            _ => return Some(input),
        };
        let lane = self.index_of(lane);
        if self.lanes[lane].inputs.is_empty() && self.is_open(lane) {
            return Some(input);
        }
        self.next_expiry = self.next_expiry.min(expiry(now_ticks, &input));
        self.lanes[lane].inputs.push_back((now_ticks, input));
        None
    }

    /// The next waiting input that may be handled now, with what is left of its deadline.
    pub(super) fn next(&mut self, now_ticks: u64) -> Option<Input> {
        let mut lanes = (1..=self.lanes.len()).map(|step| (self.last_lane + step) % self.lanes.len());
        self.last_lane = lanes.find(|&lane| !self.lanes[lane].inputs.is_empty() && self.is_open(lane))?;
        let (since, mut input) = self.lanes[self.last_lane].inputs.pop_front()?;
        if let Input::Ask { deadline_ticks, .. } | Input::Watch { deadline_ticks, .. } = &mut input {
            *deadline_ticks = deadline_ticks.saturating_sub(now_ticks - since);
        }
        Some(input)
    }

    fn index_of(&mut self, lane: Lane) -> usize {
        self.lanes.iter().position(|queue| queue.lane == lane).unwrap_or_else(|| {
            self.lanes.push(Queue { lane, inputs: VecDeque::new(), bytes_in_flight: 0 });
            debug_assert!(self.lanes.iter().filter(|queue| queue.lane != Lane::Others).count() <= SENDING_LANES);
            self.lanes.len() - 1
        })
    }

    fn is_open(&self, lane: usize) -> bool {
        let is_full = self.lanes[lane].bytes_in_flight >= WINDOW_BYTES
            || (self.lanes[lane].lane == Lane::Others && self.has_unserved_reads);
        !is_full && self.allowance.bytes > 0 && clock::now() < self.allowance.until
    }

    /// Whether another turn would admit an input.
    pub(super) fn is_ready(&self) -> bool {
        self.lanes.iter().any(|lane| !lane.inputs.is_empty() && lane.bytes_in_flight < WINDOW_BYTES)
    }

    /// Counts an input, with the actions that it has caused, against the turn's allowance.
    pub(super) fn charge(&mut self, actions: &[Action]) {
        let bytes = actions.iter().map(|action| match action {
            Action::Send(outgoing) => outgoing.message.weight(),
            Action::Save(Record::Registered(record)) => record.weight(),
            Action::Save(Record::Accept { value, .. }) => value.as_str().len(),
            _ => 0,
        });
        self.allowance.bytes = self.allowance.bytes.saturating_sub(CALL_BYTES + bytes.sum::<usize>());
    }

    pub(super) fn on_started(&mut self, load: Load) {
        let lane = self.index_of(load.lane);
        self.lanes[lane].bytes_in_flight += load.bytes;
    }

    pub(super) fn on_ended(&mut self, load: Load) {
        let lane = self.index_of(load.lane);
        self.lanes[lane].bytes_in_flight -= load.bytes;
    }

    /// Refuses the calls that have waited for too long.
    pub(super) fn expire(&mut self, now_ticks: u64, actions: &mut Vec<Action>) {
        /// The shortest interval between two scans of the queues.
        const SCAN_TICKS: u64 = 5;
        if now_ticks < self.next_expiry {
            return;
        }
        self.next_expiry = u64::MAX;
        for Queue { lane, inputs, .. } in &mut self.lanes {
            let refusal = match lane {
                Lane::Others => continue,
                Lane::Proposals => ClientResult::Chosen(Outcome::Unavailable { silent: Vec::new(), attempts: 0 }),
                _ => ClientResult::Applied { result: Err(Failure::Overloaded), entry: None },
            };
            inputs.retain_mut(|(since, input)| {
                let expiry = expiry(*since, input);
                if expiry > now_ticks {
                    self.next_expiry = self.next_expiry.min(expiry.max(now_ticks + SCAN_TICKS));
                } else if let Input::Ask { end, .. } = std::mem::replace(input, Input::Waiting) {
                    actions.push(Action::End(end, refusal.clone()));
                }
                expiry > now_ticks
            });
        }
    }
}

const fn expiry(since_ticks: u64, input: &Input) -> u64 {
    match input {
        Input::Ask { deadline_ticks, .. } => since_ticks.saturating_add(*deadline_ticks / 2),
        _ => u64::MAX,
    }
}

#[cfg(test)]
mod tests {
    use synod_protocol::overlay::{Ask, Call, Key, OverlayKind};
    use synod_protocol::types::Value;

    use super::*;

    fn command(bytes: usize) -> ClientRequest {
        ClientRequest::Command { command: vec![0; bytes], keyed: false }
    }

    fn call(ask: ClientRequest, deadline_ticks: u64) -> Input {
        Input::Ask { ask, deadline_ticks, run: None, arrived: None, end: Box::new(|_, _| ()) }
    }

    /// Begins a turn whose time does not run out.
    fn begin_turn(backlog: &mut Backlog) {
        backlog.begin_turn(false);
        backlog.allowance.until += Duration::from_secs(3600);
    }

    #[test]
    fn commands_beyond_the_window_wait_in_order_or_fail_definitely() {
        let (mut backlog, large, mut actions) = (Backlog::new(), Load::of(&command(WINDOW_BYTES), None), Vec::new());
        begin_turn(&mut backlog);
        backlog.on_started(large);
        assert!(
            [100, 20, 200].iter().all(|&deadline| backlog.admit(call(command(BULK_BYTES + 1), deadline), 0).is_none())
        );
        assert!(backlog.admit(call(command(1), 100), 0).is_some() && !backlog.is_ready());
        backlog.expire(10, &mut actions);
        assert!(matches!(
            actions[..],
            [Action::End(_, ClientResult::Applied { result: Err(Failure::Overloaded), .. })]
        ));
        backlog.on_ended(large);
        assert!(backlog.is_ready() && backlog.admit(call(command(BULK_BYTES + 1), 300), 10).is_none());
        for left in [90, 190, 300] {
            assert!(matches!(backlog.next(10), Some(Input::Ask { deadline_ticks, .. }) if deadline_ticks == left));
        }
    }

    #[test]
    fn a_service_with_a_full_window_holds_up_no_other() {
        let set = |kind| {
            let (key, value) = (Key::new("k").unwrap(), Value::new(&"x".repeat(WINDOW_BYTES)));
            ClientRequest::from(Ask::Key(kind, Call::Set { key, value }))
        };
        let mut backlog = Backlog::new();
        begin_turn(&mut backlog);
        backlog.on_started(Load::of(&set(OverlayKind::Index), None));
        assert!(backlog.admit(call(set(OverlayKind::Index), 100), 0).is_none());
        assert!(backlog.admit(call(set(OverlayKind::Dht), 100), 0).is_some());
    }

    #[test]
    fn a_full_turn_admits_only_peers() {
        let mut backlog = Backlog::new();
        begin_turn(&mut backlog);
        (0..TURN_BYTES / CALL_BYTES).for_each(|_| backlog.charge(&[]));
        assert!(backlog.admit(Input::Look(Box::new(|_| ())), 0).is_none() && backlog.next(0).is_none());
        assert!(backlog.admit(Input::Arrived(Vec::new()), 0).is_some());
        begin_turn(&mut backlog);
        assert!(matches!(backlog.next(0), Some(Input::Look(_))));
    }
}
