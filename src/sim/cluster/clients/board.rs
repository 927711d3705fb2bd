//! Clients of the eventual board.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value as Json, json};
use synod_protocol::eventual::Eventual;
use synod_protocol::eventual::state::Stamp;

use super::responses::number;
use crate::check::{Verdict, ensure};
use crate::cluster::coverage::Sometimes;
use crate::cluster::oracle::rule;
use crate::cluster::world::{World, index, node_id};
use crate::workload::{Request, tag};

#[derive(Default)]
pub(super) struct BoardWrites {
    acknowledged: Vec<Write>,
    /// The entries whose deletion was requested.
    pub(super) doomed: BTreeSet<Stamp>,
    /// Each pair is a machine and a post that the machine held at a moment when some other machine's disk failed.
    witnessed: BTreeSet<(usize, Stamp)>,
}

#[derive(Debug, Clone)]
struct Write {
    id: Stamp,
    stamp: Stamp,
    /// `None` for a delete.
    text: Option<String>,
}

impl World {
    pub(super) fn board_request(&mut self, text: &str) -> Request {
        let board = &mut self.clients.board;
        match (self.dice.choose(&board.acknowledged), self.dice.between(0, 5)) {
            (Some(Write { id, .. }), 0) => {
                board.doomed.insert(id);
                Request::plain("board.eventual.delete", json!([id.to_string()]))
            }
            (Some(Write { id, .. }), 1 | 2) => Request::plain("board.eventual.modify", json!([id.to_string(), text])),
            _ => Request::plain("board.eventual.post", json!([text])),
        }
    }

    pub(super) fn on_board_write(&mut self, at: usize, result: &Json) {
        let (stamp, text) =
            (Stamp { clock: number(&result["clock"]), server: node_id(at) }, result.get("text").map(tag));
        self.clients.board.acknowledged.extend(tag(&result["id"]).parse().map(|id| Write { id, stamp, text }));
    }

    /// A running node's entries by ID, each with the stamp of its last write.
    pub(crate) fn board_of(&self, at: usize) -> Option<BTreeMap<Stamp, (Stamp, String)>> {
        let posts = self.machines[at].host()?.protocol::<Eventual>()?.board().posts(None);
        Some(posts.map(|(id, stamp, text)| (id, (stamp, text.to_string()))).collect())
    }

    /// Records the posts that a recovery must not delete.
    pub(crate) fn witness_posts(&mut self) {
        for at in self.oracle.members().iter().map(index).collect::<Vec<_>>() {
            let ids = self.board_of(at).into_iter().flat_map(BTreeMap::into_keys);
            self.clients.board.witnessed.extend(ids.map(|id| (at, id)));
        }
    }

    /// Checks the converged boards. A write is synced on one node only, so it may be lost if that node is wiped or
    /// removed.
    pub(crate) fn check_board(&mut self) -> Verdict {
        let (members, BoardWrites { acknowledged, doomed, witnessed }) = (self.oracle.members(), &self.clients.board);
        let Some(board) = members.iter().find_map(|member| self.board_of(index(member))) else { return Ok(()) };
        let is_durable =
            |by: Stamp| members.contains(by.server) && self.oracle.nodes[index(by.server)].last_fault.is_none();
        for &(at, id) in witnessed.iter().filter(|(_, id)| !doomed.contains(id) && !board.contains_key(id)) {
            let is_intact = members.contains(node_id(at)) && self.oracle.nodes[at].last_fault.is_none();
            ensure(!is_intact, rule::POSTS_KEPT, || format!("node {} had the post {id}", node_id(at)))?;
        }
        let mut is_overwritten = false;
        for write in acknowledged.iter().filter(|write| is_durable(write.id) && is_durable(write.stamp)) {
            let entry = board.get(&write.id);
            let holds = match (entry, &write.text) {
                (None, _) => doomed.contains(&write.id),
                (Some(_), None) => false,
                (Some((stamp, text)), Some(written)) => {
                    *stamp > write.stamp || (*stamp, text) == (write.stamp, written)
                }
            };
            ensure(holds, rule::LAST_WRITER, || format!("{write:?} was acknowledged, but the board has {entry:?}"))?;
            is_overwritten |= entry.is_some_and(|(stamp, _)| *stamp > write.stamp);
        }
        self.reach_if(is_overwritten, Sometimes::LastWriterWins);
        Ok(())
    }
}
