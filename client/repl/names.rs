//! Looks up the names of keys, files, locks, queues and sessions, for tab completion.

use serde::Deserialize;
use serde::de::DeserializeOwned;
use synod::api::{Consistency, FileRow, KeyOptions, ListedQueues, ListedSessions, LockRow, ReadOptions};
use synod::protocol::text::is_control;

use synod_client::monitored::Monitored;

/// What a name is of.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    Key,
    File,
    /// A lock, or an election.
    Lock,
    /// A queue that has items.
    Queue,
    /// A session, by its id.
    Session,
}

/// How many keys are offered at most.
const MOST: u32 = 100;

/// Looks up names, at the first node that can be reached: what it has itself, so that no leader is needed.
#[derive(Debug, Default)]
pub(crate) struct Names(Vec<Monitored>);

/// A list without values.
#[derive(Deserialize)]
struct Keys {
    keys: Vec<String>,
}

impl Names {
    /// Asks these nodes, which should be given little time: a user waits.
    pub(crate) fn at(nodes: impl Iterator<Item = Monitored>) -> Self {
        Self(nodes.collect())
    }

    /// The names of this kind, of keys only some that begin so. There are none if no node answers.
    pub(crate) fn of(&self, kind: Kind, begun: &str) -> Vec<String> {
        let local = ReadOptions { read: Some(Consistency::Local), ..ReadOptions::default() };
        let names = match kind {
            Kind::Key => {
                let read = Some(Consistency::Local);
                let options = KeyOptions { read, limit: Some(MOST), keys: Some(true), ..KeyOptions::default() };
                self.ask("kv.list", &(begun, options)).map(|Keys { keys }| keys)
            }
            Kind::File => {
                let listed = self.ask("files.list", &(local,));
                listed.map(|files: Vec<FileRow>| files.into_iter().map(|file| file.name).collect())
            }
            Kind::Lock => self.ask("lock.list", &(local,)).map(|locks: Vec<LockRow>| {
                let mut names: Vec<String> = locks.into_iter().map(|lock| lock.name).collect();
                // One that several hold has a row for each of them.
                names.dedup();
                names
            }),
            Kind::Queue => {
                let listed = self.ask("queue.names", &(local,));
                listed.map(|listed: ListedQueues| listed.entries.into_iter().map(|row| row.name).collect())
            }
            Kind::Session => {
                let listed = self.ask("session.list", &(local,));
                listed.map(|listed: ListedSessions| listed.entries.iter().map(|row| row.id.to_string()).collect())
            }
        };
        // The line editor prints completions unescaped.
        names.into_iter().flatten().filter(|name| !name.contains(is_control)).collect()
    }

    fn ask<T: DeserializeOwned>(&self, method: &str, params: &impl serde::Serialize) -> Option<T> {
        for node in &self.0 {
            match node.call(method, params) {
                Ok(answer) => return Some(answer),
                Err(error) if error.is_absent() || error.is_timeout() => {}
                Err(error) => {
                    log::debug!("{method} failed during tab completion: {error}");
                    return None;
                }
            }
        }
        None
    }
}
