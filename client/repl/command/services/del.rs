//! `del`: deletes a key.

use serde_json::json;
use synod::api::Wrote;

use super::{log_position, put_wrote};
use crate::repl::command::{Answered, Command, Definition, Ended, Kind, Lab, Status, one_line};

pub(crate) const COMMAND: Definition = Definition {
    usage: "del <key>",
    summary: "delete a key",
    help: "\
Example:
  del color",
    parse: |words| words.only_text("key", |lab, key| del(lab, key)).map(Command::beginning_a_run),
    complete: |typed| typed.known(1, Kind::Key),
    ..Definition::COMMON
};

fn del(lab: &mut Lab, key: &str) -> Ended {
    let done: Answered<Wrote> = lab.caller.guarded("kv.delete", |options| (key, options))?;
    put_wrote(&mut lab.console, &done);
    lab.console.put("found", json!(done.answer.version.is_some()));
    let (key, position) = (one_line(key), log_position(&done.answer));
    match done.answer.version {
        Some(version) => {
            lab.console.put("version", json!(version));
            lab.console.say_good(format!("Key '{key}' was deleted (version {version}; {position})."));
        }
        None => lab.console.say(format!("Key '{key}' did not exist ({position}).")),
    }
    Ok(Status::Done)
}
