//! Compares the contacts in a node's start options with its stored cluster.
//!
//! - The options and the log may give different addresses for a member, and either may be the newer one. The node begins
//!   with the log's, and alternates until the member responds. It sends only probes to the listed address at first, because a
//!   replaced machine may be running there.
//! - A contact may serve another cluster, for example after separate restores. If there are enough such *rivals* for a
//!   majority of this node's members, clients cannot tell which cluster is meant, and the node does not serve.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::{Host, Message, Out};
use crate::recovery::{Identity, Message as Recovery};
use crate::types::NodeId;

/// How often a contact with two addresses is probed, and how often a silent one, in ticks.
const ROUTE_TICKS: u64 = 25;
const SILENT_TICKS: u64 = 100;
/// How long an address is tried, and how long it is kept after a response, in ticks.
const TRY_TICKS: u64 = 150;
const KEEP_TICKS: u64 = 1000;

#[derive(Debug, Clone, Default)]
pub(super) struct ContactChecks {
    routes: BTreeMap<NodeId, Route>,
    pub(super) rivals: BTreeSet<NodeId>,
}

/// The two addresses of a member.
#[derive(Debug, Clone)]
struct Route {
    listed: Arc<str>,
    logged: Arc<str>,
    uses_listed: bool,
    has_responded: bool,
    /// Whether the member may be up, so that the other address is worth trying soon.
    is_urgent: bool,
    until_ticks: u64,
}

impl ContactChecks {
    pub(super) fn disconnected(&mut self, peer: NodeId, now_ticks: u64) {
        self.rivals.remove(&peer);
        if let Some(route) = self.routes.get_mut(&peer) {
            (route.has_responded, route.until_ticks) = (false, route.until_ticks.min(now_ticks));
        }
    }

    pub(super) fn called(&mut self, peer: NodeId) {
        self.routes.entry(peer).and_modify(|route| route.is_urgent = true);
    }

    pub(super) fn uses_listed(&self, peer: NodeId) -> bool {
        self.routes.get(&peer).is_some_and(|route| route.uses_listed)
    }

    /// Whether a member's listed address is being tried.
    pub(super) fn is_trying(&self, peer: NodeId) -> bool {
        self.routes.get(&peer).is_some_and(|route| route.uses_listed && !route.has_responded)
    }

    /// The members that respond at another address than the log's, with that address.
    pub(super) fn moved(&self) -> impl Iterator<Item = (NodeId, &str)> {
        let moved = self.routes.iter().filter(|(_, route)| route.uses_listed && route.has_responded);
        moved.map(|(node, route)| (*node, &*route.listed))
    }
}

impl Host {
    /// Whether this node's cluster can serve clients, as far as the node knows.
    pub(super) fn has_quorum(&self) -> bool {
        self.strong.as_ref().is_some_and(|strong| {
            strong.leader().is_some() || strong.log().memory().votes() && strong.log().members().iter().eq([self.id])
        })
    }

    /// Whether the driver may send a message as a call.
    #[doc(hidden)]
    #[must_use]
    pub fn may_send(&self, to: NodeId, message: &Message) -> bool {
        !self.contact_checks.is_trying(to) || matches!(message, Message::Recovery(Recovery::Probe { .. }))
    }

    /// A contact has responded to a probe.
    pub(super) fn on_contact(&mut self, from: NodeId, theirs: &Identity, serves: bool) {
        let is_replaced = self.contact_checks.is_trying(from)
            && theirs.cluster.id.is_some()
            && !self.recovery.is_current(from, theirs.life);
        let (is_foreign, checks) = (self.is_foreign(&theirs.cluster), &mut self.contact_checks);
        if is_foreign && serves {
            checks.rivals.insert(from);
        } else {
            checks.rivals.remove(&from);
        }
        if let Some(route) = checks.routes.get_mut(&from).filter(|_| !is_foreign && !is_replaced) {
            (route.has_responded, route.until_ticks) = (true, self.now_ticks + KEEP_TICKS);
        }
    }

    /// Finds the members with two addresses, and passes the listed ones that are in use to the log.
    pub(super) fn update_routes(&mut self) {
        let (Some(strong), routes) = (&mut self.strong, &mut self.contact_checks.routes) else { return };
        // The log of a recovering node is out of date, but its peers report the addresses in theirs.
        let own = strong.log().membership().addresses();
        let mut overrides = self.referred.clone();
        overrides.retain(|node, address| {
            !address.is_empty() && own.get(node).is_some_and(|own| !own.is_empty() && own != address)
        });
        for (&node, listed) in self.contacts.addresses() {
            let logged = overrides.get(&node).or_else(|| own.get(&node));
            let logged = logged.or_else(|| strong.services().learners().addresses().get(&node));
            match logged.filter(|logged| *logged != listed && !listed.is_empty()) {
                None => _ = routes.remove(&node),
                Some(logged) if routes.get(&node).is_some_and(|route| route.logged == *logged) => {}
                Some(logged) => {
                    let (listed, logged, uses_listed) =
                        (listed.clone(), logged.clone(), node == self.id && self.now_ticks == 0);
                    let (has_responded, until_ticks) = (node == self.id, self.now_ticks + TRY_TICKS);
                    routes.insert(
                        node,
                        Route { listed, logged, uses_listed, has_responded, is_urgent: true, until_ticks },
                    );
                }
            }
        }
        let in_use = routes.iter().filter(|(_, route)| route.uses_listed);
        overrides.extend(in_use.map(|(node, route)| (*node, route.listed.clone())));
        strong.override_addresses(overrides);
    }

    pub(super) fn tick_contacts(&mut self, out: &mut Out) {
        let now = self.now_ticks;
        let is_due = now % ROUTE_TICKS == 1;
        for (node, route) in &mut self.contact_checks.routes {
            let pause = if route.is_urgent { 0 } else { KEEP_TICKS };
            if is_due && *node != self.id && route.until_ticks + pause <= now {
                (route.uses_listed, route.has_responded, route.is_urgent) = (!route.uses_listed, false, false);
                route.until_ticks = now + TRY_TICKS + 3 * self.latency_ticks;
            }
        }
        self.update_routes();
        if !is_due {
            return;
        }
        // Passes the addresses to the transport before the probes.
        self.strong.iter_mut().for_each(|strong| strong.settle(out));
        let ContactChecks { routes, rivals } = &self.contact_checks;
        for node in self.contacts.members().others(self.id) {
            let is_silent = now % SILENT_TICKS == 1 && !self.options.lab && !self.is_running(node);
            if is_silent || routes.contains_key(&node) || rivals.contains(&node) {
                out.send(
                    node,
                    Recovery::Probe { life: self.identity().life, is_listed: self.contact_checks.uses_listed(node) },
                );
            }
        }
    }
}
