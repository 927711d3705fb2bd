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
use super::pages::read_state;
use super::plan::{Caller, Method, NodeInfo, Plan, Topic};
use super::reads::{after_id, respond_with, watch};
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
        let after = after_id(&self.options, "a post ID")?;
        let (is_newest, is_limited) = (self.options.newest == Some(true), self.options.limit.is_some());
        if is_newest && after > 0 {
            return Err(BAD_OPTION.fault("the options after and newest are mutually exclusive"));
        }
        read_state(self.options, node_info, move |reading| {
            let (services, limit) =
                (&reading.state.services, reading.options.limit.map_or(usize::MAX, |it| it as usize));
            let page = if is_newest { services.board_newest(limit) } else { services.board_list(after, limit) };
            let continues = page.more && !is_newest;
            let mut rows: Vec<PostRow> = page.entries.into_iter().map(post_row).collect();
            if let Some(last) = rows.last_mut().filter(|_| page.more || is_limited && !is_newest) {
                (last.more, last.revision) = (Some(page.more), reading.revision_if(continues));
            }
            Ok(reading.respond(continues, rows))
        })
    }
}

fn post_row((id, post): (u64, Entry)) -> PostRow {
    let Position { epoch, counter } = post.at;
    PostRow { id, text: post.text.to_string(), author: post.author, epoch, counter, more: None, revision: None }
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
