//! The connection table: open connections, connection limits and the shutdown signal.

use std::collections::HashMap;
use std::io;
use std::net::{IpAddr, Shutdown};
use std::sync::Arc;

use super::shutdown::ShutdownSignal;
use crate::sync::{Condvar, Instant, Mutex, TcpStream};

/// The most slots reserved for other nodes of the cluster.
const MAX_RESERVED: usize = 64;
/// The table has one reserved slot and one closing slot for every this many general slots.
const RESERVED_SHARE: usize = 16;
/// The minimum and maximum number of closing slots. A closing slot keeps a connection open beyond the connection limit
/// until the client has read its last reply, such as a 503. If no closing slot is free, the server closes the
/// connection immediately.
const MIN_CLOSING: usize = 8;
const MAX_CLOSING: usize = 64;

/// How many connections a server may have beyond its limit.
pub(super) fn extra_slots(max_served: usize) -> usize {
    reserved_slots(max_served) + closing_slots(max_served)
}

fn reserved_slots(max_served: usize) -> usize {
    MAX_RESERVED.min(max_served / RESERVED_SHARE)
}

fn closing_slots(max_served: usize) -> usize {
    (max_served / RESERVED_SHARE).clamp(MIN_CLOSING, MAX_CLOSING)
}

/// All connections of a server.
///
/// Invariant: a connection is in the table exactly as long as its [`ConnectionSlot`] exists.
pub(super) struct ConnectionTable {
    max_served: usize,
    state: Mutex<State>,
    /// Notified when a connection ends.
    freed: Condvar,
    shutdown_signal: ShutdownSignal,
}

#[derive(Default)]
struct State {
    next_id: u64,
    served: usize,
    /// The number of connections in closing slots.
    closing: usize,
    entries: HashMap<u64, Entry>,
    /// The number of connections from each IP address. Loopback addresses are not counted, because many clients share
    /// them.
    addresses: HashMap<IpAddr, usize>,
}

struct Entry {
    /// The socket, shared with the connection through an `Arc`. Duplicating the socket instead would cost a second file
    /// descriptor.
    stream: Arc<TcpStream>,
    kind: SlotKind,
    address: Option<IpAddr>,
}

/// The kind of slot that a connection takes in the table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SlotKind {
    /// Open to any client.
    General,
    /// Reserved for the other nodes of the cluster.
    Reserved,
    /// The connection stays only until the client has read its last reply, such as a refusal.
    Closing,
}

/// The limit that refused a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Full {
    /// All slots of this kind are taken.
    Table,
    /// The client's IP address has reached the per-address connection limit.
    Address(IpAddr),
}

impl ConnectionTable {
    pub(super) fn new(max_served: usize) -> io::Result<Self> {
        Ok(Self { max_served, state: Mutex::default(), freed: Condvar::new(), shutdown_signal: ShutdownSignal::new()? })
    }

    /// Adds a connection from `address`, if there is a free slot of this kind.
    pub(super) fn admit(
        self: &Arc<Self>,
        stream: &Arc<TcpStream>,
        address: IpAddr,
        kind: SlotKind,
    ) -> Result<ConnectionSlot, Full> {
        let address = counted_address(address);
        let mut state = self.state.lock();
        let has = address.map_or(0, |address| state.addresses.get(&address).copied().unwrap_or(0));
        match (kind, address) {
            // One address may use at most three quarters of the slots, so that other addresses can still connect.
            (SlotKind::General, Some(address)) if has >= (self.max_served - self.max_served / 4).max(1) => {
                return Err(Full::Address(address));
            }
            (SlotKind::General, _) if state.served >= self.max_served => return Err(Full::Table),
            (SlotKind::Reserved, _) if state.served >= self.max_served + reserved_slots(self.max_served) => {
                return Err(Full::Table);
            }
            (SlotKind::Closing, _) if state.closing >= closing_slots(self.max_served) => return Err(Full::Table),
            (SlotKind::General | SlotKind::Reserved, _) => state.served += 1,
            (SlotKind::Closing, _) => state.closing += 1,
        }
        if let Some(address) = address {
            *state.addresses.entry(address).or_default() += 1;
        }
        let id = state.next_id;
        state.next_id += 1;
        state.entries.insert(id, Entry { stream: Arc::clone(stream), kind, address });
        Ok(ConnectionSlot { connections: Arc::clone(self), id, kind })
    }

