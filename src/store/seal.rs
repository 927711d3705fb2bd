//! The seal: a file beside the database, or on another disk, that records the number of batches and a digest of the
//! resulting state.
//!
//! SQLite treats an invalid frame as the end of its write-ahead log, and cannot distinguish an older copy of a database
//! from the current one. So synced data, such as a promise, could be lost silently. The store therefore counts synced
//! batches, and after each one writes the count, the length of the replicated log and a hash of all
//! [digests](super::digest) to the seal.
//!
//! | the seal | consequence |
//! |---|---|
//! | counts more batches | The database has lost some. The node recovers the affected parts from its peers. |
//! | counts as many | The log must reach the seal's end, and the digest must match unless an unsynced batch has followed. |
//! | counts fewer | It is out of date, as is normal after a power failure. Within an epoch, the log must still reach its end. |
//! | is empty or unreadable | Any batch may be lost. The node recovers everything, unless it migrates an older format. |
//! | is missing | Likewise, if it was kept in the data directory. Otherwise the start is [refused](check_location). |
//!
//! The seal also has the node's incarnation, so that a node whose directory was rolled back never reuses one, and its
//! generation, by which a restored directory distinguishes the seal of the former cluster from its own. The formats 1,
//! 2 and 3 have 3, 8 and 10 numbers.
//!
//! Unsynced batches have a separate count: a machine crash may lose them, so their absence must not be reported as
//! corruption.
//!
//! While the [vote file](super::vote_file) has synced batches, the seal counts them too, and inverts the bits of the
//! digest. It then matches no database by itself, so a start without that file notices what it lacks.
//!
//! The seal is synced only on loading and at idle checkpoints, so it costs one small write per batch and no sync. An
//! unsynced write survives a process crash, and reaches the disk eventually.
//!
//! So a seal is only a lower bound, and never clears a doubt about the [end of the log](super::log_scan::Tail).
//!
//! If the database and the seal both lose their last batches without a trace, the directory equals an earlier, valid one.
//! No store can detect such a rollback. Peers can, because they persist this node's progress.

use std::fmt::Write as _;
use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use synod_protocol::mutant;
use synod_protocol::types::NodeId;

use super::StoreError;
use super::files::{io_error, remove, sync_directory};
use super::loading::Finding;
use super::schema::{self, bits, int, text};

pub(super) const FILE: &str = "seal";

/// The content of the seal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct SealRecord {
    /// The number of synced batches with records of the replicated log.
    pub(super) log: u64,
    /// The number of synced batches with records that do not belong to the replicated log.
    pub(super) single: u64,
    /// `None` in a seal of an older format.
    pub(super) state: Option<SealState>,
    /// The generation and the incarnation; `None` before format 3.
    pub(super) origin: Option<(u64, u64)>,
}

/// The state of the database after the batches that the seal counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct SealState {
    /// The number of batches that changed a digest but are not counted as synced batches, such as unsynced ones.
    pub(super) noted: u64,
    /// The last slot of the log, and the hash of the chain up to it.
    pub(super) end: (u64, u64),
    /// The hash of all digests.
    pub(super) digest: u64,
}

impl SealRecord {
    /// Formats a line of constant length, so that it can be overwritten in place.
    pub(super) fn format_line(&self, id: NodeId) -> String {
        let Self { log, single, state, origin } = *self;
        let Some(SealState { noted, end: (length, hash), digest }) = state else {
            let crc = schema::checksum("seal", &[text(&log.to_string()), text(&single.to_string())]);
            return format!("{log:020} {single:020} {crc:010}\n");
        };
        let id = id.number();
        let mut numbers = vec![log, single, noted, length, hash, digest];
        numbers.extend(origin.into_iter().flat_map(<[u64; 2]>::from));
        let fields: Vec<_> = [int(i64::from(id))].into_iter().chain(numbers.iter().copied().map(bits)).collect();
        let mut line = format!("{id:010}");
        numbers.iter().for_each(|number| _ = write!(line, " {number:020}"));
        _ = writeln!(line, " {:010}", schema::checksum("seal", &fields));
        line
    }

    /// Parses a line into the node's id, which older formats lack, and the content.
    pub(super) fn parse(text: &str) -> Option<(Option<NodeId>, Self)> {
        let numbers: Vec<u64> = text.split_whitespace().map(|word| word.parse().ok()).collect::<Option<_>>()?;
        let (id, line) = match numbers[..] {
            [log, single, _] => (None, Self { log, single, state: None, origin: None }),
            [id, log, single, noted, length, hash, digest, ref origin @ .., _] => {
                let origin = <[u64; 2]>::try_from(origin).ok().map(Into::into);
                let state = SealState { noted, end: (length, hash), digest };
                (Some(NodeId::new(u32::try_from(id).ok()?)?), Self { log, single, state: Some(state), origin })
            }
            _ => return None,
        };
        // Validate the line by formatting it again. Older formats do not contain the node ID, so any placeholder ID
        // works for them.
        let as_written = line.format_line(id.or_else(|| NodeId::new(1))?);
        (as_written == text).then_some((id, line))
    }

