//! Log entries: consecutively numbered, and linked by a hash chain.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use xxhash_rust::xxh3::Xxh3Default;

use super::members::Membership;
use crate::cluster::ClusterId;
use crate::types::{Ballot, NodeId};

/// The content of an entry.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Command {
    /// A no-op: the first entry of an epoch, whose commit also commits all earlier entries.
    Noop,
    /// A command for the services, opaque to the log.
    Service(Arc<[u8]>),
    /// A new membership, which is effective from this entry on.
    Members(Arc<Membership>),
    /// Chooses the cluster's ID, and is otherwise like [`Command::Noop`]. A log has at most one.
    Identify(ClusterId),
}

/// [`Command::Identify`] is encoded as a service command that starts with these bytes. The bytes denote command version
/// 0, which no service command has.
const IDENTIFY: &[u8; 16] = b"\0\0\0\0\0\0\0\0\0cluster";

fn encode_id(id: ClusterId) -> Vec<u8> {
    [&IDENTIFY[..], &id.random.to_le_bytes(), &id.generation.to_le_bytes()].concat()
}

fn decode_id(bytes: &[u8]) -> Option<ClusterId> {
    let ([random, generation], []) = bytes.strip_prefix(IDENTIFY)?.as_chunks() else { return None };
    Some(ClusterId { random: u64::from_le_bytes(*random), generation: u64::from_le_bytes(*generation) })
}

impl Command {
    /// The size in bytes, for limits.
    #[must_use]
    pub fn weight(&self) -> usize {
        match self {
            Self::Noop => 0,
            Self::Service(bytes) => bytes.len(),
            Self::Members(members) => members.encoded_len(),
            Self::Identify(_) => 2 * IDENTIFY.len(),
        }
    }
}

/// One entry of the log.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Entry {
    /// The epoch of the leader that appended this entry. Epoch and slot together identify the entry.
    pub epoch: Ballot,
    /// The content.
    pub command: Command,
    /// A hash of this entry and all entries before it.
    pub hash: u64,
}

impl Entry {
    /// Creates an entry. `previous` is the chain hash of the entry before it.
    #[must_use]
    pub fn after(previous: u64, epoch: Ballot, command: Command) -> Self {
        let hash = chain_hash(previous, epoch, &command);
        Self { epoch, command, hash }
    }

    /// Whether this entry continues the hash chain from the hash `previous`.
    #[must_use]
    pub fn follows(&self, previous: u64) -> bool {
        self.hash == chain_hash(previous, self.epoch, &self.command)
    }
}

fn chain_hash(previous: u64, epoch: Ballot, command: &Command) -> u64 {
    let mut hasher = Xxh3Default::new();
    hasher.update(&previous.to_le_bytes());
    hasher.update(&epoch.round.to_le_bytes());
    hasher.update(&epoch.node.number().to_le_bytes());
    match command {
        Command::Noop => hasher.update(&[0]),
        Command::Service(bytes) => {
            hasher.update(&[1]);
            hasher.update(bytes);
        }
        Command::Members(members) => {
            hasher.update(&[2]);
            hasher.update(&members.encode());
        }
        Command::Identify(id) => {
            hasher.update(&[1]);
            hasher.update(&encode_id(*id));
        }
    }
    hasher.digest()
}

/// Entries that a snapshot has replaced. Freeing up to a million entries is slow, so the caller should drop them where
/// no client waits.
pub type Compacted = VecDeque<Entry>;

/// A contiguous range of entries; a snapshot replaces those before it. Slots count from 1.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub struct Entries {
    base: u64,
    base_hash: u64,
    entries: VecDeque<Entry>,
    weight: usize,
    /// The membership entries in the range, by slot.
    members: BTreeMap<u64, Arc<Membership>>,
}

impl Entries {
    /// An empty range after the slot `base`, whose entry has this hash.
    #[must_use]
    pub const fn after(base: u64, base_hash: u64) -> Self {
        Self { base, base_hash, entries: VecDeque::new(), weight: 0, members: BTreeMap::new() }
    }

