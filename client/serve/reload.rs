//! `synod reload`, and the socket on which a node receives reload requests. Unlike SIGHUP, this command reports the
//! result.
//!
//! The request is one byte. The response is the [`FileResults`] in JSON.

use std::io::{Read as _, Write as _};
use std::os::unix::fs::FileTypeExt;
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};

use log::{debug, error};

use crate::output;
use crate::status::Status;

const TIMEOUT: Duration = Duration::from_secs(30);
/// How long the node's main loop waits for a request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// A success or error message for each file.
pub(super) type FileResults = Vec<Result<String, String>>;

/// The node to reload.
#[derive(Clone, Debug, PartialEq, Eq, clap::Args)]
pub(crate) struct ReloadArgs {
    /// The node's --reload-socket.
    #[arg(value_name = "SOCKET")]
    socket: PathBuf,
}

pub(crate) fn run(args: &ReloadArgs) -> Status {
    let stream = match UnixStream::connect(&args.socket) {
        Ok(stream) => stream,
        Err(error) => {
            error!("cannot connect to {}: {error}; name the --reload-socket of a running node", args.socket.display());
            return Status::Unavailable;
        }
    };
    let exchange = || -> io::Result<FileResults> {
        stream.set_read_timeout(Some(TIMEOUT))?;
        (&stream).write_all(b"\n")?;
        Ok(serde_json::from_reader(&stream)?)
    };
    match exchange() {
        Ok(outcome) => {
            let loaded: String = outcome.iter().flatten().map(|line| format!("{line}\n")).collect();
            let status = output::print(&loaded, "; the node has reloaded");
            outcome.iter().filter_map(|file| file.as_ref().err()).for_each(|error| error!("{error}"));
            if outcome.iter().all(Result::is_ok) { status } else { Status::Refused }
        }
        Err(error) => {
            error!("no response: {error}; the node's log shows whether it has reloaded");
            Status::Unknown
        }
    }
}

/// The node's end of the socket. The umask restricts it to the node's user.
pub(super) struct ReloadSocket {
    listener: UnixListener,
    path: PathBuf,
}

impl ReloadSocket {
    /// Replaces a socket on which no process listens.
    pub(super) fn bind(path: &Path) -> Result<Self, String> {
        let bind = || {
            let is_socket = fs::symlink_metadata(path).is_ok_and(|file| file.file_type().is_socket());
            if is_socket
                && UnixStream::connect(path).is_err_and(|error| error.kind() == io::ErrorKind::ConnectionRefused)
            {
                fs::remove_file(path)?;
            }
            let listener = UnixListener::bind(path)?;
            listener.set_nonblocking(true).map(|()| Self { listener, path: path.to_owned() })
        };
        bind().map_err(|error| format!("cannot listen on {}: {error}; choose another --reload-socket", path.display()))
    }

    /// Responds to a waiting request, if there is one.
    pub(super) fn poll(&self, reload: impl FnOnce() -> FileResults) {
        let Ok((mut stream, _)) = self.listener.accept() else { return };
        let respond = || {
            stream.set_nonblocking(false)?;
            stream.set_read_timeout(Some(REQUEST_TIMEOUT))?;
            stream.read_exact(&mut [0])?;
            stream.write_all(&serde_json::to_vec(&reload())?)
        };
        respond().unwrap_or_else(|error| debug!("a request to reload failed: {error}"));
    }
}

impl Drop for ReloadSocket {
    fn drop(&mut self) {
        _ = fs::remove_file(&self.path);
    }
}

pub(crate) const EXAMPLES: &str = "\
If a file is invalid, the node keeps its old content, and the exit code is 1. --tls-ca and --cluster-secret are read only
at startup.

Examples:
  synod reload /run/synod/reload.sock";
