//! Opens a node's database, whether it is new, intact, in an older format, or corrupt.
//!
//! SQLite trusts the structure of its files: it may notice a wrong page reference only much later, during a write. So
//! opening reads all pages once, and compares the schema with that of a new database. If that fails, the store builds a
//! new database from all readable rows (`store::salvage`). A database in an older format is migrated
//! (`store::migration`). The new database is complete and durable before it replaces the old one.
//!
//! SQLite reports the same error for a failed read and for a corrupt page. So before treating the database as corrupt,
//! the store reads its files directly and checks it again. On a read error it refuses to open and changes nothing.
//!
//! SQLite silently discards a write-ahead log that it cannot use. The store quarantines such a file first, and reports the loss.

use std::fs::{self, File};
use std::io::{self, BufReader, Read as _};
use std::path::Path;

use log::warn;
use rusqlite::{Connection, ErrorCode};
use synod_protocol::mutant;
use synod_protocol::types::NodeId;

use super::digest::Counts;
use super::files::{build_database, create_shared_memory_file, io_error, open_database, remove, sync_directory};
use super::loading::{self, Finding};
use super::migration::{self, Migrate, Migration};
use super::recovery_tables::DATABASE;
use super::schema::{self, FORMAT, FORMAT_WITH_VOTES, OLDEST_FORMAT};
use super::seal::SealRecord;
use super::{StoreError, conversion, quarantine, salvage, seal};

/// An opened database.
pub(super) struct Opening {
    pub(super) connection: Connection,
    /// The corruption that was found and repaired.
    pub(super) notes: Vec<Finding>,
    /// Whether it was converted from an earlier format.
    pub(super) was_old: bool,
    /// Whether it was created now.
    pub(super) is_new: bool,
}

/// The state in which a database was found.
pub(super) enum Kind {
    /// The current format, and intact as far as SQLite can tell.
    Current,
    /// No tables yet.
    Empty,
    /// An older format, or an unknown one.
    Old(i64),
    /// Corrupt, with the reason.
    Corrupt(String),
}

/// The size of SQLite's page cache: more than the pages of a batch. A running node reads little besides its recent
/// writes. If a batch exceeds the cache, SQLite spills the rest to the WAL before the commit, and ignores it without
/// that commit.
const CACHE_KIB: i64 = 4 << 10;

const WAL: &str = "node.db-wal";

/// The maximum number of attempts to open a database: enough to check it twice, salvage it, and then migrate it.
const ATTEMPTS: usize = 5;

impl Opening {
    pub(super) fn of(dir: &Path, id: NodeId, seal: Option<&SealRecord>, migrate: Migrate) -> Result<Self, StoreError> {
        let file = dir.join("node.db");
        let failed = |source| StoreError::Sqlite { file: file.clone(), source };
        finish_replacement(dir)?;
        if file.exists() {
            // Fails early, so that a read-only file is not mistaken for a corrupt one.
            File::options().write(true).open(&file).map_err(io_error(&file))?;
        }
        // Read the files once to warm the operating system's cache, which is much faster than SQLite's page-by-page
        // reads. This must happen before the connection is opened, because closing a file releases SQLite's locks on
        // that file.
        _ = read_all_files(dir);
        let (mut notes, mut was_old, mut is_new, mut is_readable) = (Vec::new(), false, false, false);
        if let Some(finding) = unusable_wal(dir)? {
            quarantine::move_file(dir, WAL, "wal")?;
            notes.push(finding);
        }
        for _ in 0..ATTEMPTS {
            create_shared_memory_file(&file);
            let connection = open_database(&file).map_err(failed)?;
            let kind = examine(&connection).map_err(|source| refusal(&file, source))?;
            match kind {
                Kind::Current | Kind::Old(_) if let Some(page) = PartialPage::of(&connection, &file)? => {
                    drop(connection);
                    page.pad(&file)?;
                }
                Kind::Current => {
                    check_owner(&connection, dir, id)?;
                    return Ok(Self { connection, notes, was_old, is_new });
                }
                Kind::Empty => {
                    is_new = true;
                    let transaction = connection.unchecked_transaction().map_err(failed)?;
                    schema::create(&transaction).map_err(failed)?;
                    loading::begin(&transaction, id).map_err(failed)?;
                    transaction.commit().map_err(failed)?;
                    sync_directory(dir)?;
                }
                Kind::Old(found) if (OLDEST_FORMAT..FORMAT).contains(&found) => {
                    check_owner_of_old(&connection, dir, id)?;
                    was_old = true;
                    Migration { dir, id, found, seal, migrate }.run(connection)?;
                }
                Kind::Old(found) => {
                    return Err(StoreError::Format { file: file.clone(), found, expected: FORMAT_WITH_VOTES });
                }
                Kind::Corrupt(_) if !is_readable => {
                    // SQLite also reports a failed read as corruption, so read the files directly to tell the two
                    // apart.
                    drop(connection);
                    read_all_files(dir)?;
                    is_readable = true;
                }
                Kind::Corrupt(why) => {
                    _ = connection.close();
                    notes.push(salvage_from(dir, id, &why, migrate)?);
                }
            }
        }
        Err(StoreError::Damaged { file, what: "the rebuilt database is corrupt too".to_owned() })
    }
}

