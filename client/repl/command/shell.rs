//! Commands that the shell handles itself. Only `history <key>` calls a node.

pub(super) mod exit;
pub(crate) mod help;
pub(super) mod history;
pub(super) mod sleep;
