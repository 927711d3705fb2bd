//! `livelock`: two proposers pre-empt each other round after round.

use synod::control::race::{Case, Rounds};

use super::{complete, parse};
use crate::repl::command::Definition;

pub(crate) const COMMAND: Definition = Definition {
    usage: "livelock <p1> <p2> <v1> <v2> [rounds]",
    // The course spells it so.
    aliases: &["Licelock"],
    summary: "race: they keep blocking each other",
    help: "\
Result: both answer the same value.

Each proposer gets its promises just before the other one's accepts arrive, so
all those accepts are refused and each must try again with a higher ballot.
Nothing wrong is ever decided, but nothing is decided at all. After the given
rounds (1 to 50, or 9 if you do not say) one of them waits, so that the other
gets through alone. With --rounds forever they go on until Ctrl-C, a round
each second or at the given --pace.

Watch for: the ballots that climb while nothing is accepted. Outside a race,
random pauses decide which proposer waits; here p1 wins after an odd number of
rounds, and p2 after an even one. This is why real systems elect a leader.

To follow it step by step, add --pace 1s, or --step to go on with Enter. With
--quiz you predict each turning point. --diagram draws the race at its end.

Examples:
  livelock 8000 8001 red blue
  livelock 8000 8004 1 2 20
  livelock 8000 8001 red blue --rounds forever",
    parse: |words| parse(words, Case::Livelock(Rounds::default())),
    complete,
    ..Definition::COMMON
};
