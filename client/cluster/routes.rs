//! The addresses at which the shell reaches a running cluster.
//!
//! The members' own addresses may be internal names. So an address that the user has given, and that has responded, stays
//! in use: it may be a Unix socket, a published port, a tunnel or a load balancer. A load balancer leads to every
//! member, so a call that is meant for one of them names it: see [`synod_client::node_id`].

use std::collections::BTreeMap;
use std::thread;
use std::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;
use synod::api::Status as NodeStatus;
use synod::protocol::types::Instance;
use synod::rpc::client::{CallError, Client, UNIX};
use synod_client::hedge::{self, First};
use synod_client::monitored::Monitored;

use super::{ClusterError, QUICK_TIMEOUT};
use crate::connection::local_address;
use crate::port::Port;

/// The number of probe connections used to detect a load balancer. A balancer that picks randomly between two nodes is
/// mistaken for a single node with probability 1/256. The second node then counts as down.
const SAMPLES: usize = 8;

/// The user-supplied addresses that are not in the cluster's member list.
#[derive(Debug, Default)]
pub(super) struct Routes {
    /// Addresses used instead of a member's listed address: Unix sockets, and routes to otherwise unreachable members.
    pub(super) replacements: BTreeMap<Port, String>,
    /// The remaining user-supplied addresses, each with the node that responded there.
    pub(super) extra: Vec<(Port, String)>,
    /// Whether the addresses lead to a cluster in production.
    pub(super) is_production: bool,
}

/// Calls a method without parameters at these addresses until one responds. `explain` describes a failure.
pub(crate) fn first<T: DeserializeOwned + Send + 'static>(
    addresses: &[String],
    connect: impl Fn(&str) -> Client,
    call: (&'static str, impl Serialize + Clone + Send + 'static),
    explain: impl Fn(&str, &CallError) -> String,
) -> Result<First<T>, ClusterError> {
    // The default address is not a load balancer.
    let patience =
        if local_address().is_ok_and(|local| addresses == [local.value]) { Duration::ZERO } else { QUICK_TIMEOUT };
    hedge::first(addresses, connect, call, patience, Duration::MAX).map_err(|failures| {
        ClusterError::NoNode(failures.iter().map(|(address, error)| explain(address, error)).collect())
    })
}

impl Routes {
    pub(super) fn discover(
        given: &[String],
        first: &First<NodeStatus>,
        connect: impl Fn(&str) -> Client + Sync,
    ) -> Self {
        let First { response: NodeStatus { node: responder, members, .. }, round_trip, .. } = first;
        let node_at = |address: &str| {
            let status = Monitored::new(connect(address), *round_trip).call("status", &(Instance::default(),));
            status.ok().map(|status: NodeStatus| status.node)
        };
        let route = |address: &String| {
            let node = if *address == first.address { *responder } else { node_at(address)? };
            let own = members.iter().find(|member| member.node == node).map(|member| &member.address);
            let is_socket = *address == first.address && address.starts_with(UNIX);
            let replaces = is_socket || own.is_some_and(|own| node_at(own) != Some(node));
            Some((Port::new(node.number())?, address.clone(), replaces))
        };
        let indirect = given.iter().filter(|address| members.iter().all(|member| member.address != **address));
        let found: Vec<_> = thread::scope(|scope| {
            let probes: Vec<_> = indirect.map(|address| scope.spawn(|| route(address))).collect();
            probes.into_iter().filter_map(|probe| probe.join().ok()?).collect()
        });
        let mut routes = Self { is_production: first.response.mode != "lab", ..Self::default() };
        for (port, address, replaces) in found {
            if replaces && !routes.replacements.contains_key(&port) {
                routes.replacements.insert(port, address);
            } else {
                routes.extra.push((port, address));
            }
        }
        let ports = members.iter().filter_map(|member| Port::new(member.node.number()));
        let unrouted: Vec<Port> = ports.filter(|port| !routes.replacements.contains_key(port)).collect();
        let is_balancer = |(port, address): &(&Port, &String)| {
            thread::scope(|scope| {
                let samples = [(); SAMPLES].map(|()| scope.spawn(|| node_at(address)));
                samples.into_iter().filter_map(|sample| sample.join().ok()?).any(|node| node != port.node())
            })
        };
        let mut candidates = routes.replacements.iter().filter(|(port, _)| routes.is_indirect(**port));
        if !unrouted.is_empty()
            && let Some(balancer) = candidates.find(is_balancer).map(|(_, address)| address.clone())
        {
            routes.replacements.extend(unrouted.into_iter().map(|port| (port, balancer.clone())));
        }
        routes
    }

    /// Whether a member is called at a user-supplied TCP address. Other nodes may respond at such an address too.
    pub(super) fn is_indirect(&self, port: Port) -> bool {
        self.replacements.get(&port).is_some_and(|address| !address.starts_with(UNIX))
    }

    /// The node that is called through its Unix socket, and the socket's address.
    pub(super) fn socket(&self) -> Option<(Port, &str)> {
        let found = self.replacements.iter().find(|(_, address)| address.starts_with(UNIX));
        found.map(|(port, address)| (*port, address.as_str()))
    }
}
