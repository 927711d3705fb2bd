//! Mutants are deliberately injected defects: a suite that has never failed proves nothing.
//!
//! A rule breaks itself on purpose with a statement that a reader can skip. The rest is the correct rule:
//!
//! ```text
//! mutant!(AcceptsLower => return true);
//! ballot >= promised
//! ```
//!
//! Nothing of the defect is compiled in, with three exceptions:
//!
//! | build | mutants | enabled |
//! |---|---|---|
//! | this crate's tests, and the feature `testing` | all | by `with`, for one thread, so that seeds run in parallel |
//! | with debug assertions | those of single-decree Paxos | by `SYNOD_MUTANT=Name`, for the process of a lab node |
//! | every build | those of the museum | by `show`, for one thread, while it computes a step of a simulated cluster |
//!
//! So a real node of a release build cannot have a defect: only the simulator calls `show`.
//!
//! The slow tests (`tests/slow`) look for every defect: with golden scripts, tables and models in this crate, and with
//! seeds in the simulator's.
//!
//! Defects in the *order* of effects need no marker in a protocol: `tamper` drops the `Save` in question from a step's
//! effects, or moves it to their end.
//!
//! # To add a mutant
//!
//! 1. Name it in `mutants/list.rs`, with a description and the tests that must kill it.
//! 2. Put its statement into a *rule*: a small function that is named and documented after the correct behaviour,
//!    such as `may_accept` in `paxos/acceptor.rs`.
//!    Handlers call rules, and never contain `mutant!`. (For a defect in the order of effects, add its record to
//!    `tamper` instead.)
//! 3. Keep the rule at the end of its file, below the comment that begins with "The rules.", or in the module's
//!    `rules.rs`. A test checks this.
//!
//! If no test kills the mutant, either it changes nothing that matters, or the suite misses something: find out which.

/// A defect, written like a match arm: `Name | Other if condition => statement`. The statement runs only while one of
/// these mutants is enabled. `let variable = value` replaces a variable's value for the rest of the block.
///
/// A name alone evaluates to whether that mutant is enabled: the constant `false` if it is not compiled in.
#[macro_export]
macro_rules! mutant {
    ($name:ident $(if $guard:expr)? => let $variable:ident = $value:expr) => {
        let $variable = if $crate::mutant!($name) $(&& $guard)? { $value } else { $variable };
    };
    ($($name:ident)|+ $(if $guard:expr)? => $defect:expr) => {
        if ($($crate::mutant!($name))||+) $(&& $guard)? {
            $defect
        }
    };
    ($name:ident) => {
        (const { $crate::mutants::Mutant::$name.is_compiled_in() }
            && $crate::mutants::is_active($crate::mutants::Mutant::$name))
    };
}

mod list;

use std::cell::Cell;
use std::thread::LocalKey;

pub use list::{Finder, Mutant};

use crate::config::TESTING;
use crate::eventual::Eventual;
use crate::log::state::Record as log;
use crate::register::Register;
use crate::registry::Registered;
use crate::{Effect, Message, Record, paxos};

impl Mutant {
    /// Whether this build can enable the mutant.
    pub const fn is_compiled_in(self) -> bool {
        TESTING || self.is_in_museum() || (cfg!(debug_assertions) && self.is_single_decree())
    }

    /// Whether an exhibit of `synod::sim::museum` uses this mutant.
    pub const fn is_in_museum(self) -> bool {
        matches!(
            self,
            Self::AcceptsLower
                | Self::PromisesLower
                | Self::AdoptsNothing
                | Self::PromiseHidesAccepted
                | Self::OwnAcceptanceForgotten
                | Self::AdoptsLowest
                | Self::MajorityMinusOne
                | Self::CountsTwice
                | Self::AcceptBeforeMajority
                | Self::LatePromiseCounts
                | Self::CommitBeforeMajority
                | Self::AcceptKeepsPromise
                | Self::PromiseUnsaved
                | Self::BallotUnsaved
                | Self::AcceptBeforeSave
                | Self::KeepsLostMajority
                | Self::VictoryIsAuthority
                | Self::ReadsUnconfirmed
                | Self::ForgetsThatItForgot
                | Self::CoveredComesBack
                | Self::LastArrivalWins
                | Self::ReadsDoNotWriteBack
                | Self::WriteQuorumMinusOne
                | Self::DhtOlderReplaces
                | Self::TpcCommitsWithoutAll
                | Self::TpcLocksNothing
        )
    }

    /// Whether this is a mutant of single-decree Paxos. These come first in the list, so it compares discriminants.
    const fn is_single_decree(self) -> bool {
        self as usize <= Self::ServiceFollows as usize
    }
}

thread_local! {
    /// The mutant under test.
    static TESTED: Cell<Option<Mutant>> = const { Cell::new(None) };
    /// The mutants of a museum exhibit.
    static SHOWN: Cell<&'static [Mutant]> = const { Cell::new(&[]) };
}

/// The mutant that is enabled for the whole process. Only a lab node can have one.
#[cfg(debug_assertions)]
static PROCESS_MUTANT: std::sync::OnceLock<Mutant> = std::sync::OnceLock::new();

fn process_mutant() -> Option<Mutant> {
    #[cfg(debug_assertions)]
    return PROCESS_MUTANT.get().copied();
    #[cfg(not(debug_assertions))]
    None
}

fn mutant_under_test() -> Option<Mutant> {
    if TESTING { TESTED.get() } else { None }
}

/// Whether this mutant is switched on.
#[inline]
pub fn is_active(mutant: Mutant) -> bool {
    mutant_under_test().or_else(process_mutant) == Some(mutant) || SHOWN.get().contains(&mutant)
}

