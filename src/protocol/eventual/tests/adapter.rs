//! A cluster of real hosts that run only the board and the registers. Messages arrive at once and in order.

use std::collections::BTreeMap;

use crate::durable::Durable;
use crate::eventual::state::Operation;
use crate::eventual::{self, Eventual, Message as Eve};
use crate::host::{Host, Options};
use crate::quorum::Members;
use crate::register::state::Timestamped;
use crate::register::{Done, Failure, Message as Reg, Register};
use crate::registry::{self, Message as Any, Steps};
use crate::testing::cluster::{Adapter, Cluster, Envelope, members};
use crate::types::{NodeId, RequestId};
use crate::{Event, Message, Out};

pub(crate) type BoardCluster = Cluster<BoardAdapter>;

pub(crate) struct BoardAdapter {
    initial_members: Members,
    /// For each node that has seen a membership change, the members according to its log.
    changed_members: BTreeMap<NodeId, Members>,
    options: Options,
    /// Whether the output includes messages that only report progress.
    pub(super) prints_all: bool,
}

impl Adapter for BoardAdapter {
    type Node = Host;

    const KINDS: &'static [&'static str] = &["Spread", "Have", "Ask", "Tell", "Query", "Held", "Store", "Stored"];

    fn start(cluster: &mut BoardCluster, id: NodeId) {
        let Self { initial_members, options, .. } = &cluster.adapter;
        let host = Host::new(id, initial_members.clone(), *options, cluster.read(id), cluster.starts.values().sum());
        cluster.nodes.insert(id, host);
        cluster.set_members(id, &cluster.members_of(id).clone());
    }

    fn kind(message: &Message) -> &'static str {
        match message {
            Message::Registered(Any::Eventual(Eve::Spread(_))) => "Spread",
            Message::Registered(Any::Eventual(Eve::Have(_))) => "Have",
            Message::Registered(Any::Eventual(Eve::Ask(_))) => "Ask",
            Message::Registered(Any::Eventual(Eve::Tell(_))) => "Tell",
            Message::Registered(Any::Register(Reg::Query(_))) => "Query",
            Message::Registered(Any::Register(Reg::Held(_))) => "Held",
            Message::Registered(Any::Register(Reg::Store(_))) => "Store",
            Message::Registered(Any::Register(Reg::Stored(_))) => "Stored",
            _ => "other",
        }
    }

    fn send(cluster: &mut BoardCluster, envelope: Envelope) {
        let (text, is_notable) = describe(&envelope.message);
        if is_notable || cluster.adapter.prints_all {
            let suffix = match () {
                () if cluster.is_dropped(&envelope) || !cluster.is_up(envelope.to) => ", lost",
                () if cluster.is_held(&envelope) => ", held",
                () => "",
            };
            cluster.print(&format!("{} → {} {text}{suffix}", envelope.sender.from, envelope.to));
        }
        cluster.send(envelope);
    }

    fn notify(cluster: &mut BoardCluster, id: NodeId, event: Event) {
        match event {
            Event::Done { done, .. } => cluster.print(&format!("{id}: {}", show_done(&done.of::<Register>().unwrap()))),
            Event::Ignored { from, reason } => cluster.print(&format!("{id} ignores {from}: {reason}")),
            _ => {}
        }
    }
}

impl BoardCluster {
    pub(crate) fn with_nodes(count: u32, board: eventual::Options) -> Self {
        let registry =
            registry::Options { eventual: Some(board), register: Some(Default::default()), ..Default::default() };
        let options = Options { registry, lab: true, ..Options::default() };
        let adapter = BoardAdapter {
            initial_members: members(count),
            changed_members: BTreeMap::new(),
            options,
            prints_all: false,
        };
        let mut cluster = Self::new(adapter, members(count).iter(), 0);
        cluster.start_all();
        cluster
    }

    pub(super) fn board(&self, id: NodeId) -> &Eventual {
        self.nodes[&id].protocol().unwrap()
    }

