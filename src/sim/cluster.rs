//! Simulates clusters of whole nodes: the production start-up, SQLite store, driver, peer connections, codec and methods,
//! in one thread and in virtual time. The guide's chapter `simulation` describes a run and its limits.
//!
//! | module | job |
//! |---|---|
//! | `swarm`, `theme` | draw the parameters of a run |
//! | `world`, `machine` | the event loop; starting, stepping and killing processes |
//! | `network`, `echo`, `disk`, `corruption` | the simulated I/O and its faults |
//! | `nemesis`, `operator` | choose faults and operator actions, at random or aimed at a state |
//! | `stray`, `forced`, `directories` | a second process with one node ID; forced recovery; starts on wrong directories |
//! | `clients` | make XML-RPC calls and check the responses |
//! | `oracle` | checks the safety invariants after each turn of a driver |
//! | `liveness` | heals a majority and requires progress |
//! | [`coverage`], [`campaign`] | record the states reached, and branch from runs that reach new ones |
//!
//! # How a run searches
//!
//! - **Parameters.** Each seed draws 1 to 7 members, latency, bandwidth, batch and value sizes, timeouts, snapshot
//!   intervals, workload, run length and fault mix.
//! - **Themes.** Three seeds in four concentrate on two activities, such as elections and log repair, so that they overlap.
//! - **Aimed faults** follow when a node enters a state such as recovery, state transfer or a membership change. Its
//!   recent messages are duplicated, a write fails, or it is made leader right after a repair. Several leaders in a row
//!   may be cut off before their first commit.
//! - **A drill** may follow the liveness check: a firewall in front of one node, or the replacement of every disk.
//! - **A disaster** ends the run: several disks lose state at once, recoverably or not, and only safety is checked. In
//!   one run of four a forced recovery takes the disaster's place: one node survives, and the cluster must work again
//!   with that node's data. In another run of the four, members start on empty directories and on old copies of their
//!   directories. They must serve as before once they are back on the right ones.
//!
//! # Caveats
//!
//! - A full disk is injected above SQLite, so SQLite's own handling of it is not simulated. A disk gets at most one
//!   fault between two starts of its node.
//! - If a majority loses its state before the first write, epochs, commits, state and responses are still checked, but
//!   not the rules that compare disks and messages across nodes.
//! - The check that a TTL does not expire too late measures from the last log entry that a leader has applied, and not
//!   from the start of the TTL. For sessions, the check applies only after a change of leader.
//!
//! Every random choice must come from `World::dice`, and no iteration order may depend on the machine.

#[cfg(feature = "testing")]
pub mod bugs;
pub mod campaign;
mod clients;
mod corruption;
pub mod coverage;
mod directories;
mod disk;
mod drills;
mod echo;
mod forced;
mod liveness;
mod machine;
mod nemesis;
mod network;
mod operator;
mod oracle;
mod stray;
mod swarm;
#[cfg(test)]
mod tests;
mod theme;
mod world;

use std::path::PathBuf;
use std::time::Duration;
use std::{fmt, io};

use self::coverage::Coverage;
pub(crate) use self::machine::address;
pub(crate) use self::world::node_id;
use self::world::{Stop, World};
use crate::check::BrokenInvariant;

/// The most initial members.
pub const MAX_INITIAL_MEMBERS: u32 = 7;

/// Identifies a run.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Case {
    /// Determines the parameters, and all events before the first branch.
    pub seed: u64,
    /// The points at which the run switches to another random seed, in time order.
    pub branches: Vec<Branch>,
}

/// A point in virtual time from which a run draws its faults from another seed. Its text form is `MS:SEED`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Branch {
    /// The time, in milliseconds.
    pub at_ms: u32,
    /// The new seed.
    pub seed: u64,
}

/// The options of a run that are independent of its seed.
#[derive(Debug, Clone, Default)]
pub struct Options {
    /// The number of initial members, instead of the seed's choice.
    pub nodes: Option<u32>,
    /// Starts from copies of the data directories `1`, `2` and so on in this directory, which may have an older format.
    pub data: Option<PathBuf>,
    /// Whether to fill [`Report::events`].
    pub logs_events: bool,
}

/// The result of a run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Report {
    /// The case that was run.
    pub case: Case,
    /// The violation that ended the run, if any.
    pub violation: Option<Violation>,
    /// The run's length in virtual time.
    pub duration: Duration,
    /// A hash of all requests and responses, with their times.
    pub hash: u64,
    /// The states that the run reached.
    pub coverage: Coverage,
    /// One line per event, if requested.
    pub events: String,
}

/// A violated invariant.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Violation {
    /// The invariant's name.
    pub rule: String,
    /// The node that violated it, and how.
    pub what: String,
}

/// Runs a case to its end.
///
/// # Errors
/// The temporary directory with the nodes' files cannot be written.
pub fn run(case: &Case, options: &Options) -> io::Result<Report> {
    let mut world = World::new(case, options)?;
    let mut io_result = Ok(());
    let verdict = crate::unless_panic(|| match world.play() {
        Ok(()) if world.histories.is_some() => Ok(()),
        Ok(()) => world.check_history(),
        Err(Stop::Violation(broken)) => Err(broken),
        Err(Stop::Undetectable(fault)) => {
            world.log(|_| fault.name().to_owned());
            world.reach(fault);
            world.check_history()
        }
        Err(Stop::Io(error)) => {
            io_result = Err(error);
            Ok(())
        }
    });
    let violation = verdict.err().map(|BrokenInvariant { rule, what }| Violation { rule, what });
    io_result.map(|()| world.report(case, violation))
}

impl From<u64> for Case {
    fn from(seed: u64) -> Self {
        Self { seed, branches: Vec::new() }
    }
}

/// The arguments of `synod sim` that select the case.
impl fmt::Display for Case {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "--seed {}", self.seed)?;
        self.branches.iter().try_for_each(|Branch { at_ms, seed }| write!(f, " --branch {at_ms}:{seed}"))
    }
}

impl std::str::FromStr for Branch {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let branch = |(at_ms, seed): (&str, &str)| Some(Self { at_ms: at_ms.parse().ok()?, seed: seed.parse().ok()? });
        text.split_once(':').and_then(branch).ok_or("expected MS:SEED, such as 1200:77")
    }
}
