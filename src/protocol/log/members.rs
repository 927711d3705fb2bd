//! The members of the cluster: a membership is an entry of the log, and each change adds or removes one node.
//!
//! # The rule
//!
//! The membership *in force* on a node is the last one in its log, committed or not; without one, the initial members. If the
//! node removes an entry with a membership, the previous one is in force again; a snapshot contains the membership at its slot.
//! This is the single-server change of Ongaro, "Consensus: Bridging Theory and Practice" (2014), section 4.1, with the joint
//! phase of section 4.3: until the change is repeated in the log or known to be chosen, elections and commits also need a
//! majority of the previous members. The leader appends the repetition when the change is chosen, and commits both together.
//!
//! # Why it is safe
//!
//! 1. If two memberships differ by one node, any two of their majorities share a node. So the old and the new one may
//!    be in force on different nodes at the same time.
//! 2. A leader begins a change only when the previous one is committed. So the memberships of any two logs that can win
//!    are equal or one change apart.
//! 3. It begins one only when it has committed an entry of its own epoch. Otherwise two leaders, each with a change
//!    unknown to the other, could be two changes apart (the flaw found in 2015 in the first form of this rule).
//! 4. A candidate counts promises in the configuration *of the log that it adopts*, not that of its own: every promise
//!    describes the configuration of its sender's log. It also asks nodes that it did not know before. So it leads
//!    only with a quorum of its adopted log, none of which has a better log. This is equivalent to Raft's rule for votes.
//! 5. The joint phase is for nodes that lose state ([`crate::recovery`]). The new members decide nothing alone
//!    before a majority of the old ones has the change. So answers that intersect every majority of some membership
//!    reveal its successor, and the recovering node then needs answers from that one too.
//!
//! So a node answers messages from every sender: a leader may be a member that the node does not know yet.
//!
//! # How a node is added
//!
//! The leader first sends the new node the log, without counting its acceptances. So a wrong address, or a node that is
//! not running, only leads to an error ([`ChangeRefusal::Silent`]). Then the leader appends the entry. The new node was
//! started as a non-member, so it does not try to lead before its log contains its membership.
//!
//! It can vote even before that: it answers every Prepare, Accept and Election (see [`crate::bully`]), and
//! the asking node counts the answer if its own log contains the new member. So the leader may crash at any moment. If
//! the new node's log lacks the address of another node, it reaches that node only by answering its messages.
//!
//! # Learners
//!
//! A *learner* gets the log like a member, but is none: it has no vote, and no majority counts it. So a change of the
//! learners needs no rule of its own. The services keep them (see [`crate::service::learners`]), and the
//! leader brings a new one up to date in the same way as a new member. To promote a learner is to add it as a member.
//!
//! # How a node is removed
//!
//! The leader appends the entry at once. It continues to send to the removed node until that node knows that its
//! removal is committed. A leader that removes itself goes on, counting its own vote only among the old members, until the entry is
//! committed, and then steps down. Until then the election treats the node as *leaving*: it has no vote in Bully, but may
//! still coordinate.
//!
//! # Caveats
//!
//! - An uncommitted change binds the nodes whose logs contain it: they need a majority of the old and of the new members,
//!   and so does a leader that adopts their log. If too many of either are down, the cluster waits for them.
//! - If the leader crashes after it has committed a removal but before it has informed the removed node, and the next
//!   leader knows that the removal is committed, no node informs the removed one. The others ignore its messages, so
//!   they cannot elect it.
//! - A majority of two is both, so in a cluster of two a member that is down cannot be removed.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

pub use crate::compat::in_log_members::*;
use crate::quorum::Members;
use crate::types::NodeId;

/// The most members: every write waits for a majority.
pub const MAX_MEMBERS: usize = 64;
/// The longest address, in bytes.
pub const MAX_ADDRESS: usize = 255;

/// The members and their addresses, which clones share. Addresses are empty where they are not needed, as in the
/// simulation.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Membership {
    members: Members,
    addresses: Arc<BTreeMap<NodeId, Arc<str>>>,
}

