//! Single-decree Paxos.

use std::fmt;

use super::{Call, Model};
use crate::{Answer, Op};

/// An instance of single-decree Paxos: the first proposal that takes effect is chosen permanently, and every proposer
/// gets its value.
///
/// A lab node serves `decided` from what it has learned, so *undecided* is always a correct result; a value must have been
/// chosen before. Lab restarts, which delete decisions, must not occur in a history.
#[derive(Debug, Clone, Copy, Default)]
pub struct Decision;

/// The chosen value, if any.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct Chosen(Option<String>);

impl Model for Decision {
    type State = Chosen;

    fn initial(&self) -> Chosen {
        Chosen(None)
    }

    fn step(&self, state: &Chosen, call: &Call<'_>) -> Option<Chosen> {
        let after = match call.op() {
            Op::Propose { value, .. } => Chosen(Some(state.0.as_ref().unwrap_or(value).clone())),
            _ => state.clone(),
        };
        let fits = match call.answer() {
            Some(Answer::Chosen { value }) => after.0.as_ref() == Some(value),
            _ => true,
        };
        fits.then_some(after)
    }
}

impl fmt::Display for Chosen {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0 {
            Some(value) => write!(f, "{value:?} is chosen"),
            None => write!(f, "nothing is chosen"),
        }
    }
}
