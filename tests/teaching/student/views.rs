//! Compares the page's views of the present with the student's notes and the nodes' state.

use std::collections::BTreeSet;

use super::lab::{Epoch, learned_by, posts_of};
use super::notes::Notes;
use crate::support::http::get;

/// The first false claim of a node's page. A page shows the other nodes with a short delay, so callers poll.
pub(super) fn check(page: u16, notes: &Notes, leader: Option<Epoch>) -> Result<(), String> {
    let panel = |name: &str| get(page, &format!("/panel/{name}"), &[]).body;
    let sides = BTreeSet::from_iter(notes.up().into_iter().map(|node| notes.side(node))).len();
    for view in ["stage", "stage-bully", "stage-board", "stage-eventual", "stage-log", "stage-quorum", "stage-mutex"] {
        let html = panel(view);
        let require = |holds: bool, what: &str| if holds { Ok(()) } else { Err(format!("{view} on {page}: {what}")) };
        let claim = if sides > 1 { format!("partitioned into {sides} sides") } else { "partitioned into".to_owned() };
        require(html.contains(&claim) == (sides > 1), "wrong sides")?;
        let cards = Vec::from_iter(html.split("<li class=\"node ").skip(1));
        require(cards.len() == notes.nodes.len(), "a node is missing")?;
        for (card, &node) in cards.iter().zip(&notes.nodes) {
            let is_down = notes.down.contains(&node);
            require(card.split('>').next().unwrap().contains("is-down") == is_down, "wrong nodes are down")?;
            if is_down {
                continue;
            }
            let leads = leader.is_some_and(|(_, leader)| leader == node);
            let is_leaderless = matches!(view, "stage-eventual" | "stage-quorum");
            require(is_leaderless || card.contains("★ leader") == leads, "wrong leader")?;
            let shown = match view {
                "stage" => learned_by(node),
                "stage-board" => posts_of(node, "strong").pop(),
                "stage-eventual" => posts_of(node, "eventual").pop(),
                _ => None,
            };
            require(shown.is_none_or(|text| card.contains(&text)), "a value or post is missing")?;
            require(!notes.refused.iter().any(|text| card.contains(text)), "a refused value or post is shown")?;
        }
    }
    Ok(())
}

/// Checks that a view shows the object that was last used through a node, and replays that call.
pub(super) fn check_object(page: u16, view: &str, node: u16, name: &str) -> Result<(), String> {
    let [now, run] =
        [format!("/panel/stage-{view}"), format!("/run?show={view}")].map(|path| get(page, &path, &[]).body);
    let texts = [node.to_string(), name.to_owned(), format!("in-{name}")].map(|text| format!(">{text}<"));
    let is_on_card = now.split("<li class=\"node ").any(|card| texts.iter().all(|text| card.contains(text)));
    let is_named = [now, run].iter().all(|html| html.contains(&format!("'{name}'")));
    if is_on_card && is_named { Ok(()) } else { Err(format!("the view {view} on {page} does not show '{name}'")) }
}
