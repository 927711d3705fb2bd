//! Reads the replicated log and finds missing entries.
//!
//! The rows form a hash chain: each row stores the hash before its first entry, and its entries extend the chain to the
//! next row. So a corrupt, missing or stale row leaves a [`Gap`] between two known hashes, and any entries that connect
//! them are the right ones. Within a corrupt row, only the entries that cannot be verified become gaps
//! ([`entry_salvage`]).
//!
//! No later row confirms the end of the log. The seal, the commit index and the length at the start of the epoch are only
//! lower bounds: they can show that rows are missing, but not how many. [`Tail::judge`] has the cases.

use std::cmp::Ordering::{self, Equal, Greater, Less};
use std::collections::VecDeque;

use rusqlite::{Connection, params_from_iter};
use synod_protocol::log::entries::{Entries, Entry, decode};
use synod_protocol::log::state::{Gap, Snapshot};
use synod_protocol::mutant;
use synod_protocol::types::Ballot;

use super::entry_salvage::{self, Link, Run};
use super::log_tables::{Epochs, NewRow, gap_report, parse_gap_report, row_checksum};
use super::schema::{as_bits, as_blob, as_int};

/// The facts about the log that are stored outside its rows, against which the rows are checked.
#[derive(Debug, Default)]
pub(super) struct Evidence<'a> {
    pub(super) snapshot: Option<&'a Snapshot>,
    pub(super) epochs: Epochs,
    /// Whether the row of `log_epoch` is intact.
    pub(super) is_epoch_intact: bool,
    /// The commit index: entries up to this slot are chosen, so no other log has different ones.
    pub(super) committed: u64,
    /// The end of the gap at the log's end, if one was found earlier.
    pub(super) lost: Option<Link>,
    /// The end of the log according to the seal, unless the log may have been replaced since.
    pub(super) sealed: Option<Link>,
}

/// What is known about the end of the log.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Tail {
    /// Nothing contradicts it. Any missing entries are gaps between known hashes.
    #[default]
    Known,
    /// Accepted entries may be missing beyond it, so the node must recover from its peers before it votes.
    InDoubt(&'static str),
}

impl Tail {
    /// `length` compares the end of the rows with the highest lower bound.
    const fn judge(continues_snapshot: bool, has_suspect_row: bool, length: Ordering) -> Self {
        match (continues_snapshot, has_suspect_row, length) {
            (false, _, _) => Self::InDoubt("the rows do not continue the snapshot"),
            (true, true, _) => Self::InDoubt("a row is stale or unreadable"),
            (true, false, Less) => Self::InDoubt("the log was longer"),
            (true, false, Equal | Greater) => Self::Known,
        }
    }
}

/// The result of reading the log.
#[derive(Debug, Default)]
pub(super) struct LogScan {
    pub(super) rows: u64,
    pub(super) entries: Entries,
    pub(super) gaps: VecDeque<Gap>,
    /// The newly found corruption that needs a peer to repair.
    pub(super) notes: Vec<String>,
    /// The corruption that the store repairs from the remaining data.
    pub(super) repaired: Vec<String>,
    pub(super) tail: Tail,
    /// Whether a row is stale, contradicts the evidence, or has an unknown end. It may hide newer rows.
    has_suspect_row: bool,
    /// Whether a row does not continue the previous one, or the last rows are missing.
    has_missing_link: bool,
    /// The highest epoch of an entry.
    pub(super) newest: Option<Ballot>,
    /// The highest batch number of any row.
    pub(super) batch: u64,
    /// The keys of rows to be deleted.
    pub(super) bad: Vec<i64>,
    /// The verified entries of corrupt rows, with the key of their row. The repair writes each run as a new row.
    pub(super) salvaged: Vec<(i64, Run)>,
    /// The end of the gap at the log's end, if there is one.
    pub(super) lost: Option<Link>,
}

/// The highest batch number among the rows whose checksum is correct; their entries may be corrupt.
pub(super) fn highest_intact_batch(connection: &Connection) -> rusqlite::Result<u64> {
    let mut newest = 0;
    let mut statement = connection.prepare("SELECT first, last, before, hash, batch, crc FROM log")?;
    let mut rows = statement.query([])?;
    while let Some(row) = rows.next()? {
        let mut fields = [0_u64; 5];
        let mut is_readable = true;
        for (at, field) in fields.iter_mut().enumerate() {
            match as_bits(row.get_ref(at)?) {
                Some(number) => *field = number,
                None => is_readable = false,
            }
        }
        let [first, last, before, hash, batch] = fields;
        let crc = i64::from(row_checksum(first, last, before, hash, batch));
        if is_readable && as_int(row.get_ref(5)?) == Some(crc) {
            newest = newest.max(batch);
        }
    }
    Ok(newest)
}

