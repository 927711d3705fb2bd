//! Creates the data directories of a new cluster from a backup.
//!
//! They are those of initial members that have just taken a snapshot. The new cluster gets its own generation, so its
//! nodes and those of the old cluster ignore each other (`protocol::host`). All locks are released, and revisions,
//! fencing tokens and post IDs skip the range that the old cluster may have used since the backup. Request IDs are kept,
//! so a retried write is still applied exactly once.
//!
//! Each machine may also restore its own directory. The generation then derives from the backup and the members. The skipped
//! range depends on each machine's clock, so the log counts as lost until all members have compared theirs.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::{self, ErrorKind};
use std::os::unix::fs::{MetadataExt, lchown};
use std::path::{Path, PathBuf};

use jiff::Timestamp;
use synod_protocol::cluster::{Cluster, Stored};
use synod_protocol::log::members::MAX_MEMBERS;
use synod_protocol::log::state::{Record as LogRecord, Snapshot};
use synod_protocol::paxos::retirement::Prefixes;
use synod_protocol::quorum::Members;
use synod_protocol::recovery::state::{Part, Record as RecoveryRecord};
use synod_protocol::service::Services;
use synod_protocol::types::{Ballot, NodeId};
use synod_protocol::unreplicated::restoring::{Distribution, distribute};
use synod_protocol::{Record, leaderless};

use super::reader::read_all;
use super::{BackupError, Contents, Head, io_error};
use crate::Store;
use crate::files::{create_directory, missing_ancestors, sync_directory};
use crate::recovery_tables::DATABASE;
use crate::sqlite::Sqlite;

/// The records of the learned values, grouped by the time at which they were learned. Values with an unknown time are
/// filed under the backup's time.
type Decisions = BTreeMap<String, Vec<Record>>;

/// The options of a restore.
#[derive(Debug, Clone, Default)]
pub struct RestoreOptions {
    /// All members of the new cluster; empty if they are the nodes whose directories are restored.
    pub members: BTreeSet<NodeId>,
    /// The highest revision, fencing token or ID that the old cluster issued, if the operator knows it.
    pub highest: Option<u64>,
}

/// The result of a restore.
#[derive(Debug, Clone)]
pub struct Restored {
    /// The generation of the new cluster.
    pub generation: u64,
    /// The new cluster issues revisions, fencing tokens and IDs above this number.
    pub revision: u64,
    /// The backup's metadata.
    pub head: Head,
    /// One sentence for each change to the place or name of an account.
    pub notes: Vec<String>,
}

/// Like [`restore_nodes`], for directories that are named after their nodes. Returns the generation and the node IDs.
///
/// # Errors
/// Also if a name is not a node ID.
pub fn restore(path: &Path, dirs: &[PathBuf], random: u64) -> Result<(u64, Vec<NodeId>), BackupError> {
    let ids = dirs.iter().map(|dir| node_of(dir)).collect::<Result<Vec<_>, _>>()?;
    let nodes: Vec<_> = ids.iter().copied().zip(dirs.iter().cloned()).collect();
    Ok((restore_nodes(path, &nodes, random)?.0, ids))
}

/// The node that a directory is named after.
///
/// # Errors
/// Its name is not a node ID.
pub fn node_of(dir: &Path) -> Result<NodeId, BackupError> {
    let id = dir.file_name().and_then(|name| name.to_str()?.parse().ok());
    id.ok_or_else(|| {
        directory_error(dir, "a data directory must be named after its node ID, as in data/1, or given as ID=DIR")
    })
}

/// Fills the directories of all nodes of a new cluster, or of none. Returns its generation, and the backup's head.
///
/// # Errors
/// The backup is corrupt, or a directory is not empty or cannot be written.
pub fn restore_nodes(path: &Path, nodes: &[(NodeId, PathBuf)], random: u64) -> Result<(u64, Head), BackupError> {
    restore_with(path, nodes, &RestoreOptions::default(), random).map(|restored| (restored.generation, restored.head))
}

