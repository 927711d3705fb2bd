//! `B_wins`: the previous value is not chosen, but the new proposer sees it.

use synod::control::race::Case;

use super::{complete, parse};
use crate::repl::command::Definition;

pub(crate) const COMMAND: Definition = Definition {
    usage: "B_wins <p1> <p2> <v1> <v2>",
    summary: "race: v1 is not chosen, but p2 sees it",
    help: "\
Result: both answer v1, p2 first.

The node p1 proposes v1, but only one node accepts it before p1 is held up:
the one node that both majorities share. Then p2 comes with a higher ballot
and v2. That one node tells it about v1, so p2 adopts v1, gets it chosen and
answers first. After that p1 goes on and succeeds too.

Watch for: p2 cannot know whether v1 was chosen. It must assume so, because a
chosen value would look exactly like this. Both answer v1.

To follow it step by step, add --pace 1s, or --step to go on with Enter. With
--quiz you predict each turning point. --diagram draws the race at its end.

Example:
  B_wins 8000 8001 red blue",
    parse: |words| parse(words, Case::BWins),
    complete,
    ..Definition::COMMON
};
