//! The replicated policy for Paxos instances: the limit on their bytes, and the retired prefixes.

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh64::Xxh64;

use super::reply::{Position, Refusal, Reply, Resource};
use crate::paxos::limit::{MAX_BYTES, MAX_INSTANCES};
use crate::paxos::retirement::{MAX_PREFIXES, Prefixes};

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct InstancePolicy {
    pub(super) byte_limit: Option<u64>,
    pub(super) retired: Prefixes,
}

impl InstancePolicy {
    pub(super) fn retire(&mut self, at: Position, prefix: &str) -> Result<Reply, Refusal> {
        let mut retired = self.retired.clone();
        retired.insert(&prefix.parse().map_err(|_| Refusal::Malformed)?);
        if retired.iter().len() > MAX_PREFIXES {
            return Err(Refusal::TooManyRetired);
        }
        self.retired = retired;
        Ok(Reply::Limited { at })
    }

    pub(super) fn digest(&self, hash: &mut Xxh64) {
        hash.update(&self.byte_limit.unwrap_or(0).to_le_bytes());
        for prefix in self.retired.iter() {
            hash.update(prefix.as_str().as_bytes());
            hash.update(&[0]);
        }
    }
}

/// Checks that a new limit is within its range.
pub(super) fn check_count_limit(wanted: u64) -> Result<(), Refusal> {
    if (1..=MAX_INSTANCES).contains(&wanted) {
        return Ok(());
    }
    Err(Refusal::BadLimit { what: Resource::Instances, wanted, most: MAX_INSTANCES })
}

pub(super) fn check_byte_limit(wanted: u64) -> Result<(), Refusal> {
    if (1..=MAX_BYTES).contains(&wanted) {
        return Ok(());
    }
    Err(Refusal::BadLimit { what: Resource::InstanceBytes, wanted, most: MAX_BYTES })
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;
    use crate::service::Services;
    use crate::service::command::{Action, Command};

    fn retire(services: &mut Services, prefix: &str) -> Reply {
        let command = Command { request: None, time_ms: 0, author: 1, action: Action::Retire { prefix } };
        services.apply(
            Position { epoch: 1, counter: services.applied().counter + 1 },
            &command.encode(),
            &mut Vec::new(),
        )
    }

    #[test]
    fn retiring_shorter_prefix_replaces_longer_ones() {
        let mut services = Services::default();
        (0..MAX_PREFIXES).for_each(|day| _ = retire(&mut services, &format!("job/{day}/")));
        assert_eq!(retire(&mut services, "other"), Reply::Refused(Refusal::TooManyRetired));
        for prefix in ["job/7/covered", "job/", "other"] {
            assert_matches!(retire(&mut services, prefix), Reply::Limited { .. }, "{prefix}");
        }
        let mut copy = Services::restore(&services.snapshot()).unwrap();
        copy.start_new_cluster(0);
        assert!(copy.retired().iter().map(|prefix| prefix.as_str()).eq(["job/", "other"]));
    }
}
