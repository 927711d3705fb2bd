//! The journal: `decided/journal.log` has one line per learned value, with its time, instance and value between tabs.
//!
//! Like the decided files it is derived from the archive, and never synced. After a start it continues after the last
//! line whose instance the archive has. A full file is renamed to `journal.log.1`, and so on.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};

use synod_protocol::values::shown;

use super::decided_files::push_escaped;
use super::headroom::Headroom;
use super::{ArchiveReader, Decision};

/// The name of the current file.
const FILE: &str = "journal.log";
/// An empty file that marks a directory as using the journal, even while `journal.log` is moved away.
pub const MARKER: &str = ".journal";
/// A file is rotated once it has this size.
const FILE_BYTES: u64 = if cfg!(test) { 40 } else { 16 << 20 };
/// How many files are kept, with the current one.
const FILES: usize = 8;

#[derive(Debug)]
pub struct Journal {
    dir: PathBuf,
}

impl Journal {
    /// Creates the current file, if the disk allows it.
    #[must_use]
    pub fn new(dir: &Path) -> Self {
        let journal = Self { dir: dir.to_owned() };
        _ = File::create(dir.join(MARKER)).and_then(|_| journal.open());
        journal
    }

    fn path(&self, age: usize) -> PathBuf {
        if age == 0 { self.dir.join(FILE) } else { self.dir.join(format!("{FILE}.{age}")) }
    }

    /// Each append opens the file, so that an operator may move or delete it.
    fn open(&self) -> io::Result<File> {
        File::options().create(true).append(true).open(self.path(0))
    }

    /// Prepares the journal for appending after a start, and truncates lines torn by a power failure. Returns the
    /// archive row number of the last value in the journal, or 0.
    ///
    /// Lines whose row number is `end` or higher are ignored. The node learned those values after this start, so such a
    /// line was written before it lost its database.
    pub fn resume(&self, archive: &ArchiveReader, end: u64) -> io::Result<u64> {
        for age in 0..FILES {
            let text = unless_missing(fs::read(self.path(age)))?;
            let written = text.split(|byte| *byte == 0).next().unwrap_or_default();
            let length = written.iter().rposition(|byte| *byte == b'\n').map_or(0, |end| end + 1);
            if age == 0 && length < text.len() {
                self.open()?.set_len(length as u64)?;
            }
            let number_of = |line: &[u8]| {
                archive.number_of(str::from_utf8(line).ok()?.split('\t').nth(1)?).filter(|number| *number < end)
            };
            if let Some(number) = text[..length].rsplit(|byte| *byte == b'\n').find_map(number_of) {
                return Ok(number);
            }
        }
        Ok(0)
    }

    /// Appends the lines of all these values, or of none.
    pub fn append<'a>(&self, decisions: impl IntoIterator<Item = &'a Decision>) -> io::Result<()> {
        // The journal has only a few files, so the inode reserve is not checked.
        let headroom = Headroom::of(&self.dir)?;
        headroom.check(0, 0)?;
        let mut text = String::new();
        for Decision { instance, value, at } in decisions {
            text.extend([at, "\t", instance.as_str(), "\t"]);
            push_escaped(&mut text, &shown(value));
            text.push('\n');
        }
        headroom.check(0, text.len())?;
        let mut file = self.open()?;
        let mut length = file.metadata()?.len();
        if length >= FILE_BYTES {
            (1..FILES).rev().try_for_each(|age| unless_missing(fs::rename(self.path(age - 1), self.path(age))))?;
            (file, length) = (self.open()?, 0);
        }
        file.write_all(text.as_bytes()).inspect_err(|_| _ = file.set_len(length))
    }
}

fn unless_missing<T: Default>(result: io::Result<T>) -> io::Result<T> {
    result.or_else(|error| if error.kind() == ErrorKind::NotFound { Ok(T::default()) } else { Err(error) })
}

#[cfg(test)]
mod tests {
    use synod_protocol::Record;
    use synod_protocol::types::{NodeId, Value};

    use super::*;
    use crate::Store;
    use crate::sqlite::Sqlite;

    fn decision(number: u64) -> Decision {
        Decision {
            instance: format!("job {number}").parse().unwrap(),
            value: Value::new("<string>a\tb\nc</string>"),
            at: "at noon".into(),
        }
    }

    #[test]
    fn journal_rotates_and_resumes_after_the_last_archived_line() {
        let dir = tempfile::tempdir().unwrap();
        let (mut store, journal) =
            (Sqlite::open(dir.path(), NodeId::new(1).unwrap()).unwrap(), Journal::new(dir.path()));
        assert_eq!(journal.resume(&store.archive(), 20).unwrap(), 0);
        (1..=21).for_each(|number| journal.append([&decision(number)]).unwrap());
        for Decision { instance, value, at } in (1..=19).map(decision) {
            store.write(&[Record::Archive { instance, ballot: "1.1".parse().unwrap(), value }], &at, false).unwrap();
        }
        journal.open().unwrap().write_all(b"at noon\tjob 1\0\0\n").unwrap();
        assert_eq!(journal.resume(&store.archive(), 20).unwrap(), 19);
        assert_eq!(fs::read_to_string(journal.path(0)).unwrap(), "at noon\tjob 21\ta\\tb\\nc\n");
        assert!(journal.path(FILES - 1).exists() && !journal.path(FILES).exists());
    }
}
