//! The cluster-wide limits on the number of Paxos instances, and on the bytes of their learned values.
//!
//! `kv.set_limits` changes them through the replicated log, and the host passes the applied values to [`Paxos`]. A node
//! at a limit refuses new instances and keeps serving the existing ones.
//!
//! # Caveats
//!
//! Proposals do not pass through the log. Each node checks the limit that it has applied against its own count, so
//! concurrent proposals can exceed the limit by their number.

use serde::{Deserialize, Serialize};
use synod_xmlrpc::any_u64;

use super::archive;
use crate::Out;
use crate::ask::ClientResult;
use crate::capacity::{self, Usage, is_alarming};
use crate::paxos::{Outcome, Paxos};
use crate::types::{Instance, Value};

/// The default limit on instances.
pub(crate) const DEFAULT_INSTANCES: usize = 2_000_000;
/// The highest limit that can be set.
pub(crate) const MAX_INSTANCES: u64 = 1_000_000_000;
/// The default limit on the bytes of learned values. `MAX_BYTES` is the highest limit that can be set.
pub(crate) const DEFAULT_BYTES: u64 = 8 << 30;
pub(crate) const MAX_BYTES: u64 = 1 << 40;

/// The size of a node's learned values, and the limit on it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ByteUsage {
    /// The bytes of the names, and of the values as XML-RPC.
    #[serde(deserialize_with = "any_u64")]
    pub used: u64,
    /// The limit.
    #[serde(deserialize_with = "any_u64")]
    pub limit: u64,
}

impl ByteUsage {
    /// Describes the usage if it is at least 80 % of the limit.
    #[must_use]
    pub fn nearly_full(self) -> Option<String> {
        let Self { used, limit } = self;
        is_alarming(used, limit).then(|| format!("Paxos instances use {used} of {limit} bytes"))
    }

    /// The warning of [`Self::nearly_full`], with advice for an operator.
    #[must_use]
    pub fn alarm(self) -> Option<String> {
        self.nearly_full().map(with_advice)
    }
}

fn with_advice(what: String) -> String {
    what + "; new instances beyond the limit are rejected: raise the limit with kv.set_limits, or retire a prefix"
}

/// A node's number of instances, and the limit on it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct InstanceUsage {
    /// The instances in which the node has accepted or learned a value.
    pub used: u64,
    /// The limit.
    pub limit: u64,
}

impl InstanceUsage {
    /// Describes the usage if it is at least 80 % of the limit.
    #[must_use]
    pub fn nearly_full(self) -> Option<String> {
        let Self { used, limit } = self;
        is_alarming(used, limit).then(|| format!("{used} of {limit} Paxos instances are in use"))
    }

    /// The warning of [`Self::nearly_full`], with advice for an operator.
    #[must_use]
    pub fn alarm(self) -> Option<String> {
        self.nearly_full().map(with_advice)
    }
}

#[derive(Debug, Clone)]
pub(super) struct Limits {
    /// The limit that the cluster has set, if any.
    instances: Option<usize>,
    bytes: u64,
    /// Whether the disk is nearly full; the node then refuses clients' values.
    disk_low: bool,
}

impl Default for Limits {
    fn default() -> Self {
        Self { instances: None, bytes: DEFAULT_BYTES, disk_low: false }
    }
}

impl Paxos {
    /// Sets whether the disk is nearly full: see [`crate::strong::disk_full`].
    pub(crate) const fn set_disk_low(&mut self, disk_low: bool) {
        self.ext.limits.disk_low = disk_low;
    }

    /// Sets the cluster's [limit](crate::paxos::limit) on instances; with `None`,
    /// [`Options::max_instances`](crate::paxos::Options::max_instances) applies.
    pub(crate) const fn set_instance_limit(&mut self, limit: Option<usize>) {
        self.ext.limits.instances = limit;
    }

    pub(crate) const fn set_byte_limit(&mut self, limit: u64) {
        self.ext.limits.bytes = limit;
    }

    /// The number of instances that count towards the [limit](crate::paxos::limit): those with an accepted or learned
    /// value.
    #[must_use]
    pub fn used_instances(&self) -> usize {
        self.decided_count() + self.ext.open.len()
    }

    /// The size of the learned names and values, and the [limit](crate::paxos::limit) on it.
    #[must_use]
    pub const fn byte_usage(&self) -> ByteUsage {
        ByteUsage { used: self.ext.sequence.bytes(), limit: self.ext.limits.bytes }
    }

    /// Returns the failure for a proposal that exceeds a limit. A proposal in an instance that is already in progress
    /// is exempt, unless the disk is nearly full.
    pub(super) fn exceeded_limit(&self, instance: &Instance, value: &Value) -> Option<Outcome> {
        if self.ext.limits.disk_low {
            Some(Outcome::NoRoom)
        } else if self.ext.open.contains(instance) || self.proposers.contains_key(instance) {
            None
        } else if self.used_instances() >= self.instance_limit() || !self.has_capacity_for(instance) {
            Some(Outcome::Full)
        } else {
            (self.ext.sequence.bytes() + archive::size_of(instance, value) > self.ext.limits.bytes)
                .then_some(Outcome::OverByteLimit)
        }
    }

