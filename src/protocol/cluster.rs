//! A cluster's identity and its acceptor configuration, which every node stores and every message carries.
//!
//! The design is in `synod::guide::membership`. A field of a [`Cluster`] only changes from unknown to known, or to a
//! newer value. So a node merges the fields that it receives (`Cluster::merged`), and saves the result before it
//! handles the message.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::quorum::{Configuration, Members};
use super::types::{Malformed, NodeId, digits};

/// The random ID of a cluster. Formatted as 16 hexadecimal digits, followed by `.GENERATION` unless that is 1.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct ClusterId {
    /// The random part.
    pub random: u64,
    /// The generation in which the cluster chose this ID.
    pub generation: u64,
}

/// The acceptors of Paxos instances and registers, as assigned by one log entry.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct View {
    /// Orders the views of a cluster. Until command version 11 this is the log index of the entry that assigned these
    /// acceptors, and later it derives from that index.
    pub number: u64,
    /// The acceptors; joint during a handoff.
    pub acceptors: Configuration,
}

/// A node's knowledge of its cluster. Formatted as `ID INITIAL NUMBER ACCEPTORS PREVIOUS`, as in `00c0ffee00c0ffee
/// 1,2,3 17 1,2,4 1,2,3`; `-` is an unknown ID or list, and absent parts at the end are left out. If `issued` is
/// set, ` issued:TOKEN,ITEM` follows.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct Cluster {
    /// The cluster ID. It is `None` until the log entry that chooses the ID is committed.
    pub id: Option<ClusterId>,
    /// The initial members. Unknown on an empty node, and on one that joined with an earlier release.
    pub initial: Option<Members>,
    /// The current acceptors. It is `None` as long as the initial members are the acceptors.
    pub view: Option<View>,
    /// The fencing tokens and item IDs that discarded logs of this cluster may have issued.
    pub issued: Issued,
}

/// Upper bounds on the numbers that a cluster has issued; 0 if it has issued none. See [`crate::service::issued`].
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Issued {
    /// The highest fencing token.
    pub token: u64,
    /// The highest ID of a queue item.
    pub item: u64,
}

impl Issued {
    /// The higher of each bound.
    #[must_use]
    pub fn merged(self, other: Self) -> Self {
        Self { token: self.token.max(other.token), item: self.item.max(other.item) }
    }

    /// Whether each bound is at least that of `other`.
    #[must_use]
    pub fn covers(self, other: Self) -> bool {
        self.merged(other) == self
    }

    /// The higher of the two bounds.
    #[must_use]
    pub fn highest(self) -> u64 {
        self.token.max(self.item)
    }

    /// Whether counting can continue after these numbers.
    #[must_use]
    pub fn is_in_range(self) -> bool {
        self.highest() <= MAX_ISSUED
    }
}

/// Far above any number that a cluster reaches, and low enough for counting to continue without an overflow.
const MAX_ISSUED: u64 = 1 << 52;

/// A fast ballot has the number of its view in place of a node ID, so that number must fit into 31 bits.
const BALLOT_NUMBERS: u64 = 1 << 31;
/// A restore raises the log index to at least this, and releases up to 0.5.0 then numbered the views by that index.
/// Such a number does not fit into a ballot, so the fast ballot drops its lowest `RESTORED_SHIFT` bits.
const RESTORED_NUMBER: u64 = 1 << 40;
const RESTORED_SHIFT: u32 = 17;

impl View {
    /// The number of the view after view `previous`, assigned when the log has grown by this many entries since the cluster
    /// was created or restored.
    ///
    /// A forced recovery may drop a view from the log, while some node still has that view. The number grows with the
    /// log, so that a later view soon outranks the dropped one. After a billion entries the number grows more slowly,
    /// to stay below [`BALLOT_NUMBERS`].
    pub(crate) fn next_number(previous: u64, entries: u64) -> u64 {
        const EXACT: u64 = BALLOT_NUMBERS / 2;
        if previous >= BALLOT_NUMBERS {
            return previous + (1 << RESTORED_SHIFT);
        }
        (previous + 1).max(entries.min(EXACT) + (entries.saturating_sub(EXACT) >> 16))
    }

