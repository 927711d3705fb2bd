//! Verifies a stopped node's data directory without changing it.

use std::fmt;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use rusqlite::Connection;
use synod_protocol::recovery::state::Corruption;
use synod_protocol::types::NodeId;

use super::files::{io_error, lock};
use super::loading::{self, Inspection};
use super::opening::{Kind, PartialPage, examine, owner, unusable_wal};
use super::schema::{FORMAT, FORMAT_WITH_VOTES, OLDEST_FORMAT, shown};
use super::seal::{self, SealContent};
use super::{StoreError, conversion, vote_file};

/// The findings.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Report {
    /// The directory.
    pub dir: PathBuf,
    /// The node that owns it; `None` if that cannot be read.
    pub id: Option<NodeId>,
    /// The format of the database, if it is older than the current one. That is not corruption.
    pub older_format: Option<i64>,
    /// The tables that could be read.
    pub tables: Vec<Table>,
    /// The log, if the database could be read.
    pub log: Option<Log>,
    /// The state of the seal, in words.
    pub seal: String,
    /// Newly found corruption.
    pub damages: Vec<String>,
    /// Corruption that was recorded earlier and is not repaired yet.
    pub noted: Vec<Corruption>,
    /// The parts of the persistent state that still have to be recovered.
    pub forgotten: Vec<String>,
}

/// One table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Table {
    /// Its name.
    pub name: &'static str,
    /// How many rows it has.
    pub rows: u64,
    /// The keys of the corrupt rows.
    pub damaged: Vec<String>,
    /// Whether the digest matches the rows; `None` for the log and the vote file, which have none.
    pub is_digest_right: Option<bool>,
}

/// The replicated log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Log {
    /// The last slot whose entry was discarded after a snapshot.
    pub base: u64,
    /// The last slot before the first missing entry.
    pub length: u64,
    /// The last slot, corrupt entries included.
    pub end: u64,
    /// The ranges of missing entries.
    pub missing: Vec<String>,
}

impl Report {
    /// Whether the directory is intact.
    #[must_use]
    pub fn is_whole(&self) -> bool {
        // A loss that an operator has accepted does not count as corruption.
        let is_open = |damage: &Corruption| damage.table != Corruption::BY_HAND;
        self.damages.is_empty() && !self.noted.iter().any(is_open) && self.forgotten.is_empty()
    }
}

