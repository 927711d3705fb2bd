//! Formats messages, records and events for the scripts' output.

use crate::ask::ClientResult;
use crate::paxos::{Message, Outcome, learner};
use crate::testing::cluster::Envelope;
use crate::types::{Ballot, Instance, NodeId};
use crate::{Event, Message as HostMessage, Record};

pub(super) fn envelope(Envelope { sender, to, message: sent, .. }: &Envelope) -> String {
    let to = if *to == NodeId::GUEST { "guest".to_owned() } else { to.to_string() };
    let generation = sender.generation.filter(|generation| *generation != 1);
    let generation = generation.map(|generation| format!(", of generation {generation}")).unwrap_or_default();
    format!("{} → {to} {}{generation}", sender.from, message(sent))
}

/// The kind of a message, its instance and its ballot.
pub(super) fn parts(message: &HostMessage) -> (&'static str, Option<&Instance>, Option<Ballot>) {
    match message {
        HostMessage::Strong(_) => ("Strong", None, None),
        HostMessage::Recovery(_) => ("Recovery", None, None),
        HostMessage::Registered(_) => ("Registered", None, None),
        HostMessage::Log(_) => ("Log", None, None),
        HostMessage::Elsewhere => ("Elsewhere", None, None),
        HostMessage::Bully(_) => ("Bully", None, None),
        HostMessage::Paxos(message) => match message {
            Message::Prepare { instance, ballot } => ("Prepare", Some(instance), Some(*ballot)),
            Message::Promise { instance, ballot, .. } => ("Promise", Some(instance), Some(*ballot)),
            Message::Accept { instance, ballot, .. } => ("Accept", Some(instance), Some(*ballot)),
            Message::Accepted { instance, ballot } => ("Accepted", Some(instance), Some(*ballot)),
            Message::Reject { instance, ballot, .. } => ("Reject", Some(instance), Some(*ballot)),
            Message::Commit { instance, ballot, .. } => ("Commit", Some(instance), Some(*ballot)),
            Message::Committed { instance, ballot } => ("Committed", Some(instance), Some(*ballot)),
            Message::Learn(_) => ("Learn", None, None),
            Message::Learned(_) => ("Learned", None, None),
            Message::Offer { instance, ballot, .. } => ("Offer", Some(instance), Some(*ballot)),
            Message::Vote { instance, .. } => ("Vote", Some(instance), None),
            Message::Batch(_) => ("Batch", None, None),
            Message::Chosen { instance, ballot, .. } => ("Chosen", Some(instance), Some(*ballot)),
            Message::Query { instance, .. } => ("Query", Some(instance), None),
            Message::Report { instance, .. } => ("Report", Some(instance), None),
            Message::Retired { prefix } => ("Retired", Some(prefix), None),
        },
    }
}

/// The instance prefix of a line; empty for the default instance.
pub(super) fn label(instance: &Instance) -> String {
    if *instance == Instance::default() { String::new() } else { format!("[{instance}] ") }
}

pub(super) fn message(message: &HostMessage) -> String {
    let (kind, instance, ballot) = parts(message);
    let head = format!("{}{kind}", instance.map(label).unwrap_or_default());
    let head = ballot.map(|ballot| format!("{head} {ballot}")).unwrap_or(head);
    match message {
        HostMessage::Paxos(Message::Promise { accepted: Some((ballot, value)), .. }) => {
            format!("{head}, accepted {ballot} '{value}'")
        }
        HostMessage::Paxos(
            Message::Accept { value, .. } | Message::Commit { value, .. } | Message::Offer { value, .. },
        ) => {
            format!("{head} '{value}'")
        }
        HostMessage::Paxos(Message::Reject { promised, .. }) => format!("{head}, promised {promised}"),
        HostMessage::Paxos(Message::Vote { accepted, .. }) => {
            format!("{head} {}", if *accepted { "yes" } else { "no" })
        }
        HostMessage::Paxos(Message::Batch(batch)) => {
            let each: Vec<String> = batch.0.iter().map(|part| self::message(&part.clone().into())).collect();
            format!("{head}({})", each.join("; "))
        }
        HostMessage::Paxos(Message::Learn(ask)) => {
            let open: Vec<&str> = ask.open.iter().map(Instance::as_str).collect();
            let open = if open.is_empty() { String::new() } else { format!(", open: {}", open.join(" ")) };
            format!("{head} after {}, knows {}{open}", ask.after, ask.count)
        }
        HostMessage::Paxos(Message::Learned(answer)) => {
            let known = |what: &str, list: &[learner::Known]| {
                let each = |known: &learner::Known| {
                    format!(", {}{what} {} '{}'", label(&known.instance), known.ballot, known.value)
                };
                list.iter().map(each).collect::<String>()
            };
            let more = if answer.more { ", and more" } else { "" };
            let (decided, accepted) = (known("decided", &answer.decided), known("accepted", &answer.accepted));
            format!("{head} up to {}{decided}{accepted}{more}", answer.upto)
        }
        _ => head,
    }
}

