//! Explains who leads and why: the cause of an election, the winner's rank, its epoch, and the log repair.

use std::collections::{BTreeMap, BTreeSet};

use synod_protocol::bully::{Cause, Change};

use super::story::group_nodes;
use super::textbook::Election;
use super::{list, plural};
use crate::trace::{Detail, Event, Family, Kind, Name, Stance, Trace};
use crate::words::LEADER_RULE;

const NO_LEADER: &str = "No new leader has been elected yet. An election requires a majority of the members.";

/// A round and its leader.
type Epoch = (u64, u32);
/// A candidate's rank: the epoch and log index of its last entry, and its ID.
type Rank = (Option<Epoch>, u64, u32);

/// The leadership of the log at the end of a trace. All positions are indexes of events.
#[derive(Default)]
pub(super) struct Leadership {
    /// The last epoch, even if it has ended.
    epoch: Option<Epoch>,
    /// Where that epoch ended.
    pub(super) ended: Option<usize>,
    /// The nodes that have lost this epoch's leader, and where.
    looking: BTreeMap<u32, usize>,
    /// The nodes that have had no leader since they crashed, started or lost one.
    leaderless: BTreeSet<u32>,
    /// Where the last change of leader with a recorded cause began.
    replaced: Option<usize>,
    /// The crashes that ended an epoch, by node and time.
    fatal: BTreeSet<(Option<u32>, Option<u64>)>,
}

impl Leadership {
    fn of(trace: &Trace) -> Self {
        let (mut this, mut requested) = (Self::default(), None);
        for (at, event) in trace.events.iter().enumerate() {
            let Some(node) = event.node else { continue };
            if matches!(event.kind, Kind::Crash | Kind::Start) {
                this.looking.remove(&node);
                this.leaderless.insert(node);
                if this.current().is_some_and(|(_, leader)| leader == node) {
                    this.fatal.insert((event.node, event.us));
                    (this.ended, requested) = (Some(at), None);
                }
            }
            let Some(transition) = event.transition() else { continue };
            match transition.change {
                Change::Stands if transition.cause.is_some_and(Cause::is_forced) => requested = Some(at),
                Change::StepsDown if event.ballot() >= this.epoch => {
                    (this.epoch, this.ended) = (event.ballot(), this.ended.or(Some(at)));
                    this.leaderless.insert(node);
                }
                Change::Looks if event.ballot().is_some() => {
                    this.leaderless.insert(node);
                    if event.ballot() >= this.epoch {
                        (this.epoch, requested) = (event.ballot(), None);
                        this.looking.entry(node).or_insert(at);
                    }
                }
                Change::Follows | Change::Coordinates => {
                    // The trace may lack the events of a crashed or paused leader.
                    if transition.change == Change::Coordinates || event.ballot() > this.epoch {
                        let lost = std::mem::take(&mut this.looking).into_values().chain(this.ended.take());
                        this.replaced = lost.chain(requested.take()).min().or(this.replaced);
                        this.epoch = event.ballot();
                    }
                    this.looking.remove(&node);
                    this.leaderless.remove(&node);
                }
                _ => {}
            }
        }
        // A paused leader cannot step down, but it has lost its epoch once no majority follows it.
        if this.ended.is_some() || 2 * this.leaderless.len() >= trace.header.nodes.len() {
            this.ended = this.looking.values().copied().chain(this.ended).min();
        }
        this
    }

    pub(super) fn current(&self) -> Option<Epoch> {
        self.epoch.filter(|_| self.ended.is_none())
    }

