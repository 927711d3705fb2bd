//! Explains an entry of the eventual board: its operations, which of them were concurrent, and which one won.

use synod_protocol::clock::Relation;

use super::{list, plural, printable};
use crate::trace::{Detail, Event, Kind, Name, Trace, Update};

/// An operation on the entry, as recorded by the node that received it from a client.
#[derive(Debug, Clone, Copy)]
struct Operation<'a> {
    /// The clock and the server id of the stamp.
    stamp: (u64, u32),
    shown: &'a str,
    /// The operation as text, including the stamp of the version that it replaces: `7.8000 modifies 3.8001: text`.
    what: &'a str,
    deletes: bool,
    event: &'a Event,
}

impl Operation<'_> {
    /// The same rule as [`synod_protocol::eventual::state::Operation::beats`].
    fn beats(&self, other: &Self) -> bool {
        (self.deletes, self.stamp) > (other.deletes, other.stamp)
    }

    fn is_concurrent(&self, other: &Self) -> bool {
        self.event.compare(other.event) == Some(Relation::Concurrent)
    }
}

/// Explains the last board entry that had concurrent operations. If no entry had any, explains the last entry that was
/// written. Returns `None` if the trace has no board operations.
#[must_use]
pub(crate) fn tell(trace: &Trace) -> Option<Vec<String>> {
    let operations: Vec<(&str, Operation<'_>)> = trace.events.iter().filter_map(client_operation).collect();
    let of_entry = |entry: &str| -> Vec<Operation<'_>> {
        operations.iter().filter(|(other, _)| *other == entry).map(|(_, operation)| *operation).collect()
    };
    let is_contested = |entry: &&str| {
        let its = of_entry(entry);
        its.iter().any(|one| its.iter().any(|other| one.is_concurrent(other)))
    };
    let mut entries = operations.iter().rev().map(|(entry, _)| *entry);
    let entry = entries.clone().find(is_contested).or_else(|| entries.next())?;
    let its = of_entry(entry);
    let winner = its.iter().copied().reduce(|best, next| if next.beats(&best) { next } else { best })?;
    let mut paragraphs =
        vec![format!("Entry {entry} of the eventual board had {}:", plural(its.len(), "operation", "operations"))];
    paragraphs.extend(its.iter().map(|op| format!("  {} (submitted to {}).", printable(op.what), op.stamp.1)));
    paragraphs.extend(its.iter().filter(|op| op.stamp != winner.stamp).map(|op| explain_win(&winner, op)));
    paragraphs.push(format!(
        "So {} wins on every node that has received it, regardless of the order in which the operations arrive.",
        winner.shown
    ));
    let repairs =
        trace.events.iter().filter(|it| it.is_a(Kind::Receive, Name::EventualTell) && it.about.entries > Some(0));
    let repaired = Vec::from_iter(repairs.filter_map(|event| event.node));
    paragraphs.extend(
        (!repaired.is_empty()).then(|| format!("Anti-entropy delivered missed updates to {}.", list(&repaired))),
    );
    Some(paragraphs)
}

pub(super) fn is_update(event: &Event) -> bool {
    client_operation(event).is_some()
}

/// Extracts the client's board operation from an event, if it has one. The node that received the operation from the
/// client is the first to save it.
fn client_operation(event: &Event) -> Option<(&str, Operation<'_>)> {
    let (entry, shown) = (event.about.entry.as_deref()?, event.about.stamp.as_deref()?);
    let (stamp, what) = (event.timestamp()?, event.remark());
    let is_taken = event.is_a(Kind::Save, Name::EventualStands) && event.node == Some(stamp.1);
    let deletes = event.detail() == Detail::Update(Update::Delete);
    is_taken.then_some((entry, Operation { stamp, shown, what, deletes, event }))
}

/// Why one operation wins against another.
fn explain_win(winner: &Operation<'_>, other: &Operation<'_>) -> String {
    let (one, two) = (winner.shown, other.shown);
    if other.event.compare(winner.event) == Some(Relation::Before) {
        return format!("{two} happened before {one}, so every node orders {one} last.");
    }
    let why = if winner.deletes && !other.deletes {
        format!("{one} wins over {two} because a delete wins over any edit, regardless of timestamps.")
    } else if winner.stamp.0 == other.stamp.0 {
        format!(
            "{one} wins over {two}: both Lamport clocks are {}, so the higher node ID breaks the tie.",
            winner.stamp.0
        )
    } else {
        format!(
            "{one} wins over {two} because it has the higher Lamport clock, {} against {}.",
            winner.stamp.0, other.stamp.0
        )
    };
    if !winner.is_concurrent(other) {
        return why;
    }
    format!("{one} and {two} are concurrent, so every node must resolve the conflict in the same way. {why}")
}
