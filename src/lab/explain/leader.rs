//! Explains a leader change: which nodes lost contact with the old leader, why the new one won, and the log repair.

use std::collections::{BTreeMap, BTreeSet};

use super::story::group_nodes;
use super::{entry, list, plural};
use crate::trace::{Event, Kind, Trace, parse_ballot};

/// A candidate's rank: the epoch and log index of its last entry, and its ID.
type Rank = (Option<(u64, u32)>, u64, u32);

/// The trace indexes of the elections that belong to the last leader change. A crash can cause several elections,
/// because the first winner may soon be replaced. All are returned, so that the explanation still covers the crash.
pub(super) fn elections(trace: &Trace) -> Vec<usize> {
    let events = &trace.events;
    let won = |start: usize| (start..events.len()).filter(move |&at| events[at].is(Kind::Tell, "Coordinates"));
    let crash = events.iter().rposition(|event| event.kind == Kind::Crash);
    let since: Vec<usize> = crash.into_iter().flat_map(won).collect();
    match since.split_last() {
        Some((_, brief)) if brief.iter().all(|&at| entry::writes_in(trace, events[at].ballot()) <= 1) => since,
        _ => won(0).next_back().into_iter().collect(),
    }
}

/// The index of the first event of the last leader loss: the leader's crash, or the first node to lose contact with it.
pub(super) fn lost_at(trace: &Trace) -> Option<usize> {
    let (mut epoch, mut replaced, mut crashed) = (None, None, None);
    let first = elections(trace).first().copied();
    let mut missing: BTreeMap<Option<u32>, usize> = BTreeMap::new();
    for (at, event) in trace.events.iter().enumerate() {
        match (event.kind, event.name.as_deref()) {
            (Kind::Crash, _) if epoch.is_some_and(|(_, leader)| event.node == Some(leader)) => crashed = Some(at),
            (Kind::Tell, Some("Looks")) if event.ballot().is_some() => _ = missing.entry(event.node).or_insert(at),
            (Kind::Tell, Some("Follows")) => {
                missing.remove(&event.node);
                epoch = epoch.max(event.ballot());
            }
            (Kind::Tell, Some("Coordinates")) => {
                let lost = std::mem::take(&mut missing).into_values().chain(crashed.take()).min();
                if Some(at) == first {
                    replaced = lost;
                }
                epoch = event.ballot();
            }
            _ => {}
        }
    }
    // A minority losing contact with the leader does not end its epoch.
    let missed = missing.values().copied().min().filter(|_| missing.len() > trace.header.nodes.len() / 2);
    crashed.or(missed).or(replaced)
}

/// Whether the trace ends after the loss of a leader, and before the election of the next.
#[must_use]
pub fn is_missing(trace: &Trace) -> bool {
    lost_at(trace) > trace.events.iter().rposition(|event| event.is(Kind::Tell, "Coordinates"))
}

/// The paragraphs about the last change of leader in a trace; `None` if there is none.
#[must_use]
pub fn tell(trace: &Trace) -> Option<Vec<String>> {
    let events = &trace.events;
    if is_missing(trace) {
        let waits = "No new leader has been elected yet. An election requires a majority of the members.".to_owned();
        return Some(vec![describe_loss(&events[lost_at(trace)?..]), waits]);
    }
    let elections = elections(trace);
    let (&end, later) = elections.split_first()?;
    let (leader, epoch) = (events[end].node?, events[end].about.ballot.clone()?);
    let start = events[..end].iter().rposition(|event| event.is(Kind::Tell, "Coordinates")).map_or(0, |at| at + 1);
    // The trace may lack the events of a crashed leader, so `start` can lie before the election that the crashed leader
    // won. The followers' events identify the previous epoch instead.
    let follows = |event: &Event| event.is(Kind::Tell, "Follows").then(|| event.ballot()).flatten();
    let previous = events[start..end].iter().filter_map(follows).max();
    let is_lost = |event: &Event| {
        let is_missed = event.is(Kind::Tell, "Looks") && event.ballot() == previous;
        previous.is_none_or(|(_, old)| {
            is_missed || (event.node == Some(old) && (event.kind == Kind::Crash || event.is(Kind::Tell, "StepsDown")))
        })
    };
    let start = start + events[start..end].iter().position(is_lost).unwrap_or(0);
    let before = &events[start..end];
    let promises = describe_promises(before, leader, &epoch, trace.header.nodes.len());
    let mut paragraphs = vec![describe_loss(before), describe_win(before, leader), promises];
    paragraphs.extend(describe_repair(&events[start..], leader, &epoch));
    for &at in later {
        paragraphs.push(format!(
            "Then {} took over, with epoch {}.",
            events[at].node?,
            events[at].about.ballot.as_ref()?
        ));
    }
    Some(paragraphs)
}

fn describe_loss(events: &[Event]) -> String {
    let mut lines: Vec<String> = Vec::new();
    let mut missed: BTreeMap<u32, BTreeSet<u32>> = BTreeMap::new();
    for event in events {
        let Some(node) = event.node else { continue };
        let old = event.ballot().map(|(_, node)| node);
        match (event.kind, event.name.as_deref(), old) {
            (Kind::Tell, Some("Looks"), Some(old)) => _ = missed.entry(old).or_default().insert(node),
            (Kind::Tell, Some("StepsDown"), _) => {
                lines.push(format!("{node} stepped down"));
            }
            (Kind::Crash, ..) => lines.push(format!("{node} crashed")),
            _ => {}
        }
    }
    for (old, nodes) in missed {
        lines.push(format!("{} lost contact with {old}", list(&nodes.into_iter().collect::<Vec<_>>())));
    }
    if lines.is_empty() {
        return "The trace shows no loss of a leader before this election.".to_owned();
    }
    format!("Cause of the election: {}.", lines.join("; "))
}

