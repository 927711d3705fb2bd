//! The vote file: a write-ahead log in front of SQLite, for the batches of Paxos instances and of log entries.
//!
//! A vote changes up to seven pages of the database. So a production node appends such a batch to the preallocated file
//! `votes`, with one write and at most one sync. About every 50 ms, and before any other kind of record, one transaction
//! takes all these batches. That ends the *lap*, and the next one overwrites the file from its start. A clean stop ends
//! the last lap and deletes the file.
//!
//! # Invariants
//!
//! - The database has all of a lap or none of it, and does not change while a lap has batches.
//! - A sync makes all earlier batches durable. So the file is synced only on top of a synced database, and the
//!   transaction that ends a lap is synced if any of the lap's batches was.
//! - A lap continues one state of one database, its *base*. The checksums depend on the base, so that no frame of an
//!   earlier lap, another history or another node is valid.
//! - While the file has batches that the database lacks, the database is *marked*: it has the
//!   [format](super::schema::FORMAT_WITH_VOTES) that earlier releases refuse. The mark is set once the file is durable
//!   with its full length and a header, and is cleared before the file is deleted.
//!
//! # Corruption
//!
//! A lap ends at its first invalid frame. That is a torn tail, unless the [seal](super::seal) counts more synced batches,
//! or a later frame does. Then the node recovers from its peers, as after the loss of the end of SQLite's own log. The
//! seal also reveals a file that is rolled back.
//!
//! A power failure may leave the seal out of date, so these checks do without it:
//!
//! - A marked database needs its file. Any file needs its full length and a valid header, unless it has only zeros. A
//!   power failure cannot tear the header, which lies in one sector.
//! - The header and the frames count synced batches as the seal does, and the database must have at least as many.
//!
//! 0.5.0 sets no mark, so 0.4.0 may have changed an unmarked database without reading the file. If that file has synced
//! batches and does not continue the database, it is quarantined instead of deleted.
//!
//! # Format 1
//!
//! The header is the line `synod votes 1 CRC`, with the CRC-32 of the words before it, and the base as a line of the seal. Frames follow, in little-endian order:
//!
//! | bytes | content |
//! |---|---|
//! | 4 | the low bits of the *key*, which is the XXH3 hash of the header |
//! | 4 | the length of the payload |
//! | … | postcard: the counts of earlier synced batches, whether this one is synced, the local time, the records |
//! | 8 | the XXH3 hash of the above, seeded with the key plus the frame's offset |

mod frame;
mod lap;

use std::fs::{self, File};
use std::io::{self, ErrorKind, Write as _};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use synod_protocol::mutant;
use synod_protocol::types::NodeId;
use xxhash_rust::xxh3::xxh3_64;

pub(super) use self::frame::{Frame, Synced};
pub(super) use self::lap::Lap;
use super::StoreError;
use super::files::{FileId, io_error, parent_dir};
use super::reserve::is_out_of_space;
use super::seal::SealRecord;

pub(super) const FILE: &str = "votes";
/// The version of the format.
pub const VERSION: u32 = 1;
const MAGIC: &str = "synod votes ";

/// The size of the file: enough for 50 ms of small values. Larger batches go to the database directly.
pub(super) const BYTES: usize = 512 << 10;
const PAGE_BYTES: usize = 4096;

/// The open file.
#[derive(Debug)]
pub(super) struct VoteFile {
    file: File,
    path: PathBuf,
    opened: FileId,
    /// The key of the current lap.
    key: u64,
}

/// The next bytes of a lap.
#[derive(Debug)]
pub(super) struct Append {
    bytes: Vec<u8>,
    offset: usize,
    key: u64,
    sync: bool,
}

impl Append {
    /// Encodes a batch; `None` if it has other kinds of records, or does not fit. A new lap has the header of `base`.
    pub(super) fn of(
        frame: &Frame<'_>,
        lap: &Lap,
        file: Option<&VoteFile>,
        base: impl FnOnce() -> String,
    ) -> Option<Self> {
        let offset = lap.bytes;
        let mut bytes = if offset == 0 { header(&base()) } else { Vec::new() };
        let key = if offset == 0 { key_of(&bytes) } else { file?.key };
        frame.encode(key, offset, BYTES.checked_sub(offset)?, &mut bytes)?;
        Some(Self { bytes, offset, key, sync: frame.is_synced })
    }
}

impl VoteFile {
    /// Creates the file with an empty lap; `None` if there is no space or no file descriptor for it.
    pub(super) fn create(dir: &Path, base: &str) -> Result<Option<Self>, StoreError> {
        let path = dir.join(FILE);
        let Ok(mut file) = File::create_new(&path) else { return Ok(None) };
        // The blocks must be written, not only allocated, or each sync would also commit the file system's journal.
        // Write one page at a time: after a larger write, the kernel may cache the file in larger units, and each sync
        // would write a whole unit.
        let filled = (0..BYTES / PAGE_BYTES).try_for_each(|_| file.write_all(&[0; PAGE_BYTES]));
        let Ok((opened, dir)) = filled.and_then(|()| Ok((FileId::of(&path)?, File::open(parent_dir(&path))?))) else {
            _ = fs::remove_file(&path);
            return Ok(None);
        };
        file.sync_all().and_then(|()| dir.sync_all()).map_err(io_error(&path))?;
        // The header comes last, so that an interrupted creation leaves only zeros.
        let mut created = Self { file, path, opened, key: 0 };
        Ok(created.append(&Append { bytes: header(base), offset: 0, key: 0, sync: true })?.map(|_| created))
    }

