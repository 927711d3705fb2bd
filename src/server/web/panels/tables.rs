//! The panels of locks, elections, sessions, queues, services, files, keys and their changes.

use std::fmt::Display;

use maud::{Html, html};
use synod_protocol::values::shown;

use super::super::html::icon;
use super::super::view::{ROWS, SERVICES, View};
use super::short;
use crate::api::LockRow;

const ROWS_SHOWN: usize = ROWS as usize;

pub(super) fn locks(view: &View) -> Html {
    let locks = &view.services.locks;
    let columns = ["Lock", "Mode", "Owner", "Token", "Held for", "Time left", "Waiting"];
    let rows = html! {
        @for (at, lock) in locks.iter().enumerate().take(ROWS_SHOWN) {
            // A lock has one row per holder, so its name may repeat. It may also have no holder yet.
            @let is_repeated = locks[..at].last().is_some_and(|previous| previous.name == lock.name);
            @let key = if is_repeated { format!("{} {}", lock.name, lock.token) } else { lock.name.clone() };
            @let left = lock.session.map_or_else(|| seconds(lock.expires_in_ms), |id| format!("with session {id}"));
            (row(&key, &lock.name, &[&mode(lock), &lock.owner, &lock.token, &held_for(lock), &left, &waiting(lock)]))
        }
    };
    replica(view, "Held locks", "No lock is held.", &columns, locks.len(), rows)
}

pub(super) fn sessions(view: &View) -> Html {
    let (sessions, has_more) = &view.services.sessions;
    let columns = ["Session", "Name", "TTL", "Keys", "Locks"];
    let count = sessions.len() + usize::from(*has_more);
    let rows = html! {
        @for session in sessions.iter().take(ROWS_SHOWN) {
            @let name = session.name.as_deref().unwrap_or_default();
            @let ttl = format!("{} s", session.ttl_ms as f64 / 1000.0);
            (row(&session.id, &session.id, &[&name, &ttl, &session.keys, &session.locks]))
        }
    };
    replica(view, "Open sessions", "No session is open.", &columns, count, rows)
}

pub(super) fn files(view: &View) -> Html {
    let files = &view.services.files;
    let rows = html! {
        @for file in files.iter().take(ROWS_SHOWN) {
            (row(&file.name, &file.name, &[&file.lines, &file.bytes, &format!("revision {}", file.counter)]))
        }
    };
    replica(view, "Text files", "There are no files.", &["File", "Lines", "Bytes", "Last change"], files.len(), rows)
}

pub(super) fn keys(view: &View) -> Html {
    let keys = &view.services.keys;
    let count = keys.len() + usize::from(view.services.more_keys);
    let rows = html! {
        @for entry in keys.iter().take(ROWS_SHOWN) {
            (row(&entry.key, &short(&entry.key), &[&short(&shown(&entry.value)), &entry.version]))
        }
    };
    replica(view, "Keys and their values", "There are no keys.", &["Key", "Value", "Version"], count, rows)
}

pub(super) fn changes(view: &View) -> Html {
    let changes = &view.services.changes;
    let columns = ["Revision", "Key", "Value", "Version"];
    let rows = html! {
        @for (at, change) in changes.iter().rev().take(ROWS_SHOWN).enumerate() {
            @let value = change.value.as_ref().map_or_else(|| "(deleted)".to_owned(), |value| short(&shown(value)));
            // A transaction may change one key twice, so each row key includes an index to stay unique.
            @let index = changes.iter().rev().take(at).filter(|later| later.counter == change.counter).count();
            @let key = format!("{} {index}", change.counter);
            (row(&key, &change.counter, &[&short(&change.key), &value, &change.version]))
        }
    };
    replica(view, "Recent key changes", "No key has changed recently.", &columns, changes.len(), rows)
}

/// The table of elections. An election is implemented as the lock of the same name, so every lock with one holder is
/// listed.
pub(super) fn elections(view: &View) -> Html {
    let is_exclusive =
        |lock: &&LockRow| lock.shared.is_none() && lock.holders.or(lock.together).or(lock.item).is_none();
    let locks: Vec<_> = view.services.locks.iter().filter(is_exclusive).collect();
    let columns = ["Election", "Leader", "Token", "Leader for", "Next candidates"];
    let rows = html! {
        @for lock in locks.iter().take(ROWS_SHOWN) {
            (row(&lock.name, &lock.name, &[&lock.owner, &lock.token, &held_for(lock), &waiting(lock)]))
        }
    };
    replica(view, "Elections and their leaders", "No election has a leader.", &columns, locks.len(), rows)
}