    /// Starts a node that is about to join the cluster. No other node knows it yet.
    pub(super) fn add_node(&mut self, id: NodeId) {
        self.replace_disk(id, Durable::default());
        self.start(id);
    }

    /// The members in a node's log.
    pub(super) fn members_of(&self, id: NodeId) -> &Members {
        self.adapter.changed_members.get(&id).unwrap_or(&self.adapter.initial_members)
    }

    /// Sets the members in a node's log.
    pub(super) fn set_members(&mut self, id: NodeId, members: &Members) {
        self.adapter.changed_members.insert(id, members.clone());
        if self.is_up(id) {
            self.act(id, |board, out| board.meet(members, out));
        }
    }

    /// Applies a client's operation to a board.
    pub(super) fn act<T>(&mut self, id: NodeId, act: impl FnOnce(&mut Eventual, &mut Out) -> T) -> T {
        let result = self.step(id, |host, out| act(host.protocol_mut().unwrap(), out));
        self.deliver_due();
        result.expect("the node is up")
    }

    /// Makes a client's call to a register; its outcome appears in the output.
    pub(crate) fn call<T>(&mut self, id: NodeId, call: impl FnOnce(&mut Register, RequestId, &mut Out) -> T) -> T {
        let request = self.next_request();
        let result = self.step(id, |host, out| call(host.protocol_mut().unwrap(), request, out));
        self.deliver_due();
        result.expect("the node is up")
    }
}

fn show_operation(Operation { id, stamp, text }: &Operation) -> String {
    match text {
        Some(text) if id == stamp => format!("{id} {text:?}"),
        Some(text) => format!("{id} {text:?} by {stamp}"),
        None => format!("{id} deleted by {stamp}"),
    }
}

fn show_copy(held: Option<&Timestamped>) -> String {
    held.map_or_else(|| "nothing".to_owned(), |held| format!("{} of {}", held.value, held.timestamp))
}

/// A message's text, and whether scripts show it by default.
fn describe(message: &Message) -> (String, bool) {
    let Message::Registered(message) = message else { return (format!("{message:?}"), false) };
    match message {
        Any::Eventual(Eve::Spread(spread)) => (format!("Spread {}", show_operation(&spread.operation)), true),
        Any::Eventual(Eve::Have(have)) => (format!("Have {}", have.versions), false),
        Any::Eventual(Eve::Ask(ask)) => {
            let whole = if ask.whole { ", everything" } else { "" };
            let after = ask.after.map(|id| format!(", after {id}")).unwrap_or_default();
            (format!("Ask beyond {}{whole}{after}", ask.have.versions), ask.whole || ask.after.is_some())
        }
        Any::Eventual(Eve::Tell(tell)) => {
            let operations: Vec<String> = tell.operations.iter().map(show_operation).collect();
            let (whole, more) =
                (if tell.whole { "everything: " } else { "" }, if tell.more { ", and more" } else { "" });
            (format!("Tell {whole}{}{more}", operations.join(", ")), tell.whole || !operations.is_empty())
        }
        Any::Register(Reg::Query(query)) => (format!("Query {}", query.name), true),
        Any::Register(Reg::Held(answer)) => (format!("Held {}", show_copy(answer.held.as_ref())), true),
        Any::Register(Reg::Store(store)) => (format!("Store {} = {}", store.name, show_copy(Some(&store.held))), true),
        Any::Register(Reg::Stored(stored)) => (format!("Stored {}", stored.timestamp), true),
        message => (format!("{message:?}"), false),
    }
}

fn show_done(result: &Result<Done, Failure>) -> String {
    match result {
        Ok(Done::Written(timestamp)) => format!("written, {timestamp}"),
        Ok(Done::Read(found)) => format!("read {}", show_copy(found.as_ref())),
        Err(Failure::Unavailable { heard, needed }) => format!("unavailable, {} of {needed}", heard.len()),
        Err(Failure::Unknown { timestamp, stored, needed }) => {
            format!("unknown, {timestamp} is held by {} of {needed}", stored.len())
        }
        Err(failure) => format!("{failure:?}"),
    }
}
