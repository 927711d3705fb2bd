//! `compact`: discards old key history.

use synod::api::Wrote;

use super::{log_position, put_wrote};
use crate::repl::command::{Answered, Command, Definition, Ended, Lab, Status};

pub(crate) const COMMAND: Definition = Definition {
    usage: "compact <revision>",
    summary: "discard old key history",
    help: "\
Discards the key history before this revision on all nodes. Reads and watches
at earlier revisions then fail. The nodes also compact automatically: see
'limits'.

Example:
  compact 17",
    parse: |words| {
        let counter = words.number("revision")?;
        Ok(Command::new(format!("compact {counter}"), counter, compact).beginning_a_run())
    },
    takes_node: true,
    ..Definition::COMMON
};

fn compact(lab: &mut Lab, counter: &u64) -> Ended {
    let done: Answered<Wrote> = lab.caller.write("kv.compact", |options| (counter, options))?;
    put_wrote(&mut lab.console, &done);
    lab.console
        .say_good(format!("Compacted the key history before revision {counter} ({}).", log_position(&done.answer)));
    Ok(Status::Done)
}
