//! Loads a database, detects corruption and repairs it.
//!
//! [`Inspection::of`] is read-only: it verifies all row checksums, the digests, the log's hash chain and the seal. It
//! leaves corrupt rows out of the loaded state, reports them, and marks the parts of the state that they may affect as
//! lost. [`Inspection::repair`] then persists these findings, so that they survive a restart. Intact rows stay, and the
//! caller quarantines the others (`store::quarantine`).

use std::cmp::Ordering::{Equal, Greater, Less};
use std::collections::BTreeSet;
use std::io;
use std::path::Path;
use std::sync::Arc;

use rusqlite::Connection;
use rusqlite::types::ValueRef;
use synod_protocol::durable::Durable;
use synod_protocol::log::members::Membership;
use synod_protocol::log::state::{DurableState as Log, Snapshot};
use synod_protocol::recovery::state::{Corruption, Part};
use synod_protocol::service::Services;
use synod_protocol::types::{Ballot, Instance, NodeId, Value};
use synod_protocol::{Record, mutant, registry};

use super::archive::{self, Catalog};
use super::digest::{Counts, Digests, Scan, Writer, scan};
use super::log_scan::{self, Evidence};
use super::log_tables::{self, Epochs, NewRow, gap_report, parse_gap_report};
use super::recovery_tables::{self, DATABASE};
use super::schema::{
    Cell, FORMAT_WITH_VOTES, INHERITED, Table, as_bits, as_blob, as_fields, as_flag, as_int, as_text, int, shown, text,
};
use super::seal::SealRecord;
use super::snapshot_files::Location;
use super::vote_file::{Found, Frame, Synced, VoteContent};
use super::{restarts, retirements};

/// One detected corruption.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Finding {
    pub(super) table: &'static str,
    pub(super) what: String,
    /// Whether the repair needs data from a peer. If not, the store repairs the corruption itself and reports it only
    /// once.
    pub(super) needs_peer: bool,
}

impl Finding {
    pub(super) const fn unrepaired(table: &'static str, what: String) -> Self {
        Self { table, what, needs_peer: true }
    }

    pub(super) const fn repaired(table: &'static str, what: String) -> Self {
        Self { table, what, needs_peer: false }
    }

    pub(super) fn to_corruption(&self, at: &str) -> Corruption {
        Corruption { table: self.table.to_owned(), what: self.what.clone(), at: at.to_owned() }
    }
}

/// The result of examining a table.
#[derive(Debug)]
pub(super) struct TableScan {
    pub(super) table: Table,
    pub(super) scan: Scan,
    /// Whether the digest matches the rows.
    pub(super) is_digest_valid: bool,
}

/// The result of inspecting a database.
#[derive(Debug)]
pub(super) struct Inspection {
    id: NodeId,
    /// The intact part of the node's persistent state.
    pub(super) durable: Durable,
    /// The newly found corruption, without that recorded earlier.
    pub(super) notes: Vec<Finding>,
    /// The parts of the state that this corruption may affect.
    pub(super) parts: BTreeSet<Part>,
    pub(super) tables: Vec<TableScan>,
    pub(super) log: log_scan::LogScan,
    /// The number of synced log batches: the higher of the database's count and the seal's count. The `counts` field
    /// also takes the higher values.
    pub(super) batches: u64,
    pub(super) counts: Counts,
    epochs: Epochs,
    /// The keys of the corrupt rows of the table `damage`.
    corrupt_reports: Vec<i64>,
    known_lost: Option<(u64, u64)>,
    is_committed_bad: bool,
    /// The value to which the stored commit index must fall. Up to 0.3.0, a forced recovery left it beyond the log.
    pub(super) lowered_commit_index: Option<u64>,
    pub(super) is_snapshot_bad: bool,
    /// The intact rows of the archive.
    pub(super) catalog: Catalog,
    /// The batches in the vote file that follow the database. Their log entries are part of `durable` and
    /// `batches`; their other records are not part of `durable` or `counts`.
    pub(super) frames: Vec<Frame<'static>>,
    /// The log entries of `frames`. A repair writes them to the database.
    pub(super) new_row: Option<NewRow>,
    /// Whether the vote file has synced batches that are not in `frames`, and that the database may lack.
    pub(super) has_stranded_votes: bool,
}

