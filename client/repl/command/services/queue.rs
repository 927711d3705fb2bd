//! `queue`: work queues, whose items are leased to one client at a time.

use std::time::Duration;

use serde_json::json;
use synod::api::{ItemRow, ListedItems, LockAnswer, Wrote, all_rows};

use super::{log_position, put_wrote, value_line};
use crate::repl::command::values::decimal_seconds;
use crate::repl::command::{
    Answered, Arguments, Command, Definition, Ended, Failed, Kind, Lab, Literal, Notation, Status, UsageError, and,
    one_line, word_of,
};
use crate::value::with_value;

/// The default lease of an item.
const DEFAULT_TTL: Duration = Duration::from_secs(30);

pub(crate) const COMMAND: Definition = Definition {
    usage: "queue put|take|ack|list <name> [...]",
    summary: "use a work queue",
    forms: &[
        ("queue put <name> <v>", "add an item"),
        ("queue take <name> [s]", "lease the oldest available item"),
        ("queue ack <name> <token>", "acknowledge and remove an item"),
        ("queue list <name>", "show the items"),
    ],
    help: "\
Items are leased to one client at a time, oldest first. The client has [s]
seconds (default 30) to process the item and acknowledge it with its token.
Otherwise the item is redelivered to the next client. A queue is created with
its first item.

A queue is a lock of the same name: 'locks' shows who holds items, and
'unlock <name>' returns one to the queue at once.

Examples:
  queue put mails to ann
  queue take mails 60
  queue ack mails 7",
    parse,
    complete: |typed| match typed.words {
        [_, verb] if verb.is("put") || verb.is("ack") => typed.known_with_space(2, Kind::Queue),
        [_, _] => typed.known(2, Kind::Queue),
        _ => typed.first(&["put ", "take ", "ack ", "list "]),
    },
    missing: |definition, words| {
        let verbs = [("put", "<name> <v>"), ("take", "<name> [s]"), ("ack", "<name> <token>"), ("list", "<name>")];
        definition.missing_after_verb(words, &verbs)
    },
    takes_node: true,
    ..Definition::COMMON
};

fn parse(words: &mut Arguments<'_>) -> Result<Command, UsageError> {
    let verb = words.keyword(&["put", "take", "ack", "list"])?;
    let name = words.text("queue name")?;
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
    let done: Answered<Wrote> = lab.caller.write_fenced("queue.put", |options| (name, &value, options))?;
    let id = done.answer.id.unwrap_or(0);
    put_wrote(&mut lab.console, &done);
    lab.console.put("id", json!(id));
    lab.console.say_good(format!("Item {id} is in queue '{}' ({}).", one_line(name), log_position(&done.answer)));
    Ok(Status::Done)
}

fn take(lab: &mut Lab, (name, ttl): &(String, Option<Duration>)) -> Ended {
    let (owner, ttl) = (lab.caller.name().to_owned(), ttl.unwrap_or(DEFAULT_TTL));
    let params = |options| (name, &owner, ttl.as_millis() as u64, 0, options);
    // Use a new client ID, because a repeated request from the same client would get the same item.
    let Answered { node, answer } =
        lab.caller.fork().until(&lab.interrupted).write::<_, LockAnswer>("queue.take", params)?;
    let mut taken = json!(answer);
    if let Some(item) = &answer.item {
        taken["item"] = json_of(item);
    }
    lab.console.put_all(json!({ "node": node.number(), "taken": taken }));
    let (Some(item), Some(token)) = (answer.item, answer.token) else {
        return Err(Failed::refused(format!("queue '{}' has no available item; try again", one_line(name))));
    };
    let (value, seconds) = (value_line(&item.value), decimal_seconds(ttl));
    lab.console.say_good(format!("Item {} is '{value}', leased for {seconds} s, with token {token}.", item.id));
    Ok(Status::Done)
}

fn acknowledge(lab: &mut Lab, (name, token): &(String, u64)) -> Ended {
    let done: Answered<Wrote> = lab.caller.write("queue.ack", |options| (name, token, options))?;
    put_wrote(&mut lab.console, &done);
    lab.console.say_good(format!("The item was acknowledged and removed from queue '{}'.", one_line(name)));
    Ok(Status::Done)
}

fn list(lab: &mut Lab, name: &String) -> Ended {
    let items = all_rows(|start| {
        let list = |options| (name, start.options(options));
        lab.caller.read::<_, ListedItems>("queue.list", list).map(|page| page.answer)
    })?;
    lab.console.put("items", items.iter().map(json_of).collect());
    let notation = Notation::of(items.iter().map(|item| &item.value));
    let rows = items.iter().map(|item| {
        let (owner, token) = (item.owner.as_deref().map_or_else(|| "-".to_owned(), one_line), item.token);
        let token = token.map_or_else(|| "-".to_owned(), |token| token.to_string());
        [item.id.to_string(), notation.cell(&item.value), item.deliveries.to_string(), owner, token]
    });
    let none = format!("Queue '{}' has no items.", one_line(name));
    lab.console.table(["item", "value", "deliveries", "holder", "token"], &[0, 2, 4], rows, &none);
    Ok(Status::Done)
}

fn json_of(item: &ItemRow) -> serde_json::Value {
    with_value(json!(item), &item.value)
}