/// Builds the first snapshot of a new cluster from the state that the old cluster had at `time`.
pub(crate) fn first_snapshot(mut state: Services, time: Timestamp, highest: Option<u64>) -> Result<Snapshot, String> {
    let (known, most, now) = (state.highest_number(), Services::MAX_FIRST_NUMBER - 1, crate::timestamp());
    let since = |time| u64::try_from(now.duration_since(time).as_millis()).unwrap_or(0);
    state.start_new_cluster_at(match highest {
        None => state.unreached_number(since(time), since(Timestamp::UNIX_EPOCH)),
        Some(highest) if (known..=most).contains(&highest) => highest + 1,
        Some(_) => return Err(format!("--highest must be between {known}, which the data contains, and {most}")),
    });
    Ok(Snapshot { slot: state.applied().counter, hash: state.state_hash(), state, members: None })
}

/// Like [`restore_nodes`], with options.
///
/// # Errors
/// Also if an option contradicts the directories or the backup.
pub fn restore_with(
    path: &Path,
    nodes: &[(NodeId, PathBuf)],
    options: &RestoreOptions,
    random: u64,
) -> Result<Restored, BackupError> {
    let ids: BTreeSet<NodeId> = nodes.iter().map(|(id, _)| *id).collect();
    let members = if options.members.is_empty() { &ids } else { &options.members };
    if !ids.is_subset(members) || members.len() > MAX_MEMBERS {
        return Err(BackupError::Directories(format!(
            "the members must include each directory's node, and be at most {MAX_MEMBERS}"
        )));
    }
    let Some(&first) = members.first().filter(|_| ids.len() == nodes.len()) else {
        return Err(BackupError::Directories("each node needs a data directory and a unique ID".to_owned()));
    };
    nodes.iter().try_for_each(|(_, dir)| check_empty(dir))?;
    let (Contents { head, state, leaderless, unreplicated }, mut supplement) = read_all(path)?;
    supplement.retired.extend(state.retired().iter().cloned());
    let is_partial = ids != *members;
    let shared = postcard::to_vec(&(
        head.time.as_second(),
        head.generation,
        head.at,
        Vec::from_iter(members.iter().map(|id| id.number())),
    ));
    let random = if is_partial { xxhash_rust::xxh3::xxh3_64(&shared.unwrap_or_default()) } else { random };
    let snapshot = first_snapshot(state, head.time, options.highest).map_err(BackupError::Directories)?;
    let invalid = |what: &str| BackupError::Damaged { file: path.to_owned(), what: format!("invalid {what}") };
    let leaderless = leaderless::records(leaderless, first).ok_or_else(|| invalid("instance name"))?;
    let Distribution { records: own_records, notes } =
        distribute(&unreplicated, members).ok_or_else(|| invalid("overlay key"))?;
    // Choose a generation that is short enough to type. It must differ from 1, which fresh clusters use, and from the
    // old cluster's generation.
    let mut generation = 2 + random % 1_000_000;
    if generation == head.generation {
        generation = if generation == 2 { 3 } else { generation - 1 };
    }
    let restored = Restored { generation, revision: snapshot.slot, head: head.clone(), notes };
    // All nodes have accepted the same log, in an epoch that no longer has a leader.
    let epoch = Ballot { round: head.at.epoch, node: first };
    let cluster = Cluster { initial: Members::new(members.iter().copied()), ..Cluster::default() };
    let mut records = vec![
        Record::Generation { generation, followed: false },
        Record::Recovery(RecoveryRecord::Cluster(Box::new(Stored { cluster, generation, ..Stored::default() }))),
        Record::Recovery(RecoveryRecord::Found),
        Record::Log(LogRecord::Install { epoch, snapshot, entries: Vec::new() }),
    ];
    let mut retired = Prefixes::default();
    records.extend(
        supplement.retired.into_iter().filter(|prefix| retired.insert(prefix)).map(|prefix| Record::Retire { prefix }),
    );
    let (mut decisions, taken) = (Decisions::new(), crate::local_time_at(head.time));
    for record in leaderless {
        if let Record::Archive { instance, .. } = &record {
            if retired.covering(instance.as_str()).is_some() {
                continue;
            }
            let at = supplement.times.remove(instance.as_str()).filter(|at| !at.is_empty());
            decisions.entry(at.unwrap_or_else(|| taken.clone())).or_default().push(record);
        } else {
            records.push(record);
        }
    }
    records.extend(is_partial.then(|| Record::Recovery(RecoveryRecord::Forget { parts: [Part::Log].into() })));
    let mut created = Vec::new();
    let filled = nodes.iter().try_for_each(|(id, dir)| {
        let own = own_records.get(id).map_or(&[][..], Vec::as_slice);
        write_node_files(dir, *id, &[&records[..], own].concat(), &decisions, &mut created)
    });
    if filled.is_err() {
        for path in created.iter().rev().filter(|path| !path.is_symlink()) {
            _ = fs::remove_file(path).or_else(|_| fs::remove_dir(path));
        }
    }
    filled.map(|()| restored)
}

