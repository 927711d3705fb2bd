//! The panel of single-decree Paxos: the state of each acceptor of one instance, in the lecture's terms, and a form to
//! propose a value. Under the stage, which only administrators see, the state is hidden.

use std::collections::BTreeMap;

use maud::{Html, html};
use synod_lab::steps::Cells;
use synod_protocol::types::Ballot;
use synod_protocol::values::shown;

use super::super::drawing::ballot;
use super::super::html::{icon, post_form};
use super::super::stage::frame::cells_now;
use super::super::view::View;
use super::short;

pub(super) fn draw(view: &View, token: &str) -> Html {
    let chosen = chosen_proposal(view);
    let chosen_ballot = chosen.as_ref().map(|(ballot, _)| ballot.as_str());
    let rows = html! {
        @for (node, status) in view.acceptors() {
            tr data-key=(node) {
                th scope="row" { (node) }
                @match status.map(|status| view.row(status)) {
                    None => td colspan="4" class="down" { (icon("✕")) " down" },
                    Some(None) => td colspan="4" class="empty" { "nothing yet" },
                    Some(Some(row)) => (columns(&cells_now(view, node), row.proposing_ballot, chosen_ballot)),
                }
            }
        }
        @for node in view.pending_acceptors() {
            tr data-key=(node) { th scope="row" { (node) } td colspan="4" class="empty" { "not an acceptor yet" } }
        }
    };
    html! {
        (instance_picker(view))
        p class="about current" {
            "Instance " strong { bdi { (view.current) } }
            @if let Some((number, value)) = &chosen {
                ": a majority accepted " strong { bdi { (short(value)) } } " in " (ballot(number)) ", so it is chosen."
            } @else {
                ": no proposal is known to be accepted by a majority."
            }
        }
        div class="current" { (table(rows)) }
        @if view.acceptor_ids().contains(&view.here.node) { (propose_form(view, token)) }
    }
}

/// The table around the acceptors' rows.
fn table(rows: Html) -> Html {
    html! {
        div class="scroll" role="region" aria-label="Acceptors of one instance" tabindex="0" {
            table class="acceptors" {
                caption class="sr" { "State of each acceptor" }
                thead {
                    tr {
                        th scope="col" { "Acceptor" }
                        th scope="col" title="The highest proposal number it has promised" { "minProposal" }
                        th scope="col" title="The number of the last proposal it accepted" { "acceptedProposal" }
                        th scope="col" title="The value of that proposal" { "acceptedValue" }
                        th scope="col" title="The value that it has learned is chosen" { "Learned" }
                    }
                }
                tbody { (rows) }
            }
        }
    }
}

/// Renders the table cells of one acceptor. `running` is the ballot that the node is proposing, and `chosen` is the
/// ballot that a majority has accepted.
fn columns(cells: &Cells, running: Option<Ballot>, chosen: Option<&str>) -> Html {
    let number = |text: &Option<String>| ballot(text.as_deref().unwrap_or("none"));
    let value = |text: &Option<String>| short(text.as_deref().unwrap_or("none"));
    let class = if chosen.is_some() && chosen == cells.accepted_ballot.as_deref() { "quorum" } else { "" };
    html! {
        td {
            (number(&cells.promised))
            @if let Some(running) = running { " " small { "proposing " (ballot(&running.to_string())) } }
        }
        td class=(class) { (number(&cells.accepted_ballot)) }
        td class=(class) { bdi { (value(&cells.accepted_value)) } }
        td { bdi { (value(&cells.decided)) } }
    }
}

/// The ballot and the value that a majority of the acceptors reports as accepted.
fn chosen_proposal(view: &View) -> Option<(String, String)> {
    let mut counts: BTreeMap<String, (usize, String)> = BTreeMap::new();
    let majority = view.acceptor_ids().len() / 2 + 1;
    let rows = view.acceptors().filter_map(|(_, status)| view.row(status?));
    for (ballot, value) in rows.filter_map(|row| row.accepted_ballot.zip(row.accepted_value.as_ref())) {
        counts.entry(ballot.to_string()).or_insert_with(|| (0, shown(value))).0 += 1;
    }
    counts.into_iter().find(|(_, (count, _))| *count >= majority).map(|(ballot, (_, value))| (ballot, value))
}

/// A form to choose the instance, if there are several.
fn instance_picker(view: &View) -> Html {
    let instances = view.instances();
    html! {
        @if instances.len() > 1 {
            form class="choice" method="get" action="/stage" {
                label for="instance" { "Instance" }
                select id="instance" name="instance" {
                    @for instance in instances {
                        option selected[*instance == view.current] value=(instance) { (instance) }
                    }
                }
                button { "Show" }
            }
        }
    }
}

fn propose_form(view: &View, token: &str) -> Html {
    let fields = html! {
        div {
            label for="propose-value" { "Value" }
            input id="propose-value" name="value" required autocomplete="off" maxlength="60000";
        }
        div {
            label for="propose-instance" { "Instance" }
            input id="propose-instance" name="instance" value=(view.current) autocomplete="off" maxlength="255";
        }
        button { "Propose here" }
    };
    post_form("propose", "/propose", token, fields)
}
