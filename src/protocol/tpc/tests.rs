//! The cluster for the scripts and the simulation, and tests of single rules.

mod scripts;
mod simulation;
mod state_loss;

use std::assert_matches;

use rand::SeedableRng;

use super::*;
use crate::host::Sender;
use crate::recovery::state::DurableState as RecoveryState;
use crate::registry::state::Persistent as _;
use crate::testing::cluster::{Adapter, Cluster, Envelope, Node, members};
use crate::{Event, Message as AnyMessage, Record as AnyRecord, registry, wire};

type TpcCluster = Cluster<TpcAdapter>;

struct TpcAdapter {
    members: Members,
    /// An injected defect: rows with this prefix are never saved.
    unsaved: Option<&'static str>,
    /// Whether each transaction that has ended on some disk was committed.
    known: BTreeMap<TransactionId, bool>,
    /// The responses to clients.
    results: Vec<Result<Done, Failure>>,
}

impl Node for Tpc {
    fn receive(&mut self, sender: Sender, message: AnyMessage, out: &mut Out) {
        self.on_message(sender.from, tpc_message(&message).clone(), out);
    }

    fn tick(&mut self, out: &mut Out) {
        self.on_tick(out);
    }

    fn finish(&mut self, _: &mut Out) {
        self.check_invariants();
    }
}

impl Adapter for TpcAdapter {
    type Node = Tpc;

    const KINDS: &'static [&'static str] = &["prepare", "vote", "commit", "abort", "acknowledge", "inquire"];

    /// Starts a node. Every crash counts as a power failure, so unsynced records are lost.
    fn start(cluster: &mut TpcCluster, id: NodeId) {
        cluster.unsynced.remove(&id);
        let (rows, seed) = (&cluster.disks[&id].registered.tpc, cluster.starts.values().sum());
        let incarnation = cluster.disks[&id].recovery.life.incarnation;
        cluster.nodes.insert(id, start(id, &cluster.adapter.members, incarnation, rows, seed));
    }

    fn kind(message: &AnyMessage) -> &'static str {
        wire::name(tpc_message(message)).trim_start_matches("tpc.")
    }

    fn save(cluster: &mut TpcCluster, id: NodeId, record: AnyRecord, sync: bool) {
        let mut change = Tpc::saved(&record).unwrap().clone();
        // Every record contains the incarnation, so the output omits it.
        let mut shown = change.clone();
        shown.rows.remove("incarnation");
        let verb = if sync { "saves" } else { "notes" };
        cluster.print(&format!("{id} {verb} {}", Rows::about(&shown).note.unwrap_or_default()));
        if let Some(prefix) = cluster.adapter.unsaved {
            change.rows.retain(|key, _| !key.starts_with(prefix));
        }
        cluster.write(id, AnyRecord::Registered(Box::new(registry::Record::Tpc(change))), sync);
    }

    fn send(cluster: &mut TpcCluster, envelope: Envelope) {
        let (from, to, message) = (envelope.sender.from, envelope.to, tpc_message(&envelope.message));
        let suffix = match () {
            () if cluster.is_held(&envelope) => ", held",
            () if !cluster.is_up(to) => ", lost",
            () => "",
        };
        let name = wire::name(message);
        cluster.print(&format!("{from} → {to} {name} {}{suffix}", message.about(name).note.unwrap_or_default()));
        cluster.send(envelope);
    }

    fn notify(cluster: &mut TpcCluster, id: NodeId, event: Event) {
        match event {
            Event::Done { done, .. } => {
                let result = done.of::<Tpc>().unwrap();
                let text = result.as_ref().map_or_else(ToString::to_string, |done| match done.silent.as_slice() {
                    [] => format!("{} is committed", done.id),
                    silent => format!("{} is committed, not acknowledged by {}", done.id, trace::nodes(silent)),
                });
                cluster.print(&format!("{id} answers: {text}"));
                cluster.adapter.results.push(result);
            }
            Event::Ignored { from, reason } => cluster.print(&format!("{id} ignores {from}: {reason}")),
            event => panic!("{event:?}"),
        }
    }

    fn deliver(cluster: &mut TpcCluster, envelope: Envelope) {
        cluster.receive(envelope, None);
        cluster.check().unwrap();
    }
}

impl TpcCluster {
    fn with_nodes(count: u32) -> Self {
        let adapter =
            TpcAdapter { members: members(count), unsaved: None, known: BTreeMap::new(), results: Vec::new() };
        let mut cluster = Self::new(adapter, members(count).iter(), 0);
        cluster.start_all();
        cluster
    }

    fn ask(&mut self, id: NodeId, ask: Ask, deadline_ticks: u64) {
        self.step(id, |tpc, out| tpc.ask(RequestId(1), ask, deadline_ticks, out));
    }

    /// Checks the invariants of all disks together.
    fn check(&mut self) -> Result<(), String> {
        let states =
            self.disks.iter().map(|(&id, disk)| (id, DurableState::of(&disk.registered.tpc).unwrap())).collect();
        invariants::check(&states, &mut self.adapter.known)
    }
}

fn tpc_message(message: &AnyMessage) -> &Message {
    let AnyMessage::Registered(registry::Message::Tpc(message)) = message else { panic!("{message:?}") };
    message
}

/// Starts a node in this incarnation.
fn start(id: NodeId, members: &Members, incarnation: u64, rows: &Rows, seed: u64) -> Tpc {
    let life = BootId { incarnation, ..BootId::default() };
    let recovery = &RecoveryState { life, ..RecoveryState::default() };
    let start = Start { id, founders: members, members, recovery };
    Tpc::new(start, (), rows.clone(), Pcg64Mcg::seed_from_u64(seed))
}

