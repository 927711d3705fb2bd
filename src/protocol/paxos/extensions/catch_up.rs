//! Catch-up: a node fetches the values that it has missed from a peer's sequence of learned values
//! ([`super::archive`]). It polls all peers at startup, and then one peer per second.
//!
//! A request describes what the node already has, in two ways:
//!
//! - A [`Cursor`]: it has the peer's values up to a number. The digest shows whether that number still means the same
//!   values, which it may not after the peer has lost unsynced records or its whole disk. A production node persists
//!   its cursors, so catching up after downtime costs what it has missed.
//! - The counts and digests of a few prefixes of its own sequence. Nodes mostly learn values in the same order, from
//!   Commits, so the peer can usually skip those without sending them.
//!
//! The response is a page of the values after the longest prefix that matches. Recovery and handoffs use the same
//! pages, and depend on them for safety: see `Paxos::pending_page`. A backup pages by name instead, because it merges
//! the state of a majority. While one peer sends new values, a node requests few from the others.
//!
//! *Caveat*: while several nodes propose without a pause, their orders differ, and each node fetches every value from
//! each peer once more. A retirement changes the digests, so a node that was down during one may fetch all remaining
//! values again.
//!
//! # Open instances
//!
//! A lab node's request lists the *open* instances: those in which the requester accepted a value some time ago but has
//! learned none. From the responses it counts the acceptances per ballot. It can thus learn a chosen value whose
//! proposer crashed without running a ballot; polling never changes what is chosen.
//!
//! *Caveat*: after a value is chosen in one ballot, different acceptors may accept it again in later ballots, none of
//! which reaches a majority. If no node still has the value recorded as chosen, polling cannot discover it, but a new
//! ballot can. A production node always runs one instead ([`crate::paxos::Options::finish_ticks`]).

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use rand::RngExt;
use rand_pcg::Pcg64Mcg;

use super::archive::Summary;
use crate::durable::Durable;
use crate::paxos::Paxos;
use crate::paxos::message::{Answer, Ask, Known};
use crate::types::{Ballot, Instance, NodeId, Value};
use crate::{Out, Record};

/// The maximum number of values per page.
const PAGE_DECISIONS: usize = 256;
/// The maximum bytes of values per page, far below the limit of a message.
pub(super) const PAGE_BYTES: usize = 1 << 20;
/// After this many consecutive pages without a new value, a recovery or handoff pages by name instead. The cluster may
/// be choosing values faster than the pages arrive, and then the last page would never come.
const MAX_FUTILE_PAGES: u32 = 64;
/// How long a node counts as catching up, in ticks. The period starts when a page brings new values and announces
/// further pages.
const BEHIND_TICKS: u64 = 200;
/// A request carries the digests of shorter prefixes of the sender's sequence. These are the numbers of newest values
/// that the prefixes leave out.
const OMITTED: [usize; 3] = [64, 512, 4096];

/// A node's read position in a peer's sequence.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub struct Cursor {
    /// The sequence number of the last value read from the peer.
    pub number: u64,
    /// The digest of the peer's instances up to `number`.
    pub digest: u64,
}

/// A [`Cursor`] with its volatile state.
#[derive(Debug, Clone, Copy, Default)]
struct Position {
    /// The peer's incarnation when it sent the last page; `None` for a cursor loaded from disk.
    incarnation: Option<u64>,
    number: u64,
    /// The digest of the peer's instances up to `number`. `None` before its first page.
    digest: Option<u64>,
    /// The number of consecutive pages that announced further pages, but contained no new value.
    futile_pages: u32,
}

impl From<Cursor> for Position {
    fn from(Cursor { number, digest }: Cursor) -> Self {
        Self { incarnation: None, number, digest: Some(digest), futile_pages: 0 }
    }
}

#[derive(Debug, Clone, Default)]
pub(super) struct CatchUp {
    /// A random number that identifies this start of the node.
    incarnation: u64,
    positions: BTreeMap<NodeId, Position>,
    /// The peer that is currently sending this node new values. Cleared when another peer's page has no new value.
    source: Option<NodeId>,
    /// The tick until which this node counts as catching up.
    behind_until_ticks: u64,
    /// The peers whose learned values differ from this node's, each with a conflicting instance once it is located.
    suspects: BTreeMap<NodeId, Option<Instance>>,
    /// The peer that was polled last. `None` before the first poll, which goes to all peers.
    pub(super) last_polled: Option<NodeId>,
    pub(super) poll_at_ticks: u64,
}

