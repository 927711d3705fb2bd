//! The choices of an interactive run, and their syntax in files and on the page.

use std::fmt;
use std::str::FromStr;

use synod_protocol::types::NodeId;

use crate::Protocol;

/// The most ticks of one choice.
const MAX_TICKS: u64 = 1000;
/// The longest value, text or key, in characters.
const MAX_TEXT_CHARS: usize = 256;

/// One step of a run. `Display` gives one line, which `FromStr` reads.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Choice {
    /// `propose 8000 red`: a client calls a node.
    Call(NodeId, Request),
    /// `deliver 8000 8001 Prepare 1.8000`: something happens to a message in flight.
    Message(Handling, MessageName),
    /// `crash 8000`: the node loses its volatile state and its unsynced records.
    Crash(NodeId),
    /// `restart 8000`: the node starts from its disk; if it is up, it crashes first.
    Restart(NodeId),
    /// `timeout 8000`: advances only this node's clock, until the node sends a non-routine message. Routine messages
    /// such as heartbeats are dropped meanwhile.
    Timeout(NodeId),
    /// `cut 8000 8001`: drops all further messages between these nodes. Without a second node, cuts all links of the
    /// first.
    Cut(NodeId, Option<NodeId>),
    /// `heal`: all links work again.
    Heal,
    /// `tick 5`: this many ticks of 10 ms pass, and no message arrives.
    Tick(u64),
    /// `wait`: time passes and routine messages such as heartbeats arrive, until a node sends another message; at most 3 s.
    Wait,
    /// `settle`: all messages that are not delayed arrive, the oldest first, and so do the responses.
    Settle,
    /// `run 50`: this many ticks pass, with a `settle` before the first and after each.
    Run(u64),
    /// `replay 310`: the seed decides what happens, up to this protocol step. Only before any other choice.
    Replay(u64),
}

/// An action on a message in flight.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Handling {
    /// The message arrives.
    Deliver,
    /// The message is lost.
    Drop,
    /// The message is duplicated.
    Double,
    /// The message is held back: `settle` and `run` do not deliver it.
    Delay,
    /// The message arrives, and its receiver crashes before its disk has synced.
    Interrupt,
}

/// Names a message by its content, so that a choice keeps its meaning when earlier choices change.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct MessageName {
    /// The sender.
    pub from: NodeId,
    /// The receiver.
    pub to: NodeId,
    /// Its kind, and its ballot or stamp if it has one: `Prepare 1.8000`.
    pub label: String,
    /// Distinguishes messages with the same sender, receiver and label. The oldest is 1; the syntax is `#2`.
    pub number: usize,
}

/// A client's call. For writes without an explicit value, the simulation generates a unique one that identifies the
/// call.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Request {
    /// Paxos: proposes a value.
    Propose(String),
    /// Elections and the log: forces an election.
    Elect,
    /// The log and the register: writes the next value.
    Write,
    /// The log and the register: reads.
    Read,
    /// The board: adds a post.
    Post(String),
    /// The board: replaces the text of the first post.
    Edit(String),
    /// The board: deletes the first post.
    Delete,
    /// The hash table: sets this key to the next value.
    Set(String),
    /// The hash table: gets this key.
    Get(String),
    /// The hash table: leaves the ring.
    Leave,
    /// The hash table: joins the ring.
    Join,
    /// Two-phase commit: the called node coordinates a transfer of this amount, from the next node's account to the
    /// account of the node after that.
    Transfer(u32),
}

impl Request {
    /// Returns one example of each request that the protocol supports. `calls`, the number of calls so far, varies the
    /// example values.
    #[must_use]
    pub(crate) fn examples(protocol: Protocol, calls: usize) -> Vec<Self> {
        const COLOURS: [&str; 6] = ["red", "blue", "green", "gold", "pink", "grey"];
        let colour = || COLOURS[calls % COLOURS.len()].to_owned();
        match protocol {
            Protocol::Paxos => vec![Self::Propose(colour())],
            Protocol::Bully => vec![Self::Elect],
            Protocol::Log => vec![Self::Write, Self::Read, Self::Elect],
            Protocol::Register => vec![Self::Write, Self::Read],
            Protocol::Eventual => vec![Self::Post(colour()), Self::Edit(colour()), Self::Delete],
            Protocol::Overlay => vec![Self::Set("x".to_owned()), Self::Get("x".to_owned()), Self::Leave, Self::Join],
            Protocol::Tpc => vec![Self::Transfer(60)],
        }
    }

    /// The request's verb and its argument, as written in a saved run.
    pub(super) fn words(&self) -> (&'static str, Option<String>) {
        match self {
            Self::Propose(value) => ("propose", Some(value.clone())),
            Self::Elect => ("elect", None),
            Self::Write => ("write", None),
            Self::Read => ("read", None),
            Self::Post(text) => ("post", Some(text.clone())),
            Self::Edit(text) => ("edit", Some(text.clone())),
            Self::Delete => ("delete", None),
            Self::Set(key) => ("set", Some(key.clone())),
            Self::Get(key) => ("get", Some(key.clone())),
            Self::Leave => ("leave", None),
            Self::Join => ("join", None),
            Self::Transfer(amount) => ("transfer", Some(amount.to_string())),
        }
    }
}

impl fmt::Display for MessageName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} {}", self.from, self.to, self.label)?;
        if self.number > 1 { write!(f, " #{}", self.number) } else { Ok(()) }
    }
}

