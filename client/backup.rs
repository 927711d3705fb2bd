//! `synod backup` and `synod restore`: the replicated state of a cluster as a file, and a new cluster from it.

use std::path::{Path, PathBuf};

use jiff::tz::TimeZone;
use log::error;
use synod::api::Piece;
use synod::protocol::service::reply::Position;
use synod::protocol::types::NodeId;
use synod::rpc::client::{CallError, Calling, Client};
use synod::store::backup::{self, BackupError, Head, Writer};

use crate::args::{BackupAction, BackupArgs, ConnectArgs, RestoreArgs};
use crate::cluster::ClusterError;
use crate::connection::{Connection, why};
use crate::output;
use crate::place;
use crate::recover::quoted;
use crate::shell::Status;

/// Why there is no backup, or no new cluster.
#[derive(Debug, thiserror::Error)]
enum Failure {
    #[error(transparent)]
    File(#[from] BackupError),
    #[error(transparent)]
    Cluster(#[from] ClusterError),
    #[error("{node} does not give its state: {source}; no backup was written")]
    Call { node: String, source: CallError },
    #[error("asking for a random number: {0}")]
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

/// Makes the directories, and says how to start their nodes.
pub(crate) fn restore(args: &RestoreArgs) -> Status {
    place::keep_private();
    let restore = || {
        let (generation, ids) = backup::restore(&args.file, &args.data, getrandom::u64().map_err(Failure::Random)?)?;
        let command = |(id, dir): (&NodeId, &PathBuf)| {
            let dir = quoted(dir);
            format!("  synod serve --id {id} --cluster cluster.toml --generation {generation} --data {dir}\n")
        };
        Ok(format!(
            "The directories of a new cluster are made; its generation is {generation}. Copy them to their machines, write \
             into cluster.toml where the nodes listen, and start all:\n{}A node that joins later needs --generation \
             {generation}, too. For nodes of the Debian package see 'synod help machines'.\n",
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

/// Writes the pieces of a node's state to a file as they come.
fn take(connection: &ConnectArgs, file: &Path) -> Result<Head, Failure> {
    let connection = Connection::find_or_local(connection)?;
    let mut writer = Writer::create(file)?;
    let (node, client, mut piece) = begin(connection.addresses()?.unwrap_or_default(), &connection.calling()?)?;
    loop {
        let Piece { epoch, counter, generation, rows, next } = piece;
        writer.add(&rows.0)?;
        let Some(next) = next else { return Ok(writer.finish(generation, Position { epoch, counter })?) };
        piece =
            client.call("cluster.backup", &(next,)).map_err(|source| Failure::Call { node: node.clone(), source })?;
    }
}

/// The first piece, of the first node that gives it. That node keeps the others.
fn begin(addresses: &[String], calling: &Calling) -> Result<(String, Client, Piece), Failure> {
    let mut whys = Vec::new();
    for node in addresses {
        let client = Client::calling(node, calling);
        match client.call("cluster.backup", &()) {
            Ok(piece) => return Ok((node.clone(), client, piece)),
            // A node that is cut off from the others refuses, and another one may not.
            Err(CallError::Fault(fault)) => whys.push(format!("{node} does not give its state: {fault}")),
            Err(error) => whys.push(why(node, &error, calling)),
        }
    }
    Err(ClusterError::NoNode(whys).into())
}

fn verify(file: &Path) -> Result<String, BackupError> {
    let (head, state) = backup::read(file)?;
    let (keys, files, hash) = (state.keys(), state.files_list().len(), state.state_hash());
    Ok(format!("{}It is whole: {keys} keys and {files} files; state hash {hash:016x}\n", about(file, &head)))
}

fn about(file: &Path, head: &Head) -> String {
    let Position { epoch, counter } = head.at;
    let time = head.time.to_zoned(TimeZone::system()).strftime("%Y-%m-%d %H:%M:%S");
    format!(
        "{}: the state after the entry with epoch {epoch} and counter {counter}, of {time}; cluster generation {}; {} bytes\n",
        file.display(),
        head.generation,
        head.bytes()
    )
}
