//! The state outside the replicated log, as rows for a backup: Paxos instances, quorum registers and the eventual
//! board.
//!
//! A single node may lack some of this state. But every acknowledged value is on a majority of the acceptors, so a
//! backup reads a majority and keeps the highest [`Row`] of each name. This works like phase 1 of Paxos without the
//! promise, and like the query phase of a register. The backup may include a write whose outcome was still unknown;
//! after a restore that write has taken effect.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Excluded, Unbounded};

use serde::{Deserialize, Serialize};

use crate::Record;
use crate::clock::VectorClock;
use crate::durable::{Durable, InstanceState};
use crate::eventual::state::{Operation, Stamp};
use crate::eventual::{self, Eventual};
use crate::host::Host;
use crate::recovery::state::Part;
use crate::register::state::{Timestamp, Timestamped};
use crate::register::{self, Register};
use crate::registry::Registered as _;
use crate::service::decode::Undecodable;
use crate::service::kv;
use crate::service::limits::Limits;
use crate::types::{Ballot, Instance, NodeId, Value};

/// How far a restore advances the eventual board's clock. The jump is small enough that a node that joins later can
/// catch up with one message.
const CLOCK_SKIP: u64 = 1_000_000;
const _: () = assert!(CLOCK_SKIP < eventual::MAX_LEAP);

/// The object that a row describes. The order of the variants is part of the backup format.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Name {
    /// A Paxos instance.
    Instance(String),
    /// A quorum register.
    Register(String),
    /// An entry of the eventual board, by the clock and node of its ID.
    Post(u64, u32),
    /// The eventual board's clock, which also accounts for deleted entries.
    Clock,
}

/// One node's copy of an instance, a register or a post. Of two rows with the same name, a backup keeps the greater
/// one.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Row {
    /// The name.
    pub name: Name,
    /// Whether no later write can replace this row. That is so for a learned value and for a deleted post.
    is_final: bool,
    /// The ballot or timestamp: a number and a node.
    version: (u64, u32),
    /// The encoded value, or the text of a post.
    content: String,
}

impl Row {
    fn new(name: Name, is_final: bool, number: u64, node: NodeId, content: &str) -> Self {
        Self { name, is_final, version: (number, node.number()), content: content.to_owned() }
    }

    /// Whether this row only marks a deleted post.
    #[must_use]
    pub const fn is_tombstone(&self) -> bool {
        self.is_final && matches!(self.name, Name::Post(..))
    }
}

/// Extra data after the rows of a page or chunk. A backup of format 2 lacks it.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Supplement {
    /// The local time at which each instance was learned, where known.
    pub times: BTreeMap<String, String>,
    /// The retired prefixes of Paxos instances. The rows may lack instances with these prefixes.
    pub retired: BTreeSet<Instance>,
}

impl Supplement {
    /// Decodes a value and the supplement after it.
    pub fn decode<T: serde::de::DeserializeOwned>(bytes: &[u8]) -> Result<(T, Self), Undecodable> {
        let (value, rest) = postcard::take_from_bytes(bytes)?;
        Ok((value, if rest.is_empty() { Self::default() } else { postcard::from_bytes(rest)? }))
    }

    /// Builds the supplement of a node's page. It lists the retired prefixes that overlap the page's range of names.
    pub fn of_page(host: &Host, after: Option<&Name>, page: &Page) -> Self {
        let overlaps = |prefix: &&Instance| {
            let first = Name::Instance(prefix.to_string());
            let is_ahead = after < Some(&first)
                || matches!(after, Some(Name::Instance(name)) if name.starts_with(prefix.as_str()));
            is_ahead && page.next.as_ref().is_none_or(|last| first <= *last)
        };
        Self { retired: host.paxos().retired().iter().filter(overlaps).cloned().collect(), ..Self::default() }
    }
}

