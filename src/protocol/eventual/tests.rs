//! Tests of the board with scripts, and with operations in random order.

pub(crate) mod adapter;
mod properties;
pub(crate) mod scripts;
pub(crate) mod state_loss;