    /// The last slot before the range; 0 if the log is complete from its beginning.
    #[must_use]
    pub const fn base(&self) -> u64 {
        self.base
    }

    /// The last slot.
    #[must_use]
    pub fn length(&self) -> u64 {
        self.base + self.entries.len() as u64
    }

    /// The total size of the commands.
    #[must_use]
    pub(crate) const fn weight(&self) -> usize {
        self.weight
    }

    /// The entry in a slot.
    #[must_use]
    pub fn get(&self, slot: u64) -> Option<&Entry> {
        let at = slot.checked_sub(self.base)?.checked_sub(1)?;
        self.entries.get(usize::try_from(at).ok()?)
    }

    /// The hash of the chain up to this slot, if it is known.
    #[must_use]
    pub fn hash_at(&self, slot: u64) -> Option<u64> {
        if slot == self.base { Some(self.base_hash) } else { self.get(slot).map(|entry| entry.hash) }
    }

    /// The hash of the chain up to the last slot.
    #[must_use]
    pub fn last_hash(&self) -> u64 {
        self.entries.back().map_or(self.base_hash, |entry| entry.hash)
    }

    /// Appends a command in an epoch.
    pub fn append(&mut self, epoch: Ballot, command: Command) {
        let entry = Entry::after(self.last_hash(), epoch, command);
        self.push(entry);
    }

    /// Appends an entry from another node; `false`, and no change, if it does not continue the hash chain.
    pub fn extend(&mut self, entry: Entry) -> bool {
        let fits = entry.follows(self.last_hash());
        if fits {
            self.push(entry);
        }
        fits
    }

    fn push(&mut self, entry: Entry) {
        self.weight += entry.command.weight();
        if let Command::Members(members) = &entry.command {
            self.members.insert(self.length() + 1, members.clone());
        }
        self.entries.push_back(entry);
    }

    /// Removes all entries after this slot.
    pub fn truncate(&mut self, last: u64) {
        while self.length() > last {
            let Some(entry) = self.entries.pop_back() else { break };
            self.weight -= entry.command.weight();
        }
        while self.members.last_key_value().is_some_and(|(slot, _)| *slot > last) {
            self.members.pop_last();
        }
    }

    /// Removes all entries up to this slot, and returns them.
    pub fn forget(&mut self, through: u64) -> Compacted {
        let count = usize::try_from(through.min(self.length()).saturating_sub(self.base)).unwrap_or_default();
        if count == 0 {
            return Compacted::default();
        }
        // Allocates the old capacity again. Few entries remain now, but the log will soon grow back to its former
        // length.
        let mut rest = VecDeque::with_capacity(self.entries.len());
        rest.extend(self.entries.drain(count..));
        let gone = std::mem::replace(&mut self.entries, rest);
        self.weight = self.entries.iter().map(|entry| entry.command.weight()).sum();
        self.base += count as u64;
        self.base_hash = gone.back().map_or(self.base_hash, |last| last.hash);
        while self.members.first_key_value().is_some_and(|(slot, _)| *slot <= self.base) {
            self.members.pop_first();
        }
        gone
    }

    /// The last membership with a slot in `after + 1..=through`, and that slot.
    #[must_use]
    pub fn members(&self, after: u64, through: u64) -> Option<(u64, &Arc<Membership>)> {
        let (slot, members) = self.members.range(..=through).next_back()?;
        (*slot > after).then_some((*slot, members))
    }

    /// The slot of the first membership after a slot.
    pub(super) fn next_members(&self, after: u64) -> Option<u64> {
        self.members.range(after.saturating_add(1)..).next().map(|(slot, _)| *slot)
    }

    /// Up to `most` entries after a slot, of at most `most_bytes` in total. The first entry is included whatever its
    /// size.
    #[must_use]
    pub fn page(&self, after: u64, most: usize, most_bytes: usize) -> Vec<Entry> {
        let Some(skip) = after.checked_sub(self.base).and_then(|skip| usize::try_from(skip).ok()) else {
            return Vec::new();
        };
        first_page(self.entries.iter().skip(skip), most, most_bytes)
    }
}

