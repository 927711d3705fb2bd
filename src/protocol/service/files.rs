//! Text files that clients append to.
//!
//! A file is a list of strings, one per append, stored byte for byte. Files exist only in the replicated state: a name
//! is a key, never a path, so no name can reach the file system.

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
pub use synod_api::files as methods;
use xxhash_rust::xxh64::Xxh64;

use super::journal::{self, Journal};
use super::limits::{Limits, check_limit};
use super::reply::{Position, Refusal, Reply, Resource};
use super::table::{Rows, Table};
use crate::capacity::{self, Usage};

#[cfg(test)]
mod tests;

/// A change of a file. Its text form is both the response to the client that made the change, and a line of
/// `files.history`.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct FileEvent {
    /// The name of the file.
    pub name: Arc<str>,
    /// The kind of change.
    pub change: FileChange,
}

/// A change of a file.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum FileChange {
    /// The file was created.
    Created,
    /// This text was appended.
    Appended(Arc<str>),
    /// The file was deleted.
    Deleted,
}

impl FileEvent {
    /// The shell command for this change: `append f Lorem ipsum`.
    #[must_use]
    pub fn command(&self) -> String {
        match &self.change {
            FileChange::Created => format!("create {}", self.name),
            FileChange::Appended(text) => format!("append {} {text}", self.name),
            FileChange::Deleted => format!("delete {}", self.name),
        }
    }

    pub(super) fn bytes(&self) -> usize {
        self.name.len() + if let FileChange::Appended(text) = &self.change { text.len() } else { 0 }
    }
}

impl fmt::Display for FileEvent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.change {
            FileChange::Created => write!(f, "CREATED FILE '{}'", self.name),
            FileChange::Appended(text) => write!(f, "WROTE '{text}' TO FILE '{}'", self.name),
            FileChange::Deleted => write!(f, "DELETED FILE '{}'", self.name),
        }
    }
}

impl journal::Event for FileEvent {
    fn bytes(&self) -> usize {
        self.bytes()
    }
}

/// A file's metadata.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct FileInfo {
    /// The number of appended lines.
    pub lines: u64,
    /// The total length of the lines, without line ends.
    pub bytes: u64,
    /// The log entry that created the file.
    pub created: Position,
    /// The log entry that last changed the file.
    pub changed: Position,
}

impl FileInfo {
    /// The size that counts towards the limits.
    const fn charged_bytes(&self) -> u64 {
        self.bytes + self.lines * Limits::LINE
    }
}

/// A file with its content.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FileText {
    /// The file's metadata.
    pub info: FileInfo,
    /// The appended lines, in order.
    pub lines: Vec<Arc<str>>,
}

impl FileText {
    /// The file's lines joined by newlines, with none after the last.
    #[must_use]
    pub fn text(&self) -> String {
        self.lines.join("\n")
    }
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Files {
    files: Table<Arc<str>, FileInfo>,
    /// The lines of all files, keyed by file name and line number, so that the cost of an append does not depend on the
    /// file's length.
    lines: Table<(Arc<str>, u64), Arc<str>>,
    /// The size of all files, as the limits count it.
    counted: u64,
    history: Journal<FileEvent>,
}

impl Files {
    pub(super) fn usage(&self, limits: &Limits) -> [Usage; 2] {
        [
            capacity::FILES.usage(self.files.len(), limits.files),
            capacity::FILE_BYTES.usage(self.counted, limits.files_bytes),
        ]
    }

    pub(super) fn create(&mut self, at: Position, name: &str, limits: &Limits) -> Result<Reply, Refusal> {
        let name: Arc<str> = Arc::from(name);
        if self.files.get(&name).is_some() {
            return Err(Refusal::FileExists { name });
        }
        check_limit(Resource::Files, self.files.len() + 1, limits.files)?;
        self.files.insert(Arc::clone(&name), FileInfo { lines: 0, bytes: 0, created: at, changed: at });
        Ok(self.record_change(at, FileEvent { name, change: FileChange::Created }, limits))
    }

    pub(super) fn append(&mut self, at: Position, name: &str, text: &str, limits: &Limits) -> Result<Reply, Refusal> {
        let (name, info) = self.files.row(name).ok_or_else(|| Refusal::NoFile { name: Arc::from(name) })?;
        let (name, info) = (Arc::clone(name), *info);
        let grown = FileInfo { lines: info.lines + 1, bytes: info.bytes + text.len() as u64, changed: at, ..info };
        check_limit(Resource::FileBytes, grown.charged_bytes(), limits.file_bytes)?;
        let counted = self.counted - info.charged_bytes() + grown.charged_bytes();
        check_limit(Resource::FilesBytes, counted, limits.files_bytes)?;
        let text: Arc<str> = Arc::from(text);
        self.counted = counted;
        self.lines.insert((Arc::clone(&name), info.lines), Arc::clone(&text));
        self.files.insert(Arc::clone(&name), grown);
        Ok(self.record_change(at, FileEvent { name, change: FileChange::Appended(text) }, limits))
    }

    pub(super) fn delete(&mut self, at: Position, name: &str, limits: &Limits) -> Result<Reply, Refusal> {
        let (name, info) = self.files.remove(name).ok_or_else(|| Refusal::NoFile { name: Arc::from(name) })?;
        for line in 0..info.lines {
            self.lines.remove(&(Arc::clone(&name), line));
        }
        self.counted -= info.charged_bytes();
        Ok(self.record_change(at, FileEvent { name, change: FileChange::Deleted }, limits))
    }

    fn record_change(&mut self, at: Position, change: FileEvent, limits: &Limits) -> Reply {
        self.history.push(at, change.clone(), limits);
        Reply::File { at, change }
    }

    pub(super) fn read(&self, name: &str) -> Result<FileText, Refusal> {
        let (name, info) = self.files.row(name).ok_or_else(|| Refusal::NoFile { name: Arc::from(name) })?;
        let range = (Arc::clone(name), 0)..(Arc::clone(name), info.lines);
        Ok(FileText { info: *info, lines: self.lines.range(range).map(|(_, text)| Arc::clone(text)).collect() })
    }

    pub(super) fn list(&self) -> Vec<(Arc<str>, FileInfo)> {
        self.files.iter().map(|(name, info)| (Arc::clone(name), *info)).collect()
    }

    pub(super) const fn history(&self) -> &Journal<FileEvent> {
        &self.history
    }

    /// The tables, for snapshots.
    pub(super) fn tables(&mut self) -> [&mut dyn Rows; 2] {
        [&mut self.files, &mut self.lines]
    }

    pub(super) fn digest(&self, hash: &mut Xxh64) {
        for part in [self.files.sum(), self.lines.sum(), self.counted] {
            hash.update(&part.to_le_bytes());
        }
        self.history.digest(hash);
    }
}
