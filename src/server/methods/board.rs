//! The replicated board.

use synod_api::board::{BoardRow, BoardWatched, Delete, List, Modify, Post, PostRow, Watch};
use synod_api::calls::Wrote;
use synod_api::faults::BAD_OPTION;
use synod_protocol::service::Services;
use synod_protocol::service::board::{BoardChange, BoardEvent, Post as Entry};
use synod_protocol::service::command::Action;
use synod_protocol::service::limits::Limits;
use synod_protocol::service::reply::{Position, Reply};
use synod_xmlrpc::Fault;

use super::cursor::next_position;
use super::plan::{Caller, Method, NodeInfo, Plan, Topic};
use super::reads::{after_id, read, respond_with, watch};
use super::writes::write;

impl Method for Post {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, caller: &Caller<'_>) -> Result<Plan<Wrote>, Fault> {
        write(&self.options, node_info, caller, Action::BoardPost { text: &self.text }, Reply::wrote)
    }
}

impl Method for Modify {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, caller: &Caller<'_>) -> Result<Plan<Wrote>, Fault> {
        write(&self.options, node_info, caller, Action::BoardModify { id: self.id, text: &self.text }, Reply::wrote)
    }
}

impl Method for Delete {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, caller: &Caller<'_>) -> Result<Plan<Wrote>, Fault> {
        write(&self.options, node_info, caller, Action::BoardDelete { id: self.id }, Reply::wrote)
    }
}

impl Method for List {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, _: &Caller<'_>) -> Result<Plan<Vec<PostRow>>, Fault> {
        read(self.options, node_info, |strong, options| {
            let row = |(id, post): (u64, Entry)| PostRow {
                id,
                text: post.text.to_string(),
                author: post.author,
                epoch: post.at.epoch,
                counter: post.at.counter,
            };
            let after = after_id(options, "a post ID")?;
            let limit = options.limit.map_or(usize::MAX, |limit| limit as usize);
            let posts = match options.newest {
                Some(true) if after > 0 => {
                    return Err(BAD_OPTION.fault("the options after and newest are mutually exclusive"));
                }
                Some(true) => strong.services().board_newest(limit),
                _ => strong.services().board_list(after, limit).entries,
            };
            Ok(posts.into_iter().map(row).collect())
        })
    }
}

impl Method for Watch {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, _: &Caller<'_>) -> Result<Plan<BoardWatched>, Fault> {
        let since = self.since;
        watch(node_info, Topic::Board, since, self.timeout_ms, move |strong, history, last| {
            let changes = move |services: &Services, limit| {
                services.board_watch(since.counter, limit).map_err(|refusal| refusal.fault())
            };
            let (count, end) = match changes(strong.services(), Limits::PAGE) {
                Ok(watched) => (watched.events.len(), watched.next),
                Err(fault) => return Some(Plan::Answer(Err(fault))),
            };
            if count == 0 && !last {
                return None;
            }
            Some(respond_with(count, strong.services(), |limit| {
                let next =
                    if limit > count { end } else { changes(strong.services(), limit).map_or(end, |it| it.next) };
                let position = next_position(since, strong, history, next);
                move |services: &Services| {
                    let events = changes(services, limit)?.events.into_iter().map(row).collect();
                    Ok(BoardWatched { events, next, position })
                }
            }))
        })
    }
}

fn row((at, event): (Position, BoardEvent)) -> BoardRow {
    let BoardEvent { id, change, author } = event;
    let (what, text) = match change {
        BoardChange::Posted(text) => ("posted", Some(text.to_string())),
        BoardChange::Modified(text) => ("modified", Some(text.to_string())),
        BoardChange::Deleted => ("deleted", None),
    };
    BoardRow { what: what.to_owned(), epoch: at.epoch, counter: at.counter, id, author, text }
}
