//! Cluster-wide storage limits for keys and values.
//!
//! Every node must refuse the same writes, so these limits are part of the replicated state, and `kv.set_limits`
//! changes them through the log. A limit may be set below the current usage: nothing is deleted, and only writes that
//! need more space are refused.
//!
//! # Caveats
//!
//! A log of early 0.1.0 was applied under fixed limits of 1,000,000 keys and 256 MiB. Replaying it would accept a write
//! that was refused at those limits, so the store does not migrate such a log. See `synod help upgrading`.

use serde::{Deserialize, Serialize};
pub use synod_api::usage::{KvLimits, KvUsage, KvUsed};

use crate::service::reply::{Refusal, Resource};
use crate::values::MAX_VALUE_BYTES;

/// The highest allowed limit on the number of keys.
const MAX_KEYS: u64 = 1_000_000_000;
/// The highest allowed limit on the size of all keys and values.
const MAX_BYTES: u64 = 1 << 40;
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

#[cfg(test)]
mod tests {
    use super::*;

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