    /// Explains the changes of leader among these events, or the lack of a leader.
    fn describe(&self, events: &[Event], nodes: usize) -> Option<Vec<String>> {
        let mut victories = events.iter().enumerate().filter(|(_, event)| event.is_a(Kind::Tell, Name::Coordinates));
        let Some((end, victory)) = victories.next() else {
            return self.ended.map(|_| describe_events(events).into_iter().chain([NO_LEADER.to_owned()]).collect());
        };
        let (before, epoch @ (_, leader)) = (&events[..end], victory.ballot()?);
        let mut paragraphs = if victory.transition()?.cause == Some(Cause::Transferred) {
            vec![format!("{leader} won without an election: leadership was transferred to it.")]
        } else {
            vec![self.describe_cause(before), describe_win(before, leader)]
        };
        paragraphs.push(describe_promises(before, epoch, nodes));
        paragraphs.extend(describe_repair(events, epoch));
        let later = victories.filter_map(|(_, event)| event.ballot());
        paragraphs.extend(later.map(|(round, node)| format!("Then {node} took over, with epoch {round}.{node}.")));
        paragraphs.extend(self.ended.map(|_| format!("That epoch has ended too. {NO_LEADER}")));
        Some(paragraphs)
    }

    fn describe_cause(&self, events: &[Event]) -> String {
        let looks = events.iter().filter(|event| event.is_a(Kind::Tell, Name::Looks));
        let missed = BTreeSet::from_iter(looks.map(|event| event.ballot().map(|(_, leader)| leader)));
        let causes = clauses(events.iter().filter(|event| match event.kind {
            Kind::Crash => missed.contains(&event.node) || self.fatal.contains(&(event.node, event.us)),
            kind => kind == Kind::Tell,
        }));
        let had_none = || events.iter().filter_map(Event::transition).any(|it| it.cause == Some(Cause::NoLeader));
        match causes {
            Some(causes) => format!("Cause of the election: {causes}."),
            None if had_none() => "Cause of the election: a majority was in contact, and had no leader.".to_owned(),
            None => "The trace shows no loss of a leader before this election.".to_owned(),
        }
    }

    fn describe_no_change(&self, events: &[Event]) -> Vec<String> {
        let mut sentences = Vec::from_iter(describe_events(events));
        let Some((round, leader)) = self.current() else {
            sentences.push("The trace shows no change of leader since this operation began.".to_owned());
            return sentences;
        };
        sentences.push(format!("{leader} remains the leader in epoch {round}.{leader}."));
        let answers = events.iter().filter(|event| event.kind == Kind::Send && event.node == Some(leader));
        let refused = answers.filter(|event| event.detail() == Detail::Stance(Stance::HasLeader));
        let refused = Vec::from_iter(refused.filter_map(|event| event.peer));
        sentences.extend((!refused.is_empty()).then(|| format!("It rejected the candidacy of {}.", list(&refused))));
        let looking = Vec::from_iter(self.looking.keys().copied());
        sentences.extend((!looking.is_empty()).then(|| format!("It is out of reach of {}.", list(&looking))));
        vec![sentences.join(" "), LEADER_RULE.to_owned()]
    }
}

/// Explains what one operation did to the leadership. `run` has the events since it began, and `whole` ends with them.
#[must_use]
pub fn explain(run: &Trace, whole: &Trace) -> Vec<String> {
    let (leadership, events) = (Leadership::of(whole), &run.events);
    if let Some(election) = Election::last(whole) {
        let faults = clauses(events.iter().filter(|event| event.kind != Kind::Tell)).map(|text| text + ".");
        return faults.into_iter().chain(election.describe(events, &leadership)).collect();
    }
    leadership.describe(events, whole.header.nodes.len()).unwrap_or_else(|| leadership.describe_no_change(events))
}

/// The paragraphs about the last change of leader in a trace; `None` if there is none.
#[must_use]
pub fn tell(trace: &Trace) -> Option<Vec<String>> {
    let (leadership, events) = (Leadership::of(trace), &trace.events);
    if let Some(election) = Election::last(trace) {
        return Some(election.describe(&events[election.start..], &leadership));
    }
    // Without a recorded loss, the election began after the one before it.
    let mut victories = (0..events.len()).rev().filter(|&at| events[at].is_a(Kind::Tell, Name::Coordinates));
    let start = lost_at(trace).or_else(|| victories.nth(1).map(|at| at + 1));
    leadership.describe(&events[start.unwrap_or(0)..], trace.header.nodes.len())
}

