//! The messages of the recovery protocol.

use std::borrow::Borrow;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::state::{BootId, Part};
use crate::log::members::Membership;
use crate::log::message::LogSummary;
use crate::overlay::Item;
use crate::paxos::learner;
use crate::paxos::state::InstanceState;
use crate::register::state::Timestamped;
use crate::types::{Ballot, Instance, NodeId};
use crate::wire::encoded;

/// The messages of the recovery; see the table in [`super`].
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Message {
    /// The sender's disk is empty, and it does not know whether it ever had state.
    #[serde(rename = "recovery.blank")]
    Blank,
    /// The response to `Blank`.
    #[serde(rename = "recovery.memory")]
    Memory {
        /// Whether the sender has no votes, and has found no corruption.
        #[serde(rename = "flag")]
        blank: bool,
        /// Whether the sender has created a cluster of which the receiving process is an initial member.
        #[serde(default, rename = "invited", skip_serializing_if = "std::ops::Not::not")]
        is_invited: bool,
        /// The boot ID of the node that sent `Blank`. The response is valid only for that boot.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        life: Option<BootId>,
        /// The sender's initial members, or the members with which it would bootstrap.
        #[serde(default, skip_serializing_if = "Option::is_none", with = "encoded")]
        initial: Option<Arc<Membership>>,
    },
    /// A rollback notice: the response to a message from an earlier boot, or from a node that has lost state.
    #[serde(rename = "recovery.remember")]
    Remember {
        /// The receiver's newest boot ID known to the sender.
        life: BootId,
        /// How many batches the receiver had reported as synced.
        #[serde(rename = "batches")]
        progress: u64,
    },
    /// The sender's number of synced batches.
    #[serde(rename = "recovery.progress")]
    Progress {
        /// The number of batches.
        batches: u64,
    },
    /// Requests the receiver's state of a part that the sender may have lost.
    #[serde(rename = "recovery.inquire")]
    Inquire(Inquiry),
    /// One page of the response to `Inquire`.
    #[serde(rename = "recovery.told")]
    Told(InquiryResponse),
    /// Checks which process runs at a node's address.
    #[serde(rename = "recovery.probe")]
    Probe {
        /// The boot ID of the caller that is being verified, or else the sender's own.
        life: BootId,
        /// Whether the probe is sent to the address in the sender's start options, rather than to the different address
        /// in the log.
        #[serde(default, rename = "listed", skip_serializing_if = "std::ops::Not::not")]
        is_listed: bool,
    },
    /// The response to `Probe`.
    #[serde(rename = "recovery.present")]
    Present {
        /// The boot ID in the probe.
        life: BootId,
        /// Whether the sender's cluster has a quorum.
        #[serde(rename = "flag")]
        serves: bool,
        /// Copied from the probe.
        #[serde(default, rename = "listed", skip_serializing_if = "std::ops::Not::not")]
        is_listed: bool,
    },
    /// Refuses a caller that has not responded to a probe at the address of its node ID. The probe may still be
    /// pending.
    #[serde(rename = "recovery.refused")]
    Refused {
        /// The caller's boot ID.
        life: BootId,
        /// Whether a different process has responded at that address.
        #[serde(rename = "flag")]
        is_duplicate: bool,
        /// Whether the sender knows no later state of the caller's node.
        #[serde(default, rename = "current", skip_serializing_if = "std::ops::Not::not")]
        is_current: bool,
    },
    /// Requests a comparison of the receiver's replicated state with the sender's.
    #[serde(rename = "recovery.compare")]
    Compare {
        /// The sender's digests.
        digests: Box<Digests>,
    },
    /// The response to `Compare`.
    #[serde(rename = "recovery.compared")]
    Compared {
        /// The result.
        verdict: Verdict,
    },
}

/// Digests of a node's replicated state. Hashes are signed, as XML-RPC's integers are.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default)]
pub struct Digests {
    /// The newest version of commands that the node supports.
    pub(crate) version: u8,
    /// The epoch, the index and the hash of the last applied entry.
    pub(crate) epoch: u64,
    pub(crate) applied: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) chain: Option<i64>,
    /// Recent log indexes, newest first, each with the hash of the state at that index.
    pub(crate) states: Vec<(u64, i64)>,
    /// The node's count of lab restarts and resets.
    pub(crate) restarts: u64,
    /// The digests of the names and of the values of the learned instances.
    pub(crate) names: u64,
    pub(crate) values: i64,
    /// If the sender is adding the receiver to the members, a number for that addition: see `host::joining`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) addition: Option<u64>,
}

