//! Waits for an election of either kind to end, and reports the textbook's coordinators and message counts.

use std::collections::BTreeMap;
use std::thread;
use std::time::{Duration, Instant};

use serde_json::json;
use synod::api::StrongStatus;
use synod::protocol::types::{Ballot, NodeId};

use crate::console::Console;
use crate::repl::command::lab::status::progress;
use crate::repl::command::services::leader::{ELECTION_TIMEOUT, statuses};
use crate::repl::command::{Ended, Failed, Lab, Status};

/// How long to wait for the election. This is long enough even if the first winner crashes.
pub(super) const TIMEOUT: Duration = Duration::from_secs(15);
const POLL: Duration = Duration::from_millis(50);
/// How long a result must hold. Nodes need 230 ms to notice that a link was cut.
const STABLE: Duration = Duration::from_millis(400);
/// How long a result must hold if some node may yet join the election.
const STABLE_IF_APART: Duration = Duration::from_secs(2);

pub(crate) struct Election {
    /// The statuses of the running members, by ID.
    nodes: BTreeMap<u32, StrongStatus>,
}

impl Election {
    /// Waits until the election has ended on every side of a partition, or until the timeout.
    pub(crate) fn watch(lab: &Lab) -> Self {
        Self::watch_for(lab, TIMEOUT, |_| false)
    }

    /// A result for which `is_contested` holds is accepted only if no further election follows.
    pub(super) fn watch_for(lab: &Lab, timeout: Duration, is_contested: impl Fn(&Self) -> bool) -> Self {
        let started = Instant::now();
        let (mut last, mut changed) = (Vec::new(), started);
        loop {
            let unchanged_for = changed.elapsed();
            let running = statuses(lab).into_iter().filter_map(|(port, status)| Some((port.number(), status.ok()?)));
            let election = Self { nodes: running.filter(|(_, status)| status.member).collect() };
            let views = Vec::from_iter(election.nodes.values().map(|it| (it.epoch, it.coordinator, it.eligible)));
            let is_any_apart = election.nodes.values().any(|status| election.is_apart(status));
            if views != last || !election.is_settled() {
                (last, changed) = (views, Instant::now());
            } else if unchanged_for >= if is_any_apart { STABLE_IF_APART } else { STABLE }
                && (unchanged_for >= ELECTION_TIMEOUT || !is_contested(&election) && election.has_noticed_faults(lab))
            {
                return election;
            }
            if started.elapsed() > timeout || lab.is_interrupted() {
                return election;
            }
            thread::sleep(POLL);
        }
    }

    /// Whether the nodes know which of them reach a majority. They notice a fault, or its end, only after a while.
    fn has_noticed_faults(&self, lab: &Lab) -> bool {
        let progress = progress(lab, &lab.statuses());
        self.nodes
            .iter()
            .all(|(id, status)| !if status.eligible { &progress.unable } else { &progress.able }.contains(id))
    }

    /// Whether a node takes no part in elections, perhaps only because it has just started.
    fn is_apart(&self, status: &StrongStatus) -> bool {
        if self.nodes.values().any(|status| status.textbook.is_some()) {
            status.messages.is_none()
        } else {
            !status.eligible && (status.hears.is_empty() || !status.votes)
        }
    }

    /// Whether no node has a reason to start or continue an election.
    fn is_settled(&self) -> bool {
        let leads = |status: &StrongStatus| status.leader.is_some_and(|it| self.epoch_of(it.number()) == status.epoch);
        self.nodes.iter().filter(|(_, status)| !self.is_apart(status)).all(|(&id, status)| {
            if status.textbook.is_none() {
                let has_role = matches!(status.state.as_str(), "following" | "coordinating");
                return if status.eligible { has_role && leads(status) } else { self.epoch_of(id).is_none() };
            }
            // The node reaches exactly one coordinator, its own. That one leads the log if it has a majority.
            let reached = self.coordinators().filter(|&node| node == id || reaches(status, node));
            reached.eq(self.coordinator_of(id))
                && self
                    .coordinator_of(id)
                    .and_then(|winner| self.nodes.get(&winner))
                    .is_some_and(|winner| winner.eligible == (leads(status) && status.leader == status.coordinator))
        })
    }

    /// The leader's epoch, if the election has ended with one.
    pub(super) fn leader(&self) -> Option<Ballot> {
        self.nodes.keys().filter_map(|&node| self.epoch_of(node)).max().filter(|_| self.is_settled())
    }