fn describe_win(events: &[Event], leader: u32) -> String {
    let mut ranks: BTreeMap<u32, Rank> = BTreeMap::new();
    for event in events.iter().filter(|event| event.name.as_deref() == Some("bully.election")) {
        // The trace may lack the events of a crashed candidate. Its rank is still known from the messages that the
        // other nodes received.
        let from = match event.kind {
            Kind::Send => event.node,
            Kind::Receive => event.peer,
            _ => None,
        };
        let Some(from) = from else { continue };
        let rank = (event.about.accepted.as_deref().and_then(parse_ballot), event.about.counter.unwrap_or(0), from);
        ranks.entry(from).and_modify(|known| *known = rank.max(*known)).or_insert(rank);
    }
    let candidates = list(&Vec::from_iter(ranks.keys().copied()));
    let Some(best) = ranks.remove(&leader) else {
        return format!("{leader} won; its candidacy was not recorded.");
    };
    let reason = |(comparison, nodes): (RankComparison, Vec<u32>)| match comparison {
        RankComparison::OlderEpoch => format!("its log had a later epoch than that of {}", list(&nodes)),
        RankComparison::Shorter => {
            format!("its log extended to entry {}, further than that of {}", best.1, list(&nodes))
        }
        RankComparison::LowerId => {
            format!("the log of {} was equally up to date, and the highest ID breaks the tie", list(&nodes))
        }
        RankComparison::Higher => {
            format!("{} had a higher rank, but {leader} established its epoch first", list(&nodes))
        }
    };
    let others = group_nodes(ranks.values().map(|&rank| (RankComparison::of(rank, best), rank.2)));
    let why: Vec<String> = others.into_iter().map(reason).collect();
    let why = if why.is_empty() { "there was no other candidate".to_owned() } else { why.join("; ") };
    format!("{candidates} stood for election. {leader} won: {why}.")
}

/// How a candidate's rank compares with the winner's.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum RankComparison {
    OlderEpoch,
    Shorter,
    LowerId,
    /// The candidate outranked the winner, but crashed, was partitioned, or was too slow.
    Higher,
}

impl RankComparison {
    fn of(rank: Rank, winner: Rank) -> Self {
        match () {
            () if rank > winner => Self::Higher,
            () if rank.0 < winner.0 => Self::OlderEpoch,
            () if rank.1 < winner.1 => Self::Shorter,
            () => Self::LowerId,
        }
    }
}

fn describe_promises(events: &[Event], leader: u32, epoch: &str, nodes: usize) -> String {
    // A promise with a note comes from a non-voting node, and does not count.
    let counts = |event: &&Event| {
        let is_for_epoch = event.node == Some(leader) && event.about.ballot.as_deref() == Some(epoch);
        event.is(Kind::Receive, "log.promise") && is_for_epoch && event.about.note.is_none()
    };
    let voters: BTreeSet<u32> = events.iter().filter(counts).filter_map(|event| event.peer).chain([leader]).collect();
    // The node count includes non-members. Mention it only if the voters are a majority of it, because "2 of 7" would
    // look like a minority.
    let share = if 2 * voters.len() > nodes { format!(", {} of {nodes}", voters.len()) } else { String::new() };
    format!(
        "Winning is not enough: {leader} sent Prepare for epoch {epoch}, and {} promised it{share}. From then on they \
         reject all earlier epochs, even if another node still acts as leader.",
        list(&Vec::from_iter(voters))
    )
}

fn describe_repair(events: &[Event], leader: u32, epoch: &str) -> Option<String> {
    let (mut lines, mut given) = (Vec::new(), Vec::new());
    let of_epoch = |event: &&Event| event.about.ballot.as_deref() == Some(epoch);
    for event in events.iter().filter(of_epoch) {
        let (Some(node), Some(name)) = (event.node, event.name.as_deref()) else { continue };
        match (event.kind, name) {
            (Kind::Send, "log.fetch") => {
                lines.push(format!("{node} fetched missing entries from {}", event.peer.unwrap_or_default()));
            }
            (Kind::Save, "log.sync" | "log.install") if node != leader => {
                let entries = usize::try_from(event.about.entries.unwrap_or(0)).unwrap_or(usize::MAX);
                given.push(((entries, event.about.counter.unwrap_or(0)), node));
            }
            _ => {}
        }
    }
    lines.sort_unstable();
    lines.dedup();
    for ((entries, last), nodes) in group_nodes(given.into_iter()) {
        lines.push(format!(
            "{} received {} of the leader's log, up to entry {last}",
            list(&nodes),
            plural(entries, "entry", "entries")
        ));
    }
    let rule = "Each epoch begins with one no-op entry.";
    (!lines.is_empty()).then(|| format!("Log repair in the new epoch: {}. {rule}", lines.join("; ")))
}
