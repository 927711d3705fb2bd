//! Waits for the textbook election, and reports its coordinators and message counts.

use std::collections::BTreeMap;
use std::thread;
use std::time::{Duration, Instant};

use serde_json::json;
use synod::api::StrongStatus;
use synod::protocol::types::NodeId;

use crate::console::Console;
use crate::repl::command::services::leader::statuses;
use crate::repl::command::{Ended, Failed, Lab, Status};

/// How long to wait for the election. This is long enough even if the first winner crashes.
const TIMEOUT: Duration = Duration::from_secs(15);
const POLL: Duration = Duration::from_millis(50);
/// How long a result must hold. Nodes need 230 ms to notice that a link was cut.
const STABLE: Duration = Duration::from_millis(400);

/// The statuses of the running members, by ID.
pub(crate) struct Election(BTreeMap<u32, StrongStatus>);

impl Election {
    /// Waits until the election has ended on every side of a partition, or until the timeout.
    pub(crate) fn watch(lab: &Lab) -> Self {
        let started = Instant::now();
        let mut settled_since = None;
        loop {
            let running = statuses(lab).into_iter().filter_map(|(port, status)| Some((port.number(), status.ok()?)));
            let election = Self(running.filter(|(_, status)| status.member).collect());
            settled_since = election.is_settled().then(|| settled_since.unwrap_or_else(Instant::now));
            let is_stable = settled_since.is_some_and(|since| since.elapsed() >= STABLE);
            if is_stable || started.elapsed() > TIMEOUT || lab.is_interrupted() {
                return election;
            }
            thread::sleep(POLL);
        }
    }

    /// Whether every node follows the highest node that it can reach. If that coordinator can lead the log, the node
    /// must also know the coordinator's epoch.
    fn is_settled(&self) -> bool {
        let is_idle = |status: &StrongStatus| status.textbook.is_some() && status.messages.is_none();
        self.0.iter().filter(|(_, status)| !is_idle(status)).all(|(&id, status)| {
            let reached = status.hears.iter().map(|peer| peer.number());
            let highest = reached.filter(|peer| !self.0.get(peer).is_some_and(is_idle)).fold(id, u32::max);
            let leader = status.leader.map(NodeId::number);
            self.coordinator_of(id) == Some(highest)
                && self.0.get(&highest).is_some_and(|winner| {
                    if winner.eligible { leader >= Some(highest) } else { leader != Some(highest) }
                })
        })
    }

    pub(crate) fn coordinator_of(&self, node: u32) -> Option<u32> {
        self.0.get(&node)?.coordinator.map(NodeId::number)
    }

    /// The nodes that have elected this coordinator, including itself.
    fn side_of(&self, coordinator: u32) -> impl Iterator<Item = u32> {
        self.0.keys().copied().filter(move |&node| self.coordinator_of(node) == Some(coordinator))
    }

    fn coordinators(&self) -> impl Iterator<Item = u32> {
        self.0.keys().copied().filter(|&node| self.coordinator_of(node) == Some(node))
    }

    /// The epoch in which this node leads the log.
    fn epoch_of(&self, node: u32) -> Option<u64> {
        self.0.get(&node)?.epoch.filter(|epoch| epoch.node.number() == node).map(|epoch| epoch.round)
    }

    /// Reports the winner in the partition of `starter`, the node that started the election; by default, in the
    /// leader's partition.
    pub(super) fn report(&self, starter: Option<u32>, console: &mut Console) -> Ended {
        let winner = match starter {
            Some(node) => self.coordinator_of(node),
            None => self.coordinators().max_by_key(|&node| self.epoch_of(node)),
        };
        let winner = winner.ok_or_else(|| {
            Failed::new(Status::Unknown, "outcome unknown: the election has not ended yet; check again with 'leader'")
        })?;
        if let Some(epoch) = self.epoch_of(winner) {
            let count = self.side_of(winner).count();
            let noun = if count == 1 { "node" } else { "nodes" };
            console.put_all(json!({ "leader": winner, "epoch": epoch }));
            console.say_good(format!("{winner} won and is the leader in epoch {epoch}, according to {count} {noun}."));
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
        for (node, sent) in self.side_of(winner).filter_map(|node| Some((node, self.0.get(&node)?.messages?))) {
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
