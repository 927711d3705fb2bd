//! Catch-up: a node fetches the values that it has missed from a peer's sequence of learned values
//! ([`super::archive`]).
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
//! pages, and depend on them for safety: see `Paxos::pending_page`. A backup pages by name instead, because it merges the
//! state of a majority. While one peer sends new values, a node requests few from the others.
//!
//! *Caveat*: while several nodes propose without a pause, their orders differ, and each node fetches every value from
//! each peer once more. A retirement changes the digests, so a node that was down during one may fetch all remaining values
//! again.

use std::collections::btree_map::Entry;

use super::Paxos;
use super::archive::Summary;
use super::message::{Answer, Ask, Known};
use crate::types::{Instance, NodeId};
use crate::{Out, Record};

/// The most values per page.
const PAGE_DECISIONS: usize = 256;
/// The most bytes of values per page, far below the limit of a message.
pub(super) const PAGE_BYTES: usize = 1 << 20;
/// After this many consecutive pages without a new value, a recovery or handoff pages by name instead. The cluster may
/// be choosing values faster than the pages arrive, and then the last page would never come.
const MAX_FUTILE_PAGES: u32 = 64;
/// For how long a node counts as catching up after a page that had new values and was not the last.
const BEHIND_TICKS: u64 = 200;
/// How many of its newest values a node leaves out of each further prefix that it describes.
const OMITTED: [usize; 3] = [64, 512, 4096];

/// How far a node has read a peer's sequence.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub struct Cursor {
    /// The number of the last value.
    pub number: u64,
    /// The digest of the peer's instances up to it.
    pub digest: u64,
}

/// A cursor in memory.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Position {
    /// The start of the peer that sent the last page; `None` for a stored cursor.
    life: Option<u64>,
    number: u64,
    /// `None` for a peer of an earlier release.
    digest: Option<u64>,
    /// How many pages in a row had no new value, and were not the last.
    futile_pages: u32,
}

impl From<Cursor> for Position {
    fn from(Cursor { number, digest }: Cursor) -> Self {
        Self { life: None, number, digest: Some(digest), futile_pages: 0 }
    }
}

