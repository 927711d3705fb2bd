//! I/O on non-blocking sockets, with optional timeouts.
//!
//! The driver writes to the sockets of clients and peers itself, and must never block. `MSG_DONTWAIT` does not ensure
//! that: XNU ignores the flag when it sends on a blocking socket with a full buffer. So these sockets are non-blocking
//! on every platform, and a thread that wants to wait for one polls it.

use std::io::{self, ErrorKind, Read, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::retry_on_intr;

/// How long a thread waits for the next request on a busy connection before parking the connection. A request within
/// this time wakes the thread directly instead of going through the poller.
pub(super) const INLINE_WAIT: Duration = Duration::from_millis(10);
/// How long a pool thread sends a deferred reply before it leaves the rest to the connection, even if the client keeps
/// reading.
const LONGEST_SEND: Duration = Duration::from_millis(100);

/// Prepares a connected socket for the other functions of this module.
///
/// # Errors
/// The system refuses an option. XNU does so if the peer has already reset the connection.
pub fn configure(stream: &TcpStream) -> io::Result<()> {
    // Suppress SIGPIPE, because a program that embeds this library might not ignore the signal. On other platforms
    // `std` sends with `MSG_NOSIGNAL`.
    #[cfg(target_vendor = "apple")]
    rustix::net::sockopt::set_socket_nosigpipe(stream, true)?;
    // Set non-blocking mode explicitly: an accepted socket inherits it from the listener on macOS, but not on Linux.
    stream.set_nonblocking(true)
}

/// Sends as many bytes as fit into the socket's buffer, and returns their number.
///
/// # Errors
/// The connection is broken.
pub fn send_now(mut stream: &TcpStream, bytes: &[u8]) -> io::Result<usize> {
    match stream.write(bytes) {
        Err(error) if error.kind() == ErrorKind::WouldBlock => Ok(0),
        sent => sent,
    }
}

/// Like [`send_now`], but waits up to `timeout` if the buffer is full. Returns 0 if it stays full.
///
/// # Errors
/// The connection is broken.
pub fn send_within(stream: &TcpStream, bytes: &[u8], timeout: Duration) -> io::Result<usize> {
    let mut deadline = None;
    loop {
        let sent = send_now(stream, bytes)?;
        if sent > 0 || bytes.is_empty() {
            return Ok(sent);
        }
        let now = Instant::now();
        let left = deadline.get_or_insert(now + timeout).saturating_duration_since(now);
        if left.is_zero() || !is_ready(stream, PollFlags::OUT, left)? {
            return Ok(0);
        }
    }
}

/// Sends until the client pauses for [`INLINE_WAIT`], and for at most [`LONGEST_SEND`]. Returns the number of bytes sent.
pub(super) fn send_without_pause(stream: &TcpStream, bytes: &[u8]) -> io::Result<usize> {
    let end = Instant::now() + LONGEST_SEND;
    let mut sent = 0;
    while sent < bytes.len() && Instant::now() < end {
        match send_within(stream, &bytes[sent..], INLINE_WAIT)? {
            0 => break,
            count => sent += count,
        }
    }
    Ok(sent)
}

/// Waits up to `timeout` for bytes, and reads them. It polls first, because callers expect an empty socket.
///
/// # Errors
/// [`ErrorKind::WouldBlock`] if nothing has arrived; any other error means that the connection is broken.
pub fn receive_within(mut stream: &TcpStream, buffer: &mut [u8], timeout: Duration) -> io::Result<usize> {
    if is_ready(stream, PollFlags::IN, timeout)? { stream.read(buffer) } else { Err(ErrorKind::WouldBlock.into()) }
}

/// Whether a read would return at once: with bytes, the end of the stream, or an error.
pub(super) fn is_readable(stream: &TcpStream) -> bool {
    is_ready(stream, PollFlags::IN, Duration::ZERO).unwrap_or(false)
}

fn is_ready(stream: &TcpStream, events: PollFlags, timeout: Duration) -> io::Result<bool> {
    let timeout = Timespec::try_from(timeout).ok();
    Ok(retry_on_intr(|| poll(&mut [PollFd::new(stream, events)], timeout.as_ref()))? > 0)
}

#[cfg(test)]
mod tests {
    use std::net::{Shutdown, TcpListener};
    use std::thread;

    use rustix::fs::{OFlags, fcntl_getfl};

    use super::super::Listener;
    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(60);

    /// The server's end and the client's end of a connection.
    fn socket_pair() -> (TcpStream, TcpStream) {
        let listener = Listener::from(TcpListener::bind("127.0.0.1:0").unwrap());
        let client = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let (server, _) = listener.accept().unwrap();
        listener.configure(&server).unwrap();
        assert!(fcntl_getfl(&server).unwrap().contains(OFlags::NONBLOCK));
        (server, client)
    }

    #[test]
    fn a_send_to_a_full_socket_returns_and_resumes_when_the_peer_reads() {
        let (server, mut client) = socket_pair();
        let chunk = vec![7; 1 << 20];
        let mut total = 0;
        while let sent @ 1.. = send_now(&server, &chunk).unwrap() {
            total += sent;
        }
        while let sent @ 1.. = send_within(&server, &chunk, INLINE_WAIT).unwrap() {
            total += sent;
        }
        let reader = thread::spawn(move || io::copy(&mut client, &mut io::sink()).unwrap());
        let sent = send_within(&server, &chunk, TIMEOUT).unwrap();
        assert!(sent > 0);
        server.shutdown(Shutdown::Write).unwrap();
        assert_eq!(reader.join().unwrap(), (total + sent) as u64);
    }

    #[test]
    fn receive_reports_timeout_data_and_end_of_stream() {
        let (server, mut client) = socket_pair();
        let mut buffer = [0; 8];
        assert!(!is_readable(&server));
        assert_eq!(receive_within(&server, &mut buffer, INLINE_WAIT).unwrap_err().kind(), ErrorKind::WouldBlock);
        client.write_all(b"x").unwrap();
        assert_eq!(receive_within(&server, &mut buffer, TIMEOUT).unwrap(), 1);
        drop(client);
        assert_eq!(receive_within(&server, &mut buffer, TIMEOUT).unwrap(), 0);
        assert!(is_readable(&server));
    }
}
