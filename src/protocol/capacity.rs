//! The limits on what a node stores. The reference, the metrics and `synod doctor` all follow from [`CAPACITIES`].

/// The percentage of a limit at which an alarm is raised.
const ALARM_PERCENT: u128 = 80;

/// Something of which a node stores a limited amount.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Capacity {
    /// The name of the metric with the usage. The metric with the limit has the suffix `_limit`.
    pub metric: &'static str,
    /// What is counted, as a plural noun.
    pub what: &'static str,
    /// What an operator can do before the limit is reached.
    pub remedy: &'static str,
}

/// A node's usage of a capacity.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Usage {
    /// The capacity.
    pub capacity: Capacity,
    /// The amount in use.
    pub used: u64,
    /// The limit.
    pub limit: u64,
}

impl Capacity {
    /// The usage of this capacity.
    pub fn usage(self, used: impl TryInto<u64>, limit: impl TryInto<u64>) -> Usage {
        let (used, limit) = (used.try_into().unwrap_or(u64::MAX), limit.try_into().unwrap_or(u64::MAX));
        Usage { capacity: self, used, limit }
    }
}

impl Usage {
    /// Whether 80 % of the limit are used.
    #[must_use]
    pub fn is_alarming(self) -> bool {
        is_alarming(self.used, self.limit)
    }
}

pub(crate) fn is_alarming(used: u64, limit: u64) -> bool {
    u128::from(used) * 100 >= u128::from(limit) * ALARM_PERCENT
}

macro_rules! capacities {
    ($($NAME:ident $metric:literal $what:literal $remedy:expr;)*) => {
        $(pub(crate) const $NAME: Capacity = Capacity { metric: $metric, what: $what, remedy: $remedy };)*

        /// All capacities. [`Host::usage`](crate::host::Host::usage) reports each of them.
        pub const CAPACITIES: &[Capacity] = &[$($NAME),*];
    };
}

const RETIRE: &str = "retire a prefix, or raise the limit with `kv.set_limits`";
const DELETE_KEYS: &str = "delete keys, or raise the limit with `kv.set_limits`";
const MOVE_REGISTERS: &str = "reuse registers, or store new data as keys; a register cannot be deleted";

capacities! {
    INSTANCES "synod_paxos_instances" "Paxos instances" RETIRE;
    INSTANCE_BYTES "synod_paxos_bytes" "bytes of learned names and values" RETIRE;
    PINNED "synod_paxos_pinned_instances" "instances that must stay in memory, such as those of failed proposals" RETIRE;
    RETIRED "synod_paxos_retired_prefixes" "retired prefixes" "retire a shorter prefix, which replaces the longer ones";
    KEYS "synod_kv_keys" "keys" DELETE_KEYS;
    KEY_BYTES "synod_kv_bytes" "bytes of keys and values" DELETE_KEYS;
    POSTS "synod_board_posts" "posts on the replicated board" "delete posts";
    POST_BYTES "synod_board_bytes" "bytes of posts on the replicated board" "delete posts";
    FILES "synod_files" "files" "delete files";
    FILE_BYTES "synod_files_bytes" "bytes of files" "delete files";
    GRANTS "synod_locks_held" "held locks" "release locks, or give them shorter TTLs";
    WAITERS "synod_locks_waiters" "lock waiters" "shorten the waits";
    ITEMS "synod_queues_items" "items in queues" "take and acknowledge items";
    ITEM_BYTES "synod_queues_bytes" "bytes of items in queues" "take and acknowledge items";
    SESSIONS "synod_sessions" "open sessions" "close sessions, or give them shorter TTLs";
    EVENTUAL_POSTS "synod_eventual_entries" "entries of the eventual board" "delete posts";
    EVENTUAL_BYTES "synod_eventual_bytes" "bytes of the eventual board" "delete posts";
    REGISTERS "synod_registers" "quorum registers" MOVE_REGISTERS;
    REGISTER_BYTES "synod_registers_bytes" "bytes of quorum registers" MOVE_REGISTERS;
    OVERLAY_KEYS "synod_overlay_keys" "keys of one overlay on one node" "remove keys";
    OVERLAY_BYTES "synod_overlay_bytes" "bytes of one overlay on one node" "remove keys";
    ACCOUNTS "synod_accounts" "accounts on one node" "open new accounts on another node";
}
