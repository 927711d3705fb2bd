//! A listening socket that can refuse connections for a while, for proxies and for the bridges between namespaces.

use std::io;
use std::net::{Shutdown, TcpStream};
use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, Thread};
use std::time::Duration;

use socket2::Socket;

const BACKLOG: i32 = 128;
const RETRY: Duration = Duration::from_millis(100);

/// Accepts connections until it is dropped.
pub(crate) struct Listener {
    socket: Arc<Socket>,
    is_closed: Arc<AtomicBool>,
    is_refusing: AtomicBool,
    accepting: Thread,
}

impl Listener {
    /// `serve` receives each connection on the accepting thread.
    pub(crate) fn start(socket: OwnedFd, serve: impl Fn(OwnedFd) + Send + 'static) -> io::Result<Self> {
        let (socket, is_closed) = (Arc::new(Socket::from(socket)), Arc::new(AtomicBool::new(false)));
        let (listening, must_stop) = (socket.clone(), is_closed.clone());
        let accepting = thread::Builder::new().spawn(move || {
            while !must_stop.load(Ordering::SeqCst) {
                listening.accept().map_or_else(|_| thread::park_timeout(RETRY), |(caller, _)| serve(caller.into()));
            }
        })?;
        Ok(Self { socket, is_closed, is_refusing: false.into(), accepting: accepting.thread().clone() })
    }

    /// Sets whether new connections are refused, as if a server had exited. Open connections stay open, and systems other
    /// than Linux go on accepting, so the calls on those connections must be dropped too.
    pub(crate) fn set_refusing(&self, is_refusing: bool) {
        // After a second shutdown, Linux would hand out every later connection with its read half closed.
        if self.is_refusing.swap(is_refusing, Ordering::SeqCst) != is_refusing {
            _ = if is_refusing { self.socket.shutdown(Shutdown::Read) } else { self.socket.listen(BACKLOG) };
        }
        self.accepting.unpark();
    }
}

impl Drop for Listener {
    fn drop(&mut self) {
        self.is_closed.store(true, Ordering::SeqCst);
        // Frees the port even if a process that is just starting has inherited the socket.
        self.set_refusing(true);
        // Only on Linux does that wake a thread in `accept`.
        let address = self.socket.local_addr().ok().and_then(|it| it.as_socket());
        _ = address.filter(|_| !cfg!(target_os = "linux")).map(|address| TcpStream::connect_timeout(&address, RETRY));
    }
}
