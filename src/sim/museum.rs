//! Common mistakes in implementations of these protocols, each with a short counterexample.
//!
//! An [`Exhibit`] enables [mutants](synod_protocol::mutants) in the real protocol, inside a simulated cluster. Tests
//! check that each run violates an invariant with the mistake, that it does not without it, and that every one of its
//! choices is needed.

mod exhibits;

pub use exhibits::EXHIBITS;
use serde::Serialize;
use synod_protocol::mutants::Mutant;

use super::Protocol;
use super::manual::Session;

/// One mistake.
#[derive(Debug, PartialEq, Eq, Serialize)]
pub struct Exhibit {
    /// Its name in commands: `broken-promise`.
    pub name: &'static str,
    /// The mistake in a few words.
    pub title: &'static str,
    /// The protocol in which it is made.
    pub protocol: Protocol,
    /// A description of the wrong code.
    pub mistake: &'static str,
    /// Why the run goes wrong.
    pub explanation: &'static str,
    /// The paper that states the violated rule, and a paraphrase of the rule.
    pub paper: &'static str,
    #[serde(skip)]
    pub(super) mutants: &'static [Mutant],
    /// The run, as [`Session::save`] writes it.
    #[serde(skip)]
    run: &'static str,
}

// Checks at compile time that every exhibit's mutants exist in release builds. Those builds have fewer mutants than
// test builds, so no test would notice a missing one.
const _: () = {
    let mut exhibits = EXHIBITS;
    while let [exhibit, rest @ ..] = exhibits {
        let mut mutants = exhibit.mutants;
        while let [mutant, rest @ ..] = mutants {
            assert!(mutant.is_in_museum(), "Mutant::is_in_museum must list the mutants of all exhibits");
            mutants = rest;
        }
        exhibits = rest;
    }
};

/// The exhibit with this name, ignoring case.
///
/// # Errors
/// There is none; the message explains how to list them.
pub fn find(name: &str) -> Result<&'static Exhibit, String> {
    let found = EXHIBITS.iter().find(|exhibit| exhibit.name.eq_ignore_ascii_case(name));
    found.ok_or_else(|| {
        format!("exhibit '{:.60}' not found; run 'museum' to list the exhibits", name.escape_debug().to_string())
    })
}

impl Exhibit {
    /// Plays the run to its end.
    ///
    /// # Errors
    /// The protocol has changed so that the run is not possible any more.
    pub fn play(&self) -> Result<Session, String> {
        Session::open(self.run).map(|(session, _)| session).map_err(|why| format!("{}: {why}", self.name))
    }
}
