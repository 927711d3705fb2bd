//! The archive: learned values that are kept in the store instead of in memory.
//!
//! A production node ([`crate::paxos::Options::archive`]) replaces all its state of an instance by one
//! [`Record::Archive`] when it learns the value. It keeps the newest records in memory as a cache, and reads older ones
//! through a [`Source`].
//!
//! # The acceptor of an archived instance
//!
//! Let v be chosen in ballot b. Every higher ballot carries v (P2b), so the acceptor's promise no longer protects
//! anything. It behaves as if it had accepted v in b, and stores nothing more: it reports (b, v) to every Prepare above
//! b, accepts every Accept that carries v, and refuses every Offer. If a crash loses the record, the earlier promise
//! and acceptance are still on disk, because the same transaction deletes them.
//!
//! # Numbers and digests
//!
//! A node numbers its learned values from 1, in the order in which it learned them. The digest of a set of instances is
//! the sum of the hashes of their names, so it does not depend on that order. Catch-up compares digests: see
//! [`super::catch_up`].

use std::collections::{BTreeSet, VecDeque};
use std::fmt;
use std::hash::{Hash, Hasher};
use std::iter;
use std::ops::Bound::{self, Excluded, Unbounded};
use std::sync::Arc;

use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use crate::paxos::message::Known;
use crate::paxos::{InstanceState, Message, Outcome, Paxos};
use crate::types::{Ballot, Instance, NodeId, Value};
use crate::{Out, Record};

/// The maximum size of the cache of learned values, and the overhead counted per entry, in bytes.
pub(super) const CACHE_BYTES: usize = if cfg!(feature = "testing") && !cfg!(test) { 4 << 10 } else { 8 << 20 };
const ENTRY_BYTES: usize = 256;
/// The number of recent digests that are kept for comparison with a lagging peer.
const KEPT_DIGESTS: usize = 4096;

/// Read access to a node's archive. It includes the records up to [`Source::last`], whether synced or not.
///
/// A failed read returns nothing. The driver must then stop before it carries out any effect of that step.
pub trait Source: fmt::Debug + Send + Sync {
    /// The highest sequence number.
    fn last(&self) -> u64;

    /// The value of an instance.
    fn get(&self, instance: &Instance) -> Option<Known>;

    /// Returns a page of the values whose sequence number is above `number`, ordered by that number. The page is empty
    /// only if no such value exists.
    fn after(&self, number: u64) -> Vec<(u64, Known)>;

    /// Returns a page of the values from the instance name `first` on, in name order. The page is empty only if no such
    /// value exists.
    fn named_from(&self, first: Bound<&str>) -> Vec<Known>;

    /// The digest of the instance names with a sequence number up to `number`.
    fn digest_at(&self, number: u64) -> u64;

    /// Whether a read has failed.
    fn has_failed(&self) -> bool;

    /// The sum of [`hash_of_value`] over all values that the archive held at load time. `None` if computing the sum
    /// would require reading the archive.
    fn digest_of_values(&self) -> Option<u64> {
        None
    }

    /// The total length of the names and values that the archive held at load time. `None` if computing it would
    /// require reading the archive.
    fn bytes(&self) -> Option<u64> {
        None
    }

    /// Whether the archive has the value of an instance.
    fn contains(&self, instance: &Instance) -> bool {
        self.get(instance).is_some()
    }
}

/// An instance's contribution to the digest of the learned values.
#[must_use]
pub fn hash_of_value(instance: &str, value: &[u8]) -> u64 {
    xxh3_64_with_seed(value, xxh3_64(instance.as_bytes()))
}

/// The number of bytes that a learned value counts towards the byte limit.
pub(super) fn size_of(instance: &Instance, value: &Value) -> u64 {
    (instance.as_str().len() + value.as_str().len()) as u64
}

/// A summary of a prefix of a node's sequence of learned values.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub struct Summary {
    /// The highest sequence number.
    pub last: u64,
    /// The number of values: less than `last` if a repair or a retirement has removed some.
    pub count: u64,
    /// The digest of the instance names in the prefix.
    pub digest: u64,
}

impl Summary {
    /// Adds the instance with this name and number.
    pub fn add(&mut self, number: u64, name: &[u8]) {
        // Keeps only 63 bits, so that the digest fits into an XML-RPC integer.
        let digest = self.digest.wrapping_add(xxh3_64(name)) & (u64::MAX >> 1);
        *self = Self { last: number, count: self.count + 1, digest };
    }

