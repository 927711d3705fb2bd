//! Notifies the service manager when the node is ready and when it stops: one datagram per message to the socket in
//! `NOTIFY_SOCKET`, as `sd_notify(3)` describes.

use std::env;
use std::ffi::OsStr;
use std::io;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::time::Duration;

use log::warn;

/// Sends a message such as `READY=1`, if a service manager waits for one.
pub(crate) fn send_state(message: &str) {
    let Some(name) = env::var_os("NOTIFY_SOCKET").filter(|name| !name.is_empty()) else { return };
    if let Err(error) = send(&name, message) {
        warn!("cannot send {message} to the service manager: {}: {error}", name.display());
    }
}

fn send(name: &OsStr, message: &str) -> io::Result<()> {
    let socket = UnixDatagram::unbound()?;
    // The manager may be busy; the node must not wait for it for ever.
    socket.set_write_timeout(Some(Duration::from_secs(1)))?;
    socket.send_to_addr(message.as_bytes(), &address(name)?).map(drop)
}

/// The address of a socket. A name that begins with `@` is in the abstract namespace, which only Linux has.
fn address(name: &OsStr) -> io::Result<SocketAddr> {
    #[cfg(target_os = "linux")]
    if let Some(name) = name.as_encoded_bytes().strip_prefix(b"@") {
        use std::os::linux::net::SocketAddrExt;
        return SocketAddr::from_abstract_name(name);
    }
    SocketAddr::from_pathname(name)
}
