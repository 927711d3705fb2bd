//! A running scenario: the actions that all scripts share, and the recording of its trace.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::AtomicBool;
use std::time::Instant;

use serde::de::IgnoredAny;
use serde_json::{Value, json};
use synod_lab::explain::list;
use synod_lab::topics::{Caption, NodeState, Progress, Setting, Topic, focus_on, interleave};
use synod_lab::trace::merge::{Part, merge};
use synod_lab::trace::{Event, Facts, Family, Header, Kind, Name, Trace};
use synod_protocol::types::NodeId;

use super::Played;
use super::lab::{Cluster, Lab, TTL_MS};
use crate::api::{MAX_EVENTS, TracePage};
use crate::control::{self, Error, Nodes, STEP_TIMEOUT, numbers};
use crate::rpc::topics::{States, text_of};

/// What the Bully scenarios show.
const ELECTION: &[Name] =
    &[Name::Stands, Name::TextbookElection, Name::TextbookOk, Name::Wins, Name::TextbookWon, Name::Coordinates];
/// A write's messages, up to the followers' notification of the commit index.
pub(super) const REPLICATION: &[Name] = &[Name::LogForward, Name::LogAccept, Name::LogAccepted];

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
    pub(super) results: Value,
    /// The kinds of event that the trace shows, of those that are fetched next.
    pub(super) shown: &'static [Name],
    /// The indexes of the events that it shows.
    selected: BTreeSet<usize>,
    /// The last log index before the recording. Late messages about the entries up to it are not shown.
    base_index: u64,
    /// Whether the run has begun to change the lab.
    is_prepared: bool,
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
        if members.len() < if topic == Topic::Quorum { 2 } else { 3 }
            || statuses.values().any(|status| status.mode != "lab")
        {
            return Err(Error::Refused("a scenario needs a lab of at least three nodes; nothing was done".to_owned()));
        }
        let lab = Lab::new(nodes, members, interrupted);
        let (setting, events, notices, results, selected, is_prepared, cursors) = Default::default();
        let (shown, began) = (if topic == Topic::Bully { ELECTION } else { &[] }, Instant::now());
        Ok(Self {
            lab,
            topic,
            page_node,
            setting,
            events,
            notices,
            results,
            shown,
            selected,
            base_index: 0,
            is_prepared,
            cursors,
            began,
        })
    }

    /// Clears all faults, starts all nodes, and selects the election algorithm for the topic. Returns the leader and
    /// the other nodes. Except in the Bully topic, the leader is a node that the scenario may crash. From now on no node
    /// suspects another, or starts an election, by itself.
    pub(super) fn prepare(&mut self) -> Result<(NodeId, Vec<NodeId>), Error> {
        if control::network::heal(&self.lab)? > 0 {
            self.notices.push("All links were healed before the scenario.".to_owned());
        }
        control::end_faults(&self.lab)?;
        self.is_prepared = true;
        let before = self.lab.states()?;
        for node in self.lab.others(&Vec::from_iter(before.keys().copied())) {
            control::start(&self.lab, node)?;
            self.notices.push(format!("{node} was down, and was started before the scenario."));
        }
        if control::call_all::<TracePage>(&self.lab, "lab.trace", &(0, 0))?.values().any(|page| !page.on) {
            control::call_all::<IgnoredAny>(&self.lab, "lab.trace.switch", &(true,))?;
            self.notices.push("Tracing is now on; 'trace off' switches back.".to_owned());
        }
        let is_textbook = self.topic == Topic::Bully;
        if self.has_leader() && before.values().any(|state| state.textbook != is_textbook) {
            let notice = match is_textbook {
                true => "The lab now runs the textbook's election; 'elect default' switches back.",
                false => "The lab runs its default election again.",
            };
            self.notices.push(notice.to_owned());
        }
        let spared = self.page_node.filter(|_| self.has_leader() && !is_textbook);
        let wanted = self.lab.others(spared.as_slice()).pop();
        let leader = self.lab.poll("a stable leader", || {
            self.release_timeouts()?;
            let leader = self.converge()?.leader;
            if Some(leader) != wanted {
                // The next poll shows whether the leadership transfer has succeeded.
                _ = self.lab.rpc(leader, "cluster.transfer", json!([wanted]));
                return Ok(None);
            }
            self.suspect(&self.lab.members, &[])?;
            // An election may have begun just before the timeouts were held.
            Ok(self.agreement(self.lab.states()?).map(|it| it.leader).filter(|&still| still == leader))
        })?;
        if self.has_leader() && before.iter().any(|(&node, state)| state.leads() && node != leader) {
            self.notices.push(format!("{leader} was made the leader before the scenario."));
        }
        Ok((leader, self.lab.others(&[leader])))
    }

    /// Holds the election timeouts of `nodes`, and lets them notice only the failure of `suspects`.
    pub(super) fn suspect(&self, nodes: &[NodeId], suspects: &[NodeId]) -> Result<(), Error> {
        let mut nodes = nodes.iter().filter(|_| self.has_leader());
        nodes.try_for_each(|&node| self.lab.rpc(node, "bully.mode", json!([self.mode(), TTL_MS, suspects])).map(drop))
    }

    /// Lets all nodes run the topic's election by themselves.
    pub(super) fn release_timeouts(&self) -> Result<(), Error> {
        if self.has_leader() {
            control::call_all::<IgnoredAny>(&self.lab, "bully.mode", &(self.mode(), 0))?;
        }
        Ok(())
    }

    fn mode(&self) -> &'static str {
        if self.topic == Topic::Bully { "textbook" } else { "default" }
    }

    const fn has_leader(&self) -> bool {
        !matches!(self.topic, Topic::Eventual | Topic::Quorum)
    }

    /// Waits until the nodes agree, apart from those that are down or cut off.
    pub(super) fn converge(&self) -> Result<Converged, Error> {
        self.lab.poll("the nodes to converge", || Ok(self.agreement(self.lab.states()?)))
    }

    fn agreement(&self, mut cluster: Cluster) -> Option<Converged> {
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
                    let is_current = state.last_index == leader.last_index;
                    let follows = (state.coordinator, &state.epoch) == (leader.coordinator, &leader.epoch);
                    leader.leads() && leader.coordinator.is_some() && follows && is_current && is_applied
                }
            })
        });
        leader.map(|(&leader, state)| Converged { leader, state: state.clone() })
    }

    /// Starts the recording, with a first caption.
    pub(super) fn begin(&mut self, what: &str, why: &str) -> Result<(), Error> {
        // Start recording states before reading the trace cursors, so that each node's first state is current.
        let states = control::call_all::<States>(&self.lab, "lab.state", &(i32::MAX, TTL_MS))?;
        self.base_index = states.values().map(|states| states.now.last_index).max().unwrap_or(0);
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

    /// Adds a caption to the narration, without a step of its own.
    pub(super) fn remark(&mut self, what: &str, why: &str) -> Result<(), Error> {
        self.collect().map(|()| self.events.push(Event { kind: Kind::Tell, ..self.caption(None, what, what, why) }))
    }

    fn caption(&self, node: Option<NodeId>, label: &str, what: &str, why: &str) -> Event {
        let caption = Caption { topic: self.topic, what: what.into(), why: why.into(), setting: self.setting.clone() };
        Event { us: self.events.last().and_then(|last| last.us), ..caption.event(node.map(NodeId::number), label) }
    }

    /// Fetches the new events and state changes of all nodes, until no message that the trace shows is in flight.
    pub(super) fn collect(&mut self) -> Result<(), Error> {
        let (lab, began, mut parts) = (self.lab.clone(), Instant::now(), Vec::new());
        let events = lab.poll("the messages to arrive", || {
            let new = self.fetch()?;
            // The nodes are fetched in turn, so a new receipt's send may still be missing.
            let mut rows = new.iter().flat_map(|part| &part.rows);
            let is_quiet = !rows.any(|row| row.kind == Kind::Receive && self.shown.contains(&row.name()));
            parts.extend(new);
            let events = merge(numbers(&lab.members), parts.clone()).events;
            // Other clients may keep the nodes busy.
            Ok((is_quiet && !self.is_in_flight(&events) || began.elapsed() > STEP_TIMEOUT).then_some(events))
        })?;
        for event in events {
            // Gates only direct the scenario, and so do cut links outside a partition.
            let is_drawn = match event.kind {
                Kind::Hold | Kind::Release => false,
                Kind::Lose => self.topic == Topic::Bully || !self.setting.cut_off.is_empty(),
                _ => true,
            };
            self.selected.extend((is_drawn && self.shows(&event)).then_some(self.events.len()));
            self.events.push(event);
        }
        Ok(())
    }

    fn shows(&self, event: &Event) -> bool {
        self.shown.contains(&event.name()) && event.about.counter.is_none_or(|index| index > self.base_index)
    }

    fn is_in_flight(&self, events: &[Event]) -> bool {
        let mut balances = BTreeMap::new();
        // The nodes do not record the loss of an Accept without entries.
        let shown = events.iter().filter(|event| self.shows(event) && event.about.entries != Some(0));
        for event in shown.filter(|event| self.lab.members.iter().any(|node| Some(node.number()) == event.peer)) {
            let change = if matches!(event.kind, Kind::Send | Kind::Release) { 1 } else { -1 };
            *balances.entry(&event.message).or_insert(0) += change;
        }
        balances.values().any(|&balance| balance > 0)
    }

    fn fetch(&mut self) -> Result<Vec<Part>, Error> {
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
        Ok(parts)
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
        // A new process records its states only on request. A later request would date them after the next caption.
        self.lab.rpc(node, "lab.state", json!([i32::MAX, TTL_MS])).map(drop)
    }

    pub(super) fn partition(&mut self, side: &[NodeId], why: &str) -> Result<(), Error> {
        self.setting.cut_off = numbers(side);
        self.narrate("partition", &format!("A partition cuts off {}.", list(&numbers(side))), why)?;
        for other in self.lab.others(side) {
            side.iter().try_for_each(|&node| self.lab.cut(node, other).and_then(|()| self.lab.cut(other, node)))?;
        }
        Ok(())
    }

    /// Heals the links. The gates stay as they are.
    pub(super) fn heal(&mut self, why: &str) -> Result<(), Error> {
        self.collect()?;
        self.setting.cut_off.clear();
        self.narrate("the partition heals", "The partition heals.", why)?;
        control::network::heal(&self.lab).map(drop)
    }

    /// Ends the scenario's faults and the recording, also after an error.
    pub(super) fn clean_up(&self) -> Result<(), Error> {
        if !self.is_prepared {
            return Ok(());
        }
        let (healed, released) = (control::end_faults(&self.lab), self.release_timeouts());
        healed.and(released)?;
        control::call_all::<IgnoredAny>(&self.lab, "lab.state", &(i32::MAX, 0)).map(drop)
    }

    pub(super) fn publish(mut self) -> Played {
        // A lock's messages get their names only now.
        let is_shown = |at, event: &Event| self.selected.contains(&at) || event.family() == Family::Lock;
        focus_on(&mut self.events, self.topic, is_shown);
        let trace = Trace { header: Header::of(numbers(&self.lab.members)), events: self.events };
        if let Err(error) = control::call_all::<IgnoredAny>(&self.lab, "lab.replay", &(text_of(&trace),)) {
            self.notices.push(format!("The stage cannot replay this run: {error}"));
        }
        Played { trace, notices: self.notices, results: self.results }
    }
}
