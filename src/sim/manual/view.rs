//! The view of the current step, as plain data.

use std::collections::BTreeSet;

use serde::Serialize;
use synod_lab::diagram::{Picture, Scope};
use synod_lab::steps::Cells;
use synod_lab::trace::{Event, Header, Kind, Trace};
use synod_protocol::eventual::Eventual;
use synod_protocol::host::Host;
use synod_protocol::types::{Instance, NodeId};
use synod_protocol::values::shown;

use super::cells::cells;
use super::{Goal, MAX_EVENTS, Request, Session, narration};
use crate::Protocol;
use crate::world::manual::leads;

/// How many steps before and after the present one a view has.
const NEAR_STEPS: usize = 40;
/// The most rows of a picture.
const MAX_ROWS: usize = 40;

/// The present step of a [`Session`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct View {
    /// The protocol.
    pub protocol: Protocol,
    /// The name of the mistake that the nodes make.
    pub mistake: Option<&'static str>,
    /// The number of steps up to here.
    pub position: usize,
    /// The number of steps of the whole branch.
    pub length: usize,
    /// The time, in ticks of 10 ms.
    pub ticks: u64,
    /// Paxos: the instance of the last event, which the nodes' cells show.
    pub instance: Option<String>,
    /// All nodes.
    pub nodes: Vec<NodeView>,
    /// The links that are cut, as sender and receiver.
    pub cuts: Vec<(u32, u32)>,
    /// The messages in flight, the oldest first.
    pub flights: Vec<FlightView>,
    /// The steps of the branch near the present one.
    pub steps: Vec<StepView>,
    /// The invariants that are checked.
    pub invariants: Vec<&'static str>,
    /// The first violation up to here.
    pub violation: Option<ViolationView>,
    /// A sentence, if nodes have decided different values or several believe that they lead.
    pub conflict: Option<String>,
    /// The calls that clients can make: the verb, and an example of its argument if it has one.
    pub requests: Vec<(&'static str, Option<String>)>,
    /// The available goals, each with the phrase that follows "find me a way to".
    pub goals: Vec<(Goal, &'static str)>,
}

/// A node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct NodeView {
    /// The node ID.
    pub id: u32,
    /// `up`, `down`, `leads`, or `waits` while a seed has suspended it or slowed its disk.
    pub status: &'static str,
    /// Its state, as names and values; empty while it is down.
    pub cells: Vec<(&'static str, String)>,
    /// Its state, for the drawing of the cluster.
    pub acceptor: Cells,
    /// Paxos: the last value that a client has asked this node to propose.
    pub wants: Option<String>,
}

/// A message in flight.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct FlightView {
    /// The text that identifies this message in a choice, such as the part after `deliver`.
    pub name: String,
    /// The sender.
    pub from: u32,
    /// The receiver.
    pub to: u32,
    /// A summary of its content.
    pub text: String,
    /// Whether it is delayed.
    pub delayed: bool,
    /// Whether it is a heartbeat or the like, which pictures leave out.
    pub routine: bool,
    /// The message's name in traces, with which `text` begins.
    #[serde(skip)]
    pub kind: String,
    /// The value that it carries.
    #[serde(skip)]
    pub value: Option<String>,
}

/// A step of the branch.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct StepView {
    /// Its position; 0 is the beginning.
    pub position: usize,
    /// The description of its choice.
    pub sentence: String,
    /// Its effects, in sentences.
    pub effects: Vec<String>,
    /// Whether an invariant is violated by now.
    pub broken: bool,
    /// The alternative choices at this position, which begin other branches, each with its sentence.
    pub alternatives: Vec<(String, String)>,
}

/// A violated invariant.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct ViolationView {
    /// The step that violated it.
    pub position: usize,
    /// The invariant's name.
    pub rule: String,
    /// The node that violated it, and how.
    pub what: String,
}

impl Session {
    /// The view of the current step.
    #[must_use]
    pub fn view(&self) -> View {
        let (world, protocol) = (&self.state.world, self.setup().protocol);
        let instance = self.last_events().find_map(|event| event.about.instance.clone());
        let shown: Option<Instance> = instance.as_ref().and_then(|name| name.parse().ok());
        let flights = self.state.flights().map(|(name, flight)| {
            let about = flight.message.about();
            FlightView {
                name: name.to_string(),
                from: flight.from.number(),
                to: flight.to.number(),
                text: narration::message(&flight.message),
                delayed: flight.is_delayed,
                routine: flight.is_routine,
                value: about.value.as_ref().map(synod_protocol::values::shown),
                kind: about.name.unwrap_or_default().into_owned(),
            }
        });
        let length = self.branch.len() - 1;
        let near = self.position.saturating_sub(NEAR_STEPS)..=length.min(self.position + NEAR_STEPS);
        View {
            protocol,
            mistake: self.setup().mistake.map(|mistake| mistake.name),
            position: self.position,
            length,
            ticks: world.now(),
            instance,
            nodes: world.ids().iter().map(|&node| self.node(node, shown.as_ref())).collect(),
            cuts: world.cuts().into_iter().map(|(from, to)| (from.number(), to.number())).collect(),
            flights: flights.collect(),
            steps: near.map(|position| self.step(position)).collect(),
            invariants: world.rules().collect(),
            violation: world.broken().map(|broken| ViolationView {
                position: self.past().position(|step| step.is_broken).unwrap_or_default(),
                rule: broken.rule.clone(),
                what: broken.what.trim_start_matches("default: ").to_owned(),
            }),
            conflict: self.conflict(),
            requests: Request::examples(protocol, self.state.calls.len()).iter().map(Request::words).collect(),
            goals: Goal::of(protocol).iter().map(|&goal| (goal, goal.words())).collect(),
        }
    }

