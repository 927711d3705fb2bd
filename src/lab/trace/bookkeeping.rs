//! The events that describe a lab's record instead of its run: which restart the other events belong to, and where
//! events are missing. Bookkeeping events have the kind `note`, and no diagram draws them.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use synod_protocol::durable::Durable;
use synod_protocol::host::Host;
use synod_protocol::restart_count::RestartCount;
use synod_protocol::types::Instance;

use super::ring::Row;
use super::{Event, Facts, Kind, Name};

/// The period between two restarts or resets of a lab. A later one compares as greater.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Era {
    /// The lab's generation.
    pub generation: u64,
    /// The restarts in that generation.
    pub restarts: u64,
    /// The resets of the instance `default` since the last restart.
    pub resets: u64,
}

impl Era {
    /// A node's present era.
    #[must_use]
    pub fn of(host: &Host) -> Self {
        Self { generation: host.generation(), restarts: host.restarts(), resets: host.resets() }
    }

    pub(super) fn of_durable(durable: &Durable) -> Self {
        let count = RestartCount::from(durable.restarts);
        Self { generation: durable.generation, restarts: count.restarts.into(), resets: count.resets.into() }
    }

    /// Whether a restart or reset since the era `earlier` has deleted this Paxos instance, or with `None` all other state.
    #[must_use]
    pub fn has_deleted(self, earlier: Self, instance: Option<&str>) -> bool {
        match instance {
            None => self.generation != earlier.generation,
            Some(Instance::DEFAULT) => self != earlier,
            Some(_) => self.at_last_restart() != earlier.at_last_restart(),
        }
    }

    /// This era without its resets. A reset deletes only the instance `default`, so this is the era of all others.
    #[must_use]
    pub const fn at_last_restart(self) -> Self {
        Self { resets: 0, ..self }
    }

    pub(super) fn parse(text: &str) -> Option<Self> {
        let mut numbers = text.split([' ', ',']).filter_map(|word| word.parse().ok());
        Some(Self { generation: numbers.next()?, restarts: numbers.next()?, resets: numbers.next()? })
    }
}

impl fmt::Display for Era {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "generation {}, restart {}, reset {}", self.generation, self.restarts, self.resets)
    }
}

/// Why the record lacks events of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[allow(missing_docs, reason = "each variant has its sentence below")]
pub enum Gap {
    Off,
    Cleared,
    Discarded,
    Earlier,
    Corrupt,
    DiskFull,
    Unreachable,
    Stale,
    /// The earlier ballots had other majorities, so the events of this instance before the gap no longer apply.
    Reconfigured,
}

impl Gap {
    /// The note of the event.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Off => "tracing was off",
            Self::Cleared => "the trace was cleared",
            Self::Discarded => "the oldest events were discarded",
            Self::Earlier => "some votes are older than the record",
            Self::Corrupt => "a file of the record is corrupt",
            Self::DiskFull => "a full disk undid some votes",
            Self::Unreachable => "the node does not respond, and no other node can read its events",
            Self::Stale => "a client was served from the state before the last restart",
            Self::Reconfigured => "the acceptors have changed since the first ballots",
        }
    }

    /// A `Gap` event with this cause, which applies to all instances.
    #[must_use]
    pub fn row(self, us: u64) -> Row {
        Row::local(us, Kind::Note, Some(Name::Gap), Facts { note: Some(self.as_str().to_owned()), ..Facts::default() })
    }
}

impl Event {
    /// Whether this is a gap with that cause.
    #[must_use]
    pub(crate) fn is_gap(&self, why: Gap) -> bool {
        self.name() == Name::Gap && self.remark() == why.as_str()
    }
}

impl Name {
    /// Whether events of this name describe the record instead of the run.
    #[must_use]
    pub const fn is_bookkeeping(self) -> bool {
        matches!(self, Self::Era | Self::Gap | Self::Skew | Self::NoAcceptor)
    }
}

/// The events since the last restart or reset that deleted this instance, or with `None` all instances. Of the earlier events it keeps what still
/// holds: the crash of a node that is down, the last state of each other node, and the gap of a node that cannot be read.
///
/// A node that has missed a restart keeps its old state until it hears from another node. Its events until then belong
/// to the earlier run.
#[must_use]
pub fn since_restart(events: &[Event], instance: Option<&str>) -> Vec<Event> {
    let eras = eras(events, instance.unwrap_or_default());
    let latest = eras.iter().copied().max().unwrap_or_default();
    let begin = eras.iter().position(|era| *era == latest).unwrap_or(0);
    let (mut context, mut kept) = (BTreeMap::new(), Vec::new());
    for (at, event) in events[..begin].iter().enumerate() {
        if event.kind == Kind::Crash || event.name() == Name::State {
            context.insert(event.node, at);
        } else if event.kind == Kind::Start {
            context.remove(&event.node);
        }
    }
    let mut stale = BTreeSet::new();
    for (at, event) in events.iter().enumerate() {
        let applies = match event.name() {
            Name::Skew | Name::NoAcceptor => true,
            Name::Gap if event.is_gap(Gap::Unreachable) => true,
            name if name == Name::State || matches!(event.kind, Kind::Crash | Kind::Start) => {
                at >= begin || context.get(&event.node) == Some(&at)
            }
            _ => eras[at] == latest && !event.is_a(Kind::Tell, Name::Restarted),
        };
        if applies {
            kept.push(event.clone());
        } else if at > begin && event.is_manual_call() && stale.insert((event.node, &event.about.instance)) {
            let mut gap = super::merge::event(&[], event.node.unwrap_or(0), 0, Gap::Stale.row(event.time_us()));
            gap.about.instance.clone_from(&event.about.instance);
            kept.push(gap);
        }
    }
    kept
}

/// For each run of the instance `default` since the last restart: the number of events up to the reset that ended the run.
#[must_use]
pub fn ends_of_runs(events: &[Event]) -> Vec<usize> {
    let (eras, mut ends, mut latest) = (eras(events, Instance::DEFAULT), Vec::new(), Era::default());
    for (at, &era) in eras.iter().enumerate() {
        if era.at_last_restart() > latest.at_last_restart() {
            ends.clear();
        } else if era > latest {
            ends.push(at);
        }
        latest = latest.max(era);
    }
    ends.push(events.len());
    ends
}

/// The era of each event's node, as far as it concerns this instance.
fn eras(events: &[Event], instance: &str) -> Vec<Era> {
    let stated = |event: &Event| event.is_a(Kind::Note, Name::Era).then(|| Era::parse(event.remark())).flatten();
    let stating = BTreeSet::from_iter(events.iter().filter(|event| stated(event).is_some()).map(|event| event.node));
    let (mut current, mut latest) = (BTreeMap::<Option<u32>, Era>::new(), Era::default());
    let era_of = |event: &Event| {
        let era = current.entry(event.node).or_default();
        if let Some(stated) = stated(event) {
            *era = if instance == Instance::DEFAULT { stated } else { stated.at_last_restart() };
        } else if event.deletes(instance) && !stating.contains(&event.node) {
            // An old saved trace states no era. A node either follows the restart of another, or begins the next.
            *era = if *era < latest { latest } else { Era { restarts: latest.restarts.saturating_add(1), ..latest } };
        }
        latest = latest.max(*era);
        *era
    };
    events.iter().map(era_of).collect()
}