    /// Whether `starter`, or a node that it reaches, seems to outrank the leader.
    pub(super) fn has_challenger(&self, starter: u32) -> bool {
        let rank = |node: u32| self.nodes.get(&node).filter(|it| it.eligible).map(|it| (it.length, node));
        let reached = self.nodes.get(&starter).into_iter().flat_map(|status| &status.hears).map(|peer| peer.number());
        reached.chain([starter]).filter_map(rank).max() > self.leader().and_then(|epoch| rank(epoch.node.number()))
    }

    pub(super) fn describe_victory(&self, epoch: Ballot) -> String {
        let count = self.nodes.values().filter(|status| status.epoch == Some(epoch)).count();
        let noun = if count == 1 { "node" } else { "nodes" };
        format!("{} won and is the leader in epoch {epoch}, according to {count} {noun}.", epoch.node)
    }

    pub(crate) fn coordinator_of(&self, node: u32) -> Option<u32> {
        self.nodes.get(&node)?.coordinator.map(NodeId::number)
    }

    /// The nodes that have elected this coordinator, including itself.
    fn side_of(&self, coordinator: u32) -> impl Iterator<Item = u32> {
        self.nodes.keys().copied().filter(move |&node| self.coordinator_of(node) == Some(coordinator))
    }

    fn coordinators(&self) -> impl Iterator<Item = u32> {
        self.nodes.keys().copied().filter(|&node| self.coordinator_of(node) == Some(node))
    }

    /// The epoch in which this node leads the log.
    fn epoch_of(&self, node: u32) -> Option<Ballot> {
        self.nodes.get(&node)?.epoch.filter(|epoch| epoch.node.number() == node)
    }

    /// Reports the winner in the partition of `starter`, the node that started the election; by default, in the
    /// leader's partition.
    pub(super) fn report(&self, starter: Option<u32>, console: &mut Console) -> Ended {
        let winner = match starter {
            Some(node) => self.coordinator_of(node),
            None => self.coordinators().max_by_key(|&node| self.epoch_of(node)),
        };
        let winner = winner.filter(|_| self.is_settled()).ok_or_else(|| {
            Failed::new(Status::Unknown, "outcome unknown: the election has not ended yet; check again with 'leader'")
        })?;
        if let Some(epoch) = self.epoch_of(winner) {
            console.put_all(json!({ "leader": winner, "epoch": epoch.round }));
            console.say_good(self.describe_victory(epoch));
        }
        self.report_coordinators(console);
        self.report_messages(winner, console);
        Ok(Status::Done)
    }

    /// Prints the coordinators that do not lead the log. The JSON output lists all.
    pub(crate) fn report_coordinators(&self, console: &mut Console) {
        console.put_all(json!({ "mode": "textbook", "coordinators": self.coordinators().collect::<Vec<_>>() }));
        for coordinator in self.coordinators().filter(|&node| self.epoch_of(node).is_none()) {
            let side: Vec<String> = self.side_of(coordinator).map(|node| node.to_string()).collect();
            console.say_bad(format!(
                "{coordinator} is the coordinator of {}, but cannot write without a majority.",
                side.join(", ")
            ));
        }
    }

    /// Prints the total message counts of the winner's side.
    pub(crate) fn report_messages(&self, winner: u32, console: &mut Console) {
        let (mut election, mut ok, mut won, mut challengers, mut challenges) = (0u64, 0u64, 0u64, 0, None);
        for (node, sent) in self.side_of(winner).filter_map(|node| Some((node, self.nodes.get(&node)?.messages?))) {
            election = election.saturating_add(sent.election);
            ok = ok.saturating_add(sent.ok);
            won = won.saturating_add(sent.won);
            if node == winner {
                challenges = Some(sent.ok);
            } else {
                challengers += u64::from(sent.election > 0);
            }
        }
        // Print no total if some challengers have left since the election, because their messages would be missing from
        // the sum.
        if challenges.is_none_or(|challenges| challengers < challenges) {
            return;
        }
        let total = election.saturating_add(ok).saturating_add(won);
        let noun = if total == 1 { "message" } else { "messages" };
        console.put("messages", json!({ "election": election, "ok": ok, "won": won }));
        console.say(format!("Electing {winner} took {total} {noun}: {election} election, {ok} ok, {won} I won."));
    }
}

fn reaches(status: &StrongStatus, node: u32) -> bool {
    status.hears.iter().any(|peer| peer.number() == node)
}
