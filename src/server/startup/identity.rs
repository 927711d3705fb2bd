//! Determines at start-up whether the node's member list becomes the cluster's initial members. Usually it does not:
//! see [`crate::guide::membership`].

use std::fs;
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::path::Path;

use synod_protocol::Record;
use synod_protocol::cluster::Stored;
use synod_protocol::durable::Durable;
use synod_protocol::log::members::{Change, Membership};
use synod_protocol::quorum::Members;
use synod_protocol::recovery::state::Record as RecoveryRecord;
use synod_protocol::types::NodeId;

use crate::node::NodeError;

/// The file in which a directory of late 0.1.0 has the initial members, or the word `joined`.
const LEGACY_FILE: &str = "founders";

/// How the node was started.
#[derive(Debug, Clone, Copy)]
pub(super) struct Start<'a> {
    pub(super) contacts: &'a Membership,
    pub(super) joins: bool,
    pub(super) id: NodeId,
    /// This node's address in its member list. The contacts of a joining node omit it.
    pub(super) listed_address: Option<&'a str>,
    pub(super) listens_on: SocketAddr,
    /// Whether the disk was empty before this start.
    pub(super) was_empty: bool,
}

/// Refuses the first start from a restored directory if the start options list a contact that is not among the restored
/// members. This usually means that each node was mistakenly restored as a separate cluster.
pub(super) fn check_restored(dir: &Path, durable: &Durable, contacts: &Membership) -> Result<(), NodeError> {
    let recovery = &durable.recovery;
    let is_restored = recovery.life.start == 0 && recovery.is_founded && recovery.damages.is_empty();
    let Some(members) = recovery.cluster.cluster.initial.as_ref().filter(|_| is_restored) else { return Ok(()) };
    let Some(other) = contacts.members().iter().find(|node| !members.contains(*node)) else { return Ok(()) };
    Err(NodeError::Settings(format!(
        "{} was restored as a cluster without node {other}, which the start options list; restore again into an empty \
         directory with the same --member or --cluster options as here, or list only the restored nodes",
        dir.display()
    )))
}

/// The record that updates the stored cluster identity, if needed. `durable` includes the other startup records.
pub(super) fn startup_record(dir: &Path, durable: &Durable, start: Start<'_>) -> Result<Option<Record>, NodeError> {
    let (recovery, listed) = (&durable.recovery, (!start.joins).then(|| start.contacts.members().clone()));
    // Ignore any identity left over from before the database was emptied.
    let mut stored = if start.was_empty { Stored::default() } else { recovery.cluster.clone() };

    if recovery.is_founded && start.was_empty {
        stored.cluster.initial = listed;
    } else if stored.cluster.initial.is_none() && recovery.is_founded {
        // An earlier release wrote this directory and did not store the initial members in it. Use the legacy file, or
        // else the member list from the start options. That list cannot be trusted if the node has lost state.
        let trusted = listed.filter(|_| recovery.forgotten.is_empty());
        stored.cluster.initial = legacy_members(dir)?.unwrap_or(trusted);
    }
    if let Some(initial) = &stored.cluster.initial {
        stored.addresses.extend(start.contacts.addresses().clone());
        stored.addresses.extend(start.listed_address.map(|address| (start.id, address.into())));
        // A forced recovery or a restore can make a node that has joined an initial member.
        if recovery.forgotten.is_empty() && !start.listens_on.ip().is_unspecified() {
            stored.addresses.entry(start.id).or_insert_with(|| start.listens_on.to_string().into());
        }
        stored.addresses.retain(|node, _| initial.contains(*node));
        stored.generation = durable.generation;
    }
    // Write the record even if it is empty, because its file must exist before the log depends on it.
    Ok((stored != recovery.cluster || stored == Stored::default())
        .then(|| Record::Recovery(RecoveryRecord::Cluster(Box::new(stored)))))
}

/// Removes this node from the contacts if it joined the cluster under an earlier release, because such a node is not an
/// initial member. The sign of this is that the node has intact state but does not know the initial members.
pub(super) fn without_self_if_joined(id: NodeId, contacts: Membership, durable: &Durable) -> Membership {
    let recovery = &durable.recovery;
    let has_joined = recovery.is_founded && recovery.forgotten.is_empty() && recovery.cluster.cluster.initial.is_none();
    contacts.after(&Change::Remove { node: id }).ok().filter(|_| has_joined).unwrap_or(contacts)
}

/// The content of [`LEGACY_FILE`]: `Some(None)` for a node that joined, `None` if the file is missing or corrupt.
fn legacy_members(dir: &Path) -> Result<Option<Option<Members>>, NodeError> {
    let text = match fs::read_to_string(dir.join(LEGACY_FILE)) {
        Ok(text) => text,
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::InvalidData) => return Ok(None),
        Err(source) => return Err(NodeError::Io { doing: "reading the initial members", source }),
    };
    let ids: Option<Vec<_>> = text.trim().split(' ').map(|id| id.parse().ok()).collect();
    Ok(if text.trim() == "joined" { Some(None) } else { ids.and_then(Members::new).map(Some) })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Starts a node with the member list 1, 2, and returns the stored initial members as text.
    fn initial_members(mut durable: Durable, legacy: Option<&str>, joins: bool) -> String {
        let dir = tempfile::tempdir().unwrap();
        legacy.into_iter().for_each(|text| fs::write(dir.path().join(LEGACY_FILE), text).unwrap());
        let contacts = Members::new(["1", "2"].map(|id| id.parse().unwrap())).unwrap().into();
        let (id, listens_on, was_empty) =
            ("1".parse().unwrap(), ([127, 0, 0, 1], 1).into(), durable.recovery.is_empty());
        let start = Start { contacts: &contacts, joins, id, listed_address: None, listens_on, was_empty };
        startup_record(dir.path(), &durable, start).unwrap().iter().for_each(|record| durable.apply(record));
        durable.recovery.cluster.cluster.to_string()
    }

    #[test]
    fn stored_initial_members_override_the_start_options() {
        let mut known = Durable::default();
        known.recovery.cluster.cluster = "- 7,8".parse().unwrap();
        assert_eq!(initial_members(known, Some("3\n"), false), "- 7,8");
        assert_eq!(initial_members(Durable::default(), Some("1 2 3\n"), true), "- 1,2,3");
        assert_eq!(initial_members(Durable::default(), Some("joined\n"), false), "- -");
        assert_eq!(initial_members(Durable::default(), Some("1 2,3"), false), "- 1,2");
        assert_eq!(initial_members(Durable::default(), None, true), "- -");
        assert_eq!(initial_members(Durable::empty(), Some("1\n"), false), "- -");
    }
}