/// A truncated last page. SQLite's check reads the missing bytes as zeros, but a query of a long value fails with an
/// I/O error.
pub(super) struct PartialPage {
    page_bytes: u64,
}

impl PartialPage {
    pub(super) fn of(connection: &Connection, file: &Path) -> Result<Option<Self>, StoreError> {
        let page_bytes = connection.pragma_query_value(None, "page_size", |row| row.get::<_, u32>(0));
        let page_bytes = u64::from(page_bytes.map_err(|source| refusal(file, source))?);
        let length = fs::metadata(file).map_err(io_error(file))?.len();
        Ok((!length.is_multiple_of(page_bytes)).then_some(Self { page_bytes }))
    }

    /// Pads the page with zeros, so that the checksums detect the corruption.
    pub(super) fn pad(self, file: &Path) -> Result<(), StoreError> {
        let pad = |file: File| file.set_len(file.metadata()?.len().next_multiple_of(self.page_bytes));
        File::options().write(true).open(file).and_then(pad).map_err(io_error(file))
    }
}

/// Reads all files of the database, to detect I/O errors. An I/O error is not treated as corruption, because the page
/// may be intact and readable later.
fn read_all_files(dir: &Path) -> Result<(), StoreError> {
    for name in ["node.db", WAL] {
        let file = dir.join(name);
        let read = File::open(&file)
            .and_then(|bytes| io::copy(&mut BufReader::with_capacity(1 << 20, bytes), &mut io::sink()));
        if let Err(error) = read
            && error.kind() != io::ErrorKind::NotFound
        {
            return Err(io_error(&file)(error));
        }
    }
    Ok(())
}

/// Builds a new database from the readable rows of a corrupt one, and keeps the corrupt one beside it.
fn salvage_from(dir: &Path, id: NodeId, why: &str, migrate: Migrate) -> Result<Finding, StoreError> {
    let file = dir.join("node.db");
    let found = salvage::Source::open(dir).map_err(|source| refusal(&file, source))?;
    if let Some(owner) = found.owner.filter(|owner| *owner != id.number()) {
        return Err(StoreError::Foreign { dir: dir.to_owned(), owner, id: id.number() });
    }
    let is_old = found.format != FORMAT;
    if is_old && migrate != Migrate::EvenIfCorrupt {
        return Err(migration::refusal(dir, found.format, migration::corruption_message(why)));
    }
    let mut is_read = false;
    build_database(&dir.join("node.db.new"), |new| {
        is_read = found.copy(new)?;
        if !is_read {
            schema::create(new)?;
            loading::begin(new, id)?;
        }
        Ok(())
    })?;
    drop(found);
    let aside = set_aside_name(set_aside_count(dir) + 1);
    fs::rename(&file, dir.join(&aside)).map_err(io_error(&file))?;
    finish_replacement(dir)?;
    let what = if is_read { "rebuilt from the readable rows" } else { "no row was readable" };
    let what = format!("{why}; {what}; the original is kept as {aside}");
    warn!("{}: {what}", file.display());
    // The table digests will reveal which rows were lost. If no row was readable, or the old format has no digests, any
    // state may be lost.
    Ok(Finding { table: DATABASE, what, needs_peer: !is_read || is_old })
}

