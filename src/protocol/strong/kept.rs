//! Earlier states that a node keeps, so that all pages of a list come from one revision.
//!
//! A kept state shares its data with the current one, so it costs only as much as is written meanwhile. Kept states are
//! local to a process, and not part of the replicated state.

use std::collections::BTreeMap;

use super::Replica;
use crate::service::Services;

/// The largest number of kept states whose lists have been continued, and of the others. Many clients read only a first
/// page, so neither kind may displace the other.
const MAX_OF_A_KIND: usize = 32;
/// A state is dropped after this many ticks without a read.
const IDLE_TIMEOUT_TICKS: u64 = 30_000;
/// About how much of the current state a small write must copy, because a kept state shares it.
const COPIED_BYTES: u64 = 4 << 10;
/// A state is *distant* once the later writes may have copied this much. All other states together hold no more.
const DISTANT_BYTES: u64 = 128 << 20;
/// The largest number of distant states. Each may hold as much memory as the current one.
const MAX_DISTANT: usize = 2;

/// The services at one revision.
#[derive(Debug, Clone)]
pub struct State {
    /// The replicated state.
    pub services: Services,
    /// The log time at which the state was first read. Remaining TTLs are measured from it.
    pub time_ms: u64,
    /// The value of [`KeptStates::written_bytes`] at that time.
    written_bytes: u64,
}

impl State {
    /// The revision of the state.
    #[must_use]
    pub fn revision(&self) -> u64 {
        self.services.applied().counter
    }
}

#[derive(Debug, Clone, Default)]
pub(super) struct KeptStates {
    by_revision: BTreeMap<u64, Kept>,
    /// An estimate of the memory that all writes of this process have replaced.
    written_bytes: u64,
}

#[derive(Debug, Clone)]
struct Kept {
    state: State,
    /// Whether a client has read a later page.
    is_continued: bool,
    read_ticks: u64,
}

impl KeptStates {
    pub(super) const fn on_applied(&mut self, command_bytes: usize) {
        self.written_bytes += COPIED_BYTES + command_bytes as u64;
    }

    /// An installed snapshot shares nothing with the kept states.
    pub(super) const fn on_snapshot(&mut self) {
        self.written_bytes += DISTANT_BYTES;
    }

    pub(super) fn on_tick(&mut self, now_ticks: u64) {
        self.by_revision.retain(|_, kept| now_ticks <= kept.read_ticks + IDLE_TIMEOUT_TICKS);
        let written_bytes = self.written_bytes;
        self.limit(MAX_DISTANT, |kept| kept.state.written_bytes + DISTANT_BYTES <= written_bytes);
    }

    /// Keeps at most `most` of the selected states: those of continued lists, and then those that were read last.
    fn limit(&mut self, most: usize, is_selected: impl Fn(&Kept) -> bool) {
        let selected = self.by_revision.iter().filter(|(_, kept)| is_selected(kept));
        let mut ranked =
            Vec::from_iter(selected.map(|(revision, kept)| (kept.is_continued, kept.read_ticks, *revision)));
        ranked.sort_unstable();
        for (_, _, revision) in ranked.iter().rev().skip(most) {
            self.by_revision.remove(revision);
        }
    }
}

impl Replica {
    /// The current state.
    #[must_use]
    pub fn current_state(&self) -> State {
        State { services: self.services.clone(), time_ms: self.shown_time_ms(), written_bytes: self.kept.written_bytes }
    }

    /// The state that this node keeps for a revision.
    #[must_use]
    pub fn kept_state(&self, revision: u64) -> Option<State> {
        self.kept.by_revision.get(&revision).map(|kept| kept.state.clone())
    }

    /// Keeps a state that was just read, or extends its time. `is_continued` is set if the read named its revision.
    pub fn keep_state(&mut self, state: State, is_continued: bool) {
        let (revision, read_ticks) = (state.revision(), self.now_ticks);
        let kept = self.kept.by_revision.entry(revision).or_insert(Kept { state, is_continued, read_ticks });
        kept.is_continued |= is_continued;
        kept.read_ticks = read_ticks;
        self.kept.limit(MAX_OF_A_KIND, |kept| kept.is_continued == is_continued);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::strong::snapshots::tests::SingleNode;

    fn write_and_keep(alone: &mut SingleNode, is_continued: bool) -> u64 {
        alone.put_key("key");
        let state = alone.strong.current_state();
        let revision = state.revision();
        alone.strong.keep_state(state, is_continued);
        revision
    }

    #[test]
    fn first_pages_and_continued_lists_do_not_displace_each_other() {
        for is_continued in [false, true] {
            let mut alone = SingleNode::new();
            let (other, oldest) = (write_and_keep(&mut alone, !is_continued), write_and_keep(&mut alone, is_continued));
            for _ in 0..MAX_OF_A_KIND {
                write_and_keep(&mut alone, is_continued);
            }
            assert_eq!(alone.strong.kept_state(other).map(|state| state.revision()), Some(other));
            assert!(alone.strong.kept_state(oldest).is_none());
        }
    }

    #[test]
    fn an_idle_state_is_dropped() {
        let mut alone = SingleNode::new();
        write_and_keep(&mut alone, true);
        let (mut kept, now) = (alone.strong.kept.clone(), alone.strong.now_ticks());
        kept.on_tick(now + IDLE_TIMEOUT_TICKS);
        assert_eq!(kept.by_revision.len(), 1);
        kept.on_tick(now + IDLE_TIMEOUT_TICKS + 1);
        assert!(kept.by_revision.is_empty());
    }

    #[test]
    fn few_distant_states_are_kept() {
        let mut alone = SingleNode::new();
        let revisions = [true, false, false, false].map(|is_continued| write_and_keep(&mut alone, is_continued));
        alone.strong.kept.on_applied(DISTANT_BYTES as usize);
        alone.step(Replica::on_tick);
        assert_eq!(revisions.map(|revision| alone.strong.kept_state(revision).is_some()), [true, false, false, true]);
    }
}
