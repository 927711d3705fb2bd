//! The traits that a registered protocol implements.

use std::fmt;

use rand_pcg::Pcg64Mcg;

use super::state::Persistent;
use crate::Out;
use crate::capacity::Usage;
use crate::description::Description;
use crate::quorum::{Configuration, Members};
use crate::recovery::message::Page;
#[cfg(doc)]
use crate::recovery::state::BootId;
use crate::recovery::state::{DurableState as RecoveryState, Part};
use crate::types::{NodeId, RequestId, Value};

/// The context in which a protocol starts.
#[derive(Debug, Clone, Copy)]
pub struct Start<'a> {
    /// The node.
    pub id: NodeId,
    /// The initial members, or the node's contacts until it knows them.
    pub founders: &'a Members,
    /// The current members, as far as this node knows.
    pub members: &'a Members,
    /// The node's recovery state. A protocol can pass the current incarnation to `BootId::has_lost_all_between`, to
    /// find out whether data saved in an earlier incarnation may be stale.
    pub recovery: &'a RecoveryState,
}

/// The inputs that a node passes to all its protocols.
pub trait Steps: fmt::Debug {
    /// One tick (10 ms) has passed.
    fn on_tick(&mut self, out: &mut Out);

    /// The usage of the protocol's capacities.
    fn usage(&self) -> Vec<Usage>;

    /// Sets the current members. Called before every tick, if the node has a replicated log.
    fn meet(&mut self, _members: &Members, _out: &mut Out) {}

    /// Sets whether the leader and the live nodes have been stable for a while. Called like [`Steps::meet`].
    fn set_quiet(&mut self, _is_quiet: bool) {}

    /// Sets which other members have sent a message recently. Called like [`Steps::meet`].
    fn set_live(&mut self, _is_live: &dyn Fn(NodeId) -> bool) {}

    /// The node has learned the initial members.
    fn set_initial_members(&mut self, _initial: &Members) {}

    /// Sets the acceptors: see `synod::guide::membership`.
    fn set_acceptors(&mut self, _acceptors: &Configuration, _out: &mut Out) {}

    /// The transport saw that a peer's process has ended.
    fn disconnected(&mut self, _peer: NodeId, _out: &mut Out) {}

    /// Ends all calls, because the node is about to discard its volatile state: it restarts, or reloads from its disk.
    fn abandon(&mut self, out: &mut Out);

    /// Whether the protocol has no persistent state.
    fn is_blank(&self) -> bool;

    /// A number that grows with each change that clients can wait for. It stays 0 in a protocol without such changes.
    fn changes(&self) -> u64 {
        0
    }

    /// Checks the invariants. Called after every step in debug builds.
    fn check_invariants(&self) {}
}

/// A protocol's role in the recovery from state loss; see [`crate::recovery`].
pub trait Recoverable: Steps {
    /// The protocol's part of the persistent state, if it has its own tables.
    fn part(&self) -> Option<Part> {
        None
    }

    /// Called when the node finds out that it has lost all its state. `losses` counts the node's state losses,
    /// including this one.
    fn on_state_loss(&mut self, losses: u64, out: &mut Out);

    /// Sets whether the node may have lost some of [`Recoverable::part`], and how often it has lost state.
    fn set_recovering(&mut self, _is_recovering: bool, _losses: u64) {}

    /// Another node has lost its state, so its earlier messages no longer count.
    fn renewed(&mut self, _node: NodeId) {}

    /// Called when the node bootstraps a new cluster, and so cannot have lost any state.
    fn founded(&mut self) {}

    /// Whether the protocol holds any state that a quorum relies on. If it does, the cluster is not new.
    fn has_voted(&self) -> bool {
        false
    }

    /// Builds a page of the protocol's state for a recovering node. The page starts after the given name.
    fn page(&self, _after: Option<&str>) -> Page {
        Page::Nothing
    }

    /// Merges a page of a peer's state.
    fn inherit(&mut self, _page: &Page, _out: &mut Out) {}

    /// Called once enough peers have sent their state. Returns whether the protocol has recovered.
    fn recovered(&mut self, _losses: u64, _out: &mut Out) -> bool {
        true
    }
}

/// A protocol in the registry. It keeps the contract in [`crate`].
pub trait Protocol: Recoverable + Sized {
    /// The protocol's name.
    const NAME: &'static str;
    /// The name of a call's result in the trace.
    const ENDED: &'static str = "Ended";
    /// The protocol's options.
    type Options: fmt::Debug + Clone + Copy + Default + Eq;
    /// The protocol's peer messages. This is an enum, and each variant is named after its method on the wire.
    type Message;
    /// The client calls that involve other nodes.
    type Ask;
    /// The results of these calls.
    type Done;
    /// The protocol's persistent state.
    type Memory: Persistent;

    /// Starts from the persistent state.
    fn new(start: Start<'_>, options: Self::Options, durable: Self::Memory, rng: Pcg64Mcg) -> Self;

    /// Handles a message of a member, or of this node itself.
    fn on_message(&mut self, from: NodeId, message: Self::Message, out: &mut Out);

    /// Whether it accepts messages from this node. `initial` are the initial members, `members` the current ones.
    fn hears(&self, from: NodeId, initial: &Members, members: &Members) -> bool {
        initial.contains(from) || members.contains(from)
    }

    /// Called on the new instance after a lab's restart. `before` is the instance that it replaces.
    fn follow(&mut self, _before: &Self, _out: &mut Out) {}

    /// Starts a client's call; `Out::done` ends it by the deadline or slightly later.
    fn ask(&mut self, request: RequestId, ask: Self::Ask, deadline_ticks: u64, out: &mut Out);

    /// Called when a save has failed on a full disk, just before the node reloads the state `kept` from disk. Ends all
    /// calls with their known results.
    fn on_disk_full(&mut self, _kept: &Self::Memory, out: &mut Out) {
        self.abandon(out);
    }

    /// The result of a call that arrived when the disk was full: nothing was done.
    fn disk_full_result(ask: &Self::Ask) -> Self::Done;

    /// Returns the result to report instead of `done`, after the save that `done` depends on has failed. `is_alone`
    /// means that no other node can have saved the change.
    fn withheld(done: Self::Done, is_alone: bool) -> Self::Done;

    /// The approximate size of a message's values in bytes, if they can be large.
    fn weight(_message: &Self::Message) -> usize {
        0
    }

    /// For a call that writes, the name of its service and the size of its values in bytes; `None` for any other call. A
    /// node limits the bytes of the writes that it has in flight for each service.
    fn written_bytes(_ask: &Self::Ask) -> Option<(&'static str, usize)> {
        Some((Self::NAME, 0))
    }

    /// The values in a message that are passed on without being read, and so must be validated first.
    fn values(_message: &Self::Message) -> Vec<&Value> {
        Vec::new()
    }

    /// Whether a message is periodic maintenance, which no client's call causes.
    fn is_upkeep(_message: &Self::Message) -> bool {
        false
    }

    /// Describes a message for the trace.
    fn about(message: &Self::Message, method: &'static str) -> Description;

    /// Describes a call's result for the trace.
    fn about_done(done: &Self::Done) -> String;
}
