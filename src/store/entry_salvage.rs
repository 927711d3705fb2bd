//! Salvages the intact entries of a log row whose header is intact and whose entries fail the hash chain.
//!
//! The header gives the slot and chain hash at both ends of the row, and every entry stores its own chain hash.
//!
//! - An entry with a corrupt **hash** or **length**, or a flipped bit in its **epoch**, is restored: the chain confirms
//!   the corrected field.
//! - Any other **isolated corrupt entry** becomes a gap of one slot. Its successor confirms its stored hash, and so proves
//!   that no other entry lies between them. This holds for any number of such entries, provided that the count arrives at
//!   the row's last slot and hash.
//! - After **any other corruption**, such as a zeroed range or adjacent corrupt entries, slots cannot be counted. Only the
//!   prefix that chains from the row's start and the suffix that chains to its end are kept.
//!
//! A stale page may continue the chain with entries that a later leader replaced. So a run before a gap is kept only if
//! its last epoch recurs after it, or is the accepted one: two logs with entries of one epoch agree up to the earlier entry.
//!
//! The work is linear in the size of the row; when the budget is spent, unverified entries become a gap.
//!
//! # Caveats
//!
//! Slots across a gap are counted, not hashed. A foreign page would pass if its entries lined up with the lost ones in
//! offset, number and epoch, and both its ends fell between two entries or into an epoch field.

use std::iter;
use std::mem;

use synod_protocol::log::entries::{Entry, decode};
use synod_protocol::types::{Ballot, NodeId};

/// The layout of an entry's header, as `entries::encode` writes it: round, node, hash and length.
const NODE_OFFSET: usize = 8;
const HASH_OFFSET: usize = 12;
const LENGTH_OFFSET: usize = 20;
const HEADER_BYTES: usize = 24;
const NOOP_LENGTH: u32 = u32::MAX;
const MEMBERS_FLAG: u32 = 1 << 31;

/// The maximum number of consecutive entries that are hashed to verify the first of them. One matching stored hash is
/// enough, so the hashes before it may be corrupt.
const LOOKAHEAD: usize = 4;
/// Limits the work of a scan: it may decode and hash this many bytes per byte of the row.
const BUDGET_FACTOR: usize = 256;

/// A slot and the chain hash up to it.
pub(super) type Link = (u64, u64);

/// Consecutive verified entries.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Run {
    /// The slot and chain hash just before the first entry.
    pub(super) start: Link,
    pub(super) entries: Vec<Entry>,
}

impl Run {
    const fn empty(start: Link) -> Self {
        Self { start, entries: Vec::new() }
    }

    fn end(&self) -> Link {
        (self.start.0 + self.entries.len() as u64, self.entries.last().map_or(self.start.1, |entry| entry.hash))
    }
}

/// Finds the runs of verifiable entries in a corrupt log row, in slot order. `start` and `end` are the chain links
/// before and after the row. The last run always ends at `end`, and is the only run that may be empty. `accepted` is
/// the node's last accepted epoch, if known.
pub(super) fn intact_runs(bytes: &[u8], start: Link, end: Link, accepted: Option<Ballot>) -> Vec<Run> {
    let (mut runs, mut last) = Scanner::new(bytes, end).scan_forward(start);
    if last.end() != end {
        let prefix = runs.into_iter().next().unwrap_or(last);
        last = Scanner::new(bytes, end).scan_backward(start);
        runs = Vec::from_iter(confirmed_prefix(prefix, &last, accepted));
    }
    runs.retain(|run| !run.entries.is_empty());
    runs.push(last);
    runs
}

/// Returns the entries before a gap, unless they may come from a stale page.
fn confirmed_prefix(mut prefix: Run, suffix: &Run, accepted: Option<Ballot>) -> Option<Run> {
    if prefix.end().0 >= suffix.start.0 {
        prefix.entries.truncate(usize::try_from(suffix.start.0.checked_sub(prefix.start.0)?).ok()?);
        return (prefix.end() == suffix.start).then_some(prefix);
    }
    let epoch = Some(prefix.entries.last()?.epoch);
    (epoch == accepted || epoch == suffix.entries.first().map(|entry| entry.epoch)).then_some(prefix)
}

/// The unverified header at some offset.
#[derive(Clone, Copy)]
struct Header {
    epoch: Option<Ballot>,
    hash: u64,
    /// The offset after the entry, according to its length field.
    end: usize,
}

struct Scanner<'a> {
    bytes: &'a [u8],
    end: Link,
    budget_bytes: usize,
}

impl<'a> Scanner<'a> {
    const fn new(bytes: &'a [u8], end: Link) -> Self {
        Self { bytes, end, budget_bytes: bytes.len().saturating_mul(BUDGET_FACTOR) }
    }

    /// Follows the chain from the row's start across isolated corrupt entries. Returns the runs that end at such an
    /// entry, and the run in which the scan stopped.
    fn scan_forward(mut self, start: Link) -> (Vec<Run>, Run) {
        let (mut runs, mut run, mut offset) = (Vec::new(), Run::empty(start), 0);
        while run.end().0 < self.end.0 {
            let (slot, previous) = run.end();
            let Some(header) = self.header(offset) else { break };
            if let Some(entry) = self.verified_entry(offset, previous) {
                run.entries.push(entry);
                offset = header.end;
                continue;
            }
            let Some(next) = self.successor(offset, header) else { break };
            let later_epochs = [header.epoch, self.header(next).and_then(|next| next.epoch)];
            if let Some(entry) = self.with_restored_header(offset, next, previous) {
                run.entries.push(entry);
            } else if run.entries.last().is_none_or(|last| later_epochs.contains(&Some(last.epoch))) {
                runs.push(mem::replace(&mut run, Run::empty((slot + 1, header.hash))));
            } else {
                break;
            }
            offset = next;
        }
        (runs, run)
    }

