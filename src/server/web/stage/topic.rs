//! The stage's views of the topics other than Basic Paxos: their scenarios, and each node's card.

use std::collections::BTreeSet;

use maud::{Html, html};
use synod_lab::explain::list;
use synod_lab::topics::{Line, Moment, NodeState, Role, Setting, Topic};
use synod_lab::words::LEADER_RULE;

use super::super::drawing::{Card, Field, ballot};
use super::super::html::post_form;
use super::super::panels::short;
use super::super::view::View;
use crate::control::scenario::SCENARIOS;

pub(in crate::web) fn path(topic: Topic) -> String {
    format!("/stage?show={}", topic.name())
}

pub(super) fn scenario_form(topic: Topic, token: &str) -> Html {
    let buttons = html! {
        @for scenario in SCENARIOS.iter().filter(|scenario| scenario.topic == topic) {
            button name="scenario" value=(scenario.name) title={ "In the shell: scenario " (scenario.name) }
                { (scenario.title) }
        }
    };
    post_form("scenarios", "/race", token, buttons)
}

/// Puts a node's state on its card, and marks what has changed since `before`.
pub(super) fn fill(card: &mut Card<'_>, topic: Topic, now: &Moment, before: &Moment) {
    let node = card.cells.node;
    let end = now.states.values().map(|state| state.last_index).max().filter(|&end| topic == Topic::Log && end > 0);
    let fields = |state: &NodeState| {
        let mut fields = state.fields(topic);
        if let Some(end) = end {
            fields[0].1 = state.log_window(end);
        }
        fields
    };
    let (state, earlier) = (now.states.get(&node), before.states.get(&node).map(fields));
    card.is_acceptor = false;
    card.cells.leads = !matches!(topic, Topic::Eventual | Topic::Quorum) && state.is_some_and(NodeState::leads);
    // Repeat the node's name as a field, because a narrow screen lists the fields separately from the card's heading.
    card.fields = vec![Field { name: "node", content: Some(html! { (node) }), is_changed: false }];
    for (at, (name, lines)) in fields(&state.cloned().unwrap_or_default()).into_iter().enumerate() {
        // Each node shows the object that it has last seen used, and they may differ.
        let is_own = now.states.values().any(|state| state.names.contains_key(topic.name()));
        if is_own && matches!(name, "file" | "value" | "holder") {
            let content = state.map(|it| line("", &Line { text: it.object(topic).to_owned(), ..Line::default() }));
            card.fields.push(Field { name: "name", content, is_changed: false });
        }
        let is_changed = state.is_some() && earlier.as_ref().is_some_and(|earlier| earlier[at].1 != lines);
        let content = match state {
            Some(_) => (!lines.is_empty()).then(|| html! { @for it in &lines { (line(name, it)) } }),
            None => Some(html! { span class="none" { "?" } }),
        };
        card.fields.push(Field { name, content, is_changed });
    }
    if topic == Topic::Quorum && !(now.setting.write_set.is_empty() && now.setting.read_set.is_empty()) {
        let content = quorum_sets(node, &now.setting);
        card.fields.push(Field { name: "quorum", content, is_changed: false });
    }
}

fn line(field: &str, Line { key, text, status }: &Line) -> Html {
    html! {
        span class={ "line " @if !key.is_empty() { (field) " " (status) } } {
            @if !key.is_empty() { small { (key) } " " }
            @if matches!(field, "epoch" | "timestamp") { (ballot(text)) } @else { bdi title=(text) { (text) } }
            @if !status.is_empty() { " " i { (status) } }
        }
    }
}

fn quorum_sets(node: u32, setting: &Setting) -> Option<Html> {
    let (class, text) = match (setting.write_set.contains(&node), setting.read_set.contains(&node)) {
        (true, true) => ("purple", "overlap"),
        (true, false) => ("orange", "write set"),
        (false, true) => ("teal", "read set"),
        (false, false) => return None,
    };
    Some(html! { span class={ "value " (class) } { (text) } })
}

/// The notes on the scenario's setting that are shown under a caption.
pub(super) fn facts(setting: &Setting) -> Html {
    let sets = [("Cut off", &setting.cut_off), ("Write set", &setting.write_set), ("Read set", &setting.read_set)];
    html! { @for (name, nodes) in sets { @if !nodes.is_empty() { li { (name) ": " (list(nodes)) "." } } } }
}

