//! Snapshot state files: `state-1`, `state-2` and so on.
//!
//! A state can reach a gigabyte, and database transactions must be short. So the state is in a separate file, and the
//! snapshot's row holds only its end offset and a hash of all preceding bytes. Any thread may write the file ahead of
//! that row; if the row comes first, the store writes the state itself.
//!
//! A file is append-only: each state adds its changes since the previous one (`protocol::service::chunks`). So the
//! referenced state stays intact while the next is written, and after a crash the row references either the old state
//! or the new one. Bytes after the referenced state are truncated later.
//!
//! Once a file exceeds both 16 MiB and twice the size of its first state, the next state starts a new file. So does the
//! first chunk of a snapshot received from a peer. Files older than the referenced one are deleted.

use std::fs::{self, File};
use std::io::{self, BufReader, ErrorKind, Write};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use synod_protocol::service::Services;
use synod_protocol::service::chunks::FilePosition;

use super::StoreError;
use super::files::sync_directory;
use super::reserve::is_out_of_space;

/// The file length below which a new state is always appended, instead of starting a new file.
const MIN_ROTATION_BYTES: u64 = if cfg!(test) { 4 << 10 } else { 16 << 20 };
/// The state file is synced each time this many bytes have been written. This keeps its dirty pages few, because a sync
/// of the database may have to wait for them.
const UNSYNCED_BYTES: usize = 4 << 20;
/// The magic bytes of an encoded location. They distinguish it from the inline state that earlier formats stored in the
/// same column.
const MAGIC: [u8; 4] = *b"SYF\x01";

/// The location of a state: its file and its end in that file.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Location {
    /// The number of the file.
    number: u64,
    /// The end of the first whole state in this file; 0 if there is none yet.
    first_end: u64,
    position: FilePosition,
}

impl Location {
    pub(super) fn encode(self) -> Vec<u8> {
        let Self { number, first_end, position: FilePosition { end, hash } } = self;
        let numbers = [number, first_end, end, hash].map(u64::to_le_bytes).concat();
        [&MAGIC[..], &numbers].concat()
    }

    pub(super) fn decode(bytes: &[u8]) -> Option<Self> {
        let (numbers, rest) = bytes.strip_prefix(&MAGIC)?.as_chunks();
        let &[number, first_end, end, hash] = numbers else { return None };
        let [number, first_end, end, hash] = [number, first_end, end, hash].map(u64::from_le_bytes);
        rest.is_empty().then_some(Self { number, first_end, position: FilePosition { end, hash } })
    }

    /// Reads the state; `None` if it is corrupt.
    ///
    /// # Errors
    /// The file cannot be read.
    pub(super) fn read(self, dir: &Path) -> io::Result<Option<Services>> {
        let read = File::open(path(dir, self.number))
            .and_then(|file| Services::read(BufReader::with_capacity(1 << 20, file), self.position));
        match read {
            Ok(state) => Ok(Some(state)),
            Err(error) => match error.kind() {
                ErrorKind::NotFound | ErrorKind::UnexpectedEof | ErrorKind::InvalidData => Ok(None),
                _ => Err(error),
            },
        }
    }
}

fn path(dir: &Path, number: u64) -> PathBuf {
    dir.join(format!("state-{number}"))
}

/// All state files in a directory, with their numbers.
pub(super) fn files(dir: &Path) -> io::Result<Vec<(u64, PathBuf)>> {
    let mut files = Vec::new();
    for entry in fs::read_dir(dir)? {
        let path = entry?.path();
        let number = path.file_name().and_then(|name| name.to_str()?.strip_prefix("state-")?.parse().ok());
        files.extend(number.map(|number| (number, path)));
    }
    Ok(files)
}

/// Writes the states of snapshots to their files, from any thread.
#[derive(Debug)]
pub(super) struct SnapshotFiles {
    dir: PathBuf,
    /// The number of the file that the database references.
    referenced: AtomicU64,
    last: Mutex<Last>,
}

