//! Moves the data that a membership change does not carry: the keys of the overlays, and the eventual board.

use std::cell::Cell;

use synod::api::{BoardStatus, KeyAnswer, OverlayOptions};
use synod::protocol::overlay::Namespace;
use synod::protocol::types::NodeId;
use synod::rpc::client::Client;

use crate::cluster::Cluster;
use crate::cluster::unreplicated::{HandoverResult, keys, move_keys};
use crate::port::Port;

/// A member that is about to be removed.
pub(super) struct Leaver {
    port: Port,
    client: Client,
    /// The member that takes over the keys.
    heir: Client,
    members: Vec<NodeId>,
    has_left_ring: Cell<bool>,
}

impl Leaver {
    pub(super) fn new(cluster: &Cluster, port: Port) -> Result<Self, String> {
        Ok(Self {
            port,
            client: cluster.nodes.get(&port).ok_or_else(|| format!("node {port} is not known"))?.client.clone(),
            heir: cluster.first_member()?.client.clone(),
            members: cluster.ports().into_iter().map(Port::node).collect(),
            has_left_ring: Cell::new(false),
        })
    }

    /// Succeeds once the other members have all of this node's data. It may be repeated after a failure.
    pub(super) fn hand_off(&self) -> HandoverResult {
        let node = self.port.node();
        move_keys(&self.heir, node, &self.members)?;
        if !keys(&self.client, node, Namespace::Dht)?.is_empty() {
            // The node has just started, and must know the ring before it can find the next owners.
            let _: KeyAnswer = self.client.call("dht.join", &())?;
            self.has_left_ring.set(true);
            let _: KeyAnswer = self.client.call("dht.leave", &())?;
        }
        // A node deletes its copy only when it knows of a newer one.
        if !keys(&self.client, node, Namespace::Flood)?.is_empty() {
            return Err("flooding does not reach it".into());
        }
        let board = |client: &Client| client.call::<_, BoardStatus>("board.eventual.status", &());
        if board(&self.client)?.digest != board(&self.heir)?.digest {
            return Err("the eventual board has not converged".into());
        }
        Ok(())
    }

    /// Undoes `dht.leave`, which would otherwise still apply when the node is a member again. The join itself cannot
    /// complete before then.
    pub(super) fn rejoin_ring(&self) {
        if self.has_left_ring.get() {
            let options = OverlayOptions { deadline_ms: Some(100), ..OverlayOptions::default() };
            _ = self.client.call::<_, KeyAnswer>("dht.join", &(options,));
        }
    }
}