/// Whether two nodes agree; `None` where they have no comparable digests.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default)]
pub struct Verdict {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) log: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) instances: Option<bool>,
    /// Whether the sender has all state for its addition.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) has_state: Option<bool>,
}

impl Verdict {
    pub(crate) const fn of_both(agrees: bool) -> Self {
        Self { log: Some(agrees), instances: Some(agrees), has_state: None }
    }
}

impl Message {
    /// Whether this message carries promises and acceptances of single-decree Paxos.
    pub(crate) fn carries_instances(&self) -> bool {
        matches!(self, Self::Told(response) if response.part == Part::Single)
    }

    /// See [`crate::Message::repeats`].
    pub(crate) fn repeats(&self, earlier: &Self) -> bool {
        let (Self::Inquire(inquiry), Self::Inquire(earlier)) = (self, earlier) else { return false };
        let position =
            |it: &Inquiry| (it.part, it.incarnation, it.after.clone(), it.learn.as_ref().map(|ask| ask.after));
        inquiry.part != Part::Log && position(inquiry) == position(earlier)
    }

    pub(crate) const fn is_rollback_notice(&self) -> bool {
        matches!(self, Self::Remember { .. })
    }

    /// The approximate size of its rows, in bytes.
    pub(crate) fn weight(&self) -> usize {
        let Self::Told(InquiryResponse { page, learned, .. }) = self else { return 0 };
        let learned = learned.iter().flat_map(|learned| &learned.decided);
        let rows: usize = match page {
            Some(Page::Single { rows, .. }) => rows.iter().map(|(_, state)| state.weight() + 128).sum(),
            Some(Page::Held { rows, .. }) => {
                rows.iter().map(|(name, held)| name.len() + held.value.as_str().len() + 128).sum()
            }
            Some(Page::Keys { rows, .. }) => rows.iter().map(Item::weight).sum(),
            _ => 0,
        };
        rows + learned.map(|known| known.value.as_str().len() + 128).sum::<usize>()
    }

    /// Whether this message is periodic maintenance.
    pub(crate) const fn is_upkeep(&self) -> bool {
        use Message::{Compare, Compared, Present, Probe, Progress};
        matches!(self, Progress { .. } | Probe { .. } | Present { .. } | Compare { .. } | Compared { .. })
    }
}

/// A request for one page.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Inquiry {
    /// The requested part.
    pub part: Part,
    /// The sender's incarnation. The response is valid only for this incarnation.
    pub incarnation: u64,
    /// The last name on the previous page; `None` for the first page.
    #[serde(default, rename = "name", skip_serializing_if = "Option::is_none")]
    pub after: Option<Arc<str>>,
    /// Requests that the learned values of Paxos instances be sent separately from the undecided instances: see
    /// [`crate::paxos::catch_up`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub learn: Option<Box<learner::Ask>>,
    /// Whether the receiver should send its state even if that is incomplete: see [`super::forced`].
    #[serde(default, rename = "forced", skip_serializing_if = "std::ops::Not::not")]
    pub is_forced: bool,
}

/// One page of a response.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(try_from = "Members", into = "Members")]
pub struct InquiryResponse {
    /// The requested part.
    pub part: Part,
    /// The requester's incarnation.
    pub incarnation: u64,
    /// The last name on the previous page.
    pub after: Option<Arc<str>>,
    /// The content; `None` if the sender may have lost some of this part itself, or if more learned values must come
    /// first.
    pub page: Option<Page>,
    /// The response to [`Inquiry::learn`]. With it, `page` omits the instances that have a learned value.
    pub learned: Option<Box<learner::Answer>>,
    /// The sender's report about its cluster. Every response about the log or the instances has one, even if `page` is
    /// `None`.
    pub referral: Option<Box<Referral>>,
    /// Whether the content may be incomplete, so that it counts only in a forced recovery.
    pub is_salvaged: bool,
    /// The retired prefixes, whose instances the sender may have deleted. Sent only with a page of Paxos instances.
    pub retired: Vec<Instance>,
    /// Whether the requester is no member yet, and the sender's eventual board has none of its operations.
    pub is_new_to_board: bool,
    /// Whether the requester was in its directory check, so that the sender has not saved the requester's incarnation.
    pub is_directory_check: bool,
    /// The boot IDs that the sender has saved.
    pub seen: Vec<SeenBoot>,
}

