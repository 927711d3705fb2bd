//! The stage: the nodes in a row, a step-by-step replay of the last operation, and the lab's controls.
//!
//! An operation runs on the real nodes at full speed, and the stage replays its trace. That is why it can step back,
//! and why the quiz can check predictions. The server renders every [`frame`] of the [`run`]; the script only selects
//! the visible one. The position after the last step shows the current state, as a live panel.

pub(super) mod frame;
mod moment;
mod own;
pub(super) mod run;
pub(super) mod topic;
pub(super) mod tracer;

use maud::{Html, html};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use synod_lab::topics;

use self::run::Run;
use self::tracer::Topic;
use super::html::post_form;
use super::page::Context;
use super::panels::{self, Panel};
use super::site::{Site, TOUR};
use super::view::View;
use crate::control::race::Case;

const PURPOSE: &str = "Paxos makes these servers agree on one value, even if some crash and messages get lost.";

/// The replayed operation and the step of it that a user has selected.
pub(super) struct Selection<'a> {
    pub(super) run: &'a Run,
    pub(super) topic: Topic,
    /// The index of a step; `None` for the live state.
    pub(super) step: Option<usize>,
}

impl Selection<'_> {
    /// The x-ray at the selected step; empty for the live state.
    pub(super) fn moment(&self) -> Html {
        self.step.map(|at| moment::draw(self.run, at)).unwrap_or_default()
    }
}

/// The stage, and the diagram and the x-ray under it.
pub(super) fn draw(selection: &Selection<'_>, view: &View, context: &Context<'_>) -> Html {
    let step = selection.step.filter(|&step| step < selection.run.frames.len());
    let shown = selection.topic.view();
    let class = if selection.topic == Topic::Paxos {
        "leaderless"
    } else if view.is_lab() {
        "topic"
    } else {
        ""
    };
    let operations = [
        (Topic::Paxos, "/stage", "Last proposal"),
        (Topic::Replication, "/stage?show=replication", "Last election or write"),
    ];
    html! {
        section id="stage" class=(class) aria-labelledby="stage-title" {
            h2 id="stage-title" class="sr" { "Stage" }
            @if view.is_lab() {
                nav aria-label="Topics" {
                    a href="/stage" aria-current=(shown.is_none()) { "Paxos" }
                    @for it in topics::Topic::ALL { a href=(topic::path(it)) aria-current=(shown == Some(it)) { (it.title()) } }
                }
                (shown.map_or_else(|| race_form(view, context.token), |it| topic::scenario_form(it, context.token)))
            }
            div class="banner" {
                p id="said" class="said" role="status" aria-live="polite" {}
                @if context.site == Site::Lab && shown.is_none() {
                    aside id="welcome" aria-label="Guided tour" hidden {
                        p { b { "New to Paxos? " } "It makes these servers agree on one value, despite crashes." }
                        a class="button" href=(TOUR) { "Take the five-minute tour" }
                        button class="plain" { "Not now" }
                    }
                }
                p id="ending" { @if step.is_none_or(|step| step + 1 == selection.run.frames.len()) { (selection.run.ending) } }
                p class="purpose" { (shown.map_or(PURPOSE, topics::Topic::purpose)) }
            }
            div id="past" { @if let Some(step) = step { (selection.run.frames[step]) } }
            (panels::container(selection.topic.fields().filter(|_| view.is_lab()).map_or(Panel::Stage, Panel::View), view, context.token))
            @if view.is_lab() { (panels::container(Panel::Controls, view, context.token)) }
            (Html::from_already_escaped_const(include_str!("stage/player.html")))
            (step_links(selection, step, context))
        }
        div class="below" {
            section id="diagram" aria-labelledby="diagram-title" {
                div class="heading" {
                    h2 id="diagram-title" { "Space-time diagram" }
                    @if shown.is_none() {
                        nav aria-label="Kind of operation" {
                            @for (topic, path, title) in operations {
                                a href=(path) aria-current=(topic == selection.topic) { (title) }
                            }
                        }
                    }
                }
                (selection.run.draw(step))
            }
            div class="side" {
                @if shown.is_none() { (panels::section(Panel::Xray, view, context, Some(selection))) }
                (panels::section(Panel::Links, view, context, None))
                @if shown.is_none() {
                    section id="acceptors" {
                        details class="controls-panel" open[context.pinned.is_some() || !view.is_lab()] {
                            summary { "Other Paxos instances" }
                            (panels::container(Panel::Acceptors, view, context.token))
                        }
                    }
                }
            }
        }
    }
}