/// The last state written.
#[derive(Debug, Default)]
struct Last {
    /// `None` if the next state must begin a new file.
    file: Option<File>,
    at: Location,
    state: Services,
}

impl SnapshotFiles {
    pub(super) fn of(dir: &Path) -> Self {
        Self { dir: dir.to_owned(), referenced: AtomicU64::new(0), last: Mutex::default() }
    }

    /// Writes a state to disk, syncs it, and returns its location. Skips the write if this state was the last one
    /// written.
    pub(super) fn persist(&self, state: &Services) -> Result<Location, StoreError> {
        let mut last = self.last.lock();
        if last.file.is_some() && last.at.position.end > 0 && last.state == *state {
            return Ok(last.at);
        }
        let referenced = self.referenced.load(Ordering::Relaxed);
        let kept = last.write(&self.dir, referenced, state);
        if kept.as_ref().is_err_and(|error| !is_out_of_space(error)) {
            // The kernel may have dropped the pages that it could not write, so this file is not appended to again.
            last.file = None;
        }
        let path = path(&self.dir, last.at.number);
        kept.map_err(|source| match is_out_of_space(&source) {
            true => StoreError::NoRoom { file: path, why: source.to_string() },
            false => StoreError::Io { path, source },
        })
    }

    /// Records that the database durably references this state.
    pub(super) fn mark_referenced(&self, location: Location) {
        self.referenced.store(location.number, Ordering::Relaxed);
    }

    /// Resumes appending to the state file that the loaded database references.
    pub(super) fn resume(&self, location: Location, state: &Services) {
        let file = File::options().append(true).open(path(&self.dir, location.number)).ok();
        *self.last.lock() = Last { file, at: location, state: state.clone() };
        self.mark_referenced(location);
    }
}

impl Last {
    fn write(&mut self, dir: &Path, referenced: u64, state: &Services) -> io::Result<Location> {
        let files = files(dir)?;
        for (_, old) in files.iter().filter(|(number, _)| *number < referenced) {
            fs::remove_file(old)?;
        }
        let Location { first_end, position, .. } = self.at;
        // Start a new file if this one has grown too large. Also start one for a partial snapshot from a peer, which
        // shares no data with the states in this file.
        let must_rotate = first_end > 0 && (state.is_part() || position.end > MIN_ROTATION_BYTES.max(2 * first_end));
        let file = match &mut self.file {
            Some(file) if !must_rotate => file,
            file => {
                let number = files.iter().map(|(number, _)| *number).max().unwrap_or(0) + 1;
                let new = File::options().append(true).create_new(true).open(path(dir, number))?;
                sync_directory(dir).map_err(io::Error::other)?;
                (self.at, self.state) = (Location { number, ..Location::default() }, Services::default());
                file.insert(new)
            }
        };
        let Location { number, first_end, position } = self.at;
        // A crash may have left a partial state after the end.
        file.set_len(position.end)?;
        let written = state.write(&self.state, position, &mut PeriodicSync { file, unsynced: 0 });
        let written = written.and_then(|position| file.sync_data().map(|()| position));
        // A failed write is truncated, to free the space on a full disk.
        let position = written.inspect_err(|_| _ = file.set_len(position.end))?;
        let is_first = first_end == 0 && !state.is_part();
        self.at = Location { number, first_end: if is_first { position.end } else { first_end }, position };
        self.state = state.clone();
        Ok(self.at)
    }
}

/// A writer that syncs its file after every [`UNSYNCED_BYTES`].
struct PeriodicSync<'a> {
    file: &'a File,
    unsynced: usize,
}

impl Write for PeriodicSync<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.unsynced >= UNSYNCED_BYTES {
            self.file.sync_data()?;
            self.unsynced = 0;
        }
        let written = self.file.write(bytes)?;
        self.unsynced += written;
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}