/// The index of the first event of the last loss or replacement of a leader.
pub(super) fn lost_at(trace: &Trace) -> Option<usize> {
    let leadership = Leadership::of(trace);
    let at = leadership.ended.or(leadership.replaced)?;
    // A trace that begins with the leader's crash shows only afterwards that this node led.
    let old = trace.events[at].ballot().map(|(_, leader)| leader);
    let last = trace.events[..at].iter().rposition(|event| event.node == old);
    last.filter(|&last| trace.events[last].kind == Kind::Crash).or(Some(at))
}

/// Whether the trace ends after the loss of a leader, and before the election of the next.
#[must_use]
pub(crate) fn is_missing(trace: &Trace) -> bool {
    Leadership::of(trace).ended.is_some()
}

/// Whether the trace ends while nodes wait for a leader, in either kind of election.
#[must_use]
pub fn is_open(trace: &Trace) -> bool {
    Election::last(trace).map_or_else(|| is_missing(trace), |it| it.is_waiting(&Leadership::of(trace)))
}

/// Whether a node wins an election in the trace.
#[must_use]
pub fn has_election(trace: &Trace) -> bool {
    trace.events.iter().any(|event| matches!(event.name(), Name::Coordinates | Name::Wins | Name::TextbookWon))
}

/// The events of an operation that its diagram draws.
#[must_use]
pub(crate) fn select(run: &Trace) -> Vec<Event> {
    let (is_textbook, is_won) = (Election::last(run).is_some(), has_election(run));
    let is_drawn = |event: &&Event| match (event.family(), event.name()) {
        (Family::Textbook, _) | (_, Name::Stands | Name::Wins | Name::Coordinates | Name::StepsDown) => true,
        _ if matches!(event.kind, Kind::Crash | Kind::Start) => true,
        _ if is_textbook => false,
        (Family::Bully, _) => true,
        (_, Name::LogPrepare | Name::LogPromise | Name::LogReject | Name::LogLead | Name::LogTransfer) => true,
        // Without a victory, these show how a node loses the leader or catches up.
        (Family::Log, _) | (_, Name::Looks | Name::Follows) => !is_won,
        _ => false,
    };
    run.events.iter().filter(is_drawn).cloned().collect()
}

fn describe_events(events: &[Event]) -> Option<String> {
    clauses(events.iter()).map(|text| text + ".")
}

/// Lists the events that can lead to an election. Nodes that did the same share a clause.
fn clauses<'a>(events: impl Iterator<Item = &'a Event>) -> Option<String> {
    let mut resigned = BTreeSet::new();
    let mut predicate = |event: &Event| {
        resigned.extend(
            event.ballot().filter(|_| event.transition().is_some_and(|it| it.cause.is_some_and(Cause::is_forced))),
        );
        let old = event.ballot().map(|(_, leader)| leader);
        Some(match (event.kind, event.transition().map(|it| (it.change, it.cause))) {
            (Kind::Crash, _) => (0, "crashed".to_owned()),
            (Kind::Start, _) => (1, "started".to_owned()),
            (_, Some((Change::Stands, Some(Cause::Requested)))) => (2, "stood at a client's request".to_owned()),
            (_, Some((Change::Stands, Some(cause @ Cause::Restarted)))) => (2, format!("stood because {cause}")),
            (_, Some((Change::Stands, Some(Cause::Outranks)))) => (2, "challenged a leader of lower rank".to_owned()),
            // These follow from an election.
            (_, Some((Change::Looks, _))) if resigned.contains(&event.ballot()?) => return None,
            (_, Some((_, Some(Cause::Requested | Cause::Restarted | Cause::Superseded)))) => return None,
            (_, Some((Change::StepsDown, Some(cause)))) => (3, format!("stepped down because {cause}")),
            (_, Some((Change::StepsDown, None))) => (3, "stepped down".to_owned()),
            (_, Some((Change::Looks, Some(Cause::Resigned(_) | Cause::Removed)))) => {
                (4, format!("learned that {} had given up its epoch", old?))
            }
            (_, Some((Change::Looks, _))) => (4, format!("lost contact with {}", old?)),
            _ => return None,
        })
    };
    let groups = group_nodes(events.filter_map(|event| predicate(event).zip(event.node)));
    let clauses = Vec::from_iter(groups.iter().map(|((_, predicate), nodes)| format!("{} {predicate}", list(nodes))));
    (!clauses.is_empty()).then(|| clauses.join("; "))
}

