//! `BB_wins`: the previous value is not chosen, and the new proposer does not see it.

use synod::control::race::Case;

use super::{complete, parse};
use crate::repl::command::Definition;

pub(crate) const COMMAND: Definition = Definition {
    usage: "BB_wins <p1> <p2> <v1> <v2>",
    summary: "race: v1 is not chosen, p2 misses it",
    help: "\
Result: both return v2.

Node p1 collects its promises, but only a minority accepts v1. Then p2 proposes
with a higher ballot to the other nodes, sees no accepted value, and gets v2
chosen. The remaining Accepts of p1 are rejected, because a majority has
promised p2's ballot. It retries with a higher ballot and learns v2.

Watch for: the nodes that accept v1, the rejected Accepts, and p1's second
ballot. An accepted value is not yet a chosen one.

To follow the race step by step, add --pace 1s, or --step to advance with
Enter. --quiz lets you predict each turning point. --diagram draws the race.

Example:
  BB_wins 8000 8001 red blue",
    parse: |words| parse(words, Case::BBWins),
    complete,
    ..Definition::COMMON
};