/// Wraps an SQLite error that prevents opening: an I/O error, or one that the store cannot repair.
fn refusal(file: &Path, source: rusqlite::Error) -> StoreError {
    use rusqlite::ffi::{SQLITE_IOERR_LOCK, SQLITE_IOERR_SHMLOCK, SQLITE_IOERR_SHMMAP, SQLITE_PROTOCOL};
    let file = file.to_owned();
    match source.sqlite_error().map(|error| error.extended_code.get()) {
        Some(SQLITE_IOERR_LOCK | SQLITE_IOERR_SHMLOCK | SQLITE_IOERR_SHMMAP | SQLITE_PROTOCOL) => {
            StoreError::NoWriteAheadLog { file, source }
        }
        _ => StoreError::Sqlite { file, source },
    }
}

/// Whether an SQLite error means a corrupt file, and not an unreadable one.
pub(super) fn is_corruption(error: &rusqlite::Error) -> bool {
    match error {
        rusqlite::Error::SqliteFailure(error, _) => matches!(
            error.code,
            // A corrupt header can claim that the file is read-only, or that its schema has another format.
            ErrorCode::DatabaseCorrupt
                | ErrorCode::NotADatabase
                | ErrorCode::ReadOnly
                | ErrorCode::Unknown
                | ErrorCode::TypeMismatch
                | ErrorCode::TooBig
        ),
        rusqlite::Error::SqlInputError { .. }
        | rusqlite::Error::QueryReturnedNoRows
        | rusqlite::Error::InvalidColumnType(..)
        | rusqlite::Error::FromSqlConversionFailure(..)
        | rusqlite::Error::IntegralValueOutOfRange(..)
        | rusqlite::Error::Utf8Error(..) => true,
        _ => false,
    }
}

/// Configures a connection, and determines the state of its database.
///
/// # Errors
/// The file cannot be read.
pub(super) fn examine(connection: &Connection) -> rusqlite::Result<Kind> {
    match classify(connection) {
        Err(error) if is_corruption(&error) => Ok(Kind::Corrupt(error.to_string())),
        kind => kind,
    }
}

fn classify(connection: &Connection) -> rusqlite::Result<Kind> {
    let tables = schema::description(connection)?;
    let encoding: String = connection.pragma_query_value(None, "encoding", |row| row.get(0))?;
    if encoding != "UTF-8" {
        return Ok(Kind::Corrupt(format!("its header declares the text encoding {encoding}")));
    }
    connection.pragma_update(None, "journal_mode", "WAL")?;
    connection.pragma_update(None, "synchronous", "FULL")?;
    connection.pragma_update(None, "wal_autocheckpoint", 0)?;
    connection.pragma_update(None, "cache_size", -CACHE_KIB)?;
    let found: i64 = connection.pragma_query_value(None, "user_version", |row| row.get(0))?;
    if tables.is_empty() && found == 0 {
        return Ok(Kind::Empty);
    }
    let verdict: String = connection.pragma_query_value(None, "quick_check", |row| row.get(0))?;
    if verdict != "ok" {
        return Ok(Kind::Corrupt(verdict.lines().take(3).collect::<Vec<_>>().join("; ")));
    }
    let is_expected = tables == schema::expected()?;
    // Trust the `batches` row over the format number in the header: the row's checksum covers the format, while the
    // header has no checksum.
    if is_expected && let Some(counts) = Counts::read(connection)? {
        if found != counts.format() {
            connection.pragma_update(None, "user_version", counts.format())?;
        }
        return Ok(Kind::Current);
    }
    let is_current = matches!(found, FORMAT | FORMAT_WITH_VOTES);
    Ok(if let Some(format) = conversion::format_from_counts(connection) {
        Kind::Old(format)
    } else if is_expected && is_current {
        Kind::Current
    } else if is_expected {
        Kind::Old(found)
    } else if is_current || found == 0 {
        Kind::Corrupt("unexpected schema".to_owned())
    } else {
        Kind::Old(found)
    })
}

