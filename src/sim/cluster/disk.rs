//! The disk under a running node: slow syncs, a full disk, and power failures around a write.
//!
//! The store is the real one, on real files. A power failure is announced shortly before it happens. From then on the
//! disk keeps an image of the files as last synced, which replaces them at the failure.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use synod_base::clock;
use synod_protocol::Record;
use synod_protocol::durable::Durable;
use synod_store::sqlite::Sqlite;
use synod_store::{Decision, RESERVE_BYTES, StateWriter, Store, StoreError};

use super::machine::Crash;

const SECTOR_BYTES: usize = 512;
pub(super) const DATABASE: &str = "node.db";
pub(super) const WAL: &str = "node.db-wal";
pub(super) const VOTES: &str = "votes";

#[derive(Default)]
pub(super) struct Disk {
    dir: PathBuf,
    /// The duration of the next sync; `stall` is the extra delay of a slow disk.
    pub(super) sync: u64,
    pub(super) stall: u64,
    pub(super) space: Space,
    /// Where the power fails at the next synced write.
    pub(super) crash_point: Option<CrashPoint>,
    /// The files as a power failure would leave them, if that differs from their current content.
    durable: Option<Image>,
    /// The records written since the oracle's last check.
    pub(super) written: Vec<Record>,
    /// The records of a write that was complete when the power failed, although the node never learned that.
    pub(super) interrupted: Vec<Record>,
    pub(super) has_refused_write: bool,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Space {
    #[default]
    Enough,
    Reserve,
    Full,
    /// The next write fails without warning.
    FullOnce,
}

#[derive(Debug, Clone, Copy)]
pub(super) enum CrashPoint {
    BeforeWrite,
    /// This percentage of the transaction reaches the write-ahead log or the vote file, and the seal is not updated.
    Torn(usize),
}

/// The files of a data directory that a node reads at its start.
#[derive(Clone)]
pub(super) struct Image(pub(super) BTreeMap<String, Vec<u8>>);

/// The real store on a faulty disk.
pub(super) struct FaultyStore {
    pub(super) store: Sqlite,
    pub(super) disk: Arc<Mutex<Disk>>,
}

/// Creates a data directory with a sparse reserve file, which takes neither time nor space.
pub(super) fn prepare(dir: &Path) -> io::Result<()> {
    fs::create_dir_all(dir)?;
    File::create(dir.join("reserve"))?.set_len(RESERVE_BYTES)
}

impl Disk {
    pub(super) fn new(dir: PathBuf) -> Self {
        Self { dir, ..Self::default() }
    }

    pub(super) const fn heal(&mut self) {
        (self.stall, self.space) = (0, Space::Enough);
    }

    /// Handles the end of the node's process. A power failure discards unsynced writes; returns whether it did.
    pub(super) fn stop(&mut self, crash: Crash) -> io::Result<bool> {
        (self.crash_point, self.has_refused_write) = (None, false);
        self.written.clear();
        let image = self.durable.take().filter(|_| crash == Crash::Power);
        image.map_or(Ok(false), |image| image.write_to(&self.dir).map(|()| true))
    }

    fn check_space(&mut self) -> Result<(), StoreError> {
        match self.space {
            Space::Enough | Space::Reserve => return Ok(()),
            Space::FullOnce => self.space = Space::Enough,
            Space::Full => {}
        }
        Err(StoreError::NoRoom { file: DATABASE.into(), why: "simulated full disk".to_owned() })
    }

    fn image(&self) -> Result<Image, StoreError> {
        Image::of(&self.dir).map_err(|source| StoreError::Io { path: self.dir.clone(), source })
    }
}

impl Store for FaultyStore {
    fn write(&mut self, records: &[Record], at: &str, sync: bool) -> Result<(), StoreError> {
        let mut disk = self.disk.lock();
        disk.check_space().inspect_err(|_| disk.has_refused_write = true)?;
        match disk.crash_point {
            Some(point) if sync => {
                if let CrashPoint::Torn(percent) = point {
                    let before = disk.image()?;
                    self.store.write(records, at, sync)?;
                    disk.durable = Some(before.torn(disk.image()?, percent));
                    if percent == 100 {
                        disk.interrupted = records.to_vec();
                    }
                }
                return Err(StoreError::Io { path: disk.dir.clone(), source: io::Error::other("power failure") });
            }
            Some(_) if disk.durable.is_none() => disk.durable = Some(disk.image()?),
            Some(_) => {}
            None => disk.durable = None,
        }
        self.store.write(records, at, sync)?;
        disk.durable.take_if(|_| self.store.is_synced());
        if sync {
            clock::set_virtual_time(
                clock::virtual_time().map(|time| time + Duration::from_micros(disk.sync + disk.stall)),
            );
        }
        disk.written.extend_from_slice(records);
        Ok(())
    }

