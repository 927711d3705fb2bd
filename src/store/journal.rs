//! The journal: `decided/journal.log` has one line per learned value, with its time, instance and value between tabs.
//!
//! Like the decided files it is derived from the archive. A full file is renamed to `journal.log.1`, and so on.
//!
//! Other tools may move, truncate or delete these files, so the node keeps its position in [`MARKER`]. Neither is synced
//! with each line, so after a crash either may be ahead. A start therefore continues after the last line of the current
//! file, and uses the position if that file has none. A file's first lines are synced, so that a power failure cannot
//! look like a rotation.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use synod_protocol::paxos::archive::Source;
use synod_protocol::values::{exact, shown};

use super::decided_files::push_escaped;
use super::grant::{Grant, warn_of_failure};
use super::headroom::Headroom;
use super::{ArchiveReader, Decision};

/// The name of the current file.
const FILE: &str = "journal.log";
/// The file that marks a directory as using the journal, and holds the position and the format. Release 0.3.0 leaves it
/// empty, and 0.4.0 writes only the position.
pub const MARKER: &str = ".journal";
/// A file is rotated once it has this size.
const FILE_BYTES: u64 = if cfg!(test) { 40 } else { 16 << 20 };
/// How many files are kept, with the current one.
const FILES: usize = 8;

/// How a line shows its value. Both formats escape control characters.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Format {
    /// A string is written as it is, so JSON text stays JSON.
    Plain = 1,
    /// Different values have different lines.
    Exact = 2,
}

/// The writer of `decided/journal.log`.
#[derive(Debug)]
pub struct Journal {
    dir: PathBuf,
    format: Format,
    /// The archive row number of the last value that was written, if known.
    position: Option<u64>,
    /// The read access to the last file, which the next one inherits.
    grant: Grant,
    /// The last file. It stays open, because its mode may change just before it is moved away.
    last: Option<File>,
}

impl Journal {
    /// Creates the current file, if the disk allows it.
    #[must_use]
    pub fn new(dir: &Path) -> Self {
        Self::with_format(dir, None)
    }

    /// Like [`Self::new`], and changes the directory's format if one is given.
    #[must_use]
    pub fn with_format(dir: &Path, format: Option<Format>) -> Self {
        let mut journal = Self::load(dir);
        journal.format = format.unwrap_or(journal.format);
        _ = journal.save().and_then(|marker| marker.sync_data()).and_then(|()| journal.open());
        journal
    }

    /// Moves a position beyond the archive's end back to it. Every start must call this before it archives a value,
    /// because the numbers of the last rows are used again if those were retired or lost.
    pub fn rewind(dir: &Path, archive: &ArchiveReader) -> io::Result<()> {
        let mut journal = Self::load(dir);
        if journal.position > Some(archive.last()) {
            journal.position = Some(archive.last());
            journal.save()?.sync_data()?;
        }
        Ok(())
    }

    fn load(dir: &Path) -> Self {
        let marker = fs::read(dir.join(MARKER));
        let is_plain = |bytes: &Vec<u8>| bytes.is_empty() || bytes.ends_with(format_line(Format::Plain).as_bytes());
        let format = if marker.as_ref().is_ok_and(is_plain) { Format::Plain } else { Format::Exact };
        let text = String::from_utf8(marker.unwrap_or_default()).unwrap_or_default();
        let parse = || {
            let mut words = text.split(' ');
            let position = words.next()?.parse().ok()?;
            let grant = Grant { mode: words.next()?.parse().ok()?, group: words.next()?.parse().ok()? };
            text.starts_with(&marker_line(position, grant)).then_some((position, grant))
        };
        let (position, grant) = parse().unzip();
        Self { dir: dir.to_owned(), format, position, grant: grant.unwrap_or_default(), last: None }
    }

    fn save(&mut self) -> io::Result<File> {
        self.update_grant();
        let marker = File::options().create(true).write(true).truncate(false).open(self.dir.join(MARKER))?;
        let mut line = marker_line(self.position.unwrap_or(0), self.grant);
        if self.position.is_none() {
            line = line.replace(char::is_numeric, "-");
        }
        marker.write_all_at((line + &format_line(self.format)).as_bytes(), 0)?;
        Ok(marker)
    }

    /// A position that cannot be saved is no error: the lines are written, and at worst a start repeats them.
    fn advance(&mut self, position: u64) {
        self.position = Some(position);
        _ = self.save();
    }

    fn update_grant(&mut self) {
        if let Some(Ok(last)) = self.last.as_ref().map(File::metadata) {
            self.grant = Grant::of(&last);
        }
    }

    fn path(&self, age: usize) -> PathBuf {
        if age == 0 { self.dir.join(FILE) } else { self.dir.join(format!("{FILE}.{age}")) }
    }

