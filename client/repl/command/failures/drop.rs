//! `drop`: makes links lose messages at random.

use super::{Change, complete_link_set, link_set};
use crate::repl::command::{Arguments, Command, Definition, UsageError, shown};
use synod_client::environment::address::to_number;

pub(crate) const COMMAND: Definition = Definition {
    usage: "drop <percent> <ports> -> <ports>",
    summary: "make links lose messages",
    help: "\
Each message on these links is lost with the given probability.

Examples:
  drop 30% 8000 -> 8001
  drop 50% all <-> all",
    parse: |words| {
        let (percent, link_set) = (percent(words)?, link_set(words)?);
        Ok(Command::new(format!("drop {percent}% {link_set}"), (percent, link_set), |lab, (percent, link_set)| {
            link_set.change(lab, Change::Drop { percent: *percent }, &format!("loses {percent}% of messages"))
        }))
    },
    complete: |typed| complete_link_set(typed, 2),
    ..Definition::COMMON
};

/// Parses a percentage such as `30%`.
fn percent(words: &mut Arguments<'_>) -> Result<u32, UsageError> {
    let word = words.word("percentage")?;
    let number = word.raw.strip_suffix('%').filter(|digits| !digits.is_empty()).and_then(to_number);
    number.filter(|percent| *percent <= 100).ok_or_else(|| {
        words.error(&format!("expected a percentage from 0% to 100%, such as 30%, got '{}'", shown(word.raw)))
    })
}
