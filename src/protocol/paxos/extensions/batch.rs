//! Batches: a production node ([`crate::paxos::Options::fast`]) sends the requests of many instances as one message per
//! peer, and gets the responses as one.
//!
//! Requests wait in an outbox until `Paxos::flush`. That only delays them, so they still follow the records that they
//! depend on. Those to the node itself leave last, so that its own acceptor syncs while the others do. The Commits of
//! fast ballots wait for the next request or tick, because no client waits for them; on a busy node, up to 50 ms.
//! Chosen messages wait in the same way. Chosen replaces the Commit for an acceptor that has voted for the value, and
//! carries only the value's hash.
//!
//! A peer gets batches only after its Learn or Learned has shown that it understands them.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;

use serde::{Deserialize, Serialize};
use synod_xmlrpc::from_fragment;
use xxhash_rust::xxh3::xxh3_128;

use super::fast_ballot::is_fast;
use crate::paxos::{Message, Paxos};
use crate::quorum::Tally;
use crate::types::{Ballot, Instance, NodeId, Value};
use crate::values::MAX_VALUE_BYTES;
use crate::wire::Encoded;
use crate::{Effect, Message as HostMessage, Out};

/// A batch is closed once it reaches this many messages, or this many bytes of values.
const MAX_MESSAGES: usize = 1024;
const MAX_BYTES: usize = 512 << 10;
/// While proposals are running, Commits leave at least this often. Most of them are for the nodes outside the fast quorum.
const COMMIT_TICKS: u64 = 5;

#[derive(Debug, Clone, Default)]
pub(super) struct Batches {
    /// The peers that take batches and the Chosen message.
    peers: BTreeSet<NodeId>,
    /// The requests that wait for the next flush, by receiver.
    outbox: BTreeMap<NodeId, Vec<Message>>,
}

impl Batches {
    pub(super) fn are_supported_by(&self, peer: NodeId) -> bool {
        self.peers.contains(&peer)
    }

    pub(super) fn discard(&mut self) {
        self.outbox.clear();
    }
}

impl Paxos {
    /// Runs a step, and moves the requests that it sends to the outbox.
    pub(in crate::paxos) fn batched(&mut self, out: &mut Out, step: impl FnOnce(&mut Self, &mut Out)) {
        let before = out.len();
        step(self, out);
        if !self.options.fast {
            return;
        }
        let is_batched =
            |to, message: &Message| message.is_request() && (to == self.id || self.ext.batches.peers.contains(&to));
        for (to, message) in take_sends(out, before, is_batched) {
            self.ext.batches.outbox.entry(to).or_default().push(message);
        }
    }

    /// Sends the requests in the outbox. The driver calls this after the last input of each turn.
    pub(crate) fn flush(&mut self, out: &mut Out) {
        self.batched(out, Self::start_queued);
        let may_wait = |message: &Message| match message {
            Message::Commit { ballot, .. } => is_fast(*ballot),
            message => matches!(message, Message::Chosen { .. }),
        };
        self.send_outbox(|messages| !messages.iter().all(may_wait), out);
    }

    pub(super) fn tick_outbox(&mut self, out: &mut Out) {
        if self.proposers.is_empty() || self.now_ticks.is_multiple_of(COMMIT_TICKS) {
            self.send_outbox(|_| true, out);
        } else {
            self.flush(out);
        }
    }

    pub(in crate::paxos) fn send_outbox(&mut self, is_due: impl Fn(&[Message]) -> bool, out: &mut Out) {
        let own = self.ext.batches.outbox.remove(&self.id).map(|messages| (self.id, messages));
        for (to, mut messages) in self.ext.batches.outbox.extract_if(.., |_, messages| is_due(messages)).chain(own) {
            match messages[..] {
                [Message::Prepare { .. } | Message::Accept { .. } | Message::Commit { .. }] => {
                    out.send(to, messages.remove(0));
                }
                _ => send_batches(to, messages, out),
            }
        }
    }

    /// Handles the messages of a batch in order, and responds to all of them at once.
    pub(super) fn on_batch(&mut self, from: NodeId, messages: Vec<Message>, out: &mut Out) {
        if !self.members.contains(from) {
            return out.ignore(from, "Batch from a non-member");
        }
        let before = out.len();
        messages.into_iter().for_each(|message| self.handle(from, message, out));
        let responses = take_sends(out, before, |to, message| to == from && message.is_response());
        let responses = responses.map(|(_, message)| message);
        let responses = responses.filter(|message| !matches!(message, Message::Committed { .. })).collect();
        send_batches(from, responses, out);
    }

