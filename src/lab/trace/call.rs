//! The two trace events of a client's call to a lab node: its [`Request`] and its [`Response`].
//!
//! Their notes are `name=value` fields, optionally followed by `; ` and free text. They have no vector clock, because
//! they are recorded outside the protocols. A proposal has neither: Paxos reports its beginning and outcome itself.

use std::fmt::Display;
use std::str::FromStr;

use synod_protocol::description::Description;
use synod_protocol::faults::FaultKind;

use super::{Event, Kind, parse_ballot};
use crate::explain::{printable, quoted};

const REQUEST: &str = "client.request";
const RESPONSE: &str = "client.response";
/// Longer names and fault messages are truncated.
const MAX_TEXT_CHARS: usize = 200;

/// The beginning of a call.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Request {
    /// Pairs the request with its response on the same node.
    pub id: u64,
    /// The RPC method.
    pub method: String,
    /// A hash of the client's request ID, which all attempts of a write share.
    pub write: Option<u32>,
    /// The key, file, lock or node that the call names; may be empty.
    pub object: String,
}

/// The outcome of a call.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Response {
    /// The request's ID.
    pub id: u64,
    /// The fault code, if the call failed.
    pub fault: Option<i32>,
    /// The fault's cause, without advice.
    pub cause: String,
    /// The log index of the write, if the node knows it.
    pub index: Option<u64>,
    /// For a lock request: whether it was granted.
    pub granted: Option<bool>,
    /// If the log did not serve the call: the members that the node was in contact with, including itself.
    pub contacts: Vec<u32>,
    /// With `contacts`: the number of members.
    pub members: Option<usize>,
    /// For a register: the timestamp of the value that was written or read; `(0, 0)` if a read found none.
    pub timestamp: Option<(u64, u32)>,
}

impl Request {
    /// The description of an event of [`Kind::Call`].
    #[must_use]
    pub fn about(&self) -> Description {
        let fields = [field("id", Some(self.id)), field("method", Some(&self.method)), field("write", self.write)];
        encode(REQUEST, &fields, &self.object)
    }

    /// Decodes an event, if it is of this kind.
    #[must_use]
    pub fn of(event: &Event) -> Option<Self> {
        let (fields, object) = decode(event, Kind::Call, REQUEST)?;
        Some(Self { id: value(fields, "id")?, method: value(fields, "method")?, write: value(fields, "write"), object })
    }

    /// The method and its object: `kv.put 'color'`.
    #[must_use]
    pub fn name(&self) -> String {
        let method = printable(&self.method);
        if self.object.is_empty() { method } else { format!("{method} {}", quoted(&self.object)) }
    }

    /// The label in a diagram.
    #[must_use]
    pub fn label(&self) -> String {
        format!("client calls {}", printable(&self.method))
    }
}

impl Response {
    /// The description of an event of [`Kind::Tell`].
    #[must_use]
    pub fn about(&self) -> Description {
        let contacts = Vec::from_iter(self.contacts.iter().map(u32::to_string)).join(",");
        let fields = [
            field("id", Some(self.id)),
            field("fault", self.fault),
            field("index", self.index),
            field("granted", self.granted),
            field("contacts", self.members.and(Some(contacts))),
            field("members", self.members),
            field("timestamp", self.timestamp.map(|(counter, node)| format!("{counter}.{node}"))),
        ];
        encode(RESPONSE, &fields, &self.cause)
    }

    /// Decodes an event, if it is of this kind.
    #[must_use]
    pub fn of(event: &Event) -> Option<Self> {
        let (fields, cause) = decode(event, Kind::Tell, RESPONSE)?;
        let contacts: String = value(fields, "contacts").unwrap_or_default();
        Some(Self {
            id: value(fields, "id")?,
            fault: value(fields, "fault"),
            cause,
            index: value(fields, "index"),
            granted: value(fields, "granted"),
            contacts: contacts.split(',').flat_map(str::parse).collect(),
            members: value(fields, "members"),
            timestamp: value::<String>(fields, "timestamp").as_deref().and_then(parse_ballot),
        })
    }

    /// Whether the call failed, but may have taken effect.
    #[must_use]
    pub fn is_indefinite(&self) -> bool {
        self.fault.is_some_and(|code| FaultKind::of_code(code).is_none_or(|kind| !kind.definite))
    }

    /// The label in a diagram.
    #[must_use]
    pub(crate) fn label(&self) -> String {
        let outcome = match (self.fault, self.granted) {
            _ if self.is_indefinite() => "unknown",
            (Some(_), _) => "refused",
            (None, Some(true)) => "granted",
            (None, Some(false)) => "not granted",
            (None, None) => "ok",
        };
        format!("responds to client: {outcome}")
    }
}

fn field(name: &str, value: Option<impl Display>) -> String {
    value.map(|value| format!("{name}={value} ")).unwrap_or_default()
}

fn value<T: FromStr>(fields: &str, name: &str) -> Option<T> {
    fields.split(' ').find_map(|field| field.strip_prefix(name)?.strip_prefix('='))?.parse().ok()
}

fn encode(name: &'static str, fields: &[String], text: &str) -> Description {
    let (separator, text) = (if text.is_empty() { "" } else { "; " }, text.chars().take(MAX_TEXT_CHARS));
    Description::named(name, [fields.concat().trim_end(), separator, &String::from_iter(text)].concat())
}

fn decode<'a>(event: &'a Event, kind: Kind, name: &str) -> Option<(&'a str, String)> {
    let note = event.about.note.as_deref().filter(|_| event.is(kind, name))?;
    let (fields, text) = note.split_once("; ").unwrap_or((note, ""));
    Some((fields, printable(text)))
}
