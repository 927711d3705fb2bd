//! State transfer and timeouts: "Readmission" and "Timeouts" in `docs/concepts/membership.md`.
//!
//! A candidate needs the promise of a node that must first fetch [`CHUNKS`] chunks from either of two sources. The
//! environment loses messages, stops one source at a time and changes the round trip. From every state that it can
//! reach, the run without further faults must elect the candidate. That run is deterministic and has finitely many
//! states, so a failure is a cycle: a livelock, not a missed deadline.
//!
//! The code is `log/fetch.rs`, `log/repair.rs` and `log/campaign.rs` in `src/protocol`.
//!
//! # Abstractions
//!
//! - Time passes in ticks. A request arrives at once, and its response one round trip later, unless the requester has
//!   timed out by then.
//! - Heartbeats measure the round trip; the estimate moves one tick towards it at each timeout.
//! - The constants are not those of the code. What matters is their order: the slow round trip exceeds the base
//!   timeout, and a transfer over it outlasts the longest campaign.

use stateright::{Model, Property};

use crate::{refute, verify};

const CHUNKS: u8 = 7;
const BASE_TICKS: u8 = 2;
const FAST_TICKS: u8 = 1;
const SLOW_TICKS: u8 = 3;

/// A deliberate bug, for which the model checker must find a counterexample.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Defect {
    /// A new epoch discards the chunks that have arrived.
    EpochCancelsTransfer,
    /// After a timeout the node retries the same source.
    OneSource,
    /// A campaign lasts for the base timeout, whatever the round trip.
    FixedTimeout,
}

struct Scenario(Option<Defect>);

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
struct State {
    round_trip_ticks: u8,
    measured_ticks: u8,
    /// The source that is down, 0 or 1.
    down: Option<u8>,
    source: u8,
    chunks: u8,
    fetch: Request,
    prepare: Request,
    /// Whether a campaign has failed, which doubles the timeout.
    has_failed: bool,
    is_elected: bool,
}

/// A pending request. The default value has already timed out.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
struct Request {
    timeout_ticks: u8,
    /// The time until the response arrives, if one is in flight.
    response_ticks: Option<u8>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Action {
    Tick,
    LoseChunk,
    LosePromise,
    SetDown(Option<u8>),
    SetRoundTrip(u8),
}

impl Model for Scenario {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        vec![State { round_trip_ticks: FAST_TICKS, measured_ticks: FAST_TICKS, ..State::default() }]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        if !state.is_elected {
            actions.extend([Action::Tick, Action::LoseChunk, Action::LosePromise]);
            actions.extend([None, Some(0), Some(1)].map(Action::SetDown));
            actions.extend([FAST_TICKS, SLOW_TICKS].map(Action::SetRoundTrip));
        }
    }

    fn next_state(&self, state: &State, action: Action) -> Option<State> {
        let mut state = *state;
        match action {
            Action::Tick => state = self.tick(state),
            Action::LoseChunk => state.fetch.response_ticks = None,
            Action::LosePromise => state.prepare.response_ticks = None,
            Action::SetDown(source) => state.down = source,
            Action::SetRoundTrip(ticks) => state.round_trip_ticks = ticks,
        }
        Some(state)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let mut properties = vec![Property::always("progress", Self::elects_leader)];
        if self.0.is_none() {
            properties
                .push(Property::sometimes("an election over a slow link with a source down", |_, state: &State| {
                    state.is_elected && state.down.is_some() && state.measured_ticks == SLOW_TICKS
                }));
        }
        properties
    }
}

impl Scenario {
    fn tick(&self, mut state: State) -> State {
        if state.is_elected {
            return state;
        }
        let timeout_ticks = BASE_TICKS + 2 * state.measured_ticks;
        if state.chunks < CHUNKS {
            let has_arrived = state.fetch.tick();
            if has_arrived {
                state.chunks += 1;
            } else if state.fetch.timeout_ticks == 0 {
                state.update_estimate();
                if self.0 != Some(Defect::OneSource) {
                    state.source = 1 - state.source;
                }
            }
            if state.chunks == CHUNKS {
                state.fetch = Request::default();
            } else if has_arrived || state.fetch.timeout_ticks == 0 {
                let response_ticks = (state.down != Some(state.source)).then_some(state.round_trip_ticks);
                state.fetch = Request { timeout_ticks, response_ticks };
            }
        }
        state.is_elected = state.prepare.tick();
        if !state.is_elected && state.prepare.timeout_ticks == 0 {
            let is_fixed = self.0 == Some(Defect::FixedTimeout);
            state.prepare = Request {
                timeout_ticks: if is_fixed { BASE_TICKS } else { timeout_ticks << u8::from(state.has_failed) },
                response_ticks: (state.chunks == CHUNKS).then_some(state.round_trip_ticks),
            };
            state.has_failed = true;
            state.update_estimate();
            if self.0 == Some(Defect::EpochCancelsTransfer) && state.chunks < CHUNKS {
                state.chunks = 0;
            }
        }
        state
    }

    /// Whether a fault-free run from `state` elects the candidate. Floyd's cycle detection recognises a livelock.
    fn elects_leader(&self, state: &State) -> bool {
        let (mut slow, mut fast) = (*state, self.tick(*state));
        while slow != fast && !fast.is_elected {
            (slow, fast) = (self.tick(slow), self.tick(self.tick(fast)));
        }
        fast.is_elected
    }
}

impl State {
    fn update_estimate(&mut self) {
        self.measured_ticks = self.round_trip_ticks.clamp(self.measured_ticks - 1, self.measured_ticks + 1);
    }
}

impl Request {
    /// Returns whether the response arrives in this tick.
    fn tick(&mut self) -> bool {
        self.timeout_ticks = self.timeout_ticks.saturating_sub(1);
        self.response_ticks = self.response_ticks.map(|ticks| ticks - 1);
        self.response_ticks == Some(0)
    }
}

#[test]
fn transfer_and_election_complete() {
    verify(Scenario(None));
}

#[test]
fn cancelling_the_state_transfer_at_each_new_epoch_causes_a_livelock() {
    refute(Scenario(Some(Defect::EpochCancelsTransfer)));
}

#[test]
fn retrying_only_one_transfer_source_causes_a_livelock() {
    refute(Scenario(Some(Defect::OneSource)));
}

#[test]
fn fixed_campaign_timeout_livelocks_on_a_slow_link() {
    refute(Scenario(Some(Defect::FixedTimeout)));
}