    /// Subtracts the instances that `removed` summarises. The remaining instances keep their sequence numbers.
    pub const fn remove(&mut self, removed: Self) {
        self.count = self.count.saturating_sub(removed.count);
        self.digest = self.digest.wrapping_sub(removed.digest) & (u64::MAX >> 1);
    }
}

/// The archive as a store loads it. The default is empty.
#[derive(Debug, Clone, Default)]
pub struct Archive {
    /// The summary of the archive at load time.
    pub loaded: Summary,
    /// Read access to the archive. Without a source, a node keeps every value in memory.
    pub source: Option<Arc<dyn Source>>,
}

impl Archive {
    /// Iterates over the values whose sequence number is above `number`, ordered by that number.
    pub fn after(&self, mut number: u64) -> impl Iterator<Item = (u64, Known)> + '_ {
        let next_page = move || {
            let page = self.source.as_ref()?.after(number);
            number = page.last()?.0;
            Some(page)
        };
        iter::from_fn(next_page).flatten()
    }

    /// The digest and the size of the loaded values.
    fn totals(&self) -> (u64, u64) {
        let Some(source) = self.source.as_ref().filter(|_| self.loaded.count > 0) else { return (0, 0) };
        source.digest_of_values().zip(source.bytes()).unwrap_or_else(|| {
            let loaded = self.after(0).take_while(|(number, _)| *number <= self.loaded.last);
            loaded.fold((0, 0), |(digest, bytes), (_, Known { instance, value, .. })| {
                let hash = hash_of_value(instance.as_str(), value.as_str().as_bytes());
                (hash.wrapping_add(digest), bytes + size_of(&instance, &value))
            })
        })
    }

    fn named_from(&self, first: Bound<&str>) -> impl Iterator<Item = Known> + use<'_> {
        let mut first = first.map(str::to_owned);
        let next_page = move || {
            let page = self.source.as_ref()?.named_from(first.as_ref().map(String::as_str));
            first = Excluded(page.last()?.instance.to_string());
            Some(page)
        };
        iter::from_fn(next_page).flatten()
    }
}

impl PartialEq for Archive {
    fn eq(&self, other: &Self) -> bool {
        self.loaded == other.loaded
    }
}

impl Eq for Archive {}

impl Hash for Archive {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        self.loaded.hash(hasher);
    }
}

/// A node's learned values, in the order in which it learned them.
#[derive(Debug, Clone, Default)]
pub(in crate::paxos) struct Sequence {
    archive: Archive,
    /// The summary of the values that were evicted from the cache, and are now only in the archive.
    evicted: Summary,
    /// The instances whose values are in memory; in the sequence they follow the evicted ones. Each instance is paired
    /// with the summary of the sequence up to and including that instance.
    cached: VecDeque<(Instance, Summary)>,
    cached_bytes: usize,
    /// The digest and the total size of all values.
    values: u64,
    bytes: u64,
    /// Earlier digests of the names and of the values, the newest first.
    earlier: VecDeque<(u64, u64)>,
}

impl Sequence {
    pub(super) fn new(archive: Archive) -> Self {
        let (values, bytes) = archive.totals();
        Self { evicted: archive.loaded, values, bytes, archive, ..Self::default() }
    }

    pub(super) fn push(&mut self, instance: &Instance, value: &Value) {
        let mut summary = self.summary();
        self.earlier.truncate(KEPT_DIGESTS - 1);
        self.earlier.push_front((summary.digest, self.values));
        self.values = self.values.wrapping_add(hash_of_value(instance.as_str(), value.as_str().as_bytes()));
        summary.add(summary.last + 1, instance.as_str().as_bytes());
        self.cached.push_back((instance.clone(), summary));
        self.bytes += size_of(instance, value);
        self.cached_bytes += ENTRY_BYTES + value.as_str().len();
    }