impl CatchUp {
    pub(super) fn new(durable: &Durable, rng: &mut Pcg64Mcg) -> Self {
        let positions = durable.cursors.iter().map(|(peer, cursor)| (*peer, (*cursor).into())).collect();
        Self { incarnation: random_incarnation(rng), positions, ..Self::default() }
    }

    /// Restarts catch-up after an instance was deleted.
    pub(super) fn reset(&mut self, was_decided: bool, rng: &mut Pcg64Mcg) {
        self.positions.clear();
        self.suspects.clear();
        if was_decided {
            // Deleting a decision renumbers all later ones. A new incarnation invalidates the peers' cursors into the
            // old numbering.
            self.incarnation = random_incarnation(rng);
        }
    }
}

impl Paxos {
    /// The request for the values that a peer has and this node lacks.
    pub(crate) fn page_request(&self, peer: NodeId) -> Ask {
        let Position { incarnation, number, digest, .. } =
            self.ext.catch_up.positions.get(&peer).copied().unwrap_or_default();
        // Normally the peer skips the values whose instance names match the digest. While this node searches for a
        // conflicting value, it needs all values, so the peer must skip none.
        let skips = self.ext.catch_up.suspects.get(&peer).is_none_or(Option::is_some);
        let shorter =
            OMITTED.into_iter().filter(|_| skips).filter_map(|omitted| self.ext.sequence.summary_without(omitted));
        let all = if skips { self.ext.sequence.summary() } else { Summary::default() };
        Ask {
            life: incarnation,
            after: number,
            after_digest: digest,
            count: all.count,
            digest: all.digest,
            prefixes: shorter.map(|prefix| (prefix.count, prefix.digest)).collect(),
            open: Vec::new(),
            nonce: self.nonce(),
            batches: self.options.fast,
            hashes: self.options.fast,
        }
    }

    /// Sets whether a peer's learned values differ from this node's. If they do, this node fetches them again to find
    /// the conflicting instance.
    pub(crate) fn set_suspect(&mut self, peer: NodeId, is_suspect: bool) {
        if !is_suspect {
            self.ext.catch_up.suspects.remove(&peer);
        } else if let Entry::Vacant(unknown) = self.ext.catch_up.suspects.entry(peer) {
            unknown.insert(None);
            self.ext.catch_up.positions.remove(&peer);
        }
    }

    /// An instance in which a peer has learned a different value than this node.
    pub(crate) fn conflict(&self, peer: NodeId) -> Option<&Instance> {
        self.ext.catch_up.suspects.get(&peer)?.as_ref()
    }

    /// Builds the request for learned values that a recovery or handoff sends to a peer. `None` means that this node
    /// must request all instances by name instead. A node without an archive always must, because it also needs the
    /// promises and acceptances of decided instances.
    pub(crate) fn recovery_request(&self, peer: NodeId) -> Option<Ask> {
        let is_futile =
            self.ext.catch_up.positions.get(&peer).is_some_and(|position| position.futile_pages >= MAX_FUTILE_PAGES);
        (self.options.archive && !is_futile).then(|| self.page_request(peer))
    }

    /// Builds the next page of learned values that the sender of `ask` may lack.
    pub(in crate::paxos) fn page(&self, ask: &Ask) -> Answer {
        self.build_page(ask, PAGE_DECISIONS)
    }

    /// Builds the page that responds to a poll. The page is empty if this node is catching up and the polling peer is
    /// ahead, because that peer would only get its own values back.
    pub(super) fn polled_page(&self, ask: &Ask) -> Answer {
        let is_behind =
            self.now_ticks < self.ext.catch_up.behind_until_ticks && self.ext.sequence.summary().count < ask.count;
        if is_behind { self.build_page(ask, 0) } else { self.page(ask) }
    }

    fn build_page(&self, ask: &Ask, max_values: usize) -> Answer {
        let last = self.ext.sequence.summary().last;
        let (mut decided, mut upto, mut bytes) = (Vec::new(), self.shared_prefix(ask), 0);
        for (number, known) in self.learned_after(upto).take(max_values) {
            (upto, bytes) = (number, bytes + known.value.as_str().len());
            decided.push(known);
            if bytes >= PAGE_BYTES {
                break;
            }
        }
        Answer {
            life: self.ext.catch_up.incarnation,
            upto,
            upto_digest: self.ext.sequence.digest_at(upto),
            more: upto < last && !decided.is_empty(),
            decided,
            accepted: Vec::new(),
            nonce: ask.nonce,
            batches: self.options.fast,
            hashes: self.options.fast,
        }
    }