/// Why a directory cannot be examined.
#[derive(Debug, thiserror::Error)]
pub enum VerifyError {
    /// The directory has no node's data.
    #[error("{0} is not a data directory: it has neither node.db nor a seal")]
    NotANode(PathBuf),
    /// The directory cannot be read, or is in use.
    #[error(transparent)]
    Store(#[from] StoreError),
}

/// Examines a directory, using a copy of its database. `seal_dir` is the directory of a seal kept elsewhere.
///
/// # Errors
/// The directory belongs to no node, is in use, or cannot be read.
pub fn verify(dir: &Path, seal_dir: Option<&Path>) -> Result<Report, VerifyError> {
    let (file, own_seal) = (dir.join("node.db"), dir.join("seal"));
    // Report an inaccessible directory as an I/O error, because it might still belong to a node.
    fs::metadata(dir).map_err(io_error(dir))?;
    let is_there = |path: &Path| path.try_exists().map_err(io_error(path));
    if !is_there(&file)? && !is_there(&own_seal)? && !is_there(&dir.join("node.db.new"))? {
        return Err(VerifyError::NotANode(dir.to_owned()));
    }
    // If there is no lock file, no process is using the directory, so there is nothing to lock.
    let _lock = if dir.join("lock").exists() { Some(lock(dir, Duration::ZERO)?) } else { None };
    let mut report = Report { dir: dir.to_owned(), id: seal::owner(&own_seal), ..Report::default() };
    let copy = tempfile::tempdir().map_err(io_error(&std::env::temp_dir()))?;
    if super::cluster_file::read(dir)?.is_none() {
        report.damages.push("cluster: the file is corrupt".to_owned());
    }
    if !file.exists() {
        report.damages.push("node.db is missing".to_owned());
        report.seal = seal_in_words(&seal_of(&report, dir, seal_dir)?);
        return Ok(report);
    }
    for name in ["node.db", "node.db-wal"] {
        let from = dir.join(name);
        if from.exists() {
            fs::copy(&from, copy.path().join(name)).map_err(io_error(&from))?;
        }
    }
    let failed = |source| StoreError::Sqlite { file: file.clone(), source };
    let copied = copy.path().join("node.db");
    let mut connection = Connection::open(&copied).map_err(failed)?;
    let kind = examine(&connection).map_err(failed)?;
    if matches!(kind, Kind::Current | Kind::Old(_))
        && let Some(page) = PartialPage::of(&connection, &copied)?
    {
        page.pad(&copied)?;
    }
    match kind {
        Kind::Current => {}
        Kind::Empty => report.damages.push("node.db is empty".to_owned()),
        Kind::Corrupt(why) => report.damages.push(format!("node.db: {why}")),
        Kind::Old(found) if (OLDEST_FORMAT..FORMAT).contains(&found) => {
            report.older_format = Some(found);
            let new = Connection::open(copy.path().join("converted.db")).map_err(failed)?;
            conversion::convert(&connection, &new, found).map_err(failed)?;
            connection = new;
        }
        Kind::Old(found) => return Err(StoreError::Format { file, found, expected: FORMAT_WITH_VOTES }.into()),
    }
    if !report.damages.is_empty() {
        report.seal = seal_in_words(&seal_of(&report, dir, seal_dir)?);
        return Ok(report);
    }
    let owner = owner(dir, &connection).map_err(failed)?;
    report.id = owner.and_then(NodeId::new);
    let found = seal_of(&report, dir, seal_dir)?;
    report.seal = seal_in_words(&found);
    let needs_seal = report.older_format.is_none() && loading::has_synced_batches(&connection).map_err(failed)?;
    // If the owner is unknown, inspect with a placeholder ID. The report then shows the `node` row as not matching.
    let id = report.id.or_else(|| NodeId::new(1)).ok_or_else(|| VerifyError::NotANode(dir.to_owned()))?;
    let votes = vote_file::VoteContent::read(dir, id)?;
    let mut inspection = Inspection::of(&connection, dir, id, found.record().as_ref(), votes).map_err(failed)?;
    inspection.add(unusable_wal(dir)?.into_iter().chain(found.finding(needs_seal)).collect());
    fill_report(&mut report, &inspection);
    if super::cluster_file::is_lost(dir, &inspection.durable) {
        report.damages.push("cluster: the file is missing".to_owned());
    }
    Ok(report)
}

fn seal_of(report: &Report, dir: &Path, seal_dir: Option<&Path>) -> Result<SealContent, StoreError> {
    let Some(id) = report.id.or_else(|| NodeId::new(1)) else { return Ok(SealContent::Missing) };
    seal::read(&seal::path(dir, id, seal_dir), dir, id)
}

fn seal_in_words(found: &SealContent) -> String {
    match found {
        SealContent::Missing => "none".to_owned(),
        SealContent::Unreadable => "unreadable".to_owned(),
        SealContent::Valid(line) => {
            let end = line.state.map(|state| format!("; the log ends at entry {}", state.end.0)).unwrap_or_default();
            format!("{} log batches, {} other batches{end}", line.log, line.single)
        }
    }
}

fn fill_report(report: &mut Report, inspection: &Inspection) {
    for found in &inspection.tables {
        report.tables.push(Table {
            name: found.table.name(),
            rows: found.scan.rows,
            damaged: found.scan.bad.iter().map(|key| shown(key)).collect(),
            is_digest_right: Some(found.is_digest_valid),
        });
    }
    let damaged = inspection.log.bad.iter().map(ToString::to_string).collect();
    report.tables.push(Table { name: "log", rows: inspection.log.rows, damaged, is_digest_right: None });
    if !inspection.frames.is_empty() {
        let rows = inspection.frames.iter().map(|frame| frame.records.len() as u64).sum();
        report.tables.push(Table { name: vote_file::FILE, rows, damaged: Vec::new(), is_digest_right: None });
    }
    let log = &inspection.durable.log;
    let (base, length, (end, _)) = (log.entries.base(), log.entries.length(), log.end());
    report.log = Some(Log { base, length, end, missing: inspection.gap_reports() });
    report.damages.extend(inspection.notes.iter().map(|note| format!("{}: {}", note.table, note.what)));
    report.noted.clone_from(&inspection.durable.recovery.damages);
    report.forgotten = inspection.durable.recovery.forgotten.iter().map(ToString::to_string).collect();
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let whose = self.id.map_or_else(|| "an unknown node".to_owned(), |id| format!("node {id}"));
        writeln!(f, "{}: data directory of {whose}", self.dir.display())?;
        if let Some(found) = self.older_format {
            writeln!(
                f,
                "  format {found}, from an older release: this version migrates it to {FORMAT} at its first start"
            )?;
        }
        for Table { name, rows, damaged, is_digest_right } in &self.tables {
            let digest = match is_digest_right {
                Some(true) => ", digest ok",
                Some(false) => ", digest mismatch",
                None => "",
            };
            write!(f, "  {name}: {rows} rows{digest}")?;
            if !damaged.is_empty() {
                write!(f, "; corrupt: {}", damaged.join(", "))?;
            }
            writeln!(f)?;
        }
        if let Some(Log { base, length, end, missing }) = &self.log {
            write!(f, "  replicated log: entries {} to {end}", base + 1)?;
            if length == end {
                writeln!(f, ", all intact")?;
            } else {
                writeln!(f, ", intact up to {length}; missing: {}", missing.join(", "))?;
            }
        }
        writeln!(f, "  seal: {}", self.seal)?;
        self.damages.iter().try_for_each(|damage| writeln!(f, "corrupt: {damage}"))?;
        for Corruption { table, what, at } in &self.noted {
            writeln!(f, "unrepaired since {at}: {table}: {what}")?;
        }
        if !self.forgotten.is_empty() {
            writeln!(f, "to be recovered: {}", self.forgotten.join(", "))?;
        }
        writeln!(f, "{}", if self.is_whole() { "intact" } else { "corrupt" })
    }
}
