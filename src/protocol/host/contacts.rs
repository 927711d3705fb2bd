//! The addresses of other nodes, and the comparison of the contacts in the start options with the stored cluster.
//!
//! - The options and the log may give different addresses for a member, and either may be the newer one. The node begins
//!   with the log's, and alternates until the member responds. It sends only probes to the listed address at first, because a
//!   replaced machine may be running there.
//! - A contact may serve another cluster, for example after separate restores. If there are enough such *rivals* for a
//!   majority of this node's members, clients cannot know which cluster is meant, and the node does not serve.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::{Clock, Host, Message, Out, Sender};
use crate::log::members::{MAX_MEMBERS, Membership};
use crate::quorum::Members;
use crate::recovery::state::BootId;
use crate::recovery::{Identity, Message as Recovery, set_contains};
use crate::types::NodeId;

/// The interval between probes to a contact with two addresses, in ticks. `SILENT_TICKS` is the interval for a contact
/// that does not respond.
const ROUTE_TICKS: u64 = 25;
const SILENT_TICKS: u64 = 100;
/// How long the node tries one of a member's addresses, and how long it keeps that address after a response, in ticks.
const TRY_TICKS: u64 = 150;
const KEEP_TICKS: u64 = 1000;

type Addresses = BTreeMap<NodeId, Arc<str>>;

#[derive(Debug, Clone)]
pub(super) struct Contacts {
    /// The nodes in the start options, including this one unless it joins.
    listed: Membership,
    /// The nodes that peers have named during this node's recovery.
    referred: Addresses,
    /// The peers whose start options name no other node, each with the process that reported it.
    without_contacts: BTreeMap<NodeId, BootId>,
    routes: BTreeMap<NodeId, Route>,
    pub(super) rivals: BTreeSet<NodeId>,
}

/// A member's two addresses, from the log and from the start options, and which of them is in use.
#[derive(Debug, Clone)]
struct Route {
    listed: Arc<str>,
    logged: Arc<str>,
    uses_listed: bool,
    has_responded: bool,
    /// Whether the member may be running. If so, the node soon tries the member's other address.
    is_urgent: bool,
    until_ticks: u64,
}

impl Contacts {
    pub(super) fn new(listed: Membership) -> Self {
        let (referred, without_contacts, routes, rivals) = Default::default();
        Self { listed, referred, without_contacts, routes, rivals }
    }

    pub(super) const fn listed(&self) -> &Membership {
        &self.listed
    }

    pub(super) const fn members(&self) -> &Members {
        self.listed.members()
    }

    /// Keeps the addresses in a peer's referral, up to a bound.
    pub(super) fn add_referral(&mut self, named: &Membership) {
        for (node, address) in named.addresses() {
            if self.referred.len() < 4 * MAX_MEMBERS || self.referred.contains_key(node) {
                self.referred.insert(*node, address.clone());
            }
        }
    }

    /// Drops the referred addresses, and returns whether there were any.
    pub(super) fn clear_referrals(&mut self) -> bool {
        !std::mem::take(&mut self.referred).is_empty()
    }

    /// Merges the addresses of the initial members, the referred nodes, the acceptors and the contacts. A later source
    /// in this list overrides an earlier one. An empty address of an acceptor or a contact overrides nothing.
    pub(super) fn addresses(&self, initial: &Membership, acceptors: [Option<Membership>; 2]) -> Addresses {
        let mut all = initial.addresses().clone();
        all.extend(self.referred.clone());
        for (node, address) in acceptors.iter().flatten().chain([&self.listed]).flat_map(Membership::addresses) {
            if !address.is_empty() || !all.contains_key(node) {
                all.insert(*node, address.clone());
            }
        }
        all
    }

    pub(super) fn disconnected(&mut self, peer: NodeId, now_ticks: u64) {
        self.rivals.remove(&peer);
        if let Some(route) = self.routes.get_mut(&peer) {
            (route.has_responded, route.until_ticks) = (false, route.until_ticks.min(now_ticks));
        }
    }

    pub(super) fn on_call(&mut self, peer: NodeId) {
        self.routes.entry(peer).and_modify(|route| route.is_urgent = true);
    }

    pub(super) fn has_two_addresses(&self, peer: NodeId) -> bool {
        self.routes.contains_key(&peer)
    }

    /// Makes the node switch to a member's other address as soon as possible.
    pub(super) fn try_other_address(&mut self, peer: NodeId) {
        self.routes.entry(peer).and_modify(|route| (route.is_urgent, route.until_ticks) = (true, 0));
    }

    pub(super) fn uses_listed(&self, peer: NodeId) -> bool {
        self.routes.get(&peer).is_some_and(|route| route.uses_listed)
    }