    /// Waits until a closing slot becomes free. Returns `false` if the deadline `end` passes first, or if a slot was
    /// already free and there was no need to wait.
    pub(super) fn wait_for_closing_slot(&self, end: Instant) -> bool {
        let (mut state, most) = (self.state.lock(), closing_slots(self.max_served));
        let is_full = state.closing >= most;
        while state.closing >= most {
            if self.freed.wait_until(&mut state, end).timed_out() {
                return false;
            }
        }
        is_full
    }

    pub(super) fn served(&self) -> usize {
        self.state.lock().served
    }

    pub(super) fn is_empty(&self) -> bool {
        self.state.lock().entries.is_empty()
    }

    /// The signal that ends all connections.
    pub(super) fn shutdown_signal(&self) -> &ShutdownSignal {
        &self.shutdown_signal
    }

    /// Shuts down the sockets of all connections, also of those with a call in flight.
    pub(super) fn shut_all(&self) {
        for entry in self.state.lock().entries.values() {
            // This fails if the client has already closed the connection.
            let _ = entry.stream.shutdown(Shutdown::Both);
        }
    }

    /// Waits until all connections have ended. Returns `false` if some are still open at `end`.
    pub(super) fn wait_until_empty(&self, end: Instant) -> bool {
        let mut state = self.state.lock();
        while !state.entries.is_empty() {
            if self.freed.wait_until(&mut state, end).timed_out() {
                return state.entries.is_empty();
            }
        }
        true
    }
}

/// The key of the per-address limit; `None` for loopback, which many clients share.
pub(super) fn counted_address(address: IpAddr) -> Option<IpAddr> {
    let address = address.to_canonical();
    (!address.is_loopback()).then_some(address)
}

/// The entry of one connection in the table. Dropping it removes the entry.
pub(super) struct ConnectionSlot {
    connections: Arc<ConnectionTable>,
    id: u64,
    kind: SlotKind,
}

impl ConnectionSlot {
    /// The connection's sequence number, counted from the start of the server.
    pub(super) fn id(&self) -> u64 {
        self.id
    }

    pub(super) fn kind(&self) -> SlotKind {
        self.kind
    }

    /// Moves the connection to a closing slot, because its next reply is the last. Returns `false` if none is free.
    pub(super) fn release_slot(&mut self) -> bool {
        let mut state = self.connections.state.lock();
        if self.kind == SlotKind::Closing || state.closing >= closing_slots(self.connections.max_served) {
            return false;
        }
        state.served -= 1;
        state.closing += 1;
        state.entries.get_mut(&self.id).into_iter().for_each(|entry| entry.kind = SlotKind::Closing);
        self.kind = SlotKind::Closing;
        true
    }

    /// The signal that ends the connection.
    pub(super) fn shutdown_signal(&self) -> &ShutdownSignal {
        &self.connections.shutdown_signal
    }
}

impl Drop for ConnectionSlot {
    fn drop(&mut self) {
        let mut state = self.connections.state.lock();
        if let Some(entry) = state.entries.remove(&self.id) {
            match entry.kind {
                SlotKind::General | SlotKind::Reserved => state.served -= 1,
                SlotKind::Closing => state.closing -= 1,
            }
            if let Some(address) = entry.address
                && let Some(count) = state.addresses.get_mut(&address)
            {
                *count -= 1;
                if *count == 0 {
                    state.addresses.remove(&address);
                }
            }
        }
        self.connections.freed.notify_all();
    }
}
