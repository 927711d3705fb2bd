//! `index`: keys whose holders one node knows.

use super::{OF_KEYS, complete, missing, of_keys};
use crate::repl::command::Definition;

pub(crate) const COMMAND: Definition = Definition {
    usage: "index set|get|remove <key> [...]",
    summary: "keys whose holders one node knows",
    forms: &[
        ("index set <key> <v> [port]", "set a key on the node that is asked"),
        ("index get <key> [port]", "ask the index, then the holder"),
        ("index remove <key> [port]", "take a key out of the index"),
    ],
    help: "\
One node, the one with the lowest id, is the index: it knows who holds which
key. That takes two hops, however many nodes there are.

Watch for: crash the index, and nothing is found any more.

Examples:
  index set song tune 8002
  index get song 8004
  index remove song",
    parse: |words| {
        let verb = words.keyword(&OF_KEYS)?;
        of_keys(words, verb)
    },
    complete,
    missing,
    ..Definition::COMMON
};
