//! Writes a backup to a file, a pipe or stdout.

use std::fs::{self, File};
use std::io::{self, Write};
use std::os::fd::AsFd;
use std::path::{Path, PathBuf};

use flate2::Compression;
use flate2::write::GzEncoder;
use jiff::Timestamp;
use synod_protocol::service::chunks::{self, FilePosition};
use synod_protocol::service::reply::Position;
use synod_protocol::types::NodeId;
use synod_protocol::unreplicated::{self, Part};
use tempfile::{NamedTempFile, TempPath};

use super::{BackupError, HEAD, Head, LEADERLESS, MAGIC, STATE, STDIO, StoredHead, UNREPLICATED, VERSION, io_error};
use crate::files::{parent_dir, sync_directory};

/// Writes a backup. A regular file is replaced only once the new one is complete and durable.
#[derive(Debug)]
pub struct Writer {
    path: PathBuf,
    file: File,
    /// The compressor that writes to `file`. Present only if the file name ends in `.gz`.
    gzip: Option<GzEncoder<File>>,
    /// The temporary and the final name of a regular file.
    rename: Option<(TempPath, PathBuf)>,
    time: Timestamp,
    end: FilePosition,
    has_leaderless: bool,
    may_be_stale: bool,
    missing_members: Option<Vec<u32>>,
    lacks_accounts: bool,
}

impl Writer {
    /// Begins a backup. The path may be [`STDIO`], a pipe or a symbolic link.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn create(path: &Path) -> Result<Self, BackupError> {
        let (file, rename) = open(path).map_err(io_error(path))?;
        let compressed = path.extension().is_some_and(|extension| extension == "gz").then(|| file.try_clone());
        let gzip =
            compressed.transpose().map_err(io_error(path))?.map(|file| GzEncoder::new(file, Compression::fast()));
        let now = crate::timestamp();
        // Truncate the time to whole seconds, because the backup's metadata stores only seconds.
        let time = Timestamp::from_second(now.as_second()).unwrap_or(now);
        let (path, end) = (path.to_owned(), FilePosition::default());
        Ok(Self {
            path,
            file,
            gzip,
            rename,
            time,
            end,
            has_leaderless: false,
            may_be_stale: false,
            missing_members: None,
            lacks_accounts: false,
        })
    }

    /// Records that no majority has confirmed the state.
    pub const fn mark_possibly_stale(&mut self) {
        self.may_be_stale = true;
    }

    /// Adds the next rows of the state machine.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn add(&mut self, rows: &[u8]) -> Result<(), BackupError> {
        self.write_chunk(STATE, rows)
    }

    /// Adds the next rows of the leaderless state.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn add_leaderless(&mut self, rows: &[u8]) -> Result<(), BackupError> {
        self.has_leaderless = true;
        self.write_chunk(LEADERLESS, rows)
    }

    /// Adds some of a node's overlay keys or accounts.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn add_unreplicated(&mut self, part: &Part) -> Result<(), BackupError> {
        self.write_chunk(UNREPLICATED, &unreplicated::encode(part))
    }

    /// Records that the backup has the overlay keys and accounts of all members but the `missing` ones.
    pub fn mark_members_read(&mut self, missing: impl Iterator<Item = NodeId>) {
        self.missing_members = Some(missing.map(NodeId::number).collect());
    }

    /// Records that the accounts were left out.
    pub const fn mark_accounts_missing(&mut self) {
        self.lacks_accounts = true;
    }

    /// Completes the backup with its generation and last entry, and renames the file to its final name.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn finish(mut self, generation: u64, at: Position) -> Result<Head, BackupError> {
        let Self { time, has_leaderless, may_be_stale, lacks_accounts, .. } = self;
        let head: StoredHead = (generation, at, time.as_second(), has_leaderless, may_be_stale);
        let missing_members = self.missing_members.take();
        self.write_chunk(HEAD, &postcard::to_vec(&(head, &missing_members, lacks_accounts)).unwrap_or_default())?;
        let failed = io_error(&self.path);
        self.gzip.map(GzEncoder::finish).transpose().map_err(&failed)?;
        if self.file.metadata().map_err(&failed)?.is_file() {
            self.file.sync_all().map_err(&failed)?;
        }
        if let Some((temporary, target)) = self.rename {
            temporary.persist(&target).map_err(|error| failed(error.error))?;
            sync_directory(parent_dir(&target))?;
        }
        Ok(Head {
            generation,
            at,
            time,
            has_leaderless,
            may_be_stale,
            missing_members,
            lacks_accounts,
            bytes: self.end.end,
        })
    }

    fn write_chunk(&mut self, kind: u8, content: &[u8]) -> Result<(), BackupError> {
        let out: &mut dyn Write = if let Some(gzip) = &mut self.gzip { gzip } else { &mut self.file };
        // Write the magic bytes together with the first chunk, so that a backup that fails to start sends nothing into
        // a pipe.
        if self.end.end == 0 {
            let start = [&MAGIC[..], &[VERSION]].concat();
            out.write_all(&start).map_err(io_error(&self.path))?;
            self.end.end = start.len() as u64;
        }
        self.end = chunks::write(&[&[kind], content].concat(), self.end, out).map_err(io_error(&self.path))?;
        Ok(())
    }
}

/// Opens the backup's destination. Stdout, pipes and devices are opened directly. A regular file is written under a
/// temporary name in the same directory.
fn open(path: &Path) -> io::Result<(File, Option<(TempPath, PathBuf)>)> {
    if path == Path::new(STDIO) {
        return Ok((io::stdout().as_fd().try_clone_to_owned()?.into(), None));
    }
    match fs::metadata(path) {
        Ok(found) if !found.is_file() => return Ok((File::options().write(true).open(path)?, None)),
        // A cycle of symbolic links fails here, so the loop below terminates.
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    let mut target = path.to_owned();
    while let Ok(next) = fs::read_link(&target) {
        target = parent_dir(&target).join(next);
    }
    // Check the parent directory first. Otherwise a missing directory would cause an error that names the temporary
    // file.
    fs::metadata(parent_dir(&target))?;
    let (file, temporary) = NamedTempFile::with_prefix_in(".synod-backup", parent_dir(&target))?.into_parts();
    Ok((file, Some((temporary, target))))
}