/// Whether a mutant is enabled for a demonstration. Debug assertions must not fire then, or they would stop the run
/// before the defect's consequences show.
pub(crate) fn is_shown() -> bool {
    process_mutant().is_some() || !SHOWN.get().is_empty()
}

/// The mutants that [`switch_on`] knows, each with its name and its defect. Only in builds with debug assertions.
#[cfg(debug_assertions)]
#[must_use]
pub(crate) fn single_decree() -> Vec<(String, &'static str)> {
    let known = Mutant::ALL.iter().filter(|mutant| mutant.is_single_decree());
    known.map(|mutant| (format!("{mutant:?}"), mutant.what())).collect()
}

/// Gives all nodes of this process a defect, until it ends. Only in builds with debug assertions.
///
/// # Errors
/// The name is not in `single_decree` (the message lists the valid names), or the process already has a mutant.
#[cfg(debug_assertions)]
pub fn switch_on(name: &str) -> Result<(), String> {
    let found = Mutant::ALL.iter().find(|mutant| mutant.is_single_decree() && format!("{mutant:?}") == name);
    let mutant = found.ok_or_else(|| {
        let known: Vec<String> = single_decree().into_iter().map(|(name, _)| name).collect();
        format!("unknown single-decree Paxos mutant '{name}'; expected one of {}", known.join(", "))
    })?;
    PROCESS_MUTANT.set(*mutant).map_err(|_| "this process already has a mutant".to_owned())
}

/// Suppresses the panic output of threads that run a mutant under test.
#[cfg(any(test, feature = "testing"))]
pub fn quiet() {
    static QUIET: std::sync::Once = std::sync::Once::new();
    QUIET.call_once(|| {
        let loud = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |info| {
            if mutant_under_test().is_none() {
                loud(info);
            }
        }));
    });
}

/// Runs a test with this defect, on this thread.
#[cfg(any(test, feature = "testing"))]
pub fn with<T>(mutant: Option<Mutant>, run: impl FnOnce() -> T) -> T {
    with_thread_local(&TESTED, mutant, run)
}

/// Runs a check with a defect, or without, and returns its error or the message of its panic.
#[cfg(any(test, feature = "testing"))]
pub fn failure(mutant: Option<Mutant>, check: impl FnOnce() -> Result<(), String>) -> Option<String> {
    use std::panic::{AssertUnwindSafe, catch_unwind};

    quiet();
    match with(mutant, || catch_unwind(AssertUnwindSafe(check))) {
        Ok(result) => result.err(),
        Err(panic) => Some(match panic.downcast::<String>() {
            Ok(text) => *text,
            Err(panic) => panic.downcast::<&str>().map_or_else(|_| "a panic".to_owned(), |text| (*text).to_owned()),
        }),
    }
}

/// Runs a simulation with these defects, on this thread.
pub fn show<T>(mutants: &'static [Mutant], run: impl FnOnce() -> T) -> T {
    with_thread_local(&SHOWN, mutants, run)
}

fn with_thread_local<V: Copy, T>(variable: &'static LocalKey<Cell<V>>, value: V, run: impl FnOnce() -> T) -> T {
    /// Restores the previous value, even after a panic.
    struct Restore<V: Copy + 'static>(&'static LocalKey<Cell<V>>, V);
    impl<V: Copy> Drop for Restore<V> {
        fn drop(&mut self) {
            self.0.set(self.1);
        }
    }
    let _restore = Restore(variable, variable.replace(value));
    run()
}

/// Applies the mutants that break the order of a step's effects: they drop a `Save`, or move it to the end.
pub(crate) fn tamper(effects: &mut Vec<Effect>) {
    if mutant_under_test().is_none() && !is_shown() {
        return;
    }
    let prepares = |effect: &Effect| {
        matches!(effect, Effect::Send { message: Message::Paxos(paxos::Message::Prepare { .. }), .. })
    };
    let own = effects.iter().any(prepares);
    let mut late = Vec::new();
    effects.retain(|effect| {
        let Effect::Save(record) = effect else { return true };
        let (drops, moves) = match record {
            Record::Promise { .. } if own => (mutant!(BallotUnsaved), mutant!(BallotBeforeSave)),
            Record::Promise { .. } => (mutant!(PromiseUnsaved), mutant!(PromiseBeforeSave)),
            Record::Accept { .. } => (mutant!(AcceptUnsaved), mutant!(AcceptBeforeSave)),
            Record::Decide { .. } => (mutant!(DecisionUnsaved), mutant!(DecisionBeforeSave)),
            Record::Generation { .. } => (mutant!(GenerationUnsaved), mutant!(GenerationBeforeSave)),
            Record::Log(log::Promise { .. }) => (mutant!(EpochPromiseUnsaved), mutant!(EpochPromiseBeforeSave)),
            Record::Log(log::Append { .. }) => (mutant!(EntriesUnsaved), mutant!(EntriesBeforeSave)),
            Record::Log(log::Sync { .. } | log::Install { .. }) => {
                (mutant!(BeginningUnsaved), mutant!(BeginningBeforeSave))
            }
            _ if Eventual::saved(record).is_some() => (mutant!(BoardUnsaved), mutant!(BoardBeforeSave)),
            _ if Register::saved(record).is_some() => (mutant!(RegisterUnsaved), mutant!(RegisterBeforeSave)),
            _ => (false, false),
        };
        if moves {
            late.push(effect.clone());
        }
        !drops && !moves
    });
    effects.append(&mut late);
}

#[cfg(test)]
mod tests;
