//! The panels of locks, elections, sessions, queues, services, files, keys and their changes.

use std::fmt::Display;

use super::super::html::Html;
use super::super::view::{ROWS, SERVICES, View};
use super::short;
use crate::api::LockRow;
use crate::protocol::values::shown;

const ROWS_SHOWN: usize = ROWS as usize;

pub(super) fn locks(view: &View) -> Html {
    let locks = &view.services.locks;
    let columns = ["Lock", "For", "Owner", "Token", "Held for", "Time left", "Waiting"];
    table("Locks that are held", "No lock is held.", &columns, locks.len(), |html| {
        let mut last = "";
        for lock in locks.iter().take(ROWS_SHOWN) {
            // A lock may have several holders, or none yet.
            let key = if lock.name == last { format!("{last} {}", lock.token) } else { lock.name.clone() };
            last = &lock.name;
            let left = lock.session.map_or_else(|| seconds(lock.expires_in_ms), |id| format!("as session {id}"));
            row(
                html,
                &key,
                &lock.name,
                &[&share(lock), &lock.owner, &lock.token, &held_for(lock), &left, &waiting(lock)],
            );
        }
    })
}

pub(super) fn sessions(view: &View) -> Html {
    let (sessions, has_more) = &view.services.sessions;
    let columns = ["Session", "Name", "Time to live", "Keys", "Locks"];
    let count = sessions.len() + usize::from(*has_more);
    table("Sessions that are open", "No session is open.", &columns, count, |html| {
        for session in sessions.iter().take(ROWS_SHOWN) {
            let (name, ttl) =
                (session.name.as_deref().unwrap_or_default(), format!("{} s", session.ttl_ms as f64 / 1000.0));
            row(html, &session.id, &session.id, &[&name, &ttl, &session.keys, &session.locks]);
        }
    })
}

pub(super) fn files(view: &View) -> Html {
    let files = &view.services.files;
    let columns = ["File", "Lines", "Bytes", "Last change"];
    table("Text files", "There are no files.", &columns, files.len(), |html| {
        for file in files.iter().take(ROWS_SHOWN) {
            let changed = format!("{}.{}", file.epoch, file.counter);
            row(html, &file.name, &file.name, &[&file.lines, &file.bytes, &changed]);
        }
    })
}

pub(super) fn keys(view: &View) -> Html {
    let keys = &view.services.keys;
    let count = keys.len() + usize::from(view.services.more_keys);
    table("Keys and their values", "There are no keys.", &["Key", "Value", "Version"], count, |html| {
        for entry in keys.iter().take(ROWS_SHOWN) {
            row(html, &entry.key, &short(&entry.key), &[&short(&shown(&entry.value)), &entry.version]);
        }
    })
}

pub(super) fn changes(view: &View) -> Html {
    let changes = &view.services.changes;
    let (columns, none) = (["Revision", "Key", "Value", "Version"], "No key has changed lately.");
    table("The last changes of keys", none, &columns, changes.len(), |html| {
        for (at, change) in changes.iter().rev().take(ROWS_SHOWN).enumerate() {
            let value = change.value.as_ref().map_or_else(|| "(deleted)".to_owned(), |value| short(&shown(value)));
            // A transaction may change one key twice.
            let place = changes.iter().rev().take(at).filter(|later| later.counter == change.counter).count();
            let key = format!("{} {place}", change.counter);
            row(html, &key, &change.counter, &[&short(&change.key), &value, &change.version]);
        }
    })
}

/// An election is the lock of the same name, so every lock with one holder is listed.
pub(super) fn elections(view: &View) -> Html {
    let is_exclusive =
        |lock: &&LockRow| lock.shared.is_none() && lock.holders.or(lock.together).or(lock.item).is_none();
    let locks: Vec<_> = view.services.locks.iter().filter(is_exclusive).collect();
    let columns = ["Election", "Leader", "Token", "Has led for", "Next candidates"];
    table("Elections and their leaders", "No candidate leads.", &columns, locks.len(), |html| {
        for lock in locks.iter().take(ROWS_SHOWN) {
            row(html, &lock.name, &lock.name, &[&lock.owner, &lock.token, &held_for(lock), &waiting(lock)]);
        }
    })
}

pub(super) fn queues(view: &View) -> Html {
    let (queues, has_more) = &view.services.queues;
    let count = queues.len() + usize::from(*has_more);
    table("Queues that have items", "No queue has an item.", &["Queue", "Items"], count, |html| {
        queues.iter().for_each(|queue| row(html, &queue.name, &queue.name, &[&queue.items]));
    })
}

pub(super) fn services(view: &View) -> Html {
    let (keys, has_more) = &view.services.endpoints;
    let count = keys.len() + usize::from(*has_more);
    table("Instances of services", "No service is registered.", &["Service", "Instance", "Address"], count, |html| {
        for entry in keys {
            let Some((name, id)) = entry.key.strip_prefix(SERVICES).and_then(|rest| rest.split_once('/')) else {
                continue;
            };
            row(html, &entry.key, &short(name), &[&short(id), &short(&shown(&entry.value))]);
        }
    })
}

fn seconds(ms: u64) -> String {
    format!("{:.1} s", ms as f64 / 1000.0)
}

/// Who may hold a lock at the same time.
fn share(lock: &LockRow) -> String {
    match (lock.shared, lock.holders, lock.together, lock.item) {
        (Some(_), ..) => "readers".to_owned(),
        (_, Some(count), ..) => format!("up to {count}"),
        (.., Some(count), _) => format!("{count} together"),
        (.., Some(id)) => format!("item {id}"),
        _ => "one".to_owned(),
    }
}

fn held_for(lock: &LockRow) -> String {
    lock.held_for_ms.map_or_else(|| "long".to_owned(), seconds)
}

fn waiting(lock: &LockRow) -> String {
    if lock.queue.is_empty() { "none".to_owned() } else { short(&lock.queue.join(", ")) }
}

/// A row of a table. The script recognises it by `key` when the table changes.
pub(super) fn row(html: &mut Html, key: &dyn Display, name: &dyn Display, cells: &[&dyn Display]) {
    html.fill("<tr data-key=\"{}\"><th scope=\"row\"><bdi>{}</bdi></th>", &[key, name]);
    cells.iter().for_each(|cell| _ = html.fill("<td><bdi>{}</bdi></td>", &[cell]));
    html.raw("</tr>");
}

pub(super) fn table(
    caption: &'static str,
    empty: &'static str,
    columns: &[&'static str],
    count: usize,
    rows: impl FnOnce(&mut Html),
) -> Html {
    let mut html = Html::new();
    if count == 0 {
        html.fill("<p class=\"empty\">{}</p>", &[&empty]);
        return html;
    }
    html.fill(
        "<div class=\"scroll\" role=\"region\" aria-label=\"{}\" tabindex=\"0\"><table><caption class=\"sr\">{}</caption>\
         <thead><tr>",
        &[&caption, &caption],
    );
    columns.iter().for_each(|column| _ = html.fill("<th scope=\"col\">{}</th>", &[column]));
    html.raw("</tr></thead><tbody>");
    rows(&mut html);
    html.raw("</tbody></table></div>");
    if count > ROWS_SHOWN {
        html.fill("<p class=\"note\">The first {}.</p>", &[&ROWS_SHOWN]);
    }
    html
}
