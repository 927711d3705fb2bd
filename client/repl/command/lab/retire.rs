//! `retire`: permanently frees the Paxos instances with a prefix.

use synod::api::Wrote;

use crate::repl::command::services::{log_position, put_wrote};
use crate::repl::command::{
    Answered, Arguments, Command, Definition, Ended, Failed, Lab, Status, UsageError, and, one_line, word_of,
};

pub(crate) const COMMAND: Definition = Definition {
    usage: "retire <prefix>",
    summary: "delete Paxos instances permanently",
    help: "\
Every node deletes the values and decided files of all instances whose names
begin with the prefix. These names can never be used again, so none is decided
twice. Only an administrator may do this. At a terminal you must confirm it,
unless you add --yes.

Watch for: 'jobs/1' also covers 'jobs/10'. End the prefix with a separator.

Examples:
  retire jobs/2026-11/ --yes",
    parse,
    takes_node: true,
    ..Definition::COMMON
};

fn parse(words: &mut Arguments<'_>) -> Result<Command, UsageError> {
    let (has_yes, prefix) = (words.takes("--yes"), words.text("prefix")?);
    let has_yes = has_yes || words.takes("--yes");
    let line = format!("retire {}{}", word_of(&prefix), and(has_yes.then_some("--yes")));
    Ok(Command::new(line, (prefix, has_yes), retire).beginning_a_run())
}

fn retire(lab: &mut Lab, (prefix, has_yes): &(String, bool)) -> Ended {
    let shown = one_line(prefix);
    if !has_yes && lab.declines(&format!("Permanently delete all instances that begin with '{shown}'?")) {
        return Err(Failed::refused("nothing was retired"));
    }
    let done: Answered<Wrote> = lab.caller.write("retire", |options| (prefix, options))?;
    put_wrote(&mut lab.console, &done);
    lab.console.say_good(format!("The prefix '{shown}' is retired ({}).", log_position(&done.answer)));
    Ok(Status::Done)
}