/// A change by one node of the members, or of the learners.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(from = "Changed", into = "Changed")]
pub enum Change {
    /// Adds a node.
    Add {
        /// The node.
        node: NodeId,
        /// Its address, `HOST:PORT`.
        address: Arc<str>,
    },
    /// Makes a node a learner.
    Learn {
        /// The node.
        node: NodeId,
        /// Its address, `HOST:PORT`.
        address: Arc<str>,
    },
    /// Removes a node.
    Remove {
        /// The node.
        node: NodeId,
    },
}

impl Change {
    /// The version of [commands](crate::service::command) that a node must know to make this change.
    pub(crate) const fn version(&self) -> u8 {
        if matches!(self, Self::Learn { .. }) { 2 } else { 0 }
    }
}

/// The encoded form of a change: with an address it is an addition.
#[derive(Serialize, Deserialize)]
struct Changed {
    node: NodeId,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    address: Option<Arc<str>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    learns: Option<bool>,
}

impl From<Changed> for Change {
    fn from(Changed { node, address, learns }: Changed) -> Self {
        match address {
            Some(address) if learns == Some(true) => Self::Learn { node, address },
            Some(address) => Self::Add { node, address },
            None => Self::Remove { node },
        }
    }
}

impl From<Change> for Changed {
    fn from(change: Change) -> Self {
        match change {
            Change::Add { node, address } => Self { node, address: Some(address), learns: None },
            Change::Learn { node, address } => Self { node, address: Some(address), learns: Some(true) },
            Change::Remove { node } => Self { node, address: None, learns: None },
        }
    }
}

/// Why a change was not begun. All reasons are definite.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum ChangeRefusal {
    /// The node is already a member.
    Member,
    /// Another member has this address.
    AddressTaken,
    /// The node is no member.
    NoMember,
    /// It is the only member.
    Last,
    /// There are already [`MAX_MEMBERS`].
    Full,
    /// Another change is not committed yet, or a new leader does not know yet whether one is.
    Busy,
    /// The new node did not answer, or stopped answering before it had the log.
    Silent,
}

impl Membership {
    /// Creates a membership; `None` if it is empty, contains the guest, or exceeds the limits on members or addresses.
    #[must_use]
    pub fn new(addresses: BTreeMap<NodeId, Arc<str>>) -> Option<Self> {
        let members = Members::new(addresses.keys().copied())?;
        let fits = addresses.len() <= MAX_MEMBERS && addresses.values().all(|address| address.len() <= MAX_ADDRESS);
        fits.then(|| Self { members, addresses: Arc::new(addresses) })
    }

    /// The nodes.
    #[must_use]
    pub const fn members(&self) -> &Members {
        &self.members
    }

    /// The nodes and their addresses.
    #[must_use]
    pub fn addresses(&self) -> &BTreeMap<NodeId, Arc<str>> {
        &self.addresses
    }

    /// The membership after a change; for a new learner, after it has become a member.
    ///
    /// # Errors
    /// The change is invalid for this membership.
    pub fn after(&self, change: &Change) -> Result<Self, ChangeRefusal> {
        let mut addresses = BTreeMap::clone(&self.addresses);
        match change {
            Change::Add { node, address } | Change::Learn { node, address } => {
                if addresses.contains_key(node) {
                    return Err(ChangeRefusal::Member);
                }
                if !address.is_empty() && addresses.values().any(|taken| taken == address) {
                    return Err(ChangeRefusal::AddressTaken);
                }
                if addresses.len() >= MAX_MEMBERS {
                    return Err(ChangeRefusal::Full);
                }
                addresses.insert(*node, address.clone());
            }
            Change::Remove { node } if !addresses.contains_key(node) => return Err(ChangeRefusal::NoMember),
            Change::Remove { .. } if addresses.len() == 1 => return Err(ChangeRefusal::Last),
            Change::Remove { node } => _ = addresses.remove(node),
        }
        Self::new(addresses).ok_or(ChangeRefusal::Full)
    }