pub(super) fn queues(view: &View) -> Html {
    let (queues, has_more) = &view.services.queues;
    let count = queues.len() + usize::from(*has_more);
    let rows = html! { @for queue in queues { (row(&queue.name, &queue.name, &[&queue.items])) } };
    replica(view, "Non-empty queues", "All queues are empty.", &["Queue", "Items"], count, rows)
}

pub(super) fn services(view: &View) -> Html {
    let (keys, has_more) = &view.services.endpoints;
    let count = keys.len() + usize::from(*has_more);
    let rows = html! {
        @for entry in keys {
            @if let Some((name, id)) = entry.key.strip_prefix(SERVICES).and_then(|rest| rest.split_once('/')) {
                (row(&entry.key, &short(name), &[&short(id), &short(&shown(&entry.value))]))
            }
        }
    };
    replica(view, "Service instances", "No service is registered.", &["Service", "Instance", "Address"], count, rows)
}

/// A table of this node's copy of replicated data.
fn replica(view: &View, caption: &str, empty: &str, columns: &[&str], count: usize, rows: Html) -> Html {
    html! { (staleness(view)) (table(caption, empty, columns, count, rows)) }
}

/// Renders a warning if this node's copy of replicated data may be stale. The outer element is rendered even without a
/// warning. Otherwise the page's script would replace the elements that follow it, and lose any text that the user has
/// typed there.
pub(super) fn staleness(view: &View) -> Html {
    html! {
        div {
            @if !has_working_leader(view) {
                p class="verdict bad" data-stale {
                    strong { (icon("▲")) " Possibly stale:" } " " (view.here.node)
                    " reaches no leader with a majority, and shows its last copy."
                    @if view.links.values().flatten().any(|link| link.cut) {
                        " " a href="/boards#faults" { "Heal the partition" } "."
                    }
                }
            }
        }
    }
}

/// Whether this node is, or is connected to, a leader that has a majority.
fn has_working_leader(view: &View) -> bool {
    let Some(log) = &view.here.log else { return true };
    let Some(leader) = log.leader else { return false };
    let me = view.here.node;
    let has_majority = view.status(leader).and_then(|status| status.log.as_ref()).map(|log| log.eligible);
    if log.learner {
        // A learner exchanges no heartbeats, so rely on the page's own poll of the leader.
        let is_cut = view.links.get(&leader).into_iter().flatten().any(|link| link.to == me && link.cut);
        return has_majority == Some(true) && !is_cut;
    }
    (leader == me || log.hears.contains(&leader)) && has_majority.unwrap_or(log.eligible)
}

fn seconds(ms: u64) -> String {
    format!("{:.1} s", ms as f64 / 1000.0)
}

/// The label of a lock's sharing mode.
fn mode(lock: &LockRow) -> String {
    match (lock.shared, lock.holders, lock.together, lock.item) {
        (Some(_), ..) => "shared".to_owned(),
        (_, Some(count), ..) => format!("up to {count}"),
        (.., Some(count), _) => format!("{count} together"),
        (.., Some(id)) => format!("item {id}"),
        _ => "exclusive".to_owned(),
    }
}

fn held_for(lock: &LockRow) -> String {
    lock.held_for_ms.map_or_else(|| "long".to_owned(), seconds)
}

fn waiting(lock: &LockRow) -> String {
    if lock.queue.is_empty() { "none".to_owned() } else { short(&lock.queue.join(", ")) }
}

/// Renders a table row. The page's script uses `key` to match the row with its previous version when the table changes.
pub(super) fn row(key: &dyn Display, name: &dyn Display, cells: &[&dyn Display]) -> Html {
    html! {
        tr data-key=(key) {
            th scope="row" { bdi { (name) } }
            @for cell in cells { td { bdi { (cell) } } }
        }
    }
}

/// A table of `rows`, or the text `empty`. `count` includes the rows that were left out.
pub(super) fn table(caption: &str, empty: &str, columns: &[&str], count: usize, rows: Html) -> Html {
    html! {
        @if count == 0 {
            p class="empty" { (empty) }
        } @else {
            div class="scroll" role="region" aria-label=(caption) tabindex="0" {
                table {
                    caption class="sr" { (caption) }
                    thead { tr { @for column in columns { th scope="col" { (column) } } } }
                    tbody { (rows) }
                }
            }
            @if count > ROWS_SHOWN { p class="note" { "Showing the first " (ROWS_SHOWN) "." } }
        }
    }
}
