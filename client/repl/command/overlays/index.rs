//! `index`: looks up keys in a central index.

use super::{complete, missing, parse};
use crate::repl::command::Definition;

pub(crate) const COMMAND: Definition = Definition {
    usage: "index set|get|remove <key> [...]",
    summary: "look up keys in a central index",
    forms: &[
        ("index set <key> <v> [port]", "store a key on one node"),
        ("index get <key> [port]", "query the index, then the key's holder"),
        ("index remove <key> [port]", "remove a key from the index"),
    ],
    help: "\
The node with the lowest ID is the index: it records which node holds each key.
A lookup takes two hops, whatever the number of nodes.

Watch for: the index is a single point of failure. Crash it, and lookups fail.

Examples:
  index set song tune 8002
  index get song 8004
  index remove song",
    parse,
    complete,
    missing,
    ..Definition::COMMON
};