/// An unverified row of `log`.
struct Row {
    key: i64,
    last: u64,
    before: u64,
    hash: u64,
    batch: u64,
    /// Whether all fields but the entries are intact.
    is_intact: bool,
    /// `None` if the entries cannot be decoded.
    entries: Option<Vec<Entry>>,
}

impl Row {
    fn read(row: &rusqlite::Row<'_>) -> rusqlite::Result<Option<Self>> {
        let field = |at| row.get_ref(at);
        let Some(key) = as_int(field(0)?) else { return Ok(None) };
        let numbers = [field(1)?, field(2)?, field(3)?, field(4)?].map(as_bits);
        let [last, before, hash, batch] = numbers.map(Option::unwrap_or_default);
        let crc = i64::from(row_checksum(key.cast_unsigned(), last, before, hash, batch));
        let is_intact = as_int(field(5)?) == Some(crc) && numbers.iter().all(Option::is_some);
        let entries = as_blob(field(6)?).and_then(decode).filter(|entries| !entries.is_empty());
        Ok(Some(Self { key, last, before, hash, batch, is_intact, entries }))
    }

    const fn first(&self) -> u64 {
        self.key.cast_unsigned()
    }

    /// Returns the row's entries if they continue the hash chain from `from`. If the row's checksum is valid, the
    /// entries must also end at the last slot and hash that the row stores.
    fn chained_entries(&self, from: u64) -> Option<&[Entry]> {
        let entries = self.entries.as_deref()?;
        let mut previous = from;
        for entry in entries {
            if !entry.follows(previous) {
                return None;
            }
            previous = entry.hash;
        }
        let end = self.first().wrapping_add(entries.len() as u64).wrapping_sub(1);
        (!self.is_intact || (end, previous) == (self.last, self.hash)).then_some(entries)
    }
}

/// Reads all rows of the log, and the one that is still in the vote file.
pub(super) fn read(
    connection: &Connection,
    new: Option<&NewRow>,
    evidence: &Evidence<'_>,
) -> rusqlite::Result<LogScan> {
    let mut found = LogScan { batch: evidence.epochs.batch, ..LogScan::default() };
    let covered = evidence.snapshot.map_or((0, 0), |snapshot| (snapshot.slot, snapshot.hash));
    let mut begun = false;
    // Whether the scan has skipped a corrupt row without knowing the slot at which that row ends.
    let mut is_end_unknown = false;
    let union = if new.is_some() { "UNION ALL SELECT ?1, ?2, ?3, ?4, ?5, ?6, ?7" } else { "" };
    let query = format!("SELECT first, last, before, hash, batch, crc, entries FROM log {union} ORDER BY first");
    let mut statement = connection.prepare(&query)?;
    let mut rows = statement.query(params_from_iter(new.into_iter().flat_map(NewRow::fields)))?;
    while let Some(stored) = rows.next()? {
        found.rows += 1;
        let Some(row) = Row::read(stored)? else {
            is_end_unknown = true;
            continue;
        };
        if row.is_intact {
            found.batch = found.batch.max(row.batch);
        }
        let (start, since) = (evidence.epochs.start, evidence.epochs.since);
        if row.is_intact && evidence.is_epoch_intact && row.last > start && row.batch < since {
            // This row predates the accepted epoch, so it comes from a stale page. That page may also have overwritten
            // newer rows.
            found.repaired.push(format!("the row of entry {} is stale", row.first()));
            found.bad.push(row.key);
            found.has_suspect_row = true;
            continue;
        }
        if !begun {
            let is_chained = row.is_intact || row.chained_entries(row.before).is_some();
            let from = match row.first() {
                1 => (0, 0),
                first if is_chained && first.wrapping_sub(1) <= covered.0 => (first - 1, row.before),
                first if is_chained || first.wrapping_sub(1) > covered.0 => covered,
                first => {
                    // This corrupt row begins inside the snapshot, so skip it. If it extended beyond the snapshot, the
                    // next row will reveal the gap.
                    found.repaired.push(format!("the row of entry {first}"));
                    found.bad.push(row.key);
                    is_end_unknown = true;
                    continue;
                }
            };
            found.entries = Entries::after(from.0, from.1);
            begun = true;
        }
        let (end, hash) = found.end();
        if row.first() == end + 1
            && let Some(entries) = row.chained_entries(hash)
        {
            if !row.is_intact || row.before != hash {
                found.repaired.push(format!("the row of entry {}", row.first()));
                found.salvaged.push((row.key, Run { start: (end, hash), entries: entries.to_vec() }));
            }
            found.extend(entries.to_vec());
            is_end_unknown = false;
        } else if row.is_intact && row.first() > end {
            if row.first() == end + 1 && row.before != hash {
                // This row does not continue the previous row's hash, so one of the two is stale. Committed entries are
                // the same in every version of the log, so drop only the uncommitted entries read so far.
                found.truncate(evidence.committed.max(covered.0));
                found.has_suspect_row = true;
            }
            let start = row.first() - 1;
            found.has_missing_link |= (start, row.before) != (end, hash);
            match row.chained_entries(row.before) {
                Some(entries) => found.add_gap(Gap { through: start, hash: row.before, rest: entries.to_vec() }, true),
                None => {
                    let bytes = salvageable_bytes(stored.get_ref(6)?);
                    let accepted = evidence.epochs.accepted.filter(|_| evidence.is_epoch_intact);
                    let runs = entry_salvage::intact_runs(bytes, (start, row.before), (row.last, row.hash), accepted);
                    found.replace_row(row.key, runs);
                }
            }
            is_end_unknown = false;
        } else {
            found.bad.push(row.key);
            is_end_unknown |= row.first() > end;
            // A row that overlaps the previous row comes from a stale page. That page may also have overwritten newer
            // rows.
            found.has_suspect_row |= row.first() <= end;
            if row.first() <= end {
                found.repaired.push(format!("the row of entry {}", row.first()));
            }
        }
    }
    if !begun {
        found.entries = Entries::after(covered.0, covered.1);
    }
    found.has_suspect_row |= is_end_unknown;
    if evidence.is_epoch_intact {
        found.drop_stale(&evidence.epochs);
    }
    let length = found.check_end(evidence);
    let continues_snapshot = found.skip_covered(covered);
    found.tail = Tail::judge(continues_snapshot, found.has_suspect_row, length);
    let is_covered = |note: &String| parse_gap_report(note).is_some_and(|(_, last)| last <= covered.0);
    let (repaired, notes) = std::mem::take(&mut found.notes).into_iter().partition(is_covered);
    found.notes = notes;
    found.repaired.extend::<Vec<String>>(repaired);
    Ok(found)
}

