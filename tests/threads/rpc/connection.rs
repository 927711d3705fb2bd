//! A stand-in for a connection: it reads a call, defers the reply, and waits.

use std::sync::Arc;
use std::time::Duration;

use shuttle::rand::Rng;
use shuttle::sync::mpsc::Sender;

use super::Deferred;
use super::connection_table::ConnectionSlot;
use super::deferred::{Deferral, ReplySender, ReplyState};
use super::fakes::Read;
use super::parked::{EvictionRank, ParkInfo};
use super::poller::{Poller, Served};
use crate::sync::{Instant, TcpStream};

pub(super) struct Connection {
    stream: Arc<TcpStream>,
    reply_sender: Arc<ReplySender>,
    service: Sender<Deferred>,
    is_deferred: bool,
    is_drained: bool,
    dedicated_thread: Option<Arc<()>>,
    began: Instant,
    /// Whether the next reply is the last.
    is_leaving: bool,
    slot: ConnectionSlot,
}

impl Connection {
    pub(super) fn open(
        stream: Arc<TcpStream>,
        poller: Arc<Poller>,
        service: Sender<Deferred>,
        slot: ConnectionSlot,
    ) -> Box<Self> {
        let reply_sender = Arc::new(ReplySender::new(slot.id(), Arc::clone(&stream), None, poller));
        let began = Instant::now();
        Box::new(Self {
            stream,
            reply_sender,
            service,
            is_deferred: false,
            is_drained: false,
            dedicated_thread: None,
            began,
            is_leaving: false,
            slot,
        })
    }

    pub(super) fn id(&self) -> u64 {
        self.slot.id()
    }

    pub(super) const fn peer(&self) -> &'static str {
        "a client"
    }

    pub(super) fn descriptor(&self) -> Arc<TcpStream> {
        Arc::clone(&self.stream)
    }

    pub(super) const fn has_unsent(&self) -> bool {
        false
    }

    pub(super) const fn reply_sender(&self) -> &Arc<ReplySender> {
        &self.reply_sender
    }

    pub(super) const fn is_deferred(&self) -> bool {
        self.is_deferred
    }

    pub(super) fn rest(&mut self) {
        self.dedicated_thread = None;
    }

    pub(super) const fn set_readable(&mut self) {
        self.is_drained = false;
    }

    pub(super) fn expects_quick_call(&self) -> bool {
        shuttle::rand::thread_rng().gen_ratio(1, 2)
    }

    pub(super) fn is_busy(&self) -> bool {
        shuttle::rand::thread_rng().gen_ratio(1, 2)
    }

    pub(super) fn dedicate(&mut self, token: Arc<()>) {
        self.dedicated_thread = Some(token);
    }

    pub(super) const fn holds_slot(&self) -> bool {
        !self.is_leaving
    }

    pub(super) fn release_slot(&mut self) -> bool {
        self.is_leaving = self.slot.release_slot();
        self.is_leaving
    }

    /// A shutdown ends an idle connection soon, as it does in `connection.rs`.
    pub(super) fn park_info(&self) -> ParkInfo {
        let timeout = match self.slot.shutdown_signal().is_raised() {
            _ if self.is_deferred => Duration::MAX,
            true => Duration::from_millis(10),
            false => Duration::from_secs(60),
        };
        let can_leave = !self.is_leaving && (!self.is_deferred || self.reply_sender.can_hurry());
        let rank = can_leave.then_some(EvictionRank::Idle(self.began));
        ParkInfo { due: self.began + timeout, rank, address: None, upload_paused: None }
    }

    pub(super) fn serve(mut self: Box<Self>, is_poller: bool) -> Served {
        loop {
            if is_poller && shuttle::rand::thread_rng().gen_ratio(1, 4) {
                return Served::NeedsPool(self);
            }
            if self.is_deferred {
                let timeout = if self.dedicated_thread.is_some() { Duration::from_millis(10) } else { Duration::ZERO };
                let sent = match self.reply_sender.take(timeout) {
                    None => return Served::Waits(self),
                    Some(ReplyState::Sent) => Ok(()),
                    Some(ReplyState::Ready(reply)) => self.stream.send(&reply.body),
                    Some(ReplyState::Rest(bytes)) => self.stream.send(&bytes),
                    Some(_) => return Served::Closed,
                };
                (self.is_deferred, self.began) = (false, Instant::now());
                if sent.is_err() || self.is_leaving {
                    return Served::Closed;
                }
                if self.is_drained && self.dedicated_thread.is_none() {
                    return Served::Waits(self);
                }
            }
            match self.stream.read() {
                Read::Call(number, is_last) => {
                    self.is_drained = is_last;
                    let mut rng = shuttle::rand::thread_rng();
                    let deferral = Deferral::new(rng.gen_ratio(1, 4), rng.gen_ratio(3, 4));
                    // The send cannot fail, because the driver outlives all connections.
                    self.service.send((number, self.reply_sender.defer(deferral))).unwrap();
                    self.is_deferred = true;
                }
                Read::Nothing if Instant::now() < self.park_info().due => return Served::Waits(self),
                Read::Nothing | Read::End => return Served::Closed,
            }
        }
    }
}