    /// The highest sequence number up to which the sender of `ask` is known to have all of this node's values.
    fn shared_prefix(&self, ask: &Ask) -> u64 {
        let all = self.ext.sequence.summary();
        let mut prefixes =
            [(ask.count, ask.digest)].into_iter().chain(ask.prefixes.iter().copied().take(OMITTED.len()));
        let by_count = prefixes.find_map(|(count, digest)| {
            let number = count.checked_add(all.last - all.count)?;
            (self.ext.sequence.digest_at(number) == Some(digest)).then_some(number)
        });
        // A cursor from this node's current incarnation is always valid, because a running node never reuses a sequence
        // number.
        let is_cursor_valid = by_count < Some(ask.after)
            && (ask.life == Some(self.ext.catch_up.incarnation)
                || ask.after_digest.is_some_and(|digest| self.is_cursor_intact(ask.after, digest)));
        if is_cursor_valid { ask.after.min(all.last) } else { by_count.unwrap_or(0) }
    }

    /// Learns the values of a page. Returns whether to request the next page at once. The result is `false` for a
    /// duplicate page, and while another peer is sending the same values.
    pub(crate) fn take_page(&mut self, from: NodeId, page: &Answer, out: &mut Out) -> bool {
        let known = self.decided_count();
        for Known { instance, ballot, value } in &page.decided {
            match self.known_decision(instance) {
                Some((_, own)) if own != *value => _ = self.ext.catch_up.suspects.insert(from, Some(instance.clone())),
                None if self.may_learn(instance) => self.decide(instance, *ballot, value, out),
                _ => {}
            }
        }
        if self.is_stale(page) {
            return false;
        }
        let has_new = self.decided_count() > known;
        if has_new && page.more {
            self.ext.catch_up.behind_until_ticks = self.now_ticks + BEHIND_TICKS;
        }
        let position = self.ext.catch_up.positions.entry(from).or_default();
        let has_advanced = position.incarnation != Some(page.life) || position.number < page.upto;
        if !has_advanced && (position.number > page.upto || position.digest == page.upto_digest) {
            return false;
        }
        let before = Cursor { number: position.number, digest: position.digest.unwrap_or(0) };
        let source = std::mem::replace(&mut self.ext.catch_up.source, has_new.then_some(from));
        let is_redundant = self.options.archive && !has_new && source.is_some_and(|source| source != from);
        let futile_pages =
            if has_new || !page.more { 0 } else { position.futile_pages.saturating_add(u32::from(!is_redundant)) };
        *position =
            Position { incarnation: Some(page.life), number: page.upto, digest: page.upto_digest, futile_pages };
        let cursor = page.upto_digest.map(|digest| Cursor { number: page.upto, digest });
        if let Some(cursor) = cursor.filter(|cursor| self.options.archive && *cursor != before) {
            // The cursor is written after the values, so that no crash keeps the cursor but loses the values.
            out.note(Record::Cursor { peer: from, cursor });
        }
        has_advanced && !is_redundant
    }

    fn nonce(&self) -> Option<u64> {
        self.options.archive.then_some(self.ext.catch_up.incarnation)
    }

    /// The page of learned values that accompanies a recovery or handoff response, if both nodes archive.
    ///
    /// The response itself lists only the instances without a learned value, and only if this page is the last one. So
    /// the receiver gets the current state of every instance in that range of names, either as a learned value or as an
    /// open instance.
    pub(crate) fn pending_page(&self, ask: Option<&Ask>) -> Option<Answer> {
        ask.filter(|_| self.options.archive).map(|ask| self.page(ask))
    }
}

/// 63 random bits, which fit into an XML-RPC integer.
fn random_incarnation(rng: &mut Pcg64Mcg) -> u64 {
    rng.random::<u64>() >> 1
}

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; a real node skips it.

impl Paxos {
    /// A cursor from an earlier incarnation is valid only if its number still denotes the same values.
    fn is_cursor_intact(&self, number: u64, digest: u64) -> bool {
        mutant!(CursorUnchecked => return true);
        self.ext.sequence.digest_at(number) == Some(digest)
    }

    /// Returns the value that this node has already learned in an instance, if any. A value on a page is compared with
    /// it first, so that no decision is learned twice.
    fn known_decision(&self, instance: &Instance) -> Option<(Ballot, Value)> {
        mutant!(DecidesAgain => return None);
        self.learned(instance)
    }

    /// Whether a page responds to a request from an earlier incarnation of this node. Such a page may skip values that
    /// the node has lost since.
    pub(crate) fn is_stale(&self, page: &Answer) -> bool {
        mutant!(LatePageCounts => return false);
        page.nonce != self.nonce()
    }
}
