//! The keys that a node should own, judged by the cluster's members instead of the routing tables.
//!
//! The tables converge in seconds, which is too late for two things:
//!
//! - A recovering or new member must have its keys when it reports that it is ready. It copies them in the pages of
//!   [`crate::recovery`].
//! - While the ring is forming, a lookup may name the wrong owners. If those nodes lack the key, the request also reads
//!   the members that will own the key in the complete ring. A get fails if none of those members is running.

use std::collections::BTreeSet;

use super::{Chord, Message, Phase, TIMEOUT_TICKS};
use crate::Out;
use crate::overlay::ring::{Position, Ring};
use crate::overlay::{Item, Key, Version};
use crate::quorum::Members;
use crate::recovery::message::Page;
use crate::types::NodeId;

/// For how long after its start a node expects the other members to start too, in ticks.
const START_TICKS: u64 = 2 * TIMEOUT_TICKS;

/// What the replicated log and the election know about the members.
#[derive(Debug, Clone, Default)]
pub(super) struct Cluster {
    /// `None` in a node without a log.
    members: Option<Members>,
    /// The ring of all members that are not known to have left it.
    ring: Ring,
    left: BTreeSet<NodeId>,
    live: BTreeSet<NodeId>,
}

impl Chord {
    /// Sets the members of the cluster.
    pub(crate) fn meet(&mut self, members: &Members) {
        if self.cluster.members.as_ref() != Some(members) {
            self.contacts = members.others(self.me).collect();
            self.cluster.members = Some(members.clone());
            self.update_ring();
        }
    }

    pub(in crate::overlay) fn set_live(&mut self, is_live: &dyn Fn(NodeId) -> bool) {
        let live = self.contacts.iter().copied().filter(|node| is_live(*node));
        if !live.clone().eq(self.cluster.live.iter().copied()) {
            self.cluster.live = live.collect();
        }
    }

    pub(in crate::overlay) fn is_member(&self) -> bool {
        self.cluster.members.as_ref().is_none_or(|members| members.contains(self.me))
    }

    /// Records whether a message shows that its sender has left the ring, or is part of it.
    pub(super) fn observe(&mut self, from: NodeId, message: &Message) {
        let has_changed = match message {
            Message::Leaving {} | Message::Outside { joining: false, .. } => self.cluster.left.insert(from),
            Message::Outside { .. }
            | Message::Stabilise { .. }
            | Message::Neighbours { .. }
            | Message::Found { .. } => self.cluster.left.remove(&from),
            _ => false,
        };
        if has_changed {
            self.update_ring();
        }
    }

    fn update_ring(&mut self) {
        let members = self.cluster.members.iter().flat_map(Members::iter);
        self.cluster.ring = self.ring_of(members.filter(|node| !self.cluster.left.contains(node)));
    }

    fn ring_of(&self, nodes: impl Iterator<Item = NodeId>) -> Ring {
        let mut ring = Ring::default();
        nodes.for_each(|node| ring.add(node, self.options.virtual_nodes.max(1)));
        ring
    }

    const fn has_left(&self) -> bool {
        matches!(self.phase, Phase::Leaving { .. } | Phase::Left)
    }

    /// A page of the keys after `after` that `owner` must hold once these are the members. A member that is missing
    /// from this node's routing tables may be down or outside the ring, so the shares are computed without that member.
    pub(crate) fn share(&self, owner: NodeId, members: &Members, after: Option<&str>) -> Page {
        let present = self.known_nodes().into_iter().chain((!self.has_left()).then_some(self.me));
        let ring = self.ring_of(present.filter(|node| members.contains(*node)).chain([owner]));
        let after = after.and_then(Key::new);
        let keys = self.items.behind(after.as_ref());
        let owned = keys.filter(|(key, _)| ring.owners(key.position(), self.options.replicas).contains(&owner));
        let (rows, more) = Page::of(owned, |key: &Key, version: &Version| key.as_str().len() + version.bytes());
        Page::Keys { rows: rows.into_iter().map(|(key, version)| Item { key, version }).collect(), more }
    }

    /// Whether a read must wait, because the key may be on a member that has not responded. The read waits if it has
    /// reached none of the key's owners in the complete ring. Just after this node's start, it waits for all.
    pub(super) fn awaits_owners(&self, at: Position, read: &[NodeId]) -> bool {
        let is_any_read = self.cluster.ring.owners(at, self.options.replicas).iter().any(|node| read.contains(node));
        self.unread_owners(at, read).next().is_some() && (!is_any_read || self.now < START_TICKS)
    }

    fn unread_owners(&self, at: Position, read: &[NodeId]) -> impl Iterator<Item = NodeId> {
        let owners = self.cluster.ring.owners(at, self.options.replicas).into_iter();
        owners.filter(move |node| !(read.contains(node) || *node == self.me && self.has_left()))
    }
}

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; a real node skips it.

impl Chord {
    /// Stores a page of this node's share.
    pub(in crate::overlay) fn inherit(&mut self, items: &[Item], out: &mut Out) {
        mutant!(KeysNotCopied => return);
        if !self.has_left() {
            items.iter().for_each(|item| _ = self.store_if_newer(item.clone(), out));
        }
    }

    /// The running members that should own this position, but that the lookup has not named. A key counts as missing
    /// only once they lack it too.
    pub(super) fn omitted_owners(&self, at: Position, read: &[NodeId]) -> Vec<NodeId> {
        mutant!(DhtTrustsFormingRing => return Vec::new());
        self.unread_owners(at, read).filter(|node| *node == self.me || self.cluster.live.contains(node)).collect()
    }
}
