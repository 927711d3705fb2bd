//! A frame: the row of nodes at one moment, the messages above them, and the sentence beside them.
//!
//! The present and every step of a run are drawn here, so they look alike, with or without scripts.

use std::collections::BTreeMap;

use super::super::html::Html;
use super::super::panels::short;
use super::super::trace::Topic;
use super::super::view::View;
use crate::lab::diagram::{Fate, Mark, Row, Shape};
use crate::lab::explain::list;
use crate::lab::steps::{Cells, LECTURE, Message, Question, Step};
use crate::protocol::types::NodeId;
use crate::protocol::values::shown;

/// The size of the drawing above the nodes, in its own units.
const WIDTH: f64 = 1000.0;
const HEIGHT: f64 = 140.0;
/// Between more nodes than this, the links that work are too many to be drawn.
const MAX_MESH: usize = 9;
/// The colours of values; the style sheet has a class for each.
const COLOURS: [&str; 6] = ["red", "blue", "green", "orange", "purple", "teal"];

/// The cluster as it is now.
pub(in crate::web) fn now(view: &View) -> Html {
    let cluster = view.observed();
    let xray = cluster.xray();
    let nodes: Vec<u32> = cluster.nodes().collect();
    let side_of = |node: u32| xray.sides.iter().position(|side| side.nodes.contains(&node));
    let mut html = Html::new();
    let headline = match (xray.sides.len(), xray.down.len()) {
        (sides @ 2.., _) => format!("The cluster is cut into {sides} sides"),
        (_, 0) if view.is_lab() && view.instances().is_empty() => "Choose a race to begin".to_owned(),
        (_, down) => format!("{} of {} nodes are up", nodes.len() - down, nodes.len()),
    };
    begin_scene(&mut html, "", "now", &headline);
    // A line between two sides stands for all links between them.
    for side in &xray.sides {
        let pairs = side.nodes.iter().flat_map(|&one| side.nodes.iter().map(move |&other| (one, other)));
        for (one, other) in pairs.filter(|(one, other)| one < other) {
            if !cluster.is_linked(one, other) {
                wire(&mut html, &nodes, (one, other), "severed");
            } else if nodes.len() <= MAX_MESH {
                wire(&mut html, &nodes, (one, other), "idle");
            }
        }
    }
    html.raw("</svg><ol class=\"nodes\">");
    let mut last_side = None;
    for node in nodes.iter().filter_map(|&node| NodeId::new(node)) {
        let side = side_of(node.number()).filter(|_| xray.sides.len() > 1);
        let class = if side.is_some() && last_side.is_some() && side != last_side { "beyond" } else { "" };
        last_side = side.or(last_side);
        let note = match side.map(|side| xray.sides[side].nodes.len()) {
            Some(1) => "cut off",
            Some(size) if size < view.majority() => "minority",
            _ => "",
        };
        let (cells, is_acceptor) = (cells_now(view, node), view.acceptor_ids().contains(&node));
        Card { cells: &cells, before: &cells, class, note, wants: None, is_acceptor }.draw(&mut html);
    }
    html.raw("</ol></div>");
    begin_caption(
        &mut html,
        &format!("Now · instance {}", view.current),
        &short(&xray.instance.what),
        &xray.instance.why,
    );
    html.raw("<ul class=\"facts\">");
    for side in &xray.sides {
        let Some(paxos) = side.findings.first().filter(|_| side.nodes.len() > 1) else { continue };
        html.fill("<li><strong>{}.</strong> {}</li>", &[&xray.heading(side), &paxos.text]);
    }
    html.raw("</ul></div></div>");
    html
}

fn cells_now(view: &View, node: NodeId) -> Cells {
    let status = view.status(node);
    let row = status.and_then(|status| view.row(status));
    Cells {
        node: node.number(),
        promised: row.and_then(|row| row.promised_ballot).map(|ballot| ballot.to_string()),
        accepted_ballot: row.and_then(|row| row.accepted_ballot).map(|ballot| ballot.to_string()),
        accepted_value: row.and_then(|row| row.accepted_value.as_ref()).map(shown),
        decided: row.and_then(|row| row.value.as_ref()).map(shown),
        down: status.is_none(),
        leads: status.and_then(|status| status.log.as_ref()?.leader) == Some(node),
    }
}

