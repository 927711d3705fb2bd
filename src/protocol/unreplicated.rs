//! The state that no quorum holds: the keys of the overlays, and the accounts of two-phase commit. A backup reads it from
//! every member, and the removal of a member reads it from that member.
//!
//! [`accounts`] finds balances that contain no half of a transfer, and [`restoring`] distributes a backup's [`Part`]s over
//! a new cluster. Nodes are named by their numbers here, because these types are stored in backups.

pub mod accounts;
pub mod restoring;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use self::accounts::{Accounts, Balances};
use crate::durable::Durable;
use crate::host::Host;
use crate::overlay::items::Items;
use crate::overlay::{Key, Namespace, Overlay, Version};
use crate::service::limits::Limits;
use crate::service::{decode, kv};
use crate::tpc::{self, Tpc};
use crate::types::NodeId;

/// What to read from a node.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Request {
    /// Its [`Accounts`].
    #[default]
    Accounts,
    /// A page of its [`KeyCopy`]s.
    Keys {
        /// The overlay.
        namespace: Namespace,
        /// The last key of the previous page.
        after: Option<String>,
    },
}

/// One node's copy of a key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyCopy {
    /// The key.
    pub key: String,
    /// The counter and the node of its version. The copy with the highest stamp is the newest.
    pub stamp: (u64, u32),
    /// The encoded value; `None` for a removal, and in an entry of the index.
    pub value: Option<String>,
}

/// One chunk of a backup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "the variants document their fields")]
pub enum Part {
    /// The accounts of a node.
    Balances { node: u32, balances: Balances },
    /// Some of a node's copies of the keys of one overlay.
    Keys { node: u32, namespace: Namespace, copies: Vec<KeyCopy> },
}

impl Part {
    /// Its copies of keys.
    #[must_use]
    pub fn into_copies(self) -> Vec<KeyCopy> {
        match self {
            Self::Keys { copies, .. } => copies,
            Self::Balances { .. } => Vec::new(),
        }
    }
}

impl Request {
    /// The encoded response of this node, and the request for the next page if there is one.
    #[must_use]
    pub fn respond(&self, host: &Host) -> (Vec<u8>, Option<Self>) {
        let Self::Keys { namespace, after } = self else {
            let accounts = host.protocol::<Tpc>().map(|tpc| Accounts::of(tpc.durable()));
            return (encode(&accounts.unwrap_or_default()), None);
        };
        let none = Items::default();
        let items = host.protocol::<Overlay>().map_or(&none, |overlay| match namespace {
            Namespace::Dht => overlay.chord().items(),
            Namespace::Flood => overlay.flood().items(),
            Namespace::Index => overlay.index().items(),
            Namespace::Directory => overlay.index().directory(),
        });
        let (copies, after) = page(items, after.as_deref());
        (encode(&copies), after.map(|after| Self::Keys { namespace: *namespace, after: Some(after) }))
    }
}

/// The copies after a key, and the last of their keys if more follow.
fn page(items: &Items, after: Option<&str>) -> (Vec<KeyCopy>, Option<String>) {
    let copy = |(key, version): (&Key, &Version)| KeyCopy {
        key: key.as_str().to_owned(),
        stamp: (version.stamp.counter, version.stamp.node.number()),
        value: version.value.as_ref().map(|value| value.as_str().to_owned()),
    };
    let bytes = |copy: &KeyCopy| copy.key.len() + copy.value.as_ref().map_or(0, String::len);
    let after = after.and_then(Key::new);
    let kv::Page { entries: copies, more } = kv::page(items.behind(after.as_ref()).map(copy), bytes, Limits::PAGE);
    let last = copies.last().filter(|_| more).map(|copy| copy.key.clone());
    (copies, last)
}

/// The parts of a stopped node.
#[must_use]
pub fn stored_parts(node: NodeId, durable: &Durable) -> Vec<Part> {
    let (node, overlay) = (node.number(), &durable.registered.overlay);
    let accounts = Accounts::of(&tpc::state::DurableState::of(&durable.registered.tpc).unwrap_or_default());
    let mut parts = accounts::balances(&[(node, accounts)].into());
    for (namespace, _) in Namespace::ALL {
        let mut after = None;
        loop {
            let copies;
            (copies, after) = page(overlay.items(namespace), after.as_deref());
            parts.extend((!copies.is_empty()).then_some(Part::Keys { node, namespace, copies }));
            if after.is_none() {
                break;
            }
        }
    }
    parts
}

/// Encodes one of this module's types.
pub fn encode(value: &impl Serialize) -> Vec<u8> {
    // Encoding these plain data types cannot fail.
    postcard::to_vec(value).unwrap_or_default()
}

/// Decodes one of this module's types; `None` if the bytes are malformed.
#[must_use]
pub fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Option<T> {
    decode::take(bytes).ok().filter(|(_, rest)| rest.is_empty()).map(|(value, _)| value)
}
