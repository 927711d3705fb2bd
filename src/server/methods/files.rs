//! Files.

use std::sync::Arc;

use synod_api::calls::Wrote;
use synod_api::files::{Append, AskHistory, Create, Delete, FileAnswer, FileRow, History, List, Read, ReadLines};
use synod_protocol::service::command::Action;
use synod_protocol::service::files::{FileEvent, FileInfo};
use synod_protocol::service::limits::Limits;
use synod_protocol::service::reply::Position;
use synod_xmlrpc::Fault;

use super::cursor::{HistoryId, Relation, foreign_fault, next_position, relation};
use super::pages::read_copy;
use super::plan::{Caller, Method, NodeInfo, Plan};
use super::reads::{is_local, log_of, read_host};
use super::writes::fenced_write;

impl Method for Create {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, caller: &Caller<'_>) -> Result<Plan<Wrote>, Fault> {
        fenced_write(&self.options, node_info, caller, |fence| Action::FileCreate { name: &self.name, fence })
    }
}

impl Method for Append {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, caller: &Caller<'_>) -> Result<Plan<Wrote>, Fault> {
        let Self { name, line, options } = &self;
        fenced_write(options, node_info, caller, |fence| Action::FileAppend { name, text: line, fence })
    }
}

impl Method for Delete {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, caller: &Caller<'_>) -> Result<Plan<Wrote>, Fault> {
        fenced_write(&self.options, node_info, caller, |fence| Action::FileDelete { name: &self.name, fence })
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

impl Method for ReadLines {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, _: &Caller<'_>) -> Result<Plan<Vec<String>>, Fault> {
        read_copy(self.options, node_info, move |services, _| {
            let file = services.file_read(&self.name).map_err(|refusal| refusal.fault())?;
            Ok(file.lines.iter().map(ToString::to_string).collect())
        })
    }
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

impl Method for AskHistory {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, _: &Caller<'_>) -> Result<Plan<History>, Fault> {
        let since = self.since;
        read_host(self.options, node_info, move |host, options| {
            let (strong, history) = (log_of(Some(host))?, HistoryId::from_host(host));
            let asked = since.unwrap_or_default();
            match relation(asked, strong, history) {
                Relation::Foreign => return Err(foreign_fault(asked, strong)),
                // A linearizable read has made this node up to date. A position that is still ahead must belong to
                // another history.
                Relation::Ahead if !is_local(options) => return Err(foreign_fault(asked, strong)),
                Relation::Within | Relation::Ahead => {}
            }
            // An empty string means the oldest retained change.
            let after = since.map(|since| since.counter).filter(|counter| !(asked.is_text && *counter == 0));
            let watched = strong.services().files_history(after, Limits::PAGE).map_err(|refusal| refusal.fault())?;
            let line = |(at, event): (Position, FileEvent)| format!("{} {at}", event.command());
            let position = next_position(asked, strong, history, watched.next);
            let (next, more) = (watched.next, (watched.next < strong.services().applied().counter).then_some(true));
            Ok(History { lines: watched.events.into_iter().map(line).collect(), next, more, position })
        })
    }
}