    /// The message that informs a learner of a chosen value.
    pub(in crate::paxos) fn commit_for(
        &self,
        to: NodeId,
        voters: &Tally,
        instance: &Instance,
        ballot: Ballot,
        value: &Value,
    ) -> Message {
        let (instance, bytes) = (instance.clone(), value.as_str().as_bytes());
        if self.options.fast
            && voters.contains(to)
            && self.ext.batches.peers.contains(&to)
            && bytes.len() > size_of::<u128>()
        {
            Message::Chosen { instance, ballot, hash: xxh3_128(bytes) }
        } else {
            Message::Commit { instance, ballot, value: value.clone() }
        }
    }

    /// Learns the accepted value if it has this hash. A node that has lost the value since its vote fetches it by
    /// catch-up.
    pub(super) fn on_chosen(&mut self, instance: &Instance, ballot: Ballot, hash: u128, out: &mut Out) {
        let accepted = self.instances.get(instance).and_then(|state| state.accepted.clone());
        if let Some((_, value)) =
            accepted.filter(|(of, value)| *of >= ballot && xxh3_128(value.as_str().as_bytes()) == hash)
        {
            self.decide(instance, ballot, &value, out);
        }
    }

    /// Records whether a peer supports batches, and Chosen.
    pub(in crate::paxos) fn set_batching(&mut self, peer: NodeId, batches: bool) {
        if batches && self.members.contains(peer) {
            self.ext.batches.peers.insert(peer);
        } else {
            self.ext.batches.peers.remove(&peer);
        }
    }

    /// Whether a proposer's first ballot is still waiting for responses. If so, the driver may hold back new proposals,
    /// so that they form the next batch.
    #[must_use]
    pub fn is_batch_in_flight(&self) -> bool {
        self.options.fast && self.proposers.values().any(|it| it.attempts == 1 && it.running().is_some())
    }
}

/// Removes the selected messages from the list of effects. The first `kept` effects are left untouched.
fn take_sends<'a>(
    out: &'a mut Out,
    kept: usize,
    select: impl Fn(NodeId, &Message) -> bool + 'a,
) -> impl Iterator<Item = (NodeId, Message)> + 'a {
    let is_selected = move |effect: &mut Effect| match effect {
        Effect::Send { to, message: HostMessage::Paxos(message) } => select(*to, message),
        _ => false,
    };
    out.effects.extract_if(kept.., is_selected).filter_map(|effect| match effect {
        Effect::Send { to, message: HostMessage::Paxos(message) } => Some((to, message)),
        _ => None,
    })
}

fn send_batches(to: NodeId, messages: Vec<Message>, out: &mut Out) {
    let (mut batch, mut bytes) = (Vec::with_capacity(messages.len().min(MAX_MESSAGES)), 0);
    for message in messages {
        bytes += message.weight();
        batch.push(message);
        if batch.len() >= MAX_MESSAGES || bytes >= MAX_BYTES {
            out.send(to, Message::Batch(Batch(mem::take(&mut batch))));
            bytes = 0;
        }
    }
    if !batch.is_empty() {
        out.send(to, Message::Batch(Batch(batch)));
    }
}

/// Messages about single instances, in order. On the wire they are one `base64` value.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Batch(pub Vec<Message>);

/// A ballot's round and node.
type RawBallot = (u64, u32);

