//! Writes each learned value to a file, one per Paxos instance: `data/8000/decided/default.txt` holds the one line
//! `2026-11-20 09:44:00 - Set value to: 5`.
//!
//! The files are derived from the database, so they are never synced: a [`Rebuild`] after each start repairs what a
//! power failure has left. A file is written under a temporary name and renamed, so a reader finds either no file or
//! the complete line. No file is written into the reserve of the database (`store::headroom`).
//!
//! On a case-insensitive file system, the default on macOS, capital letters are escaped too: the instance `Red` has the
//! file `%52ed.txt` there, and `Red.txt` elsewhere. Names are ASCII, so Unicode normalisation cannot merge them.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::fs::{self, File, ReadDir};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Once};

use percent_encoding::percent_decode_str;
use synod_protocol::paxos::archive::Source;
use synod_protocol::types::Instance;

use super::grant::{Grant, warn_of_failure};
use super::headroom::Headroom;

/// The directory of a node's decided files.
#[derive(Debug, Clone)]
pub struct DecidedFiles {
    dir: PathBuf,
    case: Case,
    /// Limits the warning about read access, which would recur with every file.
    grant_warning: Arc<Once>,
}

/// The case sensitivity of a directory's file names.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Case {
    Sensitive,
    Insensitive,
}

/// The temporary name under which every decided file is first written. Reusing one name touches the same directory
/// block each time, so that block stays cached even in a large directory.
const TEMPORARY: &str = ".next.txt.new";
/// A temporary file for [`Case::of`]. No instance has this name.
const PROBE: &str = ".case-probe";

impl Case {
    /// Detects whether the directory is case-sensitive, by creating a file and looking it up in upper case. If the file
    /// cannot be created, this assumes the platform's default, because a full disk must not stop a node.
    fn of(dir: &Path) -> Self {
        let probe = dir.join(PROBE);
        let is_insensitive = match File::create(&probe) {
            Ok(_) => dir.join(PROBE.to_ascii_uppercase()).exists(),
            Err(_) => cfg!(target_vendor = "apple"),
        };
        _ = fs::remove_file(probe);
        if is_insensitive { Self::Insensitive } else { Self::Sensitive }
    }

    /// The file name of an instance. On a case-sensitive file system, letters, digits, `-`, `_` and every dot but a leading one
    /// stay; any other byte becomes `%` and two hexadecimal digits. So no name leaves the directory, and no two instances
    /// share a file.
    fn file_name(self, instance: &Instance) -> String {
        let mut name = String::with_capacity(instance.as_str().len() + 4);
        for (at, byte) in instance.as_str().bytes().enumerate() {
            match byte {
                b'a'..=b'z' | b'0'..=b'9' | b'-' | b'_' => name.push(char::from(byte)),
                b'A'..=b'Z' if self == Self::Sensitive => name.push(char::from(byte)),
                b'.' if at > 0 => name.push('.'),
                // Writing to a String cannot fail.
                _ => _ = write!(name, "%{byte:02X}"),
            }
        }
        name.push_str(".txt");
        name
    }

    /// The instance whose file has this name.
    fn instance(self, file_name: &str) -> Option<Instance> {
        let name = percent_decode_str(file_name.strip_suffix(".txt")?).decode_utf8().ok()?;
        name.parse().ok().filter(|instance| self.file_name(instance) == file_name)
    }
}

/// One file's content, without the line end.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Line {
    /// The instance, which names the file.
    pub instance: Instance,
    /// The time and the chosen value, as text.
    pub text: String,
}

impl Line {
    /// Formats a value that was learned at this local time. Control characters are escaped, so the text stays on one
    /// line.
    #[must_use]
    pub fn new(instance: Instance, at: &str, shown_value: &str) -> Self {
        let mut text = format!("{at} - Set value to: ");
        push_escaped(&mut text, shown_value);
        Self { instance, text }
    }
}