/// The cluster after one of the steps, and the question to ask before it. `row` is the same step in the diagram, and
/// `wanted` has the value that each proposer has been asked for by then.
pub(super) fn of_step(steps: &[Step], at: usize, row: &Row, wanted: &BTreeMap<u32, &str>, topic: Topic) -> Html {
    let (step, before) = (&steps[at], &steps[at.saturating_sub(1)]);
    let nodes: Vec<u32> = step.nodes.iter().map(|cells| cells.node).collect();
    let mut html = Html::new();
    let actor = match (&step.at[..], step.messages.is_empty()) {
        ([], _) | (_, false) => String::new(),
        ([node], true) => format!("{node} "),
        (nodes, true) => format!("Each of {} nodes ", nodes.len()),
    };
    let remark = match step.messages.first().map(|message| message.fate) {
        Some(Fate::Held) => " · held back",
        Some(Fate::Lost) => " · lost",
        _ if row.quorum.is_some() => " · majority",
        _ => "",
    };
    let class = match row.shape {
        Shape::Marks(Mark::Asked, _) => "turning-point request",
        _ if row.is_key || row.quorum.is_some() || step.question.is_some() => "turning-point",
        _ => "",
    };
    begin_scene(&mut html, class, &format!("{:?}", row.tone).to_lowercase(), &format!("{actor}{}{remark}", row.label));
    for message in &step.messages {
        let fate = match message.fate {
            Fate::Arrives => "arrives",
            Fate::Lost => "lost",
            Fate::Held | Fate::Open => "held",
        };
        wire(&mut html, &nodes, (message.from, message.to), fate);
    }
    html.raw("</svg><ol class=\"nodes\">");
    for (cells, before) in step.nodes.iter().zip(&before.nodes) {
        let acts = step.at.contains(&cells.node) || step.messages.iter().any(|message| message.from == cells.node);
        let wants = wanted.get(&cells.node).copied();
        let class = if acts { "acts" } else { "" };
        Card { cells, before, class, note: "", wants, is_acceptor: topic == Topic::Paxos }.draw(&mut html);
    }
    html.raw("</ol></div>");
    let lecture = step.lecture.last().and_then(|&number| LECTURE.get(usize::from(number).checked_sub(1)?));
    let title =
        format!("Step {} of {}{}", at + 1, steps.len(), lecture.map(|part| format!(" · {part}")).unwrap_or_default());
    begin_caption(&mut html, &title, &step.what, &step.why);
    html.raw("<ul class=\"facts\">");
    held(&mut html, &step.held);
    if let Some(chosen) = &step.chosen {
        let is_known = step.nodes.iter().any(|cells| cells.decided.is_some());
        value(html.raw("<li class=\"chosen\">"), chosen);
        html.raw(if is_known { " is chosen.</li>" } else { " is chosen, and no node knows it yet.</li>" });
    }
    html.raw("</ul></div>");
    step.question.iter().for_each(|one| question(&mut html, one));
    html.raw("</div>");
    html
}

fn begin_scene(html: &mut Html, class: &str, tone: &str, label: &str) {
    html.fill(
        "<div class=\"frame {}\"><div class=\"scene\" data-tone=\"{}\"><p class=\"message\"><bdi>{}</bdi></p>\
         <svg class=\"wires\" viewBox=\"0 0 {} {}\" aria-hidden=\"true\">",
        &[&class, &tone, &label, &WIDTH, &HEIGHT],
    );
}

fn begin_caption(html: &mut Html, title: &str, what: &str, why: &str) {
    html.fill(
        "<div class=\"caption\" tabindex=\"0\"><p class=\"title\">{}</p><p class=\"what\">{}</p><p class=\"why\">{}</p>",
        &[&title, &what, &why],
    );
}

/// An arc from one node to another. It ends in an arrowhead, or has a sign where the message stops.
fn wire(html: &mut Html, nodes: &[u32], (from, to): (u32, u32), fate: &'static str) {
    let place = |node| nodes.iter().position(|&known| known == node).map(|at| at as f64 + 0.5);
    let (Some(from), Some(to)) = (place(from), place(to)) else { return };
    let (column, span) = (WIDTH / nodes.len() as f64, to - from);
    // Longer arcs are higher and end further out, so that the arcs of one node do not cross.
    let inset = column * span.signum() * (0.5 * (1.0 - span.abs() / nodes.len() as f64) - 0.2);
    let (start, end) = ((from * column + inset).round(), (to * column - inset).round());
    let foot = HEIGHT - 16.0;
    let rise = foot * (0.2 + 0.85 * span.abs() / nodes.len() as f64);
    // A cubic curve reaches three quarters of the height of its control points.
    let control = (foot - rise / 0.75).round();
    let path = format!("M{start} {HEIGHT}V{foot}C{start} {control} {end} {control} {end} {foot}V{}", HEIGHT - 8.0);
    html.fill("<g class=\"wire {}\"><path class=\"arc\" d=\"{}\"/>", &[&fate, &path]);
    let (x, y) = (start.midpoint(end), (foot - rise).round());
    let sign = if fate == "held" { "m-4-6v12m8-12v12" } else { "m-5-5l10 10m0-10l-10 10" };
    match fate {
        "idle" => html.fill("<path d=\"M{} {}V{}\"/>", &[&end, &foot, &HEIGHT]),
        "arrives" => html.fill("<path class=\"head\" d=\"M{} {}l-9-17h18z\"/>", &[&end, &HEIGHT]),
        _ => html.fill(
            "<g class=\"sign\"><circle cx=\"{}\" cy=\"{}\" r=\"14\"/><path d=\"M{} {}{}\"/></g>",
            &[&x, &y, &x, &y, &sign],
        ),
    };
    html.raw("<path class=\"envelope\" d=\"M-17-12h34v24h-34zl17 14 17-14\"/></g>");
}

