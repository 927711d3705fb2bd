//! The limits of the key-value store, and their usage.

use serde::{Deserialize, Serialize};

use crate::values::MAX_VALUE_BYTES;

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
}
