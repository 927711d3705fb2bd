//! The lab file of a Paxos lab.

use std::time::Duration;

use serde::Deserialize;

use super::dialect::Dialect;
use crate::engine::{COMMON_KEYS, DEFAULT_PATIENCE_MS, Options};
use crate::servers::Settings;

/// A validated lab file.
#[derive(Clone)]
pub(crate) struct Paxos {
    /// The number of servers.
    pub(super) count: usize,
    pub(super) dialect: Dialect,
    /// The number of random schedules.
    pub(super) schedules: usize,
    /// The seed of the first random schedule.
    pub(super) seed: u64,
    /// How long the grader waits for an idle server.
    pub(super) patience: Duration,
    /// How often each of two proposers pre-empts the other before the grader releases them.
    pub(super) livelock_rounds: usize,
    pub(super) requires_durability: bool,
    /// The one member that is the group's server; the others are Synod's nodes.
    pub(super) pair: Option<usize>,
}

#[derive(Deserialize)]
struct Keys {
    servers: Settings,
    dialect: Option<String>,
    schedules: Option<u16>,
    patience_ms: Option<u32>,
    livelock_rounds: Option<u8>,
    pair: Option<usize>,
    #[serde(flatten)]
    dialect_keys: toml::Table,
}

impl Paxos {
    pub(super) fn new(text: &str, options: Options) -> Result<Self, String> {
        let mut keys: Keys = toml::from_str(text).map_err(|error| error.to_string())?;
        keys.dialect_keys.retain(|key, _| !COMMON_KEYS.contains(&key));
        let count = keys.servers.count();
        if ![3, 5].contains(&count) {
            return Err(format!("a Paxos lab has 3 or 5 servers, not {count}"));
        }
        if keys.pair.is_some_and(|member| !(1..=count).contains(&member) || keys.dialect.as_deref() != Some("synod")) {
            return Err(format!("pair must be a server number from 1 to {count}, and requires dialect = \"synod\""));
        }
        if keys.patience_ms.is_some_and(|ms| ms < 100) {
            return Err("patience_ms must be at least 100 (milliseconds)".to_owned());
        }
        Ok(Self {
            count,
            dialect: Dialect::new(keys.dialect.as_deref(), keys.dialect_keys, options.endpoint)?,
            schedules: options.schedules.unwrap_or_else(|| keys.schedules.unwrap_or(200).into()),
            seed: options.seed,
            patience: Duration::from_millis(keys.patience_ms.unwrap_or(DEFAULT_PATIENCE_MS).into()),
            livelock_rounds: keys.livelock_rounds.unwrap_or(3).into(),
            requires_durability: !["promise-kept", "acceptance-kept"]
                .iter()
                .all(|id| options.waived.iter().any(|it| it == id)),
            pair: keys.pair,
        })
    }

    pub(super) fn majority(&self) -> usize {
        self.count / 2 + 1
    }
}
