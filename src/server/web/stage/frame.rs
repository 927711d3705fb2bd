//! A frame: the row of nodes at one moment, the messages above them, and a caption.
//!
//! The current state and every step of a run are rendered here, so they look alike with or without scripts.

use std::collections::BTreeMap;

use maud::{Html, html};
use synod_lab::diagram::{Delivery, Mark, Shape};
use synod_lab::explain::list;
use synod_lab::names::is_client;
use synod_lab::steps::slides::Slide;
use synod_lab::steps::{Cells, LECTURE, Message, Question};
use synod_lab::topics::{self, Moment};
use synod_protocol::types::NodeId;
use synod_protocol::values::shown;

use super::super::drawing::{Card, Scene, Wire, acceptor_fields, prose, value};
use super::super::panels::short;
use super::super::view::View;
use super::topic;
use super::tracer::Topic;

/// The largest cluster size for which healthy links are drawn.
const MAX_MESH: usize = 9;
/// A longer headline gets a smaller font.
const MAX_HEADLINE: usize = 40;

/// What replaces the chosen value once there are two.
pub(super) const DISAGREEMENT: &str = "Two values count as chosen.";

/// The frame of the acceptors' live state.
pub(in crate::web) fn now(view: &View) -> Html {
    let xray = view.xray_input().xray();
    let facts = html! {
        @for side in &xray.sides {
            @if let Some(paxos) = side.findings.first().filter(|_| side.nodes.len() > 1) {
                li { strong { (xray.heading(side)) "." } " " (paxos.text) }
            }
        }
    };
    let title = format!("Now · instance {}", view.current);
    let invitation = (view.is_lab() && view.instances().is_empty()).then_some("Choose a race to begin");
    live_frame(
        view,
        invitation,
        |_| {},
        |nodes| caption(nodes, &title, &short(&xray.instance.what), &xray.instance.why, facts),
    )
}

/// The frame of another topic's live state, with its forms.
pub(in crate::web) fn topic_now(view: &View, shown: topics::Topic, token: &str) -> Html {
    let now = topic::live_state(view);
    let fill = |card: &mut Card<'_>| {
        topic::fill(card, shown, &now, &now);
        let state = now
            .states
            .get(&card.cells.node)
            .filter(|_| matches!(shown, topics::Topic::Board | topics::Topic::Eventual));
        card.fields.extend(state.map(|state| topic::board_forms(shown, card.cells.node, state, token)));
    };
    let progress = view.xray_input().progress();
    let (what, hint) = topic::summary(shown, &now, view, &progress.unable);
    let facts = html! {
        @if !matches!(shown, topics::Topic::Eventual | topics::Topic::Quorum) { li { (progress.text) "." } }
        @if shown == topics::Topic::Bully { (topic::election_form(&now, token)) }
    };
    live_frame(view, None, fill, |nodes| caption(nodes, "Now", &what, &hint, facts))
}