    /// Encodes the membership for disk and network. Each member, in ascending order and little-endian, has the node (4
    /// bytes), the address's length (1), and the address.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(self.encoded_len());
        for (node, address) in &*self.addresses {
            bytes.extend_from_slice(&node.number().to_le_bytes());
            // `new` has checked the length.
            bytes.push(u8::try_from(address.len()).unwrap_or(u8::MAX));
            bytes.extend_from_slice(address.as_bytes());
        }
        bytes
    }

    /// The length of [`Membership::encode`]'s result.
    #[must_use]
    pub fn encoded_len(&self) -> usize {
        self.addresses.values().map(|address| 5 + address.len()).sum()
    }

    /// Decodes the result of [`Membership::encode`]; `None` for anything else.
    #[must_use]
    pub fn decode(mut bytes: &[u8]) -> Option<Self> {
        let mut addresses = BTreeMap::new();
        while !bytes.is_empty() {
            let node = NodeId::new(u32::from_le_bytes(*bytes.split_off(..4)?.first_chunk()?))?;
            let length = usize::from(*bytes.split_off_first()?);
            let address = std::str::from_utf8(bytes.split_off(..length)?).ok()?;
            let ascends = addresses.last_key_value().is_none_or(|(last, _)| *last < node);
            if !ascends || addresses.len() >= MAX_MEMBERS {
                return None;
            }
            addresses.insert(node, Arc::from(address));
        }
        Self::new(addresses)
    }
}

/// Members without addresses.
impl From<Members> for Membership {
    fn from(members: Members) -> Self {
        let addresses = members.iter().map(|node| (node, Arc::from(""))).collect();
        Self { members, addresses: Arc::new(addresses) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(id: u32) -> NodeId {
        NodeId::new(id).unwrap()
    }

    fn membership(all: &[(u32, &str)]) -> Membership {
        Membership::new(all.iter().map(|(id, address)| (node(*id), Arc::from(*address))).collect()).unwrap()
    }

    fn add(id: u32, address: &str) -> Change {
        Change::Add { node: node(id), address: Arc::from(address) }
    }

    #[test]
    fn one_comes_or_goes_and_any_two_majorities_meet() {
        let mut now = membership(&[(1, "a:1")]);
        let mut history = vec![now.clone()];
        for change in [add(2, "b:2"), add(3, "c:3"), add(4, "d:4"), Change::Remove { node: node(1) }, add(5, "e:5")] {
            now = now.after(&change).unwrap();
            history.push(now.clone());
        }
        for pair in history.windows(2) {
            let [old, new] = [&pair[0], &pair[1]].map(Membership::members);
            let all: std::collections::BTreeSet<_> = old.iter().chain(new.iter()).collect();
            assert!(old.majority() + new.majority() > all.len(), "{old:?} {new:?}");
        }
    }

    #[test]
    fn what_makes_no_sense_is_refused() {
        let two = membership(&[(1, "a:1"), (2, "b:2")]);
        assert_eq!(two.after(&add(2, "c:3")), Err(ChangeRefusal::Member));
        assert_eq!(two.after(&add(3, "b:2")), Err(ChangeRefusal::AddressTaken));
        assert_eq!(two.after(&Change::Remove { node: node(3) }), Err(ChangeRefusal::NoMember));
        let one = two.after(&Change::Remove { node: node(2) }).unwrap();
        assert_eq!(one.after(&Change::Remove { node: node(1) }), Err(ChangeRefusal::Last));
        let many: Vec<(u32, &str)> = (1..=MAX_MEMBERS as u32).map(|id| (id, "")).collect();
        assert_eq!(membership(&many).after(&add(900, "x:1")), Err(ChangeRefusal::Full));
        assert_eq!(two.after(&add(3, &"x".repeat(MAX_ADDRESS + 1))), Err(ChangeRefusal::Full));
    }

    #[test]
    fn bytes_and_back() {
        let three = membership(&[(1, "127.0.0.1:8001"), (2, ""), (i32::MAX as u32, "[::1]:9")]);
        let bytes = three.encode();
        assert_eq!((bytes.len(), Membership::decode(&bytes)), (three.encoded_len(), Some(three.clone())));
        for cut in 0..bytes.len() {
            assert_ne!(Membership::decode(&bytes[..cut]), Some(three.clone()), "cut at {cut}");
        }
        let twice = [&bytes[..], &bytes].concat();
        assert_eq!(Membership::decode(&twice), None, "out of order");
        assert_eq!(Membership::decode(&[0; 5]), None, "the guest");
        assert_eq!(Membership::decode(&[1, 0, 0, 0, 1, 0xff]), None, "no text");
    }
}
