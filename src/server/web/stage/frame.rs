//! A frame: the row of nodes at one moment, the messages above them, and a caption.
//!
//! The current state and every step of a run are rendered here, so they look alike with or without scripts.

use std::collections::BTreeMap;

use maud::{Markup, Render, html};
use synod_lab::diagram::{Delivery, Mark, Row, Shape};
use synod_lab::explain::list;
use synod_lab::steps::{Cells, LECTURE, Message, Question, Step};
use synod_protocol::types::NodeId;
use synod_protocol::values::shown;

use super::super::panels::short;
use super::super::view::View;
use super::tracer::Topic;

/// The size of the drawing above the nodes, in its own units.
const WIDTH: f64 = 1000.0;
const HEIGHT: f64 = 140.0;
/// Between more nodes than this, the links that work are too many to be drawn.
const MAX_MESH: usize = 9;
/// The colours of values; the style sheet has a class for each.
const COLOURS: [&str; 6] = ["red", "blue", "green", "orange", "purple", "teal"];

/// The cluster as it is now.
pub(in crate::web) fn now(view: &View) -> Markup {
    let cluster = view.observed();
    let xray = cluster.xray();
    let nodes: Vec<u32> = cluster.nodes().collect();
    let side_of = |node: u32| xray.sides.iter().position(|side| side.nodes.contains(&node));
    let headline = match (xray.sides.len(), xray.down.len()) {
        (sides @ 2.., _) => format!("The cluster is partitioned into {sides} sides"),
        (_, 0) if view.is_lab() && view.instances().is_empty() => "Choose a race to begin".to_owned(),
        (_, down) => format!("{} of {} nodes are up", nodes.len() - down, nodes.len()),
    };
    // A line between two sides stands for all links between them.
    let wires = html! {
        @for side in &xray.sides {
            @let pairs = side.nodes.iter().flat_map(|&one| side.nodes.iter().map(move |&other| (one, other)));
            @for (one, other) in pairs.filter(|(one, other)| one < other) {
                @if !cluster.is_linked(one, other) {
                    (wire(&nodes, (one, other), "severed"))
                } @else if nodes.len() <= MAX_MESH {
                    (wire(&nodes, (one, other), "idle"))
                }
            }
        }
    };
    let mut last_side = None;
    let cards = nodes.iter().filter_map(|&node| NodeId::new(node)).map(|node| {
        let side = side_of(node.number()).filter(|_| xray.sides.len() > 1);
        let class = if side.is_some() && last_side.is_some() && side != last_side { "beyond" } else { "" };
        last_side = side.or(last_side);
        let note = match side.map(|side| xray.sides[side].nodes.len()) {
            Some(1) => "cut off",
            Some(size) if size < view.majority() => "minority",
            _ => "",
        };
        let (cells, is_acceptor) = (cells_now(view, node), view.acceptor_ids().contains(&node));
        Card { cells: &cells, before: &cells, class, note, wants: None, is_acceptor }.render()
    });
    let facts = html! {
        @for side in &xray.sides {
            @if let Some(paxos) = side.findings.first().filter(|_| side.nodes.len() > 1) {
                li { strong { (xray.heading(side)) "." } " " (paxos.text) }
            }
        }
    };
    let title = format!("Now · instance {}", view.current);
    html! {
        div class="frame " {
            (scene("now", &headline, wires, html! { @for card in cards { (card) } }))
            (caption(&title, &short(&xray.instance.what), &xray.instance.why, facts))
        }
    }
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
pub(super) fn of_step(steps: &[Step], at: usize, row: &Row, wanted: &BTreeMap<u32, &str>, topic: Topic) -> Markup {
    let (step, before) = (&steps[at], &steps[at.saturating_sub(1)]);
    let nodes: Vec<u32> = step.nodes.iter().map(|cells| cells.node).collect();
    let actor = match (&step.at[..], step.messages.is_empty()) {
        ([], _) | (_, false) => String::new(),
        ([node], true) => format!("{node} "),
        (nodes, true) => format!("Each of {} nodes ", nodes.len()),
    };
    let remark = match step.messages.first().map(|message| message.fate) {
        Some(Delivery::Held) => " · held back",
        Some(Delivery::Lost) => " · lost",
        _ if row.quorum.is_some() => " · majority",
        _ => "",
    };
    let class = match row.shape {
        Shape::Marks(Mark::Asked, _) => "turning-point request",
        _ if row.is_key || row.quorum.is_some() || step.question.is_some() => "turning-point",
        _ => "",
    };
    let wires = html! {
        @for message in &step.messages {
            @let fate = match message.fate {
                Delivery::Arrives => "arrives",
                Delivery::Lost => "lost",
                Delivery::Held | Delivery::Open => "held",
            };
            (wire(&nodes, (message.from, message.to), fate))
        }
    };
    let cards = step.nodes.iter().zip(&before.nodes).map(|(cells, before)| {
        let acts = step.at.contains(&cells.node) || step.messages.iter().any(|message| message.from == cells.node);
        let wants = wanted.get(&cells.node).copied();
        let class = if acts { "acts" } else { "" };
        Card { cells, before, class, note: "", wants, is_acceptor: topic == Topic::Paxos }
    });
    let lecture = step.lecture.last().and_then(|&number| LECTURE.get(usize::from(number).checked_sub(1)?));
    let title =
        format!("Step {} of {}{}", at + 1, steps.len(), lecture.map(|part| format!(" · {part}")).unwrap_or_default());
    let facts = html! {
        (held(&step.held))
        @if let Some(chosen) = &step.chosen {
            @let is_known = step.nodes.iter().any(|cells| cells.decided.is_some());
            li class="chosen" { (value(chosen)) " is chosen" @if !is_known { ", but no node has learned it yet" } "." }
        }
    };
    let (tone, label) = (format!("{:?}", row.tone).to_lowercase(), format!("{actor}{}{remark}", row.label));
    html! {
        div class={ "frame " (class) } {
            (scene(&tone, &label, wires, html! { @for card in cards { (card) } }))
            (caption(&title, &step.what, &step.why, facts))
            @if let Some(question) = &step.question { (quiz(question)) }
        }
    }
}

fn scene(tone: &str, label: &str, wires: Markup, cards: Markup) -> Markup {
    html! {
        div class="scene" data-tone=(tone) {
            p class="message" { bdi { (label) } }
            svg class="wires" viewBox={ "0 0 " (WIDTH) " " (HEIGHT) } aria-hidden="true" { (wires) }
            ol class="nodes" { (cards) }
        }
    }
}

fn caption(title: &str, what: &str, why: &str, facts: Markup) -> Markup {
    html! {
        div class="caption" tabindex="0" {
            p class="title" { (title) }
            p class="what" { (what) }
            p class="why" { (why) }
            ul class="facts" { (facts) }
        }
    }
}

/// An arc from one node to another. It ends in an arrowhead, or has a sign where the message stops.
fn wire(nodes: &[u32], (from, to): (u32, u32), fate: &str) -> Markup {
    let centre = |node| nodes.iter().position(|&known| known == node).map(|at| at as f64 + 0.5);
    let (Some(from), Some(to)) = (centre(from), centre(to)) else { return Markup::default() };
    let (column, span) = (WIDTH / nodes.len() as f64, to - from);
    // Longer arcs are higher and end further out, so that the arcs of one node do not cross.
    let inset = column * span.signum() * (0.5 * (1.0 - span.abs() / nodes.len() as f64) - 0.2);
    let (start, end) = ((from * column + inset).round(), (to * column - inset).round());
    let foot = HEIGHT - 16.0;
    let rise = foot * (0.2 + 0.85 * span.abs() / nodes.len() as f64);
    // A cubic curve reaches three quarters of the height of its control points.
    let control = (foot - rise / 0.75).round();
    let path = format!("M{start} {HEIGHT}V{foot}C{start} {control} {end} {control} {end} {foot}V{}", HEIGHT - 8.0);
    let (x, y) = (start.midpoint(end), (foot - rise).round());
    let sign = if fate == "held" { "m-4-6v12m8-12v12" } else { "m-5-5l10 10m0-10l-10 10" };
    html! {
        g class={ "wire " (fate) } {
            path class="arc" d=(path) {}
            @match fate {
                "idle" => path d=(format!("M{end} {foot}V{HEIGHT}")) {},
                "arrives" => path class="head" d=(format!("M{end} {HEIGHT}l-9-17h18z")) {},
                _ => g class="sign" { circle cx=(x) cy=(y) r="14" {} path d=(format!("M{x} {y}{sign}")) {} },
            }
            path class="envelope" d="M-17-12h34v24h-34zl17 14 17-14" {}
        }
    }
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

impl Render for Card<'_> {
    fn render(&self) -> Markup {
        let Self { cells, class, note, .. } = self;
        html! {
            li class={ "node " (class) " " @if cells.down { "is-down" } } data-key=(cells.node) {
                p class="name" {
                    b { (cells.node) } " "
                    span {
                        @match self.wants {
                            _ if cells.down => "✕ down",
                            Some(text) => { "wants " (value(text)) },
                            None if !note.is_empty() => em { @if cells.leads { "★ " } (note) },
                            None if cells.leads => strong { "★ leader" },
                            None => "up",
                        }
                    }
                }
                @if self.is_acceptor { (acceptor_state(cells, self.before)) }
            }
        }
    }
}

fn acceptor_state(cells: &Cells, before: &Cells) -> Markup {
    let fields = [
        ("promised", false, &cells.promised, &before.promised),
        ("accepted ballot", false, &cells.accepted_ballot, &before.accepted_ballot),
        ("accepted value", true, &cells.accepted_value, &before.accepted_value),
    ];
    html! {
        dl {
            @for (name, is_value, now, before) in fields {
                div class=(if now == before { "" } else { "changed" }) {
                    dt { (name) }
                    dd {
                        @match now {
                            Some(text) if is_value => (value(text)),
                            Some(ballot) => {
                                // The round matters most; the node only breaks ties.
                                @let (round, node) = ballot.split_at(ballot.find('.').unwrap_or(ballot.len()));
                                (round) small { (node) }
                            },
                            None => span class="none" { @if cells.down { "?" } @else { "none" } },
                        }
                    }
                }
            }
        }
        p class="knows" { @if let Some(text) = &cells.decided { "✓ learned " bdi { (short(text)) } } }
    }
}

/// A value in its colour. A value that names a colour gets that one.
fn value(text: &str) -> Markup {
    let named = COLOURS.iter().position(|colour| colour.eq_ignore_ascii_case(text));
    let colour = COLOURS[named.unwrap_or_else(|| text.bytes().map(usize::from).sum::<usize>() % COLOURS.len())];
    html! { bdi class={ "value " (colour) } title=(short(text)) { (short(text)) } }
}

/// The messages that are still on their way; those with the same receivers share a line.
fn held(messages: &[Message]) -> Markup {
    let mut receivers: BTreeMap<&str, Vec<u32>> = BTreeMap::new();
    messages.iter().for_each(|message| receivers.entry(&message.label).or_default().push(message.to));
    let mut labels: BTreeMap<Vec<u32>, Vec<&str>> = BTreeMap::new();
    receivers.into_iter().for_each(|(label, to)| labels.entry(to).or_default().push(label));
    html! { @for (to, labels) in labels { li { "Held back from " (list(&to)) ": " bdi { (labels.join(", ")) } } } }
}

fn quiz(Question { text, choices, right, explanation }: &Question) -> Markup {
    html! {
        div class="caption question" role="group" aria-labelledby="question" tabindex="-1" data-right=(right)
            data-explanation=(explanation) hidden
        {
            p class="title" { "Predict" }
            p class="what" id="question" { (text) }
            @for (at, choice) in choices.iter().enumerate() { button class="plain" data-choice=(at) { (choice) } }
        }
    }
}