impl LogScan {
    /// Whether the hash chain is broken. The entries before the break then cannot be verified against the later ones.
    pub(super) const fn is_unlinked(&self) -> bool {
        self.has_missing_link || matches!(self.tail, Tail::InDoubt(_))
    }

    /// The end of the rows read so far.
    fn end(&self) -> Link {
        let Some(gap) = self.gaps.back() else { return (self.entries.length(), self.entries.last_hash()) };
        let hash = gap.rest.last().map_or(gap.hash, |entry| entry.hash);
        (gap.through + gap.rest.len() as u64, hash)
    }

    /// The hash of the chain up to a slot, if known.
    fn hash_at(&self, slot: u64) -> Option<u64> {
        let in_gap = |gap: &Gap| {
            let at = slot.checked_sub(gap.through)?;
            match usize::try_from(at).ok()? {
                0 => Some(gap.hash),
                at => gap.rest.get(at - 1).map(|entry| entry.hash),
            }
        };
        self.entries.hash_at(slot).or_else(|| self.gaps.iter().find_map(in_gap))
    }

    fn extend(&mut self, entries: Vec<Entry>) {
        self.newest = self.newest.max(entries.iter().map(|entry| entry.epoch).max());
        match self.gaps.back_mut() {
            Some(gap) => gap.rest.extend(entries),
            None => {
                for entry in entries {
                    let fits = self.entries.extend(entry);
                    debug_assert!(fits, "the hash chain was verified");
                }
            }
        }
    }

    /// Replaces a corrupt row with its salvaged runs.
    fn replace_row(&mut self, key: i64, runs: Vec<Run>) {
        self.bad.push(key);
        if runs.iter().any(|run| !run.entries.is_empty()) {
            // The row must be rewritten even if it leaves no new gap.
            self.repaired.push(format!("the row of entry {key}"));
        }
        for run in runs {
            let ((through, hash), rest) = (run.start, run.entries.clone());
            if run.start == self.end() {
                self.extend(rest);
            } else {
                self.add_gap(Gap { through, hash, rest }, true);
            }
            self.salvaged.push((key, run));
        }
    }

    /// Records that entries are missing up to the end of `gap`.
    fn add_gap(&mut self, mut gap: Gap, is_new_gap: bool) {
        if is_new_gap {
            let first = self.end().0 + 1;
            self.notes.push(gap_report(first, gap.through));
        }
        let rest = std::mem::take(&mut gap.rest);
        match self.gaps.back_mut() {
            // There are no entries between the two gaps, so they become one.
            Some(last) if last.rest.is_empty() => *last = gap,
            _ => self.gaps.push_back(gap),
        }
        self.extend(rest);
    }

