//! Deterministic simulation, at two levels. [`cluster`] runs whole production nodes. The rest of this crate runs one
//! protocol at a time on a model of the driver and the store, whose state can be copied: the explorer's undo and search
//! need that. For the replicated log, both levels use the checkers of `check::log` and the calls of `workload`.
//!
//! This crate is internal to Synod. Its items may change in any release.
//!
//! A protocol simulation runs the same protocol structs as real nodes, in one thread and with virtual time; its network,
//! disks, clocks and machines fail in every way that [`Fault`] lists.
//!
//! One seed determines everything: the same seed and [`Options`] give the same run, and the same
//! [`Report::trace_hash`]. The simulation checks the invariants after every step. A [`Violation`] names the seed that
//! reproduces it, [`shrink::shrink`] finds a shorter run with the same violation, and [`traced`] records the events.
//!
//! # A run
//!
//! 1. *Fault phase*: all faults of this seed are enabled, and clients make calls.
//! 2. *Core phase*: a random majority (or more) of the nodes, the *core*, is healed, with the links among them; the
//!    other nodes keep failing. The core must make progress within `LIVENESS_TICKS`. (If one of its nodes has a
//!    corrupt disk or is recovering, or the protocol needs every node, all nodes form the core.)
//! 3. *Quiescent phase*: every node is healed. All must make progress, and learn everything that any of them has
//!    learned.
//!
//! # The parts
//!
//! `world` processes the events; [`network`] simulates the links, [`disk`] the disks, and [`faults`] decides what fails
//! and when; `check` contains the protocols under test, with their clients and invariants; [`shrink`], [`trace`] and
//! [`report`] describe the results. The world runs whole nodes ([`synod_protocol::host::Host`]), so it is independent
//! of the protocols. It gives them the same inputs as the driver: messages, calls, ticks, the transport's notice that a
//! peer's process has exited, and the end of a batch.
//!
//! In [`manual`] a person makes the decisions instead of a seed, and [`museum`] has such runs of nodes with mistakes.
//!
//! # To add an invariant
//!
//! Open the protocol's subject, for example `check/paxos.rs`. Choose the hook that sees the data you need: `on_effect`
//! (a step had an effect), `on_send` (a message leaves, after the records it depends on are durable), `on_save`,
//! `on_step`, `on_restart`, `on_answer`. State the invariant in the words of the papers:
//!
//! ```text
//! NO_ZERO = "rounds begin at 1";                                                             // in `rules!`
//! …
//! Message::Prepare { instance, ballot } => {                                                 // in `on_send`
//!     ensure(ballot.round > 0, rule::NO_ZERO, || format!("{} prepares {ballot}", who.node))?;
//! ```
//!
//! Then inject a defect in the protocol, and check that `synod sim` finds it: an invariant that has never failed proves
//! nothing.
//!
//! # To add a fault
//!
//! Add it to [`Fault`] with its name, its rate and its index; the compiler shows what else to change. Where it can
//! occur, call `strikes`, and count it if it has an effect:
//!
//! ```text
//! if let Some(mut fault_rng) = self.strikes(Fault::Garble, Some(to)) {                      // in `World::send`
//!     message = garbled(message, &mut fault_rng);
//!     self.tally.count(Fault::Garble);
//! }
//! ```
//!
//! All random decisions about an injection must come from its `fault_rng`, so that the shrinker can remove injections.
//! The test `no_seed_violates_an_invariant_and_every_fault_happens` fails until the new fault occurs.
//!
//! # To add a protocol
//!
//! Write its subject in `check/`, add it to [`Protocol`], and create it in `World::new`. `Subject::replicated` returns
//! the options for the nodes' election, log and services, if the protocol uses them, and `Subject::registry` those for
//! the protocols of the registry. Describe new messages and records in [`trace`]. For [`manual`], give the subject
//! `call_for`; the compiler shows what else to change.

mod check;
pub mod cluster;
mod dice;
pub mod disk;
pub mod faults;
pub mod manual;
pub mod museum;
pub mod network;
pub mod overlay;
mod queue;
pub mod report;
pub mod shrink;
pub mod trace;
mod workload;
mod world;

use std::panic::{AssertUnwindSafe, catch_unwind};

pub use faults::{Fault, Filter};
pub use report::{Report, Tally};
pub use synod_lab::scenario::{Options, Protocol};
use trace::Trace;
use world::World;

/// The time in which a healed core must make progress.
pub(crate) const LIVENESS_TICKS: u64 = 3000;
/// The most nodes in a simulated cluster.
pub const MAX_NODES: u32 = 15;

/// A violated invariant.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("seed {seed}, step {step}, tick {tick}: invariant violated: {rule}. {what}")]
pub struct Violation {
    /// The seed that reproduces it.
    pub seed: u64,
    /// The step after which it was violated.
    pub step: u64,
    /// The virtual time.
    pub tick: u64,
    /// The invariant's name. It contains no details of the run, so violations can be compared by name.
    pub rule: String,
    /// The node that violated it, and how.
    pub what: String,
}

/// Runs one seed to its end.
///
/// # Errors
/// An invariant was violated, a protocol panicked, or a healed core made no progress in time.
pub fn run(seed: u64, options: Options) -> Result<Report, Violation> {
    finish(&mut World::new(seed, options))
}

/// Like [`run`], and also records a trace.
pub fn traced(seed: u64, options: Options) -> (Result<Report, Violation>, Trace) {
    let mut world = World::new(seed, options);
    world.record();
    let result = finish(&mut world);
    let trace = world.into_trace(result.as_ref().err());
    (result, trace)
}

fn finish(world: &mut World) -> Result<Report, Violation> {
    match unless_panic(|| world.play()) {
        Ok(()) => Ok(world.report()),
        Err(broken) => Err(world.violation(broken)),
    }
}

/// Runs a check, and reports a panic as a violated invariant.
fn unless_panic(run: impl FnOnce() -> check::Verdict) -> check::Verdict {
    catch_unwind(AssertUnwindSafe(run)).unwrap_or_else(|panic| {
        let text = panic.downcast_ref::<String>().cloned();
        let text = text.or_else(|| panic.downcast_ref::<&str>().map(|&text| text.to_owned()));
        Err(check::BrokenInvariant { rule: "no protocol panics".to_owned(), what: text.unwrap_or_default() })
    })
}

#[cfg(test)]
pub(crate) mod tests;
