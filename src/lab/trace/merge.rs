//! Merges the events of several nodes into one trace in causal order.

use std::collections::{BTreeSet, VecDeque};

use synod_protocol::clock::VectorClock;
use synod_protocol::types::NodeId;

use super::ring::Row;
use super::{Event, Header, Kind, Trace};

/// The events that one node recorded, or that another observer recorded about it.
#[derive(Debug, Clone, Default)]
pub struct Part {
    /// The node.
    pub node: u32,
    /// The offset to add to its times, so that all nodes share one time base.
    pub offset_us: i64,
    /// Its events, in its order.
    pub rows: Vec<Row>,
}

/// Merges all events into one causal order: each node's own order is kept, a receive follows its send, and time orders
/// the rest. If a node restarted, it has one part for each run, in order.
#[must_use]
pub fn merge(nodes: Vec<u32>, parts: Vec<Part>) -> Trace {
    let sends = parts.iter().flat_map(|part| &part.rows).filter(|row| row.kind == Kind::Send);
    let known: BTreeSet<String> = sends.filter_map(|row| row.message.clone()).collect();
    let mut sent: BTreeSet<String> = BTreeSet::new();
    let mut queues: Vec<VecDeque<Event>> = nodes.iter().map(|_| VecDeque::new()).collect();
    // A node may have recorded events before the origin of the time base. The origin then moves to the first of them.
    let first_us = |part: &Part| Some(part.offset_us.saturating_add_unsigned(part.rows.first()?.us));
    let origin_us = parts.iter().filter_map(first_us).fold(0, i64::min);
    for part in parts {
        let Some(at) = nodes.iter().position(|&node| node == part.node) else { continue };
        let offset_us = part.offset_us.saturating_sub(origin_us);
        queues[at].extend(part.rows.into_iter().map(|row| event(&nodes, part.node, offset_us, row)));
    }
    let mut events = Vec::with_capacity(queues.iter().map(VecDeque::len).sum());
    loop {
        let waits = |event: &Event| {
            let message = event.message.as_ref().filter(|_| event.kind == Kind::Receive);
            message.is_some_and(|id| known.contains(id) && !sent.contains(id))
        };
        let heads = || queues.iter().enumerate().filter_map(|(at, queue)| Some((at, queue.front()?)));
        let time = |(_, event): &(usize, &Event)| event.us;
        let ready = heads().filter(|(_, event)| !waits(event)).min_by_key(time);
        // No queue has a ready event only if two messages share an ID, which can happen after a node's crash. In that
        // case take the earliest event by time.
        let Some((at, _)) = ready.or_else(|| heads().min_by_key(time)) else { break };
        let Some(event) = queues[at].pop_front() else { break };
        if let (Kind::Send, Some(id)) = (event.kind, &event.message) {
            sent.insert(id.clone());
        }
        events.push(event);
    }
    // The machines' clocks differ slightly. Keep the times non-decreasing, so that no receive appears before its send.
    let mut latest = 0;
    for event in &mut events {
        latest = event.us.unwrap_or(0).max(latest);
        event.us = Some(latest);
    }
    Trace { header: Header::of(nodes), events }
}

/// Converts a row recorded by a node into a trace event. The entries of its vector clock follow the order of `nodes`.
pub fn event(nodes: &[u32], node: u32, offset_us: i64, row: Row) -> Event {
    let vector: VectorClock = row.clock.parse().unwrap_or_default();
    let count = |&node: &u32| NodeId::new(node).map_or(0, |node| vector.of(node));
    Event {
        step: None,
        tick: None,
        us: Some(row.us.saturating_add_signed(offset_us)),
        node: Some(node),
        clock: if row.clock.is_empty() { Vec::new() } else { nodes.iter().map(count).collect() },
        kind: row.kind,
        message: row.message,
        peer: row.peer,
        name: row.name,
        about: row.about,
        text: row.text,
    }
}

#[cfg(test)]
mod tests {
    use super::super::Facts;
    use super::*;

    fn row(us: u64, clock: &str, kind: Kind, message: Option<&str>) -> Row {
        let (message, clock, text) = (message.map(str::to_owned), clock.to_owned(), format!("{kind:?} at {us}"));
        Row { seq: 0, us, clock, kind, message, peer: None, name: None, about: Facts::default(), text }
    }

    fn texts(trace: &Trace) -> Vec<(u32, &str)> {
        trace.events.iter().map(|event| (event.node.unwrap(), event.text.as_str())).collect()
    }

    #[test]
    fn receive_follows_send_despite_clock_skew() {
        let one = Part {
            node: 1,
            offset_us: 0,
            rows: vec![row(500, "1:1", Kind::Send, Some("1:1")), row(600, "1:2", Kind::Save, None)],
        };
        let two = Part {
            node: 2,
            offset_us: 50,
            rows: vec![
                row(100, "2:1", Kind::Save, None),
                row(200, "1:1,2:2", Kind::Receive, Some("1:1")),
                row(300, "1:1,2:3", Kind::Receive, Some("9:9")),
            ],
        };
        let trace = merge(vec![1, 2], vec![two, one]);
        assert_eq!(
            texts(&trace),
            [(2, "Save at 100"), (1, "Send at 500"), (2, "Receive at 200"), (2, "Receive at 300"), (1, "Save at 600"),]
        );
        assert_eq!(trace.events.iter().map(|event| event.us.unwrap()).collect::<Vec<_>>(), [150, 500, 500, 500, 600]);
        assert_eq!(trace.events[2].clock, [1, 2]);
    }

    #[test]
    fn events_before_the_origin_keep_their_order() {
        let part = |node, offset_us, us| Part { node, offset_us, rows: vec![row(us, "", Kind::Save, None)] };
        let trace = merge(vec![1, 2], vec![part(1, -900, 700), part(2, -800, 100)]);
        assert_eq!(texts(&trace), [(2, "Save at 100"), (1, "Save at 700")]);
        assert_eq!(trace.events.iter().map(|event| event.us.unwrap()).collect::<Vec<_>>(), [0, 500]);
    }

    #[test]
    fn merge_terminates_on_causal_cycle() {
        // Each of the two nodes receives the other's message before sending its own. That cannot really happen, but the
        // merge must still terminate.
        let odd = |node, own: &str, other: &str| Part {
            node,
            offset_us: -5,
            rows: vec![row(3, "", Kind::Receive, Some(other)), row(4, "x", Kind::Send, Some(own))],
        };
        let trace = merge(vec![1, 2], vec![odd(1, "1:1", "2:1"), odd(2, "2:1", "1:1"), odd(7, "7:1", "1:1")]);
        assert_eq!(trace.events.len(), 4);
    }
}
