//! The cluster panel: the leader, each node's progress, connectivity, and how many more failures the cluster tolerates.

use maud::{Markup, html};
use synod_protocol::strong::status::StrongStatus;
use synod_protocol::types::NodeId;

use super::super::html::icon;
use super::super::view::View;
use super::tables;
use crate::api::Status;

pub(super) fn draw(view: &View) -> Markup {
    let learners = &view.services.learners;
    html! {
        (summary(view))
        div class="scroll" role="region" aria-label="Nodes of the cluster" tabindex="0" {
            table class="cluster" {
                caption class="sr" { "Status reported by each node" }
                thead {
                    tr {
                        @for name in ["Node", "State", "Leader", "Epoch"] { th scope="col" rowspan="2" { (name) } }
                        @for name in ["Applied", "Behind"] { th scope="col" rowspan="2" class="number" { (name) } }
                        th scope="colgroup" colspan=(view.here.members.len()) { "Two-way link to" }
                    }
                    tr { @for (node, _) in view.nodes() { th scope="col" class="hears" { (node) } } }
                }
                tbody { @for member in &view.here.members { (row(view, member.node, &member.address)) } }
            }
        }
        @if !learners.is_empty() {
            p class="note" {
                "Learners (non-voting):"
                @for learner in learners { " " a href={ "//" (learner.address) "/dashboard" } { (learner.node) } }
            }
        }
    }
}

/// The health table: each node's uptime, disk, persistent state, certificate and waiting calls.
pub(super) fn health(view: &View) -> Markup {
    let columns = ["Node", "Uptime", "Disk", "Persistent state", "Certificate", "Waiting calls"];
    let rows = html! { @for (node, status) in view.nodes() { (health_row(node, status)) } };
    tables::table("Disks and certificates", "", &columns, view.here.members.len(), rows)
}

fn health_row(node: NodeId, status: Option<&Status>) -> Markup {
    let Some(status) = status else { return tables::row(&node, &node, &[&"✕ down", &"", &"", &"", &""]) };
    let disk = match status.disk.as_deref() {
        None => "ok",
        Some("reserve") => "▲ only the reserve is left",
        Some(_) => "✕ full",
    };
    let state = match &status.memory {
        state if !state.is_reported() => "not reported: older release",
        state if state.whole && state.damage.is_empty() => "intact",
        state if state.whole => "intact after a forced recovery",
        _ => "▲ needs repair",
    };
    let certificate = match status.certificate_expiry_s.map(u64::try_from) {
        None => "no TLS".to_owned(),
        Some(Ok(seconds)) => format!("{} left", coarse_duration(seconds)),
        Some(Err(_)) => "✕ expired".to_owned(),
    };
    let waiting = status.log.as_ref().map_or(0, |log| log.waiting);
    tables::row(&node, &node, &[&coarse_duration(status.uptime_ms / 1000), &disk, &state, &certificate, &waiting])
}

/// A duration without seconds, so that the panel does not change with every refresh.
fn coarse_duration(seconds: u64) -> String {
    match seconds / 60 {
        minutes @ ..120 => format!("{minutes} min"),
        minutes @ 120..2880 => format!("{} hours", minutes / 60),
        minutes => format!("{} days", minutes / 1440),
    }
}

/// The leader, and how many more nodes may fail.
fn summary(view: &View) -> Markup {
    let (all, up, majority) = (view.here.members.len(), view.up().len(), view.majority());
    let log = view.here.log.as_ref();
    let leader = log.and_then(|log| log.leader.zip(log.epoch));
    let connected = connected_count(view, leader.map(|(leader, _)| leader));
    html! {
        p class={ "verdict " (if up >= majority && leader.is_some() { "good" } else { "bad" }) } {
            @match leader {
                Some((leader, epoch)) => { strong { (icon("★")) " " (leader) " leads" } " in epoch " (epoch.round) },
                None => { strong { (icon("✕")) " No leader" } " is known here" },
            }
            " "
            span class="count" {
                (up) " of " (all) " up, "
                @if log.is_some_and(|log| !log.eligible) {
                    "this node reaches " (connected) ", no majority"
                } @else {
                    @if connected < up { (connected) " connected to the leader, " }
                    @match connected.min(up).checked_sub(majority) {
                        Some(0) => "tolerates no more failures",
                        Some(more) => { "can lose " (more) " more" },
                        None => { (majority - connected.min(up)) " too few for a majority" },
                    }
                }
            }
        }
        @for problem in view.nodes().filter_map(|(_, status)| status).flat_map(|status| &status.problems) {
            p class="verdict bad" { strong { (icon("▲")) " Needs repair:" } " " (problem.what) }
        }
        @for alarm in log.and_then(|log| log.kv.alarm()).into_iter().chain(view.here.instance_alarms()) {
            p class="verdict bad" { strong { (icon("▲")) " Nearly full:" } " " (alarm) }
        }
    }
}

/// The number of nodes that the leader reaches, including itself. If no leader is known, the number that this node
/// reaches.
fn connected_count(view: &View, leader: Option<NodeId>) -> usize {
    let center = leader.unwrap_or(view.here.node);
    let log_of = |status: Option<&Status>| status.and_then(|status| status.log.as_ref()).map(|log| log.hears.len() + 1);
    let reported = view.nodes().find(|(node, _)| *node == center).and_then(|(_, status)| log_of(status));
    reported.unwrap_or_else(|| view.up().len())
}

fn row(view: &View, node: NodeId, address: &str) -> Markup {
    let is_local = node == view.here.node;
    html! {
        tr data-key=(node) class=[is_local.then_some("here")] {
            th scope="row" {
                @if is_local {
                    (node) " " small { "this node" }
                } @else {
                    a href={ "//" (address) "/dashboard" } { (node) }
                }
            }
            @match view.status(node).map(|status| &status.log) {
                None => {
                    td class="state down" { (icon("✕")) " down" }
                    @for _ in 0..4 { td { span class="sr" { "unknown" } } }
                    @for _ in view.nodes() { td class="hears" { span class="sr" { "unknown" } } }
                },
                Some(None) => {
                    td class="state" { "up" }
                    @for _ in 0..4 + view.here.members.len() { td { span class="sr" { "none" } } }
                },
                Some(Some(log)) => (log_cells(view, node, log)),
            }
        }
    }
}

fn log_cells(view: &View, node: NodeId, log: &StrongStatus) -> Markup {
    let (class, symbol, state) = match log.state.as_str() {
        "coordinating" => ("leads", "★", "leader"),
        "following" => ("follows", "●", "follower"),
        other => ("unsure", "◌", other),
    };
    html! {
        td class={ "state " (class) } { (icon(symbol)) " " (state) @if !log.votes { ", cannot vote" } }
        @match log.leader.zip(log.epoch) {
            Some((leader, epoch)) => { td { (leader) } td { (epoch.round) } },
            None => { td { "none" } td { "none" } },
        }
        td class="number" { (log.applied) }
        td class="number" { (view.committed().saturating_sub(log.applied)) }
        @for (peer, _) in view.nodes() {
            @let (class, symbol, label) = match peer {
                _ if peer == node => ("self", "·", "itself"),
                _ if log.hears.contains(&peer) => ("yes", "✓", "yes"),
                _ => ("no", "✕", "no"),
            };
            td class={ "hears " (class) } { (icon(symbol)) span class="sr" { (label) } }
        }
    }
}
