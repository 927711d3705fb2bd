//! `del`: deletes a key.

use serde_json::json;
use synod::api::{KeyOptions, Listed, OperationRow, ReadOptions, TxnAnswer, Wrote};
use synod::protocol::faults::TOO_LARGE;
use synod::protocol::service::txn;

use super::{log_position, put_wrote};
use crate::repl::command::{
    Answered, Arguments, Command, Definition, Ended, Failed, Kind, Lab, Status, UsageError, one_line, word_of,
};

pub(crate) const COMMAND: Definition = Definition {
    usage: "del <key>",
    summary: "delete a key",
    forms: &[("del <key>", "delete a key"), ("del --prefix <prefix>", "delete all keys with a prefix")],
    help: "\
Up to 1000 keys with a prefix are deleted atomically. More are deleted in
several steps, so other clients may see some of them gone before the rest.

Examples:
  del color
  del --prefix limits/",
    parse: |words| parse(words).map(Command::beginning_a_run),
    complete: |typed| typed.known(1, Kind::Key),
    takes_node: true,
    ..Definition::COMMON
};

fn parse(words: &mut Arguments<'_>) -> Result<Command, UsageError> {
    let (is_prefix, key) = (words.option("--prefix"), words.text("key")?);
    Ok(if is_prefix || words.takes("--prefix") {
        Command::new(format!("del --prefix {}", word_of(&key)), key, |lab, prefix| del_prefix(lab, prefix))
    } else {
        Command::new(format!("del {}", word_of(&key)), key, |lab, key| del(lab, key))
    })
}

fn del(lab: &mut Lab, key: &str) -> Ended {
    let done: Answered<Wrote> = lab.caller.write_fenced("kv.delete", |options| (key, options))?;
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

fn del_prefix(lab: &mut Lab, prefix: &str) -> Ended {
    let mut deleted = 0;
    let done = delete_in_steps(lab, prefix, &mut deleted).map_err(|failed| match deleted {
        0 => failed,
        _ => {
            let text =
                format!("deleted {deleted} keys, and then a step failed; run the command again: {}", failed.text);
            Failed { status: Status::Unknown, text, ..failed }
        }
    })?;
    deleted += done.answer.deleted.unwrap_or(0);
    put_wrote(&mut lab.console, &done);
    lab.console.put("deleted", json!(deleted));
    let (keys, position) = (if deleted == 1 { "key" } else { "keys" }, log_position(&done.answer));
    lab.console.say_good(format!("Deleted {deleted} {keys} with the prefix '{}' ({position}).", one_line(prefix)));
    Ok(Status::Done)
}

/// Deletes keys page by page until one call can delete the rest, and returns the result of that last call. `deleted`
/// counts the keys deleted in the earlier pages.
fn delete_in_steps(lab: &mut Lab, prefix: &str, deleted: &mut u64) -> Result<Answered<Wrote>, Failed> {
    loop {
        let refusal = match lab.caller.write_fenced("kv.delete_prefix", |options| (prefix, options)) {
            Err(failed) if failed.is(TOO_LARGE) && !lab.is_interrupted() => failed,
            done => return done,
        };
        let names = |ReadOptions { deadline_ms, .. }| {
            (prefix, KeyOptions { deadline_ms, keys: Some(true), ..KeyOptions::default() })
        };
        let page: Listed = lab.caller.read("kv.list", names)?.answer;
        let keys = page.keys.filter(|keys| !keys.is_empty()).ok_or(refusal)?;
        let deletes: Vec<_> =
            keys.into_iter().map(|key| OperationRow { delete: Some(key), ..OperationRow::default() }).collect();
        for batch in deletes.chunks(txn::MOST) {
            let none: &[OperationRow] = &[];
            let done: TxnAnswer = lab.caller.write_fenced("kv.txn", |options| (none, batch, none, options))?.answer;
            *deleted += done.results.iter().filter(|result| result.version.is_some()).count() as u64;
        }
    }
}