pub(super) fn push_escaped(line: &mut String, mut text: &str) {
    // A quick test for control characters. It uses `fold` instead of `any` so that the compiler can vectorise it. In
    // UTF-8, the non-ASCII control characters begin with 0xC2.
    let may_have_control = text.bytes().fold(false, |found, byte| found | byte.is_ascii_control() | (byte == 0xC2));
    while may_have_control && let Some((at, control)) = text.char_indices().find(|(_, char)| char.is_control()) {
        line.push_str(&text[..at]);
        line.extend(control.escape_default());
        text = &text[at + control.len_utf8()..];
    }
    line.push_str(text);
}

impl DecidedFiles {
    /// Opens the directory, and creates it if it is missing.
    ///
    /// # Errors
    /// The directory cannot be created.
    pub fn open(dir: &Path) -> io::Result<Self> {
        fs::create_dir_all(dir)?;
        Ok(Self { dir: dir.to_owned(), case: Case::of(dir), grant_warning: Arc::new(Once::new()) })
    }

    /// Writes these files.
    ///
    /// # Errors
    /// A file could not be written; those before it were.
    pub fn write(&self, lines: &[Line]) -> io::Result<()> {
        lines.iter().try_for_each(|line| self.write_as(&self.case.file_name(&line.instance), line))
    }

    /// Whether the file of a line exists and is correct.
    #[must_use]
    pub fn has(&self, line: &Line) -> bool {
        let text = fs::read(self.dir.join(self.case.file_name(&line.instance)));
        text.is_ok_and(|text| text.strip_suffix(b"\n") == Some(line.text.as_bytes()))
    }

    fn write_as(&self, name: &str, line: &Line) -> io::Result<()> {
        Headroom::of(&self.dir)?.check(1, line.text.len())?;
        let temporary = self.dir.join(TEMPORARY);
        let grant = Grant::of(&fs::metadata(&self.dir)?);
        let warn = |error| self.grant_warning.call_once(|| warn_of_failure(&self.dir, &error));
        File::create(&temporary)
            .inspect(|file| grant.extend_to(file).unwrap_or_else(warn))
            .and_then(|mut file| file.write_all(format!("{}\n", line.text).as_bytes()))
            .and_then(|()| fs::rename(&temporary, self.dir.join(name)))
            .inspect_err(|_| _ = fs::remove_file(&temporary))
    }

    /// Makes the files match `lines`: writes those that differ and removes those that have no line.
    ///
    /// # Errors
    /// The directory cannot be read or written.
    pub(crate) fn rebuild(&self, lines: Vec<Line>) -> io::Result<()> {
        let mut rebuild = self.begin_rebuild(lines, None)?;
        while rebuild.step()? {}
        Ok(())
    }

    /// Begins a `DecidedFiles::rebuild` that the caller advances one file at a time. It leaves the files of the
    /// values in `archive` alone.
    ///
    /// # Errors
    /// The directory cannot be read.
    pub fn begin_rebuild(
        &self,
        lines: impl IntoIterator<Item = Line>,
        archive: Option<Arc<dyn Source>>,
    ) -> io::Result<Rebuild> {
        Ok(Rebuild {
            archive,
            files: self.clone(),
            unchecked: Some(fs::read_dir(&self.dir)?),
            missing: lines.into_iter().map(|line| (self.case.file_name(&line.instance), line)).collect(),
            failed: BTreeMap::new(),
            settled: BTreeSet::new(),
        })
    }

    /// Removes the file of one instance, if it has one.
    ///
    /// # Errors
    /// The directory cannot be written.
    pub fn remove(&self, instance: &Instance) -> io::Result<()> {
        remove_if_present(&self.dir.join(self.case.file_name(instance)))
    }

    /// Removes all files.
    ///
    /// # Errors
    /// The directory cannot be read or written.
    pub fn clear(&self) -> io::Result<()> {
        self.rebuild(Vec::new())
    }
}

/// A rebuild in progress. It first checks the existing files, and then writes the missing ones.
#[derive(Debug)]
pub struct Rebuild {
    files: DecidedFiles,
    archive: Option<Arc<dyn Source>>,
    unchecked: Option<ReadDir>,
    /// The lines whose file has not been found correct or written yet, by file name.
    missing: BTreeMap<String, Line>,
    /// The lines whose write failed. They are retried after all others.
    failed: BTreeMap<String, Line>,
    /// The files that changed after the rebuild began.
    settled: BTreeSet<String>,
}

