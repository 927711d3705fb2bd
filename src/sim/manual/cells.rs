//! The few values that summarise a node's protocol state.

use std::fmt::Display;

use synod_protocol::eventual::Eventual;
use synod_protocol::host::Host;
use synod_protocol::overlay::Overlay;
use synod_protocol::overlay::chord::Phase;
use synod_protocol::register::Register;
use synod_protocol::tpc::Tpc;
use synod_protocol::types::Instance;
use synod_protocol::values::shown;

use crate::Protocol;

/// Names and values.
pub(super) type Cells = Vec<(&'static str, String)>;

/// The most items of a list in a cell.
const MAX_ITEMS: usize = 6;

/// Summarises a node's state. For Paxos it shows `instance`, or the default instance if that is `None`.
pub(super) fn cells(protocol: Protocol, host: &Host, instance: Option<&Instance>) -> Cells {
    let cells = match protocol {
        Protocol::Paxos => Some(acceptor(host, &instance.cloned().unwrap_or_default())),
        Protocol::Bully => election(host),
        Protocol::Log => log(host),
        Protocol::Eventual => host.protocol().map(board),
        Protocol::Register => host.protocol().map(register),
        Protocol::Overlay => host.protocol().map(ring),
        Protocol::Tpc => host.protocol().map(accounts),
    };
    cells.unwrap_or_default()
}

fn acceptor(host: &Host, instance: &Instance) -> Cells {
    let state = host.paxos().cached_state(instance).cloned().unwrap_or_default();
    vec![
        ("promised", list(state.promised)),
        ("accepted", list(state.accepted.map(|(ballot, value)| format!("'{}' in {ballot}", shown(&value))))),
        ("learned", list(state.decided.map(|(_, value)| format!("'{}'", shown(&value))))),
    ]
}

fn election(host: &Host) -> Option<Cells> {
    let status = host.strong()?.bully().status();
    Some(vec![
        ("state", format!("{:?}", status.state).to_lowercase()),
        ("leader", list(status.leader)),
        ("epoch", list(status.epoch)),
        ("reachable", list(status.hears)),
    ])
}

fn log(host: &Host) -> Option<Cells> {
    let strong = host.strong()?;
    let durable = strong.log().durable();
    Some(vec![
        ("promised", list(durable.promised)),
        ("entries", durable.length().to_string()),
        ("committed", durable.committed.to_string()),
        ("value", list(crate::check::log::written(strong.services()).as_ref().map(shown))),
    ])
}

fn board(eventual: &Eventual) -> Cells {
    let board = eventual.board();
    let deleted = board.durable().entries.iter().filter(|(_, entry)| entry.text.is_none());
    vec![
        ("posts", list(board.posts(None).map(|(_, _, text)| format!("'{text}'")))),
        ("tombstones", list(deleted.map(|(id, _)| id))),
        ("version vector", list(board.durable().versions.iter().map(|(node, clock)| format!("{clock}.{node}")))),
    ]
}

fn register(register: &Register) -> Cells {
    let held = || register.durable().registers.values();
    vec![("value", list(held().map(|held| shown(&held.value)))), ("timestamp", list(held().map(|held| held.timestamp)))]
}

fn ring(overlay: &Overlay) -> Cells {
    let chord = overlay.chord();
    let keys = chord.items().iter();
    let keys = keys.filter_map(|(key, version)| Some(format!("{}={}", key.as_str(), shown(version.value.as_ref()?))));
    vec![
        ("in the ring", if *chord.phase() == Phase::Joined { "yes" } else { "no" }.to_owned()),
        ("predecessor", list(chord.virtuals().iter().filter_map(|point| Some(point.predecessor?.0.node)))),
        ("successor", list(chord.virtuals().iter().filter_map(|point| Some(point.successors.first()?.node)))),
        ("keys", list(keys)),
    ]
}

fn accounts(tpc: &Tpc) -> Cells {
    let durable = tpc.durable();
    let prepared = durable.prepared.iter().map(|(id, changes)| format!("{:+} for {id}", changes.values().sum::<i64>()));
    vec![
        ("balance", list(durable.accounts.values())),
        ("prepared", list(prepared)),
        ("committing", list(durable.committed.keys())),
    ]
}

fn list(items: impl IntoIterator<Item = impl Display>) -> String {
    let mut items = items.into_iter();
    let mut texts: Vec<String> = items.by_ref().take(MAX_ITEMS).map(|item| item.to_string()).collect();
    texts.extend(items.next().map(|_| "…".to_owned()));
    if texts.is_empty() { "none".to_owned() } else { texts.join(", ") }
}