/// The expected state, combined from the seal and the `batches` row.
struct Expected {
    /// The digests that the tables should have.
    digests: Digests,
    /// The end of the log according to the seal. Set if the database counts no synced batch beyond the seal, and
    /// the digests show that it lacks at most entries.
    log_end: Option<(u64, u64)>,
    /// Set if no part of the state can be trusted; holds the reason.
    all_lost_reason: Option<String>,
    /// The number of synced log batches that the seal counts but the database lacks. They may have held a promise as
    /// well as entries. It is 0 if `log_end` is set, because then only entries can be missing.
    missing_log_batches: u64,
    is_row_wrong: bool,
}

impl Expected {
    fn new(row: Option<Counts>, found: &Digests, log: u64, line: Option<&SealRecord>) -> Self {
        let newer = |line: &SealRecord, noted: u64| {
            let counts = row.unwrap_or_else(|| Counts { single: 0, noted: 0, ..Counts::default() });
            line.log >= log && line.single >= counts.single && noted >= counts.noted
        };
        let state = line.and_then(|line| line.state.filter(|state| newer(line, state.noted)));
        let mut expected = Self {
            digests: row.map_or(*found, |row| row.digests),
            log_end: line.zip(row).and_then(|(line, row)| sealed_end(line, row, log)),
            all_lost_reason: None,
            missing_log_batches: 0,
            is_row_wrong: row.is_none_or(|row| row.digests != *found),
        };
        if let Some(state) = state.filter(|state| state.digest == found.combined()) {
            // The tables match the seal's digest, so they are intact even if the `batches` row disagrees.
            (expected.log_end, expected.digests) = (Some(state.end), *found);
            return expected;
        }
        expected.is_row_wrong = row.is_none();
        let Some(row) = row else {
            expected.all_lost_reason = Some("the batch counts and digests are unreadable".to_owned());
            return expected;
        };
        if let Some(state) = state.filter(|state| state.digest == row.digests.combined()) {
            expected.log_end = Some(state.end);
            return expected;
        }
        let Some(line) = line else { return expected };
        if line.single > row.single {
            expected.all_lost_reason = Some(batches_lost(line.single - row.single));
        } else if state.is_some_and(|state| (line.log, line.single, state.noted) == (log, row.single, row.noted)) {
            expected.all_lost_reason = Some("the batch counts match the seal, but the digest does not".to_owned());
        }
        if expected.log_end.is_none() {
            expected.missing_log_batches = line.log.saturating_sub(log);
        }
        expected
    }
}

/// The seal's end of the log, if the batch counts alone show that it is valid. `log` is the database's count.
fn sealed_end(seal: &SealRecord, row: Counts, log: u64) -> Option<(u64, u64)> {
    let state = seal.state?;
    match (seal.single.cmp(&row.single), seal.log.cmp(&log), state.noted.cmp(&row.noted)) {
        // An unsynced batch outdates the seal's digest, but only synced batches move the end of the log.
        (Equal, Equal, _) => Some(state.end),
        // The last log rows and their batch numbers are lost. The database's digests are newer than the seal, so they
        // cover every promise that the seal counts.
        (Equal, Greater, Less) => Some(state.end),
        _ => None,
    }
}

/// The message for a database that counts fewer batches than the seal.
fn batches_lost(batches: u64) -> String {
    format!(
        "{batches} synced batches are gone: the database was rolled back, or its WAL or vote file is lost or corrupt"
    )
}