    /// Whether the instance is in memory already, or the limit allows one more.
    pub(super) fn has_capacity_for(&self, instance: &Instance) -> bool {
        let pinned = self.pinned_instances();
        pinned.used < pinned.limit || self.instances.contains_key(instance)
    }

    /// Whether the instance limit allows this node to learn a value. Archived values are exempt from the limit, because
    /// they stay on disk.
    pub(super) fn may_learn(&self, instance: &Instance) -> bool {
        self.options.archive || self.has_capacity_for(instance)
    }

    /// The number of instances that must stay in memory, with the limit. An instance counts even if a failed proposal
    /// has left only a promise in it.
    #[must_use]
    pub fn pinned_instances(&self) -> InstanceUsage {
        let used = if self.options.archive { self.open_count() } else { self.instances.len() };
        InstanceUsage { used: used as u64, limit: self.instance_limit().max(self.options.max_instances) as u64 }
    }

    /// The usage of the capacities for instances.
    pub(crate) fn usage(&self) -> [Usage; 4] {
        let (bytes, pinned) = (self.byte_usage(), self.pinned_instances());
        [
            capacity::INSTANCES.usage(self.used_instances(), self.instance_limit()),
            capacity::INSTANCE_BYTES.usage(bytes.used, bytes.limit),
            capacity::PINNED.usage(pinned.used, pinned.limit),
            capacity::RETIRED.usage(self.retired().iter().len(), super::retirement::MAX_PREFIXES),
        ]
    }

    fn instance_limit(&self) -> usize {
        self.ext.limits.instances.unwrap_or(self.options.max_instances)
    }

    /// Fails all waiting clients after a write has hit a full disk. The node is then rebuilt from its disk.
    pub(crate) fn on_disk_full(&mut self, out: &mut Out) {
        self.abort_proposers("", &Outcome::NoRoom, out);
        for (_, request) in std::mem::take(&mut self.ext.readers).into_keys() {
            out.done(request, ClientResult::Chosen(Outcome::NoRoom));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;
    use crate::service::Services;
    use crate::service::chunks::FilePosition;
    use crate::service::command::{Action, Command, V7, raise, version};
    use crate::service::kv::limits::KvLimitsChange;
    use crate::service::reply::{Position, Refusal, Reply};

    fn command(instances: u64, keys: Option<u64>) -> Vec<u8> {
        let limits = KvLimitsChange { keys, ..KvLimitsChange::default() };
        let action = Action::InstanceLimit { instances, limits, history: None };
        Command { request: None, time_ms: 0, author: 1, action }.encode()
    }

    fn applied(command: &[u8]) -> (Services, Reply) {
        let mut services = Services::default();
        let reply = services.apply(Position { epoch: 1, counter: 1 }, command, &mut Vec::new());
        (services, reply)
    }

    #[test]
    fn setting_the_limit_requires_members_that_support_it() {
        assert_eq!(version(&command(5, None)), V7);
    }

    #[test]
    fn limit_is_hashed_and_survives_snapshots_and_restores() {
        let (services, _) = applied(&command(5, Some(7)));
        assert_ne!(services.state_hash(), applied(&command(6, Some(7))).0.state_hash());
        let mut file = Vec::new();
        let end = services.write(&Services::default(), FilePosition::default(), &mut file).unwrap();
        let mut restored = services.clone();
        restored.start_new_cluster(0);
        for copy in
            [Services::restore(&services.snapshot()).unwrap(), Services::read(&file[..], end).unwrap(), restored]
        {
            assert_eq!((copy.instance_limit(), copy.kv_usage().limits.keys), (Some(5), 7));
        }
    }

    #[test]
    fn refused_change_sets_no_limit_and_unset_limit_is_not_encoded() {
        let mut expire = Command { request: None, time_ms: 0, author: 1, action: Action::Expire }.encode();
        raise(&mut expire);
        let unset = applied(&expire).0.snapshot();
        let command = |instances, keys| {
            let mut bytes = command(instances, keys);
            raise(&mut bytes);
            bytes
        };
        for (instances, keys) in [(0, Some(7)), (MAX_INSTANCES + 1, None), (5, Some(0))] {
            let (services, reply) = applied(&command(instances, keys));
            assert_matches!(reply, Reply::Refused(Refusal::BadLimit { .. }));
            assert_eq!(services.snapshot(), unset);
        }
        assert_eq!(applied(&command(5, None)).0.snapshot().len(), unset.len() + 1);
    }

    #[test]
    fn instance_alarm_starts_at_80_percent() {
        assert_eq!(InstanceUsage { used: 7, limit: 10 }.alarm(), None);
        assert!(InstanceUsage { used: 8, limit: 10 }.alarm().unwrap().starts_with("8 of 10 Paxos instances"));
    }
}
