//! A TLS session of a server or a client, without its socket.
//!
//! One thread may send while another waits for input: the session is locked only to encrypt or decrypt in memory.

use std::collections::VecDeque;
use std::io::{self, BufRead, ErrorKind, Read, Write};
use std::sync::Arc;

use parking_lot::Mutex;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{ClientConfig, ClientConnection, Connection, ServerConfig, ServerConnection};

/// The most plaintext in a record.
const RECORD_BYTES: usize = 16 << 10;
/// The maximum number of bytes that a TLS record adds to its plaintext.
const RECORD_OVERHEAD: usize = 29;
/// The smallest buffer for a read of the socket.
const MIN_READ_BYTES: usize = 2 << 10;

/// A TLS session. The caller must send the encrypted records in the order in which the session produced them.
#[derive(Debug)]
pub struct Session(Mutex<State>);

#[derive(Debug)]
struct State {
    connection: Connection,
    /// Decrypted, and not yet read.
    plaintext: VecDeque<u8>,
    /// Whether no more input will be decrypted.
    has_ended: bool,
}

impl Session {
    fn new(mut connection: Connection) -> Self {
        connection.set_buffer_limit(None);
        Self(Mutex::new(State { connection, plaintext: VecDeque::new(), has_ended: false }))
    }

    /// A server's session, before its handshake.
    pub(super) fn accept(config: Arc<ServerConfig>) -> io::Result<Self> {
        Ok(Self::new(ServerConnection::new(config).map_err(io::Error::other)?.into()))
    }

    /// Makes a client's handshake with `HOST:PORT` on a blocking socket.
    ///
    /// # Errors
    /// The socket or the handshake fails.
    pub fn connect(config: &Arc<ClientConfig>, address: &str, mut socket: impl Read + Write) -> io::Result<Self> {
        let host = address.rsplit_once(':').map_or(address, |(host, _)| host).trim_matches(['[', ']']);
        let name = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
        let mut connection = ClientConnection::new(Arc::clone(config), name).map_err(io::Error::other)?;
        while connection.is_handshaking() {
            connection.complete_io(&mut socket)?;
        }
        Ok(Self::new(connection.into()))
    }

    pub(super) fn is_handshaking(&self) -> bool {
        self.0.lock().connection.is_handshaking()
    }

    pub(super) fn peer_certificate(&self) -> Option<CertificateDer<'static>> {
        self.0.lock().connection.peer_certificates()?.first().cloned()
    }

    /// Encrypts `plaintext` into TLS records, after any pending records of the session itself.
    pub fn encrypt(&self, plaintext: &[u8]) -> Vec<u8> {
        let connection = &mut self.0.lock().connection;
        let mut chunks = plaintext.chunks(RECORD_BYTES);
        let mut records = Vec::with_capacity(plaintext.len() + RECORD_OVERHEAD * chunks.len());
        // Both writes go to unbounded buffers, so they cannot fail.
        loop {
            while connection.wants_write() {
                _ = connection.write_tls(&mut records);
            }
            let Some(chunk) = chunks.next() else { return records };
            _ = connection.writer().write_all(chunk);
        }
    }

    /// Returns the final TLS records to send: a `close_notify`, or an alert if the session has failed.
    pub(super) fn close(&self) -> Vec<u8> {
        if !self.is_handshaking() {
            self.0.lock().connection.send_close_notify();
        }
        self.encrypt(&[])
    }

    /// Whether [`Self::read`] would return without reading the socket.
    pub(super) fn is_readable(&self) -> bool {
        let state = self.0.lock();
        state.has_ended || !state.plaintext.is_empty()
    }

    /// Reads at least one byte of plaintext, or none at the end. A missing `close_notify` is no error, because HTTP detects
    /// a truncated message by its length.
    ///
    /// # Errors
    /// The input is invalid, or `socket` fails. After [`ErrorKind::WouldBlock`] the call can be repeated.
    pub fn read(&self, mut socket: impl FnMut(&mut [u8]) -> io::Result<usize>, buffer: &mut [u8]) -> io::Result<usize> {
        while !self.is_readable() {
            self.receive(&mut socket, buffer)?;
        }
        let plaintext = &mut self.0.lock().plaintext;
        let count = plaintext.read(buffer)?;
        if plaintext.is_empty() {
            // An idle connection keeps no buffer.
            *plaintext = VecDeque::new();
        }
        Ok(count)
    }

    /// Reads the socket once, and decrypts what has arrived. It may overwrite `scratch`.
    pub(super) fn receive(
        &self,
        socket: impl FnOnce(&mut [u8]) -> io::Result<usize>,
        scratch: &mut [u8],
    ) -> io::Result<()> {
        let records = if scratch.len() < MIN_READ_BYTES { &mut [0; MIN_READ_BYTES] } else { scratch };
        let count = socket(records)?;
        let mut state = self.0.lock();
        let result = state.decrypt(&records[..count]);
        state.has_ended |= count == 0 || result.is_err();
        result
    }
}

impl State {
    fn decrypt(&mut self, mut records: &[u8]) -> io::Result<()> {
        while !records.is_empty() && !self.has_ended {
            self.connection.read_tls(&mut records)?;
            let state =
                self.connection.process_new_packets().map_err(|error| io::Error::new(ErrorKind::InvalidData, error))?;
            let mut reader = self.connection.reader();
            while let Ok(chunk @ [_, ..]) = reader.fill_buf() {
                let count = self.plaintext.write(chunk)?;
                reader.consume(count);
            }
            self.has_ended = state.peer_has_closed();
        }
        Ok(())
    }
}