    fn tick(&mut self, may_use_vote_file: bool) -> Result<(), StoreError> {
        self.store.tick(may_use_vote_file)?;
        self.disk.lock().durable.take_if(|_| self.store.is_synced());
        Ok(())
    }

    fn idle(&mut self) -> Result<(), StoreError> {
        self.disk.lock().durable = None;
        self.store.idle()
    }

    fn state_writer(&self) -> StateWriter {
        let (write, disk) = (self.store.state_writer(), Arc::clone(&self.disk));
        Arc::new(move |state| disk.lock().check_space().and_then(|()| write(state)))
    }

    fn is_short(&self) -> bool {
        matches!(self.disk.lock().space, Space::Reserve | Space::Full)
    }

    fn find_room(&mut self) -> Result<bool, StoreError> {
        Ok(!self.is_short() && self.store.find_room()?)
    }

    fn load(&mut self) -> Result<Durable, StoreError> {
        self.store.load()
    }

    fn decisions(&mut self) -> Result<Vec<Decision>, StoreError> {
        self.store.decisions()
    }

    fn check_reads(&self) -> Result<(), StoreError> {
        self.store.check_reads()
    }

    fn progress(&self) -> u64 {
        self.store.progress()
    }
}

/// A simulated node never stops cleanly.
impl Drop for FaultyStore {
    fn drop(&mut self) {
        self.store.abandon_votes();
    }
}

impl Image {
    pub(super) fn of(dir: &Path) -> io::Result<Self> {
        let mut files = BTreeMap::new();
        for entry in fs::read_dir(dir)? {
            let name = entry?.file_name().to_string_lossy().into_owned();
            if [DATABASE, WAL, VOTES, "seal", "cluster", "founders"].contains(&&*name) || name.starts_with("state-") {
                let bytes = fs::read(dir.join(&name))?;
                files.insert(name, bytes);
            }
        }
        Ok(Self(files))
    }

    /// Whether this image's seal counts more synced batches of some kind than the other's.
    pub(super) fn is_ahead_of(&self, other: &Self) -> bool {
        let counts = |image: &Self| -> Vec<u64> {
            let seal = String::from_utf8_lossy(image.0.get("seal").map_or(&[], Vec::as_slice));
            seal.split(' ').skip(1).take(2).map_while(|count| count.parse().ok()).collect()
        };
        counts(self).into_iter().zip(counts(other)).any(|(own, other)| own > other)
    }

    /// Replaces the contents of a directory. The empty file that says where the seal is kept stays, because the
    /// simulator never moves a seal.
    pub(super) fn write_to(&self, dir: &Path) -> io::Result<()> {
        let marker = ["seal.internal", "seal.external"].map(|name| dir.join(name)).into_iter().find(|it| it.exists());
        if dir.exists() {
            fs::remove_dir_all(dir)?;
        }
        fs::create_dir(dir)?;
        marker.map(File::create).transpose()?;
        self.0.iter().try_for_each(|(name, bytes)| fs::write(dir.join(name), bytes))
    }

    /// Builds the files that a torn write leaves: only `percent` of the changed sectors of the WAL or the vote file match
    /// `after`. The store syncs its other files before the transaction, so they cannot be torn.
    fn torn(mut self, mut after: Self, percent: usize) -> Self {
        for (name, new) in after.0.extract_if(.., |name, _| name == WAL || name == VOTES) {
            let file = self.0.entry(name).or_default();
            file.resize(file.len().max(new.len()), 0);
            let sectors = file.chunks_mut(SECTOR_BYTES).zip(new.chunks(SECTOR_BYTES));
            let mut changed: Vec<_> = sectors.filter(|(old, new)| old != new).collect();
            changed.truncate(changed.len() * percent / 100);
            changed.into_iter().for_each(|(old, new)| old[..new.len()].copy_from_slice(new));
        }
        self.0.extend(after.0.into_iter().filter(|(name, _)| name != DATABASE && name != "seal"));
        self
    }
}

#[cfg(test)]
mod tests;
