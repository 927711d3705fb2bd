//! An HTTP proxy in front of one node.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

/// Sends the request to the node and returns its response; `None` if the node is down.
pub(super) type Forward<'a> = &'a mut dyn FnMut() -> Option<String>;

/// Accepts connections until it is dropped.
pub(super) struct Proxy {
    pub(super) address: String,
    is_closed: Arc<AtomicBool>,
}

impl Proxy {
    /// `respond` returns the response to each request, or `None` to close the connection.
    pub(super) fn start(
        node: String,
        respond: impl Fn(&str, Forward<'_>) -> Option<String> + Send + Sync + 'static,
    ) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let proxy = Self { address: listener.local_addr().unwrap().to_string(), is_closed: Arc::default() };
        let (is_closed, respond) = (proxy.is_closed.clone(), Arc::new(respond));
        thread::spawn(move || {
            for caller in listener.incoming().flatten().take_while(|_| !is_closed.load(Ordering::Relaxed)) {
                let (node, respond) = (node.clone(), respond.clone());
                thread::spawn(move || serve(&caller, &node, &*respond));
            }
        });
        proxy
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        self.is_closed.store(true, Ordering::Relaxed);
        // Wakes the accepting thread.
        _ = TcpStream::connect(&self.address);
    }
}

fn serve(mut caller: &TcpStream, node: &str, respond: &impl Fn(&str, Forward<'_>) -> Option<String>) -> Option<()> {
    let node = TcpStream::connect(node).ok()?;
    let (mut requests, mut responses) = (BufReader::new(caller), BufReader::new(&node));
    loop {
        let request = read_message(&mut requests)?;
        let mut forward = || {
            (&node).write_all(request.as_bytes()).ok()?;
            read_message(&mut responses)
        };
        caller.write_all(respond(&request, &mut forward)?.as_bytes()).ok()?;
    }
}

/// Reads a request or response with a `Content-Length`.
fn read_message(stream: &mut impl BufRead) -> Option<String> {
    let mut message = String::new();
    while !message.ends_with("\r\n\r\n") {
        stream.read_line(&mut message).ok().filter(|&count| count > 0)?;
    }
    let length = message.lines().find_map(|line| line.strip_prefix("Content-Length: ")?.parse().ok())?;
    let count = stream.take(length).read_to_string(&mut message).ok()?;
    (count as u64 == length).then_some(message)
}
