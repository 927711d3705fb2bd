//! A node's Unix socket, for programs on the same machine.
//!
//! The file mode is the credential: any client that can open the socket is an administrator. By default only the
//! account that runs the node can open it. That account could read the node's state and secrets anyway.

use std::fs::{self, Metadata, Permissions};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{FileTypeExt as _, MetadataExt as _, PermissionsExt as _};
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};

use crate::node::NodeError;

/// A listening Unix socket. Dropping it removes its file.
#[derive(Debug)]
pub struct LocalSocket {
    listener: UnixListener,
    file: SocketFile,
}

/// Identifies a file by its device, inode and modification time. The time is included because inode numbers are reused.
type Identity = (u64, u64, i64, i64);

/// The file of a Unix socket.
#[derive(Debug)]
pub(super) struct SocketFile {
    path: PathBuf,
    identity: Identity,
}

impl LocalSocket {
    /// Listens on a Unix socket whose file has this mode. Replaces a stale socket file.
    ///
    /// # Errors
    /// Another process listens there, the path is not a socket, or a system call fails.
    pub fn bind(path: &Path, mode: u32) -> Result<Self, NodeError> {
        let refused = |error: io::Error| {
            let path = path.display();
            NodeError::Settings(format!(
                "cannot listen on {path}: {error}; choose another path with --listen unix:PATH"
            ))
        };
        remove_stale(path)?;
        let listener = UnixListener::bind(path).map_err(refused)?;
        let file = SocketFile { path: path.to_owned(), identity: identity(&fs::metadata(path).map_err(refused)?) };
        fs::set_permissions(path, Permissions::from_mode(mode)).map_err(refused)?;
        // The socket file had the default mode until now, so an unauthorised client may have connected. Drop all
        // pending connections.
        listener.set_nonblocking(true).map_err(refused)?;
        while listener.accept().is_ok() {}
        Ok(Self { listener, file })
    }

    /// The listener, and its file, which must live as long as the node listens.
    pub(super) fn into_parts(self) -> (UnixListener, SocketFile) {
        (self.listener, self.file)
    }
}

/// Removes the file of a socket on which no process listens any more.
fn remove_stale(path: &Path) -> Result<(), NodeError> {
    let refused = |why: String| Err(NodeError::Settings(format!("{} {why}", path.display())));
    match fs::symlink_metadata(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
        Ok(found) if !found.file_type().is_socket() => {
            return refused("exists and is not a socket; choose another path with --listen unix:PATH".to_owned());
        }
        // `bind` reports any other problem with the path.
        _ => {}
    }
    match UnixStream::connect(path) {
        Ok(_) => refused("is in use by another process; choose another path with --listen unix:PATH".to_owned()),
        Err(error) if error.kind() == ErrorKind::ConnectionRefused => {
            fs::remove_file(path).or_else(|error| refused(format!("is a stale socket that cannot be removed: {error}")))
        }
        Err(error) => refused(format!("exists, but connecting to it failed: {error}")),
    }
}

fn identity(file: &Metadata) -> Identity {
    (file.dev(), file.ino(), file.mtime(), file.mtime_nsec())
}

impl Drop for SocketFile {
    fn drop(&mut self) {
        // Remove the file only if it is still this node's socket. Another process may have replaced it.
        if fs::symlink_metadata(&self.path).is_ok_and(|file| identity(&file) == self.identity)
            && let Err(error) = fs::remove_file(&self.path)
        {
            log::warn!("cannot remove {}: {error}", self.path.display());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_stale_socket_file_is_replaced() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("socket");
        let why = |path: &Path| LocalSocket::bind(path, 0o600).unwrap_err().to_string();
        let first = LocalSocket::bind(&path, 0o640).unwrap();
        assert_eq!(fs::metadata(&path).unwrap().mode() & 0o777, 0o640);
        assert!(why(&path).contains("in use by another process"));
        // A killed process leaves its socket file behind.
        let (listener, file) = first.into_parts();
        drop(listener);
        std::mem::forget(file);
        assert!(path.exists());
        drop(LocalSocket::bind(&path, 0o600).unwrap());
        assert!(!path.exists());
        fs::write(&path, "text").unwrap();
        assert!(why(&path).contains("is not a socket"));
        assert_eq!(fs::read(&path).unwrap(), b"text");
        assert!(why(&dir.path().join("x".repeat(200))).contains("cannot listen on"));
    }
}
