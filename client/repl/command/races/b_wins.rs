//! `B_wins`: the previous value is not chosen, but the new proposer sees it.

use synod::control::race::Case;

use super::{complete, parse};
use crate::repl::command::Definition;

pub(crate) const COMMAND: Definition = Definition {
    usage: "B_wins <p1> <p2> <v1> <v2>",
    summary: "race: v1 is not chosen, but p2 sees it",
    help: "\
Result: both return v1, p2 first.

Node p1 proposes v1, but is delayed after only one node has accepted it: the
node in both majorities. Then p2 proposes v2 with a higher ballot. That node's
promise reports v1, so p2 adopts v1, gets it chosen and returns first. Then p1
continues and succeeds too.

Watch for: p2 cannot know whether v1 was chosen. It must assume so, because a
chosen value could produce exactly the same promises. Both return v1.

To follow the race step by step, add --pace 1s, or --step to advance with
Enter. --quiz lets you predict each turning point. --diagram draws the race.

Example:
  B_wins 8000 8001 red blue",
    parse: |words| parse(words, Case::BWins),
    complete,
    ..Definition::COMMON
};