impl Inspection {
    /// Inspects the whole database, and the snapshot state file in `dir` that the database references.
    pub(super) fn of(
        connection: &Connection,
        dir: &Path,
        id: NodeId,
        line: Option<&SealRecord>,
        votes: VoteContent,
    ) -> rusqlite::Result<Self> {
        let mut durable = Durable::empty();
        let row = Counts::read(connection)?;
        // Both the `batches` row and the `node` row store the generation. It only grows, so the larger value is the
        // newer one.
        let mut own = row.map_or((1, false), |row| (row.generation, row.followed));
        let (mut epochs, mut snapshot, mut known_lost) = (None, None, None);
        let mut found = Digests::default();
        let mut scans = Vec::new();
        let mut unreadable = None;
        let mut catalog = archive::names::read(connection)?;
        for table in Table::all() {
            let scan = scan(connection, table, own.0, |row| match table {
                Table::Node => read_node_row(row, id).map(|read| own = if read.0 > own.0 { read } else { own }),
                Table::Promised => read_promised(row, &mut durable),
                Table::Accepted => read_accepted(row, &mut durable),
                Table::Decided => read_decided(row, &mut durable),
                Table::Archive => archive::read_row(row, &mut catalog, &mut durable),
                Table::Cursors => archive::read_cursor(row, &mut durable),
                Table::LogEpoch => Epochs::parse(row).map(|read| epochs = Some(read)),
                Table::LogLost => read_link(row).map(|read| known_lost = Some(read)),
                Table::Snapshot => {
                    let read = read_snapshot(row, dir);
                    snapshot = read.unwrap_or_else(|error| {
                        unreadable = Some(error);
                        None
                    });
                    snapshot.as_ref().map(|_| ())
                }
                Table::Life => recovery_tables::read_boot_id(row, &mut durable.recovery),
                Table::Heard => recovery_tables::read_heard(row, id, &mut durable.recovery),
                Table::Forgotten => recovery_tables::read_lost_part(row, &mut durable.recovery),
                Table::ProtocolRows if restarts::is_row(row) => restarts::read(row).map(|read| durable.restarts = read),
                Table::ProtocolRows if retirements::is_row(row) => {
                    retirements::read(row).map(|read| durable.apply(&read))
                }
                Table::Protocol(_) | Table::ProtocolRows => durable.registered.read(table.name(), &as_fields(row)?),
            })?;
            found.set(table, scan.digest);
            scans.push((table, scan));
        }
        if let Some(error) = unreadable {
            // A read error is not corruption: the file may still be intact.
            return Err(rusqlite::Error::ToSqlConversionFailure(error.into()));
        }
        let recovery = &mut durable.recovery;
        // At the first start after a restore, a seal on another disk may still belong to the former cluster, and must
        // be ignored. For directories restored separately the generation does not reveal this, because every such
        // restore produces the same one. Ignoring their seal is safe, because these nodes vote only after all members
        // have responded.
        let is_restored = recovery.life.start == 0 && recovery.is_founded && own.0 > 1 && snapshot.is_some();
        let is_own = |line: &SealRecord| {
            line.origin.is_some_and(|(generation, _)| generation == own.0) && recovery.forgotten.is_empty()
        };
        let line = line.filter(|line| !is_restored || is_own(line));
        // A seal that was written during the vote file's lap describes the database and that file together. In that
        // case, compare the database with the lap's base instead of the seal.
        let base = votes.base().filter(|base| line.is_some_and(|line| line.is_of_lap(*base)));
        let sealed_batches = line.map_or((0, 0), |line| (line.log, line.single));
        let (of_lap, line) = (base.and(line), base.as_ref().or(line));
        let sealed = line.and_then(|line| line.origin).map_or(0, |(_, incarnation)| incarnation);
        recovery.life.incarnation = recovery.life.incarnation.max(sealed);
        let log_batches = log_scan::highest_intact_batch(connection)?.max(epochs.map_or(0, |epochs| epochs.batch));
        let expected = Expected::new(row, &found, log_batches, line);
        let tables = scans.into_iter().map(|(table, scan)| {
            let is_digest_valid = scan.digest == expected.digests.of(table);
            TableScan { table, scan, is_digest_valid }
        });
        let tables: Vec<TableScan> = tables.collect();

        let (damages, corrupt_reports) = recovery_tables::read_reports(connection)?;
        durable.recovery.damages = damages;
        let counts = row.unwrap_or_default();
        let noted = line.and_then(|line| line.state).map_or(0, |state| state.noted);
        (durable.generation, durable.followed) = own;
        // The `batches` row may be corrupt, so read the format from the database's header.
        let format: i64 = connection.pragma_query_value(None, "user_version", |row| row.get(0))?;
        let counts = Counts {
            generation: own.0,
            followed: own.1,
            has_vote_file: format == FORMAT_WITH_VOTES,
            single: counts.single.max(line.map_or(0, |line| line.single)),
            noted: counts.noted.max(noted),
            digests: found,
        };
        let mut inspection = Self {
            id,
            durable,
            notes: Vec::new(),
            parts: BTreeSet::new(),
            tables,
            log: log_scan::LogScan::default(),
            batches: log_batches.max(line.map_or(0, |line| line.log)),
            counts,
            epochs: epochs.unwrap_or_default(),
            corrupt_reports,
            known_lost,
            is_committed_bad: false,
            lowered_commit_index: None,
            is_snapshot_bad: false,
            catalog,
            frames: Vec::new(),
            new_row: None,
            has_stranded_votes: false,
        };
        inspection.check_tables();
        inspection.check_counts(&expected);
        let base_end = inspection.check_votes(votes, &expected, sealed_batches);
        // The log only grows within an epoch, so even an outdated seal of that epoch is a lower bound.
        let end_in_epoch = |line: Option<&SealRecord>| {
            let line = line.filter(|line| line.origin.is_some_and(|(generation, _)| generation == own.0))?;
            line.state.filter(|_| (inspection.epochs.since..=log_batches).contains(&line.log)).map(|state| state.end)
        };
        let sealed_end = end_in_epoch(of_lap).or(base_end).or(expected.log_end).or_else(|| end_in_epoch(line));
        inspection.check_log(connection, snapshot, sealed_end)?;
        inspection.mark_lost();
        Ok(inspection)
    }

