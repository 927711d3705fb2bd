//! Cluster-wide storage limits for keys and values.
//!
//! Every node must refuse the same writes, so these limits are part of the replicated state, and `kv.set_limits`
//! changes them through the log. A limit may be set below the current usage: nothing is deleted, and only writes that
//! need more space are refused.
//!
//! # Caveats
//!
//! Earlier versions had fixed limits of 1,000,000 keys and 256 MiB. A mixed-version cluster stays consistent while its
//! usage is below these. A write that an earlier version refused at its limit is accepted by a newer node that replays
//! it from the log, so after upgrading a full cluster the nodes may hold different keys. See `synod help upgrading`.

use serde::{Deserialize, Serialize};

use crate::service::reply::{Refusal, Resource};
use crate::values::MAX_VALUE_BYTES;

/// The highest allowed limit on the number of keys.
const MAX_KEYS: u64 = 1_000_000_000;
/// The highest allowed limit on the size of all keys and values.
const MAX_BYTES: u64 = 1 << 40;
/// The percentage of a limit at which an alarm is raised.
const ALARM_PERCENT: u128 = 80;

/// The limits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct KvLimits {
    /// The number of keys.
    pub keys: u64,
    /// Bytes of all keys and values.
    pub bytes: u64,
    /// Bytes of one value in its XML-RPC form.
    pub value_bytes: u64,
}

impl Default for KvLimits {
    fn default() -> Self {
        Self { keys: 10_000_000, bytes: 1 << 30, value_bytes: MAX_VALUE_BYTES as u64 }
    }
}

/// New limits; a limit that is `None` stays unchanged.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct KvLimitsChange {
    /// See [`KvLimits::keys`].
    pub keys: Option<u64>,
    /// See [`KvLimits::bytes`].
    pub bytes: Option<u64>,
    /// See [`KvLimits::value_bytes`]. A value of more than [`MAX_VALUE_BYTES`] would not fit into a message.
    pub value_bytes: Option<u64>,
}

impl KvLimitsChange {
    /// Checks that each limit is within its range.
    pub(in crate::service) fn check(&self) -> Result<(), Refusal> {
        let limits = [
            (Resource::Keys, self.keys, MAX_KEYS),
            (Resource::KvBytes, self.bytes, MAX_BYTES),
            (Resource::Value, self.value_bytes, MAX_VALUE_BYTES as u64),
        ];
        for (what, wanted, most) in limits {
            if let Some(wanted) = wanted.filter(|wanted| !(1..=most).contains(wanted)) {
                return Err(Refusal::BadLimit { what, wanted, most });
            }
        }
        Ok(())
    }

    pub(super) fn apply(&self, limits: &mut KvLimits) {
        limits.keys = self.keys.unwrap_or(limits.keys);
        limits.bytes = self.bytes.unwrap_or(limits.bytes);
        limits.value_bytes = self.value_bytes.unwrap_or(limits.value_bytes);
    }
}

/// The store's current usage.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct KvUsed {
    /// The number of keys.
    pub keys: u64,
    /// Bytes of all keys and values.
    pub bytes: u64,
}

/// The store's usage and limits.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct KvUsage {
    /// The limits.
    pub limits: KvLimits,
    /// The usage.
    pub used: KvUsed,
}

impl KvUsage {
    /// The limits that are at least 80 % used, each as unit, usage and limit.
    fn nearly_reached(self) -> impl Iterator<Item = (&'static str, u64, u64)> {
        let Self { limits, used } = self;
        [("keys", used.keys, limits.keys), ("bytes", used.bytes, limits.bytes)]
            .into_iter()
            .filter(|&(_, used, most)| u128::from(used) * 100 >= u128::from(most) * ALARM_PERCENT)
    }

    /// Whether 80 % of a limit are used.
    #[must_use]
    pub fn is_alarming(self) -> bool {
        self.nearly_reached().next().is_some()
    }

    /// A message about the limits that are at least 80 % used, if there are any.
    #[must_use]
    pub fn nearly_full(self) -> Option<String> {
        let parts: Vec<String> =
            self.nearly_reached().map(|(unit, used, most)| format!("{used} of {most} {unit}")).collect();
        (!parts.is_empty()).then(|| format!("keys and values use {}", parts.join(" and ")))
    }

    /// Like [`KvUsage::nearly_full`], with advice for the operator.
    #[must_use]
    pub fn alarm(self) -> Option<String> {
        self.nearly_full().map(|what| {
            format!("{what}; writes beyond the limit are rejected: delete keys, or raise the limit with kv.set_limits")
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn usage(keys: u64, bytes: u64) -> KvUsage {
        let limits = KvLimits { keys: 10, bytes: 1001, value_bytes: 5 };
        KvUsage { limits, used: KvUsed { keys, bytes } }
    }

    #[test]
    fn alarm_names_each_limit_at_80_percent() {
        assert_eq!(usage(7, 800).alarm(), None);
        let keys = usage(8, 800).alarm().unwrap();
        assert!(keys.contains("use 8 of 10 keys;"), "{keys}");
        let both = usage(11, 801).alarm().unwrap();
        assert!(both.contains("use 11 of 10 keys and 801 of 1001 bytes;"), "{both}");
        for usage in [usage(7, 800), usage(8, 0), usage(0, 801)] {
            assert_eq!(usage.is_alarming(), usage.alarm().is_some());
        }
        let most = KvLimits { keys: u64::MAX, bytes: u64::MAX, value_bytes: u64::MAX };
        assert!(!KvUsage { limits: most, used: KvUsed { keys: u64::MAX / 2, bytes: 0 } }.is_alarming());
    }

    #[test]
    fn out_of_range_limits_are_refused() {
        let fits = |keys, bytes, value_bytes| KvLimitsChange { keys, bytes, value_bytes }.check();
        assert_eq!(fits(None, None, None), Ok(()));
        assert_eq!(fits(Some(1), Some(1), Some(1)), Ok(()));
        assert_eq!(fits(Some(MAX_KEYS), Some(MAX_BYTES), Some(MAX_VALUE_BYTES as u64)), Ok(()));
        let refused = |what, wanted, most| Err(Refusal::BadLimit { what, wanted, most });
        assert_eq!(fits(Some(0), None, None), refused(Resource::Keys, 0, MAX_KEYS));
        assert_eq!(fits(None, Some(MAX_BYTES + 1), None), refused(Resource::KvBytes, MAX_BYTES + 1, MAX_BYTES));
        let most = MAX_VALUE_BYTES as u64;
        assert_eq!(fits(None, None, Some(most + 1)), refused(Resource::Value, most + 1, most));
    }
}
