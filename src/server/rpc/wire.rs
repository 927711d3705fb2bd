//! The transport's additions to protocol messages: the envelope, and the results of a `system.multicall`.
//!
//! A request message is an XML-RPC call, and its response message is the call's result (`protocol::answer`). The
//! *envelope* is a struct with the sender, the receiver, and the sender's generation and logical clocks; guests omit
//! it.

use std::fmt;
use std::sync::Arc;

use serde::de::{self, Deserializer, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Serialize};
use synod_api::release::Release;
use synod_protocol::answer::Answer;
use synod_protocol::clock::Stamp;
use synod_protocol::cluster::Cluster;
use synod_protocol::host::Sender;
use synod_protocol::recovery::{DirectoryCheck, Identity};
use synod_protocol::types::NodeId;
use synod_protocol::{Members, Message, paxos};
use synod_xmlrpc as xmlrpc;

/// The sender and the receiver of a message.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Envelope {
    /// The sender.
    pub from: NodeId,
    /// The receiver, so that a node notices a call that was meant for another node.
    pub to: NodeId,
    /// The sender's release. 0.6.0 names none: see `release_gate`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub release: Option<Release>,
    /// The sender's generation.
    pub generation: u64,
    /// The sender's logical clocks when it sent the message.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub clock: Option<Stamp>,
    /// The sender's incarnation and boot count, and the incarnations of other nodes that it knows.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub life: Option<Arc<Identity>>,
    /// The sender's view of its cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster: Option<Cluster>,
    /// Whether the sender was started without the address of any other node.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub alone: bool,
    /// How many batches the sender has synced.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub progress: Option<u64>,
    /// Whether the sender is a lab node.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub lab: bool,
    /// Set until the members have accepted the sender's data directory.
    #[serde(default, rename = "pre_vote", skip_serializing_if = "Option::is_none")]
    pub directory_check: Option<DirectoryCheck>,
}

impl Envelope {
    /// The sender, as the protocols see it.
    pub(super) fn into_sender(self) -> Sender {
        let Self { from, generation, life, cluster, alone, progress, lab, directory_check, .. } = self;
        Sender {
            from,
            generation: Some(generation),
            identity: identity(life, cluster, alone, progress, lab, directory_check),
        }
    }
}

/// Rebuilds a sender's `Identity` from the separate members that carry it on the wire.
pub(super) fn identity(
    life: Option<Arc<Identity>>,
    cluster: Option<Cluster>,
    alone: bool,
    progress: Option<u64>,
    lab: bool,
    directory_check: Option<DirectoryCheck>,
) -> Option<Arc<Identity>> {
    let mut identity = life?;
    let whole = Arc::make_mut(&mut identity);
    (whole.cluster, whole.lacks_contacts, whole.progress) = (cluster.unwrap_or_default(), alone, progress.unwrap_or(0));
    (whole.is_lab, whole.directory_check) = (lab, directory_check);
    Some(identity)
}

/// The member `cluster` of an envelope or a response.
pub(super) fn cluster_of(identity: &Identity) -> Option<Cluster> {
    Some(identity.cluster.clone()).filter(|cluster| *cluster != Cluster::default())
}

/// The parameters of a message that is a call.
#[derive(Serialize)]
#[serde(untagged)]
pub(super) enum Params<'a> {
    Paxos(paxos::wire::Params<'a, Envelope>),
    Members(Members<'a>, Envelope),
}

/// The method and the parameters of a request message; `None` for a response message.
pub(super) fn call(message: &Message, envelope: Envelope) -> Option<(&'static str, Params<'_>)> {
    let method = message.method()?;
    let params = match message {
        Message::Paxos(message) => Params::Paxos(message.params(envelope)?),
        _ => Params::Members(Members(message), envelope),
    };
    Some((method, params))
}

/// One result of a `system.multicall`. It is normally a one-element array or a fault. Some servers send the bare result
/// instead, which is accepted too.
#[derive(Debug)]
pub(super) struct Item(pub(super) Result<Answer, xmlrpc::Fault>);

impl<'de> Deserialize<'de> for Item {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct ItemVisitor;
        impl<'de> Visitor<'de> for ItemVisitor {
            type Value = Item;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a result or a fault")
            }

            fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Item, A::Error> {
                let answer = items.next_element()?.ok_or_else(|| de::Error::custom("a result is missing"))?;
                while items.next_element::<IgnoredAny>()?.is_some() {}
                Ok(Item(Ok(answer)))
            }

            fn visit_map<A: MapAccess<'de>>(self, members: A) -> Result<Item, A::Error> {
                #[derive(Deserialize)]
                struct FaultOrAnswer {
                    #[serde(rename = "faultCode")]
                    code: Option<i32>,
                    #[serde(rename = "faultString")]
                    string: Option<String>,
                    #[serde(flatten)]
                    answer: Answer,
                }
                let found = FaultOrAnswer::deserialize(de::value::MapAccessDeserializer::new(members))?;
                Ok(Item(match found.code {
                    Some(code) => Err(xmlrpc::Fault { code, string: found.string.unwrap_or_default() }),
                    None => Ok(found.answer),
                }))
            }
        }
        deserializer.deserialize_any(ItemVisitor)
    }
}