/// Writes one node's files into `dir`, and adds each new path to `created`. The files are staged inside `dir` instead
/// of beside it, because `dir` may be a mount point or a symbolic link, which a rename cannot replace.
fn write_node_files(
    dir: &Path,
    id: NodeId,
    records: &[Record],
    decisions: &Decisions,
    created: &mut Vec<PathBuf>,
) -> Result<(), BackupError> {
    // Check again that the directory is empty, because two of the given paths may name the same directory.
    check_empty(dir)?;
    let first_created = created.len();
    created.extend(missing_ancestors(dir).into_iter().rev().map(Path::to_owned));
    create_directory(dir).map_err(io_error(dir))?;
    let staged = tempfile::Builder::new().prefix(".synod-restore").tempdir_in(dir).map_err(io_error(dir))?;
    let mut store = Sqlite::open(staged.path(), id)?;
    store.load()?;
    store.write(records, "", true)?;
    for (written, (at, records)) in (1..).zip(decisions) {
        store.write(records, at, written == decisions.len())?;
    }
    drop(store);
    let mut move_up = || -> io::Result<()> {
        let mut entries = fs::read_dir(staged.path())?.collect::<io::Result<Vec<_>>>()?;
        // Move the database into `dir` last, so that every file that it references already exists.
        entries.sort_by_key(|entry| entry.file_name() == DATABASE);

        for entry in entries {
            let target = dir.join(entry.file_name());
            fs::rename(entry.path(), &target)?;
            created.push(target);
        }
        Ok(())
    };
    move_up().map_err(io_error(dir))?;
    created[first_created..].iter().try_for_each(|path| chown_like_parent(path).map_err(io_error(path)))?;
    Ok(sync_directory(dir)?)
}

/// If this process runs as root, changes the owner of `path` to the owner of its parent directory, who is assumed to
/// run the node.
fn chown_like_parent(path: &Path) -> io::Result<()> {
    let parent = path.parent().filter(|parent| !parent.as_os_str().is_empty());
    let owner = fs::metadata(parent.unwrap_or_else(|| Path::new(".")))?;
    if fs::symlink_metadata(path)?.uid() == 0 && owner.uid() != 0 {
        lchown(path, Some(owner.uid()), Some(owner.gid()))?;
    }
    Ok(())
}

/// Accepts a directory that is absent, empty, or the root of a new file system.
fn check_empty(dir: &Path) -> Result<(), BackupError> {
    let is_ignored = |entry: io::Result<fs::DirEntry>| entry.is_ok_and(|entry| entry.file_name() == "lost+found");
    match fs::read_dir(dir).map(|mut entries| entries.all(is_ignored)) {
        Ok(false) => Err(directory_error(dir, "the directory is not empty; choose another one")),
        Err(error) if error.kind() != ErrorKind::NotFound => Err(io_error(dir)(error)),
        _ => Ok(()),
    }
}

fn directory_error(dir: &Path, why: &str) -> BackupError {
    BackupError::Directories(format!("{}: {why}", dir.display()))
}
