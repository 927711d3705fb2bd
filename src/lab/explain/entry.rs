//! Explains a write or a read of the replicated log: its path to the leader, and the majority that it found or lacked.

use std::collections::BTreeSet;

use synod_protocol::faults::UNAVAILABLE;

use super::call::Call;
use super::list;
use super::story::{Number, shown};
use crate::trace::{Detail, Event, Kind, Name, Trace};

const NO_PREPARE: &str =
    "No Prepare was needed: the promises from the leader's election cover every entry until a higher epoch begins.";
const IN_DOUBT: &str = "Without a response, a node cannot distinguish a lost request from a lost confirmation. An \
                        uncommitted entry may still be committed, or be replaced by a later leader. A retry with the \
                        same request ID is applied at most once.";
const NO_WRITE: &str = "Nothing was written. A write needs a leader and a majority: otherwise both sides of a \
                        partition could commit different entries. The log gives up availability to stay consistent.";
const NO_READ: &str = "The node does not return its own copy, which may be stale: only a leader that a majority has \
                       just confirmed knows every acknowledged write.";
const REJECTED: &str = "A write's conditions are checked when its entry is applied, so every node reaches the same \
                        refusal, and the data is unchanged.";

/// An entry, as one leader sent it.
#[derive(Debug, Clone, Copy)]
struct Entry {
    epoch: Number,
    index: u64,
}

/// The paragraphs about the last entry whose replication a trace shows; `None` if there is none.
#[must_use]
pub fn tell(trace: &Trace) -> Option<Vec<String>> {
    let sent = || trace.events.iter().filter(|event| sends_entries(event));
    let epoch = sent().next_back()?.ballot()?;
    // The last message may only carry old entries to a lagging node, so it does not always hold the newest entry.
    let index = sent().filter(|event| event.ballot() == Some(epoch)).filter_map(|event| event.about.counter).max()?;
    Some(vec![format!("The last write: in {}", Entry { epoch, index }.describe(trace, 0)), NO_PREPARE.to_owned()])
}

/// Whether a leader sends an uncommitted entry, other than the no-op that begins its epoch.
pub(super) fn is_new(event: &Event) -> bool {
    sends_entries(event)
        && event.about.counter > event.about.committed
        && event.detail() == Detail::LogAccept { begins_epoch: false }
}

pub(super) fn explain_write(trace: &Trace, call: &Call) -> Vec<String> {
    let entry = Entry::of(&trace.events, call);
    let mut path = Vec::from_iter(forward(&trace.events, call).and_then(|sent| {
        Some(format!("{} forwarded the request to {}, the leader as far as it knew.", call.node, sent.peer?))
    }));
    path.extend(entry.map(|entry| format!("In {}", entry.describe(trace, call.start))));
    path.extend(describe_contacts(call));
    let rule = match &call.response {
        _ if call.is_open() => (!path.is_empty() && call.response.is_some()).then_some(IN_DOUBT),
        Some(response) if response.members.is_some() => is_unavailable(call).then_some(NO_WRITE),
        _ => entry.map(|_| if call.is_refused() { REJECTED } else { NO_PREPARE }),
    };
    [&path.join(" "), rule.unwrap_or_default()].into_iter().filter(|text| !text.is_empty()).map(str::to_owned).collect()
}

pub(super) fn explain_read(events: &[Event], call: Option<&Call>) -> Vec<String> {
    let leader = events.iter().rfind(|event| event.is_a(Kind::Send, Name::LogConfirm)).and_then(|event| event.node);
    let confirmed = events.iter().filter(|it| it.is_a(Kind::Receive, Name::LogConfirmed) && it.node == leader);
    let confirmed = list(&Vec::from_iter(confirmed.filter_map(|event| event.peer)));
    let mut sentences = vec!["A read adds no entry to the log.".to_owned()];
    sentences
        .extend(leader.map(|it| format!("{it} asked whether it is still the leader, and {confirmed} confirmed it.")));
    sentences.extend(call.and_then(describe_contacts));
    if call.is_some_and(is_unavailable) {
        sentences.push(NO_READ.to_owned());
    } else if leader.is_some() {
        let rule = "With a majority, counting itself, its commit index covers every acknowledged write. The read returns \
                    once the client's node has applied the log up to that index.";
        sentences.push(rule.to_owned());
    }
    vec![sentences.join(" ")]
}