    /// Whether this node is trying the member's address from the start options instead of the log's.
    pub(super) fn is_trying(&self, peer: NodeId) -> bool {
        self.routes.get(&peer).is_some_and(|route| route.uses_listed && !route.has_responded)
    }

    /// The members that respond at an address different from the one in the log, each with the address that works.
    pub(super) fn moved(&self) -> impl Iterator<Item = (NodeId, &str)> {
        let moved = self.routes.iter().filter(|(_, route)| route.uses_listed && route.has_responded);
        moved.map(|(node, route)| (*node, &*route.listed))
    }

    /// Switches to the other address of each member whose present one has timed out, and is not `pinned`.
    fn alternate_routes(&mut self, id: NodeId, clock: Clock, pinned: &[NodeId]) {
        for (node, route) in &mut self.routes {
            let pause = if route.is_urgent { 0 } else { KEEP_TICKS };
            if *node != id && !pinned.contains(node) && route.until_ticks + pause <= clock.now_ticks {
                (route.uses_listed, route.has_responded, route.is_urgent) = (!route.uses_listed, false, false);
                route.until_ticks = clock.now_ticks + clock.timeout(TRY_TICKS);
            }
        }
    }
}

impl Host {
    /// The nodes that this one may send to, with their addresses; `None` without a log.
    #[must_use]
    pub fn addresses(&self) -> Option<BTreeMap<NodeId, Arc<str>>> {
        self.log().map(|log| log.correspondents())
    }

    /// All nodes whose address this one has.
    pub(super) fn reachable(&self) -> Members {
        // In the simulation all addresses are empty, so there a node counts as reachable without an address.
        let needs_address = self.contacts.listed.addresses().values().any(|address| !address.is_empty());
        let known = self.addresses().into_iter().flatten().filter(|(_, address)| !needs_address || !address.is_empty());
        Members::new(known.map(|(node, _)| node)).unwrap_or_else(|| self.members().clone())
    }

    /// The members that are known to list no other node in their start options. Empty in a single-node cluster.
    #[must_use]
    pub fn members_without_contacts(&self) -> Vec<NodeId> {
        let members = self.current_members();
        let lacks_itself = |node| node == self.id && self.identity().lacks_contacts;
        let lacks = |node| self.contacts.without_contacts.contains_key(&node) || lacks_itself(node);
        members.iter().filter(|node| members.len() > 1 && lacks(*node)).collect()
    }

    /// Records whether a member's start options name any contacts. A response never reports their absence, so only
    /// another process can withdraw the report.
    pub(super) fn record_has_contacts(&mut self, sender: &Sender, message: &Message) {
        if let (Message::Bully(message), Some(identity)) = (message, &sender.identity)
            && message.is_upkeep()
        {
            let is_member = self.log().is_some_and(|log| log.members().contains(sender.from));
            let known = &mut self.contacts.without_contacts;
            known.retain(|node, life| *node != sender.from || life.is_same_process(identity.life));
            known.extend((identity.lacks_contacts && is_member).then_some((sender.from, identity.life)));
        }
    }

    /// Whether this node's cluster can serve clients, as far as the node knows.
    pub(super) fn has_quorum(&self) -> bool {
        let is_alone = self.log().is_some_and(|log| log.durable().votes() && log.members().iter().eq([self.id]));
        is_alone || self.strong.as_ref().is_some_and(|strong| strong.leader().is_some())
    }

    /// Whether the driver may send a message as a call.
    #[must_use]
    pub fn may_send(&self, to: NodeId, message: &Message) -> bool {
        !self.contacts.is_trying(to) || matches!(message, Message::Recovery(Recovery::Probe { .. }))
    }

    /// Handles a contact's response to a probe.
    pub(super) fn on_contact(&mut self, from: NodeId, theirs: &Identity, serves: bool) {
        let is_replaced = self.contacts.is_trying(from)
            && theirs.cluster.id.is_some()
            && !self.recovery.is_current(from, theirs.life);
        let is_foreign = self.is_foreign(&theirs.cluster);
        set_contains(&mut self.contacts.rivals, from, is_foreign && serves);
        if !is_replaced {
            self.keep_route(from, theirs);
        }
    }

    /// Keeps the address at which a member of this cluster has just responded to a probe.
    pub(super) fn keep_route(&mut self, from: NodeId, theirs: &Identity) {
        let is_foreign = self.is_foreign(&theirs.cluster);
        if let Some(route) = self.contacts.routes.get_mut(&from).filter(|_| !is_foreign) {
            (route.has_responded, route.until_ticks) = (true, self.clock.now_ticks + KEEP_TICKS);
        }
    }

