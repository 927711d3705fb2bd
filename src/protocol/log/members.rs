//! Cluster membership: each membership is a log entry, and each change adds or removes one node.
//!
//! # The rule
//!
//! A node's *effective* membership is the last one in its log, committed or not, or the initial members if there is
//! none. Truncating a membership entry restores the previous membership. A snapshot contains the membership at its log
//! index.
//!
//! This is the single-server change of Ongaro, "Consensus: Bridging Theory and Practice" (2014), section 4.1, with the
//! joint phase of section 4.3. A change takes two entries with the same new membership. Until the second entry is in
//! the log or the first is known to be chosen, elections and commits also need a majority of the previous members. The
//! leader appends the second entry once the first is chosen, and commits both together.
//!
//! # Safety
//!
//! 1. If two memberships differ by one node, any two of their majorities intersect. The old and the new membership may
//!    therefore be effective on different nodes at the same time.
//! 2. A leader starts a change only after the previous one is committed, so the memberships of any two electable logs
//!    are equal or one change apart.
//! 3. It starts one only after committing an entry in its own epoch. Otherwise two leaders, each with a change unknown
//!    to the other, could be two changes apart (the bug reported in 2015 in the original algorithm).
//! 4. A candidate counts promises in the configuration *of the log that it adopts*, not of its own log. Every promise
//!    carries its sender's configuration, and the candidate also sends Prepare to members that it discovers this way.
//!    It therefore leads only with a quorum of the adopted log, in which no node has a more up-to-date log. This is
//!    equivalent to Raft's election restriction.
//! 5. The joint phase protects nodes that lose state ([`crate::recovery`]). The new members cannot commit on their own
//!    until a majority of the old ones has the change. A recovering node that queries enough old members to intersect
//!    every majority therefore learns of the new membership, and then queries its members too.
//!
//! Consequently, a node responds to any sender: the leader may be a member that it does not know yet.
//!
//! # Adding a member
//!
//! The leader first catches the joining node up, without counting its acceptances, so a wrong address or a stopped node
//! only causes an error ([`ChangeRefusal::Silent`]). It appends the membership entry once the node also has the Paxos
//! instances and the registers (`host::joining`). The joining node starts as a non-member,
//! and does not campaign until its log contains its membership.
//!
//! It can vote before that: it responds to every Prepare, Accept and Election (see [`crate::bully`]), and the requester
//! counts the response if its own log contains the new member. The leader may therefore crash at any point. If the
//! joining node's log lacks a peer's address, it reaches that peer only through responses.
//!
//! # Learners
//!
//! A *learner* is a non-voting member: it receives the log, but counts towards no majority, so changing the learners
//! needs no safety rule. The state machine stores them (see [`crate::service::learners`]), and the leader catches up a
//! new learner like a new member. A learner is promoted by adding it as a member.
//!
//! # Removing a member
//!
//! The leader refuses unless a majority of the remaining members is up. It then appends the entry,
//! and keeps replicating to the removed node until that node knows that its
//! removal is committed. A leader that removes itself continues until the entry is committed, counting its own vote
//! only among the old members, and then steps down. Until then the election treats it as *leaving*: it has no vote in
//! Bully, but may remain coordinator.
//!
//! # Caveats
//!
//! - An uncommitted change binds every node whose log contains it, and any leader that adopts such a log: they need a
//!   majority of both the old and the new members. Without both, the cluster is unavailable.
//! - If the leader crashes after committing a removal but before notifying the removed node, and the next leader knows
//!   that the removal is committed, the removed node is never notified. The others ignore its messages, so it cannot be
//!   elected.
//! - In a cluster of two, a majority is both nodes, so a member that is down cannot be removed.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::quorum::Members;
use crate::types::NodeId;

/// The maximum number of members. It is limited because every write waits for a majority of them.
pub const MAX_MEMBERS: usize = 64;
/// The maximum length of an address, in bytes.
pub const MAX_ADDRESS: usize = 255;

/// The members and their addresses. Clones share the same data. The addresses are empty where none are needed, as in
/// the simulation.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Membership {
    members: Members,
    addresses: Arc<BTreeMap<NodeId, Arc<str>>>,
}

