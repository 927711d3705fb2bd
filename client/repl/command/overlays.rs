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

/// The verbs that all overlays have.
const KEY_VERBS: [&str; 3] = ["set", "get", "remove"];

/// A key in an overlay. The overlay's name is both the command's name and the prefix of its methods.
#[derive(Debug)]
struct Key {
    overlay: &'static str,
    name: String,
    /// The node to call; `None` for any.
    on: Option<Port>,
}

impl Key {
    /// Returns `false` if the key is in a ring that remains unstable.
    fn wait_for_ring(&self, lab: &Lab) -> bool {
        self.overlay != "dht" || dht::wait_until_stable(lab)
    }
}

/// Parses the arguments after one of [`KEY_VERBS`].
fn parse_key_command(words: &mut Arguments<'_>, verb: &str) -> Result<Command, UsageError> {
    let (overlay, name) = (words.definition.name(), words.text("key")?);
    let value = if verb == "set" { Some(words.value("value")?) } else { None };
    let on = words.on_node()?;
    let spelling = format!("{overlay} {verb} {}{}{}", word_of(&name), and(value.as_ref()), and(on));
    let key = Key { overlay, name, on };
    let command = match value {
        Some(value) => Command::new(spelling, (key, value), set),
        None => Command::new(spelling, key, if verb == "get" { get } else { remove }),
    };
    Ok(command.beginning_a_run())
}

/// Parses the command of an overlay that has only the [`KEY_VERBS`].
fn parse(words: &mut Arguments<'_>) -> Result<Command, UsageError> {
    let verb = words.keyword(&KEY_VERBS)?;
    parse_key_command(words, verb)
}

/// Completes the verb and the port.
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
    key.wait_for_ring(lab);
    let done = call(lab, key.overlay, "set", &(&key.name, &value), key.on)?;
    let (key, value, route) = (one_line(&key.name), one_line(&shown(&value)), route(&done.answer.hops));
    let copies = pluralize(done.answer.copies, "copy", "copies");
    lab.console.say_good(format!("Key '{key}' is '{value}' ({copies}). {route}"));
    Ok(Status::Done)
}

fn get(lab: &mut Lab, key: &Key) -> Ended {
    let is_stable = key.wait_for_ring(lab);
    let Answered { answer: got, .. } = call(lab, key.overlay, "get", &(&key.name,), key.on)?;
    lab.console.put("found", json!(got.found));
    let Some(value) = got.value else {
        let (key, overlay, route) = (one_line(&key.name), key.overlay, route(&got.hops));
        let doubt = if is_stable { "" } else { ", but it may exist: the nodes do not agree on one ring" };
        return Err(Failed::refused(format!("key '{key}' not found by {overlay}{doubt}. {route}")));
    };
    lab.console.put_all(with_value(json!({}), &value));
    lab.console.say(shown(&value));
    lab.console.say(route(&got.hops));
    Ok(Status::Done)
}

fn remove(lab: &mut Lab, key: &Key) -> Ended {
    key.wait_for_ring(lab);
    let done = call(lab, key.overlay, "remove", &(&key.name,), key.on)?;
    let (key, copies) = (one_line(&key.name), pluralize(done.answer.copies, "copy", "copies"));
    lab.console.say_good(format!("Key '{key}' was removed ({copies}). {}", route(&done.answer.hops)));
    Ok(Status::Done)
}

/// Calls an overlay method, and adds the returned route to the JSON output.
fn call<P: Serialize>(
    lab: &mut Lab,
    overlay: &str,
    verb: &str,
    params: &P,
    on: Option<Port>,
) -> Result<Answered<KeyAnswer>, Failed> {
    let done: Answered<KeyAnswer> = lab.ask_one(on, &format!("{overlay}.{verb}"), params)?;
    lab.console.put_all(json!({ "node": done.node.number(), "hops": done.answer.hops, "copies": done.answer.copies }));
    if KEY_VERBS.contains(&verb) {
        let lookup = format!("{} looked up the key. {}", done.node, route(&done.answer.hops));
        lab.report_operation(vec![lookup, lookup_description(overlay).to_owned()]);
    }
    Ok(done)
}

/// Describes an overlay's lookup algorithm.
fn lookup_description(overlay: &str) -> &'static str {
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

fn pluralize(count: u64, one: &str, more: &str) -> String {
    format!("{count} {}", if count == 1 { one } else { more })
}