/// The newest boot ID of a node that a responder has saved, and the number of batches that this boot had synced.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct SeenBoot {
    /// The node.
    pub node: NodeId,
    /// Its boot ID.
    pub life: BootId,
    /// Its synced batches.
    #[serde(rename = "batches")]
    pub progress: u64,
}

/// A node's report about its cluster. The node sends it even while it is not allowed to vote.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct Referral {
    /// The last membership in the sender's log. The recovering node queries these members too.
    pub members: Option<Arc<Membership>>,
    /// The sender's initial members, or the members with which it would bootstrap.
    pub initial: Option<Arc<Membership>>,
}

/// The content of a page.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Page {
    /// Instances ordered by name.
    Single {
        /// The instances.
        rows: Vec<(Instance, InstanceState)>,
        /// Whether more follow.
        more: bool,
    },
    /// Registers ordered by name.
    Held {
        /// The names, each with its timestamped value.
        rows: Vec<(Arc<str>, Timestamped)>,
        /// Whether more follow.
        more: bool,
    },
    /// The state of the sender's log.
    Log(Box<Log>),
    /// No content: this part of the state has its own recovery protocol, or the peer only needs to see the inquiry.
    Nothing,
    /// The keys of the hash table that the requester owns, in the order of the ring.
    Keys {
        /// The keys with their versions.
        rows: Vec<Item>,
        /// Whether more follow.
        more: bool,
    },
}

/// The maximum number of rows per page.
const PAGE_ROWS: usize = 256;
/// The maximum number of value bytes per page.
const PAGE_BYTES: usize = 512 << 10;

impl Page {
    /// Takes as many rows as fit into one page, and returns whether more follow. `weight` gives the size of a row in
    /// bytes.
    pub(crate) fn of<K: Clone, V: Clone>(
        rows: impl Iterator<Item = (impl Borrow<K>, impl Borrow<V>)>,
        weight: impl Fn(&K, &V) -> usize,
    ) -> (Vec<(K, V)>, bool) {
        let (mut rows, mut page, mut bytes) = (rows.peekable(), Vec::new(), 0);
        while page.len() < PAGE_ROWS && bytes < PAGE_BYTES {
            let Some((key, known)) = rows.next() else { break };
            let (key, known) = (key.borrow(), known.borrow());
            bytes += weight(key, known);
            page.push((key.clone(), known.clone()));
        }
        (page, rows.peek().is_some())
    }
}

/// A node's log and promise.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Log {
    /// The highest epoch promised.
    pub promised: Option<Ballot>,
    /// The last accepted epoch, and the length of the log.
    pub holds: LogSummary,
    /// The chained hash of the log's last entry.
    pub hash: u64,
    /// The last membership in the log; `None` for the initial members.
    pub members: Option<Arc<Membership>>,
    /// The previous membership, if the log's configuration is joint.
    pub previous: Option<Arc<Membership>>,
}

impl Log {
    /// The key by which logs are compared: the log with the highest rank is the most up to date.
    pub(crate) const fn rank(&self) -> (Option<Ballot>, u64, bool) {
        (self.holds.accepted, self.holds.length, self.previous.is_none())
    }
}

/// An instance in encoded form.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct InstanceRow {
    pub(crate) instance: Instance,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) promised: Option<Ballot>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) accepted: Option<(Ballot, crate::types::Value)>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) decided: Option<(Ballot, crate::types::Value)>,
}

/// A register in encoded form.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct HeldRow {
    pub(crate) name: Arc<str>,
    pub(crate) held: Timestamped,
}

// The encoding of pages.

/// The wire fields of `recovery.told`. `flag` is whether more pages follow; if `flag` is absent, the response has no
/// content.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct Members {
    #[serde(skip_serializing_if = "Option::is_none")]
    promised: Option<Ballot>,
    #[serde(skip_serializing_if = "Option::is_none")]
    accepted: Option<Ballot>,
    #[serde(skip_serializing_if = "Option::is_none")]
    length: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    committed: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    hash: Option<i64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    flag: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none", with = "encoded")]
    members: Option<Arc<Membership>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    part: Option<Part>,
    #[serde(skip_serializing_if = "Option::is_none")]
    incarnation: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    name: Option<Arc<str>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    instances: Option<Vec<InstanceRow>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    registers: Option<Vec<HeldRow>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    keys: Option<Vec<Item>>,
    #[serde(skip_serializing_if = "Option::is_none", with = "encoded")]
    previous: Option<Arc<Membership>>,
    #[serde(skip_serializing_if = "Option::is_none", with = "encoded")]
    peers: Option<Arc<Membership>>,
    #[serde(skip_serializing_if = "Option::is_none", with = "encoded")]
    initial: Option<Arc<Membership>>,
    /// Present, and false, in a response with a referral. 0.6.0 recognises a referral by it.
    #[serde(skip_serializing_if = "Option::is_none")]
    unused: Option<bool>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    salvaged: bool,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    new_to_board: bool,
    #[serde(rename = "pre_vote", skip_serializing_if = "std::ops::Not::not")]
    directory_check: bool,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    seen: Vec<SeenBoot>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    retired: Vec<Instance>,
    #[serde(skip_serializing_if = "Option::is_none")]
    learned: Option<Box<learner::Answer>>,
}

