//! Fault injection commands: cut, slow or lossy links, held messages and paused processes.

pub(super) mod cut;
pub(super) mod delay;
pub(super) mod drop;
pub(super) mod faults;
pub(super) mod heal;
pub(super) mod hold;
pub(super) mod partition;
pub(super) mod pause;
pub(super) mod release;
pub(super) mod resume;
pub(super) mod step;

use std::fmt;

use rustix::process::Signal;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::json;
use synod::control::network::{self, Change};
use synod::rpc::client::CallError;

use crate::repl::command::{Arguments, Ended, Failed, Lab, Port, Status, Typed, UsageError};

/// A directed link: sender and receiver.
type Link = (Port, Port);

/// A set of links: from each node in `from` to each in `to`, and back if `both`. `None` means all nodes.
#[derive(Debug)]
struct LinkSet {
    from: Option<Vec<Port>>,
    to: Option<Vec<Port>>,
    both: bool,
}

impl fmt::Display for LinkSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ends = |ends: &Option<Vec<Port>>| ends.as_deref().map_or_else(|| "all".to_owned(), comma_separated);
        write!(f, "{} {} {}", ends(&self.from), if self.both { "<->" } else { "->" }, ends(&self.to))
    }
}

fn comma_separated(ports: &[Port]) -> String {
    ports.iter().map(Port::to_string).collect::<Vec<_>>().join(",")
}

/// Parses the rest of the line as `8000 -> 8001,8002` or `8000 <-> all`.
fn link_set(words: &mut Arguments<'_>) -> Result<LinkSet, UsageError> {
    let rest = words.rest();
    let (both, arrow) = if rest.contains("<->") { (true, "<->") } else { (false, "->") };
    let Some((from, to)) = rest.split_once(arrow) else {
        return Err(words.error("expected a link such as 8000 -> 8001, or 8000 <-> 8001 for both directions"));
    };
    let (from, to) = (parse_side(words, from)?, parse_side(words, to)?);
    if let Some([port]) = from.as_deref()
        && from == to
    {
        return Err(words.error(&format!("a link needs two different nodes, but both ends are {port}")));
    }
    Ok(LinkSet { from, to, both })
}

fn parse_side(words: &Arguments<'_>, text: &str) -> Result<Option<Vec<Port>>, UsageError> {
    if text.trim().eq_ignore_ascii_case("all") { Ok(None) } else { ports(words, text).map(Some) }
}

fn ports(words: &Arguments<'_>, text: &str) -> Result<Vec<Port>, UsageError> {
    text.split(',').map(|port| words.to_port(port.trim(), "port")).collect()
}

/// Completes `<ports> -> <ports>`, which starts after `before` words.
fn complete_link_set(typed: &Typed<'_>, before: usize) -> Vec<String> {
    let names = typed.any_port().into_iter().chain(["all".to_owned()]);
    match typed.words.get(before..) {
        Some([]) => names.map(|name| format!("{name} ")).collect(),
        Some([_]) => vec!["-> ".to_owned(), "<-> ".to_owned()],
        // A link's two ends must differ, so do not offer the port that was already typed.
        Some([first, _]) => names.filter(|name| name != first.raw).collect(),
        _ => Vec::new(),
    }
}

impl LinkSet {
    /// Changes each link, and prints `what` as the links' new state.
    fn change(&self, lab: &mut Lab, change: Change, what: &str) -> Ended {
        let links = self.links(&lab.cluster.ports())?;
        refuse_paused(lab, links.iter().map(|(from, _)| *from))?;
        let nodes = Vec::from_iter(links.iter().map(|(from, to)| (from.node(), to.node())));
        network::change(&lab.cluster, &nodes, change)?.iter().for_each(|line| lab.console.say_bad(line));
        Self::report(lab, &links, what)
    }

    fn report(lab: &mut Lab, links: &[Link], what: &str) -> Ended {
        let named: Vec<String> = links.iter().map(|(from, to)| format!("{from} → {to}")).collect();
        lab.console.put("links", json!(links.iter().map(|(a, b)| [a.number(), b.number()]).collect::<Vec<_>>()));
        lab.console.say(match named.as_slice() {
            [] => "No link is affected.".to_owned(),
            [one] => format!("{one} {what}."),
            [one, .., last] if named.len() > 4 => format!("{one} to {last} ({} links): each {what}.", named.len()),
            all => format!("{}: each {what}.", all.join(", ")),
        });
        Ok(Status::Done)
    }

    /// The individual links, in a cluster of these nodes.
    fn links(&self, ports: &[Port]) -> Result<Vec<Link>, Failed> {
        let known = |ends: &Option<Vec<Port>>| {
            let ends = ends.clone().unwrap_or_else(|| ports.to_vec());
            let unknown_node = ends.iter().find(|port| !ports.contains(port)).copied();
            unknown_node.map_or(Ok(ends), |unknown_node| Err(Failed::unknown_node(unknown_node, ports)))
        };
        let (from, to) = (known(&self.from)?, known(&self.to)?);
        let there = from.iter().flat_map(|&from| to.iter().map(move |&to| (from, to)));
        let back = there.clone().map(|(from, to)| (to, from)).filter(|_| self.both);
        let mut links: Vec<Link> = there.chain(back).filter(|(from, to)| from != to).collect();
        links.sort_unstable();
        links.dedup();
        Ok(links)
    }
}

/// A paused node cannot change its links or gates, so a command would be left half done.
fn refuse_paused(lab: &Lab, senders: impl IntoIterator<Item = Port>) -> Result<(), Failed> {
    senders.into_iter().find(|port| lab.cluster.is_paused(*port)).map_or(Ok(()), |port| {
        let text = format!("unavailable: node {port} is paused; run 'resume {port}' first; nothing was done");
        Err(Failed::new(Status::Unavailable, text))
    })
}

/// Calls a gate method; `None` if the node is down, and so has no gates.
fn call<T: DeserializeOwned>(
    lab: &Lab,
    port: Port,
    method: &str,
    params: &impl Serialize,
) -> Result<Option<T>, Failed> {
    match lab.member(port)?.quick.call(method, params) {
        Ok(answer) => Ok(Some(answer)),
        Err(CallError::Unreachable(_)) => Ok(None),
        Err(error) => Err(Failed::of(port, &error)),
    }
}

/// Sends a node's process a signal.
fn signal(lab: &mut Lab, port: Port, signal: Signal, what: &str) -> Ended {
    lab.cluster.signal(port, signal)?;
    lab.console.say(format!("Node {port} {what}."));
    Ok(Status::Done)
}
