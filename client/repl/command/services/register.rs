//! `register`: quorum registers, which need no leader.

use serde_json::json;
use synod::api::{Quorum, ReadAnswer, RegisterOptions, Written};
use synod::rpc::client::CallError;

use super::{on, print_value};
use crate::cluster::caller::ATTEMPT;
use crate::repl::command::traces::scenario;
use crate::repl::command::{
    Answered, Arguments, Command, Definition, Ended, Failed, Lab, Literal, Port, Status, UsageError, and, one_line,
    word_of,
};

pub(crate) const COMMAND: Definition = Definition {
    usage: "register write|read|quorum [...]",
    summary: "read and write quorum registers",
    forms: &[
        ("register write <name> <value> [on <port>]", "write to a write quorum"),
        ("register read [--raw] <name> [on <port>]", "read a quorum, with read repair"),
        ("register quorum [<read> <write>]", "show or set the quorum sizes"),
        ("register stale", "demonstrate a stale read"),
    ],
    help: "\
By default both quorums are majorities, so every read quorum intersects every
write quorum. Production nodes reject sizes below a majority; lab nodes allow
them. 'register stale' plays the scenarios quorum-overlap and quorum-stale, in
which a read sees, and then misses, an acknowledged write.

Examples:
  register write x 5
  register read x on 8002",
    parse,
    complete: |typed| typed.first(&["write ", "read ", "quorum", "stale"]),
    ..Definition::COMMON
};

fn parse(words: &mut Arguments<'_>) -> Result<Command, UsageError> {
    Ok(match words.keyword(&["write", "read", "quorum", "stale"])? {
        "write" => {
            let name = words.text("register name")?;
            let (value, port) = match words.file()? {
                Some(file) => (file, words.on_node()?),
                None => words.rest_and_node("value", Arguments::bare_value)?,
            };
            // The confirmation names the node.
            words.ambiguous_node = None;
            let spelling = format!("register write {} {value}{}", word_of(&name), on(port));
            Command::new(spelling, (name, value, port), write)
        }
        "read" => {
            let (is_raw, name, port) = (words.takes("--raw"), words.text("register name")?, words.on_node()?);
            let spelling = format!("register read{} {}{}", and(is_raw.then_some("--raw")), word_of(&name), on(port));
            Command::new(spelling, (name, port, is_raw), read)
        }
        "quorum" if words.is_at_end() => Command::new("register quorum", None, quorums),
        "quorum" => {
            let (read, write) = (words.number("read quorum")?, words.number("write quorum")?);
            Command::new(format!("register quorum {read} {write}"), Some((read, write)), quorums)
        }
        _ => Command::new("register stale", (), stale),
    })
}

/// Options with the shell's deadline for one attempt.
fn options() -> RegisterOptions {
    RegisterOptions { deadline_ms: u32::try_from(ATTEMPT.as_millis()).ok(), i8: None }
}

fn write(lab: &mut Lab, (name, value, on): &(String, Literal, Option<Port>)) -> Ended {
    let encoded = value.encoded()?;
    let Answered { node, answer: written } =
        lab.ask_one::<_, Written>(*on, "register.write", &(name, &encoded, options()))?;
    lab.console.put_all(json!({ "node": node.number(), "timestamp": written.timestamp }));
    let (name, value) = (one_line(name), value.summary());
    let through = on.map(|_| format!(", written on {node}")).unwrap_or_default();
    lab.console.say_good(format!("Register '{name}' is {value}{through} (timestamp {}).", written.timestamp));
    Ok(Status::Done)
}

fn read(lab: &mut Lab, (name, on, is_raw): &(String, Option<Port>, bool)) -> Ended {
    let Answered { node, answer: read } = lab.ask_one::<_, ReadAnswer>(*on, "register.read", &(name, options()))?;
    lab.console.put_all(json!({ "node": node.number(), "found": read.found }));
    let (Some(value), Some(timestamp)) = (read.value, read.timestamp) else {
        return Err(Failed::refused(format!("register '{}' was never written", one_line(name))));
    };
    lab.console.put("timestamp", json!(timestamp));
    print_value(&mut lab.console, &value, *is_raw);
    Ok(Status::Done)
}

fn stale(lab: &mut Lab, (): &()) -> Ended {
    let fresh = scenario::show(lab, "quorum-overlap")?;
    let results = scenario::show(lab, "quorum-stale")?;
    let is_stale = results["read"] == "old";
    lab.console.put_all(results);
    lab.console.put_all(json!({ "stale": is_stale, "read_with_majorities": fresh["read"] }));
    if is_stale { Ok(Status::Done) } else { Err(Failed::refused("the read was not stale; try again")) }
}

/// Shows the read and write quorum sizes, after setting them if `sizes` is given.
fn quorums(lab: &mut Lab, sizes: &Option<(u64, u64)>) -> Ended {
    let answers = lab.ask_each(&lab.cluster.acceptors(), |member| match sizes {
        Some(sizes) => member.quick.call::<_, Quorum>("register.quorum", sizes),
        None => member.quick.call::<_, Quorum>("register.quorum", &()),
    });
    let (mut worst, mut nodes, mut are_disjoint) = (Status::Done, Vec::new(), false);
    for (port, answer) in answers {
        match answer {
            Ok(quorum) => {
                nodes.push(json!({ "node": port.number(), "quorum": quorum }));
                are_disjoint |= !quorum.intersect;
                let Quorum { read, write, nodes, .. } = quorum;
                lab.console.say(format!("Node {port}: read quorum {read} of {nodes}, write quorum {write}."));
            }
            Err(CallError::Unreachable(_)) => lab.console.say_bad(format!("Node {port} is down.")),
            Err(error) => worst = worst.max(lab.fail(&Failed::of(port, &error))),
        }
    }
    lab.console.put("nodes", json!(nodes));
    if are_disjoint {
        lab.console.say_bad("These quorums do not intersect: reads can be stale ('register stale' shows how).");
    }
    Ok(worst)
}