    /// Finds the members whose address in the start options differs from their address in the log. If this node is
    /// using the address from the start options, it passes that address to the log as an override.
    pub(super) fn update_routes(&mut self) {
        let Some(strong) = &mut self.strong else { return };
        let Contacts { listed, referred, routes, .. } = &mut self.contacts;
        // A recovering node's own log is out of date, so it also uses the addresses that its peers report from their
        // logs.
        let own = strong.log().membership().addresses();
        let mut overrides = referred.clone();
        overrides.retain(|node, address| {
            !address.is_empty() && own.get(node).is_some_and(|own| !own.is_empty() && own != address)
        });
        for (&node, listed) in listed.addresses() {
            let logged = overrides.get(&node).or_else(|| own.get(&node));
            let logged = logged.or_else(|| strong.services().learners().addresses().get(&node));
            match logged.filter(|logged| *logged != listed && !listed.is_empty()) {
                None => _ = routes.remove(&node),
                Some(logged) if routes.get(&node).is_some_and(|route| route.logged == *logged) => {}
                Some(logged) => {
                    let (listed, logged, now) = (listed.clone(), logged.clone(), self.clock.now_ticks);
                    let (uses_listed, has_responded) = (node == self.id && now == 0, node == self.id);
                    let until_ticks = now + TRY_TICKS;
                    let route = Route { listed, logged, uses_listed, has_responded, is_urgent: true, until_ticks };
                    routes.insert(node, route);
                }
            }
        }
        let in_use = routes.iter().filter(|(_, route)| route.uses_listed);
        overrides.extend(in_use.map(|(node, route)| (*node, route.listed.clone())));
        strong.override_addresses(overrides);
    }

    pub(super) fn tick_contacts(&mut self, out: &mut Out) {
        let now = self.clock.now_ticks;
        if now % ROUTE_TICKS != 1 {
            return self.update_routes();
        }
        let pinned = self.pinned_routes();
        self.contacts.alternate_routes(self.id, self.clock, &pinned);
        self.update_routes();
        // The transport must get the updated addresses before the probes below are sent.
        self.strong.iter_mut().for_each(|strong| strong.settle(out));
        let Contacts { routes, rivals, .. } = &self.contacts;
        for node in self.contacts.members().others(self.id) {
            let is_silent =
                now % SILENT_TICKS == 1 && !self.options.lab && !self.admission.is_running(node, self.clock);
            if is_silent || routes.contains_key(&node) || rivals.contains(&node) {
                let is_listed = self.contacts.uses_listed(node);
                out.send(node, Recovery::Probe { life: self.identity().life, is_listed });
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::durable::Durable;
    use crate::host::Options;
    use crate::testing::cluster::node;

    #[test]
    fn a_witness_with_two_addresses_is_absent_only_after_both_have_failed() {
        let mut durable = Durable::default();
        durable.recovery.life.start = 2;
        let options = Options { strong: Some(<_>::default()), ..Options::default() };
        let mut host = Host::new(node(1), Members::new([node(1), node(2)]).unwrap(), options, durable, 1);
        let (listed, logged) = ("present:1".into(), "former:1".into());
        let route = Route { listed, logged, uses_listed: false, has_responded: false, is_urgent: true, until_ticks: 9 };
        host.contacts.routes.insert(node(2), route);
        let later = Clock { now_ticks: 10 * KEEP_TICKS, latency_ticks: 0 };
        for is_listed in [false, true] {
            let pinned = host.pinned_routes();
            host.contacts.alternate_routes(node(1), later, &pinned);
            host.tick_directory_check(&mut Out::default());
            assert!(host.contacts.uses_listed(node(2)) == is_listed && host.identity().directory_check.is_some());
            host.set_unreachable(|_| true);
        }
        host.tick_directory_check(&mut Out::default());
        assert_eq!(host.identity().directory_check, None);
    }

    /// The member's address first refuses a connection. The member then starts there, and is admitted.
    #[test]
    fn the_address_at_which_a_caller_was_verified_stays_in_use() {
        let [mut host, member] = [1, 2].map(|id| {
            let options = Options { strong: Some(<_>::default()), ..Options::default() };
            Host::new(node(id), Members::new([node(1), node(2)]).unwrap(), options, Durable::default(), id.into())
        });
        let (listed, logged) = ("former:1".into(), "present:1".into());
        let route = Route { listed, logged, uses_listed: false, has_responded: false, is_urgent: true, until_ticks: 9 };
        host.contacts.routes.insert(node(2), route);
        host.contacts.disconnected(node(2), 0);
        let sender = Sender { from: node(2), generation: Some(0), identity: Some(member.identity().clone()) };
        let present = Recovery::Present { life: member.identity().life, serves: false, is_listed: false };
        assert!(host.on_admission(&sender, &present.into(), &mut Out::default()));
        host.contacts.alternate_routes(node(1), Clock { now_ticks: ROUTE_TICKS + 1, latency_ticks: 0 }, &[]);
        assert!(!host.contacts.uses_listed(node(2)));
    }
}
