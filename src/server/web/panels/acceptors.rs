//! The panel of single-decree Paxos: the state of each acceptor of one instance, in the lecture's terms, and a form to
//! propose a value.

use std::collections::BTreeMap;

use maud::{Markup, html};
use synod_protocol::types::Ballot;
use synod_protocol::values::shown;

use super::super::html::{icon, post_form};
use super::super::view::View;
use super::short;
use crate::api::InstanceRow;

pub(super) fn draw(view: &View, token: &str) -> Markup {
    let chosen = chosen(view);
    let rows = html! {
        @for (node, status) in view.acceptors() {
            tr data-key=(node) {
                th scope="row" { (node) }
                @match status.map(|status| view.row(status)) {
                    None => td colspan="4" class="down" { (icon("✕")) " down" },
                    Some(None) => td colspan="4" class="empty" { "nothing yet" },
                    Some(Some(row)) => (cells(row, chosen.as_ref().map(|(ballot, _)| ballot.as_str()))),
                }
            }
        }
        @for node in view.pending_acceptors() {
            tr data-key=(node) { th scope="row" { (node) } td colspan="4" class="empty" { "not an acceptor yet" } }
        }
    };
    html! {
        (instance_picker(view))
        p class="about" {
            "Instance " strong { bdi { (view.current) } }
            @if let Some((ballot, value)) = &chosen {
                ": a majority accepted " strong { bdi { (short(value)) } } " in " (ballot) ", so it is chosen."
            } @else {
                ": no proposal is known to be accepted by a majority."
            }
        }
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
        @if view.acceptor_ids().contains(&view.here.node) { (propose_form(view, token)) }
    }
}

fn cells(row: &InstanceRow, chosen: Option<&str>) -> Markup {
    let ballot = |ballot: Option<Ballot>| ballot.map_or_else(|| "none".to_owned(), |ballot| ballot.to_string());
    let value = |value: &Option<_>| value.as_ref().map_or_else(|| "none".to_owned(), |value| short(&shown(value)));
    let accepted = ballot(row.accepted_ballot);
    let class = if chosen == Some(accepted.as_str()) { "quorum" } else { "" };
    html! {
        td {
            (ballot(row.promised_ballot))
            @if let Some(running) = row.proposing_ballot { " " small { "proposing " (running) } }
        }
        td class=(class) { (accepted) }
        td class=(class) { bdi { (value(&row.accepted_value)) } }
        td { bdi { (value(&row.value)) } }
    }
}

/// The ballot and the value that a majority of the acceptors has accepted, according to their answers.
fn chosen(view: &View) -> Option<(String, String)> {
    let mut counts: BTreeMap<String, (usize, String)> = BTreeMap::new();
    let majority = view.acceptor_ids().len() / 2 + 1;
    let rows = view.acceptors().filter_map(|(_, status)| view.row(status?));
    for (ballot, value) in rows.filter_map(|row| row.accepted_ballot.zip(row.accepted_value.as_ref())) {
        counts.entry(ballot.to_string()).or_insert_with(|| (0, shown(value))).0 += 1;
    }
    counts.into_iter().find(|(_, (count, _))| *count >= majority).map(|(ballot, (_, value))| (ballot, value))
}

/// A form to choose the instance, if there are several.
fn instance_picker(view: &View) -> Markup {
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

fn propose_form(view: &View, token: &str) -> Markup {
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
