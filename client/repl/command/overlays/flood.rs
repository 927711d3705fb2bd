//! `flood`: keys that are found by asking around.

use super::{OF_KEYS, complete, missing, of_keys};
use crate::repl::command::Definition;

pub(crate) const COMMAND: Definition = Definition {
    usage: "flood set|get|remove <key> [...]",
    summary: "keys that are found by asking around",
    forms: &[
        ("flood set <key> <v> [port]", "set a key on the node that is asked"),
        ("flood get <key> [port]", "ask the neighbours, and they ask theirs"),
        ("flood remove <key> [port]", "have all holders in reach forget a key"),
    ],
    help: "\
There is no order: a node that is asked passes the question on to a few
neighbours, at most seven hops far, and no node passes on a question twice.
What is not found may be there, but too far away, or on a node that is down.

Examples:
  flood set song tune 8002
  flood get song 8004",
    parse: |words| {
        let verb = words.keyword(&OF_KEYS)?;
        of_keys(words, verb)
    },
    complete,
    missing,
    ..Definition::COMMON
};