/// Moves money from one account to another.
fn transfer(amount: i64, from: (NodeId, &str), to: (NodeId, &str)) -> Ask {
    let mut ask = Ask::default();
    for ((node, account), change) in [(from, -amount), (to, amount)] {
        *ask.0.entry(node).or_default().entry(account.into()).or_default() += change;
    }
    ask
}

#[test]
fn invalid_accounts_transactions_and_senders_are_rejected() {
    let mut cluster = TpcCluster::with_nodes(2);
    let [one, other, non_member] = [8000, 8001, 9000].map(|id| NodeId::new(id).unwrap());
    let mut open = |account: &str, balance| cluster.step(one, |node, out| node.open(account, balance, out)).unwrap();
    assert_eq!((open("A", 5), open("A", 5).is_ok()), (Ok(()), false));
    assert!(open("", 5).is_err() && open("B", -1).is_err() && open("B", MAX_BALANCE + 1).is_err());
    let one_sided = Ask([(one, [("A".into(), 5)].into())].into());
    for ask in
        [Ask::default(), one_sided, transfer(1, (one, "A"), (non_member, "B")), transfer(1, (one, "A"), (one, "A"))]
    {
        cluster.ask(one, ask, 10);
        assert_matches!(cluster.adapter.results.pop(), Some(Err(Failure::Invalid(_))));
    }
    let message = Message::Prepare { id: "1.8000".parse().unwrap(), changes: [("A".into(), 5)].into() };
    for from in [other, non_member, NodeId::GUEST] {
        cluster.step(one, |node, out| node.on_message(from, message.clone(), out));
    }
    assert!(cluster.in_flight.is_empty() && cluster.nodes[&one].durable().prepared.is_empty());
}

/// Corruption of another protocol's state also begins a new incarnation, but leaves the accounts intact.
#[test]
fn only_total_state_loss_closes_the_accounts() {
    let mut cluster = TpcCluster::with_nodes(1);
    let id = NodeId::new(8000).unwrap();
    cluster.step(id, |node, out| node.open("A", 5, out)).unwrap().unwrap();
    let start = |incarnation, rows: &Rows| start(id, &cluster.adapter.members, incarnation, rows, 1);
    let (part, all) = (BootId::renewed(0, 7, false), BootId::renewed(0, 7, true));
    assert_eq!(start(part, &cluster.disks[&id].registered.tpc).durable().accounts["A"], 5);
    assert!(start(all, &cluster.disks[&id].registered.tpc).durable().accounts.is_empty());
    assert!(start(all, &Rows::new()).last_sequence > 0, "its counters must be new ones");
}

#[test]
fn transactions_older_than_all_retained_records_count_as_ended() {
    let mut durable = DurableState::default();
    let id = |counter| TransactionId { coordinator: NodeId::new(8000).unwrap(), counter };
    for counter in 10..5000 {
        assert!(!durable.has_ended(id(counter)));
        durable.apply(&Record::Ended { id: id(counter), commits: counter % 2 == 0 });
        assert!(durable.has_ended(id(counter)) && durable.has_ended(id(10)));
    }
    assert!(durable.ended.values().map(BTreeMap::len).sum::<usize>() <= 1000);
}

/// On a full disk the ID's reservation may be unsaved, so a later transaction could commit under the same ID.
#[test]
pub(crate) fn abort_on_a_full_disk_omits_the_transaction_id() {
    let id: TransactionId = "3.8000".parse().unwrap();
    let refusal = Refusal { account: "A".into(), reason: Reason::Busy };
    for aborted in [Failure::Refused(id, id.coordinator, refusal), Failure::Unavailable(id, vec![id.coordinator])] {
        assert_eq!(Tpc::withheld(Err(aborted), false), Err(Failure::NoRoom));
    }
}

#[test]
fn messages_round_trip_through_the_wire_format() {
    let id: TransactionId = "3.8000".parse().unwrap();
    let refusal = Refusal { account: "A".into(), reason: Reason::Busy };
    let all = [
        (Message::Prepare { id, changes: [("A".into(), -20)].into() }, r#"{"id":"3.8000","changes":{"A":-20}}"#),
        (Message::Vote { id, refusal: None }, r#"{"id":"3.8000"}"#),
        (Message::Vote { id, refusal: Some(refusal) }, r#"{"id":"3.8000","refusal":{"account":"A","reason":"busy"}}"#),
        (Message::Commit { id }, r#"{"id":"3.8000"}"#),
        (Message::Abort { id }, r#"{"id":"3.8000"}"#),
        (Message::Acknowledge { id }, r#"{"id":"3.8000"}"#),
        (Message::Inquire { id }, r#"{"id":"3.8000"}"#),
    ];
    for (message, members) in all {
        let mut written = Vec::new();
        wire::write(&message, &mut serde_json::Serializer::new(&mut written)).unwrap();
        assert_eq!(String::from_utf8(written).unwrap(), members);
        let mut members = serde_json::Deserializer::from_str(members);
        assert_eq!(wire::read::<Message, _>(wire::name(&message), &mut members).unwrap(), message);
    }
    for text in ["", "3", "0.8000", "3.0", "+3.8000", "3.8000.1"] {
        assert!(text.parse::<TransactionId>().is_err(), "{text}");
    }
}
