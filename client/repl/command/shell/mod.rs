//! About the shell itself: what it does without any node.

pub(super) mod exit;
pub(crate) mod help;
pub(super) mod history;
pub(super) mod sleep;