/// Takes up to `most` entries, of at most `most_bytes` in total. The first entry is taken whatever its size.
pub(super) fn first_page<'a>(entries: impl Iterator<Item = &'a Entry>, most: usize, most_bytes: usize) -> Vec<Entry> {
    let mut bytes = 0;
    let fits = |(at, entry): &(usize, &Entry)| {
        bytes += entry.command.weight();
        *at == 0 || bytes <= most_bytes
    };
    entries.take(most).enumerate().take_while(fits).map(|(_, entry)| entry.clone()).collect()
}

/// Encodes entries for disk and network. Each has, in little-endian, the epoch's round (8 bytes) and node (4), the hash
/// (8), the command's length (4), and the command. An empty entry has the length `u32::MAX`; for a membership the
/// highest bit is set.
#[must_use]
pub fn encode(entries: &[Entry]) -> Vec<u8> {
    let weight: usize = entries.iter().map(|entry| HEADER + entry.command.weight()).sum();
    let mut bytes = Vec::with_capacity(weight);
    for Entry { epoch, command, hash } in entries {
        let encoded;
        let (length, content): (u32, &[u8]) = match command {
            Command::Noop => (u32::MAX, &[]),
            // The length fits into 32 bits, because commands arrive in request bodies, which are limited to far less
            // than 4 GiB.
            Command::Service(content) => (u32::try_from(content.len()).unwrap_or(MEMBERS - 1), content),
            Command::Members(members) => {
                encoded = members.encode();
                (MEMBERS | u32::try_from(encoded.len()).unwrap_or_default(), &encoded)
            }
            Command::Identify(id) => {
                encoded = encode_id(*id);
                (u32::try_from(encoded.len()).unwrap_or_default(), &encoded)
            }
        };
        bytes.extend_from_slice(&epoch.round.to_le_bytes());
        bytes.extend_from_slice(&epoch.node.number().to_le_bytes());
        bytes.extend_from_slice(&hash.to_le_bytes());
        bytes.extend_from_slice(&length.to_le_bytes());
        bytes.extend_from_slice(content);
    }
    bytes
}

/// Decodes the result of [`encode`]; `None` for anything else. The hashes are not verified.
#[must_use]
pub fn decode(mut bytes: &[u8]) -> Option<Vec<Entry>> {
    let mut entries = Vec::new();
    while !bytes.is_empty() {
        let round = u64::from_le_bytes(*bytes.split_off(..8)?.first_chunk()?);
        let node = u32::from_le_bytes(*bytes.split_off(..4)?.first_chunk()?);
        let hash = u64::from_le_bytes(*bytes.split_off(..8)?.first_chunk()?);
        let length = u32::from_le_bytes(*bytes.split_off(..4)?.first_chunk()?);
        let command = match length {
            u32::MAX => Command::Noop,
            length if length & MEMBERS != 0 => {
                let content = bytes.split_off(..usize::try_from(length & !MEMBERS).ok()?)?;
                Command::Members(Arc::new(Membership::decode(content)?))
            }
            length => {
                let content = bytes.split_off(..usize::try_from(length).ok()?)?;
                decode_id(content).map_or_else(|| Command::Service(Arc::from(content)), Command::Identify)
            }
        };
        entries.push(Entry { epoch: Ballot { round, node: NodeId::new(node)? }, command, hash });
    }
    Some(entries)
}

const HEADER: usize = 24;
/// The bit in a command's length that marks a membership.
const MEMBERS: u32 = 1 << 31;

