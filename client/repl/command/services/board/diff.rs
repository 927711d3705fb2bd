//! `board diff`: compares both boards across the nodes. Reads are local, so it also works during a partition.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::json;
use synod::api::{Consistency, EntryRow, PostRow, ReadOptions, all_rows};
use synod::rpc::client::CallError;

use super::eventual::entries;
use crate::cluster::Member;
use crate::console::Console;
use crate::repl::command::{Ended, Lab, Notation, Port, Status};

/// The texts on one node's board, by post or entry ID.
type Shown<K> = BTreeMap<K, String>;

pub(super) fn diff(lab: &mut Lab, (): &()) -> Ended {
    let answers = lab.ask_all(|member| Ok::<_, CallError>((posts(member)?, entries(member)?)));
    let mut nodes = Vec::new();
    let mut replicated: Vec<(Port, Shown<u64>)> = Vec::new();
    let mut eventual: Vec<(Port, Shown<_>)> = Vec::new();
    for (port, answer) in answers {
        let Ok((posts, rows)) = answer else {
            nodes.push(json!({ "node": port.number(), "up": false }));
            lab.console.say_bad(format!("Node {port} is not responding."));
            continue;
        };
        nodes.push(json!({ "node": port.number(), "up": true, "strong": posts, "eventual": rows }));
        replicated.push((port, posts.into_iter().map(|PostRow { id, text, .. }| (id, text)).collect()));
        let text = |EntryRow { id, text, .. }: EntryRow| (id, text.unwrap_or_default());
        eventual.push((port, rows.into_iter().map(text).collect()));
    }
    lab.console.put("nodes", json!(nodes));
    let replicated_differences =
        compare(&mut lab.console, "replicated", "some nodes have not applied the whole log yet", &replicated);
    let differing = compare(&mut lab.console, "eventual", "the nodes have not converged yet", &eventual);
    lab.console.put_all(json!({ "strong_differs": replicated_differences, "eventual_differs": differing }));
    Ok(Status::Done)
}

/// Prints each node's text for the posts that differ between nodes, and returns the number of those posts.
fn compare<K: Ord + Clone + ToString>(
    console: &mut Console,
    which: &str,
    why: &str,
    nodes: &[(Port, Shown<K>)],
) -> usize {
    let all: BTreeSet<&K> = nodes.iter().flat_map(|(_, shown)| shown.keys()).collect();
    let is_matching = |id: &&&K| {
        let mut texts = nodes.iter().map(|(_, shown)| shown.get(*id));
        let first = texts.next();
        texts.all(|text| Some(text) == first)
    };
    let (matching, differing): (Vec<&K>, Vec<&K>) = all.into_iter().partition(|id| is_matching(&id));
    if differing.is_empty() {
        console.say_good(format!("The {which} board: all nodes show the same {} posts.", matching.len()));
        return 0;
    }
    let (same, different) = (matching.len(), differing.len());
    console.say_bad(format!("The {which} board: {same} posts match on all nodes, {different} differ; {why}."));
    let header = ["post", "node", "text"];
    let rows: Vec<[String; 3]> = differing
        .iter()
        .flat_map(|id| {
            let notation =
                Notation::of_strings(nodes.iter().filter_map(|(_, shown)| shown.get(*id)).map(String::as_str));
            nodes.iter().map(move |(port, shown)| {
                // A dash stands for a missing post.
                let cell = |text: &String| if text == "-" { Notation::Exact } else { notation }.string_cell(text);
                let text = shown.get(*id).map_or_else(|| "-".to_owned(), cell);
                [id.to_string(), port.to_string(), text]
            })
        })
        .collect();
    console.table(header, &[], rows, "");
    different
}

/// The posts of the replicated board that a node has applied.
fn posts(member: &Member) -> Result<Vec<PostRow>, CallError> {
    all_rows(|start| {
        let options = ReadOptions { read: Some(Consistency::Local), ..ReadOptions::default() };
        member.quick.call::<_, Vec<PostRow>>("board.strong.list", &(start.options(options),))
    })
}
