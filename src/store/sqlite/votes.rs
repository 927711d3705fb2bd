//! Chooses between the [vote file](crate::vote_file) and the database, and moves laps from one to the other.

use synod_protocol::paxos::archive::Source as _;
use synod_protocol::types::Instance;
use synod_protocol::{Record, mutant};

use super::{Sqlite, batch_kinds, weight};
use crate::StoreError;
use crate::digest::Counts;
use crate::files::remove;
use crate::loading::Inspection;
use crate::log_tables::{self, NewRow};
use crate::schema::Table;
use crate::vote_file::{self, Append, Frame, Lap, Synced, VoteFile};

/// After this many ticks a lap ends with the next synced batch, which saves a sync. If none comes, it ends two ticks later.
const LAP_TICKS: u32 = 5;
const MAX_LAP_TICKS: u32 = LAP_TICKS + 2;
/// A record of 8 KiB or more goes to the database, because writing it twice would cost what the cheaper sync gains.
const MAX_WEIGHT: usize = 2;

#[derive(Debug, Default)]
pub(super) struct Votes {
    pub(super) lap: Lap,
    /// Created for the first lap.
    file: Option<VoteFile>,
    is_allowed: bool,
    /// Whether all transactions of the database are durable.
    pub(super) is_database_synced: bool,
}

impl Sqlite {
    /// Appends a batch to the vote file. Returns `false` if it must go to the database instead.
    pub(super) fn append_votes(&mut self, records: &[Record], at: &str, sync: bool) -> Result<bool, StoreError> {
        let Votes { lap, file, is_allowed, .. } = &self.votes;
        let is_usable = *is_allowed && !self.is_disk_low && !self.keeps_seal;
        // The table `decided` must be empty. Archiving the next value would move its rows to the archive first, which
        // would change the numbers of the lap's values.
        let is_archiving = self.counts.digests.of(Table::Decided) == 0;
        let may_sync = lap.ticks < LAP_TICKS && batch_kinds(records) != (false, false) && self.may_sync_votes();
        if !is_usable || !is_archiving || sync && !may_sync || records.iter().any(|record| weight(record) > MAX_WEIGHT)
        {
            return Ok(false);
        }
        let Some(end) = log_tables::end_after(self.end, records) else { return Ok(false) };
        let frame = Frame { synced_before: lap.synced, is_synced: sync, at: at.into(), records: records.into() };
        let base = || self.base_seal().format_line(self.id);
        let Some(append) = Append::of(&frame, lap, file.as_ref(), base) else { return Ok(false) };
        if lap.is_empty() && file.as_ref().is_none_or(VoteFile::is_missing) {
            self.votes.file = self.create_votes()?;
        }
        let Some(bytes) = self.votes.file.as_mut().map(|file| file.append(&append)).transpose()?.flatten() else {
            // The next tick tries again.
            self.votes.is_allowed = false;
            return Ok(false);
        };
        self.log += u64::from(end != self.end);
        NewRow::extend(&mut self.votes.lap.log_row, std::mem::replace(&mut self.end, end), records, self.log);
        self.votes.lap.add(&frame, bytes, |instance| self.archive.contains(instance));
        self.archive.set_buffered(self.votes.lap.value_count());
        Ok(true)
    }

    /// Creates the vote file and marks the database; `None` if either is impossible now.
    fn create_votes(&mut self) -> Result<Option<VoteFile>, StoreError> {
        // If the database is gone, the path may now lead to another node's directory, so create no file there.
        if crate::Store::is_missing(self) {
            return Ok(None);
        }
        // A marked database must have a valid vote file at all times. So clear the mark of an earlier file first.
        self.close_votes()?;
        if self.counts.has_vote_file {
            return Ok(None);
        }
        let Some(file) = VoteFile::create(self.dir(), &self.base_seal().format_line(self.id))? else { return Ok(None) };
        Ok(self.set_mark(true)?.then_some(file))
    }

    pub(super) fn tick_votes(&mut self, is_allowed: bool) -> Result<(), StoreError> {
        self.votes.is_allowed = is_allowed;
        self.votes.lap.ticks += u32::from(!self.votes.lap.is_empty());
        if self.votes.lap.ticks.is_multiple_of(MAX_LAP_TICKS) { self.end_lap() } else { Ok(()) }
    }

