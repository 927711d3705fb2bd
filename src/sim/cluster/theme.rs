//! Themes: the activities of a cluster that a seed can concentrate on.
//!
//! Most bugs need two activities to overlap. Independent faults seldom achieve that, because each activity lasts only a
//! few round trips. So a themed seed picks two activities, triggers both in quick succession, and prolongs them by
//! delaying their messages.

use super::coverage::Sometimes;
use super::nemesis::Action;

#[derive(Debug)]
pub(super) struct Theme {
    /// The actions that start this activity.
    pub(super) causes: &'static [Action],
    /// The node states that occur during this activity.
    pub(super) states: &'static [Sometimes],
    /// The RPC methods that this activity needs to complete.
    pub(super) methods: &'static [&'static str],
    /// Whether this activity needs faults at the leader while calls are in flight.
    pub(super) needs_busy_leader: bool,
}

/// The themes to draw from; duplicates raise a theme's probability.
pub(super) const THEMES: [&Theme; 13] = [
    &ELECTION,
    &ELECTION,
    &ELECTION,
    &RECOVERY,
    &RECOVERY,
    &REPAIR,
    &REPAIR,
    &DIVERGENCE,
    &DIVERGENCE,
    &CHANGE,
    &CHANGE,
    &COMPACTION,
    &DISK,
];

const ELECTION: Theme = Theme {
    causes: &[Action::Transfer, Action::Transfer, Action::Kill, Action::Restart],
    states: &[Sometimes::Campaign, Sometimes::LeadershipTransfer],
    methods: &["log.promise"],
    needs_busy_leader: false,
};
const RECOVERY: Theme = Theme {
    causes: &[Action::Wipe, Action::ZoneOutage, Action::Rollback, Action::Wipe, Action::Stale, Action::CorruptRow],
    states: &[
        Sometimes::Unaware,
        Sometimes::Recovering,
        Sometimes::RecoveryAnswered,
        Sometimes::Repairing,
        Sometimes::Fetching,
        Sometimes::Readmitted,
    ],
    methods: &["recovery.remember", "recovery.inquire", "recovery.told", "log.fetched"],
    needs_busy_leader: false,
};
const REPAIR: Theme = Theme {
    causes: &[Action::CorruptEntry],
    states: &[Sometimes::Repairing, Sometimes::Readmitted],
    methods: &["log.fetch", "log.fetched"],
    needs_busy_leader: false,
};
const DIVERGENCE: Theme = Theme {
    causes: &[Action::Depose, Action::Churn, Action::Transfer, Action::Isolate, Action::Partition],
    states: &[Sometimes::Elected, Sometimes::Deposed, Sometimes::Truncated],
    methods: &["log.accept", "log.accepted"],
    needs_busy_leader: true,
};
const CHANGE: Theme = Theme {
    causes: &[Action::Add, Action::Remove, Action::Replace],
    states: &[Sometimes::Changing, Sometimes::Handoff],
    methods: &["log.accept", "log.accepted", "log.copied", "recovery.told"],
    needs_busy_leader: false,
};
const COMPACTION: Theme = Theme {
    causes: &[Action::Compact, Action::Burst],
    states: &[Sometimes::Snapshot, Sometimes::Fetching],
    methods: &["log.accept", "log.fetched"],
    needs_busy_leader: false,
};
const DISK: Theme = Theme {
    causes: &[Action::FullDisk, Action::FullDisk, Action::SlowDisk, Action::PowerFailure],
    states: &[Sometimes::Snapshot],
    methods: &[],
    needs_busy_leader: false,
};
