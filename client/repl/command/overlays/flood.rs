//! `flood`: looks up keys by flooding an unstructured overlay.

use super::{complete, missing, parse};
use crate::repl::command::Definition;

pub(crate) const COMMAND: Definition = Definition {
    usage: "flood set|get|remove <key> [...]",
    summary: "look up keys by flooding",
    forms: &[
        ("flood set <key> <v> [port]", "store a key on one node"),
        ("flood get <key> [port]", "flood a query through the neighbours"),
        ("flood remove <key> [port]", "remove a key from all reachable nodes"),
    ],
    help: "\
The overlay is unstructured: each node forwards a query to a few neighbours,
for at most seven hops, and never forwards the same query twice. A key that is
not found may still exist, too far away or on a node that is down.

Examples:
  flood set song tune 8002
  flood get song 8004",
    parse,
    complete,
    missing,
    ..Definition::COMMON
};
