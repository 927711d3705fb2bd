//! Messages in flight between nodes: sender, receiver, and the message kinds that the lab can hold back.

use std::str::FromStr;
use std::sync::Arc;

use super::Message;
use super::clock::Stamp;
use super::host::Sender;
use super::recovery::Identity;
use super::types::NodeId;

/// A message to a peer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Outgoing {
    /// The receiver.
    pub to: NodeId,
    /// The sender's generation when it created the message.
    pub generation: u64,
    /// The sender's boot ID, and the incarnations and cluster that it knows.
    pub identity: Arc<Identity>,
    /// The sender's logical clocks when it created the message.
    pub clock: Stamp,
    /// The message.
    pub message: Message,
}

/// A message's kind, by which a lab's gate (a filter that holds messages back) selects requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[allow(missing_docs, reason = "the papers' words")]
pub enum Kind {
    Prepare,
    Accept,
    Commit,
    Learn,
    /// Any other call, identified by its method name. Examples are election messages, log messages and forwarded client
    /// calls.
    Strong(&'static str),
    /// Matches every kind. A gate (the lab's message filter) for `All` holds back the messages that no more specific
    /// gate holds.
    All,
    /// A response, which returns on the request's connection. No gate holds it.
    Answer,
}

impl Kind {
    /// The kinds that a gate can hold, by the names of their methods.
    pub(crate) const CALLS: [(&'static str, Self); 5] = [
        ("prepare", Self::Prepare),
        ("accept", Self::Accept),
        ("commit", Self::Commit),
        ("learn", Self::Learn),
        ("all", Self::All),
    ];

    /// The method's name.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Strong(name) => name,
            kind => Self::CALLS.iter().find(|(_, known)| *known == kind).map_or("answer", |(name, _)| name),
        }
    }
}

impl FromStr for Kind {
    type Err = ();

    fn from_str(name: &str) -> Result<Self, ()> {
        let strong = || Message::methods().find(|known| *known == name).map(Self::Strong);
        Self::CALLS.iter().find(|(known, _)| *known == name).map(|(_, kind)| *kind).or_else(strong).ok_or(())
    }
}

impl Outgoing {
    /// The message's kind.
    #[must_use]
    pub fn kind(&self) -> Kind {
        let Some(name) = self.message.method() else { return Kind::Answer };
        Kind::CALLS.iter().find(|(known, _)| *known == name).map_or(Kind::Strong(name), |(_, kind)| *kind)
    }
}

/// A message that was sent to this node.
#[derive(Debug)]
pub struct Arrival {
    /// Its sender.
    pub sender: Sender,
    /// The message.
    pub message: Message,
    /// The sender's logical clocks when it sent the message; absent if the message carried none.
    pub clock: Option<Stamp>,
}
