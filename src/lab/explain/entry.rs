//! Explains the last entry of the replicated log: which node received the write, the leader, and the accepting majority.

use std::collections::BTreeSet;

use super::list;
use super::story::Number;
use crate::trace::{Event, Kind, Trace};

/// How many entries a leader has sent after the no-op entry that begins its epoch.
pub(super) fn writes_in(trace: &Trace, epoch: Option<Number>) -> u64 {
    let sent = trace.events.iter().filter(has_entries).filter(|event| event.ballot() == epoch);
    let indexes = sent.filter_map(|event| event.about.counter);
    indexes.clone().max().unwrap_or(0) - indexes.min().unwrap_or(0)
}

/// Whether an event sends entries.
fn has_entries(event: &&Event) -> bool {
    event.is(Kind::Send, "log.accept") && event.about.entries.is_some_and(|count| count > 0)
}

/// The paragraphs about the last entry whose replication a trace shows; `None` if there is none.
#[must_use]
pub fn tell(trace: &Trace) -> Option<Vec<String>> {
    describe_epoch(trace, trace.events.iter().rfind(has_entries)?.ballot())
}

/// Like [`tell`], for the last entry of an epoch.
pub(super) fn describe_epoch(trace: &Trace, epoch: Option<Number>) -> Option<Vec<String>> {
    let events = &trace.events;
    // The last message may only carry old entries to a lagging node, so it does not always hold the newest entry.
    let sent = events.iter().filter(has_entries).filter(|event| event.ballot() == epoch);
    let last = sent.max_by_key(|event| event.about.counter)?;
    let (leader, epoch, counter) = (last.node?, last.about.ballot.clone()?, last.about.counter?);
    let of_epoch = |event: &&Event| event.about.ballot.as_ref() == Some(&epoch);
    let covers = |event: &&Event| event.about.counter.is_some_and(|last| last >= counter);
    let sent = events.iter().filter(has_entries).filter(of_epoch).filter(covers);
    let sent: Vec<u32> = sent.filter_map(|event| event.peer).collect();
    let accepted = events.iter().filter(|event| event.is(Kind::Receive, "log.accepted") && event.node == Some(leader));
    let accepted = accepted.filter(of_epoch).filter(covers).filter_map(|event| event.peer);
    // A real node records neither its own vote nor the moment at which an entry is chosen.
    let is_real = trace.header.seed.is_none();
    let voters: BTreeSet<u32> = accepted.chain(is_real.then_some(leader)).collect();
    let is_announced = events
        .iter()
        .filter(of_epoch)
        .any(|event| event.is(Kind::Send, "log.accept") && event.about.committed.is_some_and(|last| last >= counter));
    // Look for the client's call only between the first send of the previous entry and the first send of this entry. An
    // earlier call cannot have produced this entry.
    let first_sent = |counter| {
        events.iter().position(|event| has_entries(&event) && of_epoch(&event) && event.about.counter >= Some(counter))
    };
    let end = first_sent(counter)?;
    let start = first_sent(counter.saturating_sub(1)).filter(|&start| start < end).unwrap_or(0);
    let forwarded =
        events[start..end].iter().rfind(|event| event.is(Kind::Receive, "log.forward") && event.node == Some(leader));
    let forwarded =
        forwarded.and_then(|event| event.peer).map(|node| format!(" {node} had forwarded a request to {leader}."));
    let (count, all) = (voters.len(), trace.header.nodes.len());
    // The trace also includes non-members, so fewer than half of all nodes may be a majority.
    let verdict = if 2 * count > all && (is_real || is_announced) {
        format!("That is {count} of {all}, a majority: the entry is committed.")
    } else if is_announced {
        format!("{leader} has announced that the entry is committed.")
    } else {
        format!("{leader} has not yet announced that the entry is committed.")
    };
    Some(vec![
        format!(
            "The last write: in epoch {epoch} it became entry {counter}.{} {leader} sent the entry to {} while \
             writing it to its own disk, and {} accepted it. {verdict}",
            forwarded.unwrap_or_default(),
            list(&sent),
            list(&Vec::from_iter(voters))
        ),
        "No Prepare was needed: the promises from the leader's election cover every entry until a higher epoch begins."
            .to_owned(),
    ])
}
