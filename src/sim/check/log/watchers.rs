//! Clients that watch keys and list them at earlier revisions. They take turns to query each node that has no pending
//! writes, so they also observe nodes that lag, have restarted or have installed a snapshot.

use std::sync::Arc;

use synod_history::{Answer, Change, Event, Op, Row};
use synod_protocol::service::Services;
use synod_protocol::service::command::V6;
use synod_protocol::service::kv::history::KvSeen;
use synod_protocol::service::kv::query::Range;
use synod_protocol::service::kv::{KvChange, KvEntry, KvEvent};
use synod_protocol::service::reply::Refusal;
use synod_protocol::values::shown;

use crate::report::Tally;

/// The prefixes of each watcher. All keys of the history begin with "k".
const WATCHED: [&[&str]; 3] = [&["k"], &["k0-0-a"], &["k0-0-b", "k0-0-a"]];
/// The page size of a watch: the size of a transaction, so that some pages end exactly where a transaction does.
const PAGE: usize = 2;
/// The watchers' process numbers follow those of the clients.
const FIRST: u64 = 100;

/// The revision that each watcher has reached.
#[derive(Debug, Clone, Default)]
pub(super) struct Watchers {
    since: [u64; WATCHED.len()],
    turn: u64,
}

impl Watchers {
    /// Lets the next watcher or lister query a node.
    pub(super) fn poll(&mut self, services: &Services, time_ns: u64, seen: &mut Vec<Event>, tally: &mut Tally) {
        // Key history begins with version 6 of the commands.
        if services.version() < V6 {
            return;
        }
        self.turn += 1;
        let process = FIRST + self.turn % (WATCHED.len() as u64 + 1);
        let (op, answer) = match (process - FIRST) as usize {
            number if number < WATCHED.len() => self.watch(number, services),
            _ => list(services, self.turn / 4 % 8),
        };
        match (&op, &answer) {
            (_, Answer::Changed { changes, .. }) => tally.changes_watched += changes.len() as u64,
            (Op::ListKeys { at: Some(at), .. }, Answer::Keys { .. }) if *at < services.applied().counter => {
                tally.past_lists += 1;
            }
            _ => {}
        }
        seen.push(Event::Invoke { process, time_ns, op });
        seen.push(Event::Return { process, time_ns, answer, revision: None });
    }

    fn watch(&mut self, number: usize, services: &Services) -> (Op, Answer) {
        let prefixes: Vec<String> = WATCHED[number].iter().map(|&prefix| prefix.to_owned()).collect();
        let since = self.since[number];
        // The first watcher requests previous values, which are retained for fewer revisions.
        let (next, answer) = match services.kv_changes(&prefixes, since, PAGE, number == 0) {
            Ok(page) => {
                let changes = page.events.into_iter().map(|(at, KvSeen { event, .. })| change(at.counter, event));
                (page.next, Answer::Changed { changes: changes.collect(), next: page.next })
            }
            Err(refusal) => compacted(&refusal),
        };
        self.since[number] = next;
        (Op::Watch { prefixes, since }, answer)
    }
}

/// Lists the keys as they were `ago` revisions ago.
fn list(services: &Services, ago: u64) -> (Op, Answer) {
    let (prefix, at) = ("k", services.applied().counter.saturating_sub(ago));
    let answer = match services.kv_list_at(&Range { prefix, ..Range::default() }, None, at, usize::MAX) {
        Ok(page) => {
            let row = |(key, entry): (Arc<str>, KvEntry)| Row {
                key: key.to_string(),
                value: Some(shown(&entry.value)),
                version: entry.version,
            };
            Answer::Keys { keys: page.entries.into_iter().map(row).collect() }
        }
        Err(refusal) => compacted(&refusal).1,
    };
    (Op::ListKeys { prefix: prefix.to_owned(), at: Some(at) }, answer)
}

fn change(revision: u64, KvEvent { key, change, version }: KvEvent) -> Change {
    let value = if let KvChange::Put(value) = change { Some(shown(&value)) } else { None };
    Change { revision, row: Row { key: key.to_string(), value, version } }
}

/// Extracts the oldest retained revision from a "compacted" error. Any other error yields 0, so that the history check
/// fails.
const fn compacted(refusal: &Refusal) -> (u64, Answer) {
    let oldest = match refusal {
        Refusal::Forgotten { oldest, .. } | Refusal::Compacted { oldest, .. } => *oldest,
        _ => 0,
    };
    (oldest, Answer::Forgotten { oldest })
}