    fn is_corrupt(&self, table: Table) -> bool {
        self.tables.iter().any(|found| found.table == table && !(found.is_digest_valid && found.scan.bad.is_empty()))
    }

    fn check_tables(&mut self) {
        for TableScan { table, scan, is_digest_valid } in &self.tables {
            let name = table.name();
            // A corrupt replica of a key needs no recovery: it is dropped, and fetched again from its source. This
            // holds only if the digest matches, which shows that no other rows are missing.
            let is_copy = matches!(table, Table::Protocol(table) if table.is_copy) && *is_digest_valid;
            let is_repaired = is_copy || matches!(table, Table::Node | Table::Cursors);
            for key in &scan.bad {
                self.notes.push(Finding { table: name, what: format!("row {}", shown(key)), needs_peer: !is_repaired });
            }
            if !is_digest_valid && scan.bad.is_empty() {
                let what = "rows are missing or stale".to_owned();
                self.notes.push(Finding { table: name, what, needs_peer: !is_repaired });
            }
            let is_intact = *is_digest_valid && scan.bad.is_empty();
            if !is_copy && !is_intact {
                self.parts.extend(table.parts());
            }
        }
        if !self.catalog.has_consistent_names() && !self.is_corrupt(Table::Archive) {
            self.notes.push(Finding::repaired(archive::names::TABLE, "rows are corrupt, missing or stale".to_owned()));
        }
        for key in &self.corrupt_reports {
            self.notes.push(Finding::repaired("damage", format!("row {key}")));
        }
    }

    fn check_counts(&mut self, expected: &Expected) {
        if expected.is_row_wrong {
            self.notes.push(Finding::repaired("batches", "the batch counts".to_owned()));
        }
        if let Some(why) = &expected.all_lost_reason {
            self.notes.push(Finding::unrepaired(DATABASE, why.clone()));
            self.parts.extend(Part::ALL);
        }
        if expected.missing_log_batches > 0 {
            self.notes.push(Finding::unrepaired(Table::LogEpoch.name(), batches_lost(expected.missing_log_batches)));
            self.parts.insert(Part::Log);
        }
    }

    /// Takes the frames of a lap that continues the database, and checks that no synced batch is missing. Returns the end
    /// of the log before that lap.
    fn check_votes(
        &mut self,
        votes: VoteContent,
        expected: &Expected,
        (mut log, mut single): (u64, u64),
    ) -> Option<(u64, u64)> {
        let base = votes.base().filter(|base| is_base(base, self.batches, &self.counts, &expected.digests));
        let base_end = base.and_then(|base| base.state).map(|state| state.end);
        if let Some(what) = self.loss_of_votes(&votes, base.is_some()) {
            self.notes.push(Finding::unrepaired(DATABASE, format!("its vote file {what}")));
            self.parts.extend(Part::ALL);
        }
        if let VoteContent::Valid(found) = votes {
            if base.is_some() || bounds_any_database() {
                log = log.max(found.base.log.saturating_add(found.synced.log));
                single = single.max(found.base.single.saturating_add(found.synced.single));
            }
            if let Some(end) = base_end {
                let batch = found.base.log.saturating_add(Synced::after(&found.frames).log);
                found.frames.iter().for_each(|frame| NewRow::extend(&mut self.new_row, end, &frame.records, batch));
                (self.frames, self.batches) = (found.frames, self.batches.max(batch));
            } else {
                self.has_stranded_votes = may_lack_lap(&self.counts, &found);
            }
        }
        let missing = single.saturating_sub(self.counts.single).saturating_sub(Synced::after(&self.frames).single);
        if missing > 0 {
            self.counts.single += missing;
            self.notes.push(Finding::unrepaired(DATABASE, batches_lost(missing)));
            self.parts.extend(Part::ALL);
        }
        if log > self.batches {
            self.notes.push(Finding::unrepaired(Table::LogEpoch.name(), batches_lost(log - self.batches)));
            self.parts.insert(Part::Log);
            self.batches = log;
        }
        base_end
    }