impl fmt::Display for Choice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Call(node, request) => match request.words() {
                (verb, Some(argument)) => write!(f, "{verb} {node} {argument}"),
                (verb, None) => write!(f, "{verb} {node}"),
            },
            Self::Message(Handling::Deliver, name) => write!(f, "deliver {name}"),
            Self::Message(Handling::Drop, name) => write!(f, "drop {name}"),
            Self::Message(Handling::Double, name) => write!(f, "double {name}"),
            Self::Message(Handling::Delay, name) => write!(f, "delay {name}"),
            Self::Message(Handling::Interrupt, name) => write!(f, "interrupt {name}"),
            Self::Crash(node) => write!(f, "crash {node}"),
            Self::Restart(node) => write!(f, "restart {node}"),
            Self::Timeout(node) => write!(f, "timeout {node}"),
            Self::Cut(node, Some(other)) => write!(f, "cut {node} {other}"),
            Self::Cut(node, None) => write!(f, "cut {node}"),
            Self::Heal => f.write_str("heal"),
            Self::Tick(ticks) => write!(f, "tick {ticks}"),
            Self::Wait => f.write_str("wait"),
            Self::Settle => f.write_str("settle"),
            Self::Run(ticks) => write!(f, "run {ticks}"),
            Self::Replay(step) => write!(f, "replay {step}"),
        }
    }
}

impl FromStr for Choice {
    type Err = String;

    fn from_str(line: &str) -> Result<Self, String> {
        let words: Vec<&str> = line.split_whitespace().collect();
        Ok(match words[..] {
            ["deliver", ref name @ ..] => Self::Message(Handling::Deliver, message(name)?),
            ["drop", ref name @ ..] => Self::Message(Handling::Drop, message(name)?),
            ["double", ref name @ ..] => Self::Message(Handling::Double, message(name)?),
            ["delay", ref name @ ..] => Self::Message(Handling::Delay, message(name)?),
            ["interrupt", ref name @ ..] => Self::Message(Handling::Interrupt, message(name)?),
            ["crash", at] => Self::Crash(node(at)?),
            ["restart", at] => Self::Restart(node(at)?),
            ["timeout", at] => Self::Timeout(node(at)?),
            ["cut", at] => Self::Cut(node(at)?, None),
            ["cut", at, other] => Self::Cut(node(at)?, Some(node(other)?)),
            ["heal"] => Self::Heal,
            ["tick", ticks] => Self::Tick(number(ticks, MAX_TICKS)?),
            ["wait"] => Self::Wait,
            ["settle"] => Self::Settle,
            ["run", ticks] => Self::Run(number(ticks, MAX_TICKS)?),
            ["replay", step] => Self::Replay(number(step, u64::MAX)?),
            ["propose", at, ref value @ ..] => Self::Call(node(at)?, Request::Propose(text(value)?)),
            ["elect", at] => Self::Call(node(at)?, Request::Elect),
            ["write", at] => Self::Call(node(at)?, Request::Write),
            ["read", at] => Self::Call(node(at)?, Request::Read),
            ["post", at, ref post @ ..] => Self::Call(node(at)?, Request::Post(text(post)?)),
            ["edit", at, ref post @ ..] => Self::Call(node(at)?, Request::Edit(text(post)?)),
            ["delete", at] => Self::Call(node(at)?, Request::Delete),
            ["set", at, ref key @ ..] => Self::Call(node(at)?, Request::Set(text(key)?)),
            ["get", at, ref key @ ..] => Self::Call(node(at)?, Request::Get(text(key)?)),
            ["leave", at] => Self::Call(node(at)?, Request::Leave),
            ["join", at] => Self::Call(node(at)?, Request::Join),
            ["transfer", at, amount] => Self::Call(node(at)?, Request::Transfer(number(amount, 1_000_000)?)),
            _ => return Err(format!("unknown choice '{line:.60}'; see 'synod help exploring'")),
        })
    }
}

fn node(word: &str) -> Result<NodeId, String> {
    word.parse().ok().and_then(NodeId::new).ok_or_else(|| format!("invalid node '{word:.60}'; the first node is 8000"))
}

/// Reads a number from 1 to `most`.
pub(super) fn number<N: FromStr + Ord + From<u8> + fmt::Display>(word: &str, most: N) -> Result<N, String> {
    let number = word.parse().ok().filter(|number| *number >= N::from(1) && *number <= most);
    number.ok_or_else(|| format!("expected a number from 1 to {most}, got '{word:.60}'"))
}

fn text(words: &[&str]) -> Result<String, String> {
    let text = Some(words.join(" ")).filter(|text| (1..=MAX_TEXT_CHARS).contains(&text.chars().count()));
    text.ok_or_else(|| format!("this call needs an argument of 1 to {MAX_TEXT_CHARS} characters"))
}

fn message(words: &[&str]) -> Result<MessageName, String> {
    let (number, words) = match words {
        [words @ .., last] if last.starts_with('#') => (number(&last[1..], usize::MAX)?, words),
        words => (1, words),
    };
    match words {
        [from, to, _, ..] => Ok(MessageName { from: node(from)?, to: node(to)?, label: words[2..].join(" "), number }),
        _ => Err("expected a message as sender, receiver and kind: 8000 8001 Prepare 1.8000".to_owned()),
    }
}
