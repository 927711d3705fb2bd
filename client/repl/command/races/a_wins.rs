//! `A_wins`: the previous value is already chosen.

use synod::control::race::Case;

use super::{complete, parse};
use crate::repl::command::Definition;

pub(crate) const COMMAND: Definition = Definition {
    usage: "A_wins <p1> <p2> <v1> <v2>",
    summary: "race: v1 is chosen before p2 comes",
    help: "\
Result: both answer v1.

The node p1 proposes v1 and gets it chosen. Then p2 comes with v2. The
promises it collects tell it about v1, so it gives up its own value and
proposes v1 again.

Watch for: both nodes answer v1, although p2 has the higher ballot. A chosen
value stays chosen.

To follow it step by step, add --pace 1s, or --step to go on with Enter. With
--quiz you predict each turning point. --diagram draws the race at its end.

Example:
  A_wins 8000 8001 red blue",
    parse: |words| parse(words, Case::AWins),
    complete,
    ..Definition::COMMON
};