    /// The number of the fast ballot in the view with this number. It grows with every view that [`View::next_number`]
    /// numbers.
    pub(crate) const fn ballot_number(number: u64) -> u64 {
        if number >= RESTORED_NUMBER { number >> RESTORED_SHIFT } else { number }
    }
}

impl ClusterId {
    /// The ID that the cluster gets after a forced recovery that keeps its members.
    pub(crate) fn successor(self) -> Self {
        Self { random: xxhash_rust::xxh3::xxh3_64(&self.random.to_le_bytes()), ..self }
    }
}

impl Cluster {
    /// Whether this cluster's ID derives from `other`'s through at most `MAX_RECOVERIES` forced recoveries.
    pub(crate) fn succeeds(&self, other: &Self) -> bool {
        const MAX_RECOVERIES: usize = 64;
        let later = std::iter::successors(other.id, |id| Some(id.successor()));
        self.id != other.id && later.take(MAX_RECOVERIES).any(|id| Some(id) == self.id)
    }

    /// The number of the view; 0 for the initial members.
    #[must_use]
    pub fn view_number(&self) -> u64 {
        self.view.as_ref().map_or(0, |view| view.number)
    }

    /// Merges this with the knowledge of another node of the same cluster; `None` if the other adds nothing.
    #[must_use]
    pub(crate) fn merged(&self, other: &Self) -> Option<Self> {
        let is_newer = other.view_number() > self.view_number();
        let adds = (self.id.is_none() && other.id.is_some()) || (self.initial.is_none() && other.initial.is_some());
        (adds || is_newer || !self.issued.covers(other.issued)).then(|| Self {
            id: self.id.or(other.id),
            initial: self.initial.clone().or_else(|| other.initial.clone()),
            view: if is_newer { other.view.clone() } else { self.view.clone() },
            issued: self.issued.merged(other.issued),
        })
    }
}

/// The persistent form of [`Cluster`].
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct Stored {
    /// The cluster's ID, initial members and acceptors, which messages also carry.
    pub cluster: Cluster,
    /// The generation to which the view belongs.
    pub generation: u64,
    /// The addresses of the initial members, as far as known.
    pub addresses: BTreeMap<NodeId, Arc<str>>,
}

impl Stored {
    /// Enters a lab's new generation: the cluster keeps its ID, and the initial members are the acceptors again.
    pub fn enter(&mut self, generation: u64) {
        if self.generation != generation {
            self.cluster.view = None;
        }
    }
}

impl fmt::Display for ClusterId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.random)?;
        if self.generation == 1 { Ok(()) } else { write!(f, ".{}", self.generation) }
    }
}

impl FromStr for ClusterId {
    type Err = Malformed;

    fn from_str(text: &str) -> Result<Self, Malformed> {
        let (random, generation) = text.split_once('.').unwrap_or((text, "1"));
        let random = u64::from_str_radix(random, 16).ok().filter(|_| random.len() == 16);
        let id = random.zip(digits(generation)).map(|(random, generation)| Self { random, generation });
        id.ok_or_else(|| Malformed::new(text, "a cluster ID"))
    }
}

fn write_members(members: &Members, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    members.iter().enumerate().try_for_each(|(at, node)| write!(f, "{}{node}", if at == 0 { ' ' } else { ',' }))
}

impl fmt::Display for Cluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.id {
            Some(id) => id.fmt(f)?,
            None => f.write_str("-")?,
        }
        match &self.initial {
            Some(initial) => write_members(initial, f)?,
            None => f.write_str(" -")?,
        }
        if let Some(View { number, acceptors }) = &self.view {
            write!(f, " {number}")?;
            acceptors.sets().try_for_each(|members| write_members(members, f))?;
        }
        let Issued { token, item } = self.issued;
        if self.issued == Issued::default() { Ok(()) } else { write!(f, " issued:{token},{item}") }
    }
}

impl FromStr for Cluster {
    type Err = Malformed;

