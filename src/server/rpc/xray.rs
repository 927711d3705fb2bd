//! Converts the status of real nodes into the input of the [quorum x-ray](synod_lab::xray), for the shell and the page.

use synod_lab::xray::{Acceptor, Cluster, Node, Protocol};
use synod_protocol::recovery::state::Part;
use synod_protocol::types::{Instance, NodeId};

use super::lab::LinkRow;
use super::node::Status;

/// One node's responses.
#[derive(Debug, Clone, Copy)]
pub struct Report<'a> {
    /// The result of `status`.
    pub status: &'a Status,
    /// The result of `lab.link.list`. Without it, as in production, link health is inferred from the heartbeats.
    pub links: Option<&'a [LinkRow]>,
}

/// Builds the x-ray's view of the cluster from the nodes' reports. A node without a report counts as down.
#[must_use]
pub fn observe(reports: &[Report<'_>], instance: &Instance) -> Cluster {
    let statuses = || reports.iter().map(|report| report.status);
    let newest = statuses().max_by_key(|status| status.log.as_ref().map(|log| log.committed));
    let mut cluster = Cluster {
        founders: acceptors(statuses()).iter().map(|node| node.number()).collect(),
        members: newest.iter().flat_map(|status| &status.members).map(|member| member.node.number()).collect(),
        up: reports.iter().map(|report| (report.status.node.number(), node(report.status, instance))).collect(),
        ..Cluster::default()
    };
    for Report { status, links } in reports {
        let from = status.node.number();
        if let Some(links) = links {
            let cut = links.iter().filter(|link| link.cut || link.drop_percent == Some(100));
            cluster.cut.extend(cut.map(|link| (from, link.to.number())));
        } else if let Some(log) = status.log.as_ref().filter(|_| cluster.members.contains(&from)) {
            let is_unheard = |to: &&u32| **to != from && log.hears.iter().all(|heard| heard.number() != **to);
            cluster.cut.extend(cluster.members.iter().filter(is_unheard).map(|&to| (from, to)));
        }
    }
    cluster
}

/// The acceptors of Paxos instances and registers, according to the most up-to-date node that knows them. A removed or
/// lagging node may still report an earlier set.
pub(crate) fn acceptors<'a>(statuses: impl Iterator<Item = &'a Status>) -> &'a [NodeId] {
    let knowing = statuses.filter(|status| !status.founders.is_empty());
    let newest = knowing.max_by_key(|status| (status.generation, status.log.as_ref().map(|log| log.committed)));
    newest.map_or(&[], |status| &status.founders)
}

fn node(status: &Status, instance: &Instance) -> Node {
    let acceptor = status.instances.iter().find(|row| row.instance == *instance).map(|row| Acceptor {
        accepted: row.accepted_ballot.zip(row.accepted_value.clone()),
        decided: row.value.clone(),
    });
    let abstains = |protocol: &Protocol| match protocol {
        Protocol::Paxos => !status.has(Part::Single),
        Protocol::Log => status.log.as_ref().is_none_or(|log| !log.votes),
        Protocol::Registers => !status.has(Part::Register),
    };
    Node {
        acceptor: acceptor.unwrap_or_default(),
        abstains: Protocol::ALL.into_iter().filter(abstains).collect(),
        register_quorum: status.register_quorum.and_then(|size| usize::try_from(size).ok()),
    }
}