impl Paxos {
    /// The request for the values that a peer has and this node lacks.
    pub(crate) fn page_request(&self, peer: NodeId) -> Ask {
        let Position { life, number, digest, .. } = self.learner.read.get(&peer).copied().unwrap_or_default();
        // Equal names let the peer skip values, which it must not while one of them is known to differ.
        let skips = self.learner.suspects.get(&peer).is_none_or(Option::is_some);
        let shorter =
            OMITTED.into_iter().filter(|_| skips).filter_map(|omitted| self.sequence.summary_without(omitted));
        let all = if skips { self.sequence.summary() } else { Summary::default() };
        Ask {
            life,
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

    /// Sets whether a peer has other values than this node. If so, they are read again to find the instance.
    pub(crate) fn set_suspect(&mut self, peer: NodeId, is_suspect: bool) {
        if !is_suspect {
            self.learner.suspects.remove(&peer);
        } else if let Entry::Vacant(unknown) = self.learner.suspects.entry(peer) {
            unknown.insert(None);
            self.learner.read.remove(&peer);
        }
    }

    /// An instance in which a peer has learned another value than this node.
    pub(crate) fn conflict(&self, peer: NodeId) -> Option<&Instance> {
        self.learner.suspects.get(&peer)?.as_ref()
    }

    /// The same for a recovery or handoff; `None` if it must request all instances by name. Only a node that archives
    /// can do without the promises and acceptances of learned instances.
    pub(crate) fn recovery_request(&self, peer: NodeId) -> Option<Ask> {
        let is_futile = self.learner.read.get(&peer).is_some_and(|read| read.futile_pages >= MAX_FUTILE_PAGES);
        (self.options.archive && !is_futile).then(|| self.page_request(peer))
    }

    /// The next values that the sender of a request may lack.
    pub(super) fn page(&self, ask: &Ask) -> Answer {
        self.page_of(ask, PAGE_DECISIONS)
    }

    /// The same for a poll. While this node catches up, it would only send a peer that is ahead its own values back.
    pub(super) fn polled_page(&self, ask: &Ask) -> Answer {
        let is_behind = self.now_ticks < self.learner.behind_until_ticks && self.sequence.summary().count < ask.count;
        if is_behind { self.page_of(ask, 0) } else { self.page(ask) }
    }

    fn page_of(&self, ask: &Ask, most: usize) -> Answer {
        let last = self.sequence.summary().last;
        let (mut decided, mut upto, mut bytes) = (Vec::new(), self.shared_prefix(ask), 0);
        for (number, known) in self.learned_after(upto).take(most) {
            (upto, bytes) = (number, bytes + known.value.as_str().len());
            decided.push(known);
            if bytes >= PAGE_BYTES {
                break;
            }
        }
        Answer {
            life: self.learner.life,
            upto,
            upto_digest: self.sequence.digest_at(upto),
            more: upto < last && !decided.is_empty(),
            decided,
            accepted: Vec::new(),
            nonce: ask.nonce,
            batches: self.options.fast,
            hashes: self.options.fast,
        }
    }

    /// The number up to which the sender of a request is known to have this node's values.
    fn shared_prefix(&self, ask: &Ask) -> u64 {
        let all = self.sequence.summary();
        let matches = |number: u64, digest: u64| self.sequence.digest_at(number) == Some(digest);
        let mut prefixes =
            [(ask.count, ask.digest)].into_iter().chain(ask.prefixes.iter().copied().take(OMITTED.len()));
        let by_count = prefixes.find_map(|(count, digest)| {
            let number = count.checked_add(all.last - all.count)?;
            matches(number, digest).then_some(number)
        });
        // Numbers are never reused while a node runs.
        let is_cursor_valid = by_count < Some(ask.after)
            && (ask.life == Some(self.learner.life)
                || ask.after_digest.is_some_and(|digest| matches(ask.after, digest) || mutant!(CursorUnchecked)));
        if is_cursor_valid { ask.after.min(all.last) } else { by_count.unwrap_or(0) }
    }

    /// Learns the values of a page. Returns whether to request the next one at once: not after a duplicate, nor while
    /// another peer is sending the same values.
    pub(crate) fn take_page(&mut self, from: NodeId, page: &Answer, out: &mut Out) -> bool {
        let known = self.decided_count();
        for Known { instance, ballot, value } in &page.decided {
            match self.learned(instance).filter(|_| !mutant!(DecidesAgain)) {
                Some((_, own)) if own != *value => _ = self.learner.suspects.insert(from, Some(instance.clone())),
                None if self.may_learn(instance) => self.decide(instance, *ballot, value, out),
                _ => {}
            }
        }
        if self.is_stale(page) {
            return false;
        }
        let has_news = self.decided_count() > known;
        if has_news && page.more {
            self.learner.behind_until_ticks = self.now_ticks + BEHIND_TICKS;
        }
        let read = self.learner.read.entry(from).or_default();
        let has_advanced = read.life != Some(page.life) || read.number < page.upto;
        if !has_advanced && (read.number > page.upto || read.digest == page.upto_digest) {
            return false;
        }
        let before = Cursor { number: read.number, digest: read.digest.unwrap_or(0) };
        let source = std::mem::replace(&mut self.learner.source, has_news.then_some(from));
        let is_redundant = self.options.archive && !has_news && source.is_some_and(|source| source != from);
        let futile_pages =
            if has_news || !page.more { 0 } else { read.futile_pages.saturating_add(u32::from(!is_redundant)) };
        *read = Position { life: Some(page.life), number: page.upto, digest: page.upto_digest, futile_pages };
        let cursor = page.upto_digest.map(|digest| Cursor { number: page.upto, digest });
        if let Some(cursor) = cursor.filter(|cursor| self.options.archive && *cursor != before) {
            // After the values, so that no crash keeps the cursor and loses them.
            out.note(Record::Cursor { peer: from, cursor });
        }
        has_advanced && !is_redundant
    }

    /// Whether a page was requested by an earlier start of this node, and so may skip values that it has lost since. A
    /// peer of an earlier release returns no nonce, but its cursor is neither persistent nor used for recovery.
    pub(crate) fn is_stale(&self, page: &Answer) -> bool {
        page.upto_digest.is_some() && page.nonce != self.nonce() && !mutant!(LatePageCounts)
    }

    fn nonce(&self) -> Option<u64> {
        self.options.archive.then_some(self.learner.life)
    }

    /// For recovery and handoffs between nodes that both archive: the page that goes with a response.
    ///
    /// The response lists only the instances without a learned value, and only if this page is the last one. So the
    /// receiver has every instance of that range of names as it is at this moment, in one form or the other.
    pub(crate) fn pending_page(&self, ask: Option<&Ask>) -> Option<Answer> {
        ask.filter(|_| self.options.archive).map(|ask| self.page(ask))
    }
}