/// One node of the row.
struct Card<'a> {
    cells: &'a Cells,
    /// The same a step earlier; cells that differ are marked.
    before: &'a Cells,
    class: &'static str,
    /// What a cut means for it.
    note: &'static str,
    /// The value that a client has asked it to propose.
    wants: Option<&'a str>,
    is_acceptor: bool,
}

impl Card<'_> {
    fn draw(&self, html: &mut Html) {
        let Self { cells, before, class, note, .. } = self;
        let state = if cells.down { "is-down" } else { "" };
        html.fill(
            "<li class=\"node {} {}\" data-key=\"{}\"><p class=\"name\"><b>{}</b> <span>",
            &[class, &state, &cells.node, &cells.node],
        );
        match self.wants {
            _ if cells.down => html.raw("✕ down"),
            Some(text) => value(html.raw("wants "), text),
            None if !note.is_empty() => html.fill("<em>{}{}</em>", &[&if cells.leads { "★ " } else { "" }, note]),
            None if cells.leads => html.raw("<strong>★ leader</strong>"),
            None => html.raw("up"),
        };
        html.raw("</span></p>");
        if self.is_acceptor {
            html.raw("<dl>");
            for (name, is_value, now, before) in [
                ("promised", false, &cells.promised, &before.promised),
                ("accepted ballot", false, &cells.accepted_ballot, &before.accepted_ballot),
                ("accepted value", true, &cells.accepted_value, &before.accepted_value),
            ] {
                html.fill("<div class=\"{}\"><dt>{}</dt><dd>", &[&if now == before { "" } else { "changed" }, &name]);
                match now {
                    Some(text) if is_value => value(html, text),
                    Some(ballot) => {
                        // The round matters most; the node only breaks ties.
                        let (round, node) = ballot.split_at(ballot.find('.').unwrap_or(ballot.len()));
                        html.fill("{}<small>{}</small>", &[&round, &node])
                    }
                    None if cells.down => html.raw("<span class=\"none\">?</span>"),
                    None => html.raw("<span class=\"none\">none</span>"),
                };
                html.raw("</dd></div>");
            }
            html.raw("</dl><p class=\"knows\">");
            cells.decided.iter().for_each(|text| _ = html.fill("✓ knows <bdi>{}</bdi>", &[&short(text)]));
            html.raw("</p>");
        }
        html.raw("</li>");
    }
}

/// A value in its colour. A value that names a colour gets that one.
fn value<'a>(html: &'a mut Html, text: &str) -> &'a mut Html {
    let named = COLOURS.iter().position(|colour| colour.eq_ignore_ascii_case(text));
    let colour = COLOURS[named.unwrap_or_else(|| text.bytes().map(usize::from).sum::<usize>() % COLOURS.len())];
    html.fill("<bdi class=\"value {}\" title=\"{}\">{}</bdi>", &[&colour, &short(text), &short(text)])
}

/// The messages that are still on their way; those with the same receivers share a line.
fn held(html: &mut Html, messages: &[Message]) {
    let mut receivers: BTreeMap<&str, Vec<u32>> = BTreeMap::new();
    messages.iter().for_each(|message| receivers.entry(&message.label).or_default().push(message.to));
    let mut labels: BTreeMap<Vec<u32>, Vec<&str>> = BTreeMap::new();
    receivers.into_iter().for_each(|(label, to)| labels.entry(to).or_default().push(label));
    for (to, labels) in labels {
        html.fill("<li>Held back from {}: <bdi>{}</bdi></li>", &[&list(&to), &labels.join(", ")]);
    }
}

fn question(html: &mut Html, Question { text, choices, right, explanation }: &Question) {
    html.fill(
        "<div class=\"caption question\" role=\"group\" aria-labelledby=\"question\" tabindex=\"-1\" data-right=\"{}\" \
         data-explanation=\"{}\" hidden><p class=\"title\">Predict</p><p class=\"what\" id=\"question\">{}</p>",
        &[right, explanation, text],
    );
    for (at, choice) in choices.iter().enumerate() {
        html.fill("<button class=\"plain\" data-choice=\"{}\">{}</button>", &[&at, choice]);
    }
    html.raw("</div>");
}
