//! What the driver does when the disk is full: see [`crate::protocol::strong::room`].
//!
//! - The store has begun to use its reserve: the protocols continue, but refuse clients' writes.
//! - A save fails in spite of the reserve: the driver loads the state that is on disk again, and tells each client that
//!   waits what is known of its call. Until there is space again, the node ignores all messages, as if it were down. It
//!   still answers clients' reads of the state that is on its disk.
//!
//! In both cases the driver asks the store once a second whether there is space again. Before it comes to that, [`Room`]
//! tells that the disk is nearly full.

use std::io;
use std::path::Path;
use std::time::{Duration, Instant};

use rustix::fs::statvfs;
use synod_base::warn;

use super::driver::Driver;
use super::input::{Action, Input, Reaction};

use crate::lab::links::Fate;
use crate::lab::trace::Kind;
use crate::protocol::about::About;
use crate::store::StoreError;

/// The time between two questions to the store.
const RETRY: Duration = Duration::from_secs(1);
/// What a peer or a guest reads whose message this node ignores.
const IGNORED: &str = "this node's disk is full, and it takes part in nothing until there is room";

/// A disk with less room than this is nearly full, and so is one of which less than a tenth is free.
const LITTLE_BYTES: u64 = 1_000_000_000;

/// The room on the disk with a node's state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Room {
    /// The bytes that are free for the node.
    pub free: u64,
    /// The bytes of the whole disk.
    pub size: u64,
}

impl Room {
    /// The room on the disk with this directory.
    ///
    /// # Errors
    /// The system does not tell.
    pub fn on_disk_of(dir: &Path) -> io::Result<Self> {
        let disk = statvfs(dir)?;
        let bytes = |blocks: u64| blocks.saturating_mul(disk.f_frsize);
        Ok(Self { free: bytes(disk.f_bavail), size: bytes(disk.f_blocks) })
    }

    /// What is left, if the disk is nearly full.
    #[must_use]
    pub fn alarm(self) -> Option<String> {
        let Self { free, size } = self;
        let gigabytes = |bytes: u64| bytes as f64 / 1e9;
        (free < LITTLE_BYTES || free < size / 10)
            .then(|| format!("{:.1} GB left on its disk of {:.1} GB", gigabytes(free), gigabytes(size)))
    }
}

/// How much space the disk has.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum DiskSpace {
    /// The store has reported no shortage.
    #[default]
    Enough,
    /// Only the store's reserve is left.
    Reserve { next_try: Instant },
    /// A save has failed.
    Exhausted { next_try: Instant },
}

impl DiskSpace {
    pub(super) const fn is_exhausted(self) -> bool {
        matches!(self, Self::Exhausted { .. })
    }

    pub(super) const fn shown(self) -> Option<&'static str> {
        match self {
            Self::Enough => None,
            Self::Reserve { .. } => Some("reserve"),
            Self::Exhausted { .. } => Some("full"),
        }
    }
}

impl Driver {
    /// Goes back to the state on disk after a save failed. Nothing of the batch was saved, so no `actions` that depend
    /// on it may take effect.
    pub(super) fn return_to_disk(&mut self, actions: Vec<Action>, error: &StoreError) -> Result<(), StoreError> {
        warn!("this node takes part in nothing until there is room: {error}");
        // The driver relies on this state from now on, so it must be synced.
        self.store.idle()?;
        let durable = self.store.load()?;
        self.tracer.record(&mut self.clocks, Kind::Restart, || About::text("the disk is full: back to what is on it"));
        let reached = self.host.lose_room(durable, &mut self.out);
        self.records.clear();
        self.tasks.clear();
        self.disk_space = DiskSpace::Exhausted { next_try: Instant::now() + RETRY };
        self.collect(None);
        let told = std::mem::take(&mut self.actions);
        actions.into_iter().for_each(|action| self.withhold(action, reached));
        for action in told {
            match action {
                Action::Send(outgoing) => self.peers.send(outgoing),
                Action::End(end, done) => end(Some(&self.host), done),
                _ => {}
            }
        }
        Ok(())
    }

    /// Drops the effect of an action that waited for the failed save, and tells its client what is known of the call.
    fn withhold(&self, action: Action, reached: u64) {
        match action {
            Action::React(_, caller, _) => caller(self.ignored()),
            Action::End(end, done) => end(Some(&self.host), done.withheld(&self.host, reached)),
            Action::Look(look) => look(&self.host),
            Action::Status { from, limit, reply } => _ = reply.send(self.snapshot(from.as_ref(), limit)),
            Action::Then(then) => then(false),
            Action::Save(_) | Action::Note(_) | Action::Send(_) | Action::Write(_) => {}
        }
    }

    /// The answer to a message that this node ignores.
    fn ignored(&self) -> Reaction {
        let (generation, clock) = (self.host.generation(), self.clocks.now().clone());
        let (from, identity) = (self.host.id(), self.host.identity().clone());
        Reaction { from, identity, generation, clock, message: None, ignored: Some(IGNORED), fate: Fate::Passes }
    }

    /// Handles an input while nothing can be saved.
    pub(super) fn step_with_full_disk(&mut self, input: Input) {
        match input {
            Input::Call { reply, .. } => reply(self.ignored()),
            Input::Ask { ask, end, .. } => end(Some(&self.host), ask.without_room(self.host.id())),
            Input::Act(act) => act(None)(false),
            Input::Look(look) => look(&self.host),
            Input::Watch { topic, watch, deadline_ticks } => self.watch(topic, watch, deadline_ticks),
            Input::Restart { reply, .. } | Input::Reset { reply } => reply(None),
            // The client may have gone.
            Input::Status { from, limit, reply } => _ = reply.send(self.snapshot(from.as_ref(), limit)),
            Input::Arrived(_) | Input::Disconnected(_) | Input::StateWritten(_) | Input::Waiting | Input::Stop => {}
        }
    }

    /// Refuses clients' writes until the store has space again.
    pub(super) fn note_shortage(&mut self) {
        self.host.set_short(true);
        self.disk_space = DiskSpace::Reserve { next_try: Instant::now() + RETRY };
    }

    /// Asks the store whether the disk has become full, or has space again.
    pub(super) fn check_disk_space(&mut self) -> Result<(), StoreError> {
        match self.disk_space {
            DiskSpace::Enough if self.store.is_short() => self.note_shortage(),
            DiskSpace::Reserve { next_try } | DiskSpace::Exhausted { next_try } if next_try <= Instant::now() => {
                if self.store.find_room()? {
                    warn!("there is room again: this node takes writes of clients");
                    self.host.set_short(false);
                    self.disk_space = DiskSpace::Enough;
                } else if let DiskSpace::Reserve { next_try } | DiskSpace::Exhausted { next_try } = &mut self.disk_space
                {
                    *next_try = Instant::now() + RETRY;
                }
            }
            _ => {}
        }
        Ok(())
    }
}
