//! The transactions of the simulated clients, and their representation in a history.

use synod_history::{Answer, Held, Op};
use synod_protocol::service::command::{Action, Command, RequestKey};
use synod_protocol::service::kv::KvEntry;
use synod_protocol::service::reply::Reply;
use synod_protocol::service::txn::{Comparison, Operation, Txn};
use synod_protocol::types::NodeId;

use super::operation::{key_name, value_text};

/// Writes two keys if the first one still has a value, and reads both otherwise.
#[derive(Debug, Clone)]
pub(super) struct Transfer {
    pub(super) from: u64,
    pub(super) to: u64,
    /// The value that it must have; `None` if it must not exist.
    pub(super) was: Option<String>,
    pub(super) value: u64,
    /// Whether its last operation is refused, so that the others must have no effect.
    pub(super) is_refused: bool,
}

impl Transfer {
    /// The keys, and the values that they get.
    fn texts(&self) -> [(String, String); 2] {
        [(key_name(self.from), value_text(self.value)), (key_name(self.to), format!("{}+", value_text(self.value)))]
    }

    pub(super) fn command(&self, request: Option<RequestKey<'_>>, node: NodeId) -> Vec<u8> {
        let texts = self.texts();
        let [from, to] = texts.each_ref().map(|(key, _)| key.as_str());
        let compare = vec![match &self.was {
            Some(value) => Comparison::Value { key: from, value },
            None => Comparison::Exists { key: from, exists: false },
        }];
        let puts = texts.iter().map(|(key, value)| Operation::Write(Action::KvPut { key, value, fence: None }));
        let mut then: Vec<Operation<'_>> = puts.collect();
        if self.is_refused {
            // There are no files.
            then.push(Operation::Write(Action::FileAppend { name: "none", text: "", fence: None }));
        }
        let otherwise = [from, to].map(|key| Operation::Get { key }).to_vec();
        let body = Txn { compare, then, otherwise }.encode();
        Command { request, time_ms: 0, author: node.number(), action: Action::Txn { body: &body, fence: None } }
            .encode()
    }

    /// The operation for the history. What is refused has no effect, whatever it would have written.
    pub(super) fn op(&self) -> Op {
        let texts = self.texts();
        let otherwise = texts.iter().map(|(key, _)| Op::Get { key: key.clone() }).collect();
        let compare = vec![Held { key: key_name(self.from), value: self.was.clone() }];
        let then = texts.into_iter().map(|(key, value)| Op::Put { key, value }).collect();
        Op::Txn { compare, then, otherwise }
    }
}

/// The answers to the operations of a transaction.
pub(super) fn answers(results: &[Reply]) -> Vec<Answer> {
    let answer = |reply: &Reply| match reply {
        Reply::Put { version, .. } => Answer::Written { version: *version },
        Reply::Got { entry } => seen(entry.as_ref()),
        _ => Answer::Done,
    };
    results.iter().map(answer).collect()
}

/// What a client sees of a key.
pub(super) fn seen(entry: Option<&KvEntry>) -> Answer {
    entry.map_or(Answer::Absent, |entry| Answer::Found {
        value: entry.value.as_str().to_owned(),
        version: Some(entry.version),
    })
}
