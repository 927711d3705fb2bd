//! `BB_wins`: the previous value is not chosen, and the new proposer does not see it.

use synod::control::race::Case;

use super::{complete, parse};
use crate::repl::command::Definition;

pub(crate) const COMMAND: Definition = Definition {
    usage: "BB_wins <p1> <p2> <v1> <v2>",
    summary: "race: v1 is not chosen, p2 misses it",
    help: "\
Result: both answer v2.

The node p1 collects its promises and is held up before a node that p2 asks
has accepted v1. Then p2 comes with a higher ballot, hears of no earlier
value, and gets v2 chosen. When p1 goes on, its accepts are refused, because a
majority has promised p2's ballot by now. It tries again with a higher ballot,
and this time it learns v2.

Watch for: the refused accepts, p1's second ballot, and that both answer v2.
The one who started first does not always win.

To follow it step by step, add --pace 1s, or --step to go on with Enter. With
--quiz you predict each turning point. --diagram draws the race at its end.

Example:
  BB_wins 8000 8001 red blue",
    parse: |words| parse(words, Case::BBWins),
    complete,
    ..Definition::COMMON
};