fn check_owner(connection: &Connection, dir: &Path, id: NodeId) -> Result<(), StoreError> {
    let owner = loading::owner(connection).map_err(|source| refusal(&dir.join("node.db"), source))?;
    ensure_owner(owner, dir, id)
}

fn check_owner_of_old(connection: &Connection, dir: &Path, id: NodeId) -> Result<(), StoreError> {
    let owner = conversion::owner(connection).map_err(|source| refusal(&dir.join("node.db"), source))?;
    ensure_owner(owner, dir, id)
}

fn ensure_owner(owner: Option<u32>, dir: &Path, id: NodeId) -> Result<(), StoreError> {
    match owner {
        Some(owner) if owner != id.number() => Err(StoreError::Foreign { dir: dir.to_owned(), owner, id: id.number() }),
        _ => Ok(()),
    }
}

fn set_aside_name(number: usize) -> String {
    format!("node.db.damaged-{number}")
}

/// How many corrupt databases have been set aside.
fn set_aside_count(dir: &Path) -> usize {
    (1..).take_while(|number| dir.join(set_aside_name(*number)).exists()).count()
}

/// Completes or undoes an interrupted salvage. If the corrupt database has already been moved aside, the salvaged
/// database replaces it. Otherwise the salvaged database may be incomplete, and is deleted.
fn finish_replacement(dir: &Path) -> Result<(), StoreError> {
    let new = dir.join("node.db.new");
    if !new.exists() {
        return Ok(());
    }
    if dir.join("node.db").exists() {
        return remove(&new);
    }
    let aside = set_aside_name(set_aside_count(dir));
    for end in ["-wal", "-shm"] {
        let old = dir.join(format!("node.db{end}"));
        if old.exists() {
            fs::rename(&old, dir.join(format!("{aside}{end}"))).map_err(io_error(&old))?;
        }
    }
    fs::rename(&new, dir.join("node.db")).map_err(io_error(&new))?;
    sync_directory(dir)
}

/// The owner of the directory, according to its database or its seal; `None` if neither names one.
pub(super) fn owner(dir: &Path, connection: &Connection) -> rusqlite::Result<Option<u32>> {
    let of_seal = || seal::owner(&dir.join("seal")).map(NodeId::number);
    Ok(loading::owner(connection)?.or_else(of_seal))
}

/// Checks the magic number and the checksum, as SQLite's file format defines them.
fn is_wal_header(header: &[u8]) -> bool {
    let (words, _) = header.as_chunks::<4>();
    let [magic, .., first, second] = *words else { return false };
    let number = match u32::from_be_bytes(magic) {
        0x377f_0682 => u32::from_le_bytes,
        0x377f_0683 => u32::from_be_bytes,
        _ => return false,
    };
    let add = |[older, newer]: [u32; 2], word| [newer, older.wrapping_add(newer).wrapping_add(number(word))];
    words.iter().copied().take(6).fold([0, 0], add) == [first, second].map(u32::from_be_bytes)
}

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; a real node skips it.

/// Reports a write-ahead log that has data, but no database or no valid header. No power failure leaves such a file:
/// the header lies in one sector, and SQLite syncs it before the first frame.
pub(super) fn unusable_wal(dir: &Path) -> Result<Option<Finding>, StoreError> {
    const HEADER_BYTES: u64 = 32;
    mutant!(WalLossIgnored => return Ok(None));
    let read = || -> io::Result<bool> {
        let (mut wal, mut bytes) = (File::open(dir.join(WAL))?, Vec::new());
        wal.by_ref().take(HEADER_BYTES).read_to_end(&mut bytes)?;
        let has_database = dir.join("node.db").try_exists()? && fs::metadata(dir.join("node.db"))?.len() > 0;
        if has_database && is_wal_header(&bytes) {
            return Ok(false);
        }
        wal.read_to_end(&mut bytes)?;
        Ok(bytes.iter().any(|byte| *byte != 0))
    };
    let what = "its WAL has a corrupt header, or belongs to a database that is missing";
    match read() {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        read => Ok(read.map_err(io_error(&dir.join(WAL)))?.then(|| Finding::unrepaired(DATABASE, what.to_owned()))),
    }
}
