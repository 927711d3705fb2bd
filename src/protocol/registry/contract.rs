//! The traits that a registered protocol implements.

use std::fmt;

use rand_pcg::Pcg64Mcg;

use super::state::Persistent;
use crate::Out;
use crate::description::Description;
use crate::quorum::{Configuration, Members};
use crate::recovery::message::Page;
#[cfg(doc)]
use crate::recovery::state::BootId;
use crate::recovery::state::{DurableState as RecoveryState, Part};
use crate::types::{NodeId, RequestId, Value};

/// Where a protocol starts.
#[derive(Debug, Clone, Copy)]
pub struct Start<'a> {
    /// The node.
    pub id: NodeId,
    /// The initial members, or the node's contacts until it knows them.
    pub founders: &'a Members,
    /// The members of today, as far as this node knows.
    pub members: &'a Members,
    /// What the node knows of its own memory. With [`BootId::has_lost_all_between`] its incarnation tells whether what was
    /// saved in an earlier one may be stale.
    pub recovery: &'a RecoveryState,
}

/// What a node has all its protocols do.
pub trait Steps: fmt::Debug {
    /// One tick (10 ms) has passed.
    fn on_tick(&mut self, out: &mut Out);

    /// These are the members of today: told before every tick, if the node has a replicated log.
    fn meet(&mut self, _members: &Members, _out: &mut Out) {}

    /// The node has learned the initial members.
    fn set_initial_members(&mut self, _initial: &Members) {}

    /// These are the acceptors from now on: see `synod::guide::membership`.
    fn set_acceptors(&mut self, _acceptors: &Configuration, _out: &mut Out) {}

    /// The transport saw that a peer's process has ended.
    fn disconnected(&mut self, _peer: NodeId, _out: &mut Out) {}

    /// Ends all calls, since the node is about to forget what runs: it restarts, or returns to what its disk holds.
    fn abandon(&mut self, out: &mut Out);

    /// Whether it knows nothing: then a restart of the lab has nothing to forget.
    fn is_blank(&self) -> bool;

    /// The number of the last change for which clients can wait.
    fn changes(&self) -> u64 {
        0
    }

    /// Checks in debug builds, after every step, what must hold.
    fn check_invariants(&self) {}
}

/// What a protocol does when a node has lost some of its memory; see [`crate::recovery`].
pub trait Recoverable: Steps {
    /// The part of a node's memory that is the protocol's own, if it has tables of its own.
    fn part(&self) -> Option<Part> {
        None
    }

    /// The node has just found out that it has lost all its memory, for the `losses`th time.
    fn on_state_loss(&mut self, losses: u64, out: &mut Out);

    /// Whether the node may have forgotten some of [`Recoverable::part`], and how often it has lost its memory.
    fn set_recovering(&mut self, _is_recovering: bool, _losses: u64) {}

    /// Another node has lost its memory, so that what it said before does not count any more.
    fn renewed(&mut self, _node: NodeId) {}

    /// The cluster is new, so there is nothing that the node can have forgotten.
    fn founded(&mut self) {}

    /// Whether it holds anything that a quorum relies on: then this cluster is not new.
    fn has_voted(&self) -> bool {
        false
    }

    /// A page of what it holds, behind this name, for a node that has forgotten its own.
    fn page(&self, _after: Option<&str>) -> Page {
        Page::Nothing
    }

    /// Takes over what another node holds.
    fn inherit(&mut self, _page: &Page, _out: &mut Out) {}

    /// Enough other nodes have told what they hold. Returns whether the protocol has its memory again.
    fn recovered(&mut self, _losses: u64, _out: &mut Out) -> bool {
        true
    }

    #[doc(hidden)]
    #[deprecated(since = "0.2.0", note = "use `on_state_loss`")]
    fn set_back(&mut self, losses: u64, out: &mut Out) {
        self.on_state_loss(losses, out);
    }

    #[doc(hidden)]
    #[deprecated(since = "0.2.0", note = "use `set_recovering`")]
    fn set_forgetful(&mut self, is_recovering: bool, losses: u64) {
        self.set_recovering(is_recovering, losses);
    }
}

/// A protocol in the registry. It keeps the contract in [`crate`].
pub trait Protocol: Recoverable + Sized {
    /// Its name.
    const NAME: &'static str;
    /// What the trace calls the end of a client's call.
    const ENDED: &'static str = "Ended";
    /// Has no effect: every node runs every protocol.
    #[deprecated(since = "0.2.0", note = "implement `Steps::set_acceptors`")]
    const IS_FOUNDERS: bool = false;
    /// Whether its generator is seeded before that of the recovery. Those of the protocols that are older than this registry
    /// were, and a seed of the simulation must still give the same run.
    const IS_SEEDED_FIRST: bool = false;
    /// What can be set.
    type Options: fmt::Debug + Clone + Copy + Default + Eq;
    /// What its nodes say to each other: an enum whose variants have the names of the wire's methods.
    type Message;
    /// What clients ask for that takes other nodes.
    type Ask;
    /// What becomes of that.
    type Done;
    /// What it saves.
    type Memory: Persistent;

    /// Starts from what the node has saved.
    fn new(start: Start<'_>, options: Self::Options, durable: Self::Memory, rng: Pcg64Mcg) -> Self;

    /// Handles a message of a member, or of this node itself.
    fn on_message(&mut self, from: NodeId, message: Self::Message, out: &mut Out);

    /// Whether it listens to this node. `members` are those of today.
    fn hears(&self, from: NodeId, founders: &Members, members: &Members) -> bool {
        founders.contains(from) || members.contains(from)
    }

    /// The lab was restarted, and this has just begun anew. `before` is what it was.
    fn follow(&mut self, _before: &Self, _out: &mut Out) {}

    /// Starts what a client asks for; [`Out::done`] ends it within so many ticks, or a little later.
    fn ask(&mut self, request: RequestId, ask: Self::Ask, deadline_ticks: u64, out: &mut Out);

    /// A save has failed because the disk is full, and the node is about to return to what its disk holds: this. Ends all
    /// calls with what is known of them.
    fn on_disk_full(&mut self, _kept: &Self::Memory, out: &mut Out) {
        self.abandon(out);
    }

    /// The end of a call that arrived when the disk was full: nothing was done.
    fn disk_full_result(ask: &Self::Ask) -> Self::Done;

    /// What a client is told instead of `done`, if the disk did not take what `done` rests on. `is_alone` says that there is
    /// no other node that may have taken it.
    fn withheld(done: Self::Done, is_alone: bool) -> Self::Done;

    /// How many bytes of values a message has, about, where that can be many.
    fn weight(_message: &Self::Message) -> usize {
        0
    }

    /// The values in a message that are passed on without being read: they must be checked before.
    fn values(_message: &Self::Message) -> Vec<&Value> {
        Vec::new()
    }

    /// Whether nodes exchange such a message without any call of a client.
    fn is_upkeep(_message: &Self::Message) -> bool {
        false
    }

    /// What the trace says of a message.
    fn about(message: &Self::Message, method: &'static str) -> Description;

    /// What the trace says of the end of a call.
    fn about_done(done: &Self::Done) -> String;

    #[doc(hidden)]
    #[deprecated(since = "0.2.0", note = "use `on_disk_full`")]
    fn lose_room(&mut self, kept: &Self::Memory, out: &mut Out) {
        self.on_disk_full(kept, out);
    }

    #[doc(hidden)]
    #[deprecated(since = "0.2.0", note = "use `disk_full_result`")]
    fn without_room(ask: &Self::Ask) -> Self::Done {
        Self::disk_full_result(ask)
    }
}