impl Rebuild {
    /// Checks or writes one file. Returns `false` when nothing is left.
    ///
    /// # Errors
    /// A file could not be written, which a later step retries; or one could not be listed or removed, which it skips.
    pub fn step(&mut self) -> io::Result<bool> {
        if let Some(entry) = self.unchecked.as_mut().and_then(Iterator::next) {
            entry?.file_name().into_string().map_or(Ok(()), |name| self.check(&name))?;
            return Ok(true);
        }
        self.unchecked = None;
        if self.missing.is_empty() {
            self.missing = std::mem::take(&mut self.failed);
        }
        let Some((name, line)) = self.missing.pop_first() else { return Ok(false) };
        self.files.write_as(&name, &line).inspect_err(|_| _ = self.failed.insert(name, line))?;
        Ok(true)
    }

    /// Excludes an instance whose file the caller writes or removes in the meantime.
    pub fn skip(&mut self, instance: &Instance) {
        let name = self.files.case.file_name(instance);
        self.missing.remove(&name);
        self.failed.remove(&name);
        if self.unchecked.is_some() && !self.is_archived(instance) {
            self.settled.insert(name);
        }
    }

    /// Whether the archive contains the instance. Also `true` after a failed archive read, so that the rebuild does not
    /// delete the instance's file by mistake.
    fn is_archived(&self, instance: &Instance) -> bool {
        self.archive.as_ref().is_some_and(|archive| archive.contains(instance) || archive.has_failed())
    }

    fn check(&mut self, name: &str) -> io::Result<()> {
        match self.missing.get(name) {
            Some(line) => {
                if self.files.has(line) {
                    self.missing.remove(name);
                }
                Ok(())
            }
            None if self.files.case.instance(name).is_some_and(|instance| self.is_archived(&instance)) => Ok(()),
            None if is_managed(name) && !self.settled.contains(name) => remove_if_present(&self.files.dir.join(name)),
            None => Ok(()),
        }
    }
}

fn remove_if_present(path: &Path) -> io::Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}

