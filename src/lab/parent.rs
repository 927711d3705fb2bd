//! The connection from a lab node to its parent process: a shell, or `synod up`.
//!
//! Only the parent can kill and start nodes, while other shells and web pages can reach only the nodes. So a node
//! forwards their requests to the parent. The two ends share an unnamed socket, which no other process can open. Each
//! request and response is one line of JSON.

use std::io::{self, BufRead, BufReader, Write};
use std::os::unix::net::UnixStream;

use parking_lot::Mutex;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use synod_protocol::types::NodeId;

/// A node's request to its parent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Request {
    /// Any node of the lab.
    pub node: NodeId,
    /// Whether to start that node, or to kill it.
    pub up: bool,
}

/// The node's end of the connection.
#[derive(Debug)]
pub struct Parent(Mutex<BufReader<UnixStream>>);

impl Parent {
    /// Wraps a socket that is connected to the parent process, which runs [`serve`] at the other end.
    #[must_use]
    pub fn new(socket: UnixStream) -> Self {
        Self(Mutex::new(BufReader::new(socket)))
    }

    /// Sends a request, and waits for the parent's result. The outer error means that the parent has exited.
    pub fn ask(&self, request: Request) -> io::Result<Result<(), String>> {
        let mut socket = self.0.lock();
        write(socket.get_ref(), &request)?;
        read(&mut socket)
    }
}

/// The parent's end of the connection: serves the requests of one node until that node exits.
pub fn serve(socket: UnixStream, perform: impl Fn(Request) -> Result<(), String>) {
    let mut socket = BufReader::new(socket);
    while read(&mut socket).and_then(|request| write(socket.get_ref(), &perform(request))).is_ok() {}
}

fn write(mut socket: &UnixStream, message: &impl Serialize) -> io::Result<()> {
    writeln!(socket, "{}", serde_json::to_string(message)?)
}

fn read<T: DeserializeOwned>(socket: &mut BufReader<UnixStream>) -> io::Result<T> {
    let mut line = String::new();
    socket.read_line(&mut line)?;
    Ok(serde_json::from_str(&line)?)
}