impl From<InquiryResponse> for Members {
    fn from(response: InquiryResponse) -> Self {
        let InquiryResponse { part, incarnation, after, page, learned, referral, is_salvaged, retired, .. } = response;
        let new_to_board = response.is_new_to_board;
        let (part, incarnation, name, salvaged) = (Some(part), Some(incarnation), after, is_salvaged);
        let mut fields = Self { part, incarnation, name, learned, salvaged, retired, new_to_board, ..Self::default() };
        (fields.directory_check, fields.seen) = (response.is_directory_check, response.seen);
        if let Some(Referral { members, initial }) = referral.map(|referral| *referral) {
            (fields.peers, fields.initial, fields.unused) = (members, initial, Some(false));
        }
        match page {
            None => fields,
            Some(Page::Single { rows, more }) => {
                let row = |(instance, known)| {
                    let InstanceState { promised, accepted, decided, .. } = known;
                    InstanceRow { instance, promised, accepted, decided }
                };
                Self { instances: Some(rows.into_iter().map(row).collect()), flag: Some(more), ..fields }
            }
            Some(Page::Held { rows, more }) => {
                let rows = rows.into_iter().map(|(name, held)| HeldRow { name, held });
                Self { registers: Some(rows.collect()), flag: Some(more), ..fields }
            }
            Some(Page::Log(log)) => {
                let Log { promised, holds: LogSummary { accepted, length, committed }, hash, members, previous } = *log;
                let (length, committed, hash) = (Some(length), Some(committed), Some(hash.cast_signed()));
                Self { promised, accepted, length, committed, hash, members, previous, flag: Some(false), ..fields }
            }
            Some(Page::Keys { rows, more }) => Self { keys: Some(rows), flag: Some(more), ..fields },
            Some(Page::Nothing) => Self { flag: Some(false), ..fields },
        }
    }
}

impl TryFrom<Members> for InquiryResponse {
    type Error = &'static str;

    fn try_from(mut members: Members) -> Result<Self, &'static str> {
        let missing = "a struct member is missing or invalid";
        let (part, incarnation) = members.part.zip(members.incarnation).ok_or(missing)?;
        let (after, learned, is_salvaged) = (members.name.clone(), members.learned.take(), members.salvaged);
        let referral = members
            .unused
            .map(|_| Box::new(Referral { members: members.peers.clone(), initial: members.initial.clone() }));
        let (retired, is_new_to_board) = (std::mem::take(&mut members.retired), members.new_to_board);
        let (is_directory_check, seen) = (members.directory_check, std::mem::take(&mut members.seen));
        let page = members.flag.map(|more| page(members, more).ok_or(missing)).transpose()?;
        Ok(Self {
            part,
            incarnation,
            after,
            page,
            learned,
            referral,
            is_salvaged,
            retired,
            is_new_to_board,
            is_directory_check,
            seen,
        })
    }
}

fn page(members: Members, more: bool) -> Option<Page> {
    if let Some(rows) = members.instances {
        let row = |InstanceRow { instance, promised, accepted, decided }| {
            (instance, InstanceState { promised, accepted, decided, is_inherited: false })
        };
        return Some(Page::Single { rows: rows.into_iter().map(row).collect(), more });
    }
    if let Some(rows) = members.registers {
        return Some(Page::Held { rows: rows.into_iter().map(|row| (row.name, row.held)).collect(), more });
    }
    if let Some(rows) = members.keys {
        return rows.iter().all(Item::is_valid).then_some(Page::Keys { rows, more });
    }
    let (Some(length), Some(hash)) = (members.length, members.hash) else { return Some(Page::Nothing) };
    let holds = LogSummary { accepted: members.accepted, length, committed: members.committed? };
    let Members { promised, members, previous, .. } = members;
    Some(Page::Log(Box::new(Log { promised, holds, hash: hash.cast_unsigned(), members, previous })))
}