/// Consecutive rows in name order.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Page {
    /// The rows.
    pub rows: Vec<Row>,
    /// The name after which the next page starts; `None` on the last page.
    pub next: Option<Name>,
    /// The version vector of the node's board, by node number.
    covered: BTreeMap<u32, u64>,
}

impl Page {
    /// Returns the page of a running node's rows that follows the name `after`; `None` if the node may have lost rows.
    #[must_use]
    pub fn of_host(host: &Host, after: Option<&Name>) -> Option<Self> {
        let (registers, board) =
            (host.protocol::<Register>()?.durable(), host.protocol::<Eventual>()?.board().durable());
        let paxos = host.paxos();
        let instances = match after {
            None => Some(paxos.states_from(Unbounded)),
            Some(Name::Instance(name)) => Some(paxos.states_from(Excluded(name))),
            Some(_) => None,
        };
        let covered = board.versions.iter().map(|(node, clock)| (node.number(), clock)).collect();
        let page = Self { covered, ..Self::first(rows(instances.into_iter().flatten(), registers, board, after)) };
        let is_recovering = paxos.is_recovering() || host.recovery().is_lost(Part::Register);
        (!is_recovering && !paxos.has_read_failed()).then_some(page)
    }

    /// Merges the pages that several nodes returned for the same position.
    #[must_use]
    pub fn merge(pages: &[Self]) -> Self {
        // The merged page ends where the shortest page does, because later rows of that page's node have not been read
        // yet.
        let end = pages.iter().filter_map(|page| page.next.clone()).min();
        let mut rows: Vec<&Row> = pages.iter().flat_map(|page| &page.rows).collect();
        rows.retain(|row| end.as_ref().is_none_or(|end| row.name <= *end));
        rows.sort_unstable_by(|one, other| other.cmp(one));
        rows.dedup_by(|lower, higher| lower.name == higher.name);
        rows.retain(|row| !pages.iter().any(|page| page.has_collected(&row.name)));
        let page = Self::first(rows.into_iter().rev().cloned());
        Self { next: page.next.or(end), ..page }
    }

    /// Whether the node has deleted this post and collected its tombstone.
    fn has_collected(&self, name: &Name) -> bool {
        matches!(name, Name::Post(clock, server) if self.covered.get(server) >= Some(clock))
            && self.rows.binary_search_by(|row| row.name.cmp(name)).is_err()
    }

    fn first(rows: impl Iterator<Item = Row>) -> Self {
        let kv::Page { entries: rows, more } = kv::page(rows, |row| row.content.len(), Limits::PAGE);
        Self { next: rows.last().filter(|_| more).map(|row| row.name.clone()), rows, ..Self::default() }
    }
}

/// All rows of a stopped node, whose archive must be loaded.
pub fn stored_rows(durable: &Durable) -> impl Iterator<Item = Row> {
    let instances = durable.instances.iter().map(|(instance, state)| (instance.clone(), state.clone()));
    rows(instances, &durable.registered.register, &durable.registered.eventual, None)
}

/// The rows of these instances, followed by those of the registers and posts after a name.
fn rows(
    instances: impl Iterator<Item = (Instance, InstanceState)>,
    registers: &register::state::DurableState,
    board: &eventual::state::DurableState,
    after: Option<&Name>,
) -> impl Iterator<Item = Row> {
    let (first_register, first_post) = match after {
        None | Some(Name::Instance(_)) => (Some(Unbounded), Unbounded),
        Some(Name::Register(name)) => (Some(Excluded(name.as_str())), Unbounded),
        Some(&Name::Post(clock, server)) => (None, Excluded(stamp((clock, server)))),
        Some(Name::Clock) => (None, Excluded(stamp((u64::MAX, 0)))),
    };
    let instances = instances.filter_map(|(instance, InstanceState { accepted, decided, .. })| {
        let (Ballot { round, node }, value) = decided.as_ref().or(accepted.as_ref())?;
        Some(Row::new(Name::Instance(instance.to_string()), decided.is_some(), *round, *node, value.as_str()))
    });
    let registers = first_register.map(|first| registers.registers.range::<str, _>((first, Unbounded)));
    let registers = registers.into_iter().flatten().map(|(name, Timestamped { timestamp, value })| {
        Row::new(Name::Register(name.to_string()), false, timestamp.counter, timestamp.node, value.as_str())
    });
    let posts = board.entries.range((first_post, Unbounded)).map(|(id, entry)| {
        let (name, text) = (Name::Post(id.clock, id.server.number()), entry.text.as_deref());
        Row::new(name, text.is_none(), entry.stamp.clock, entry.stamp.server, text.unwrap_or_default())
    });
    let clock = std::iter::once_with(|| Row::new(Name::Clock, false, board.clock(), NodeId::GUEST, ""));
    instances.chain(registers).chain(posts).chain(clock.filter(|row| row.version.0 > 0))
}