/// The frame of the live nodes and links. `invitation` is the headline to show if there are no faults.
fn live_frame(
    view: &View,
    invitation: Option<&str>,
    fill: impl Fn(&mut Card<'_>),
    caption: impl FnOnce(&[u32]) -> Html,
) -> Html {
    let cluster = view.xray_input();
    let (xray, unable) = (cluster.xray(), cluster.progress().unable);
    let nodes: Vec<u32> = cluster.nodes().collect();
    let side_of = |node: u32| xray.sides.iter().position(|side| side.nodes.contains(&node));
    let headline = match (xray.sides.len(), xray.down.len(), invitation) {
        (sides @ 2.., ..) => format!("The cluster is partitioned into {sides} sides"),
        (_, 0, Some(invitation)) => invitation.to_owned(),
        (_, down, _) => format!("{} of {} nodes are up", nodes.len() - down, nodes.len()),
    };
    // Draw a single line between two sides of a partition, instead of one line per cut link.
    let mut wires = Vec::new();
    for side in &xray.sides {
        let pairs = side.nodes.iter().flat_map(|&from| side.nodes.iter().map(move |&to| (from, to)));
        for (from, to) in pairs.filter(|(from, to)| from < to) {
            if !cluster.is_linked(from, to) {
                wires.push(Wire { from, to, fate: "severed", tone: None });
            } else if nodes.len() <= MAX_MESH {
                wires.push(Wire { from, to, fate: "idle", tone: None });
            }
        }
    }
    let mut last_side = None;
    let cards = nodes.iter().filter_map(|&node| NodeId::new(node)).map(|node| {
        let side = side_of(node.number()).filter(|_| xray.sides.len() > 1);
        let class = if side.is_some() && last_side.is_some() && side != last_side { "beyond" } else { "" };
        last_side = side.or(last_side);
        let note = match side.map(|side| xray.sides[side].nodes.len()) {
            Some(1) => "cut off",
            Some(size) if size < view.majority() => "minority",
            _ if unable.contains(&node.number()) => "no majority",
            _ => "",
        };
        let (cells, is_acceptor) = (cells_now(view, node), view.acceptor_ids().contains(&node));
        let fields = if is_acceptor { acceptor_fields(&cells, &cells) } else { Vec::new() };
        let mut card = Card { cells, class, note, fields, is_acceptor, ..Card::default() };
        fill(&mut card);
        // A leader notices the loss of its majority only after a timeout.
        card.cells.leads &= !unable.contains(&node.number());
        card
    });
    let sides = xray.sides.iter().map(|side| Vec::from_iter(side.nodes.iter().map(u32::to_string)).join(" "));
    html! {
        div class="frame" data-sides=(Vec::from_iter(sides).join("|")) {
            (Scene { tone: "now", label: &headline, wires, cards: cards.collect(), inboxes: None })
            (caption(&nodes))
        }
    }
}

pub(in crate::web) fn cells_now(view: &View, node: NodeId) -> Cells {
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

/// Renders the cluster after one step, and the quiz question to ask before that step.
/// `wanted` holds the value that each proposer's client has proposed so far.
pub(super) fn draw_step(
    slides: &[Slide],
    moments: &[Moment],
    at: usize,
    nodes: &[u32],
    wanted: &BTreeMap<u32, &str>,
    topic: Topic,
) -> Html {
    let (Slide { step, heading: row, .. }, before) = (&slides[at], &slides[at.saturating_sub(1)].step);
    let moment = moments.get(at);
    let is_caption = moment.is_some_and(|moment| moment.caption.is_some());
    let actor = match (&step.at[..], step.messages.is_empty()) {
        ([node], _) if is_caption && matches!(row.shape, Shape::Marks(Mark::Other, _)) => format!("{node}: "),
        ([], _) | (_, false) => String::new(),
        ([node], true) => format!("{node} "),
        (nodes, true) => format!("Each of {} nodes ", nodes.len()),
    };
    let remark = match step.messages.iter().map(|message| message.fate).min() {
        Some(Delivery::Held) => " · held back",
        Some(Delivery::Lost) => " · lost",
        _ if row.quorum.is_some() => " · majority",
        _ => "",
    };
    let class = match row.shape {
        Shape::Marks(Mark::Asked, _) => "turning-point request",
        _ if row.is_key || is_caption || row.quorum.is_some() || step.question.is_some() => "turning-point",
        _ => "",
    };
    let wires = step.messages.iter().map(|&Message { from, to, fate, .. }| {
        let fate = match fate {
            Delivery::Arrives => "arrives",
            Delivery::Lost => "lost",
            Delivery::Held | Delivery::Open => "held",
        };
        Wire { from, to, fate, tone: None }
    });
    let mut was_cut_off = None;
    let cards = step.nodes.iter().zip(&before.nodes).map(|(cells, before)| {
        let acts = step.at.contains(&cells.node) || step.messages.iter().any(|message| message.from == cells.node);
        let wants = wanted.get(&cells.node).copied();
        let class = if acts { "acts" } else { "" };
        let is_acceptor = topic == Topic::Paxos;
        let fields = if is_acceptor { acceptor_fields(cells, before) } else { Vec::new() };
        let mut card = Card { cells: cells.clone(), class, wants, fields, is_acceptor, ..Card::default() };
        if let Some((shown, now)) =
            topic.fields().zip(moment).filter(|_| moments.iter().any(|it| !it.states.is_empty()))
        {
            topic::fill(&mut card, shown, now, &moments[at.saturating_sub(1)]);
            let is_cut_off = now.setting.cut_off.contains(&cells.node);
            card.note = if is_cut_off { "cut off" } else { "" };
            if was_cut_off.replace(is_cut_off) == Some(!is_cut_off) {
                card.class = if acts { "acts beyond" } else { "beyond" };
            }
        }
        card
    });
    let clients = nodes.iter().copied().filter(|&node| is_client(node)).map(|node| {
        let class = if step.messages.iter().any(|message| message.from == node) { "client acts" } else { "client" };
        Card { cells: Cells { node, ..Cells::default() }, class, ..Card::default() }
    });
    let cards = clients.chain(cards);
    let lecture = step.lecture.last().and_then(|&number| LECTURE.get(usize::from(number).checked_sub(1)?));
    let title =
        format!("Step {} of {}{}", at + 1, slides.len(), lecture.map(|part| format!(" · {part}")).unwrap_or_default());
    let facts = html! {
        (held(&step.held, nodes))
        @if let Some(moment) = moment { (topic::facts(&moment.setting)) }
        @if slides[at].has_disagreed {
            li class="chosen broken" { (DISAGREEMENT) }
        } @else if let Some(chosen) = &step.chosen {
            @let is_known = step.nodes.iter().any(|cells| cells.decided.is_some());
            li class="chosen" { (value(chosen)) " is chosen" @if !is_known { ", but no node has learned it yet" } "." }
        }
    };
    let size = if row.label.len() > MAX_HEADLINE { " wordy" } else { "" };
    let (tone, label) = (format!("{:?}", row.tone).to_lowercase(), format!("{actor}{}{remark}", row.label));
    html! {
        div class={ "frame " (class) (size) } {
            p class="replay" { "Replay" }
            (Scene { tone: &tone, label: &label, wires: wires.collect(), cards: cards.collect(), inboxes: None })
            (caption(nodes, &title, &step.what, &step.why, facts))
            @if let Some(question) = &step.question { (quiz(question, nodes)) }
        }
    }
}

fn caption(nodes: &[u32], title: &str, what: &str, why: &str, facts: Html) -> Html {
    html! {
        div class="caption" tabindex="0" {
            p class="title" { (title) }
            p class="what" { (prose(what, nodes)) }
            p class="why" { (prose(why, nodes)) }
            ul class="facts" { (facts) }
        }
    }
}

/// The messages still in flight; those with the same receivers share a line.
fn held(messages: &[Message], nodes: &[u32]) -> Html {
    let mut receivers: BTreeMap<&str, Vec<u32>> = BTreeMap::new();
    messages.iter().for_each(|message| receivers.entry(&message.label).or_default().push(message.to));
    let mut labels: BTreeMap<Vec<u32>, Vec<&str>> = BTreeMap::new();
    receivers.into_iter().for_each(|(label, to)| labels.entry(to).or_default().push(label));
    html! {
        @for (to, labels) in labels {
            li { "Held back from " (list(&to)) ": " bdi { (prose(&labels.join(", "), nodes)) } }
        }
    }
}

fn quiz(Question { text, choices, right, explanation }: &Question, nodes: &[u32]) -> Html {
    html! {
        div class="caption question" role="group" aria-labelledby="question" tabindex="-1" data-right=(right) hidden
        {
            p class="title" { "Predict" }
            p class="what" id="question" { (prose(text, nodes)) }
            p class="explanation" hidden { (prose(explanation, nodes)) }
            @for (at, choice) in choices.iter().enumerate() { button class="plain" data-choice=(at) { (choice) } }
        }
    }
}
