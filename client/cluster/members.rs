//! Who belongs to the cluster: the shell follows the members of the log, and runs those that it has started.
//!
//! A removed member stays known until the handoff of its acceptor state has ended. The initial members of a lab always
//! stay known, because `restart --all` makes them members again.

use std::sync::Arc;

use log::debug;
use synod::api::Status as NodeStatus;
use synod::protocol::types::{Instance, NodeId};
use synod::rpc::client::CallError;

use super::{Cluster, ClusterError, Member, address_of, is_listening, processes};
use crate::command::Port;

/// The result of [`Cluster::look_again`].
pub(crate) enum Refreshed {
    /// The cluster is the same as far as known. These nodes of the shell's own were no longer needed, and are stopped.
    Same { stopped: Vec<Port> },
    /// No member is left at its address, and a majority of the addresses belong to another cluster, such as this one.
    Replaced { at: Port },
}

impl Cluster {
    /// Asks a node who the members are, first the one that could tell the last time, and goes by that.
    pub(crate) fn look_again(&mut self) -> Refreshed {
        let mut ports: Vec<Port> = self.present.iter().copied().collect();
        let first = ports.iter().position(|port| Some(*port) == self.told_by).unwrap_or(0);
        ports.rotate_left(first);
        let (mut foreign, mut unreachable) = (Vec::new(), 0);
        for &port in &ports {
            let Some(member) = self.nodes.get(&port).filter(|member| !member.is_paused()) else { continue };
            match status_of(member) {
                Ok(status) if self.is_news(&status) => {
                    self.told_by = Some(port);
                    return Refreshed::Same { stopped: self.follow(&status) };
                }
                Ok(_) => debug!("{port} does not know of the last change of the members yet"),
                Err(error) if error.is_other_cluster() => foreign.push(port),
                Err(error) => {
                    unreachable += usize::from(matches!(error, CallError::Unreachable(_)));
                    debug!("{port} does not tell who the members are: {error}");
                }
            }
        }
        // A minority may be a wiped member that has started a second cluster while the others are down.
        match foreign.first() {
            Some(&at) if foreign.len() > unreachable && foreign.len() + unreachable == ports.len() => {
                Refreshed::Replaced { at }
            }
            _ => Refreshed::Same { stopped: Vec::new() },
        }
    }

    /// Makes the cluster of the node at this member's address the one that later calls are for. Clients that were cloned
    /// before stay with the former cluster.
    pub(crate) fn switch_to(&mut self, at: Port) {
        self.expected = Arc::default();
        (self.known, self.told_by) = ((0, 0), Some(at));
        let nodes = std::mem::take(&mut self.nodes);
        let renew = |(port, old): (Port, Member)| {
            let new = self.member_at(port, &old.address);
            (port, Member { process: old.process, ..new })
        };
        self.nodes = nodes.into_iter().map(renew).collect();
        self.look_again();
    }

    /// Whether the acceptors are still catching up with a membership change.
    pub(crate) const fn is_in_handoff(&self) -> bool {
        self.is_in_handoff
    }

    /// From now on no node is believed that does not know this entry of the log: it changed the members.
    pub(crate) fn expect(&mut self, counter: u64) {
        self.known.1 = self.known.1.max(counter);
    }

    fn is_news(&self, status: &NodeStatus) -> bool {
        (status.generation, status.log.as_ref().map_or(0, |log| log.committed)) >= self.known
    }

    fn follow(&mut self, status: &NodeStatus) -> Vec<Port> {
        self.known = (status.generation, status.log.as_ref().map_or(0, |log| log.committed));
        // Without a log the members never change.
        if status.log.is_none() {
            return Vec::new();
        }
        // Earlier releases report only `founders`, which are their initial members, and none on a node that joined.
        let initial = if status.initial_members.is_empty() { &status.founders } else { &status.initial_members };
        for (known, reported) in [(&mut self.initial, initial), (&mut self.acceptors, &status.founders)] {
            if !reported.is_empty() {
                *known = ports(reported.iter().copied()).collect();
            }
        }
        for member in &status.members {
            let Some(port) = Port::new(member.node.number()) else { continue };
            if self.nodes.get(&port).is_none_or(|known| known.address != member.address) {
                self.nodes.insert(port, self.member_at(port, &member.address));
            }
        }
        self.present = ports(status.members.iter().map(|member| member.node)).collect();
        self.joining.retain(|port| !self.present.contains(port));
        // Without an ID the cluster has members of an earlier release, and its acceptors do not change.
        self.is_in_handoff = status.cluster_id.is_some() && (status.handoff || self.acceptors != self.present);
        if self.is_in_handoff {
            return Vec::new();
        }
        let keeps_initial = self.is_own() || status.mode == "lab";
        let stays = |port: &Port| {
            [&self.present, &self.acceptors, &self.joining].iter().any(|set| set.contains(port))
                || (keeps_initial && self.initial.contains(port))
        };
        let gone: Vec<Port> = self.nodes.keys().copied().filter(|port| !stays(port)).collect();
        let gone: Vec<(Port, Member)> =
            gone.into_iter().filter_map(|port| Some((port, self.nodes.remove(&port)?))).collect();
        let is_up = |member: &Member| member.process.as_ref().is_some_and(|process| process.is_up());
        let ran = gone.iter().filter(|(_, member)| is_up(member)).map(|(port, _)| *port).collect();
        end(gone);
        ran
    }

    /// Starts a node of this shell's that is to join; `false` if it is up already, or not for this shell to start.
    pub(crate) fn enlist(&mut self, port: Port, address: &str) -> Result<bool, ClusterError> {
        if !self.is_own() || address != address_of(port) || self.nodes.contains_key(&port) || is_listening(port) {
            return Ok(false);
        }
        self.nodes.insert(port, self.member_at(port, address));
        self.joining.insert(port);
        let up = self.spawn(port).and_then(|()| self.wait_until_up(port));
        if up.is_err() {
            self.dismiss(port);
        }
        up.map(|()| true)
    }

    /// Whether this shell has started a node that is no member, or not yet.
    pub(crate) fn is_joining(&self, port: Port) -> bool {
        self.joining.contains(&port)
    }

    /// Stops a node that was to join, and did not, or that was a learner.
    pub(crate) fn dismiss(&mut self, port: Port) {
        self.joining.remove(&port);
        end(self.nodes.remove(&port).into_iter().map(|member| (port, member)).collect());
    }

    /// Starts the members of this shell's that joined when it ran before.
    pub(super) fn start_joined(&mut self) -> Result<(), ClusterError> {
        let is_down = |port: &Port| !is_listening(*port);
        for port in self.ports().into_iter().filter(is_down).collect::<Vec<_>>() {
            if self.runs(port) {
                self.start_again(port)?;
            }
        }
        Ok(())
    }

    /// Whether a node is a process of this shell's, or would be if it were up.
    pub(super) fn runs(&self, port: Port) -> bool {
        self.is_own() && self.nodes.get(&port).is_some_and(|member| member.address == address_of(port))
    }
}

fn status_of(member: &Member) -> Result<NodeStatus, CallError> {
    member.quick.call("status", &(Instance::default(),))
}

fn ports(nodes: impl Iterator<Item = NodeId>) -> impl Iterator<Item = Port> {
    nodes.filter_map(|node| Port::new(node.number()))
}

/// Stops those that are processes of this shell's.
pub(super) fn end(members: Vec<(Port, Member)>) {
    processes::end(members.into_iter().filter_map(|(_, member)| member.process));
}
