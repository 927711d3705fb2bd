//! Sending without waiting for the client.

use std::io;
use std::net::TcpStream;
use std::os::fd::AsFd;
use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::Errno;
use rustix::net::{SendFlags, send};

/// How long a thread waits at a busy connection before it leaves the connection to the poller: a client that calls
/// again within this time costs one system call a read, and wakes one thread.
pub(super) const WARM: Duration = Duration::from_millis(10);
/// For how long a thread of the pool sends the rest of a reply to a client that takes it without a pause.
const LONGEST_SEND: Duration = Duration::from_millis(100);

/// Sends as many bytes as the socket takes without blocking, and returns their number.
#[doc(hidden)]
pub fn send_now(stream: &TcpStream, bytes: &[u8]) -> io::Result<usize> {
    loop {
        match send(stream, bytes, SendFlags::DONTWAIT | SendFlags::NOSIGNAL) {
            Err(Errno::INTR) => {}
            Err(Errno::AGAIN) => return Ok(0),
            sent => return Ok(sent?),
        }
    }
}

/// Sends until the client pauses for [`WARM`], and for at most [`LONGEST_SEND`]. Returns the number of bytes sent.
pub(super) fn send_without_pause(stream: &TcpStream, bytes: &[u8]) -> io::Result<usize> {
    let end = Instant::now() + LONGEST_SEND;
    let pause = Timespec::try_from(WARM).ok();
    let mut sent = 0;
    while sent < bytes.len() && Instant::now() < end {
        let count = send_now(stream, &bytes[sent..])?;
        sent += count;
        let mut look = [PollFd::from_borrowed_fd(stream.as_fd(), PollFlags::OUT)];
        if count == 0 && poll(&mut look, pause.as_ref()) == Ok(0) {
            break;
        }
    }
    Ok(sent)
}