fn race_form(view: &View, token: &str) -> Html {
    let fields = html! {
        @for (at, (name, value)) in [("A", "red"), ("B", "blue")].into_iter().enumerate() {
            span class="proposer" {
                b { (name) }
                select name={ "p" (at + 1) } aria-label={ "Proposer " (name) } {
                    @for (index, node) in view.acceptor_ids().iter().enumerate() {
                        option selected[index == at] { (node) }
                    }
                }
                " proposes "
                input name={ "v" (at + 1) } value=(value) aria-label={ "Value of " (name) } required
                    maxlength="200" autocomplete="off";
            }
        }
        span class="cases" {
            @for case in Case::ALL {
                @let (label, description) = match case {
                    Case::Single => ("Single proposer", "A proposes alone"),
                    Case::AWins => ("A wins", "A finishes before B starts"),
                    Case::BWins => ("B wins", "B overtakes, with A's value"),
                    Case::BBWins => ("BB wins", "B overtakes, with B's value"),
                    Case::Livelock(_) => ("Livelock", "Each keeps overtaking"),
                };
                span class="case" {
                    button name="case" value=(case.name()) aria-describedby={ "about-" (case.name()) }
                        title=[(case != Case::Single).then_some("Resets the instance 'default'")] { (label) }
                    small id={ "about-" (case.name()) } { (description) }
                }
            }
        }
    };
    post_form("races", "/race", token, fields)
}

/// The buttons under each node, and those for the whole lab.
pub(super) fn controls(view: &View, token: &str) -> Html {
    let cluster = view.xray_input();
    let here = view.here.node;
    let other = view.here.members.iter().find(|member| member.node != here && view.status(member.node).is_some());
    let node_fields = |node: u32| {
        let button = |action: &str, label: &str| {
            html! { button class="plain" name="do" value=(action) aria-label={ (label) " " (node) } { (label) } }
        };
        let is_isolated = cluster.cut.iter().any(|&(from, to)| from == node || to == node)
            && cluster.up.keys().all(|&to| to == node || !cluster.is_linked(node, to));
        html! {
            input type="hidden" name="node" value=(node);
            b { (node) }
            @if !cluster.up.contains_key(&node) {
                (button("start", "Start"))
            } @else if node != here.number() {
                (button("crash", "Crash"))
            } @else if let Some(other) = other {
                a href={ "//" (other.address) "/" }
                    title={ (node) " serves this page. Go to the page of " (other.node) ", and crash it there." }
                    { "Crash…" }
            }
            @if is_isolated { (button("rejoin", "Rejoin")) } @else { (button("isolate", "Cut off")) }
        }
    };
    let lab_fields = html! {
        button class="plain" name="do" value="restart" title="Clears Paxos; keeps keys, files, boards and locks"
            { "Restart" }
        button class="plain" name="do" value="heal" { "Heal" }
        small { "Drag down between nodes to partition, or from node to node to cut a link." }
    };
    html! {
        div class="controls" {
            div class="nodes" { @for node in cluster.nodes() { (post_form("", "/lab", token, node_fields(node))) } }
            (post_form("whole", "/lab", token, lab_fields))
        }
    }
}

/// Renders links that step through the replay, for browsers without scripts.
fn step_links(selection: &Selection<'_>, step: Option<usize>, context: &Context<'_>) -> Html {
    let count = selection.run.frames.len();
    let at = step.unwrap_or(count);
    let rest = match (selection.topic, context.pinned) {
        (Topic::View(topic), _) => format!("&show={}", topic.name()),
        (Topic::Replication, _) => "&show=replication".to_owned(),
        (Topic::Paxos, Some(name)) => format!("&instance={}", utf8_percent_encode(name.as_str(), NON_ALPHANUMERIC)),
        (Topic::Paxos, None) => String::new(),
    };
    let links = [(0, "First step"), (at.saturating_sub(1), "Step back"), (count.min(at + 1), "Step"), (count, "Now")];
    html! {
        noscript {
            nav class="player" aria-label="Steps" {
                @for (to, label) in links { a href={ "/stage?step=" (to + 1) (rest) } { (label) } }
            }
        }
    }
}
