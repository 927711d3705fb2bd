//! The file `mode`: whether a directory belongs to a lab or to production. A lab deletes and overwrites decisions, so it
//! must never open a production directory. A lab's directory may go into production.

use std::fs;
use std::path::Path;

use log::warn;
use rusqlite::{Connection, OpenFlags};

use super::files::{remove, replace, sync_directory};
use super::recovery_tables::DATABASE;
use super::{StoreError, vote_file};

const FILE: &str = "mode";
const LAB: &str = "lab";
const PRODUCTION: &str = "production";

/// Checks that a lab may use this directory, and changes nothing in it.
///
/// # Errors
/// The directory belongs to production, or its file `mode` cannot be read. The message says what to do.
pub fn check_lab(dir: &Path) -> Result<(), String> {
    let file = dir.join(FILE);
    let is_production = match fs::read(&file) {
        Ok(mode) => mode.trim_ascii() != LAB.as_bytes(),
        Err(_) if !file.exists() => has_production_data(dir),
        Err(error) => {
            return Err(format!(
                "cannot read {}: {error}; nothing was changed; choose another directory with --data",
                file.display()
            ));
        }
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

/// Records the mode of the node that has just opened this directory. A node also starts on a full disk, so that it can
/// serve reads. The directory then has no file `mode`, and never the wrong one.
///
/// # Errors
/// The file cannot be written, although the disk has room.
pub fn record(dir: &Path, is_lab: bool) -> Result<(), StoreError> {
    let (file, line) = (dir.join(FILE), format!("{}\n", if is_lab { LAB } else { PRODUCTION }));
    if fs::read(&file).is_ok_and(|found| found == line.as_bytes()) {
        return Ok(());
    }
    remove(&file)?;
    match replace(dir, FILE, &line) {
        Err(error @ StoreError::NoRoom { .. }) => {
            warn!("cannot record whether the directory belongs to a lab: {error}");
            sync_directory(dir)
        }
        written => written,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lab_refuses_a_directory_whose_mode_is_unreadable() {
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir(dir.path().join(FILE)).unwrap();
        assert!(check_lab(dir.path()).unwrap_err().starts_with("cannot read"));
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn a_lab_directory_that_goes_into_production_on_a_full_disk_loses_its_mode() {
        let dir = tempfile::tempdir().unwrap();
        record(dir.path(), true).unwrap();
        std::os::unix::fs::symlink("/dev/full", dir.path().join("mode.new")).unwrap();
        record(dir.path(), false).unwrap();
        fs::write(dir.path().join(vote_file::FILE), "").unwrap();
        assert!(check_lab(dir.path()).unwrap_err().contains("belongs to a production node"));
    }
}
