//! A quorum register.

use std::fmt;

use super::{Call, Model};
use crate::{Answer, Op};

/// A register: a read returns the value written last.
#[derive(Debug, Clone, Copy, Default)]
pub struct Register;

/// The value of a register.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct RegisterState(Option<String>);

impl Model for Register {
    type State = RegisterState;

    fn initial(&self) -> RegisterState {
        RegisterState(None)
    }

    fn step(&self, state: &RegisterState, call: &Call<'_>) -> Option<RegisterState> {
        if let Op::WriteRegister { value, .. } = call.op() {
            return Some(RegisterState(Some(value.clone())));
        }
        let fits = match call.answer() {
            Some(Answer::Found { value, .. }) => state.0.as_ref() == Some(value),
            Some(Answer::Absent) => state.0.is_none(),
            _ => true,
        };
        fits.then(|| state.clone())
    }
}

impl fmt::Display for RegisterState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0 {
            Some(value) => write!(f, "it holds {value:?}"),
            None => write!(f, "it is empty"),
        }
    }
}