fn stamp((clock, node): (u64, u32)) -> Stamp {
    Stamp { clock, server: NodeId::new(node).unwrap_or(NodeId::GUEST) }
}

/// The records that store these rows on a node of a new cluster; `None` if a name is invalid. The records also advance
/// the eventual board's clock for the node `member`, so that new posts do not reuse IDs that the old cluster issued
/// after the backup.
#[must_use]
pub fn records(rows: Vec<Row>, member: NodeId) -> Option<Vec<Record>> {
    let (mut records, mut put, mut versions) = (Vec::new(), Vec::new(), VectorClock::default());
    for Row { name, is_final, version, content } in rows {
        let written @ Stamp { clock: number, server: node } = stamp(version);
        match name {
            Name::Instance(name) => {
                let (instance, ballot) = (name.parse().ok()?, Ballot { round: number, node });
                records.push(Record::Archive { instance, ballot, value: Value::new(&content) });
            }
            Name::Register(name) => {
                let held = Timestamped { timestamp: Timestamp { counter: number, node }, value: Value::new(&content) };
                records.push(Register::to_save(register::state::Record { name: name.into(), held }));
            }
            Name::Post(clock, server) => {
                let id = stamp((clock, server));
                versions.raise_to(id.server, clock);
                versions.raise_to(node, number);
                put.extend((!is_final).then(|| Operation { id, stamp: written, text: Some(content.into()) }));
            }
            Name::Clock => versions.raise_to(member, number),
        }
    }
    if let Some(clock) = versions.iter().map(|(_, clock)| clock).max() {
        versions.raise_to(member, clock.saturating_add(CLOCK_SKIP));
        let (changes, gone, forgotten) = (put.len() as u64, Vec::new(), VectorClock::default());
        records.push(Eventual::to_save(eventual::state::Record { put, gone, versions, forgotten, changes }));
    }
    Some(records)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(name: &str, is_final: bool, round: u64) -> Row {
        Row { name: Name::Instance(name.into()), is_final, version: (round, 1), content: round.to_string() }
    }

    #[test]
    fn merged_page_keeps_highest_rows_and_ends_with_the_shortest_page() {
        let next = Some(Name::Instance("c".into()));
        let short = Page { rows: vec![row("a", true, 1), row("c", false, 2)], next: next.clone(), ..Page::default() };
        let long = Page { rows: ["a", "b", "c", "d"].map(|name| row(name, false, 3)).into(), ..Page::default() };
        let rows = vec![row("a", true, 1), row("b", false, 3), row("c", false, 3)];
        assert_eq!(Page::merge(&[short, long]), Page { rows, next, ..Page::default() });
    }

    #[test]
    fn a_post_stays_deleted_after_its_tombstone_was_collected() {
        let post = |clock| Row { name: Name::Post(clock, 1), ..row("", false, clock) };
        let stale = Page { rows: vec![post(1), post(2), post(9)], ..Page::default() };
        let current = Page { rows: vec![post(2)], next: None, covered: [(1, 3)].into() };
        assert_eq!(Page::merge(&[stale, current]).rows, [post(2), post(9)]);
    }
}