    /// Drops the entries after `slot`, but only those that follow the last gap.
    fn truncate(&mut self, slot: u64) {
        match self.gaps.back_mut() {
            Some(gap) => gap.rest.truncate(usize::try_from(slot.saturating_sub(gap.through)).unwrap_or(usize::MAX)),
            None => self.entries.truncate(slot),
        }
    }

    /// Drops stale entries: after [`Epochs::floor`], only entries of the accepted epoch are valid.
    fn drop_stale(&mut self, epochs: &Epochs) {
        if self.newest > epochs.accepted {
            // The log has entries from a later epoch than `log_epoch` records. So `log_epoch` is stale, and cannot be
            // used to judge the entries.
            return;
        }
        let (floor, _) = epochs.floor;
        let is_stale = |slot: u64, entry: &Entry| slot > floor && Some(entry.epoch) != epochs.accepted;
        let start = self.entries.base() + 1;
        let in_entries = (start..=self.entries.length())
            .find(|slot| self.entries.get(*slot).is_some_and(|entry| is_stale(*slot, entry)));
        let in_rest = || {
            self.gaps.iter().find_map(|gap| {
                let mut slots = (gap.through + 1..).zip(&gap.rest);
                slots.find(|(slot, entry)| is_stale(*slot, entry)).map(|(slot, _)| slot)
            })
        };
        let Some(first) = in_entries.or_else(in_rest) else { return };
        self.notes.push(format!("stale entries from {first} on"));
        self.has_suspect_row = true;
        self.drop_after(first - 1);
    }

    /// Drops everything after a slot.
    fn drop_after(&mut self, slot: u64) {
        while self.gaps.back().is_some_and(|gap| gap.through >= slot) {
            self.gaps.pop_back();
        }
        self.truncate(slot);
    }

    /// Compares the end of the rows with its lower bounds, and adds a gap for the entries that they show to be missing.
    fn check_end(&mut self, evidence: &Evidence<'_>) -> Ordering {
        let floor = Some(evidence.epochs.floor).filter(|floor| floor.0 > 0 && evidence.is_epoch_intact);
        if let Some((slot, hash)) = floor
            && self.hash_at(slot).is_some_and(|found| found != hash)
        {
            // The entries up to `slot` are stale, or belong to another log.
            self.notes.push(format!("stale entries up to {slot}"));
            self.drop_after(evidence.committed.min(slot));
            self.has_suspect_row = true;
        }
        // An earlier repair has replaced the last rows with `lost`.
        let length = self.end().0.max(evidence.lost.map_or(0, |(slot, _)| slot));
        for (link, is_new_gap) in [(evidence.lost, false), (floor, true), (evidence.sealed, true)] {
            let Some((through, hash)) = link else { continue };
            let (end, _) = self.end();
            if through > end {
                self.has_missing_link = true;
                self.add_gap(Gap { through, hash, rest: Vec::new() }, is_new_gap && evidence.lost != link);
            } else if self.hash_at(through).is_some_and(|found| found != hash) {
                self.has_suspect_row = true;
                self.notes.push(format!("entry {through} does not match its recorded hash"));
            }
        }
        self.lost = self.gaps.back().filter(|gap| gap.rest.is_empty()).map(|gap| (gap.through, gap.hash));
        length.cmp(&self.end().0.max(evidence.committed))
    }

    /// Drops the gaps that the snapshot covers: their entries are no longer needed. Returns whether the log continues the
    /// snapshot; if not, it is dropped.
    fn skip_covered(&mut self, (covered, hash): Link) -> bool {
        while let Some(gap) = self.gaps.front()
            && gap.through <= covered
        {
            self.entries = Entries::after(gap.through, gap.hash);
            let rest = self.gaps.pop_front().map(|gap| gap.rest).unwrap_or_default();
            for entry in rest {
                let fits = self.entries.extend(entry);
                debug_assert!(fits, "the hash chain was verified");
            }
        }
        if self.entries.length() < covered {
            self.entries = Entries::after(covered, hash);
        }
        let continues = covered == 0 || self.entries.hash_at(covered) == Some(hash);
        if !continues {
            self.notes.push(format!("entry {covered} does not match the snapshot's hash chain"));
            (self.entries, self.gaps) = (Entries::after(covered, hash), VecDeque::new());
        }
        if self.gaps.is_empty() {
            self.lost = None;
        }
        continues
    }
}

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; a real node skips it.

/// Returns the bytes of a corrupt row in which to search for intact entries. The whole row is searched, so that only
/// unverifiable entries are lost.
fn salvageable_bytes(entries: rusqlite::types::ValueRef<'_>) -> &[u8] {
    mutant!(RowLostWhole => return &[]);
    as_blob(entries).unwrap_or_default()
}