/// The IDs of the messages that forward a call, and that replicate its entry or confirm its read.
pub(super) fn messages<'a>(events: &'a [Event], call: &Call, is_read: bool) -> BTreeSet<&'a String> {
    let asks = || call.own(events).find(|event| event.is_a(Kind::Send, Name::LogRead));
    let (request, entry) = if is_read { (asks(), None) } else { (forward(events, call), Entry::of(events, call)) };
    let leader = request.map_or(Some(call.node), |request| request.peer);
    let (mut messages, mut asked) = (BTreeSet::new(), BTreeSet::new());
    for (at, event) in events.iter().enumerate().skip(call.start).filter(|(_, event)| event.kind == Kind::Send) {
        let belongs = match event.name() {
            Name::LogAccept | Name::LogAccepted => entry.is_some_and(|entry| {
                event.ballot() == Some(entry.epoch)
                    && (event.about.counter == Some(entry.index) || carries(event, entry.index))
            }),
            Name::LogConfirm if is_read && at < call.end && event.node == leader => {
                asked.insert(event.peer);
                true
            }
            Name::LogConfirmed => event.peer == leader && asked.remove(&event.node),
            _ => request.is_some_and(|request| request.detail() == event.detail()),
        };
        messages.extend(event.message.as_ref().filter(|_| belongs));
    }
    messages
}

impl Entry {
    /// The entry of a write, if the trace identifies one.
    fn of(events: &[Event], call: &Call) -> Option<Self> {
        let during = &events[call.start..=call.end];
        // A call without a result has no recorded index. The leader appends a call as soon as it has it.
        let appended = || {
            let arrives =
                |sent: &Event| during.iter().position(|it| it.kind == Kind::Receive && it.message == sent.message);
            let since = &during[forward(events, call).map_or(Some(0), arrives)?..];
            let save = since.iter().find(|it| it.node == since[0].node && it.is_a(Kind::Save, Name::LogAppend))?;
            Some((save.about.counter.filter(|_| save.about.entries == Some(1))?, save.node))
        };
        let (index, leader) = match call.response.as_ref().and_then(|response| response.index) {
            Some(index) => (index, None),
            None if is_unavailable(call) => return None,
            None => appended()?,
        };
        let sent = during.iter().rfind(|it| carries(it, index) && leader.is_none_or(|node| it.node == Some(node)))?;
        Some(Self { epoch: sent.ballot()?, index })
    }

    /// Describes the replication by the events from the index `from`. The text follows the word "in".
    fn describe(self, trace: &Trace, from: usize) -> String {
        let Self { epoch: epoch @ (_, leader), index } = self;
        let own = |kind, name| {
            let is_wanted =
                move |it: &&Event| it.is_a(kind, name) && it.node == Some(leader) && it.ballot() == Some(epoch);
            trace.events[from..].iter().filter(is_wanted)
        };
        let sent = own(Kind::Send, Name::LogAccept).filter(|event| carries(event, index));
        let accepted = own(Kind::Receive, Name::LogAccepted).filter(|event| event.about.counter >= Some(index));
        // A real node records neither its own vote nor the moment at which an entry is chosen.
        let is_real = trace.header.seed.is_none();
        let voters: BTreeSet<u32> = accepted.filter_map(|event| event.peer).chain(is_real.then_some(leader)).collect();
        let is_announced = own(Kind::Send, Name::LogAccept).any(|event| event.about.committed >= Some(index));
        let (count, all) = (voters.len(), trace.header.nodes.len());
        // The trace also includes non-members, so fewer than half of all nodes may be a majority.
        let verdict = if 2 * count > all && (is_real || is_announced) {
            format!("That is {count} of {all}, a majority: the entry is committed.")
        } else if is_announced {
            format!("{leader} has announced that the entry is committed.")
        } else {
            format!("{leader} has not yet announced that the entry is committed.")
        };
        format!(
            "epoch {} it became entry {index}. {leader} sent the entry to {} while writing it to its own disk, and {} \
             accepted it. {verdict}",
            shown(epoch),
            list(&Vec::from_iter(sent.filter_map(|event| event.peer))),
            list(&Vec::from_iter(voters))
        )
    }
}

/// The message with which the called node last passed a write to a leader.
fn forward<'a>(events: &'a [Event], call: &Call) -> Option<&'a Event> {
    let is_forward = |it: &&Event| it.kind == Kind::Send && matches!(it.name(), Name::LogForward | Name::LogChange);
    let first = call.own(events).find(is_forward)?;
    call.own(events).filter(is_forward).rfind(|event| event.detail() == first.detail())
}

fn is_unavailable(call: &Call) -> bool {
    call.response.as_ref().is_some_and(|response| response.fault == Some(UNAVAILABLE.code))
}

fn describe_contacts(call: &Call) -> Option<String> {
    let (node, response) = (call.node, call.response.as_ref()?);
    let (count, all) = (response.contacts.len(), response.members?);
    let peers = list(&Vec::from_iter(response.contacts.iter().copied().filter(|&other| other != node)));
    let enough = if 2 * count > all { "a" } else { "no" };
    Some(format!(
        "When it gave up, {node} was in contact with {peers}: with itself {count} of {all}, {enough} majority."
    ))
}

fn sends_entries(event: &Event) -> bool {
    event.is_a(Kind::Send, Name::LogAccept) && event.about.entries > Some(0)
}

fn carries(event: &Event, index: u64) -> bool {
    let later = event.about.counter.and_then(|last| last.checked_sub(index));
    sends_entries(event) && later.is_some_and(|later| Some(later) < event.about.entries)
}
