//! `livelock`: two proposers pre-empt each other round after round.

use synod::control::race::{Case, Rounds};

use super::{complete, parse};
use crate::repl::command::Definition;

pub(crate) const COMMAND: Definition = Definition {
    usage: "livelock <p1> <p2> <v1> <v2> [rounds]",
    // The spelling that the course uses.
    aliases: &["Licelock"],
    summary: "race: p1 and p2 pre-empt each other",
    help: "\
Result: both return the same value.

Each proposer collects its promises just before the other's Accepts arrive, so
those Accepts are rejected and the other retries with a higher ballot. Safety
holds, but there is no progress: no value is chosen. After the given number of
rounds (1 to 50, default 9) one proposer backs off and the other succeeds. With
--rounds forever they continue until Ctrl-C, at one round per second or at the
given --pace.

Watch for: ballots rise while nothing is accepted. Normally, random backoff
breaks the tie; here p1 wins after an odd number of rounds, and p2 after an
even number. This is why production systems elect a leader.

To follow the race step by step, add --pace 1s, or --step to advance with
Enter. --quiz lets you predict each turning point. --diagram draws the race.

Examples:
  livelock 8000 8001 red blue
  livelock 8000 8004 1 2 20
  livelock 8000 8001 red blue --rounds forever",
    parse: |words| parse(words, Case::Livelock(Rounds::default())),
    complete,
    ..Definition::COMMON
};
