//! Finds the lab that a data directory holds, without changing anything.
//!
//! Several labs may share a directory. Each is named by its base port, which is its lowest initial member.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use synod::protocol::cluster::Cluster as Identity;
use synod::protocol::quorum::Members;

use super::args::{LocalArgs, MAX_NODES};
use super::{ClusterError, ports};
use crate::data_dir::is_node_dir;
use crate::port::Port;

/// The node directories in a data directory.
pub(super) struct Directories {
    pub(super) data: PathBuf,
    nodes: BTreeMap<Port, NodeDir>,
}

/// A node's stored cluster identity.
#[derive(Default)]
struct NodeDir {
    identity: Identity,
    generation: u64,
    /// Whether the node joined under an earlier release, and so does not know the initial members.
    has_joined: bool,
}

/// A lab that has run before.
pub(super) struct StoredLab {
    pub(super) initial: Vec<Port>,
    /// The acceptors after the last membership change, if there was one; during a handoff also the previous ones.
    pub(super) acceptors: BTreeSet<Port>,
    /// A node that has stored the last membership change.
    pub(super) source: Port,
}

impl Directories {
    /// A directory that cannot be read counts as empty: starting a node in it reports the error.
    pub(super) fn read(data: &Path) -> Self {
        let node = |entry: fs::DirEntry| {
            let port = Port::new(entry.file_name().to_str()?.parse().ok()?)?;
            is_node_dir(&entry.path()).then(|| (port, NodeDir::read(&entry.path())))
        };
        Self {
            data: data.to_owned(),
            nodes: fs::read_dir(data).into_iter().flatten().flatten().filter_map(node).collect(),
        }
    }

    /// The lab with this base port; `None` if a new one can be started there.
    pub(super) fn lab(&self, local: &LocalArgs) -> Result<Option<StoredLab>, ClusterError> {
        // Earlier releases resized a lab by overwriting the member list in the nodes with the lowest ports. So the node
        // with the lowest port has the latest list.
        let first = self.nodes.iter().find(|(_, node)| node.base().map(Port::number) == Some(local.base_port));
        let lab = match first {
            Some((&port, first)) => Some(self.lab_of(port, first)),
            None => self.unrecorded_lab(local)?,
        };
        let initial = lab.as_ref().map_or_else(|| local.ports(), |lab| lab.initial.clone());
        for port in &initial {
            // A node whose directory is missing still belongs to its lab.
            let named = || self.nodes.values().find(|node| lab.is_none() && node.initial().contains(port));
            let other = self.nodes.get(port).or_else(named).filter(|node| node.initial() != initial);
            let Some(base) = other.and_then(NodeDir::base) else { continue };
            let advice = if base.number() == local.base_port {
                format!("move {} away", self.path(*port).display())
            } else {
                format!("start that lab with '{}'", local.command(base.number()))
            };
            return Err(ClusterError::Settings(format!(
                "node {port} in {} belongs to another lab; nothing was changed; {advice}, or choose another \
                 directory with --data",
                self.data.display()
            )));
        }
        Ok(lab)
    }

    fn lab_of(&self, port: Port, first: &NodeDir) -> StoredLab {
        let own = self.nodes.iter().filter(|(_, node)| !node.contradicts(first) && node.base().is_some());
        let newest = own.rev().max_by_key(|(_, node)| (node.generation, node.identity.view_number()));
        let (&source, newest) = newest.unwrap_or((&port, first));
        let sets = newest.identity.view.iter().flat_map(|view| view.acceptors.sets());
        StoredLab { initial: first.initial(), acceptors: ports(sets.flat_map(Members::iter)).collect(), source }
    }

    /// The first release did not store the initial members, so only the names of the directories show them.
    fn unrecorded_lab(&self, local: &LocalArgs) -> Result<Option<StoredLab>, ClusterError> {
        let is_unrecorded = |number: &u32| {
            let node = Port::new(*number).and_then(|port| self.nodes.get(&port));
            node.is_some_and(|node| node.base().is_none() && !node.has_joined)
        };
        let Some(source) = local.ports().into_iter().find(|port| is_unrecorded(&port.number())) else {
            return Ok(None);
        };
        let base = (1..source.number()).rev().take_while(is_unrecorded).last().unwrap_or_else(|| source.number());
        let last = (base..base + MAX_NODES).rfind(is_unrecorded).unwrap_or(base);
        let initial: Vec<Port> = (base..=last).filter_map(Port::new).collect();
        if base == local.base_port && local.size().is_none_or(|size| size == initial.len()) {
            return Ok(Some(StoredLab { initial, acceptors: BTreeSet::new(), source }));
        }
        Err(ClusterError::Settings(format!(
            "nodes {base} to {last} in {} have not stored their initial members; nothing was changed; if these are \
             the initial members, start them once with '{}'; otherwise start each node once with 'synod serve --lab' \
             and the original --member list",
            self.data.display(),
            local.command(base)
        )))
    }

    pub(super) fn has_state(&self, port: Port) -> bool {
        self.nodes.contains_key(&port)
    }

    /// Whether the node's directory holds state that may belong to a different lab.
    pub(super) fn is_foreign(&self, port: Port, lab: &StoredLab) -> bool {
        let pair = self.nodes.get(&port).zip(self.nodes.get(&lab.source));
        !lab.initial.contains(&port) && pair.is_some_and(|(node, own)| node.base().is_none() || node.contradicts(own))
    }

    pub(super) fn path(&self, port: Port) -> PathBuf {
        self.data.join(port.to_string())
    }
}

impl NodeDir {
    fn read(dir: &Path) -> Self {
        let text = |name| fs::read_to_string(dir.join(name)).unwrap_or_default();
        let stored = synod::store::cluster_file::read(dir).ok().flatten().unwrap_or_default();
        let mut node = Self { identity: stored.cluster, generation: stored.generation, has_joined: false };
        if node.identity.initial.is_none() {
            // The file of an earlier release.
            let legacy = text("founders");
            let ids: Option<Vec<_>> = legacy.split_whitespace().map(|id| id.parse().ok()).collect();
            (node.identity.initial, node.has_joined) = (ids.and_then(Members::new), legacy.trim() == "joined");
        }
        node
    }

    fn initial(&self) -> Vec<Port> {
        ports(self.identity.initial.iter().flat_map(Members::iter)).collect()
    }

    fn base(&self) -> Option<Port> {
        self.initial().first().copied()
    }

    fn contradicts(&self, other: &Self) -> bool {
        // A lab may choose another ID in a later generation.
        let ids = self.identity.id.zip(other.identity.id);
        self.identity.initial != other.identity.initial
            || ids.is_some_and(|(own, other)| own != other && own.generation == other.generation)
    }
}
