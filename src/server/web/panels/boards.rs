//! The panels of the two boards: their posts with author, ID, order and replication, and the forms to post, modify and
//! delete.

use std::collections::BTreeMap;

use maud::{Html, html};

use super::super::html::{icon, post_form};
use super::super::view::{Eventual, ROWS, Replication, View};

/// A post of either board.
struct Post<'a> {
    id: String,
    text: &'a str,
    author: u32,
    order: String,
    replication: Replication,
}

/// The replicated board, in the leader's order.
pub(super) fn replicated(view: &View, token: &str) -> Html {
    let posts = view.services.posts.iter().map(|row| Post {
        id: row.id.to_string(),
        text: &row.text,
        author: row.author,
        order: format!("revision {}", row.counter),
        replication: view.committed_replication(row),
    });
    html! {
        (super::tables::staleness(view))
        (new_post_form("strong", "/board", token))
        (list("strong", "/board", &Vec::from_iter(posts), token))
    }
}

/// This node's copy of the eventual board.
pub(super) fn eventual(view: &View, token: &str) -> Html {
    let Some(eventual) = &view.eventual else { return Html::default() };
    let posts = eventual.entries.iter().map(|row| Post {
        id: row.id.clone(),
        text: &row.text,
        author: row.author,
        order: format!("timestamp {}.{}", row.clock, row.server),
        replication: view.eventual_replication(row),
    });
    html! {
        (new_post_form("eventual", "/eventual", token))
        (convergence(eventual))
        (list("eventual", "/eventual", &Vec::from_iter(posts), token))
    }
}

/// Shows which nodes have the same content.
fn convergence(eventual: &Eventual) -> Html {
    let mut groups: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for (node, status) in &eventual.nodes {
        groups.entry(&status.digest).or_default().push(node.to_string());
    }
    let groups: Vec<String> = groups.values().map(|nodes| nodes.join(" ")).collect();
    html! {
        @if groups.len() < 2 {
            p class="agreement same" { (icon("●")) " All " (eventual.nodes.len()) " reachable nodes agree." }
        } @else {
            p class="agreement differ" { (icon("◐")) " Boards differ: " (groups.join(" | ")) "." }
        }
    }
}

fn new_post_form(board: &str, path: &str, token: &str) -> Html {
    let fields = html! {
        label for={ (board) "-entry" } { "New post" }
        input id={ (board) "-entry" } name="entry" required autocomplete="off" maxlength="60000";
        button { "Post" }
    };
    post_form("entry", path, token, fields)
}

fn list(board: &str, path: &str, posts: &[Post<'_>], token: &str) -> Html {
    html! {
        @if posts.is_empty() {
            p class="empty" { "No posts yet." }
        } @else {
            @if posts.len() == (ROWS as usize) { p class="note" { "The latest " (ROWS) " posts." } }
            ol class="posts" { @for post in posts { (item(board, path, post, token)) } }
        }
    }
}

fn item(board: &str, path: &str, post: &Post<'_>, token: &str) -> Html {
    let Post { id, text, author, order, replication } = post;
    let key = format!("{board}-{id}");
    let (replication, symbol) = match replication {
        Replication::Local => ("local", "○"),
        Replication::Sent => ("sent", "◐"),
        Replication::Everywhere => ("everywhere", "●"),
    };
    let fields = html! {
        label class="sr" for=(key) { "Text of post " (id) }
        // Start with an extra newline. Browsers drop the first newline in a `textarea`, which would otherwise alter a
        // post that begins with one.
        textarea id=(key) name="entry" rows="2" { "\n" (text) }
        div class="buttons" {
            button name="delete" value="0" { "Save" }
            button class="danger" name="delete" value="1" { "Delete" }
        }
    };
    html! {
        li class="post" data-key=(key) data-id=(id) {
            p class="text" { bdi { (text) } }
            p class="meta" {
                span { "ID " (id) } " " span { "by " (author) } " " span { (order) } " "
                span class={ "reach " (replication) } { (icon(symbol)) " " (replication) }
            }
            details class="edit" {
                summary { "Edit" span class="sr" { " post " (id) } }
                (post_form("change", &format!("{path}/{id}/"), token, fields))
            }
        }
    }
}
