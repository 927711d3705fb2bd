//! A running scenario: the actions that all scripts share, and the recording of its trace.

use std::collections::BTreeMap;
use std::sync::atomic::AtomicBool;
use std::time::Instant;

use serde::de::IgnoredAny;
use serde_json::json;
use synod_lab::explain::list;
use synod_lab::topics::{Caption, NodeState, Progress, Setting, Topic, focus, interleave};
use synod_lab::trace::merge::{Part, merge};
use synod_lab::trace::{Event, Facts, Header, Kind, Trace};
use synod_protocol::types::NodeId;

use super::Played;
use super::lab::{Lab, TTL_MS};
use crate::api::{MAX_EVENTS, TracePage};
use crate::control::{self, Error, Nodes, numbers};
use crate::rpc::topics::{States, text_of};

/// The cluster's leader and state after the nodes have converged.
pub(super) struct Converged {
    /// The leader, or the node with the highest ID if the topic has none.
    pub(super) leader: NodeId,
    pub(super) state: NodeState,
}

pub(super) struct Run<'a> {
    pub(super) lab: Lab<'a>,
    pub(super) topic: Topic,
    pub(super) page_node: Option<NodeId>,
    pub(super) setting: Setting,
    pub(super) events: Vec<Event>,
    pub(super) notices: Vec<String>,
    /// The number of the next event to fetch from each node that is up.
    cursors: BTreeMap<NodeId, u64>,
    began: Instant,
}

impl<'a> Run<'a> {
    /// Creates a run after checking that the lab is suitable. Does not change the lab.
    pub(super) fn new(
        nodes: &'a impl Nodes,
        topic: Topic,
        page_node: Option<NodeId>,
        interrupted: &'a AtomicBool,
    ) -> Result<Self, Error> {
        let statuses = control::statuses(nodes)?;
        let newest = statuses.values().max_by_key(|status| status.log.as_ref().map(|log| log.committed));
        let newest = newest.ok_or_else(|| Error::Unavailable("unavailable: no node is up; start one".to_owned()))?;
        let mut members: Vec<NodeId> = newest.members.iter().map(|member| member.node).collect();
        members.sort_unstable();
        if members.len() < 3 || statuses.values().any(|status| status.mode != "lab") {
            return Err(Error::Refused("a scenario needs a lab of at least three nodes; nothing was done".to_owned()));
        }
        let lab = Lab::new(nodes, members, interrupted);
        if control::call_all::<TracePage>(&lab, "lab.trace", &(0, 0))?.values().any(|page| !page.on) {
            return Err(Error::Refused("a scenario needs traces: run 'trace on'; nothing was done".to_owned()));
        }
        let (setting, events, notices, cursors) = Default::default();
        Ok(Self { lab, topic, page_node, setting, events, notices, cursors, began: Instant::now() })
    }

    /// Clears all faults, starts all nodes, and selects the election algorithm for the topic. Returns the leader and
    /// the other nodes. Except in the Bully topic, the leader is a node that the scenario may crash.
    pub(super) fn prepare(&mut self) -> Result<(NodeId, Vec<NodeId>), Error> {
        control::end_faults(&self.lab)?;
        let before = self.lab.states()?;
        for node in self.lab.others(&Vec::from_iter(before.keys().copied())) {
            control::start(&self.lab, node)?;
            self.notices.push(format!("{node} was down, and was started before the scenario."));
        }
        let is_textbook = self.topic == Topic::Bully;
        if self.has_leader() && before.values().any(|state| state.textbook != is_textbook) {
            let (mode, notice) = match is_textbook {
                true => ("textbook", "The lab now runs the textbook's election; 'elect default' switches back."),
                false => ("default", "The lab runs its default election again."),
            };
            control::call_all::<IgnoredAny>(&self.lab, "bully.mode", &(mode,))?;
            self.notices.push(notice.to_owned());
        }
        let wanted = self.lab.others(self.page_node.as_slice()).pop();
        let leader = self.lab.poll("the leadership transfer", || {
            let leader = self.converge()?.leader;
            if is_textbook || !self.has_leader() || Some(leader) == wanted {
                return Ok(Some(leader));
            }
            // The next poll shows whether the leadership transfer has succeeded.
            _ = self.lab.rpc(leader, "cluster.transfer", json!([wanted]));
            Ok(None)
        })?;
        Ok((leader, self.lab.others(&[leader])))
    }

    const fn has_leader(&self) -> bool {
        !matches!(self.topic, Topic::Eventual | Topic::Quorum)
    }

    /// Waits until the nodes agree, apart from those that are down or cut off.
    pub(super) fn converge(&self) -> Result<Converged, Error> {
        self.lab.poll("the nodes to converge", || {
            let mut cluster = self.lab.states()?;
            cluster.retain(|node, _| !self.setting.cut_off.contains(&node.number()));
            let is_highest = !self.has_leader() || self.topic == Topic::Bully;
            let leader = cluster.iter().rfind(|(_, state)| is_highest || state.leads());
            let leader = leader.filter(|(_, leader)| {
                cluster.values().all(|state| match self.topic {
                    Topic::Eventual => state.eventual == leader.eventual,
                    // Registers do not converge by themselves, since only reads and writes repair them. So there is
                    // nothing to wait for.
                    Topic::Quorum => true,
                    _ => {
                        let is_applied = state.entries.iter().all(|entry| entry.progress == Progress::Applied);
                        // A node that has installed a snapshot may have no entry.
                        let is_current = state.entries.last().is_none_or(|last| Some(last) == leader.entries.last());
                        let follows = (state.coordinator, &state.epoch) == (leader.coordinator, &leader.epoch);
                        leader.leads() && leader.coordinator.is_some() && follows && is_current && is_applied
                    }
                })
            });
            Ok(leader.map(|(&leader, state)| Converged { leader, state: state.clone() }))
        })
    }

