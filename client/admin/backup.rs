//! `synod backup` and `synod restore`: save the replicated state to a file, and create a new cluster from that file.

mod members;

use std::cell::Cell;
use std::io::{self, IsTerminal, Write as _};
use std::path::{Path, PathBuf};
use std::thread;
use std::time::{Duration, Instant};

use clap::Subcommand;
use jiff::tz::TimeZone;
use log::error;
use synod::api::{BackupChunk, LeaderlessChunk};
use synod::protocol::faults::UNAVAILABLE;
use synod::protocol::leaderless::Name;
use synod::protocol::overlay::Namespace;
use synod::protocol::service::reply::Position;
use synod::protocol::types::NodeId;
use synod::protocol::unreplicated::Part;
use synod::protocol::unreplicated::restoring::live_keys;
use synod::rpc::client::{CallError, Calling, Client};
use synod::store::backup::{self, BackupError, Contents, Head, RestoreOptions, Restored, Writer};
use synod::xmlrpc::Bytes;
use synod_api::release::Release;

use super::doctor::{probe::query_all, rules::lacks_database};
use super::release;
use crate::cluster::ClusterError;
use crate::cluster::diagnosis::why;
use crate::cluster::routes;
use crate::connection::{ConnectArgs, Connection};
use crate::data_dir;
use crate::output::{self, quoted};
use crate::serve::args::MemberArg;
use crate::serve::members_in;
use crate::status::Status;
use synod_client::hedge::First;

/// What to back up, or what to do with a backup.
#[derive(Clone, Debug, PartialEq, Eq, clap::Args)]
#[command(args_conflicts_with_subcommands = true, subcommand_negates_reqs = true)]
pub(crate) struct BackupArgs {
    /// What to do with a file instead.
    #[command(subcommand)]
    pub(crate) action: Option<BackupAction>,

    /// The cluster; without any address that of the shell on this machine.
    #[command(flatten)]
    pub(crate) connection: ConnectArgs,

    /// Back up this stopped node instead of a running cluster. The backup is marked as possibly stale.
    #[arg(long, value_name = "DIR")]
    pub(crate) data: Option<PathBuf>,

    /// The seal directory, if that node runs with --seal.
    #[arg(long, value_name = "DIR", requires = "data")]
    pub(crate) seal: Option<PathBuf>,

    /// Leave out Paxos instances, quorum registers, the eventual board, the overlays and the accounts.
    #[arg(long, conflicts_with = "data")]
    pub(crate) replicated_only: bool,

    /// The backup file; an existing one is replaced only once the new one is complete. `-` is stdout, and a name that
    /// ends in .gz is compressed.
    #[arg(value_name = "FILE", required = true)]
    pub(crate) file: Option<PathBuf>,
}

/// What can be done with a backup.
#[derive(Clone, Debug, PartialEq, Eq, Subcommand)]
pub(crate) enum BackupAction {
    /// Show a backup's revision, generation and creation time.
    Info {
        /// The backup file.
        file: PathBuf,
    },
    /// Read a whole backup and verify its integrity.
    Verify {
        /// The backup file.
        file: PathBuf,
    },
}

/// What to make of a backup.
#[derive(Clone, Debug, PartialEq, Eq, clap::Args)]
pub(crate) struct RestoreArgs {
    /// The backup file, which may be compressed with gzip; `-` is stdin.
    #[arg(value_name = "FILE")]
    pub(crate) file: PathBuf,

    /// The data directories to create, one per node, each named after its node ID or given as ID=DIR.
    #[arg(long, value_name = "DIR", required = true, num_args = 1..)]
    pub(crate) data: Vec<PathBuf>,
    /// A member of the new cluster, if the others' directories are restored on their own machines; repeatable. List all, as for
    /// 'synod serve'.
    #[arg(long = "member", value_name = "ID=HOST:PORT")]
    pub(crate) members: Vec<MemberArg>,
    /// A file that lists these members, as for 'synod serve'.
    #[arg(long, value_name = "FILE.toml")]
    pub(crate) cluster: Option<PathBuf>,
    /// The highest revision, fencing token or ID that was ever issued, also after the backup. Numbers continue from there
    /// [default: from a number that follows the clock, and exceeds 32 bits].
    #[arg(long, value_name = "N")]
    pub(crate) highest: Option<u64>,
}

