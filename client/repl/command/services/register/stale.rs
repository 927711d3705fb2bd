//! Demonstrates a stale read on the running nodes, first with disjoint quorums and then with intersecting ones.

use std::time::{Duration, Instant};

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::json;
use synod::api::{Held, Quorum, ReadAnswer, RegisterOptions, Written};
use synod::protocol::types::Value;
use synod::protocol::values::shown;
use synod::xmlrpc::Value as Wire;

use super::options;
use crate::repl::command::{Ended, Failed, Lab, Literal, Port, Status};

/// The message kind that is held, to keep the value from the other nodes.
const GATE: &str = "register.store";
/// The TTL of the gates, so that they open if the shell is killed.
const GATE_MS: u32 = 20_000;
/// The deadline in milliseconds of the majority write, which is expected to time out.
const SHORT_DEADLINE_MS: u32 = 300;
const TIMEOUT: Duration = Duration::from_secs(5);
const POLL: Duration = Duration::from_millis(5);

pub(super) fn stale(lab: &mut Lab, (): &()) -> Ended {
    let ports = lab.cluster.acceptors();
    let [writer, reader, ..] = ports[..] else {
        return Err(Failed::refused("a stale read needs at least two nodes".to_owned()));
    };
    for (port, status) in lab.statuses_of_acceptors() {
        match status {
            Ok(status) if status.mode == "lab" => {}
            Ok(_) => {
                let text = format!("node {port} is a production node, and rejects quorums below a majority");
                return Err(Failed::refused(text));
            }
            Err(error) => return Err(Failed::of(port, &error)),
        }
    }
    let before: Quorum = call_node(lab, writer, "register.quorum", &())?;
    let before = (before.read, before.write);
    let shown = run_demo(lab, writer, reader, &ports);
    // Restores the quorums and opens the gates, even after a failure.
    for port in [writer, reader] {
        let _: Quorum = call_node(lab, port, "register.quorum", &before)?;
    }
    for to in ports.iter().filter(|&&port| port != writer) {
        let _: Wire = call_node(lab, writer, "lab.gate.release", &(GATE, to.number()))?;
    }
    shown
}

fn run_demo(lab: &mut Lab, writer: Port, reader: Port, ports: &[Port]) -> Ended {
    let others: Vec<Port> = ports.iter().copied().filter(|&port| port != writer).collect();
    let name = "stale-demo";
    lab.console.say(format!("1. 'old' is written at {writer}, to a majority."));
    let _: Written = call_node(lab, writer, "register.write", &(name, encode_text("old")?, options()))?;
    lab.console
        .say(format!("2. {writer} and {reader} now use read and write quorums of one: 1 + 1 ≤ {}.", ports.len()));
    for port in [writer, reader] {
        let _: Quorum = call_node(lab, port, "register.quorum", &(1, 1))?;
    }
    wait_until_stored(lab, reader, name, "old")?;
    lab.console.say(format!("3. Store messages from {writer} to the other nodes are held back."));
    hold_stores(lab, writer, &others)?;
    lab.console
        .say(format!("4. 'new' is written at {writer}: its own copy is a write quorum, so the write is acknowledged."));
    let written: Written = call_node(lab, writer, "register.write", &(name, encode_text("new")?, options()))?;
    let stale = read_demo(lab, reader, name)?;
    let found = stale.clone().unwrap_or_else(|| "nothing".to_owned());
    lab.console.say(format!("5. A later read at {reader} queries only {reader}, and returns '{found}'."));
    let is_stale = stale.as_deref() == Some("old");
    lab.console.put_all(json!({ "stale": is_stale, "read": stale, "written": written.timestamp }));
    if is_stale {
        lab.console.say_bad("That is a stale read: the write of 'new' was acknowledged before it started.");
    }
    for to in &others {
        let _: Wire = call_node(lab, writer, "lab.gate.release", &(GATE, to.number()))?;
    }
    wait_until_stored(lab, reader, name, "new")?;
    hold_stores(lab, writer, &others)?;
    let majority = (ports.len() / 2 + 1) as u64;
    lab.console.say(format!(
        "6. The held messages are delivered, and new ones are held. Both quorums are now {majority}, so they \
         intersect: {majority} + {majority} > {}.",
        ports.len()
    ));
    for port in [writer, reader] {
        let _: Quorum = call_node(lab, port, "register.quorum", &(majority, majority))?;
    }
    let short = RegisterOptions { deadline_ms: Some(SHORT_DEADLINE_MS), i8: None };
    match call_node::<_, Written>(lab, writer, "register.write", &(name, encode_text("newest")?, short)) {
        Ok(_) => return Err(Failed::refused("the write was acknowledged although its messages were held")),
        Err(failed) if failed.code.is_some() => {
            lab.console.say(format!("7. 'newest' is written at {writer} in the same way, and is not acknowledged:"));
            lab.console.say(format!("   {}", failed.text));
        }
        Err(failed) => return Err(failed),
    }
    let after = read_demo(lab, reader, name)?.unwrap_or_else(|| "nothing".to_owned());
    lab.console.put("read_with_majorities", json!(after));
    lab.console.say(format!(
        "8. A read at {reader} queries a majority and returns '{after}': it misses no acknowledged write."
    ));
    let explanation = format!(
        "With R = W = 1, 'new' was written to {writer} alone, and a read of {reader} alone returned '{found}': the \
         quorums did not overlap. With R = W = {majority} they always do. 'diagram' draws the final read."
    );
    lab.report_operation(vec![explanation], None);
    if is_stale { Ok(Status::Done) } else { Err(Failed::refused("the read was not stale; try again")) }
}

fn hold_stores(lab: &Lab, writer: Port, others: &[Port]) -> Result<(), Failed> {
    others.iter().try_for_each(|to| {
        call_node::<_, Held>(lab, writer, "lab.gate.hold", &(GATE, to.number(), GATE_MS)).map(|_| ())
    })
}

/// Waits until a node returns this value from its local state.
fn wait_until_stored(lab: &Lab, port: Port, name: &str, value: &str) -> Result<(), Failed> {
    let deadline = Instant::now() + TIMEOUT;
    while read_demo(lab, port, name)?.as_deref() != Some(value) {
        if Instant::now() > deadline {
            return Err(Failed::refused(format!("timed out waiting for {port} to store '{value}'; try again")));
        }
        std::thread::sleep(POLL);
    }
    Ok(())
}

fn read_demo(lab: &Lab, port: Port, name: &str) -> Result<Option<String>, Failed> {
    let read: ReadAnswer = call_node(lab, port, "register.read", &(name, options()))?;
    Ok(read.value.as_ref().map(shown))
}

fn call_node<P: Serialize, T: DeserializeOwned>(lab: &Lab, port: Port, method: &str, params: &P) -> Result<T, Failed> {
    Ok(lab.ask_one(Some(port), method, params)?.answer)
}

fn encode_text(text: &str) -> Result<Value, Failed> {
    Literal::Text(text.to_owned()).encoded()
}
