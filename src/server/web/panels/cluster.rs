//! The cluster panel: the leader, each node's progress, connectivity, and how many more failures the cluster tolerates.

use maud::{Html, html};
use synod_protocol::strong::status::StrongStatus;
use synod_protocol::types::NodeId;

use super::super::html::icon;
use super::super::view::View;
use super::tables;
use crate::api::Status;

pub(super) fn draw(view: &View) -> Html {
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
pub(super) fn health(view: &View) -> Html {
    let columns = ["Node", "Uptime", "Disk", "Persistent state", "Certificate", "Waiting calls"];
    let rows = html! { @for (node, status) in view.nodes() { (health_row(node, status)) } };
    tables::table("Disks and certificates", "", &columns, view.here.members.len(), rows)
}

fn health_row(node: NodeId, status: Option<&Status>) -> Html {
    let Some(status) = status else { return tables::row(&node, &node, &[&"✕ down", &"", &"", &"", &""]) };
    let disk = match status.disk.as_deref() {
        None => "ok",
        Some("reserve") => "▲ only the reserve is left",
        Some(_) => "✕ full",
    };
    let state = match &status.memory {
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
fn summary(view: &View) -> Html {
    let (log, progress) = (view.here.log.as_ref(), view.xray_input().progress());
    // A leader that has just crashed or lost its majority is still followed for a moment.
    let epoch = log
        .and_then(|log| log.epoch)
        .filter(|epoch| view.status(epoch.node).is_some() && !progress.unable.contains(&epoch.node.number()));
    html! {
        p class={ "verdict " (if epoch.is_some() { "good" } else { "bad" }) } {
            @match epoch {
                Some(epoch) => { strong { (icon("★")) " " (epoch.node) " leads" } " in epoch " (epoch) },
                None => { strong { (icon("✕")) " No leader" } " is known here" },
            }
            " "
            span class="count" { (progress.text) }
        }
        @for problem in view.nodes().filter_map(|(_, status)| status).flat_map(|status| &status.problems) {
            p class="verdict bad" { strong { (icon("▲")) " Needs repair:" } " " (problem.what) }
        }
        @for alarm in log.and_then(|log| log.kv.alarm()).into_iter().chain(view.here.instance_alarms()) {
            p class="verdict bad" { strong { (icon("▲")) " Nearly full:" } " " (alarm) }
        }
    }
}

fn row(view: &View, node: NodeId, address: &str) -> Html {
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

fn log_cells(view: &View, node: NodeId, log: &StrongStatus) -> Html {
    let (class, symbol, state) = match log.state.as_str() {
        "coordinating" => ("leads", "★", "leader"),
        "following" => ("follows", "●", "follower"),
        other => ("unsure", "◌", other),
    };
    html! {
        td class={ "state " (class) } { (icon(symbol)) " " (state) @if !log.votes { ", cannot vote" } }
        @match log.leader.zip(log.epoch) {
            Some((leader, epoch)) => { td { (leader) } td { (epoch) } },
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
