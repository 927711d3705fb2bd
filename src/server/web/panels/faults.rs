//! The lab's fault injection panel: the faulty links, and the forms that cut and heal links.

use maud::{Html, html};
use synod_protocol::types::NodeId;

use super::super::html::{icon, post_form};
use super::super::view::View;
use super::tables::{row, table};
use crate::api::{LinkGroup, LinkRow};

pub(super) fn draw(view: &View, token: &str) -> Html {
    let failing = failing(view);
    let buttons = html! {
        button name="do" value="heal" { "Heal all" } " "
        button class="plain" name="do" value="elect" { "Hold an election here" }
    };
    html! {
        div class="verdict-line" {
            @if failing.is_empty() {
                p class="verdict current" { strong { (icon("●")) " All links are healthy." } }
            } @else {
                p class="verdict bad" { strong { (icon("✕")) " Faulty links: " (failing.len()) } " (now)" }
            }
            (post_form("heal", "/lab", token, buttons))
        }
        (partition_form(view, token))
        (link_form(view, token))
        @if !failing.is_empty() { div class="current" { (links(&failing)) } }
    }
}

pub(super) fn links_only(view: &View, token: &str) -> Html {
    let failing = failing(view);
    html! {
        div { @if failing.is_empty() { p class="about" { "All links are healthy." } } @else { (links(&failing)) } }
        details class="controls-panel" {
            summary { "More faults" }
            (partition_form(view, token))
            (link_form(view, token))
        }
    }
}

/// The faulty links between members, each with its sender.
fn failing(view: &View) -> Vec<(u32, &LinkRow)> {
    let is_member = |node: NodeId| view.here.members.iter().any(|member| member.node == node);
    let all = view.links.iter().flat_map(|(from, rows)| rows.iter().map(|row| (*from, row)));
    all.filter(|(from, row)| is_member(*from) && is_member(row.to)).map(|(from, row)| (from.number(), row)).collect()
}

/// A form that cuts some nodes off from the others.
fn partition_form(view: &View, token: &str) -> Html {
    let fields = html! {
        fieldset {
            legend { "Partition these nodes from the others" }
            @for (node, _) in view.nodes() { label { input type="checkbox" name={ "side-" (node) }; " " (node) } " " }
            button name="do" value="partition" { "Cut" }
        }
    };
    post_form("cut", "/lab", token, fields)
}

/// A form that makes one link fail in one direction.
fn link_form(view: &View, token: &str) -> Html {
    let fields = html! {
        fieldset {
            legend { "One link, one direction" }
            // The preselected nodes differ, so that the form is valid without a change.
            @for (name, label, selected) in [("from", "From", 0), ("to", "to", 1)] {
                label for={ "link-" (name) } { (label) }
                select id={ "link-" (name) } name=(name) {
                    @for (at, (node, _)) in view.nodes().enumerate() {
                        option selected[at == selected] value=(node) { (node) }
                    }
                }
            }
            label for="link-do" { "is" }
            select id="link-do" name="do" {
                option value="cut" { "cut" }
                option value="delay" { "200 ms late" }
                option value="drop" { "30 % lost" }
                option value="mend" { "healthy" }
            }
            button { "Apply" }
        }
    };
    post_form("link", "/lab", token, fields)
}

/// The faulty links. Links with the same fault share a row, so that a partition is one row.
fn links(failing: &[(u32, &LinkRow)]) -> Html {
    let groups = LinkGroup::of(failing);
    let rows = html! {
        @for LinkGroup { links, fault, ttl_ms } in &groups {
            // In whole minutes, so that the panel does not change with every refresh.
            (row(links, links, &[fault, &format!("within {} min", ttl_ms.div_ceil(60_000))]))
        }
    };
    table("Faulty links", "", &["Links", "Fault", "Expires"], groups.len(), rows)
}