/// A change of the members or the learners that affects one node.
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
    /// Changes the address of a member.
    Update {
        /// The member.
        node: NodeId,
        /// Its new address, `HOST:PORT`.
        address: Arc<str>,
    },
}

impl Change {
    /// The version of [commands](crate::service::command) that a node must know to make this change.
    pub(crate) const fn version(&self) -> u8 {
        if matches!(self, Self::Learn { .. }) { 2 } else { 0 }
    }
}

/// The wire format of a [`Change`]. A change without an address is a removal. A change with an address is an addition,
/// unless a flag marks it as another kind.
#[derive(Serialize, Deserialize)]
struct Changed {
    node: NodeId,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    address: Option<Arc<str>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    learns: Option<bool>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    moves: Option<bool>,
}

impl From<Changed> for Change {
    fn from(Changed { node, address, learns, moves }: Changed) -> Self {
        match address {
            Some(address) if moves == Some(true) => Self::Update { node, address },
            Some(address) if learns == Some(true) => Self::Learn { node, address },
            Some(address) => Self::Add { node, address },
            None => Self::Remove { node },
        }
    }
}

impl From<Change> for Changed {
    fn from(change: Change) -> Self {
        match change {
            Change::Add { node, address } => Self { node, address: Some(address), learns: None, moves: None },
            Change::Learn { node, address } => Self { node, address: Some(address), learns: Some(true), moves: None },
            Change::Update { node, address } => Self { node, address: Some(address), learns: None, moves: Some(true) },
            Change::Remove { node } => Self { node, address: None, learns: None, moves: None },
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
    /// The node is not a member. An addition ends with this if a removal has cancelled it.
    NoMember,
    /// The node is the only member.
    Last,
    /// There are already [`MAX_MEMBERS`].
    Full,
    /// Another change is not committed yet, or the leader is new and cannot rule that out yet.
    Busy,
    /// The joining node did not respond, or stopped responding before it had caught up.
    Silent,
    /// Without this node, the members that are up and intact would not be a majority.
    NoMajority,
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
            Change::Remove { node } | Change::Update { node, .. } if !addresses.contains_key(node) => {
                return Err(ChangeRefusal::NoMember);
            }
            Change::Update { node, address } => {
                if addresses.iter().any(|(other, taken)| other != node && taken == address) {
                    return Err(ChangeRefusal::AddressTaken);
                }
                addresses.insert(*node, address.clone());
            }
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
            // The length fits into a byte, because `new` rejects longer addresses.
            bytes.push(u8::try_from(address.len()).unwrap_or(u8::MAX));
            bytes.extend_from_slice(address.as_bytes());
        }
        bytes
    }

    /// The length of [`Membership::encode`]'s result.
    #[must_use]
    pub(crate) fn encoded_len(&self) -> usize {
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
    use crate::testing::cluster::node;

    fn membership(all: &[(u32, &str)]) -> Membership {
        Membership::new(all.iter().map(|(id, address)| (node(*id), Arc::from(*address))).collect()).unwrap()
    }

    fn add(id: u32, address: &str) -> Change {
        Change::Add { node: node(id), address: Arc::from(address) }
    }

    #[test]
    fn majorities_intersect_across_single_node_changes() {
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
    fn invalid_changes_are_refused() {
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
    fn encoding_round_trips() {
        let three = membership(&[(1, "127.0.0.1:8001"), (2, ""), (i32::MAX as u32, "[::1]:9")]);
        let bytes = three.encode();
        assert_eq!((bytes.len(), Membership::decode(&bytes)), (three.encoded_len(), Some(three.clone())));
        for cut in 0..bytes.len() {
            assert_ne!(Membership::decode(&bytes[..cut]), Some(three.clone()), "cut at {cut}");
        }
        let twice = [&bytes[..], &bytes].concat();
        assert_eq!(Membership::decode(&twice), None, "out of order");
        assert_eq!(Membership::decode(&[0; 5]), None, "the guest");
        assert_eq!(Membership::decode(&[1, 0, 0, 0, 1, 0xff]), None, "invalid UTF-8");
    }
}