    pub(super) fn is_missing(&self) -> bool {
        self.opened.is_missing()
    }

    /// Writes a batch, and returns the new length of the lap. `None` means that the disk is full, as a copy-on-write
    /// file system may be, and that the batch is not stored.
    pub(super) fn append(&mut self, append: &Append) -> Result<Option<usize>, StoreError> {
        match self.file.write_all_at(&append.bytes, append.offset as u64) {
            Err(error) if is_out_of_space(&error) => return Ok(None),
            written => written.map_err(io_error(&self.path))?,
        }
        if append.sync {
            self.file.sync_data().map_err(io_error(&self.path))?;
        }
        self.key = append.key;
        Ok(Some(append.offset + append.bytes.len()))
    }
}

/// The content of a file that a process has left.
#[derive(Debug)]
pub(super) enum VoteContent {
    /// The file is missing, or has only zeros.
    Blank,
    /// The header is corrupt.
    Unreadable,
    Valid(Found),
}

/// The lap in a file.
#[derive(Debug)]
pub(super) struct Found {
    pub(super) base: SealRecord,
    /// The valid frames, in order.
    pub(super) frames: Vec<Frame<'static>>,
    /// The batches that are known to have been synced, corrupt ones included.
    pub(super) synced: Synced,
    pub(super) is_truncated: bool,
}

impl VoteContent {
    /// Reads the file of this node.
    pub(super) fn read(dir: &Path, id: NodeId) -> Result<Self, StoreError> {
        let file = dir.join(FILE);
        let mut bytes = Vec::new();
        let read = File::open(&file).and_then(|file| io::copy(&mut io::Read::take(file, BYTES as u64), &mut bytes));
        if let Err(error) = read {
            return if error.kind() == ErrorKind::NotFound { Ok(Self::Blank) } else { Err(io_error(&file)(error)) };
        }
        let Some((header, version, owner, base)) = parse_header(&bytes) else {
            return Ok(if bytes.iter().all(|byte| *byte == 0) { Self::Blank } else { Self::Unreadable });
        };
        if owner != id {
            return Err(StoreError::Foreign { dir: dir.to_owned(), owner: owner.number(), id: id.number() });
        }
        if version > VERSION {
            return Err(StoreError::Format { file, found: version.into(), expected: VERSION.into() });
        }
        let (key, mut offset, mut frames) = (key_of(header), header.len(), Vec::new());
        while let Some((frame, end)) = Frame::decode(&bytes, key, offset) {
            frames.push(frame);
            offset = end;
        }
        let synced = Synced::after(&frames).max(synced_before_later_frames(&bytes, key, offset));
        Ok(Self::Valid(Found { base, frames, synced, is_truncated: bytes.len() < BYTES }))
    }

    pub(super) const fn base(&self) -> Option<SealRecord> {
        if let Self::Valid(found) = self { Some(found.base) } else { None }
    }
}

fn header(base: &str) -> Vec<u8> {
    (first_line(VERSION) + base).into_bytes()
}

pub(super) fn first_line(version: u32) -> String {
    let words = format!("{MAGIC}{version}");
    format!("{words} {:08x}\n", crc32fast::hash(words.as_bytes()))
}

/// The header's bytes, version, node and base.
fn parse_header(bytes: &[u8]) -> Option<(&[u8], u32, NodeId, SealRecord)> {
    let mut lines = bytes.split_inclusive(|byte| *byte == b'\n').map(str::from_utf8);
    let (first, second) = (lines.next()?.ok()?, lines.next()?.ok()?);
    let (owner, base) = SealRecord::parse(second)?;
    let version = first.strip_prefix(MAGIC)?.split(' ').next()?.parse().ok().filter(|it| first_line(*it) == first)?;
    Some((&bytes[..first.len() + second.len()], version, owner?, base))
}

/// Syncs the file if it exists, because a killed process may have written a batch without syncing it.
pub(super) fn sync(dir: &Path) -> Result<(), StoreError> {
    match File::open(dir.join(FILE)) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        file => file.and_then(|file| file.sync_data()).map_err(io_error(&dir.join(FILE))),
    }
}

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; a real node skips it.

/// Each lap has its own key, because the end of a lap changes the base.
fn key_of(header: &[u8]) -> u64 {
    mutant!(VoteFileAcceptsStaleLap => return 1);
    xxh3_64(header)
}

/// A power failure may keep any of the unsynced frames, so a valid frame after an invalid one proves nothing by itself.
/// But it tells how many batches were synced before it was written.
fn synced_before_later_frames(bytes: &[u8], key: u64, end: usize) -> Synced {
    mutant!(VoteFileEndsAtCorruption => return Synced::default());
    let later = (end..bytes.len()).filter_map(|offset| Frame::decode(bytes, key, offset));
    later.map(|(frame, _)| frame.synced_before).max().unwrap_or_default()
}