fn describe_win(events: &[Event], leader: u32) -> String {
    let mut ranks: BTreeMap<u32, Rank> = BTreeMap::new();
    for event in events.iter().filter(|event| event.name() == Name::BullyElection) {
        // The trace may lack the events of a crashed candidate. Its rank is still known from the messages that the
        // other nodes received.
        let from = match event.kind {
            Kind::Send => event.node,
            Kind::Receive => event.peer,
            _ => None,
        };
        let Some(from) = from else { continue };
        let rank = (event.accepted(), event.about.counter.unwrap_or(0), from);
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
        RankComparison::Yielded => {
            format!("{} raised no objection to its rank (first the log, then the ID)", list(&nodes))
        }
    };
    let mut others = BTreeMap::from_iter(ranks.iter().map(|(&node, &rank)| (node, RankComparison::of(rank, best))));
    let answers = events.iter().filter(|event| event.kind == Kind::Receive && event.node == Some(leader));
    for node in answers.filter(|event| event.detail() == Detail::Stance(Stance::Yields)).filter_map(|event| event.peer)
    {
        if others.get(&node).is_none_or(|known| *known == RankComparison::Higher) {
            others.insert(node, RankComparison::Yielded);
        }
    }
    let others = group_nodes(others.into_iter().map(|(node, comparison)| (comparison, node)));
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
    /// The node yielded, and no candidacy of its own shows why. Server 0 of a server list ranks below its ID.
    Yielded,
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

fn describe_promises(events: &[Event], epoch @ (round, leader): Epoch, nodes: usize) -> String {
    let counts = |event: &&Event| {
        (event.kind, event.node, event.ballot()) == (Kind::Receive, Some(leader), Some(epoch))
            && event.detail() == Detail::LogPromise { votes: true }
    };
    let voters: BTreeSet<u32> = events.iter().filter(counts).filter_map(|event| event.peer).chain([leader]).collect();
    // The node count includes non-members. Mention it only if the voters are a majority of it, because "2 of 7" would
    // look like a minority.
    let share = if 2 * voters.len() > nodes { format!(", {} of {nodes}", voters.len()) } else { String::new() };
    format!(
        "Winning is not enough: {leader} sent Prepare for epoch {round}.{leader}, and {} promised it{share}. From then on \
         they reject all earlier epochs, even if another node still acts as leader.",
        list(&Vec::from_iter(voters))
    )
}

fn describe_repair(events: &[Event], epoch @ (_, leader): Epoch) -> Option<String> {
    let (mut lines, mut given) = (Vec::new(), Vec::new());
    let of_epoch = |event: &&Event| event.ballot() == Some(epoch);
    for event in events.iter().filter(of_epoch) {
        let Some(node) = event.node else { continue };
        match (event.kind, event.name()) {
            (Kind::Send, Name::LogFetch) => {
                lines.push(format!("{node} fetched missing entries from {}", event.peer.unwrap_or_default()));
            }
            (Kind::Save, Name::LogSync | Name::LogInstall) if node != leader => {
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
