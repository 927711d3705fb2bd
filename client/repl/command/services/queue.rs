//! `queue`: items that wait for a client.

use std::time::Duration;

use serde_json::json;
use synod::api::{ItemRow, ListedItems, LockAnswer, ReadOptions, Wrote};

use super::{all_pages, log_position, put_wrote, value_line};
use crate::repl::command::values::decimal_seconds;
use crate::repl::command::{
    Answered, Arguments, Command, Definition, Ended, Failed, Kind, Lab, Literal, Status, UsageError, and, one_line,
    word_of,
};

/// For how long an item is taken if the command gives no time.
const DEFAULT_TTL: Duration = Duration::from_secs(30);

pub(crate) const COMMAND: Definition = Definition {
    usage: "queue put|take|ack|list <name> [...]",
    summary: "items, each for one client",
    forms: &[
        ("queue put <name> <v>", "add an item"),
        ("queue take <name> [s]", "take the first item for a time"),
        ("queue ack <name> <token>", "remove an item that is done"),
        ("queue list <name>", "show the items"),
    ],
    help: "\
Each item is one client's at a time, the oldest first. Who has taken an item
has so many seconds (30 if you do not say) to do the work and to acknowledge
the item with its token. If that does not come, the item goes to the next
client. A queue needs not be made: it is there with its first item.

A queue is the lock of the same name: 'locks' shows who has items, and
'unlock <name>' gives one back at once.

Examples:
  queue put mails to ann
  queue take mails 60
  queue ack mails 7",
    parse,
    complete: |typed| match typed.words {
        [_, verb] if verb.is("put") || verb.is("ack") => typed.known_and_more(2, Kind::Queue),
        [_, _] => typed.known(2, Kind::Queue),
        _ => typed.first(&["put ", "take ", "ack ", "list "]),
    },
    missing: |definition, words| {
        let verbs = [("put", "<name> <v>"), ("take", "<name> [s]"), ("ack", "<name> <token>"), ("list", "<name>")];
        definition.missing_after_verb(words, &verbs)
    },
    ..Definition::COMMON
};

fn parse(words: &mut Arguments<'_>) -> Result<Command, UsageError> {
    let verb = words.keyword(&["put", "take", "ack", "list"])?;
    let name = words.text("queue's name")?;
    let spelling = format!("queue {verb} {}", word_of(&name));
    Ok(match verb {
        "put" => {
            let value = words.rest_of_line("value")?;
            Command::new(format!("{spelling} {value}"), (name, value), put).beginning_a_run()
        }
        "take" => {
            let ttl = if words.is_at_end() { None } else { Some(words.seconds()?) };
            Command::new(format!("{spelling}{}", and(ttl.map(decimal_seconds))), (name, ttl), take).beginning_a_run()
        }
        "ack" => {
            let token = words.number("token")?;
            Command::new(format!("{spelling} {token}"), (name, token), acknowledge).beginning_a_run()
        }
        _ => Command::new(spelling, name, list),
    })
}

fn put(lab: &mut Lab, (name, value): &(String, Literal)) -> Ended {
    let value = value.encoded()?;
    let done: Answered<Wrote> = lab.caller.guarded("queue.put", |options| (name, &value, options))?;
    let id = done.answer.id.unwrap_or(0);
    put_wrote(&mut lab.console, &done);
    lab.console.put("id", json!(id));
    lab.console.say_good(format!("Item {id} is in queue '{}' ({}).", one_line(name), log_position(&done.answer)));
    Ok(Status::Done)
}

fn take(lab: &mut Lab, (name, ttl): &(String, Option<Duration>)) -> Ended {
    let (owner, ttl) = (lab.caller.name().to_owned(), ttl.unwrap_or(DEFAULT_TTL));
    let params = |options| (name, &owner, ttl.as_millis() as u64, 0, options);
    // Who asks again under the same name gets the same item again.
    let Answered { node, answer } =
        lab.caller.fork().until(&lab.interrupted).write::<_, LockAnswer>("queue.take", params)?;
    lab.console.put_all(json!({ "node": node.number(), "taken": answer }));
    let (Some(item), Some(token)) = (answer.item, answer.token) else {
        return Err(Failed::refused(format!("queue '{}' has no item that no client has; try again", one_line(name))));
    };
    let (value, seconds) = (value_line(&item.value), decimal_seconds(ttl));
    lab.console.say_good(format!("Item {} is '{value}', yours for {seconds} s, with token {token}.", item.id));
    Ok(Status::Done)
}

fn acknowledge(lab: &mut Lab, (name, token): &(String, u64)) -> Ended {
    let done: Answered<Wrote> = lab.caller.write("queue.ack", |options| (name, token, options))?;
    put_wrote(&mut lab.console, &done);
    lab.console.say_good(format!("The item is done, and no longer in queue '{}'.", one_line(name)));
    Ok(Status::Done)
}

fn list(lab: &mut Lab, name: &String) -> Ended {
    let items = all_pages(|last: Option<&ItemRow>| {
        let after = last.map(|row| row.id.to_string());
        let list = |options| (name, ReadOptions { after, ..options });
        lab.caller.read::<_, ListedItems>("queue.list", list).map(|page| page.answer.entries)
    })?;
    lab.console.put("items", json!(items));
    let rows = items.iter().map(|item| {
        let (owner, token) = (item.owner.as_deref().map_or_else(|| "-".to_owned(), one_line), item.token);
        let token = token.map_or_else(|| "-".to_owned(), |token| token.to_string());
        [item.id.to_string(), value_line(&item.value), item.deliveries.to_string(), owner, token]
    });
    let none = format!("Queue '{}' has no items.", one_line(name));
    lab.console.table(["item", "value", "taken so often", "taken by", "token"], &[0, 2, 4], rows, &none);
    Ok(Status::Done)
}