    pub(super) fn has_synced_votes(&self) -> bool {
        self.votes.lap.synced != Synced::default()
    }

    /// Moves the lap to the database. On a full disk it stays in the vote file.
    pub(super) fn end_lap(&mut self) -> Result<(), StoreError> {
        if self.votes.lap.is_empty() {
            return Ok(());
        }
        match self.write_database(&[], "", false) {
            Err(StoreError::NoRoom { .. }) => Ok(()),
            written => written,
        }
    }

    /// Adds the records of the frames that loading has found to the loaded state. They become the lap again, unless a
    /// repair has written them.
    pub(super) fn resume_lap(&mut self, inspection: &mut Inspection) {
        let last = inspection.durable.archive.loaded.last;
        let was_archived = |instance: &Instance| self.archive.number_of(instance.as_str()).is_some_and(|it| it <= last);
        let mut lap = Lap::of(&inspection.frames, inspection.is_intact(), was_archived);
        lap.batches().flat_map(|(records, _)| records).for_each(|record| inspection.durable.apply(record));
        lap.log_row = inspection.new_row.take();
        (self.votes.lap, self.votes.file) = (if inspection.is_intact() { lap } else { Lap::default() }, None);
        self.end = self.votes.lap.log_row.as_ref().map_or(self.end, NewRow::end);
        self.archive.set_buffered(self.votes.lap.value_count());
    }

    /// Ends the lap, clears the mark and deletes the file, unless the disk is full. While `keeps_seal` is set, the file
    /// stays too, because it may belong to the node's real database.
    pub(super) fn close_votes(&mut self) -> Result<(), StoreError> {
        self.end_lap()?;
        if !self.votes.lap.is_empty() || self.keeps_seal || !self.set_mark(false)? {
            return Ok(());
        }
        self.votes.file = None;
        remove(&self.dir().join(vote_file::FILE))
    }

    /// Whether every batch so far is durable in the database; for simulations.
    #[must_use]
    pub const fn is_synced(&self) -> bool {
        self.votes.is_database_synced && self.votes.lap.is_empty()
    }

    /// Makes dropping the store leave the vote file as a killed process does; for simulations.
    pub const fn abandon_votes(&mut self) {
        self.is_loaded = false;
    }
}

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; a real node skips it.

impl Sqlite {
    /// Records durably whether the vote file is part of the state, between two laps. Returns `false` if the disk is full.
    fn set_mark(&mut self, has_vote_file: bool) -> Result<bool, StoreError> {
        mutant!(VoteFileUnmarked => return Ok(true));
        let counts = Counts { has_vote_file, ..self.counts };
        let write = |store: &Self| {
            counts.write(&store.connection)?;
            store.connection.pragma_update(None, "user_version", counts.format())
        };
        if self.counts != counts {
            self.checkpoint_with(|store| store.transact(write).map(|()| store.counts = counts))?;
        }
        Ok(self.counts == counts)
    }

    /// Whether a synced batch may go to the vote file. A sync must make all earlier batches durable, so while the
    /// database has unsynced batches, the synced batch goes to the database.
    fn may_sync_votes(&self) -> bool {
        mutant!(VoteFileOvertakesDatabase => return true);
        self.votes.is_database_synced
    }

    /// Whether the transaction that ends the lap must be synced. The next lap overwrites the only durable copy.
    pub(super) fn must_sync_lap(&self) -> bool {
        mutant!(VoteFileReusedEarly => return false);
        self.has_synced_votes()
    }

    /// Whether this transaction ends a lap. It then always raises a batch count, so that the database no longer matches
    /// the lap's base, and the next start cannot apply the lap a second time.
    pub(super) fn changes_base(&self) -> bool {
        mutant!(VoteFileKeepsBase => return false);
        !self.votes.lap.is_empty()
    }

    /// The seal counts each synced batch of the vote file, so that its loss is detected.
    pub(super) fn seal_votes(&mut self) -> Result<(), StoreError> {
        mutant!(VoteFileUnsealed => return Ok(()));
        self.write_seal()
    }
}