    /// Follows the hash chain backwards from the end of the row, until an entry cannot be verified.
    fn scan_backward(mut self, start: Link) -> Run {
        let mut run = Run::empty(self.end);
        // The earliest entry found so far, with its offset. It joins `run` once the scan finds a preceding header whose
        // hash verifies it.
        let mut pending: Option<(usize, Entry)> = None;
        for offset in (0..self.bytes.len()).rev() {
            let Some(header) = self.header(offset) else { continue };
            match pending.take() {
                None if header.hash == run.start.1 => {}
                Some((at, entry))
                    if header.end == at
                        && run.start.0 > start.0
                        && self.charge_budget(HEADER_BYTES + entry.command.weight()).is_some()
                        && entry.follows(header.hash) =>
                {
                    run.start = (run.start.0 - 1, header.hash);
                    run.entries.push(entry);
                }
                unchanged => {
                    pending = unchanged;
                    continue;
                }
            }
            let Some((entry, _)) = self.entry(offset) else { break };
            pending = Some((offset, entry));
        }
        run.entries.reverse();
        run
    }

    /// Returns the entry at `offset` if it continues the hash chain from `previous`. The entry's own stored hash may be
    /// corrupt, provided that the stored hash of a later entry confirms the chain.
    fn verified_entry(&mut self, mut offset: usize, mut previous: u64) -> Option<Entry> {
        let mut first = None;
        for _ in 0..LOOKAHEAD {
            let (stored, next) = self.entry(offset)?;
            let entry = Entry::after(previous, stored.epoch, stored.command);
            (offset, previous) = (next, entry.hash);
            first.get_or_insert(entry);
            if previous == stored.hash || previous == self.end.1 {
                return first;
            }
        }
        None
    }

    /// Searches for the entry that continues the chain from this header's hash, and returns its offset. If the header
    /// belongs to the last entry, returns the length of the row.
    fn successor(&mut self, offset: usize, header: Header) -> Option<usize> {
        if header.hash == self.end.1 {
            return Some(self.bytes.len());
        }
        let mut candidates = iter::once(header.end).chain(offset + HEADER_BYTES..self.bytes.len());
        candidates.find(|&next| self.verified_entry(next, header.hash).is_some())
    }

    /// The entry between two offsets, if it continues the hash chain from `previous` once its length field or one bit
    /// of its epoch is corrected.
    fn with_restored_header(&mut self, offset: usize, end: usize, previous: u64) -> Option<Entry> {
        let mut bytes = self.bytes.get(offset..end)?.to_vec();
        let stored: [u8; HEADER_BYTES] = *bytes.first_chunk()?;
        let length = u32::try_from(bytes.len() - HEADER_BYTES).ok()?;
        let with_length = |length: u32| {
            let mut header = stored;
            header[LENGTH_OFFSET..].copy_from_slice(&length.to_le_bytes());
            header
        };
        let with_flipped = |bit: usize| {
            let mut header = stored;
            header[bit / 8] ^= 1 << (bit % 8);
            header
        };
        let lengths = [length, length | MEMBERS_FLAG, NOOP_LENGTH].map(with_length);
        lengths.into_iter().chain((0..8 * HASH_OFFSET).map(with_flipped)).find_map(|header| {
            self.charge_budget(bytes.len())?;
            bytes[..HEADER_BYTES].copy_from_slice(&header);
            let [entry]: [Entry; 1] = decode(&bytes)?.try_into().ok()?;
            entry.follows(previous).then_some(entry)
        })
    }

    /// The unverified entry at an offset, and the offset after it.
    fn entry(&mut self, offset: usize) -> Option<(Entry, usize)> {
        let header = self.header(offset).filter(|header| header.epoch.is_some())?;
        let bytes = self.bytes.get(offset..header.end)?;
        self.charge_budget(bytes.len())?;
        Some((decode(bytes)?.pop()?, header.end))
    }

    fn header(&self, offset: usize) -> Option<Header> {
        let header: &[u8; HEADER_BYTES] = self.bytes.get(offset..)?.first_chunk()?;
        let length = match u32::from_le_bytes(*header[LENGTH_OFFSET..].first_chunk()?) {
            NOOP_LENGTH => 0,
            length => length & !MEMBERS_FLAG,
        };
        let round = u64::from_le_bytes(*header.first_chunk()?);
        let node = NodeId::new(u32::from_le_bytes(*header[NODE_OFFSET..].first_chunk()?));
        Some(Header {
            epoch: node.map(|node| Ballot { round, node }),
            hash: u64::from_le_bytes(*header[HASH_OFFSET..].first_chunk()?),
            end: (offset + HEADER_BYTES).saturating_add(usize::try_from(length).ok()?),
        })
    }

    /// Charges these bytes to the budget; `None` if it does not cover them.
    fn charge_budget(&mut self, bytes: usize) -> Option<()> {
        self.budget_bytes = self.budget_bytes.checked_sub(bytes)?;
        Some(())
    }
}