pub(super) fn record(record: &Record) -> String {
    match record {
        Record::Log(record) => format!("{record:?}"),
        Record::Recovery(record) => format!("{record:?}"),
        Record::Registered(record) => format!("{record:?}"),
        Record::Inherit { instance, ballot, value } => format!("{}inherited {ballot} '{value}'", label(instance)),
        Record::Promise { instance, ballot } => format!("{}promise {ballot}", label(instance)),
        Record::Accept { instance, ballot, value } => format!("{}acceptance {ballot} '{value}'", label(instance)),
        Record::Decide { instance, ballot, value } => format!("{}decision '{value}' in {ballot}", label(instance)),
        Record::Archive { instance, ballot, value } => format!("{}archived '{value}' in {ballot}", label(instance)),
        Record::Cursor { peer, cursor } => format!("cursor {} of {peer}", cursor.number),
        Record::Retire { prefix } => format!("retirement of {prefix}"),
        Record::Delete { instances } => format!("deletion of {}", instances.len()),
        Record::Restart { restarts } => format!("restart {restarts}"),
        Record::Generation { generation, followed } => {
            format!("generation {generation}{}", if *followed { ", followed" } else { "" })
        }
    }
}

/// Describes an event, or returns nothing if other effects already show it.
pub(super) fn event(id: NodeId, event: &Event) -> String {
    match event {
        Event::Done { request, done: ClientResult::Chosen(outcome) } => {
            format!("{id} answers #{}: {}\n", request.0, outcome_text(outcome))
        }
        Event::Done { .. } | Event::Correspondents { .. } | Event::Election(_) => String::new(),
        Event::Ignored { from, reason } => {
            let from = if *from == NodeId::GUEST { "the guest".to_owned() } else { from.to_string() };
            format!("{id} ignores {from}: {reason}\n")
        }
        Event::Decided { instance, ballot, value } => {
            format!("{id} learns {}'{value}' in {ballot}\n", label(instance))
        }
        Event::Restarted { generation } => format!("{id} is empty, in generation {generation}\n"),
        Event::Reset { instance } => format!("{id} resets {instance}\n"),
        Event::Proposing { instance, ballot } => format!("{id} runs {}{ballot}\n", label(instance)),
    }
}

fn outcome_text(outcome: &Outcome) -> String {
    let tries = |attempts: &u32| match attempts {
        1 => "1 attempt".to_owned(),
        many => format!("{many} attempts"),
    };
    let who = |silent: &[NodeId]| {
        let silent: Vec<String> = silent.iter().map(NodeId::to_string).collect();
        if silent.is_empty() { "no node".to_owned() } else { silent.join(" ") }
    };
    match outcome {
        Outcome::Chosen { ballot, value, yours, attempts } => {
            let whose = if *yours { "yours" } else { "another's" };
            format!("chosen '{value}' in {ballot} ({whose}, {})", tries(attempts))
        }
        Outcome::Preempted { ballot, attempts } => format!("pre-empted by {ballot} ({})", tries(attempts)),
        Outcome::Unavailable { silent, attempts } => {
            format!("unavailable, silent: {} ({})", who(silent), tries(attempts))
        }
        Outcome::Unknown { ballot, silent, attempts } => {
            format!("unknown since {ballot}, silent: {} ({})", who(silent), tries(attempts))
        }
        Outcome::Restarted => "restarted".to_owned(),
        Outcome::NoMember => "no member".to_owned(),
        Outcome::OverByteLimit => "over the byte limit".to_owned(),
        Outcome::Retired => "retired".to_owned(),
        Outcome::Undecided => "undecided".to_owned(),
        Outcome::Full => "full".to_owned(),
        Outcome::NoRoom => "no room".to_owned(),
    }
}