    /// Each append opens the file, so that an operator may move or delete it.
    fn open(&mut self) -> io::Result<&File> {
        let file = match File::options().append(true).open(self.path(0)) {
            Err(error) if error.kind() == ErrorKind::NotFound => {
                self.update_grant();
                let file = File::options().create(true).append(true).open(self.path(0))?;
                self.grant.extend_to(&file).unwrap_or_else(|error| warn_of_failure(&self.dir, &error));
                Ok(file)
            }
            opened => opened,
        };
        Ok(self.last.insert(file?))
    }

    /// Prepares the journal for appending after a start, and truncates lines torn by a power failure. Returns the
    /// archive row number of the last value that was written, or 0.
    ///
    /// Lines whose row number is `end` or higher are ignored. The node learned those values after this start, so such a
    /// line was written before it lost its database.
    pub fn resume(&mut self, archive: &ArchiveReader, end: u64) -> io::Result<u64> {
        let mut last = None;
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
            last = text[..length].rsplit(|byte| *byte == b'\n').find_map(number_of).or(self.position);
            if last.is_some() {
                break;
            }
        }
        let last = last.unwrap_or(0).min(end.saturating_sub(1));
        self.advance(last);
        Ok(last)
    }

    /// Appends the lines of all these values, or of none. They cover the archive up to the row number `through`.
    pub fn append<'a>(&mut self, decisions: impl IntoIterator<Item = &'a Decision>, through: u64) -> io::Result<()> {
        // The journal has only a few files, so the inode reserve is not checked.
        let headroom = Headroom::of(&self.dir)?;
        headroom.check(0, 0)?;
        let mut text = String::new();
        for Decision { instance, value, at } in decisions {
            text.extend([at, "\t", instance.as_str(), "\t"]);
            match self.format {
                Format::Plain => push_escaped(&mut text, &shown(value)),
                Format::Exact => push_escaped(&mut text, &exact(value).replace('\\', "\\\\")),
            }
            text.push('\n');
        }
        // A failed read of the archive yields no values, and must not move the position.
        if text.is_empty() {
            return Ok(());
        }
        headroom.check(0, text.len())?;
        let mut file = self.open()?;
        let mut length = file.metadata()?.len();
        if length >= FILE_BYTES {
            file.sync_data()?;
            (1..FILES).rev().try_for_each(|age| unless_missing(fs::rename(self.path(age - 1), self.path(age))))?;
            (file, length) = (self.open()?, 0);
        }
        file.write_all(text.as_bytes())
            .and_then(|()| if length == 0 { file.sync_data() } else { Ok(()) })
            .inspect_err(|_| _ = file.set_len(length))?;
        self.advance(through);
        Ok(())
    }
}

/// Saves the access that was granted since the last line.
impl Drop for Journal {
    fn drop(&mut self) {
        // Another position means that the directory was replaced.
        if self.last.is_some() && Self::load(&self.dir).position == self.position {
            _ = self.save();
        }
    }
}

/// The first line of [`MARKER`], with a checksum. Its length is constant, so that it can be overwritten in place.
fn marker_line(position: u64, Grant { mode, group }: Grant) -> String {
    let fields = format!("{position:020} {mode:010} {group:010}");
    format!("{fields} {:010}\n", crc32fast::hash(fields.as_bytes()))
}

fn format_line(format: Format) -> String {
    format!("format {}\n", format as u8)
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
        let (mut store, mut journal) =
            (Sqlite::open(dir.path(), NodeId::new(1).unwrap()).unwrap(), Journal::new(dir.path()));
        assert_eq!(journal.resume(&store.archive(), 20).unwrap(), 0);
        (1..=21).for_each(|number| journal.append([&decision(number)], number).unwrap());
        for Decision { instance, value, at } in (1..=19).map(decision) {
            store.write(&[Record::Archive { instance, ballot: "1.1".parse().unwrap(), value }], &at, false).unwrap();
        }
        journal.open().unwrap().write_all(b"at noon\tjob 1\0\0\n").unwrap();
        assert_eq!(journal.resume(&store.archive(), 20).unwrap(), 19);
        assert_eq!(fs::read_to_string(journal.path(0)).unwrap(), "at noon\tjob 21\ta\\tb\\nc\n");
        assert!(journal.path(FILES - 1).exists() && !journal.path(FILES).exists());

        // Without a valid position, the rotated files show where to continue.
        for marker in [String::new(), marker_line(7, Grant::default()).replacen('7', "8", 1)] {
            fs::write(dir.path().join(MARKER), marker).unwrap();
            assert_eq!(Journal::new(dir.path()).resume(&store.archive(), 20).unwrap(), 19);
        }
        // A power failure has kept the position, but not the last lines.
        fs::write(journal.path(0), "at noon\tjob 17\tx\n").unwrap();
        assert_eq!(Journal::new(dir.path()).resume(&store.archive(), 20).unwrap(), 17);
    }
}
