//! Builds a node from its settings and its data directory, for production and for the simulator.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::{Instant, SystemTime};

use log::{debug, warn};
use parking_lot::Mutex;
use synod_lab::links;
use synod_lab::trace::record::Files;
use synod_lab::trace::ring::Ring;
use synod_protocol::durable::Durable;
use synod_protocol::host::{self, Host};
use synod_protocol::log::members::{MAX_ADDRESS, MAX_MEMBERS, Membership};
use synod_protocol::recovery::StartContext;
use synod_protocol::types::NodeId;
use synod_protocol::{Record, registry};
use synod_store::Store;
use synod_store::decided_files::DecidedFiles;
use synod_store::journal::{self, Journal};
use synod_store::sqlite::Sqlite;

use super::{DecidedFormat, Settings, identity};
use crate::methods::NodeInfo;
use crate::node::batch_queue::BatchQueues;
use crate::node::combining_queue::CombiningQueue;
use crate::node::decided_files::{FileWriter, Stored};
use crate::node::driver::Driver;
use crate::node::snapshot_writer::{SnapshotWriter, Spawn};
use crate::node::{NodeError, Transport};
use crate::rpc::audit::Refusals;
use crate::rpc::handle::Handle;
use crate::rpc::peers::Peers;

/// The dependencies that the simulator replaces, besides the [clocks](synod_base::clock).
pub(super) struct Platform<'a> {
    pub(super) random: &'a mut dyn FnMut() -> io::Result<u64>,
    /// Wraps the store for the driver.
    pub(super) store: &'a dyn Fn(Sqlite) -> Box<dyn Store>,
    /// Wraps the peer connections for the driver.
    pub(super) transport: &'a dyn Fn(Arc<Peers>) -> Arc<dyn Transport>,
    pub(super) has_sockets: bool,
    pub(super) spawn: Spawn,
}