    fn check_log(
        &mut self,
        connection: &Connection,
        snapshot: Option<Snapshot>,
        sealed: Option<(u64, u64)>,
    ) -> rusqlite::Result<()> {
        self.is_snapshot_bad = self.is_corrupt(Table::Snapshot);
        let snapshot = snapshot.filter(|_| !self.is_snapshot_bad);
        let committed = log_tables::read_committed(connection)?;
        self.is_committed_bad = committed.is_none();
        if self.is_committed_bad {
            self.notes.push(Finding::repaired("log_committed", "the commit index".to_owned()));
        }
        let was_forced = self.durable.recovery.damages.iter().any(|report| report.table == Corruption::BY_HAND);
        if was_forced
            && let Some(end @ (length, _)) = sealed
            && committed > Some(length)
            && log_tables::end(connection).is_ok_and(|stored| stored == end)
        {
            self.lowered_commit_index = Some(length);
        }
        let committed = self.lowered_commit_index.or(committed);
        let known = Evidence {
            snapshot: snapshot.as_ref(),
            epochs: self.epochs,
            is_epoch_intact: !self.is_corrupt(Table::LogEpoch),
            committed: committed.unwrap_or(0),
            lost: self.known_lost,
            sealed,
        };
        let mut found = log_scan::read(connection, self.new_row.as_ref(), &known)?;
        for what in &found.notes {
            if !self.is_reported(what) {
                self.notes.push(Finding::unrepaired("log", what.clone()));
            }
        }
        for what in &found.repaired {
            self.notes.push(Finding::repaired("log", what.clone()));
        }
        if let log_scan::Tail::InDoubt(why) = found.tail {
            self.parts.insert(Part::Log);
            self.notes.push(Finding::unrepaired("log", format!("the last entries may be missing: {why}")));
        }
        if found.newest > self.epochs.accepted {
            let what = "the log has entries newer than the last accepted epoch".to_owned();
            self.notes.push(Finding::unrepaired(Table::LogEpoch.name(), what));
            self.parts.insert(Part::Log);
            self.epochs.accepted = found.newest;
        }
        if self.epochs.accepted > self.epochs.promised {
            self.epochs.promised = self.epochs.accepted;
        }
        // If the snapshot is corrupt, replaying the log can replace it, but only if the log still begins at slot 1.
        let is_from_beginning = found.entries.base() == 0 && found.entries.length() > 0;
        if self.is_snapshot_bad && is_from_beginning {
            let of_snapshot = self.notes.iter_mut().filter(|note| note.table == Table::Snapshot.name());
            of_snapshot.for_each(|note| note.needs_peer = false);
        } else if self.is_snapshot_bad {
            self.epochs.proven = false;
        }
        let covered = snapshot.as_ref().map_or(0, |snapshot| snapshot.slot);
        // A stale page can bring back entries that were later replaced, and the commit index must not mark those as
        // committed. So discard the commit index if the hash chain is broken or `log_epoch` is corrupt. Only
        // `log_epoch` can expose stale entries that do continue the chain.
        let has_damage = |table| self.notes.iter().any(|note| note.table == table && note.needs_peer);
        self.is_committed_bad |= found.is_unlinked() && has_damage("log") || has_damage(Table::LogEpoch.name());
        let committed = committed.filter(|_| !self.is_committed_bad);
        self.durable.log = Log {
            promised: self.epochs.promised,
            accepted: self.epochs.accepted,
            committed: committed.unwrap_or(0).max(covered).min(found.entries.length()),
            entries: std::mem::take(&mut found.entries),
            snapshot,
            proven: self.epochs.proven,
            gaps: std::mem::take(&mut found.gaps),
        };
        self.log = found;
        Ok(())
    }

    /// Whether earlier corruption reports, one or several together, already cover these missing entries.
    fn is_reported(&self, what: &str) -> bool {
        let Some((first, last)) = parse_gap_report(what) else { return false };
        let earlier = self.durable.recovery.damages.iter().filter(|damage| damage.table == "log");
        let mut earlier: Vec<(u64, u64)> = earlier.filter_map(|damage| parse_gap_report(&damage.what)).collect();
        earlier.sort_unstable();
        let reach = |reached: u64, (from, to): (u64, u64)| {
            if from <= reached.saturating_add(1) { reached.max(to) } else { reached }
        };
        earlier.into_iter().fold(first.saturating_sub(1), reach) >= last
    }

    /// Marks the affected parts of the state as lost.
    fn mark_lost(&mut self) {
        let recovery = &mut self.durable.recovery;
        recovery.forgotten.extend(&self.parts);
        // Mark the node as founded. Otherwise a node that has lost all its data would look like a new node.
        recovery.is_founded |= self.parts == BTreeSet::from(Part::ALL);
        if self.parts.contains(&Part::Log) {
            (self.epochs.proven, self.durable.log.proven) = (false, false);
            // Reset the floor to the current end of the log, so that later loads check the log against this end.
            self.epochs.floor = self.durable.log.end();
            (self.epochs.start, self.epochs.since) = (self.epochs.floor.0, self.batches);
        }
        self.durable.registered.forget(&self.parts);
        if self.has_invalid_cursors() {
            self.durable.cursors.clear();
        }
    }