    /// Removes values that are only in the archive.
    pub(super) fn remove_evicted<'a>(&mut self, values: impl Iterator<Item = (&'a Instance, &'a Value)>) {
        let mut removed = Summary::default();
        for (instance, value) in values {
            removed.add(0, instance.as_str().as_bytes());
            self.values = self.values.wrapping_sub(hash_of_value(instance.as_str(), value.as_str().as_bytes()));
            self.bytes = self.bytes.saturating_sub(size_of(instance, value));
        }
        self.evicted.remove(removed);
        self.cached.iter_mut().for_each(|(_, summary)| summary.remove(removed));
    }

    pub(super) const fn bytes(&self) -> u64 {
        self.bytes
    }

    pub(super) fn source(&self) -> Option<&Arc<dyn Source>> {
        self.archive.source.as_ref()
    }

    /// The value of an instance that is not in memory.
    fn evicted(&self, instance: &Instance) -> Option<(Ballot, Value)> {
        let known = self.source().filter(|_| self.evicted.count > 0)?.get(instance)?;
        Some((known.ballot, known.value))
    }

    pub(super) fn is_stored(&self, instance: &Instance) -> bool {
        self.source().is_some_and(|source| source.contains(instance))
    }

    /// The summary of all values.
    pub(super) fn summary(&self) -> Summary {
        self.cached.back().map_or(self.evicted, |(_, summary)| *summary)
    }

    /// The summary of all but the last `omitted` values; `None` if that would need a read of the archive.
    pub(super) fn summary_without(&self, omitted: usize) -> Option<Summary> {
        Some(self.cached[self.cached.len().checked_sub(omitted + 1)?].1)
    }

    /// The digest of the values up to a number; `None` beyond the last one.
    pub(in crate::paxos) fn digest_at(&self, number: u64) -> Option<u64> {
        match number.checked_sub(self.evicted.last) {
            None => self.archive.source.as_ref().map(|source| source.digest_at(number)),
            Some(0) => Some(self.evicted.digest),
            Some(cached) => self.cached.get(usize::try_from(cached - 1).ok()?).map(|(_, summary)| summary.digest),
        }
    }

    /// The instances in memory.
    pub(super) fn cached(&self) -> impl ExactSizeIterator<Item = &Instance> {
        self.cached.iter().map(|(instance, _)| instance)
    }
}

/// The decisions whose records may not be durable yet. The node syncs a record before it shows the decision to a client.
#[derive(Debug, Clone, Default, Hash)]
pub(super) struct Unsynced {
    /// Those that are stored beside the acceptor's state.
    instances: BTreeSet<Instance>,
    /// Whether the archive has any.
    in_archive: bool,
}

impl Unsynced {
    pub(super) const fn mark_archive_synced(&mut self) {
        self.in_archive = false;
    }

    pub(super) fn remove(&mut self, instance: &Instance) -> bool {
        self.instances.remove(instance)
    }
}

impl Paxos {
    /// Appends the values of decided instances to the sequence.
    pub(in crate::paxos) fn extend_sequence(&mut self, decided: &[Instance]) {
        for instance in decided {
            if let Some((_, value)) = self.learned(instance) {
                self.ext.sequence.push(instance, &value);
            }
        }
    }

    /// The number of instances whose value this node has learned.
    #[must_use]
    pub fn decided_count(&self) -> usize {
        usize::try_from(self.ext.sequence.summary().count).unwrap_or(usize::MAX)
    }

    /// The number of learned values in memory.
    pub(in crate::paxos) fn cached_count(&self) -> usize {
        self.ext.sequence.cached.len()
    }

    /// Returns the state of an instance for a client. If the decision is not durable yet, the node saves it first. So a
    /// decision that a client has seen survives even a power failure.
    pub(crate) fn report_instance(&mut self, instance: &Instance, out: &mut Out) -> Option<InstanceState> {
        let known = self.state(instance);
        if let Some((ballot, value)) = known.as_ref().and_then(|known| known.decided.clone()) {
            self.sync_decision(instance, ballot, value, out);
        }
        known
    }

    /// The outcome that every call gets if the instance is retired, or if this node has learned its value. `None` for
    /// any other instance.
    pub(super) fn final_outcome(
        &mut self,
        instance: &Instance,
        proposed: Option<&Value>,
        out: &mut Out,
    ) -> Option<Outcome> {
        if self.is_retired(instance) {
            return Some(Outcome::Retired);
        }
        let (ballot, value) = self.report_instance(instance, out)?.decided?;
        Some(Outcome::Chosen { ballot, yours: proposed == Some(&value), value, attempts: 0 })
    }

    /// The value that this node has learned in an instance, with its ballot.
    pub(in crate::paxos) fn learned(&self, instance: &Instance) -> Option<(Ballot, Value)> {
        match self.instances.get(instance) {
            Some(state) => state.decided.clone(),
            None => self.ext.sequence.evicted(instance),
        }
    }

    /// Whether this node has learned the instance's value. Does not load the value.
    pub fn is_learned(&self, instance: &Instance) -> bool {
        match self.instances.get(instance) {
            Some(state) => state.decided.is_some(),
            None => self.ext.sequence.evicted.count > 0 && self.ext.sequence.is_stored(instance),
        }
    }