/// Checks the settings, opens the store and records the start. The caller runs the driver and serves the handle.
pub(super) fn assemble(
    settings: Settings,
    address: SocketAddr,
    platform: Platform<'_>,
) -> Result<(Arc<Handle>, Driver), NodeError> {
    let Settings { id, members, join, new, generation, data, seal, lab, parent, .. } = settings;
    let Settings { trace, decided_files, decided_format, zero, access, tls, calling, paxos, strong, .. } = settings;
    // A node that has state and is missing from its own member list is treated as joining, because it uses the list
    // only for addresses. An empty node must pass `--join` explicitly.
    let join = join || !new && !members.contains_key(&id) && data.join("node.db").exists();
    let listed_address = members.get(&id).cloned();
    let members: BTreeMap<NodeId, String> =
        members.into_iter().filter(|(member, _)| !(join && *member == id)).collect();
    let contacts = contacts(id, &members, join)?;
    let io = |doing| move |source| NodeError::Io { doing, source };

    let must_be_empty = new && !lab;
    let open = if must_be_empty { Sqlite::open_new } else { Sqlite::open_with };
    let mut store = open(&data, id, seal.as_deref())?;
    let mut durable = store.load()?;
    if must_be_empty && !durable.recovery.is_empty() {
        return Err(NodeError::Settings(format!(
            "{} already belongs to a cluster, and --new would create a second one if this disk were lost; start the \
             node without --new",
            data.display()
        )));
    }
    identity::check_restored(&data, &durable, &contacts)?;
    let mut records = generation_records(generation, &durable, &data)?;
    records.iter().for_each(|record| durable.apply(record));
    let was_empty = durable.recovery.is_empty();
    let mut random = || (platform.random)().map_err(io("generating a random number"));
    let context = StartContext { is_new: new, joins: join, progress: store.progress(), random: random()? };
    let boot_records = durable.begin(context);
    boot_records.iter().for_each(|record| durable.apply(record));
    records.extend(boot_records);
    let (listed_address, listens_on) = (listed_address.as_deref(), address);
    let start = identity::Start { contacts: &contacts, joins: join, id, listed_address, listens_on, was_empty };
    records.extend(identity::startup_record(&data, &durable, start)?.inspect(|record| durable.apply(record)));
    records.extend(durable.archiving().filter(|_| paxos.archive && !lab).inspect(|record| durable.apply(record)));
    let dir = data.join("decided");
    if let Err(error) = Journal::rewind(&dir, &store.archive()) {
        warn!("cannot save the position of the journal in {}: {error}", dir.display());
    }
    store.write(&records, "", true)?;
    let contacts = identity::without_self_if_joined(id, contacts, &durable);
    debug!("node {id}: generation {}, {} instances", durable.generation, durable.instances.len());
    let file_writer = if decided_files {
        let has_journal = match decided_format {
            DecidedFormat::Files => {
                _ = std::fs::remove_file(dir.join(journal::MARKER));
                false
            }
            DecidedFormat::Journal | DecidedFormat::Journal1 | DecidedFormat::Journal2 => true,
            DecidedFormat::Auto if !dir.exists() => true,
            DecidedFormat::Auto | DecidedFormat::Unchanged => dir.join(journal::MARKER).exists(),
        };
        let files = DecidedFiles::open(&dir).map_err(io("creating the directory of decided files"))?;
        let lines = match decided_format {
            DecidedFormat::Journal1 => Some(journal::Format::Plain),
            DecidedFormat::Journal2 => Some(journal::Format::Exact),
            _ => None,
        };
        let journal = (has_journal && paxos.archive && !lab).then(|| Journal::with_format(&dir, lines));
        let stored = Stored { journal, unarchived: store.unarchived_decisions()?, archive: Some(store.archive()) };
        FileWriter::start(files, stored, format!("{id} files"))
            .map_err(io("starting the writer of the decided files"))?
    } else {
        FileWriter::default()
    };

    let seed = random()?;
    let started_ms =
        synod_base::clock::wall().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default().as_millis() as u64;
    let options = host::Options { lab, paxos, strong: Some(strong), registry: registry::Options::all(), started_ms };
    let ring = Arc::new(Ring::new(trace));
    if lab && platform.has_sockets {
        ring.keep_in(if parent.is_some() { Files::shared(&data, id) } else { Files::own(&data) }, &durable);
    }
    let host = Host::new(id, contacts, options, durable, seed).with_zero(zero);
    let inputs = Arc::new(CombiningQueue::default());
    let peers = Peers::start(id, &members, &calling, inputs.clone(), (random()?, ring.clone()), platform.has_sockets);
    let peers = Arc::new(peers.map_err(io("starting the peer connection threads"))?);
    if parent.is_some() {
        peers.links().keep_in(links::file_of(&data, id));
    }
    let helpers = (file_writer, SnapshotWriter::new(platform.spawn, inputs.clone()));
    let batch_queues = Arc::new(BatchQueues::default());
    let channels = (batch_queues.clone(), (platform.transport)(peers.clone()));
    let archive = store.archive();
    let driver = Driver::new(host, (platform.store)(store), channels, helpers, (random()?, ring.clone()));
    let since = Instant::now();
    let node_info = NodeInfo { id, process: random()?, address, lab };
    let handle = Arc::new(Handle {
        node_info,
        access,
        since,
        started: SystemTime::now(),
        data,
        seal,
        archive,
        peers,
        parent,
        ring,
        inputs,
        batch_queues,
        tls,
        refusals: Refusals::default(),
        in_flight: Arc::default(),
        slow_calls: Mutex::default(),
        slots: Arc::default(),
    });
    Ok((handle, driver))
}

/// The records that put a node without state into `generation`; none if it is already in that generation.
fn generation_records(generation: Option<u64>, durable: &Durable, data: &Path) -> Result<Vec<Record>, NodeError> {
    let Some(generation) = generation.filter(|generation| *generation != durable.generation) else {
        return Ok(Vec::new());
    };
    durable.begin_in(generation).ok_or_else(|| {
        NodeError::Settings(format!(
            "{} holds generation {} of a cluster, not {generation}; omit --generation, or choose another directory \
             with --data",
            data.display(),
            durable.generation
        ))
    })
}

/// The node's contacts: the nodes listed in its start options.
fn contacts(id: NodeId, members: &BTreeMap<NodeId, String>, join: bool) -> Result<Membership, NodeError> {
    if !join && !members.contains_key(&id) {
        return Err(NodeError::Settings(format!("node {id} is not in its member list; add it, or pass --join")));
    }
    if members.is_empty() {
        return Err(NodeError::Settings(format!("node {id} cannot join: no member of the cluster was given")));
    }
    let addresses = members.iter().map(|(member, address)| (*member, Arc::from(&**address))).collect();
    Membership::new(addresses).ok_or_else(|| {
        NodeError::Settings(format!(
            "a cluster has at most {MAX_MEMBERS} members, and an address at most {MAX_ADDRESS} bytes"
        ))
    })
}
