//! A node's response to a peer message as an XML-RPC struct, and the decoding of messages from such structs.

use std::borrow::Cow;
use std::fmt;
use std::sync::Arc;

use serde::de::{self, DeserializeSeed, Deserializer, IgnoredAny, MapAccess, Visitor};
use serde::ser::{SerializeStruct as _, Serializer};
use serde::{Deserialize, Serialize};
use synod_api::release::Release;
use synod_xmlrpc::{self as xmlrpc};

use super::clock::Stamp;
use super::cluster::Cluster;
use super::paxos::{Batch, learner};
use super::recovery::{DirectoryCheck, Identity};
use super::types::{Ballot, Instance, NodeId, Value};
use super::values;
use super::{Members, Message};

/// Checks the values that the receiver of a message stores or forwards without parsing them: they must be valid and
/// within the size limit.
pub(crate) fn has_valid_values(message: &Message) -> bool {
    let Message::Registered(message) = message else { return true };
    message.values().into_iter().all(values::is_valid)
}

/// Builds the message of the RPC method `method` from its fields, which were already decoded as an untyped XML-RPC
/// value.
pub fn message(method: &str, members: xmlrpc::Value) -> Result<Message, String> {
    let message =
        Message::read(method, members).map_err(|error| format!("{method} has a missing or invalid member: {error}"))?;
    if has_valid_values(&message) {
        Ok(message)
    } else {
        Err(format!("{method} carries a malformed or oversized value"))
    }
}

/// Deserializes the fields of an RPC method directly into that method's message, without an intermediate untyped value.
pub struct MessageOf<'a>(pub &'a str);

impl<'de> DeserializeSeed<'de> for MessageOf<'_> {
    type Value = Message;

    fn deserialize<D: Deserializer<'de>>(self, members: D) -> Result<Message, D::Error> {
        let message = Message::read(self.0, members)?;
        has_valid_values(&message).then_some(message).ok_or_else(|| de::Error::custom("malformed or oversized value"))
    }
}

/// The response to a peer message. Its members depend on the method. Peers also get the generation, and the reason if
/// the message was ignored.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "the members are the interface's, and described in the method table")]
pub struct Answer {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub promised: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub accepted: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub committed: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub promised_ballot: Option<Ballot>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub accepted_ballot: Option<Ballot>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub accepted_value: Option<Value>,
    /// For clients: the two ballots as round and proposer, which compare correctly in any language.
    #[serde(skip_serializing_if = "Option::is_none", skip_deserializing)]
    pub promised_pair: Option<[u64; 2]>,
    #[serde(skip_serializing_if = "Option::is_none", skip_deserializing)]
    pub accepted_pair: Option<[u64; 2]>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub learned: Option<learner::Answer>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub instance: Option<Instance>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub batch: Option<Batch>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub said: Option<ResponseMessage>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub generation: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub clock: Option<Stamp>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub life: Option<Arc<Identity>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cluster: Option<Cluster>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub from: Option<NodeId>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub progress: Option<u64>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub lab: bool,
    #[serde(rename = "pre_vote", skip_serializing_if = "Option::is_none")]
    pub directory_check: Option<DirectoryCheck>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub release: Option<Release>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ignored: Option<String>,
    /// In a lab: the delay after which the response takes effect.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub late_ms: Option<u32>,
}

/// A response message, encoded as a struct with a method name and the message's fields. It is `None` if this version
/// does not know the method.
#[derive(Debug, Clone, PartialEq)]
pub struct ResponseMessage(Option<Message>);

impl Serialize for ResponseMessage {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut fields = serializer.serialize_struct("said", 2)?;
        if let Some((message, method)) =
            self.0.as_ref().and_then(|message| message.method().map(|name| (message, name)))
        {
            fields.serialize_field("method", method)?;
            fields.serialize_field("members", &Members(message))?;
        }
        fields.end()
    }
}

impl<'de> Deserialize<'de> for ResponseMessage {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Parts;

        impl<'de> Visitor<'de> for Parts {
            type Value = ResponseMessage;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a struct of method and members")
            }

            fn visit_map<A: MapAccess<'de>>(self, mut parts: A) -> Result<ResponseMessage, A::Error> {
                let (mut method, mut message) = (None::<Cow<'_, str>>, None);
                while let Some(part) = parts.next_key::<Cow<'_, str>>()? {
                    match (&*part, &method) {
                        ("method", _) => method = Some(parts.next_value()?),
                        ("members", Some(method)) if Message::methods().any(|known| known == method) => {
                            message = Some(parts.next_value_seed(MessageOf(method))?);
                        }
                        // Skips a response of an unknown method, so that the other responses can still be decoded.
                        _ => _ = parts.next_value::<IgnoredAny>()?,
                    }
                }
                Ok(ResponseMessage(message))
            }
        }

        deserializer.deserialize_map(Parts)
    }
}

impl Answer {
    /// Wraps a protocol's response message.
    pub fn of(message: &Message) -> Self {
        match message {
            Message::Paxos(message) => message.answer(),
            _ => Self { said: message.method().map(|_| ResponseMessage(Some(message.clone()))), ..Self::default() },
        }
    }

    /// Converts this response into a protocol message. `asked` is the request that it responds to. Returns `None` if
    /// the receiver ignored the request.
    pub fn understood(self, asked: &Message) -> Option<Message> {
        match (self, asked) {
            (Self { said: Some(ResponseMessage(message)), .. }, _) => message,
            (answer, Message::Paxos(asked)) => asked.understand(answer).map(Message::from),
            _ => None,
        }
    }
}

/// A function that marks a response as the acceptor's refusal.
pub type Refusal = fn(&mut Answer);

/// Returns the function that marks the response to the request `asked` as refused. Only Paxos requests have one that
/// does anything.
pub const fn refusal(asked: &Message) -> Refusal {
    match asked {
        Message::Paxos(asked) => asked.refusal(),
        _ => |_| {},
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::overlay::{Item, Key, Stamp, Version, chord, flood, index};
    use crate::types::NodeId;

    #[test]
    fn messages_with_invalid_values_are_rejected() {
        let stamp = Stamp { counter: 1, node: NodeId::new(1).unwrap() };
        let large = format!("<string>{}</string>", "x".repeat(1 << 20));
        for text in ["<int>5</int>", "", "5", "<int>5</int", "</value></data>", "<int>5</int><int>6</int>", &large] {
            let version = Version { stamp, value: Some(Value::new(text)) };
            let item = Item { key: Key::new("k").unwrap(), version: version.clone() };
            let messages = [
                Message::from(chord::Message::Copies { id: None, items: vec![item] }),
                chord::Message::Held { id: 1, version: Some(version.clone()), room: true, unsure: false }.into(),
                flood::Message::Hit { id: 1, version: version.clone(), route: Vec::new() }.into(),
                index::Message::Held { id: 1, version: Some(version) }.into(),
            ];
            for sent in messages {
                let shown: String = text.chars().take(40).collect();
                assert_eq!(has_valid_values(&sent), text == "<int>5</int>", "{shown}");
            }
        }
    }
}