    /// The digests of the names and of the values of the learned instances.
    pub(crate) fn digests(&self) -> (u64, u64) {
        (self.ext.sequence.summary().digest, self.ext.sequence.values)
    }

    /// Returns the digest of the values as it was when the digest of the names equalled `names`. Only recent digests
    /// are kept, so an older one gives `None`.
    pub(crate) fn digest_of_values(&self, names: u64) -> Option<u64> {
        let mut recent = iter::once(self.digests()).chain(self.ext.sequence.earlier.iter().copied());
        recent.find(|(known, _)| *known == names).map(|(_, values)| values)
    }

    /// The state of an instance, whether it is in memory or in the archive.
    #[must_use]
    pub fn state(&self, instance: &Instance) -> Option<InstanceState> {
        let archived =
            || self.ext.sequence.evicted(instance).map(|(ballot, value)| InstanceState::archived(ballot, value));
        self.instances.get(instance).cloned().or_else(archived)
    }

    /// The unretired instances from `first` on, in name order.
    pub fn states_from(&self, first: Bound<&str>) -> impl Iterator<Item = (Instance, InstanceState)> + use<'_> {
        let mut states = self.stored_states_from(first);
        iter::from_fn(move || {
            loop {
                let (instance, state) = states.next()?;
                let Some(prefix) = self.retired().covering(instance.as_str()) else { return Some((instance, state)) };
                let after_prefix = prefix.to_string() + &char::MAX.to_string().repeat(Instance::MAX_BYTES);
                states = self.stored_states_from(Excluded(&after_prefix));
            }
        })
    }

    /// The archive for a node that is reset to having learned nothing.
    pub(crate) fn empty_archive(&self) -> Archive {
        let source = self.ext.sequence.source().filter(|_| self.ext.sequence.summary().last == 0).cloned();
        Archive { source, ..Archive::default() }
    }

    /// Like [`Paxos::states_from`], but also includes retired instances that are not deleted yet.
    pub(super) fn stored_states_from(
        &self,
        first: Bound<&str>,
    ) -> impl Iterator<Item = (Instance, InstanceState)> + use<'_> {
        let mut in_memory = self.instances.range::<str, _>((first, Unbounded)).peekable();
        let archived = (self.ext.sequence.evicted.count > 0).then(|| self.ext.sequence.archive.named_from(first));
        let mut archived = archived.into_iter().flatten().peekable();
        iter::from_fn(move || {
            let next = in_memory.peek().map(|(instance, _)| *instance);
            if let Some(known) = archived.next_if(|known| next.is_none_or(|next| known.instance < *next)) {
                return Some((known.instance, InstanceState::archived(known.ballot, known.value)));
            }
            archived.next_if(|known| Some(&known.instance) == next);
            in_memory.next().map(|(instance, state)| (instance.clone(), state.clone()))
        })
    }

    /// The learned values from `first` on, in name order. Call `Paxos::report_instance` before reporting one.
    pub fn decisions_from(&self, first: Bound<&str>) -> impl Iterator<Item = Known> + use<'_> {
        self.states_from(first)
            .filter_map(|(instance, state)| state.decided.map(|(ballot, value)| Known { instance, ballot, value }))
    }

    /// The learned values after a number with their numbers, in that order.
    pub(in crate::paxos) fn learned_after(&self, number: u64) -> impl Iterator<Item = (u64, Known)> + '_ {
        let Sequence { archive, evicted, cached, .. } = &self.ext.sequence;
        let older = (number < evicted.last).then(|| archive.after(number).take_while(|(at, _)| *at <= evicted.last));
        let skipped = usize::try_from(number.saturating_sub(evicted.last)).unwrap_or(usize::MAX);
        let newer = cached.range(skipped.min(cached.len())..).filter_map(|(instance, summary)| {
            let (ballot, value) = self.learned(instance)?;
            Some((summary.last, Known { instance: instance.clone(), ballot, value }))
        });
        older.into_iter().flatten().chain(newer)
    }

    /// The number of instances for which this node has any state.
    #[must_use]
    pub fn instance_count(&self) -> usize {
        self.decided_count() + self.open_count()
    }

    /// The number of instances without a learned value.
    pub(super) fn open_count(&self) -> usize {
        self.instances.len().saturating_sub(self.cached_count())
    }

    /// Whether a read of the archive has failed, so that results may be incomplete.
    #[must_use]
    pub fn has_read_failed(&self) -> bool {
        self.ext.sequence.archive.source.as_ref().is_some_and(|source| source.has_failed())
    }

    /// Stores a learned value beside the acceptor's state.
    pub(super) fn record_decision(&mut self, instance: &Instance, ballot: Ballot, value: &Value, out: &mut Out) {
        self.instances.entry(instance.clone()).or_default().decided = Some((ballot, value.clone()));
        let record = Record::Decide { instance: instance.clone(), ballot, value: value.clone() };
        // The decision record normally needs no sync: a majority has saved its acceptances, and a new ballot would find
        // the value again. But a lab node never starts such a ballot by itself, so it must sync
        // the decision before it responds to a client.
        if self.proposers.contains_key(instance) && !self.options.resolves_instances() {
            out.save(record);
        } else {
            self.ext.unsynced.instances.insert(instance.clone());
            out.note(record);
        }
    }

    /// Replaces this node's state of an instance by its learned value.
    pub(super) fn archive(&mut self, instance: &Instance, ballot: Ballot, value: &Value, out: &mut Out) {
        self.instances.insert(instance.clone(), InstanceState::archived(ballot, value.clone()));
        self.ext.unsynced.in_archive = true;
        out.note(Record::Archive { instance: instance.clone(), ballot, value: value.clone() });
    }

    /// Makes the whole archive durable before any later effect. To force the sync, the node saves one archive record a
    /// second time.
    pub(crate) fn sync_archive(&mut self, out: &mut Out) {
        if !self.ext.unsynced.in_archive {
            return;
        }
        self.ext.unsynced.mark_archive_synced();
        let before_last = self.ext.sequence.summary().last.saturating_sub(1);
        if let Some((_, Known { instance, ballot, value })) = self.learned_after(before_last).next() {
            out.save(Record::Archive { instance, ballot, value });
        }
    }

    /// Shrinks the cache by evicting the oldest values that the store has written.
    pub(super) fn evict(&mut self, max_bytes: usize) {
        let Sequence { archive, evicted, cached, cached_bytes, .. } = &mut self.ext.sequence;
        let Some(source) = archive.source.as_ref().filter(|_| *cached_bytes > max_bytes) else { return };
        let written = source.last();
        while *cached_bytes > max_bytes && evicted.last < written {
            let Some((instance, summary)) = cached.pop_front() else { break };
            let value = self.instances.remove(&instance).and_then(|state| state.decided);
            *cached_bytes -= ENTRY_BYTES + value.map_or(0, |(_, value)| value.as_str().len());
            *evicted = summary;
        }
    }

    /// Handles a Prepare or an Accept for an archived instance. Returns `false` for any other message.
    pub(super) fn respond_from_archive(&self, from: NodeId, message: &Message, out: &mut Out) -> bool {
        let (Message::Prepare { instance, ballot } | Message::Accept { instance, ballot, .. }) = message else {
            return false;
        };
        let Some((chosen_in, chosen)) = self.options.archive.then(|| self.learned(instance)).flatten() else {
            return false;
        };
        let (instance, ballot) = (instance.clone(), *ballot);
        match message {
            _ if self.ext.recovering => out.ignore(from, "this node is recovering and may have lost promises"),
            _ if ballot < chosen_in => out.send(from, Message::Reject { instance, ballot, promised: chosen_in }),
            Message::Accept { value, .. } if *value != chosen => {
                out.ignore(from, "a different value was already chosen in this instance");
            }
            Message::Accept { .. } => out.send(from, Message::Accepted { instance, ballot }),
            _ => {
                out.send(from, Message::Promise { instance, ballot, accepted: reported_acceptance(chosen_in, chosen) })
            }
        }
        true
    }
}

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; a real node skips it.

/// P2c: a Promise reports the learned value as accepted.
fn reported_acceptance(ballot: Ballot, value: Value) -> Option<(Ballot, Value)> {
    mutant!(ArchiveHidesValue => return None);
    Some((ballot, value))
}

impl Paxos {
    /// A decision is durable before a client sees it.
    fn sync_decision(&mut self, instance: &Instance, ballot: Ballot, value: Value, out: &mut Out) {
        mutant!(TellsWhatWasNoted => return);
        self.sync_archive(out);
        if self.ext.unsynced.remove(instance) {
            out.save(Record::Decide { instance: instance.clone(), ballot, value });
        }
    }
}
