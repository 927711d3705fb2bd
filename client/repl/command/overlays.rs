//! Commands for the peer-to-peer overlays, which store keys and show the route of each lookup.

pub(super) mod dht;
pub(super) mod flood;
pub(super) mod index;

use serde::Serialize;
use serde_json::json;
use synod::api::KeyAnswer;
use synod::protocol::types::NodeId;
use synod::protocol::values::shown;

use crate::repl::command::{
    Answered, Arguments, Command, Definition, Ended, Failed, Lab, Literal, Port, Status, Typed, UsageError, Word, and,
    one_line, word_of,
};
use crate::value::with_value;

/// What can be done with the keys of every overlay.
const OF_KEYS: [&str; 3] = ["set", "get", "remove"];

/// A key of an overlay, which is named by the command's first word and the first part of its methods' names.
#[derive(Debug)]
struct Key {
    overlay: &'static str,
    name: String,
    /// Which node is asked; any, if none is named.
    on: Option<Port>,
}

/// What stands behind one of [`OF_KEYS`].
fn of_keys(words: &mut Arguments<'_>, verb: &str) -> Result<Command, UsageError> {
    let (overlay, name) = (words.definition.name(), words.text("key")?);
    let value = if verb == "set" { Some(words.value("value")?) } else { None };
    let on = optional_port(words)?;
    let spelling = format!("{overlay} {verb} {}{}{}", word_of(&name), and(value.as_ref()), and(on));
    let key = Key { overlay, name, on };
    let command = match value {
        Some(value) => Command::new(spelling, (key, value), set),
        None => Command::new(spelling, key, if verb == "get" { get } else { remove }),
    };
    Ok(command.beginning_a_run())
}

fn optional_port(words: &mut Arguments<'_>) -> Result<Option<Port>, UsageError> {
    if words.is_at_end() { Ok(None) } else { words.port("port").map(Some) }
}

/// What follows the verb.
fn complete(typed: &Typed<'_>) -> Vec<String> {
    let port_is_next = match typed.words {
        [_, verb] => ["join", "leave", "ring", "fingers"].iter().any(|word| verb.is(word)),
        [_, verb, _] => verb.is("get") || verb.is("remove"),
        [_, verb, _, _] => verb.is("set"),
        _ => false,
    };
    if port_is_next { typed.any_port() } else { typed.first(&["set ", "get ", "remove "]) }
}

fn missing(definition: &Definition, words: &[Word<'_>]) -> String {
    let verbs = [
        ("set", "<key> <v> [port]"),
        ("get", "<key> [port]"),
        ("remove", "<key> [port]"),
        ("ring", "[port]"),
        ("fingers", "[port]"),
        ("join", "<port>"),
        ("leave", "<port>"),
    ];
    definition.missing_after_verb(words, &verbs)
}

fn set(lab: &mut Lab, (key, value): &(Key, Literal)) -> Ended {
    let value = value.encoded()?;
    let done = call(lab, key.overlay, "set", &(&key.name, &value), key.on)?;
    let (key, value, route) = (one_line(&key.name), one_line(&shown(&value)), route(&done.answer.hops));
    let copies = many(done.answer.copies, "copy", "copies");
    lab.console.say_good(format!("Key '{key}' is '{value}' ({copies}). {route}"));
    Ok(Status::Done)
}

fn get(lab: &mut Lab, key: &Key) -> Ended {
    let Answered { answer: got, .. } = call(lab, key.overlay, "get", &(&key.name,), key.on)?;
    lab.console.put("found", json!(got.found));
    let Some(value) = got.value else {
        let (key, overlay, route) = (one_line(&key.name), key.overlay, route(&got.hops));
        return Err(Failed::refused(format!("key '{key}' not found by {overlay}. {route}")));
    };
    lab.console.put_all(with_value(json!({}), &value));
    lab.console.say(shown(&value));
    lab.console.say(route(&got.hops));
    Ok(Status::Done)
}

fn remove(lab: &mut Lab, key: &Key) -> Ended {
    let done = call(lab, key.overlay, "remove", &(&key.name,), key.on)?;
    let (key, copies) = (one_line(&key.name), many(done.answer.copies, "copy", "copies"));
    lab.console.say_good(format!("Key '{key}' was removed ({copies}). {}", route(&done.answer.hops)));
    Ok(Status::Done)
}

/// Calls a method that answers with a route, and notes that for programs.
fn call<P: Serialize>(
    lab: &mut Lab,
    overlay: &str,
    verb: &str,
    params: &P,
    on: Option<Port>,
) -> Result<Answered<KeyAnswer>, Failed> {
    let done: Answered<KeyAnswer> = lab.ask_one(on, &format!("{overlay}.{verb}"), params)?;
    lab.console.put_all(json!({ "node": done.node.number(), "hops": done.answer.hops, "copies": done.answer.copies }));
    if OF_KEYS.contains(&verb) {
        let lookup = format!("{} looked up the key. {}", done.node, route(&done.answer.hops));
        lab.report_operation(vec![lookup, rule(overlay).to_owned()], None);
    }
    Ok(done)
}

/// How an overlay finds a key.
fn rule(overlay: &str) -> &'static str {
    match overlay {
        "dht" => {
            "The key is hashed to a position on the ring, and the next node on the ring owns it. Each node on the \
             route names a closer one, until the owner is found. The owner and its two successors hold the copies."
        }
        "flood" => {
            "A key stays on the node where it was set. Each node passes a query on to its neighbours, and a holder \
             responds directly. A write queries first, to supersede older versions."
        }
        _ => {
            "A key stays on the node where it was set. One node keeps an index of the holders, so a lookup takes at \
             most two hops, and fails while that node is down."
        }
    }
}

/// The route, as a sentence: `Route: 8000 → 8003 → 8004.`
fn route(hops: &[NodeId]) -> String {
    let hops: Vec<String> = hops.iter().map(NodeId::to_string).collect();
    format!("Route: {}.", hops.join(" → "))
}

fn many(count: u64, one: &str, more: &str) -> String {
    format!("{count} {}", if count == 1 { one } else { more })
}
