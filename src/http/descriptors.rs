//! The process's file descriptor limit, and the connection limit derived from it.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use super::connection_table::extra_slots;

/// The most connections, however many descriptors there are, to bound memory use.
const MAX_CONNECTIONS: usize = 32 << 10;
/// The bounds on the descriptors left for the store, connections to peers and other files.
const MIN_LEFT: usize = 64;
const MAX_LEFT: usize = 1024;
/// The highest soft limit to ask for. macOS reports an unlimited hard limit, but only guarantees `OPEN_MAX`.
const MAX_SOFT_LIMIT: Option<u64> = if cfg!(target_vendor = "apple") { Some(10_240) } else { None };

/// Raises the soft limit of open descriptors to the hard limit, and returns how many connections a server can have
/// within it. Logs both numbers.
pub fn raise_limit() -> usize {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    let wanted = soft_limit(current, maximum, MAX_SOFT_LIMIT);
    let raised = match setrlimit(Resource::Nofile, Rlimit { current: wanted, maximum }) {
        Ok(()) => wanted,
        Err(error) => {
            log::warn!("http: cannot raise the file descriptor limit: {error}");
            current
        }
    };
    let limit = raised.map_or(usize::MAX, |limit| usize::try_from(limit).unwrap_or(usize::MAX));
    let connections = connections_within(limit);
    let shown = raised.map_or_else(|| "unlimited".to_owned(), |limit| limit.to_string());
    log::debug!("http: up to {connections} connections; the file descriptor limit is {shown}");
    connections
}

/// The hard limit, at most `cap`, but never below the current soft limit. `None` means unlimited.
fn soft_limit(current: Option<u64>, hard: Option<u64>, cap: Option<u64>) -> Option<u64> {
    Some(hard.into_iter().chain(cap).min()?.max(current?))
}

/// Computes the connection limit from the file descriptor limit. An eighth of the descriptors is set aside for other
/// uses; this share is clamped to fixed bounds, and never exceeds half. The remaining descriptors must also cover the
/// reserved and closing slots.
fn connections_within(limit: usize) -> usize {
    let left = (limit / 8).clamp(MIN_LEFT, MAX_LEFT).min(limit / 2);
    let open = limit - left;
    open.saturating_sub(extra_slots(open)).clamp(1, MAX_CONNECTIONS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_soft_limit_is_capped_but_never_lowered() {
        assert_eq!(soft_limit(Some(64), Some(512), None), Some(512));
        assert_eq!(soft_limit(Some(64), None, None), None);
        assert_eq!(soft_limit(Some(256), None, Some(10_240)), Some(10_240));
        assert_eq!(soft_limit(Some(256), Some(512), Some(10_240)), Some(512));
        assert_eq!(soft_limit(Some(65_536), None, Some(10_240)), Some(65_536));
    }

    #[test]
    fn connection_limit_is_derived_from_the_descriptor_limit() {
        let rows = [(64, 22), (256, 168), (1024, 784), (4096, 3456), (20_000, 18_848), (usize::MAX, 32_768), (1, 1)];
        for (limit, connections) in rows {
            assert_eq!(connections_within(limit), connections, "{limit}");
            let all = connections + extra_slots(connections);
            assert!(limit == 1 || all + MIN_LEFT.min(limit / 2) <= limit, "{limit}");
        }
    }
}