    /// Whether this seal was written during the lap with that base.
    pub(super) fn is_of_lap(self, base: Self) -> bool {
        let is_marked = |(own, base): (SealState, SealState)| (own.noted, !own.digest) == (base.noted, base.digest);
        self.state.zip(base.state).is_some_and(is_marked)
    }

    pub(super) const fn has_batches(&self) -> bool {
        self.log > 0 || self.single > 0
    }
}

/// The result of reading the file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum SealContent {
    /// The file is missing or empty.
    Missing,
    Valid(SealRecord),
    /// The content is corrupt.
    Unreadable,
}

impl SealContent {
    pub(super) const fn record(&self) -> Option<SealRecord> {
        if let Self::Valid(line) = self { Some(*line) } else { None }
    }

    /// The corruption, if any. `is_required` is whether the database shows that a seal was written.
    pub(super) fn finding(&self, is_required: bool) -> Option<Finding> {
        let what = match self {
            Self::Unreadable => "the file is unreadable",
            Self::Missing if is_required => "the file is missing, or --seal does not name its directory",
            Self::Missing | Self::Valid(_) => return None,
        };
        Some(Finding { table: FILE, what: what.to_owned(), needs_peer: is_required })
    }
}

/// The open seal file.
#[derive(Debug)]
pub(super) struct Seal {
    file: File,
    path: PathBuf,
    id: NodeId,
}

impl Seal {
    /// Opens or creates the seal, and returns its content. No existing file changes until [`Self::consolidate`].
    pub(super) fn open(dir: &Path, id: NodeId, elsewhere: Option<&Path>) -> Result<(Self, SealContent), StoreError> {
        check_location(dir, id, elsewhere)?;
        let (found, path) = (read(&path(dir, id, elsewhere), dir, id)?, usual_path(dir, id, elsewhere));
        if let Some(elsewhere) = elsewhere {
            super::create_directory(elsewhere).map_err(io_error(elsewhere))?;
        }
        let file = File::options().write(true).create(true).truncate(false).open(&path).map_err(io_error(&path))?;
        sync_directory(elsewhere.unwrap_or(dir))?;
        Ok((Self { file, path, id }, found))
    }

    /// Makes this file the only seal of `dir`. Call it once the directory is known to belong to this node.
    pub(super) fn consolidate(
        &self,
        dir: &Path,
        elsewhere: Option<&Path>,
        found: SealContent,
    ) -> Result<(), StoreError> {
        let stored = path(dir, self.id, elsewhere);
        if stored != self.path || found == SealContent::Unreadable {
            self.file.set_len(0).map_err(|source| self.io_failure(source))?;
            found.record().iter().try_for_each(|record| self.write(record))?;
            self.sync()?;
        }
        // An outdated seal in the data directory would hide the loss of the external one.
        let (marker, outdated) =
            if elsewhere.is_some() { (EXTERNAL, &[FILE, INTERNAL][..]) } else { (INTERNAL, &[EXTERNAL][..]) };
        // The marker only guards against a mistake, so a full disk must not prevent the start.
        _ = fs::write(dir.join(marker), self.path.as_os_str().as_encoded_bytes());
        outdated.iter().try_for_each(|name| remove(&dir.join(name)))?;
        remove(&dir.join(COPIED))?;
        sync_directory(dir)
    }

    pub(super) fn is_external(&self) -> bool {
        !self.path.ends_with(FILE)
    }

    pub(super) fn write(&self, line: &SealRecord) -> Result<(), StoreError> {
        self.file.write_all_at(line.format_line(self.id).as_bytes(), 0).map_err(|source| self.io_failure(source))
    }

    pub(super) fn sync(&self) -> Result<(), StoreError> {
        self.file.sync_data().map_err(|source| self.io_failure(source))
    }

    fn io_failure(&self, source: io::Error) -> StoreError {
        StoreError::Io { path: self.path.clone(), source }
    }
}

/// Replaces a missing or unreadable seal with one that counts no batches, for a reader that accepts stale data.
pub(super) fn waive(dir: &Path, id: NodeId, elsewhere: Option<&Path>) -> Result<(), StoreError> {
    let (seal, found) = Seal::open(dir, id, elsewhere)?;
    seal.consolidate(dir, elsewhere, found)?;
    seal.write(&found.record().unwrap_or(SealRecord { log: 0, single: 0, state: None, origin: None }))
}

/// The file in a copy of a data directory that holds the seal from another disk. If the copy is put back, for example
/// to undo a forced recovery, this seal replaces the newer one, which would report a rollback.
const COPIED: &str = "seal.copy";

/// Adds a seal that is not in the data directory to a copy of that directory, and returns the new file. It is empty if
/// the seal is missing.
pub(super) fn copy_into(
    copy: &Path,
    dir: &Path,
    id: NodeId,
    elsewhere: Option<&Path>,
) -> Result<Option<PathBuf>, StoreError> {
    let (from, to) = (path(dir, id, elsewhere), copy.join(if elsewhere.is_some() { COPIED } else { FILE }));
    if elsewhere.is_none() && from.exists() {
        return Ok(None);
    }
    let content = if from.exists() { fs::read(&from).map_err(io_error(&from))? } else { Vec::new() };
    fs::write(&to, content).map_err(io_error(&to))?;
    Ok(Some(to))
}

