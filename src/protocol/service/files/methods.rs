//! The RPC methods of files.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use synod_xmlrpc::Fault;
use synod_xmlrpc::flattened::flattened;

use super::{FileEvent, FileInfo};
use crate::method::{Caller, Method, NodeInfo, Plan, method, methods};
use crate::service::calls::{Freshness, ReadOptions, WriteOptions, log_of};
use crate::service::command::Action;
use crate::service::cursor::{HistoryId, Relation, WatchCursor};
use crate::service::kv::history::methods::read_copy;
use crate::service::limits::Limits;
use crate::service::reply::Position;
use crate::service::reply::Wrote;

methods! {
    /// The methods of files.
    FileMethods for NodeInfo: Create, Append, Delete, Read, ReadLines, List, AskHistory
}

method! {
    /// Creates an empty file. Returns message, epoch and `counter` (the revision).
    writes(Files name) "files.create" as Create(name: String; options: WriteOptions) -> Wrote
}

impl Method for Create {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, caller: &Caller<'_>) -> Result<Plan<Wrote>, Fault> {
        self.options.fenced_write(node_info, caller, |fence| Action::FileCreate { name: &self.name, fence })
    }
}

method! {
    /// Appends a line to a file. Returns message, epoch and `counter`. Additional options of kv and files writes: token
    /// (int) and lock (string): the write is rejected unless this fencing token still holds the lock.
    writes(Files name) "files.append" as Append(name: String, line: String; options: WriteOptions) -> Wrote
}

impl Method for Append {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, caller: &Caller<'_>) -> Result<Plan<Wrote>, Fault> {
        let Self { name, line, options } = &self;
        options.fenced_write(node_info, caller, |fence| Action::FileAppend { name, text: line, fence })
    }
}

method! {
    /// Deletes a file. Returns message, epoch and `counter`.
    writes(Files name) "files.delete" as Delete(name: String; options: WriteOptions) -> Wrote
}

impl Method for Delete {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, caller: &Caller<'_>) -> Result<Plan<Wrote>, Fault> {
        self.options.fenced_write(node_info, caller, |fence| Action::FileDelete { name: &self.name, fence })
    }
}

method! {
    /// Reads a whole file atomically. Returns name, text (the lines, joined by newlines), lines (int), epoch and
    /// `counter` (of the last change). Options of all reads: read ('linearizable', the default, or 'local', which adds
    /// applied and behind to the result), deadline_ms, i8 (boolean: false for a response without i8).
    reads(Files name) "files.read" as Read(name: String; options: ReadOptions) -> FileAnswer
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

impl Method for Read {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, _: &Caller<'_>) -> Result<Plan<FileAnswer>, Fault> {
        read_copy(self.options, node_info, move |services, freshness| {
            let file = services.file_read(&self.name).map_err(|refusal| refusal.fault())?;
            let Position { epoch, counter } = file.info.changed;
            let (text, lines) = (file.text(), file.info.lines);
            Ok(FileAnswer { name: self.name, text, lines, epoch, counter, freshness })
        })
    }
}

method! {
    /// Reads a whole file atomically as an array of strings, one per append. Unlike the text of files.read, this
    /// distinguishes a line that contains a newline from two lines.
    reads(Files name) "files.lines" as ReadLines(name: String; options: ReadOptions) -> [String]
}

impl Method for ReadLines {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, _: &Caller<'_>) -> Result<Plan<Vec<String>>, Fault> {
        read_copy(self.options, node_info, move |services, _| {
            let file = services.file_read(&self.name).map_err(|refusal| refusal.fault())?;
            Ok(file.lines.iter().map(ToString::to_string).collect())
        })
    }
}

method! {
    /// Lists the files. Returns an array of structs of name, lines, bytes, epoch and `counter` (of the last change).
    lists(Files "") "files.list" as List(; options: ReadOptions) -> [FileRow]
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

impl Method for List {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, _: &Caller<'_>) -> Result<Plan<Vec<FileRow>>, Fault> {
        read_copy(self.options, node_info, |services, _| {
            let row = |(name, info): (Arc<str>, FileInfo)| FileRow {
                name: name.to_string(),
                lines: info.lines,
                bytes: info.bytes,
                epoch: info.changed.epoch,
                counter: info.changed.counter,
            };
            Ok(services.files_list().into_iter().map(row).collect())
        })
    }
}

method! {
    /// Returns the file operations after the revision since, or all retained ones: lines, an array of `<command>
    /// <epoch> <counter>`; next, the revision to resume from; and, if since is a string, position, as in kv.watch.
    lists(Files "") "files.history" as AskHistory(since: Option<WatchCursor>; options: ReadOptions) -> History
}

/// The result of `files.history`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "the members are the interface's, and described with the method")]
pub struct History {
    pub lines: Vec<String>,
    pub next: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub position: Option<String>,
}

impl Method for AskHistory {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, _: &Caller<'_>) -> Result<Plan<History>, Fault> {
        let since = self.since;
        self.options.read_host(node_info, move |host, options| {
            let (strong, history) = (log_of(Some(host))?, HistoryId::from_host(host));
            let asked = since.unwrap_or_default();
            match asked.relation(strong, history) {
                Relation::Foreign => return Err(asked.fault(strong)),
                // A linearizable read has made this node up to date. A position that is still ahead must belong to
                // another history.
                Relation::Ahead if !options.is_local() => return Err(asked.fault(strong)),
                Relation::Within | Relation::Ahead => {}
            }
            // An empty string means the oldest retained change.
            let after = since.map(|since| since.counter).filter(|counter| !(asked.is_text && *counter == 0));
            let watched = strong.services().files_history(after, Limits::PAGE).map_err(|refusal| refusal.fault())?;
            let line = |(at, event): (Position, FileEvent)| format!("{} {at}", event.command());
            let position = asked.next(strong, history, watched.next);
            Ok(History { lines: watched.events.into_iter().map(line).collect(), next: watched.next, position })
        })
    }
}
