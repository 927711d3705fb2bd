//! `A_wins`: the previous value is already chosen.

use synod::control::race::Case;

use super::{complete, parse};
use crate::repl::command::Definition;

pub(crate) const COMMAND: Definition = Definition {
    usage: "A_wins <p1> <p2> <v1> <v2>",
    summary: "race: v1 is chosen before p2 starts",
    help: "\
Result: both return v1.

Node p1 proposes v1 and gets it chosen. Then p2 proposes v2. Its promises
report v1, so it drops its own value and proposes v1 instead.

Watch for: both nodes return v1, although p2 has the higher ballot. A chosen
value never changes.

To follow the race step by step, add --pace 1s, or --step to advance with
Enter. --quiz lets you predict each turning point. --diagram draws the race.

Example:
  A_wins 8000 8001 red blue",
    parse: |words| parse(words, Case::AWins),
    complete,
    ..Definition::COMMON
};