/// The path from which a node's seal is read. Until the first start with a seal directory, the seal is still in `dir`.
pub(super) fn path(dir: &Path, id: NodeId, elsewhere: Option<&Path>) -> PathBuf {
    let usual = usual_path(dir, id, elsewhere);
    // An interrupted first start leaves an empty or partly written file.
    let is_unwritten = matches!(read(&usual, dir, id), Ok(SealContent::Missing | SealContent::Unreadable));
    let others = [elsewhere.map(|_| dir.join(COPIED)), is_unwritten.then(|| dir.join(FILE))];
    others.into_iter().flatten().find(|path| path.exists()).unwrap_or(usual)
}

/// Marks a data directory whose seal is kept elsewhere. Since 0.5.0 the file holds the path that the seal had at the
/// last start, for error messages.
const EXTERNAL: &str = "seal.external";

/// Marks a data directory with its own seal. Up to 0.4.0 there was none, and up to 0.3.0 neither
/// marker, so a directory without a marker may have its seal anywhere.
const INTERNAL: &str = "seal.internal";

/// Refuses a seal directory that is omitted, mistyped or not mounted, and changes nothing. An intact node would otherwise
/// record that it has lost all its state, which the corrected start cannot undo.
///
/// The operator declares a seal lost by creating an empty one in the data directory.
///
/// # Errors
/// The seal may be somewhere else.
pub fn check_location(dir: &Path, id: NodeId, elsewhere: Option<&Path>) -> Result<(), StoreError> {
    // Opening the file reports any other error.
    let is_absent = |path: &Path| matches!(path.try_exists(), Ok(false));
    let has = |name| dir.join(name).exists();
    let is_misplaced = match elsewhere {
        None => is_absent(&dir.join(FILE)) && (has(EXTERNAL) || has(COPIED) || !has(INTERNAL) && needs_seal(dir)),
        Some(_) => is_absent(&path(dir, id, elsewhere)) && (has(EXTERNAL) && has("node.db") || needs_seal(dir)),
    };
    if !is_misplaced {
        return Ok(());
    }
    let remedy = if elsewhere.is_some() { "mount its disk, correct --seal" } else { "pass --seal" };
    let last = fs::read_to_string(dir.join(EXTERNAL)).ok().filter(|path| !path.is_empty());
    let last = last.map_or_else(String::new, |path| format!(" The last start used {path:?}; a mount may hide that."));
    Err(io_error(dir)(io::Error::other(format!(
        "the seal {} is missing, so nothing was changed: {remedy}, or move the seal there.{last} Only if it is lost, create \
         the empty file {} as the node's user; the node then recovers all its state from its peers",
        usual_path(dir, id, elsewhere).display(),
        dir.join(FILE).display()
    ))))
}

/// Whether the database's header has the current format. The seal is created before such a database; an older one is
/// migrated without it.
fn needs_seal(dir: &Path) -> bool {
    const USER_VERSION_OFFSET: u64 = 60;
    let mut format = [0; 4];
    let read = File::open(dir.join("node.db")).and_then(|file| file.read_exact_at(&mut format, USER_VERSION_OFFSET));
    read.is_ok() && matches!(i32::from_be_bytes(format).into(), schema::FORMAT | schema::FORMAT_WITH_VOTES)
}

fn usual_path(dir: &Path, id: NodeId, elsewhere: Option<&Path>) -> PathBuf {
    elsewhere.map_or_else(|| dir.join(FILE), |elsewhere| elsewhere.join(format!("seal-{id}")))
}

/// Reads a seal, and does not create a missing one.
pub(super) fn read(path: &Path, dir: &Path, id: NodeId) -> Result<SealContent, StoreError> {
    let bytes = match fs::read(path) {
        Ok(bytes) => bytes,
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(SealContent::Missing),
        Err(source) => return Err(StoreError::Io { path: path.to_owned(), source }),
    };
    if bytes.is_empty() {
        return Ok(SealContent::Missing);
    }
    match std::str::from_utf8(&bytes).ok().and_then(SealRecord::parse) {
        Some((Some(owner), _)) if owner != id => {
            Err(StoreError::Foreign { dir: dir.to_owned(), owner: owner.number(), id: id.number() })
        }
        Some((_, line)) => Ok(SealContent::Valid(line)),
        None => Ok(SealContent::Unreadable),
    }
}

/// The node that a seal names, if any.
pub(super) fn owner(path: &Path) -> Option<NodeId> {
    SealRecord::parse(&fs::read_to_string(path).ok()?)?.0
}

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; a real node skips it.

impl SealRecord {
    /// The seal to write while the vote file has synced batches. `single` of those batches are not counted in `self`
    /// yet. The digest is inverted, so that the database without the vote file does not match the seal.
    pub(super) fn with_votes(self, single: u64) -> Self {
        let state = self.state.map(|state| SealState { digest: !state.digest, ..state });
        mutant!(VoteFileSealVouchesForDatabase => let state = self.state);
        Self { single: self.single + single, state, ..self }
    }
}
