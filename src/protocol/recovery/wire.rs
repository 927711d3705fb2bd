//! Encodes the pages of a recovery.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::memory::Part;
use super::message::{HeldRow, InstanceRow, Log, Message, Page, Referral, Told};
use crate::protocol::durable::Remembered;
use crate::protocol::log::Holding;
use crate::protocol::log::members::Membership;
use crate::protocol::types::Ballot;
use crate::protocol::wire::encoded;

/// The fields of `recovery.told`. The flag tells whether more pages follow; without it there is no content.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Members {
    #[serde(skip_serializing_if = "Option::is_none")]
    promised: Option<Ballot>,
    #[serde(skip_serializing_if = "Option::is_none")]
    accepted: Option<Ballot>,
    #[serde(skip_serializing_if = "Option::is_none")]
    length: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    committed: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    hash: Option<i64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    flag: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none", with = "encoded")]
    members: Option<Arc<Membership>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    part: Option<Part>,
    #[serde(skip_serializing_if = "Option::is_none")]
    incarnation: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    name: Option<Arc<str>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    instances: Option<Vec<InstanceRow>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    registers: Option<Vec<HeldRow>>,
    #[serde(skip_serializing_if = "Option::is_none", with = "encoded")]
    previous: Option<Arc<Membership>>,
    #[serde(skip_serializing_if = "Option::is_none", with = "encoded")]
    peers: Option<Arc<Membership>>,
    #[serde(skip_serializing_if = "Option::is_none", with = "encoded")]
    initial: Option<Arc<Membership>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    unused: Option<bool>,
}

impl From<Told> for Members {
    fn from(Told { part, incarnation, after, page, referral }: Told) -> Self {
        let mut told = Self { part: Some(part), incarnation: Some(incarnation), name: after, ..Self::default() };
        if let Some(referral) = referral {
            (told.peers, told.initial, told.unused) = (referral.members, referral.initial, Some(referral.is_unused));
        }
        match page {
            None => told,
            Some(Page::Single { rows, more }) => {
                let row = |(instance, known)| {
                    let Remembered { promised, accepted, decided, .. } = known;
                    InstanceRow { instance, promised, accepted, decided }
                };
                Self { instances: Some(rows.into_iter().map(row).collect()), flag: Some(more), ..told }
            }
            Some(Page::Held { rows, more }) => {
                let rows = rows.into_iter().map(|(name, held)| HeldRow { name, held });
                Self { registers: Some(rows.collect()), flag: Some(more), ..told }
            }
            Some(Page::Log(log)) => {
                let Log { promised, holds: Holding { accepted, length, committed }, hash, members, previous } = *log;
                let (length, committed, hash) = (Some(length), Some(committed), Some(hash.cast_signed()));
                Self { promised, accepted, length, committed, hash, members, previous, flag: Some(false), ..told }
            }
            Some(Page::Nothing) => Self { flag: Some(false), ..told },
        }
    }
}

impl TryFrom<Members> for Told {
    type Error = &'static str;

    fn try_from(members: Members) -> Result<Self, &'static str> {
        let missing = "a member is missing";
        let (part, incarnation) = members.part.zip(members.incarnation).ok_or(missing)?;
        let after = members.name.clone();
        let referral = members.unused.map(|is_unused| {
            Box::new(Referral { members: members.peers.clone(), initial: members.initial.clone(), is_unused })
        });
        let page = members.flag.map(|more| page(members, more).ok_or(missing)).transpose()?;
        Ok(Self { part, incarnation, after, page, referral })
    }
}

fn page(members: Members, more: bool) -> Option<Page> {
    if let Some(rows) = members.instances {
        let row = |InstanceRow { instance, promised, accepted, decided }| {
            (instance, Remembered { promised, accepted, decided, is_inherited: false })
        };
        return Some(Page::Single { rows: rows.into_iter().map(row).collect(), more });
    }
    if let Some(rows) = members.registers {
        return Some(Page::Held { rows: rows.into_iter().map(|row| (row.name, row.held)).collect(), more });
    }
    let (Some(length), Some(hash)) = (members.length, members.hash) else { return Some(Page::Nothing) };
    let holds = Holding { accepted: members.accepted, length, committed: members.committed? };
    let Members { promised, members, previous, .. } = members;
    Some(Page::Log(Box::new(Log { promised, holds, hash: hash.cast_unsigned(), members, previous })))
}

impl Message {
    /// The approximate size of its rows, in bytes.
    pub(crate) fn weight(&self) -> usize {
        match self {
            Self::Told(Told { page: Some(Page::Single { rows, .. }), .. }) => {
                let values = |known: &Remembered| {
                    let values = [&known.accepted, &known.decided].into_iter().flatten();
                    values.map(|(_, value)| value.as_str().len()).sum::<usize>()
                };
                rows.iter().map(|(_, known)| values(known) + 128).sum()
            }
            Self::Told(Told { page: Some(Page::Held { rows, .. }), .. }) => {
                rows.iter().map(|(name, held)| name.len() + held.value.as_str().len() + 128).sum()
            }
            _ => 0,
        }
    }
}
