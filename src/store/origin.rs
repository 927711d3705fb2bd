//! The file `origin`, by which a node sees that its directory was copied. A copy has the same content as the original,
//! but its files have other inodes and birth times.
//!
//! The file has these for the database and for itself:
//!
//! ```text
//! node.db 1837265 1799443200123456789
//! origin 1837301 1799443260987654321
//! ```
//!
//! A node replaces the file at each start and each clean stop. So a copy is also noticed if it overwrites the files in
//! place.

use std::fs::{self, File, Metadata};
use std::io::{self, ErrorKind, Write as _};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::UNIX_EPOCH;

use log::warn;

use super::recovery_tables::DATABASE;

/// The file's name.
pub const FILE: &str = "origin";

/// Whether the directory's files differ from those that were recorded. A directory without a record is no copy: it is
/// new, was restored, or is from an earlier release.
#[must_use]
pub fn is_copy(dir: &Path) -> bool {
    let file = dir.join(FILE);
    match fs::read(&file) {
        Err(error) if error.kind() == ErrorKind::NotFound => false,
        recorded => {
            let present = fs::metadata(&file).and_then(|own| describe(dir, &own));
            !matches!((recorded, present), (Ok(recorded), Ok(present)) if recorded == present.as_bytes())
        }
    }
}

/// Records the directory's files as the originals. A failure is only logged, because a node also starts on a full disk.
/// At worst the next start then waits for every member.
pub fn record(dir: &Path) {
    let new = dir.join(format!("{FILE}.new"));
    let write = || -> io::Result<()> {
        let mut file = File::create(&new)?;
        file.write_all(describe(dir, &file.metadata()?)?.as_bytes())?;
        file.sync_all()?;
        fs::rename(&new, dir.join(FILE))?;
        File::open(dir)?.sync_all()
    };
    if let Err(error) = write() {
        warn!("cannot write {}: {error}", dir.join(FILE).display());
    }
}

/// Replaces a record that is still right, so that a copy made while the node ran no longer matches.
pub fn renew(dir: &Path) {
    if dir.join(FILE).exists() && !is_copy(dir) {
        record(dir);
    }
}

/// The content of a record whose own file has this metadata.
fn describe(dir: &Path, own: &Metadata) -> io::Result<String> {
    Ok(line(DATABASE, &fs::metadata(dir.join(DATABASE))?) + &line(FILE, own))
}

/// The birth time is in nanoseconds since 1970, or 0 if the file system keeps none.
fn line(name: &str, file: &Metadata) -> String {
    let birth = file.created().ok().and_then(|time| time.duration_since(UNIX_EPOCH).ok()).unwrap_or_default();
    format!("{name} {} {}\n", file.ino(), birth.as_nanos())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_is_noticed_and_a_renamed_directory_is_not() {
        let root = tempfile::tempdir().unwrap();
        let [dir, copy, moved] = ["dir", "copy", "moved"].map(|name| root.path().join(name));
        let copy_files = |from: &Path, to: &Path| {
            for name in [DATABASE, FILE] {
                fs::copy(from.join(name), to.join(name)).unwrap();
            }
        };
        [&dir, &copy].into_iter().for_each(|dir| fs::create_dir(dir).unwrap());
        fs::write(dir.join(DATABASE), "data").unwrap();
        assert!(!is_copy(&dir), "no record");
        record(&dir);
        copy_files(&dir, &copy);
        assert!(!is_copy(&dir) && is_copy(&copy));

        fs::rename(&dir, &moved).unwrap();
        assert!(!is_copy(&moved));
        record(&moved);
        copy_files(&copy, &moved);
        assert!(is_copy(&moved), "the files were overwritten in place");
        record(&moved);
        assert!(!is_copy(&moved));
    }
}
