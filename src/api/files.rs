//! The methods of files.

use serde::{Deserialize, Serialize};
use synod_xmlrpc::flattened::flattened;

use crate::calls::{Freshness, ReadOptions, WriteOptions, Wrote};
use crate::cursor::WatchCursor;
use crate::method::{method, methods};

methods! {
    /// The methods of files.
    FileMethods: Create, Append, Delete, Read, ReadLines, List, AskHistory
}

method! {
    /// Creates an empty file. Returns message, epoch and `counter` (the revision).
    writes(Files name) "files.create" as Create(name: String; options: WriteOptions) -> Wrote
    where uses(Log), batch(Append), runs(Bounded), result(Whole)
}

method! {
    /// Appends a line to a file. Returns message, epoch and `counter`. Additional options of kv and files writes: token
    /// (int) and lock (string): the write is rejected unless this fencing token still holds the lock. With
    /// fences (array of structs of lock and token), these further tokens must hold their locks too.
    writes(Files name) "files.append" as Append(name: String, line: String; options: WriteOptions) -> Wrote
    where uses(Log), batch(Append), runs(Bounded), result(Whole)
}

method! {
    /// Deletes a file. Returns message, epoch and `counter`.
    writes(Files name) "files.delete" as Delete(name: String; options: WriteOptions) -> Wrote
    where uses(Log), batch(Append), runs(Bounded), result(Whole)
}

method! {
    /// Reads a whole file atomically. Returns name, text (the lines, joined by newlines), lines (int), epoch and
    /// `counter` (of the last change). Options of all reads: read ('linearizable', the default, or 'local', which adds
    /// applied and behind to the result), deadline_ms, i8 (boolean: false for a response without i8).
    reads(Files name) "files.read" as Read(name: String; options: ReadOptions) -> FileAnswer
    where uses(Log), batch(Shared), runs(Bounded), result(Whole)
}

flattened! {
    /// The result of `files.read`.
    #[derive(Debug, Clone, PartialEq, Eq)]
    #[allow(missing_docs, reason = "the members are the interface's, and described with the method")]
    pub struct FileAnswer {
        pub name: String,
        pub text: String,
        pub lines: u64,
        pub epoch: u64,
        pub counter: u64,
        flat freshness: Freshness,
    }
}

method! {
    /// Reads a whole file atomically as an array of strings, one per append. Unlike the text of files.read, this
    /// distinguishes a line that contains a newline from two lines.
    reads(Files name) "files.lines" as ReadLines(name: String; options: ReadOptions) -> [String]
    where uses(Log), batch(Shared), runs(Bounded), result(Whole)
}

method! {
    /// Lists the files. Returns an array of structs of name, lines, bytes, epoch and `counter` (of the last change).
    lists(Files "") "files.list" as List(; options: ReadOptions) -> [FileRow]
    where uses(Log), batch(Shared), runs(Bounded), result(Whole)
}

/// A file in a list.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "the members are the interface's, and described with the method")]
pub struct FileRow {
    pub name: String,
    pub lines: u64,
    pub bytes: u64,
    pub epoch: u64,
    pub counter: u64,
}

method! {
    /// Returns the file operations after the revision since, or all retained ones: lines, an array of `<command>
    /// <epoch> <counter>`; next, the revision to resume from; more (true) if later operations were left out; and, if
    /// since is a string, position, as in kv.watch.
    lists(Files "") "files.history" as AskHistory(since: Option<WatchCursor>; options: ReadOptions) -> History
    where uses(Log), batch(Shared), runs(Bounded), result(Page)
}

/// The result of `files.history`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "the members are the interface's, and described with the method")]
pub struct History {
    pub lines: Vec<String>,
    pub next: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub more: Option<bool>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub position: Option<String>,
}
