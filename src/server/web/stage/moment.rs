//! Renders the x-ray for one step of a replay. It is built from the same [`Step`] as the stage's frame, so they agree.

use std::collections::BTreeSet;

use maud::{Html, html};
use synod_lab::explain::list;
use synod_lab::steps::{Cells, Step};

use super::super::drawing::ballot;
use super::super::panels::short;
use super::frame::DISAGREEMENT;
use super::run::Run;
use super::tracer::Topic;

/// The x-ray after the step with this index.
pub(super) fn draw(run: &Run, at: usize) -> Html {
    let Some(step) = run.slides.get(at).map(|slide| &slide.step) else { return Html::default() };
    let (all, up) = (step.nodes.len(), nodes(step, |cells| !cells.down).len());
    html! {
        h3 { "At step " (at + 1) }
        p class="about" { (up) " of " (all) " nodes are up; a majority is " (all / 2 + 1) "." }
        @if run.topic == Topic::Paxos { (votes(step)) (verdict(step, run.slides[at].has_disagreed)) }
    }
}

fn nodes(step: &Step, is_meant: impl Fn(&Cells) -> bool) -> Vec<u32> {
    step.nodes.iter().filter(|cells| is_meant(cells)).map(|cells| cells.node).collect()
}

fn verdict(step: &Step, has_disagreed: bool) -> Html {
    html! {
        p class="about outcome spoiler" {
            @match &step.chosen {
                _ if has_disagreed => strong class="broken" { (DISAGREEMENT) },
                Some(value) => strong { "'" bdi { (short(value)) } "' is chosen." },
                None => "No value is chosen yet.",
            }
        }
    }
}

/// Shows, for each ballot, the nodes whose latest promise it is, and the nodes that accepted it last.
fn votes(step: &Step) -> Html {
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