    /// Whether the cursors (how far this node has read each peer's archive) must be discarded, because they or the
    /// values that they cover may be lost.
    fn has_invalid_cursors(&self) -> bool {
        self.parts.contains(&Part::Single) || self.is_corrupt(Table::Cursors)
    }

    pub(super) fn has_lost_only_log(&self) -> bool {
        self.parts.iter().eq(&[Part::Log])
    }

    /// Adds the corruption that was found while opening.
    pub(super) fn add(&mut self, notes: Vec<Finding>) {
        if notes.iter().any(|note| note.needs_peer) {
            // Unrepaired corruption found while opening may affect the whole database, and so every part of the state.
            self.parts.extend(Part::ALL);
            self.mark_lost();
        }
        self.notes.splice(0..0, notes);
    }

    /// The node's persistent state, with all corruption found now and earlier.
    pub(super) fn into_durable(mut self, at: &str) -> Durable {
        let damages = &mut self.durable.recovery.damages;
        for damage in self.notes.iter().map(|note| note.to_corruption(at)) {
            if !damages.iter().any(|known| (&known.table, &known.what) == (&damage.table, &damage.what)) {
                damages.push(damage);
            }
        }
        self.durable
    }

    pub(super) fn is_intact(&self) -> bool {
        self.notes.is_empty()
    }

    /// Writes the findings to the database inside a transaction; returns the counts and the catalog after that.
    pub(super) fn repair(&self, connection: &Connection, at: &str) -> rusqlite::Result<(Counts, Catalog)> {
        let mut writer = Writer::new(connection, self.counts.digests, self.counts.generation);
        for TableScan { table, scan, .. } in &self.tables {
            for key in &scan.bad {
                let key: Vec<ValueRef<'_>> = key.iter().map(Cell::value).collect();
                writer.remove(*table, &key)?;
            }
        }
        let Durable { generation, followed, recovery, .. } = &self.durable;
        if self.is_corrupt(Table::Node) {
            write_node_row(&mut writer, self.id, (*generation, *followed))?;
        }
        if self.is_corrupt(Table::Life) || self.parts.len() == Part::ALL.len() {
            recovery_tables::write_boot_id(&mut writer, recovery.life, recovery.is_founded)?;
        }
        recovery_tables::mark_lost(&mut writer, recovery.forgotten.iter().copied())?;
        registry::write_forgetting(&self.parts, &mut writer)?;
        self.repair_log(&mut writer)?;
        if self.has_invalid_cursors() {
            writer.clear(Table::Cursors)?;
        }
        let is_archive_intact = self.catalog.has_consistent_names() && !self.is_corrupt(Table::Archive);
        let catalog = if is_archive_intact { self.catalog.clone() } else { archive::rebuild_names(&mut writer)? };
        for key in &self.corrupt_reports {
            connection.execute("DELETE FROM damage WHERE seq = ?1", [key])?;
        }
        for note in self.notes.iter().filter(|note| note.needs_peer) {
            recovery_tables::add_report(connection, &note.to_corruption(at))?;
        }
        let counts = Counts { noted: self.counts.noted + 1, digests: writer.digests, ..self.counts };
        counts.write(connection)?;
        Ok((counts, catalog))
    }

    fn repair_log(&self, writer: &mut Writer<'_>) -> rusqlite::Result<()> {
        let connection = writer.connection;
        self.new_row.iter().try_for_each(|row| row.insert(connection))?;
        if self.is_snapshot_bad {
            writer.clear(Table::Snapshot)?;
        }
        if self.is_committed_bad {
            log_tables::write_committed(connection, self.durable.log.committed)?;
        }
        let salvaged = self.log.salvaged.iter().map(|(key, _)| key);
        for key in self.log.bad.iter().chain(salvaged) {
            connection.execute("DELETE FROM log WHERE first = ?1", [key])?;
        }
        for (_, run) in &self.log.salvaged {
            log_tables::insert(connection, run.start, &run.entries, self.batches)?;
        }
        let log = &self.durable.log;
        let mut runs = vec![(log.entries.base(), log.entries.length())];
        runs.extend(log.gaps.iter().map(|gap| (gap.through, gap.through + gap.rest.len() as u64)));
        let mut statement = connection.prepare("SELECT first, last FROM log")?;
        let rows: Vec<(i64, i64)> =
            statement.query_map([], |row| Ok((row.get(0)?, row.get(1)?)))?.collect::<Result<_, _>>()?;
        for (first, last) in rows {
            let run = runs.iter().find(|(start, end)| *start < first.cast_unsigned() && first.cast_unsigned() <= *end);
            match run {
                Some((_, end)) if last.cast_unsigned() > *end => _ = log_tables::truncate_row(connection, *end)?,
                Some(_) => {}
                None => _ = connection.execute("DELETE FROM log WHERE first = ?1", [first])?,
            }
        }
        match self.log.lost {
            Some(lost) => log_tables::write_lost(writer, lost)?,
            None => writer.clear(Table::LogLost)?,
        }
        Epochs { batch: self.batches, ..self.epochs }.write(writer)
    }

