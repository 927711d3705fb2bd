//! `board eventual`: the eventually consistent board, where each node responds without waiting for a quorum.

use serde::Serialize;
use serde_json::json;
use synod::api::{BoardStatus, EntryRow, ListOptions};
use synod::rpc::client::CallError;

use crate::cluster::Member;
use crate::cluster::diagnosis::{is_closed, state_of};
use crate::repl::command::services::on;
use crate::repl::command::{
    Answered, Arguments, Command, Ended, Failed, Lab, Port, Status, UsageError, one_line, word_of,
};

/// Parses the arguments after `board eventual`.
pub(super) fn parse(words: &mut Arguments<'_>) -> Result<Command, UsageError> {
    Ok(match words.keyword(&["post", "modify", "delete", "show", "status"])? {
        "post" => {
            let (text, port) = words.rest_and_node("text", Arguments::bare_text)?;
            let text = text.into_text();
            let spelling = format!("board eventual post {}{}", word_of(&text), on(port));
            Command::new(spelling, (text, port), |lab, (text, port)| {
                change(lab, *port, "board.eventual.post", "posted", &(text,))
            })
        }
        "modify" => {
            let id = words.text("entry ID")?;
            let (text, port) = words.rest_and_node("text", Arguments::bare_text)?;
            let text = text.into_text();
            let spelling = format!("board eventual modify {} {}{}", word_of(&id), word_of(&text), on(port));
            Command::new(spelling, (id, text, port), |lab, (id, text, port)| {
                change(lab, *port, "board.eventual.modify", "modified", &(id, text))
            })
        }
        "delete" => {
            let (id, port) = (words.text("entry ID")?, words.on_node()?);
            let spelling = format!("board eventual delete {}{}", word_of(&id), on(port));
            Command::new(spelling, (id, port), |lab, (id, port)| {
                change(lab, *port, "board.eventual.delete", "deleted", &(id,))
            })
        }
        "show" => {
            let port = words.on_node()?;
            Command::new(format!("board eventual show{}", on(port)), port, show)
        }
        _ => Command::new("board eventual status", (), status),
    })
}

fn change<P: Serialize>(lab: &mut Lab, on: Option<Port>, method: &str, what: &str, params: &P) -> Ended {
    let Answered { node, answer: entry } = lab.ask_one::<_, EntryRow>(on, method, params)?;
    lab.console.put_all(json!({ "node": node.number(), "entry": entry }));
    let stamp = format!("{}.{}", entry.clock, entry.server);
    lab.console.say_good(format!("Entry {} was {what} at {node} (timestamp {stamp}).", entry.id));
    Ok(Status::Done)
}

fn show(lab: &mut Lab, &on: &Option<Port>) -> Ended {
    let node = match on {
        Some(on) => on,
        None => lab.ask_one::<_, BoardStatus>(None, "board.eventual.status", &())?.node,
    };
    let entries = entries(lab.member(node)?).map_err(|error| Failed::of(node, &error))?;
    lab.console.put_all(json!({ "node": node.number(), "entries": entries }));
    let rows = entries.iter().map(|entry| {
        let changed = format!("{}.{}", entry.clock, entry.server);
        [entry.id.to_string(), changed, entry.author.to_string(), one_line(entry.text.as_deref().unwrap_or(""))]
    });
    let none = format!("The eventual board of {node} is empty.");
    lab.console.table(["entry", "timestamp", "author", "text"], &[], rows, &none);
    Ok(Status::Done)
}

/// The number of entries to read per call.
const PAGE_ENTRIES: u32 = 1000;

/// All entries of a node's eventual board.
pub(super) fn entries(member: &Member) -> Result<Vec<EntryRow>, CallError> {
    let mut entries = Vec::<EntryRow>::new();
    loop {
        let after = entries.last().map(|entry| entry.id.to_string());
        let options = ListOptions { after, limit: Some(PAGE_ENTRIES), newest: None };
        let page: Vec<EntryRow> = member.quick.call("board.eventual.list", &(options,))?;
        if page.is_empty() {
            return Ok(entries);
        }
        entries.extend(page);
    }
}

fn status(lab: &mut Lab, (): &()) -> Ended {
    let statuses = lab.ask_all(|member| member.quick.call::<_, BoardStatus>("board.eventual.status", &()));
    let (mut nodes, mut rows) = (Vec::new(), Vec::new());
    for (port, status) in statuses {
        let status = match status {
            Ok(status) => status,
            Err(error) => {
                nodes.push(json!({ "node": port.number(), "up": is_closed(&error) }));
                let [clock, covers, digest, pending] = [const { String::new() }; 4];
                rows.push([port.to_string(), state_of(&error).to_owned(), clock, covers, digest, pending]);
                continue;
            }
        };
        nodes.push(json!({ "node": port.number(), "up": true, "board": status }));
        let covers: Vec<String> = status.versions.iter().map(|(node, clock)| format!("{node}:{clock}")).collect();
        let pending = if status.astray { "needs resync".to_owned() } else { status.pending.to_string() };
        let (posts, clock) = (status.posts.to_string(), status.clock.to_string());
        rows.push([port.to_string(), posts, clock, covers.join(" "), status.digest, pending]);
    }
    lab.console.put("nodes", json!(nodes));
    let header = ["node", "entries", "clock", "version vector", "digest", "pending"];
    lab.console.table(header, &[1, 2, 5], rows, "");
    Ok(Status::Done)
}
