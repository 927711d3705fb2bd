//! Golden scripts for the overlays: a few nodes, calls to them, and the messages between them.

use std::fmt::Write as _;

use synod_testkit::scripts::{Args, Fallible, Interpreter, key as option, pos, separated, word};

use super::net::{Member, Net, Outcome, id};
use crate::Out;
use crate::overlay::{Call, Key, Message, Options};
use crate::types::{NodeId, RequestId, Value};

/// The commands and outputs that differ between the overlays.
pub(crate) trait Scripted: Member {
    /// Describes a message; `None` for periodic maintenance.
    fn describe_message(message: &Message) -> Option<String>;
    /// The data on a node, in one line.
    fn describe_keys(&self) -> String;
    /// Describes a node's state other than its keys.
    fn show(&self) -> String;
    /// Makes a node leave or rejoin; `false` for any other command.
    fn join_or_leave(&mut self, name: &str, request: RequestId, deadline_ticks: u64, out: &mut Out) -> bool;
}

/// The network before a script's first command, `nodes`.
pub(crate) fn empty<P: Scripted>() -> Net<P> {
    Net::new(Options::default(), 1)
}

fn show<P: Scripted>(from: NodeId, to: NodeId, message: &Message) -> Option<String> {
    P::describe_message(message).map(|text| format!("{from} → {to} {text}"))
}

impl<P: Scripted> Interpreter for Net<P> {
    fn command(&mut self, name: &str, args: &mut Args<'_>) -> Fallible<String> {
        let result = run(self, name, args)?;
        Ok(self.shown.drain(..).map(|line| line + "\n").chain([result]).collect())
    }
}

/// nodes 5 [seed=1] [run=600] [neighbours=3] [ttl=7]: the nodes all know each other
fn nodes<P: Scripted>(args: &mut Args<'_>) -> Fallible<Net<P>> {
    let count: u32 = pos(args)?;
    let mut options = Options::default();
    options.flood.neighbours = option(args, "neighbours")?.unwrap_or(options.flood.neighbours);
    options.flood.time_to_live = option(args, "ttl")?.unwrap_or(options.flood.time_to_live);
    let mut net = Net::new(options, option(args, "seed")?.unwrap_or(1));
    net.durable = true;
    let chain: bool = option(args, "chain")?.unwrap_or(false);
    for node in 1..=count {
        let others = (1..=count).filter(|&other| other != node && (!chain || u32::abs_diff(other, node) == 1));
        net.add(others.map(id).collect());
    }
    net.run(option(args, "run")?.unwrap_or(600));
    Ok(net)
}

fn run<P: Scripted>(net: &mut Net<P>, name: &str, args: &mut Args<'_>) -> Fallible<String> {
    let mut text = String::new();
    match name {
        "nodes" => *net = nodes(args)?,
        "run" => net.run(pos(args)?),
        "trace" => net.watch = if word(args)? == "on" { Some(show::<P>) } else { None },
        "set" | "get" | "remove" => {
            let (on, key) = (node(args)?, key(args)?);
            let call = match name {
                "set" => Call::Set { key, value: Value::new(word(args)?) },
                "get" => Call::Get { key },
                _ => Call::Remove { key },
            };
            let deadline = option(args, "deadline")?.unwrap_or(500);
            let outcome = net.ask(on, call, deadline);
            writeln!(text, "{}", describe(&outcome))?;
        }
        "leave" | "join" => {
            let (on, request) = (node(args)?, net.name());
            let mut knows = false;
            net.step(on, |node, out| knows = node.join_or_leave(name, request, 3000, out));
            if !knows {
                return Err(format!("this overlay knows no '{name}'").into());
            }
            let outcome = (0..3000).find_map(|_| {
                net.tick();
                net.take(request)
            });
            writeln!(text, "{}", outcome.map_or_else(|| "no answer".to_owned(), |outcome| describe(&outcome)))?;
        }
        "crash" => net.crash(node(args)?),
        "start" => net.start(node(args)?),
        // cut 1,2 3,4,5: in both directions
        "cut" => {
            let (left, right) = (separated(args, ',')?, separated(args, ',')?);
            for one in left.into_iter().map(id) {
                for other in right.iter().copied().map(id) {
                    net.cut(one, other);
                    net.cut(other, one);
                }
            }
        }
        // lose 1 2: in one direction
        "lose" => {
            let (from, to) = (node(args)?, node(args)?);
            net.cut(from, to);
        }
        "heal" => net.heal(),
        "holds" => {
            for (id, node) in net.running() {
                writeln!(text, "{id}: {}", node.describe_keys())?;
            }
        }
        "show" => {
            let node = net.node(node(args)?).ok_or("it is down")?;
            writeln!(text, "{}", node.show())?;
        }
        name => return Err(format!("there is no command '{name}'").into()),
    }
    Ok(text)
}

fn node(args: &mut Args<'_>) -> Fallible<NodeId> {
    Ok(id(pos(args)?))
}

fn key(args: &mut Args<'_>) -> Fallible<Key> {
    Key::new(word(args)?).ok_or_else(|| "the key is too long".into())
}

fn describe(outcome: &Outcome) -> String {
    match outcome {
        Ok(answer) => {
            let value = answer.value.as_ref().map_or_else(|| "-".to_owned(), |value| format!("'{value}'"));
            let hops: Vec<String> = answer.hops.iter().map(NodeId::to_string).collect();
            let copies = answer.copies;
            format!("{value}, copies {copies}, by {}", hops.join(" → "))
        }
        Err(failure) => failure.to_string(),
    }
}

/// Keys and their values, in one line.
pub(crate) fn format_items(items: &crate::overlay::items::Items) -> String {
    let mut items: Vec<String> = items
        .iter()
        .map(|(key, version)| {
            let value = version.value.as_ref().map_or_else(|| "removed".to_owned(), |value| format!("'{value}'"));
            format!("{key} = {value} ({}.{})", version.stamp.counter, version.stamp.node)
        })
        .collect();
    items.sort();
    if items.is_empty() { "nothing".to_owned() } else { items.join(", ") }
}

/// Declares functions as tests, and lists them in `TABLES` for the mutant suite.
macro_rules! tables {
    ($($name:ident)*) => {
        mod run {
            $(#[test] fn $name() { super::$name(); })*
        }
        pub(crate) const TABLES: &[(&str, fn())] = &[$((stringify!($name), $name)),*];
    };
}
pub(crate) use tables;