/// An error of `backup` or `restore`.
#[derive(Debug, thiserror::Error)]
enum Failure {
    #[error(transparent)]
    File(#[from] BackupError),
    #[error(transparent)]
    Cluster(#[from] ClusterError),
    #[error("cannot fetch the state from {node}: {source}; no backup was written")]
    Call { node: String, source: CallError },
    #[error("{0}")]
    Release(String),
    #[error("{0}")]
    Usage(&'static str),
    #[error("cannot generate a random number: {0}")]
    Random(getrandom::Error),
}

pub(crate) fn run(args: &BackupArgs) -> Status {
    print_result(match (&args.action, &args.file) {
        (Some(BackupAction::Info { file }), _) => backup::look(file).map(|it| summary(file, &it)).map_err(Into::into),
        (Some(BackupAction::Verify { file }), _) => verify(file).map_err(Into::into),
        (None, Some(file)) => save(args, file),
        // Unreachable: clap requires an action or a file.
        (None, None) => Ok(String::new()),
    })
}

/// Creates the data directories, and prints how to start their nodes.
pub(crate) fn restore(args: &RestoreArgs) -> Status {
    data_dir::keep_private();
    let restore = || {
        let nodes = args.data.iter().map(|dir| parse_target(dir)).collect::<Result<Vec<_>, _>>()?;
        let listed = args.cluster.as_deref().map(members_in).transpose().map_err(BackupError::Directories)?;
        let listed = listed.map(|listed| listed.members);
        let mut options = RestoreOptions::default();
        options.members.extend(listed.unwrap_or_default().into_keys());
        options.members.extend(args.members.iter().filter_map(|member| NodeId::new(member.id)));
        options.highest = args.highest;
        let Restored { generation, revision, head, notes } =
            backup::restore_with(&args.file, &nodes, &options, getrandom::u64().map_err(Failure::Random)?)?;
        let next = if options.members.len() > nodes.len() {
            "Restore the same backup with the same members on the other machines"
        } else {
            "Copy them to their machines"
        };
        let command = |(id, dir): &(NodeId, PathBuf)| {
            let dir = quoted(dir);
            format!("  synod serve --id {id} --cluster cluster.toml --data {dir}\n")
        };
        Ok(format!(
            "{}{}Created the data directories of a new cluster; its generation is {generation}. {next}, list the \
             nodes' addresses in cluster.toml, and start all nodes:\n{}With the Debian package, see 'synod help \
             machines'.\n{}",
            caveats(&head),
            notes.iter().map(|note| note.clone() + "\n").collect::<String>(),
            nodes.iter().map(command).collect::<String>(),
            revision_notice(revision)
        ))
    };
    print_result(restore())
}

/// Describes where a new cluster's revisions begin, with a warning if they are near or beyond 32 bits.
pub(super) fn revision_notice(revision: u64) -> String {
    let text = format!("Revisions, fencing tokens and IDs continue after {revision}.\n");
    if revision < 2_000_000_000 {
        return text;
    }
    format!(
        "{text}Warning: numbers beyond 32 bits are sent as doubles unless a client accepts i8, which typed clients may \
         reject. If you know the highest number that was ever issued, pass --highest N.\n"
    )
}

/// Parses a restore target: `ID=DIR`, or a directory whose name is the node's ID.
fn parse_target(argument: &Path) -> Result<(NodeId, PathBuf), BackupError> {
    let named = argument.to_str().and_then(|text| text.split_once('=')).filter(|(_, dir)| !dir.is_empty());
    match named.and_then(|(id, dir)| Some((id.parse().ok()?, dir.into()))) {
        Some(named) => Ok(named),
        None => Ok((backup::node_of(argument)?, argument.to_owned())),
    }
}

fn print_result(done: Result<String, Failure>) -> Status {
    match done {
        Ok(text) => output::print(&text, ""),
        Err(failure) => {
            error!("{failure}");
            match failure {
                Failure::Call { .. } | Failure::Cluster(_) => Status::Unavailable,
                Failure::Usage(_) => Status::Usage,
                Failure::File(_) | Failure::Release(_) | Failure::Random(_) => Status::Refused,
            }
        }
    }
}

/// Writes a backup, and returns its summary. If the backup goes to stdout, the summary goes to stderr instead.
fn save(args: &BackupArgs, file: &Path) -> Result<String, Failure> {
    let is_stdout = [backup::STDIO, "/dev/stdout", "/dev/fd/1", "/proc/self/fd/1"].map(Path::new).contains(&file);
    if is_stdout && io::stdout().is_terminal() {
        return Err(Failure::Usage("a backup is binary, and stdout is a terminal; redirect it, or name a file"));
    }
    let file = if is_stdout { Path::new(backup::STDIO) } else { file };
    let head = match &args.data {
        Some(_) if args.connection.is_named_by_option() => {
            return Err(Failure::Usage("--data reads a stopped node, and cannot be used with --connect or --context"));
        }
        Some(dir) => backup::from_directory(dir, args.seal.as_deref(), file)?,
        None => fetch(args, file)?,
    };
    if is_stdout {
        _ = write!(output::stderr(), "{}", summary(Path::new("stdout"), &head));
        return Ok(String::new());
    }
    Ok(summary(file, &head))
}

/// Downloads the cluster's state in chunks, and writes each chunk as it arrives. All chunks come from the node that
/// returned the first chunk, because only that node holds the snapshot.
fn fetch(args: &BackupArgs, file: &Path) -> Result<Head, Failure> {
    let connection = Connection::find_or_local(&args.connection)?;
    let mut writer = Writer::create(file)?;
    let (addresses, calling) = (connection.addresses()?.unwrap_or_default(), connection.calling()?);
    let explain = |node: &str, error: &CallError| match error {
        CallError::Fault(fault) if fault.code == UNAVAILABLE.code && !error.is_stopping() => format!(
            "cannot fetch the state from {node}: {fault}; if the majority is lost, stop the node and use --data DIR"
        ),
        CallError::Fault(fault) => format!("cannot fetch the state from {node}: {fault}"),
        error => why(node, error, &calling),
    };
    let is_refused = Cell::new(false);
    let first = |addresses: &[String]| {
        routes::first::<BackupChunk>(
            addresses,
            |node| Client::calling(node, &calling),
            ("cluster.backup", ()),
            |node, error| {
                is_refused.set(
                    is_refused.get() || matches!(error, CallError::Fault(fault) if fault.code == UNAVAILABLE.code),
                );
                explain(node, error)
            },
        )
    };
    let (mut method, mut collector) = ("cluster.backup", None);
    let First { address, client, response: mut chunk, .. } = first(addresses).or_else(|error| {
        let Some(rescue) = is_refused.get().then(|| Rescue::find(addresses, &calling)).flatten() else {
            return Err(error);
        };
        first(&rescue.nodes).or_else(|_| {
            writer.mark_possibly_stale();
            method = "cluster.backup_stale";
            collector = Some(Client::calling(&rescue.without_database, &calling));
            rescue.newest_log(&calling).ok_or(error)
        })
    })?;
    let failed = |source| Failure::Call { node: address.clone(), source };
    let version = client.call("synod.version", &()).map_err(failed)?;
    release::check(&version, Release::OLDEST_SUPPORTED, "no backup was written").map_err(Failure::Release)?;
    writer.add(&chunk.rows.0)?;
    while let Some(next) = &chunk.next {
        chunk = client.call(method, &(next,)).map_err(failed)?;
        writer.add(&chunk.rows.0)?;
    }
    if !args.replicated_only {
        let collector = collector.as_ref().unwrap_or(&client);
        fetch_leaderless(collector, &mut writer, failed)?;
        members::fetch(collector, &mut writer, failed)?;
    }
    Ok(writer.finish(chunk.generation, Position { epoch: chunk.epoch, counter: chunk.counter })?)
}

/// A cluster in which a node's database is missing. Stopping that node for `--data` would destroy its copy, so the
/// backup does without a majority if it must.
struct Rescue {
    without_database: String,
    /// The addresses of all nodes that respond.
    nodes: Vec<String>,
}

impl Rescue {
    /// Examines the nodes at these addresses, and the members that they list.
    fn find(given: &[String], calling: &Calling) -> Option<Self> {
        let mut found = query_all(given, calling);
        let first = &found.iter().find(|process| process.status.cluster_id.is_some())?.status;
        let others = first.members.iter().map(|member| member.address.clone()).filter(|it| !given.contains(it));
        let (cluster, others): (_, Vec<_>) = (first.cluster_id.clone(), others.collect());
        found.extend(query_all(&others, calling));
        found.retain(|process| process.status.cluster_id == cluster);
        let without_database = found.iter().find(|process| lacks_database(&process.status))?.address.clone();
        Some(Self { without_database, nodes: found.into_iter().map(|process| process.address).collect() })
    }

    /// Starts a stale backup on the node whose last entry has the highest epoch, and then the highest index.
    fn newest_log(&self, calling: &Calling) -> Option<First<BackupChunk>> {
        let start = |address: &String| {
            let (client, began) = (Client::calling(address, calling), Instant::now());
            let response: BackupChunk = client.call("cluster.backup_stale", &()).ok()?;
            Some(First { address: address.clone(), client, response, round_trip: began.elapsed() })
        };
        self.nodes.iter().filter_map(start).max_by_key(|first| (first.response.epoch, first.response.counter))
    }
}

fn fetch_leaderless(
    client: &Client,
    writer: &mut Writer,
    failed: impl Fn(CallError) -> Failure,
) -> Result<(), Failure> {
    let mut chunk = leaderless_chunk(client, &[]).map_err(&failed)?;
    loop {
        writer.add_leaderless(&chunk.rows.0)?;
        let Some(next) = chunk.next else { return Ok(()) };
        chunk = leaderless_chunk(client, &[next]).map_err(&failed)?;
    }
}

/// Fetches a chunk of the state that is not in the replicated log. Retries for a while, because the acceptors may be
/// changing or may have just started.
fn leaderless_chunk(client: &Client, params: &[Bytes]) -> Result<LeaderlessChunk, CallError> {
    let deadline = Instant::now() + Duration::from_secs(5);
    loop {
        match client.call("cluster.backup_leaderless", params) {
            Err(CallError::Fault(fault)) if fault.code == UNAVAILABLE.code && Instant::now() < deadline => {
                thread::sleep(Duration::from_millis(100));
            }
            response => return response,
        }
    }
}

fn verify(file: &Path) -> Result<String, BackupError> {
    let Contents { head, state, leaderless, unreplicated } = backup::read_contents(file)?;
    let (keys, files, hash) = (state.keys(), state.files_list().len(), state.state_hash());
    let (mut instances, mut registers, mut posts) = (0, 0, 0);
    for row in leaderless.iter().filter(|row| !row.is_tombstone()) {
        match row.name {
            Name::Instance(_) => instances += 1,
            Name::Register(_) => registers += 1,
            Name::Post(..) => posts += 1,
            Name::Clock => {}
        }
    }
    let overlays = [Namespace::Dht, Namespace::Flood, Namespace::Index];
    let overlay_keys: usize = overlays.map(|namespace| live_keys(&unreplicated, namespace).len()).iter().sum();
    let count = |part: &Part| if let Part::Balances { balances, .. } = part { balances.len() } else { 0 };
    let accounts: usize = unreplicated.iter().map(count).sum();
    Ok(format!(
        "{}Backup intact: {keys} keys and {files} files; state hash {hash:016x}; {instances} Paxos instances, \
         {registers} registers and {posts} eventual posts; {overlay_keys} overlay keys and {accounts} accounts\n",
        summary(file, &head)
    ))
}

fn summary(file: &Path, head: &Head) -> String {
    let counter = head.at.counter;
    let time = head.time.to_zoned_datetime(TimeZone::system()).strftime("%Y-%m-%d %H:%M:%S");
    format!(
        "{}: state at revision {counter}, taken {time}; cluster generation {}; {} bytes\n{}",
        file.display(),
        head.generation,
        head.bytes(),
        caveats(head)
    )
}

fn caveats(head: &Head) -> String {
    let mut text = String::new();
    if head.may_be_stale {
        text += "Possibly stale: this backup was read from one node, and may lack acknowledged writes.\n";
    }
    if !head.has_leaderless {
        text += "This backup has no Paxos instances, quorum registers or eventual board.\n";
    }
    if head.lacks_accounts {
        text += "This backup has no accounts, because transfers overlapped every reading of them.\n";
    }
    match &head.missing_members {
        None => text += "This backup has no overlay keys or accounts.\n",
        Some(nodes) => {
            for node in nodes {
                text += &format!(
                    "Node {node} could not be read: this backup lacks its accounts, and the overlay keys and eventual \
                     posts that only that node has.\n"
                );
            }
        }
    }
    text
}

pub(crate) const EXAMPLES: &str = "\
Examples:
  synod backup monday.backup
  synod backup --connect 10.0.0.1:7001 --user root monday.backup
  synod backup verify monday.backup
  synod backup - | ssh vault 'cat > monday.backup'
  synod backup --data /var/lib/synod survivor.backup.gz

Exit codes: 0 success, 1 not a backup or corrupt, 3 cannot fetch the state.";

pub(crate) const RESTORE_EXAMPLES: &str = "\
Run it once for all nodes, and copy each directory to its node's machine. Or run
it on each machine, with the same backup and the list of all members.

Examples, for a new cluster of three nodes:
  synod restore monday.backup --data new/1 new/2 new/3
  synod restore monday.backup --data 2=/var/lib/synod --cluster cluster.toml";