    /// Starts the recording, with a first caption.
    pub(super) fn begin(&mut self, what: &str, why: &str) -> Result<(), Error> {
        // Start recording states before reading the trace cursors, so that each node's first state is current.
        control::call_all::<IgnoredAny>(&self.lab, "lab.state", &(i32::MAX, TTL_MS))?;
        let pages: BTreeMap<NodeId, TracePage> = control::call_all(&self.lab, "lab.trace", &(0, 0))?;
        self.cursors = pages.into_iter().map(|(node, page)| (node, page.last)).collect();
        for node in self.lab.others(&Vec::from_iter(self.cursors.keys().copied())) {
            self.record_crash(node);
        }
        self.narrate("the scenario begins", what, why)
    }

    /// Adds a caption for the whole cluster, after all events so far.
    pub(super) fn narrate(&mut self, label: &str, what: &str, why: &str) -> Result<(), Error> {
        self.collect().map(|()| self.events.push(self.caption(None, label, what, why)))
    }

    /// Adds a caption about one node or its client, after all events so far.
    pub(super) fn narrate_at(&mut self, node: NodeId, label: &str, what: &str, why: &str) -> Result<(), Error> {
        self.collect().map(|()| self.events.push(self.caption(Some(node), label, what, why)))
    }

    fn caption(&self, node: Option<NodeId>, label: &str, what: &str, why: &str) -> Event {
        let caption = Caption { topic: self.topic, what: what.into(), why: why.into(), setting: self.setting.clone() };
        Event { us: self.events.last().and_then(|last| last.us), ..caption.event(node.map(NodeId::number), label) }
    }

    /// Fetches the new events and state changes of all nodes.
    pub(super) fn collect(&mut self) -> Result<(), Error> {
        let mut parts = Vec::new();
        for (&node, cursor) in &mut self.cursors {
            let failed = |error| Error::Call(node, error);
            let asked_us = self.began.elapsed().as_micros() as i64;
            let mut page: TracePage = self.lab.call(node, "lab.trace", &(*cursor, MAX_EVENTS)).map_err(failed)?;
            let states: States = self.lab.call(node, "lab.state", &(*cursor, TTL_MS)).map_err(failed)?;
            interleave(&mut page.events, &states.changes, page.next, page.now_us);
            *cursor = page.next;
            let offset_us = asked_us.saturating_sub_unsigned(page.now_us);
            parts.push(Part { node: node.number(), offset_us, rows: page.events });
        }
        self.events.extend(merge(numbers(&self.lab.members), parts).events);
        Ok(())
    }

    pub(super) fn crash(&mut self, node: NodeId, what: &str, why: &str) -> Result<(), Error> {
        self.collect()?;
        control::crash(&self.lab, node)?;
        self.cursors.remove(&node);
        self.events.push(Event { kind: Kind::Crash, ..self.caption(Some(node), "killed", what, why) });
        Ok(())
    }

    fn record_crash(&mut self, node: NodeId) {
        let event = self.caption(Some(node), "killed", "", "");
        self.events.push(Event { kind: Kind::Crash, name: None, about: Facts::default(), ..event });
    }

    pub(super) fn start(&mut self, node: NodeId, what: &str, why: &str) -> Result<(), Error> {
        self.collect()?;
        self.events.push(Event { kind: Kind::Start, ..self.caption(Some(node), "started", what, why) });
        control::start(&self.lab, node)?;
        // Skip the restarted node's first trace event, because the caption already reports the start.
        self.cursors.insert(node, 1);
        Ok(())
    }

    pub(super) fn partition(&mut self, side: &[NodeId], why: &str) -> Result<(), Error> {
        self.setting.cut_off = numbers(side);
        self.narrate("partition", &format!("A partition cuts off {}.", list(&numbers(side))), why)?;
        for other in self.lab.others(side) {
            side.iter().try_for_each(|&node| self.lab.cut(node, other).and_then(|()| self.lab.cut(other, node)))?;
        }
        Ok(())
    }

    pub(super) fn heal(&mut self, why: &str) -> Result<Converged, Error> {
        self.setting.cut_off.clear();
        self.narrate("the partition heals", "The partition heals.", why)?;
        control::end_faults(&self.lab)?;
        self.converge()
    }

    /// Ends the scenario's faults and the recording, also after an error.
    pub(super) fn clean_up(&self) -> Result<(), Error> {
        if self.cursors.is_empty() {
            return Ok(());
        }
        control::end_faults(&self.lab)?;
        control::call_all::<IgnoredAny>(&self.lab, "lab.state", &(i32::MAX, 0)).map(drop)
    }

    pub(super) fn publish(mut self) -> Played {
        focus(&mut self.events, self.topic);
        let trace = Trace { header: Header::of(numbers(&self.lab.members)), events: self.events };
        if let Err(error) = control::call_all::<IgnoredAny>(&self.lab, "lab.replay", &(text_of(&trace),)) {
            self.notices.push(format!("The stage cannot replay this run: {error}"));
        }
        Played { trace, notices: self.notices }
    }
}
