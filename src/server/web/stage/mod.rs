//! The stage: the nodes in a row, the last operation played on them step by step, and the buttons of a lab.
//!
//! An operation runs on the real nodes at full speed, and the stage replays its trace. That is why it can step back, and
//! why a quiz knows the answers. The server draws every [`frame`] of the [`run`]; the script only chooses which one is
//! visible. The position after the last step is the present, which is a live panel.

pub(super) mod frame;
pub(super) mod run;

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};

use self::run::Run;
use super::html::Html;
use super::page::{About, panel, section};
use super::panels::{Panel, begin_form};
use super::trace::Topic;
use super::view::View;
use crate::control::race::Case;

/// What a user has asked the stage to show.
pub(super) struct Showing<'a> {
    pub(super) run: &'a Run,
    pub(super) topic: Topic,
    /// The index of a step; `None` for the present.
    pub(super) step: Option<usize>,
}

/// The stage, and the diagram and the x-ray under it.
pub(super) fn draw(html: &mut Html, showing: &Showing<'_>, view: &View, about: &About<'_>) {
    let step = showing.step.filter(|&step| step < showing.run.frames.len());
    html.raw("<section id=\"stage\" aria-labelledby=\"stage-title\"><h2 id=\"stage-title\" class=\"sr\">Stage</h2>");
    if view.is_lab() {
        races(html, view, about.token);
    }
    html.raw("<div id=\"past\">");
    step.iter().for_each(|&step| _ = html.push(&showing.run.frames[step]));
    html.raw("</div>");
    panel(html, Panel::Stage, view, about);
    if view.is_lab() {
        panel(html, Panel::Controls, view, about);
    }
    html.raw(include_str!("player.html"));
    links(html, showing, step, about);
    html.raw(
        "</section><div class=\"below\"><section id=\"diagram\" aria-labelledby=\"diagram-title\"><div class=\"heading\">\
         <h2 id=\"diagram-title\">Space-time diagram</h2><nav aria-label=\"Kind of operation\">",
    );
    for (topic, path, title) in [
        (Topic::Paxos, "/stage", "Last proposal"),
        (Topic::Replication, "/stage?show=replication", "Last election or write"),
    ] {
        html.fill("<a href=\"{}\" aria-current=\"{}\">{}</a>", &[&path, &(topic == showing.topic), &title]);
    }
    html.raw("</nav></div>").push(&showing.run.draw(step)).raw("</section>");
    section(html, Panel::Xray, view, about);
    html.raw("</div>");
}

/// The form that plays a race.
fn races(html: &mut Html, view: &View, token: &str) {
    begin_form(html, "races", "/race", token);
    for (at, (name, value)) in [("A", "red"), ("B", "blue")].into_iter().enumerate() {
        html.fill(
            "<span class=\"proposer\"><b>{}</b><select name=\"p{}\" aria-label=\"Proposer {}\">",
            &[&name, &(at + 1), &name],
        );
        for (place, node) in view.acceptor_ids().iter().enumerate() {
            html.raw(if place == at { "<option selected>" } else { "<option>" }).fill("{}</option>", &[node]);
        }
        html.fill(
            "</select> wants <input name=\"v{}\" value=\"{}\" aria-label=\"What {} wants\" required maxlength=\"200\" \
             autocomplete=\"off\"></span>",
            &[&(at + 1), &value, &name],
        );
    }
    html.raw("<span class=\"cases\">");
    for case in Case::ALL {
        let (label, hint) = match case {
            Case::Single => ("Single proposer", "A proposes alone, to the acceptors as they are now"),
            Case::AWins => ("A wins", "Restarts. A's value is chosen before B begins"),
            Case::BWins => ("B wins", "Restarts. A's value is not chosen yet, and B sees it"),
            Case::BBWins => ("BB wins", "Restarts. A's value is not chosen yet, and B does not see it"),
            Case::Livelock(_) => ("Livelock", "Restarts. A and B pre-empt each other again and again"),
        };
        html.fill("<button name=\"case\" value=\"{}\" title=\"{}\">{}</button>", &[&case.name(), &hint, &label]);
    }
    html.raw("</span></form>");
}

/// The buttons under each node, and those for the whole lab.
pub(super) fn controls(view: &View, token: &str) -> Html {
    let cluster = view.observed();
    let here = view.here.node;
    let other = view.here.members.iter().find(|member| member.node != here && view.status(member.node).is_some());
    let mut html = Html::new();
    html.raw("<div class=\"controls\"><div class=\"nodes\">");
    for node in cluster.nodes() {
        let button = |html: &mut Html, action: &str, label: &str| {
            html.fill(
                "<button class=\"plain\" name=\"do\" value=\"{}\" aria-label=\"{} {}\">{}</button>",
                &[&action, &label, &node, &label],
            );
        };
        begin_form(&mut html, "", "/lab", token);
        html.fill("<input type=\"hidden\" name=\"node\" value=\"{}\"><b>{}</b>", &[&node, &node]);
        if !cluster.up.contains_key(&node) {
            button(&mut html, "start", "Start");
        } else if node != here.number() {
            button(&mut html, "crash", "Crash");
        } else if let Some(other) = other {
            html.fill(
                "<a href=\"//{}/\" title=\"{} serves this page. Go to the page of {}, and crash it there.\">Crash…</a>",
                &[&other.address, &node, &other.node],
            );
        }
        match cluster.cut.iter().any(|&(from, to)| from == node || to == node) {
            true if cluster.up.keys().all(|&to| to == node || !cluster.is_linked(node, to)) => {
                button(&mut html, "rejoin", "Rejoin")
            }
            _ => button(&mut html, "isolate", "Cut off"),
        }
        html.raw("</form>");
    }
    html.raw("</div>");
    begin_form(&mut html, "whole", "/lab", token);
    html.raw(
        "<button class=\"plain\" name=\"do\" value=\"restart\" title=\"The acceptors forget; keys, files, boards and locks \
         stay\">Restart</button><button class=\"plain\" name=\"do\" value=\"heal\">Heal</button>\
         <small>To cut, drag a line down between two nodes, or one node onto another.</small></form></div>",
    );
    html
}

/// Without scripts, links take the place of the player.
fn links(html: &mut Html, showing: &Showing<'_>, step: Option<usize>, about: &About<'_>) {
    let count = showing.run.frames.len();
    let at = step.unwrap_or(count);
    let rest = match (showing.topic, about.pinned) {
        (Topic::Replication, _) => "&show=replication".to_owned(),
        (Topic::Paxos, Some(name)) => format!("&instance={}", utf8_percent_encode(name.as_str(), NON_ALPHANUMERIC)),
        (Topic::Paxos, None) => String::new(),
    };
    html.raw("<noscript><nav class=\"player\" aria-label=\"Steps\">");
    for (to, label) in
        [(0, "First step"), (at.saturating_sub(1), "Step back"), (count.min(at + 1), "Step"), (count, "Now")]
    {
        html.fill("<a href=\"/stage?step={}{}\">{}</a>", &[&(to + 1), &rest, &label]);
    }
    html.raw("</nav></noscript>");
}
