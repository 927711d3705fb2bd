//! Recovery from a lost majority: the most up-to-date survivor becomes the only member of a new cluster, and the other
//! nodes discard their state and join it. Both keep the former state in a directory `set-aside-N`, which the node never
//! reads or deletes.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::time::Duration;

use synod_protocol::Record;
use synod_protocol::cluster::{Cluster, ClusterId, Stored};
use synod_protocol::durable::Durable;
use synod_protocol::host::Survivor;
use synod_protocol::log::state::Record as LogRecord;
use synod_protocol::quorum::Members;
use synod_protocol::recovery::state::{Part, Record as RecoveryRecord};
use synod_protocol::service::reply::Position;
use synod_protocol::types::{Ballot, NodeId};

use super::{RecoverError, copy_state, copy_to_temp_dir, owner, state_files};
use crate::backup::{first_snapshot, replay};
use crate::files::{io_error, lock, sync_directory};
use crate::migration::Migrate;
use crate::sqlite::Sqlite;
use crate::{Store, StoreError, journal, seal};

/// A cluster that is made from one node's state.
#[derive(Debug, Clone)]
pub struct NewCluster {
    /// The node.
    pub node: NodeId,
    /// The new cluster's ID.
    pub id: ClusterId,
    /// What the node holds, for the comparison with other survivors.
    pub holds: Survivor,
    /// The last entry that the node has.
    pub last: Position,
    /// How many Paxos instances have a value.
    pub instances: u64,
    /// The new cluster issues revisions, fencing tokens and IDs above this number.
    pub revision: u64,
    /// The data that the node itself has lost, one sentence each.
    pub losses: Vec<String>,
}

/// Describes what [`new_cluster`] would do, and changes nothing.
///
/// # Errors
/// The directory is in use, unreadable or without data, or contains a number above `highest`.
pub fn preview_new_cluster(
    dir: &Path,
    seal_dir: Option<&Path>,
    highest: Option<u64>,
) -> Result<NewCluster, RecoverError> {
    let node = owner(dir, seal_dir)?;
    let (copy, seals) = copy_to_temp_dir(dir, node, seal_dir)?;
    let durable = Sqlite::open_migrating(copy.path(), node, seals.as_deref(), Migrate::EvenIfCorrupt)?.load()?;
    Ok(plan(node, &durable, highest, 0)?.0)
}

/// Makes a stopped node the only member of a new cluster, with all that it holds. `highest` is the highest number that was
/// ever issued, if known. Also returns where the former state is kept.
///
/// # Errors
/// As for [`preview_new_cluster`], or the directory cannot be written.
pub fn new_cluster(
    dir: &Path,
    seal_dir: Option<&Path>,
    highest: Option<u64>,
    random: u64,
) -> Result<(NewCluster, PathBuf), RecoverError> {
    let node = preview_new_cluster(dir, seal_dir, highest)?.node;
    let aside = set_aside(dir, |aside| copy_state(dir, node, seal_dir, aside)?.iter().try_for_each(|file| sync(file)))?;
    let mut store = Sqlite::open_migrating(dir, node, seal_dir, Migrate::EvenIfCorrupt)?;
    let (cluster, records) = plan(node, &store.load()?, highest, random)?;
    store.write(&records, &crate::local_time(), true)?;
    Ok((cluster, aside))
}

/// Leaves a stopped node without state. Unlike one with an empty directory, it refuses to create a cluster. Returns
/// where the former state is kept.
///
/// # Errors
/// The directory belongs to no node, is in use, or cannot be written.
pub fn discard(dir: &Path, seal_dir: Option<&Path>) -> Result<PathBuf, RecoverError> {
    let node = owner(dir, seal_dir)?;
    let aside = set_aside(dir, |aside| {
        seal::copy_into(aside, dir, node, seal_dir)?.iter().try_for_each(|file| sync(file))?;
        let rename =
            |file: &PathBuf| fs::rename(file, aside.join(file.file_name().unwrap_or_default())).map_err(io_error(file));
        state_files(dir)?.iter().try_for_each(rename)
    })?;
    let records = [RecoveryRecord::Cluster(Box::default()), RecoveryRecord::Forget { parts: Part::ALL.into() }];
    Sqlite::open_with(dir, node, seal_dir)?.write(&records.map(Record::Recovery), "", true)?;
    Ok(aside)
}

fn sync(file: &Path) -> Result<(), StoreError> {
    File::open(file).and_then(|file| file.sync_all()).map_err(io_error(file))
}

/// Creates and fills the next `set-aside-N`, while the directory is locked.
fn set_aside(dir: &Path, fill: impl FnOnce(&Path) -> Result<(), StoreError>) -> Result<PathBuf, StoreError> {
    let _lock = lock(dir, Duration::ZERO)?;
    let aside =
        (1_u64..).map(|number| dir.join(format!("set-aside-{number}"))).find(|path| !path.exists()).unwrap_or_default();
    fs::create_dir(&aside).map_err(io_error(&aside))?;
    fill(&aside)?;
    // With the journal's position, an undo repeats no line.
    let (position, decided) = (dir.join("decided").join(journal::MARKER), aside.join("decided"));
    if position.exists() {
        fs::create_dir(&decided)
            .and_then(|()| fs::copy(&position, decided.join(journal::MARKER)))
            .map_err(io_error(&decided))?;
    }
    [&aside, dir].into_iter().try_for_each(sync_directory)?;
    Ok(aside)
}

fn plan(
    node: NodeId,
    durable: &Durable,
    highest: Option<u64>,
    random: u64,
) -> Result<(NewCluster, Vec<Record>), RecoverError> {
    let Durable { log, generation, .. } = durable;
    if durable.is_blank() {
        return Err(RecoverError::Refused(format!(
            "node {node} has no data; choose a node that has, or restore a backup"
        )));
    }
    let state = replay(log)
        .ok_or_else(|| RecoverError::Refused("the log has entries of a later version; use that version".to_owned()))?;
    let last = state.applied();
    // The node keeps its address, which the start options of a node that has joined need not name.
    let members = log.members_at(log.length()).map(|members| members.addresses());
    let known = [members, Some(state.learners().addresses()), Some(&durable.recovery.cluster.addresses)];
    let addresses = known.iter().flatten().find_map(|all| Some((node, all.get(&node)?.clone()))).into_iter().collect();
    let snapshot = first_snapshot(state, crate::timestamp(), highest).map_err(RecoverError::Refused)?;

    let holds = Survivor::stopped(node, durable);
    let new = NewCluster {
        node,
        id: ClusterId { random, generation: *generation },
        holds,
        last,
        instances: holds.instances,
        revision: snapshot.slot,
        losses: durable.losses(),
    };

    let cluster = Cluster { id: Some(new.id), initial: Members::new([node]), ..Cluster::default() };
    let stored = Stored { cluster, generation: *generation, addresses };
    let epoch = Ballot { round: log.promised.map_or(0, |epoch| epoch.round).max(last.epoch) + 1, node };
    let mut records = vec![
        Record::Recovery(RecoveryRecord::Cluster(Box::new(stored))),
        Record::Log(LogRecord::Install { epoch, snapshot, entries: Vec::new() }),
    ];
    // Treat every accepted value as decided, because the old cluster may have chosen it.
    records.extend(durable.instances.iter().filter(|(_, state)| state.decided.is_none()).filter_map(
        |(instance, state)| {
            state.accepted.clone().map(|(ballot, value)| Record::Decide { instance: instance.clone(), ballot, value })
        },
    ));
    records.extend(durable.declare_complete(&crate::local_time(), random));
    Ok((new, records))
}