/// A message of a batch without its instance, as postcard encodes it. The order of the variants is part of the format.
#[derive(Serialize, Deserialize)]
enum Raw<'a> {
    Prepare(RawBallot),
    Promise(RawBallot, #[serde(borrow)] Option<(RawBallot, &'a str)>),
    Accept(RawBallot, &'a str),
    Accepted(RawBallot),
    Reject(RawBallot, RawBallot),
    Commit(RawBallot, &'a str),
    Offer(RawBallot, &'a str, u64),
    Vote(u64, bool),
    Chosen(RawBallot, u128),
    Query(u64, bool),
    Report(u64, Option<&'a str>),
    Retired,
}

impl<'a> Raw<'a> {
    fn of(message: &'a Message) -> Option<(&'a str, Self)> {
        let raw = |ballot: &Ballot| (ballot.round, ballot.node.number());
        let (instance, body) = match message {
            Message::Prepare { instance, ballot } => (instance, Self::Prepare(raw(ballot))),
            Message::Promise { instance, ballot, accepted } => {
                let accepted = accepted.as_ref().map(|(ballot, value)| (raw(ballot), value.as_str()));
                (instance, Self::Promise(raw(ballot), accepted))
            }
            Message::Accept { instance, ballot, value } => (instance, Self::Accept(raw(ballot), value.as_str())),
            Message::Accepted { instance, ballot } => (instance, Self::Accepted(raw(ballot))),
            Message::Reject { instance, ballot, promised } => (instance, Self::Reject(raw(ballot), raw(promised))),
            Message::Commit { instance, ballot, value } => (instance, Self::Commit(raw(ballot), value.as_str())),
            Message::Offer { instance, ballot, value, tag } => {
                (instance, Self::Offer(raw(ballot), value.as_str(), *tag))
            }
            Message::Vote { instance, tag, accepted } => (instance, Self::Vote(*tag, *accepted)),
            Message::Chosen { instance, ballot, hash } => (instance, Self::Chosen(raw(ballot), *hash)),
            Message::Query { instance, tag, has_learned } => (instance, Self::Query(*tag, *has_learned)),
            Message::Report { instance, tag, accepted } => {
                (instance, Self::Report(*tag, accepted.as_ref().map(Value::as_str)))
            }
            Message::Retired { prefix } => (prefix, Self::Retired),
            Message::Committed { .. } | Message::Learn(_) | Message::Learned(_) | Message::Batch(_) => return None,
        };
        Some((instance.as_str(), body))
    }

    /// The message; `None` if a name, a node or a value is invalid.
    fn into_message(self, instance: &str) -> Option<Message> {
        let ballot = |(round, node): RawBallot| {
            Some(Ballot { round, node: if node == 0 { NodeId::GUEST } else { NodeId::new(node)? } })
        };
        let value =
            |text: &str| (text.len() <= MAX_VALUE_BYTES && from_fragment(text).is_ok()).then(|| Value::new(text));
        let instance = instance.parse().ok()?;
        Some(match self {
            Self::Prepare(of) => Message::Prepare { instance, ballot: ballot(of)? },
            Self::Promise(of, None) => Message::Promise { instance, ballot: ballot(of)?, accepted: None },
            Self::Promise(of, Some((earlier, text))) => {
                Message::Promise { instance, ballot: ballot(of)?, accepted: Some((ballot(earlier)?, value(text)?)) }
            }
            Self::Accept(of, text) => Message::Accept { instance, ballot: ballot(of)?, value: value(text)? },
            Self::Accepted(of) => Message::Accepted { instance, ballot: ballot(of)? },
            Self::Reject(of, higher) => Message::Reject { instance, ballot: ballot(of)?, promised: ballot(higher)? },
            Self::Commit(of, text) => Message::Commit { instance, ballot: ballot(of)?, value: value(text)? },
            Self::Offer(of, text, tag) => Message::Offer { instance, ballot: ballot(of)?, value: value(text)?, tag },
            Self::Vote(tag, accepted) => Message::Vote { instance, tag, accepted },
            Self::Chosen(of, hash) => Message::Chosen { instance, ballot: ballot(of)?, hash },
            Self::Query(tag, has_learned) => Message::Query { instance, tag, has_learned },
            Self::Report(tag, None) => Message::Report { instance, tag, accepted: None },
            Self::Report(tag, Some(text)) => Message::Report { instance, tag, accepted: Some(value(text)?) },
            Self::Retired => Message::Retired { prefix: instance },
        })
    }
}

impl Encoded for Batch {
    fn to_bytes(&self) -> Vec<u8> {
        let rows: Vec<(&str, Raw<'_>)> = self.0.iter().filter_map(Raw::of).collect();
        // Writing to a Vec cannot fail.
        postcard::to_vec(&rows).unwrap_or_default()
    }

    fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let (rows, rest): (Vec<(&str, Raw<'_>)>, _) = postcard::take_from_bytes(bytes).ok()?;
        let messages = rows.into_iter().map(|(instance, raw)| raw.into_message(instance));
        (rest.is_empty() && messages.len() <= MAX_MESSAGES).then(|| messages.collect::<Option<_>>())?.map(Self)
    }
}

impl Serialize for Batch {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        crate::wire::encoded::serialize(self, serializer)
    }
}

impl<'de> Deserialize<'de> for Batch {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        crate::wire::encoded::deserialize(deserializer)
    }
}
