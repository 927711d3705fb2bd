//! `compact`: has the nodes forget the past of keys.

use synod::api::Wrote;

use super::{log_position, put_wrote};
use crate::repl::command::{Answered, Command, Definition, Ended, Lab, Status};

pub(crate) const COMMAND: Definition = Definition {
    usage: "compact <counter>",
    summary: "forget the past of keys",
    help: "\
All nodes forget what the keys were before this entry of the log. A read or a
watch that goes back further is refused from then on. The nodes also forget by
themselves: 'limits' says when.

Example:
  compact 17",
    parse: |words| {
        let counter = words.number("counter")?;
        Ok(Command::new(format!("compact {counter}"), counter, compact).beginning_a_run())
    },
    ..Definition::COMMON
};

fn compact(lab: &mut Lab, counter: &u64) -> Ended {
    let done: Answered<Wrote> = lab.caller.write("kv.compact", |options| (counter, options))?;
    put_wrote(&mut lab.console, &done);
    lab.console.say_good(format!("What was before counter {counter} is forgotten ({}).", log_position(&done.answer)));
    Ok(Status::Done)
}