/// Whether these entries continue the hash chain from this hash.
pub(super) fn continues_chain(hash: u64, entries: &[Entry]) -> bool {
    let mut previous = hash;
    entries.iter().all(|entry| entry.follows(std::mem::replace(&mut previous, entry.hash)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn epoch(round: u64) -> Ballot {
        Ballot { round, node: NodeId::new(1).unwrap() }
    }

    fn command(text: &str) -> Command {
        Command::Service(Arc::from(text.as_bytes()))
    }

    fn members(count: u32) -> Arc<Membership> {
        let ids = (1..=count).map(|id| NodeId::new(id).unwrap());
        Arc::new(crate::quorum::Members::new(ids).unwrap().into())
    }

    fn log(texts: &[&str]) -> Entries {
        let mut entries = Entries::default();
        texts.iter().for_each(|text| entries.append(epoch(1), command(text)));
        entries
    }

    #[test]
    fn slots_are_stable_under_compaction_and_truncation() {
        let mut entries = log(&["a", "b", "c", "d"]);
        let whole = entries.clone();
        entries.forget(2);
        assert_eq!((entries.base(), entries.length(), entries.weight()), (2, 4, 2));
        assert_eq!(entries.get(2), None);
        assert_eq!(entries.get(3), whole.get(3));
        assert_eq!(entries.hash_at(2), whole.hash_at(2));
        entries.truncate(3);
        assert_eq!((entries.base(), entries.length()), (2, 3));
        entries.truncate(0);
        assert_eq!((entries.base(), entries.length(), entries.weight()), (2, 2, 0));
        assert_eq!(Some(entries.last_hash()), whole.hash_at(2));
        assert!(entries.extend(whole.get(3).unwrap().clone()));
        assert!(entries.extend(whole.get(4).unwrap().clone()));
        assert_eq!(entries.last_hash(), whole.last_hash());
    }

    #[test]
    fn memberships_follow_append_truncation_and_compaction() {
        let mut entries = log(&["a"]);
        for count in [3, 4] {
            entries.append(epoch(1), Command::Members(members(count)));
            entries.append(epoch(1), command("b"));
        }
        let found = |entries: &Entries, after, through| {
            entries.members(after, through).map(|(slot, members)| (slot, members.members().len()))
        };
        assert_eq!([5, 3, 1].map(|through| found(&entries, 0, through)), [Some((4, 4)), Some((2, 3)), None]);
        assert_eq!(found(&entries, 4, 5), None);
        let mut shorter = entries.clone();
        shorter.truncate(3);
        assert_eq!(found(&shorter, 0, 9), Some((2, 3)));
        entries.forget(2);
        assert_eq!((found(&entries, 0, 3), found(&entries, 0, 5)), (None, Some((4, 4))));
    }

    #[test]
    fn hash_chain_detects_changed_missing_or_replaced_entries() {
        let entries = log(&["a", "b", "c"]);
        let mut other = log(&["a"]);
        assert!(!other.extend(entries.get(3).unwrap().clone()), "left out");
        let mut changed = entries.get(2).unwrap().clone();
        changed.command = command("x");
        assert!(!other.extend(changed), "changed");
        let mut later = entries.get(2).unwrap().clone();
        later.epoch = epoch(2);
        assert!(!other.extend(later), "of another epoch");
        assert!(other.extend(entries.get(2).unwrap().clone()));
    }

    #[test]
    fn encoding_round_trips() {
        let mut entries = log(&["", "b", "cc"]);
        entries.append(epoch(u64::MAX), Command::Noop);
        entries.append(epoch(u64::MAX), Command::Members(members(3)));
        entries.append(epoch(u64::MAX), Command::Identify(ClusterId { random: u64::MAX, generation: 2 }));
        let all = entries.page(0, 10, 100);
        let bytes = encode(&all);
        assert_eq!(decode(&bytes).unwrap(), all);
        for cut in 1..bytes.len() {
            assert!(decode(&bytes[..cut]).is_none_or(|some| some.len() < all.len()), "cut at {cut}");
        }
        assert_eq!(decode(&[0; 24]), None, "node 0 is the guest");
    }

    #[test]
    fn pages_are_bounded_but_never_empty_before_the_end() {
        let entries = log(&["aaaa", "bbbb", "cccc", "dddd"]);
        assert_eq!(entries.page(0, 10, 8).len(), 2);
        assert_eq!(entries.page(1, 10, 1).len(), 1);
        assert_eq!(entries.page(0, 3, 100).len(), 3);
        assert_eq!(entries.page(4, 10, 100).len(), 0);
        assert_eq!(entries.page(9, 10, 100).len(), 0);
    }
}