/// Whether this module creates files of this name; `rebuild` leaves all others alone.
fn is_managed(name: &str) -> bool {
    name.ends_with(".txt") || (name.starts_with('.') && name.ends_with(".txt.new"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line(instance: &str, value: &str) -> Line {
        Line::new(instance.parse().unwrap(), "2026-11-20 09:44:00", value)
    }

    #[test]
    fn file_names_are_distinct_and_cannot_escape_the_directory() {
        let name = |instance: &str| Case::Sensitive.file_name(&instance.parse().unwrap());
        assert_eq!(name("default"), "default.txt");
        assert_eq!(name("../../etc/passwd"), "%2E./..%2Fetc%2Fpasswd.txt".replace("./", ".%2F"));
        assert_eq!(name(".hidden"), "%2Ehidden.txt");
        assert_eq!(name("a.b"), "a.b.txt");
        assert_eq!(name("é/%"), "%C3%A9%2F%25.txt");
        assert!(name(&"é".repeat(40)).len() <= 255);
    }

    #[test]
    fn file_names_stay_distinct_on_case_insensitive_file_systems() {
        let name = |instance: &str| Case::Insensitive.file_name(&instance.parse().unwrap());
        let instances = ["red", "Red", "RED", "%52ed", "é", "É", "e\u{301}", "%c3%a9", "k", "K", "\u{212a}"];
        let folded: BTreeSet<String> = instances.map(|instance| name(instance).to_lowercase()).into();
        assert_eq!(folded.len(), instances.len(), "{folded:?}");
        assert!(folded.iter().all(|name| name.is_ascii()), "{folded:?}");
        assert_eq!([name("default"), name("Red")], ["default.txt", "%52ed.txt"]);
        assert_eq!(Case::Sensitive.file_name(&"Red".parse().unwrap()), "Red.txt");
    }

    #[test]
    fn file_names_depend_on_case_sensitivity_of_the_file_system() {
        let dir = tempfile::TempDir::new().unwrap();
        let names = || -> BTreeSet<String> {
            fs::read_dir(&dir).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect()
        };
        let rebuild = || {
            let files = DecidedFiles::open(dir.path()).unwrap();
            files.rebuild(vec![line("Red", "1"), line("red", "2")]).unwrap();
            files
        };
        rebuild();
        if !dir.path().join("RED.TXT").exists() {
            assert_eq!(names(), ["Red.txt", "red.txt"].map(String::from).into());
            // Simulate a case-insensitive directory: this link makes the probe file visible under its upper-case name.
            let link = dir.path().join(PROBE.to_ascii_uppercase());
            std::os::unix::fs::symlink(PROBE, link).unwrap();
        }
        let files = rebuild();
        let visible = || names().into_iter().filter(|name| !name.starts_with('.')).collect::<Vec<_>>();
        assert_eq!(visible(), ["%52ed.txt", "red.txt"]);
        files.remove(&"Red".parse().unwrap()).unwrap();
        assert_eq!(visible(), ["red.txt"]);
    }

    #[test]
    fn control_characters_in_a_value_are_escaped() {
        assert_eq!(line("x", "5").text, "2026-11-20 09:44:00 - Set value to: 5");
        assert_eq!(line("x", "a\nb\u{7f}é").text, "2026-11-20 09:44:00 - Set value to: a\\nb\\u{7f}é");
    }

    #[test]
    fn rebuild_keeps_files_that_change_between_its_steps() {
        for steps_before in 0..8 {
            let dir = tempfile::TempDir::new().unwrap();
            let files = DecidedFiles::open(dir.path()).unwrap();
            files.write(&[line("right", "1"), line("wrong", "0"), line("stale", "0"), line("new", "0")]).unwrap();
            let stored = [line("right", "1"), line("wrong", "2"), line("missing", "3"), line("reset", "4")];
            let mut rebuild = files.begin_rebuild(stored, None).unwrap();
            (0..steps_before).for_each(|_| _ = rebuild.step().unwrap());

            let (new, reset) = (line("new", "5"), "reset".parse().unwrap());
            rebuild.skip(&new.instance);
            files.write(&[new]).unwrap();
            rebuild.skip(&reset);
            files.remove(&reset).unwrap();
            while rebuild.step().unwrap() {}

            let value = |entry: io::Result<fs::DirEntry>| {
                let (name, text) = entry.map(|entry| (entry.file_name(), fs::read_to_string(entry.path()))).unwrap();
                format!("{} {}", name.display(), text.unwrap().rsplit(' ').next().unwrap().trim_end())
            };
            let found: BTreeSet<String> = fs::read_dir(&dir).unwrap().map(value).collect();
            let expected = ["missing.txt 3", "new.txt 5", "right.txt 1", "wrong.txt 2"];
            assert_eq!(Vec::from_iter(found), expected, "after {steps_before} steps");
        }
    }

    #[test]
    fn write_rebuild_and_clear_touch_only_decided_files() {
        let dir = tempfile::TempDir::new().unwrap();
        let files = DecidedFiles::open(&dir.path().join("decided")).unwrap();
        let read = |name: &str| fs::read_to_string(dir.path().join("decided").join(name)).ok();
        files.write(&[line("a", "1"), line("b", "2")]).unwrap();
        assert_eq!(read("a.txt").unwrap(), "2026-11-20 09:44:00 - Set value to: 1\n");
        fs::write(dir.path().join("decided/notes"), "mine").unwrap();
        fs::write(dir.path().join("decided/.c.txt.new"), "torn").unwrap();
        files.rebuild(vec![line("b", "3"), line("c", "4")]).unwrap();
        assert_eq!(read("a.txt"), None);
        assert_eq!(read("b.txt").unwrap(), "2026-11-20 09:44:00 - Set value to: 3\n");
        assert_eq!(read("c.txt").unwrap(), "2026-11-20 09:44:00 - Set value to: 4\n");
        assert_eq!(read(".c.txt.new"), None);
        files.clear().unwrap();
        assert_eq!(read("b.txt"), None);
        assert_eq!(read("notes").unwrap(), "mine");
    }
}