    /// Describes the missing entries, one string per gap.
    pub(super) fn gap_reports(&self) -> Vec<String> {
        let mut next = self.durable.log.entries.length() + 1;
        let mut missing = Vec::new();
        for gap in &self.durable.log.gaps {
            missing.push(gap_report(next, gap.through));
            next = gap.through + gap.rest.len() as u64 + 1;
        }
        missing
    }
}

/// Writes the node's own row.
pub(super) fn write_node_row(
    writer: &mut Writer<'_>,
    id: NodeId,
    (generation, followed): (u64, bool),
) -> rusqlite::Result<()> {
    writer.clear(Table::Node)?;
    // SQLite's integers are signed; at one restart per nanosecond the generation would overflow after 292 years.
    let generation = i64::try_from(generation).unwrap_or(i64::MAX);
    writer.put(Table::Node, &[int(i64::from(id.number())), int(generation), int(i64::from(followed))])
}

/// Appends a decision: instance, ballot, value and time.
pub(super) fn write_decision(writer: &mut Writer<'_>, fields: [&str; 4]) -> rusqlite::Result<()> {
    let seq: i64 = writer
        .connection
        .prepare_cached("SELECT coalesce(max(seq), 0) + 1 FROM decided")?
        .query_row([], |row| row.get(0))?;
    let [instance, ballot, value, at] = fields.map(text);
    writer.put(Table::Decided, &[int(seq), instance, ballot, value, at])
}

/// Instance, value and time of all intact decisions, in order.
pub(super) fn decisions(connection: &Connection, generation: u64) -> rusqlite::Result<Vec<[String; 3]>> {
    let mut decisions = Vec::new();
    scan(connection, Table::Decided, generation, |row| {
        let &[_, instance, _, value, at] = row else { return None };
        let owned = |field| as_text(field).map(str::to_owned);
        decisions.push([owned(instance)?, owned(value)?, owned(at)?]);
        Some(())
    })?;
    Ok(decisions)
}

/// Whether any batch was synced, in which case a seal was written.
pub(super) fn has_synced_batches(connection: &Connection) -> rusqlite::Result<bool> {
    let others = Counts::read(connection)?.is_some_and(|counts| counts.single > 0);
    Ok(others || log_scan::highest_intact_batch(connection)? > 0)
}

/// The node that owns the database, according to an intact `node` row.
pub(super) fn owner(connection: &Connection) -> rusqlite::Result<Option<u32>> {
    let mut owner = None;
    // The generation is in the row itself.
    scan(connection, Table::Node, 0, |row| {
        owner = Some(u32::try_from(as_int(*row.first()?)?).ok()?);
        Some(())
    })?;
    Ok(owner)
}