    fn from_str(text: &str) -> Result<Self, Malformed> {
        let members = |word: &str| {
            let nodes: Vec<NodeId> = word.split(',').map(|node| node.parse().ok()).collect::<Option<_>>()?;
            Members::new(nodes).filter(|members| members.len() <= super::log::members::MAX_MEMBERS)
        };
        let parse = || {
            let (text, issued) = text.split_once(" issued:").unwrap_or((text, "0,0"));
            let (token, item) = issued.split_once(',')?;
            let issued = Some(Issued { token: digits(token)?, item: digits(item)? });
            let issued = issued.filter(|issued| issued.is_in_range())?;
            let mut words = text.split(' ');
            let id = match words.next()? {
                "-" => None,
                id => Some(id.parse().ok()?),
            };
            let initial = match words.next()? {
                "-" => None,
                initial => Some(members(initial)?),
            };
            let Some(number) = words.next() else { return Some(Self { id, initial, view: None, issued }) };
            let (number, current) = (digits(number)?, members(words.next()?)?);
            let previous = words.next().map_or(Some(None), |previous| members(previous).map(Some))?;
            let view = Some(View { number, acceptors: Configuration { members: current, previous } });
            words.next().is_none().then_some(Self { id, initial, view, issued })
        };
        parse().ok_or_else(|| Malformed::new(text, "a cluster identity"))
    }
}

synod_api::types::encoding::as_text!(Cluster);

#[cfg(test)]
mod tests {
    use super::*;

    /// A view uses the fast ballots n and n + 1. A membership change passes through a joint view, which has no fast
    /// ballot, so two views later the number must exceed n + 1.
    #[test]
    fn fast_ballots_grow_with_the_views_and_fit_into_a_node_id() {
        for first in [0, 17, (1 << 30) - 3, 1 << 30, (1 << 43) - 1, (1 << 48) - (1 << 44)] {
            let (mut number, mut entries) = (first, 0);
            for growth in [1, 1, 5, 1 << 20, 1 << 30, 1, 1, 1 << 33, 1, 1 << 44, 1] {
                entries += growth;
                let next = View::next_number(View::next_number(number, entries), entries + 1);
                assert!(View::ballot_number(next) > View::ballot_number(number) + 1, "{first} {entries}");
                assert!(View::ballot_number(next) + 1 < BALLOT_NUMBERS, "{first} {entries}");
                number = next;
            }
        }
        assert_eq!(View::next_number(17, 4711), 4711);
    }

    #[test]
    fn text_form_round_trips() {
        for text in ["- -", "- 1", "00c0ffee00c0ffee.7 1,2,3", "00c0ffee00c0ffee - 9 4", "- 1,2,3 17 1,2,4 1,2,3"] {
            assert_eq!(text.parse::<Cluster>().unwrap().to_string(), text);
        }
        for text in ["- 1 issued:3,0", "- 1 9 4 issued:0,70"] {
            assert_eq!(text.parse::<Cluster>().unwrap().to_string(), text);
        }
        for text in [
            "- 1 issued:3",
            "- 1 issued:18446744073709551615,0",
            "",
            "-",
            "c0ffee 1",
            "- 0",
            "- 1,",
            "- 1 9",
            "- 1 x 1",
            "- 1 9 1 2 3",
        ] {
            assert!(text.parse::<Cluster>().is_err(), "{text}");
        }
    }

    #[test]
    fn merge_keeps_known_fields_and_takes_newer_view() {
        let merged = |ours: &str, theirs: &str| {
            ours.parse::<Cluster>().unwrap().merged(&theirs.parse().unwrap()).map(|cluster| cluster.to_string())
        };
        assert_eq!(merged("- 1 5 2", "00c0ffee00c0ffee - 3 4").unwrap(), "00c0ffee00c0ffee 1 5 2");
        assert_eq!(merged("- 1 5 2", "- 9 6 3 2").unwrap(), "- 1 6 3 2");
        assert_eq!(merged("- 1 issued:5,2", "- 1 issued:3,4").unwrap(), "- 1 issued:5,4");
        assert_eq!(merged("- 1 5 2 issued:1,0", "- 1"), None);
    }
}