    /// The space-time diagram of the last steps, without routine messages and those that are still in flight.
    #[must_use]
    pub fn picture(&self) -> Picture {
        let ends = self.last_events().filter(|event| matches!(event.kind, Kind::Receive | Kind::Lose | Kind::Hold));
        let ended: BTreeSet<&Option<String>> = ends.map(|event| &event.message).collect();
        let visible = self.last_events().filter(|event| event.kind != Kind::Send || ended.contains(&event.message));
        let mut events: Vec<Event> = visible.cloned().collect();
        events.reverse();
        let header = Header::of(self.state.world.ids().iter().map(|node| node.number()).collect());
        let scope = if self.setup().protocol == Protocol::Paxos { Scope::Fitting } else { Scope::All };
        Picture::of(&Trace { header, events }, scope, MAX_ROWS)
    }

    /// The ID and text of each post on a node's board: the eventual board if that is the protocol, or else the strong
    /// board.
    #[must_use]
    pub fn posts(&self, node: u32) -> Vec<(String, String)> {
        let host = self.host(node);
        if self.setup().protocol == Protocol::Eventual {
            let posts = host.and_then(Host::protocol::<Eventual>).into_iter().flat_map(|it| it.board().posts(None));
            return posts.map(|(id, _, text)| (id.to_string(), text.to_string())).collect();
        }
        let posts =
            host.and_then(Host::strong).into_iter().flat_map(|it| it.services().board_list(0, MAX_ROWS).entries);
        posts.map(|(id, post)| (format!("#{id}"), post.text.to_string())).collect()
    }

    /// The coordinator according to `node`.
    #[must_use]
    pub fn coordinator(&self, node: u32) -> Option<u32> {
        self.host(node)?.strong()?.bully().elected().map(NodeId::number)
    }

    fn host(&self, node: u32) -> Option<&Host> {
        self.state.world.hosts().find(|host| host.id().number() == node)
    }

    /// The most recent events, newest first.
    fn last_events(&self) -> impl Iterator<Item = &Event> {
        self.past().rev().flat_map(|step| step.events.iter().rev()).take(MAX_EVENTS)
    }

    fn node(&self, node: NodeId, instance: Option<&Instance>) -> NodeView {
        let host = self.state.world.host(node);
        let status = match host {
            None => "down",
            Some(_) if self.state.world.is_waiting(node) => "waits",
            Some(host) if leads(host).is_some() => "leads",
            Some(_) => "up",
        };
        let cells = host.map(|host| cells(self.setup().protocol, host, instance)).unwrap_or_default();
        let state = host.and_then(|host| host.paxos().cached_state(&instance.cloned().unwrap_or_default()).cloned());
        let state = state.unwrap_or_default();
        let acceptor = Cells {
            node: node.number(),
            promised: state.promised.map(|ballot| ballot.to_string()),
            accepted_ballot: state.accepted.as_ref().map(|(ballot, _)| ballot.to_string()),
            accepted_value: state.accepted.map(|(_, value)| shown(&value)),
            decided: state.decided.map(|(_, value)| shown(&value)),
            down: host.is_none(),
            leads: status == "leads",
        };
        let wants = self.state.calls.iter().rev().find_map(|(called, request)| match request {
            Request::Propose(value) if *called == node => Some(value.clone()),
            _ => None,
        });
        NodeView { id: node.number(), status, cells, acceptor, wants }
    }

    fn step(&self, position: usize) -> StepView {
        let step = &self.steps[self.branch[position]];
        let siblings = self.branch[..position].last().into_iter().flat_map(|&parent| &self.steps[parent].children);
        let others = siblings.filter(|&&other| other != self.branch[position]).map(|&other| &self.steps[other]);
        let others = others.filter_map(|other| Some((other.choice.as_ref()?.to_string(), other.sentence.clone())));
        let (sentence, effects) = (step.sentence.clone(), step.effects.clone());
        StepView { position, sentence, effects, broken: step.is_broken, alternatives: others.collect() }
    }

    fn conflict(&self) -> Option<String> {
        let values = self.state.decided.iter().map(|(value, node)| format!("{node} has learned '{}'", shown(value)));
        let hosts = self.state.world.hosts();
        let leaders = hosts.filter_map(|host| Some(format!("{} leads in epoch {}", host.id(), leads(host)?)));
        let mut claims: Vec<String> = values.chain(leaders).collect();
        claims.sort();
        let what = if self.state.decided.is_empty() { "Several nodes claim leadership" } else { "The nodes disagree" };
        (claims.len() > 1).then(|| format!("{what}: {}.", claims.join(", and ")))
    }
}