fn read_node_row(row: &[ValueRef<'_>], id: NodeId) -> Option<(u64, bool)> {
    let &[owner, generation, followed] = row else { return None };
    (as_int(owner)? == i64::from(id.number())).then_some(())?;
    Some((as_bits(generation)?, as_flag(followed)?))
}

fn parse_ballot(field: ValueRef<'_>) -> Option<Ballot> {
    as_text(field)?.parse().ok()
}

fn read_promised(row: &[ValueRef<'_>], durable: &mut Durable) -> Option<()> {
    let &[instance, ballot] = row else { return None };
    durable.apply(&Record::Promise { instance: as_text(instance)?.parse().ok()?, ballot: parse_ballot(ballot)? });
    Some(())
}

fn read_accepted(row: &[ValueRef<'_>], durable: &mut Durable) -> Option<()> {
    let &[instance, ballot, value] = row else { return None };
    let shown = as_text(ballot)?;
    let own = shown.strip_suffix(INHERITED);
    let (instance, ballot): (Instance, Ballot) = (as_text(instance)?.parse().ok()?, own.unwrap_or(shown).parse().ok()?);
    let (is_inherited, value) = (own.is_some(), Value::new(as_text(value)?));
    // Replaying an acceptance also sets the promise to its ballot. Save the stored promise first, because it may be
    // higher.
    let promised = durable.instances.get(&instance).and_then(|state| state.promised);
    durable.apply(&match is_inherited {
        true => Record::Inherit { instance: instance.clone(), ballot, value },
        false => Record::Accept { instance: instance.clone(), ballot, value },
    });
    if let Some(ballot) = promised.filter(|&promised| promised > ballot) {
        durable.apply(&Record::Promise { instance, ballot });
    }
    Some(())
}

fn read_decided(row: &[ValueRef<'_>], durable: &mut Durable) -> Option<()> {
    let &[_, instance, ballot, value, _] = row else { return None };
    let (instance, ballot) = (as_text(instance)?.parse().ok()?, parse_ballot(ballot)?);
    durable.apply(&Record::Decide { instance, ballot, value: Value::new(as_text(value)?) });
    Some(())
}

fn read_link(row: &[ValueRef<'_>]) -> Option<(u64, u64)> {
    let &[_, through, hash] = row else { return None };
    Some((as_bits(through)?, as_bits(hash)?))
}

/// Reads the snapshot and its state; `None` if it is corrupt.
fn read_snapshot(row: &[ValueRef<'_>], dir: &Path) -> io::Result<Option<Snapshot>> {
    let read = || {
        let &[slot, hash, members, state] = row else { return None };
        let members = as_blob(members)?;
        let members = if members.is_empty() { None } else { Some(Arc::new(Membership::decode(members)?)) };
        Some((as_bits(slot)?, as_bits(hash)?, members, as_blob(state)?))
    };
    let Some((slot, hash, members, state)) = read() else { return Ok(None) };
    let state = match Location::decode(state) {
        Some(location) => location.read(dir)?,
        // Up to format 6 the row held the whole state.
        None => Services::restore(state).ok(),
    };
    Ok(state.map(|state| Snapshot { slot, hash, state, members }))
}

/// Writes the initial rows of a new database.
pub(super) fn begin(connection: &Connection, id: NodeId) -> rusqlite::Result<()> {
    let mut writer = Writer::new(connection, Digests::default(), 1);
    write_node_row(&mut writer, id, (1, false))?;
    log_tables::write_committed(connection, 0)?;
    Counts { digests: writer.digests, ..Counts::default() }.write(connection)
}

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; a real node skips it.

/// Whether the database is a lap's base: the state in which the lap began. Otherwise the database contains the lap
/// already, or belongs to another history.
fn is_base(base: &SealRecord, log_batches: u64, counts: &Counts, digests: &Digests) -> bool {
    mutant!(VoteFileOfAnyDatabase => return true);
    log_batches <= base.log
        && base.single == counts.single
        && base.state.is_some_and(|state| (state.noted, state.digest) == (counts.noted, digests.combined()))
}

impl Inspection {
    /// What shows that batches of the vote file are lost, even if the seal does not count them.
    fn loss_of_votes(&self, votes: &VoteContent, is_continued: bool) -> Option<&'static str> {
        mutant!(VoteFileLossIgnored => return None);
        match votes {
            VoteContent::Blank => self.counts.has_vote_file.then_some("is missing or empty"),
            VoteContent::Unreadable => Some("has a corrupt header"),
            VoteContent::Valid(found) if is_continued => found.is_truncated.then_some("is truncated"),
            VoteContent::Valid(found) => {
                // The boot ID has the number of synced batches that the last start found. If the vote file has more,
                // and the database is not marked, that start was by a release that ignores the file.
                let since_base = self.durable.recovery.life.progress.checked_sub(found.base.log + found.base.single)?;
                let is_skipped = !self.counts.has_vote_file && since_base < found.synced.log + found.synced.single;
                is_skipped.then_some("was ignored by an earlier release")
            }
        }
    }
}

/// Like the seal, the vote file counts synced batches, and the database must have at least as many. That holds even if
/// the database is not the base of the file's lap.
fn bounds_any_database() -> bool {
    mutant!(VoteFileBoundsNothing => return false);
    true
}

/// Whether a database that is not the base of a lap may lack the lap's synced batches. A marked database cannot lack
/// them, because its first change after the base also writes the lap.
fn may_lack_lap(counts: &Counts, found: &Found) -> bool {
    mutant!(VoteFileDeletedUnread => return false);
    !counts.has_vote_file && found.synced != Synced::default()
}
