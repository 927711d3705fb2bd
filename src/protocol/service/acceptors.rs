//! The acceptors of Paxos instances and quorum registers, as assigned through the replicated log: see
//! `strong::membership`.

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh64::Xxh64;

use super::reply::{Position, Refusal, Reply};
use crate::cluster::View;
use crate::log::members::Membership;
use crate::quorum::Configuration;

/// The latest assignment of acceptors. Until there is one, the initial members are the acceptors.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Acceptors {
    /// The number of the assignment's [`View`]; 0 if there is none yet.
    number: u64,
    /// The acceptors, as an encoded [`Membership`]; empty if there is no assignment yet.
    #[serde(with = "serde_bytes")]
    members: Vec<u8>,
    /// The encoded previous acceptors; empty outside a handoff.
    #[serde(with = "serde_bytes")]
    previous: Vec<u8>,
}

impl Acceptors {
    /// The number of the assignment's [`View`]; 0 before the first.
    #[must_use]
    pub const fn number(&self) -> u64 {
        self.number
    }

    /// The acceptors; `None` before the first assignment.
    #[must_use]
    pub fn members(&self) -> Option<Membership> {
        Membership::decode(&self.members)
    }

    /// The previous acceptors; `None` outside a handoff.
    #[must_use]
    pub(crate) fn previous(&self) -> Option<Membership> {
        Membership::decode(&self.previous)
    }

    /// The assignment without addresses.
    #[must_use]
    pub fn view(&self) -> Option<View> {
        let ids = |membership: Membership| membership.members().clone();
        let acceptors = Configuration { members: ids(self.members()?), previous: self.previous().map(ids) };
        Some(View { number: self.number, acceptors })
    }

    pub(super) fn assign(
        &mut self,
        at: Position,
        number: u64,
        members: &[u8],
        previous: &[u8],
    ) -> Result<Reply, Refusal> {
        if Membership::decode(members).is_none() || !previous.is_empty() && Membership::decode(previous).is_none() {
            return Err(Refusal::Malformed);
        }
        *self = Self { number, members: members.to_vec(), previous: previous.to_vec() };
        Ok(Reply::Members { at })
    }

    pub(super) fn digest(&self, hash: &mut Xxh64) {
        for part in [&self.number.to_le_bytes()[..], &self.members, &[0; 4], &self.previous] {
            hash.update(part);
        }
    }
}
