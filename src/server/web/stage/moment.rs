//! Renders the panels under the stage for one step of a replay. The panels and the stage's frame are built from the
//! same [`Step`], so they always agree.

use std::collections::BTreeSet;

use maud::{Markup, html};
use synod_lab::diagram::Delivery;
use synod_lab::explain::list;
use synod_lab::steps::{Cells, Step};

use super::super::drawing::ballot;
use super::super::panels::{Panel, acceptors, short};
use super::frame::held;
use super::run::Run;
use super::tracer::Topic;

/// The panels that follow a replay.
pub(super) const PANELS: [Panel; 3] = [Panel::Xray, Panel::Acceptors, Panel::Faults];

/// A panel after the step with this index.
pub(super) fn draw(panel: Panel, run: &Run, at: usize) -> Markup {
    let (Some(step), topic) = (run.steps.get(at), run.topic) else { return Markup::default() };
    let (all, down) = (nodes(step, |_| true), nodes(step, |cells| cells.down));
    html! {
        h3 { "At step " (at + 1) }
        @match (panel, topic) {
            (Panel::Xray, _) => {
                p class="about" {
                    (all.len() - down.len()) " of " (all.len()) " nodes are up; a majority is " (all.len() / 2 + 1) "."
                }
                @if topic == Topic::Paxos { (votes(step)) (verdict(step)) }
            },
            (Panel::Acceptors, Topic::Paxos) => { (verdict(step)) (acceptors::table(rows(step))) },
            (Panel::Acceptors, _) => p class="about" { "This replay shows no Paxos instance." },
            _ => {
                ul class="about" {
                    @if !down.is_empty() { li { "Down: " (list(&down)) } }
                    @for lost in step.messages.iter().filter(|message| message.fate == Delivery::Lost) {
                        li { "A message from " (lost.from) " to " (lost.to) " is lost." }
                    }
                    @if step.held.is_empty() { li { "No message is held back." } } @else { (held(&step.held, &all)) }
                }
                p class="hint" { "The controls below end the replay, and act on the running cluster." }
            },
        }
    }
}

fn nodes(step: &Step, is_meant: impl Fn(&Cells) -> bool) -> Vec<u32> {
    step.nodes.iter().filter(|cells| is_meant(cells)).map(|cells| cells.node).collect()
}

fn verdict(step: &Step) -> Markup {
    html! {
        p class="about outcome spoiler" {
            @match &step.chosen {
                Some(value) => strong { "'" bdi { (short(value)) } "' is chosen." },
                None => "No value is chosen yet.",
            }
        }
    }
}

/// Shows, for each ballot, the nodes whose latest promise it is, and the nodes that accepted it last.
fn votes(step: &Step) -> Markup {
    let ballots = step.nodes.iter().flat_map(|cells| [&cells.promised, &cells.accepted_ballot]).flatten();
    let ballots: BTreeSet<(usize, &String)> = ballots.map(|number| (number.len(), number)).collect();
    html! {
        dl class="findings about" {
            @for (_, number) in ballots {
                dt { (ballot(number)) }
                dd {
                    "Latest promise of " (list(&nodes(step, |cells| cells.promised.as_ref() == Some(number)))) "." br;
                    "Last accepted by " (list(&nodes(step, |cells| cells.accepted_ballot.as_ref() == Some(number)))) "."
                }
            }
        }
    }
}

fn rows(step: &Step) -> Markup {
    html! {
        @for cells in &step.nodes {
            tr {
                th scope="row" { (cells.node) }
                @if cells.down {
                    td colspan="4" class="down" { "down" }
                } @else {
                    (acceptors::columns(cells, None, None))
                }
            }
        }
    }
}
