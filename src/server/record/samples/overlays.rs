//! The messages of the overlays.

use synod_protocol::overlay::ring::{Point, Position};
use synod_protocol::overlay::{Item, Key, Message, Stamp, Version, chord, flood, index};
use synod_protocol::types::{NodeId, Value};

const ID: u64 = 1 << 60;
const AT: Position = Position(u64::MAX - 3);

fn node() -> NodeId {
    NodeId::new(8000).unwrap()
}

fn stamp() -> Stamp {
    Stamp { counter: Stamp::MAX_COUNTER, node: node() }
}

fn key() -> Key {
    Key::new("k\u{1f600} <&>").unwrap()
}

fn set() -> Version {
    Version { stamp: stamp(), value: Some(Value::new("<string>&lt;&amp;\u{e9}</string>")) }
}

fn removed_version() -> Version {
    Version { stamp: stamp(), value: None }
}

pub(super) fn items() -> Vec<Item> {
    [set(), removed_version()].map(|version| Item { key: key(), version }).into()
}

pub(super) fn dht() -> Vec<Message> {
    let (id, key, to, point) = (ID, key(), AT, Point { at: AT, node: node() });
    let points = vec![point, point];
    let messages = [
        chord::Message::Find { id, target: AT, upkeep: true, silent: vec![] },
        chord::Message::Find { id, target: AT, upkeep: false, silent: vec![node()] },
        chord::Message::Next { id, nearer: vec![], upkeep: false },
        chord::Message::Next { id, nearer: points.clone(), upkeep: true },
        chord::Message::Found { id, owners: points.clone(), upkeep: false },
        chord::Message::Outside { id: None, joining: true },
        chord::Message::Outside { id: Some(id), joining: false },
        chord::Message::Stabilise { of: AT, by: point },
        chord::Message::Neighbours { to, of: point, predecessor: Some(point), successors: points },
        chord::Message::Neighbours { to, of: point, predecessor: None, successors: vec![] },
        chord::Message::Leaving {},
        chord::Message::Fetch { id, key: key.clone() },
        chord::Message::Held { id, version: Some(set()), room: true, unsure: false },
        chord::Message::Held { id, version: None, room: false, unsure: true },
        chord::Message::Copies { id: None, items: items() },
        chord::Message::Copies { id: Some(id), items: vec![] },
        chord::Message::Copied { id, kept: true },
        chord::Message::Compare { from: Position(0), to, digest: AT },
        chord::Message::Holding { from: Position(0), to, have: vec![(AT, stamp())] },
        chord::Message::Want { positions: vec![AT] },
    ];
    messages.map(Message::Dht).into()
}

pub(super) fn flood() -> Vec<Message> {
    let (id, key, route) = (ID, key(), vec![node(), node()]);
    let messages = [
        flood::Message::Hello {},
        flood::Message::Welcome { taken: false },
        flood::Message::Query { id, key: key.clone(), time_to_live: 7, route: route.clone() },
        flood::Message::Hit { id, version: set(), route },
        flood::Message::Hit { id, version: removed_version(), route: vec![] },
        flood::Message::Forget { id, key, upto: stamp() },
        flood::Message::Forgot { id },
    ];
    messages.map(Message::Flood).into()
}

pub(super) fn index() -> Vec<Message> {
    let (id, key, serial) = (ID, key(), 1 << 55);
    let messages = [
        index::Message::Ask { id, key: key.clone(), sets: true },
        index::Message::Holder { id, entry: Some(stamp()), serial: None },
        index::Message::Holder { id, entry: None, serial: Some(serial) },
        index::Message::Enter { id, key: key.clone(), serial },
        index::Message::Strike { id, key: key.clone(), entry: stamp() },
        index::Message::Entered { id, serial, done: true },
        index::Message::Fetch { id, key: key.clone() },
        index::Message::Held { id, version: Some(set()) },
        index::Message::Held { id, version: None },
        index::Message::Claim { copies: vec![(key.clone(), serial)] },
        index::Message::Drop { key, serial },
    ];
    messages.map(Message::Index).into()
}
