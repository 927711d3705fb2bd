//! `synod backup` and `synod restore`: save the replicated state to a file, and create a new cluster from that file.

use std::path::{Path, PathBuf};

use clap::Subcommand;
use jiff::tz::TimeZone;
use log::error;
use synod::api::BackupChunk;
use synod::protocol::service::reply::Position;
use synod::protocol::types::NodeId;
use synod::rpc::client::{CallError, Calling, Client};
use synod::store::backup::{self, BackupError, Head, Writer};

use crate::cluster::ClusterError;
use crate::cluster::diagnosis::why;
use crate::connection::{ConnectArgs, Connection};
use crate::data_dir;
use crate::output::{self, quoted};
use crate::status::Status;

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

    /// The backup file; an existing one is replaced only once the new one is complete.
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
    /// The backup file.
    #[arg(value_name = "FILE")]
    pub(crate) file: PathBuf,

    /// The data directories to create, one per node, each named after its node ID.
    #[arg(long, value_name = "DIR", required = true, num_args = 1..)]
    pub(crate) data: Vec<PathBuf>,
}

/// Why there is no backup, or no new cluster.
#[derive(Debug, thiserror::Error)]
enum Failure {
    #[error(transparent)]
    File(#[from] BackupError),
    #[error(transparent)]
    Cluster(#[from] ClusterError),
    #[error("cannot fetch the state from {node}: {source}; no backup was written")]
    Call { node: String, source: CallError },
    #[error("cannot generate a random number: {0}")]
    Random(getrandom::Error),
}

pub(crate) fn run(args: &BackupArgs) -> Status {
    conclude(match (&args.action, &args.file) {
        (Some(BackupAction::Info { file }), _) => backup::look(file).map(|head| about(file, &head)).map_err(Into::into),
        (Some(BackupAction::Verify { file }), _) => verify(file).map_err(Into::into),
        (None, Some(file)) => take(&args.connection, file).map(|head| about(file, &head)),
        // The arguments need one of them.
        (None, None) => Ok(String::new()),
    })
}

/// Creates the data directories, and prints how to start their nodes.
pub(crate) fn restore(args: &RestoreArgs) -> Status {
    data_dir::keep_private();
    let restore = || {
        let (generation, ids) = backup::restore(&args.file, &args.data, getrandom::u64().map_err(Failure::Random)?)?;
        let command = |(id, dir): (&NodeId, &PathBuf)| {
            let dir = quoted(dir);
            format!("  synod serve --id {id} --cluster cluster.toml --generation {generation} --data {dir}\n")
        };
        Ok(format!(
            "Created the data directories of a new cluster; its generation is {generation}. Copy them to their \
             machines, list the nodes' addresses in cluster.toml, and start all nodes:\n{}A node that joins later \
             also needs --generation {generation}. With the Debian package, see 'synod help machines'.\n",
            ids.iter().zip(&args.data).map(command).collect::<String>()
        ))
    };
    conclude(restore())
}

fn conclude(done: Result<String, Failure>) -> Status {
    match done {
        Ok(text) => output::print(&text, ""),
        Err(failure) => {
            error!("{failure}");
            if matches!(failure, Failure::Call { .. } | Failure::Cluster(_)) {
                Status::Unavailable
            } else {
                Status::Refused
            }
        }
    }
}

/// Writes the chunks of a node's state to a file as they arrive.
fn take(connection: &ConnectArgs, file: &Path) -> Result<Head, Failure> {
    let connection = Connection::find_or_local(connection)?;
    let mut writer = Writer::create(file)?;
    let (node, client, mut piece) = begin(connection.addresses()?.unwrap_or_default(), &connection.calling()?)?;
    loop {
        let BackupChunk { epoch, counter, generation, rows, next } = piece;
        writer.add(&rows.0)?;
        let Some(next) = next else { return Ok(writer.finish(generation, Position { epoch, counter })?) };
        piece =
            client.call("cluster.backup", &(next,)).map_err(|source| Failure::Call { node: node.clone(), source })?;
    }
}

/// The first chunk, from the first node that returns one. That node holds the remaining chunks.
fn begin(addresses: &[String], calling: &Calling) -> Result<(String, Client, BackupChunk), Failure> {
    let mut whys = Vec::new();
    for node in addresses {
        let client = Client::calling(node, calling);
        match client.call("cluster.backup", &()) {
            Ok(piece) => return Ok((node.clone(), client, piece)),
            // A node that is cut off from the others refuses, and another one may not.
            Err(CallError::Fault(fault)) => whys.push(format!("cannot fetch the state from {node}: {fault}")),
            Err(error) => whys.push(why(node, &error, calling)),
        }
    }
    Err(ClusterError::NoNode(whys).into())
}

fn verify(file: &Path) -> Result<String, BackupError> {
    let (head, state) = backup::read(file)?;
    let (keys, files, hash) = (state.keys(), state.files_list().len(), state.state_hash());
    Ok(format!("{}Backup intact: {keys} keys and {files} files; state hash {hash:016x}\n", about(file, &head)))
}

fn about(file: &Path, head: &Head) -> String {
    let Position { epoch, counter } = head.at;
    let time = head.time.to_zoned(TimeZone::system()).strftime("%Y-%m-%d %H:%M:%S");
    format!(
        "{}: state at revision {counter} (epoch {epoch}), taken {time}; cluster generation {}; {} bytes\n",
        file.display(),
        head.generation,
        head.bytes()
    )
}

pub(crate) const EXAMPLES: &str = "\
Examples:
  synod backup monday.backup
  synod backup --connect 10.0.0.1:7001 --user root monday.backup
  synod backup verify monday.backup

Exit codes: 0 success, 1 not a backup or corrupt, 3 cannot fetch the state.";

pub(crate) const RESTORE_EXAMPLES: &str = "\
Run it once for all nodes, then copy each directory to its node's machine. Each
run creates a distinct cluster; nodes of different clusters ignore each other.

Example, for a new cluster of three nodes:
  synod restore monday.backup --data new/1 new/2 new/3";
