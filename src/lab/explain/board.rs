//! Explains an entry of the eventual board: the operations on it, which of them were concurrent, and which stamp won.

use synod_protocol::clock::Relation;

use super::plural;
use crate::trace::{Event, Kind, Trace, parse_ballot};

/// An operation on the entry, as recorded by the node that took it from a client.
#[derive(Debug, Clone, Copy)]
struct Operation<'a> {
    /// The clock and the server id of the stamp.
    stamp: (u64, u32),
    shown: &'a str,
    /// The operation with the stamp it replaces: `7.8000 modifies 3.8001: text`.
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

/// The paragraphs about the last entry with concurrent operations; if there is none, about the last entry with any
/// operation. `None` without operations.
#[must_use]
pub fn tell(trace: &Trace) -> Option<Vec<String>> {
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
        vec![format!("{} done to entry {entry} of the eventual board:", plural(its.len(), "thing was", "things were"))];
    paragraphs.extend(its.iter().map(|op| format!("  {} by a client at {}.", op.what, op.stamp.1)));
    paragraphs.extend(its.iter().filter(|op| op.stamp != winner.stamp).map(|op| verdict(&winner, op)));
    paragraphs.push(format!(
        "So {} stands on every node that has heard of it, in whatever order that heard of the rest.",
        winner.shown
    ));
    Some(paragraphs)
}

/// The operation that a node took from a client; the node saves it first.
fn client_operation(event: &Event) -> Option<(&str, Operation<'_>)> {
    let (entry, shown) = (event.about.entry.as_deref()?, event.about.stamp.as_deref()?);
    let (stamp, what) = (parse_ballot(shown)?, event.about.note.as_deref()?);
    let is_taken = event.is(Kind::Save, "eventual.stands") && event.node == Some(stamp.1);
    let deletes = what.strip_prefix(shown).is_some_and(|rest| rest.starts_with(" deletes "));
    is_taken.then_some((entry, Operation { stamp, shown, what, deletes, event }))
}

/// Why one operation wins against another.
fn verdict(winner: &Operation<'_>, other: &Operation<'_>) -> String {
    let (one, two) = (winner.shown, other.shown);
    if !winner.is_concurrent(other) {
        return format!("{one} was made by who knew of {two}: it is later in every node's eyes.");
    }
    let why = if winner.deletes && !other.deletes {
        format!("{one} beats {two} because a delete beats every text, whatever their stamps: what is gone stays away.")
    } else if winner.stamp.0 == other.stamp.0 {
        format!("{one} beats {two}: the clocks are the same, {}, and then the higher node decides.", winner.stamp.0)
    } else {
        format!(
            "{one} beats {two}: of two of a kind the higher clock decides, {} against {}.",
            winner.stamp.0, other.stamp.0
        )
    };
    format!("Neither {one} nor {two} was made by who knew of the other; each node would have to choose alike. {why}")
}