/// The live state of the nodes.
pub(super) fn live_state(view: &View) -> Moment {
    let up = view.states.iter().filter(|(node, _)| view.up().contains(node));
    Moment {
        states: up.map(|(node, state)| (node.number(), state.clone().into_last_used())).collect(),
        ..Moment::default()
    }
}

/// The caption of the live state: whether the nodes agree, and a hint for the user.
pub(super) fn summary(topic: Topic, now: &Moment, view: &View, unable: &[u32]) -> (String, String) {
    let agrees = now.states.values().map(|state| state.fields(topic)).is_sorted_by(|one, next| one == next);
    // Only the textbook's coordinator needs no majority.
    let coordinators = now
        .states
        .iter()
        .filter(|(node, state)| state.role == Role::Coordinator && (state.textbook || !unable.contains(node)));
    let coordinators = coordinators.map(|(node, _)| *node);
    // The cards have only the last posts, and an earlier one may have been changed.
    let digests = BTreeSet::from_iter(view.eventual.iter().flat_map(|it| it.nodes.values()).map(|it| &it.digest));
    let logs_agree = now.states.values().is_sorted_by(|one, next| one.entries.last() == next.entries.last());
    let what = match (topic, &Vec::from_iter(coordinators)[..]) {
        (Topic::Bully, []) => "There is no coordinator.".to_owned(),
        (Topic::Bully, [node]) => format!("{node} is the coordinator."),
        (Topic::Bully, nodes) => format!("There are {} coordinators: {}.", nodes.len(), list(nodes)),
        (Topic::Board, _) if agrees && !logs_agree => "The last posts agree, but the logs differ.".to_owned(),
        _ if agrees && (topic != Topic::Eventual || digests.len() < 2) => "All running nodes agree.".to_owned(),
        _ => "The nodes differ.".to_owned(),
    };
    let objects = BTreeSet::from_iter(now.states.values().map(|state| format!("'{}'", short(state.object(topic)))));
    let what = if objects.len() > 1 { "The nodes have last seen different names.".to_owned() } else { what };
    let object = Vec::from_iter(objects).join(" or ");
    let hint = match topic {
        Topic::Bully if now.states.values().any(|state| state.textbook) => {
            "The textbook's election: the highest running ID wins. Crash the coordinator, and start it again."
                .to_owned()
        }
        Topic::Bully => format!("The default election. {LEADER_RULE}"),
        Topic::Board => "The last posts, in the leader's order. Cut off a node, and post on both sides.".to_owned(),
        Topic::Eventual => {
            "The last posts, by timestamp: clock.node. Cut off a node, and post on both sides.".to_owned()
        }
        Topic::Log => format!(
            "The last log indexes with their epochs, and the file {object}. In the shell: create f, then append f tea"
        ),
        Topic::Quorum => format!("The register {object}. In the shell: register write x 5"),
        Topic::Mutex => format!("The lock {object}. In the shell: lock printer"),
    };
    (what, hint)
}

/// The buttons that select the election, or start one.
pub(super) fn election_form(now: &Moment, token: &str) -> Html {
    let modes: BTreeSet<bool> = now.states.values().map(|state| state.textbook).collect();
    let buttons = html! {
        @for (is_textbook, mode, label) in [(true, "textbook", "Textbook election"), (false, "default", "Default election")] {
            button class="plain" name="do" value=(mode) aria-pressed=(modes.iter().eq([&is_textbook])) { (label) }
        }
        button class="plain" name="do" value="elect" { "Hold an election here" }
    };
    html! { li { (post_form("modes", "/lab", token, buttons)) } }
}

/// The forms that post at one node, and modify or delete its last post.
pub(super) fn board_forms(topic: Topic, node: u32, state: &NodeState, token: &str) -> Field {
    let path = format!("/{}", topic.name());
    let fields = |label: &str, buttons: Html| {
        html! {
            input type="hidden" name="on" value=(node);
            input name="entry" aria-label={ (label) " at " (node) } autocomplete="off" maxlength="200";
            (buttons)
        }
    };
    let change = html! {
        button class="plain" name="delete" value="0" { "Modify" }
        button class="plain" name="delete" value="1" { "Delete" }
    };
    let content = html! {
        (post_form("own", &path, token, fields("New post", html! { button aria-label={ "Post at " (node) } { "Post" } })))
        @if let Some(last) = state.posts(topic).last() {
            details data-key=(last.id) {
                summary { "Edit last" }
                (post_form("own", &format!("{path}/{}/", last.id), token, fields("New text", change)))
            }
        }
    };
    Field { name: "post here", content: Some(content), is_changed: false }
}
