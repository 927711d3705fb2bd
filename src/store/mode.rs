//! The file `mode`: whether a directory belongs to a lab or to production. A lab deletes and overwrites decisions, so it
//! must never open a production directory. A lab's directory may go into production.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Write as _};
use std::path::Path;

use rusqlite::{Connection, OpenFlags};

use super::files::sync_directory;
use super::recovery_tables::DATABASE;
use super::vote_file;

const FILE: &str = "mode";
const LAB: &str = "lab";
const PRODUCTION: &str = "production";

/// Checks that a lab may use this directory, and changes nothing in it.
///
/// # Errors
/// The directory belongs to production. The message says what to do.
pub fn check_lab(dir: &Path) -> Result<(), String> {
    let is_production = match fs::read(dir.join(FILE)) {
        Ok(mode) => mode.trim_ascii() != LAB.as_bytes(),
        Err(error) if error.kind() == ErrorKind::NotFound => has_production_data(dir),
        // The node reports a directory that it cannot read.
        Err(_) => false,
    };
    if !is_production {
        return Ok(());
    }
    Err(format!(
        "{} belongs to a production node, so a lab cannot use it; nothing was changed; choose another directory with \
         --data, or call the running nodes with --connect; to use a copy of it in a lab, write 'lab' into the copy's \
         file 'mode'",
        dir.display()
    ))
}

/// A directory of 0.6.0 or earlier lacks the file. Only a production node writes a vote file, or starts with an archive of
/// decisions. A restored directory has an archive too, but has never been started.
fn has_production_data(dir: &Path) -> bool {
    let has_archive = || -> Option<bool> {
        // With `immutable`, SQLite creates no file beside the database.
        let path = dir.join(DATABASE).to_str()?.replace('%', "%25").replace('?', "%3f").replace('#', "%23");
        let flags = OpenFlags::SQLITE_OPEN_READ_ONLY | OpenFlags::SQLITE_OPEN_URI;
        let database = Connection::open_with_flags(format!("file:{path}?immutable=1"), flags).ok()?;
        let query = "SELECT EXISTS (SELECT 1 FROM archive) AND EXISTS (SELECT 1 FROM life WHERE start != '0')";
        database.query_row(query, [], |row| row.get(0)).ok()
    };
    dir.join(vote_file::FILE).exists() || has_archive() == Some(true)
}

/// Records the mode of the node that has just opened this directory.
///
/// # Errors
/// The file cannot be written.
pub fn record(dir: &Path, is_lab: bool) -> io::Result<()> {
    let (file, new) = (dir.join(FILE), dir.join("mode.new"));
    let line = format!("{}\n", if is_lab { LAB } else { PRODUCTION });
    if fs::read(&file).is_ok_and(|found| found == line.as_bytes()) {
        return Ok(());
    }
    let mut writer = File::create(&new)?;
    writer.write_all(line.as_bytes())?;
    writer.sync_all()?;
    fs::rename(&new, &file)?;
    sync_directory(dir).map_err(io::Error::other)
}
