//! Looks up the names of keys, files, locks, queues and sessions, for tab completion.

use serde::Deserialize;
use serde::de::DeserializeOwned;
use synod::api::{Consistency, FileRow, KeyOptions, ListedQueues, ListedSessions, LockRow, ReadOptions};
use synod::protocol::text::is_control;

use synod_client::monitored::Monitored;

/// The kind of name to complete.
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

/// The maximum number of keys to offer.
const MAX_KEYS: u32 = 100;

/// Looks up names at the first reachable node. Reads are local, so no leader is needed.
#[derive(Debug, Default)]
pub(crate) struct Names(Vec<Monitored>);

/// The response of `kv.list` without values.
#[derive(Deserialize)]
struct Keys {
    keys: Vec<String>,
}

impl Names {
    /// Uses these clients, which should have short timeouts because a user is waiting.
    pub(crate) fn at(nodes: impl Iterator<Item = Monitored>) -> Self {
        Self(nodes.collect())
    }

    /// The names of this kind; empty if no node responds. Only keys are filtered by the prefix `begun`, and limited in
    /// number.
    pub(crate) fn of(&self, kind: Kind, begun: &str) -> Vec<String> {
        let local = ReadOptions { read: Some(Consistency::Local), ..ReadOptions::default() };
        let names = match kind {
            Kind::Key => {
                let read = Some(Consistency::Local);
                let options = KeyOptions { read, limit: Some(MAX_KEYS), keys: Some(true), ..KeyOptions::default() };
                self.call("kv.list", &(begun, options)).map(|Keys { keys }| keys)
            }
            Kind::File => {
                let listed = self.call("files.list", &(local,));
                listed.map(|files: Vec<FileRow>| files.into_iter().map(|file| file.name).collect())
            }
            Kind::Lock => self.call("lock.list", &(local,)).map(|locks: Vec<LockRow>| {
                let mut names: Vec<String> = locks.into_iter().map(|lock| lock.name).collect();
                // A shared lock has one row per holder.
                names.dedup();
                names
            }),
            Kind::Queue => {
                let listed = self.call("queue.names", &(local,));
                listed.map(|listed: ListedQueues| listed.entries.into_iter().map(|row| row.name).collect())
            }
            Kind::Session => {
                let listed = self.call("session.list", &(local,));
                listed.map(|listed: ListedSessions| listed.entries.iter().map(|row| row.id.to_string()).collect())
            }
        };
        // The line editor prints completions unescaped.
        names.into_iter().flatten().filter(|name| !name.contains(is_control)).collect()
    }

    fn call<T: DeserializeOwned>(&self, method: &str, params: &impl serde::Serialize) -> Option<T> {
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
