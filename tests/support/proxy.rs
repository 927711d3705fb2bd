//! An HTTP proxy in front of one node.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use rustls::{ServerConfig, ServerConnection, StreamOwned};

/// The first byte that a TLS client sends.
const TLS_HANDSHAKE: u8 = 0x16;

/// Sends the request to the node and returns its response; `None` if the node is down.
pub(crate) type Forward<'a> = &'a mut dyn FnMut() -> Option<String>;

/// Accepts connections until it is dropped.
pub(crate) struct Proxy {
    pub(crate) address: String,
    is_closed: Arc<AtomicBool>,
}

impl Proxy {
    /// `respond` returns the response to each request, or `None` to close the connection.
    pub(crate) fn start(
        node: String,
        respond: impl Fn(&str, Forward<'_>) -> Option<String> + Send + Sync + 'static,
    ) -> Self {
        Self::on(TcpListener::bind("127.0.0.1:0").unwrap(), None, node, respond)
    }

    /// Like [`Self::start`], on a given listener. With `tls` it also accepts TLS, and forwards plain HTTP.
    pub(crate) fn on(
        listener: TcpListener,
        tls: Option<Arc<ServerConfig>>,
        node: String,
        respond: impl Fn(&str, Forward<'_>) -> Option<String> + Send + Sync + 'static,
    ) -> Self {
        let proxy = Self { address: listener.local_addr().unwrap().to_string(), is_closed: Arc::default() };
        let (is_closed, respond) = (proxy.is_closed.clone(), Arc::new(respond));
        thread::spawn(move || {
            for caller in listener.incoming().flatten().take_while(|_| !is_closed.load(Ordering::Relaxed)) {
                let (tls, node, respond) = (tls.clone(), node.clone(), respond.clone());
                thread::spawn(move || accept(caller, tls, &node, &*respond));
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

fn accept(
    mut caller: TcpStream,
    tls: Option<Arc<ServerConfig>>,
    node: &str,
    respond: &impl Fn(&str, Forward<'_>) -> Option<String>,
) -> Option<()> {
    let mut first = [0];
    let Some(tls) = tls.filter(|_| caller.peek(&mut first).is_ok() && first == [TLS_HANDSHAKE]) else {
        return serve(caller, node, respond);
    };
    let mut connection = ServerConnection::new(tls).unwrap();
    connection.complete_io(&mut caller).ok()?;
    serve(StreamOwned::new(connection, caller), node, respond)
}

fn serve(caller: impl Read + Write, node: &str, respond: &impl Fn(&str, Forward<'_>) -> Option<String>) -> Option<()> {
    let node = TcpStream::connect(node).ok()?;
    let (mut requests, mut responses) = (BufReader::new(caller), BufReader::new(&node));
    loop {
        let request = read_message(&mut requests)?;
        let mut forward = || {
            (&node).write_all(request.as_bytes()).ok()?;
            read_message(&mut responses)
        };
        requests.get_mut().write_all(respond(&request, &mut forward)?.as_bytes()).ok()?;
    }
}

/// Reads a request or response with a `Content-Length`.
fn read_message(stream: &mut impl BufRead) -> Option<String> {
    let mut message = String::new();
    while !message.ends_with("\r\n\r\n") {
        stream.read_line(&mut message).ok().filter(|&count| count > 0)?;
    }
    let length = header(&message, "Content-Length")?.parse().ok()?;
    let count = stream.take(length).read_to_string(&mut message).ok()?;
    (count as u64 == length).then_some(message)
}

/// The value of a header of a request or response.
pub(crate) fn header<'a>(message: &'a str, name: &str) -> Option<&'a str> {
    let mut headers = message.lines().skip(1).map_while(|line| line.split_once(": "));
    headers.find(|(found, _)| found.eq_ignore_ascii_case(name)).map(|(_, value)| value)
}
