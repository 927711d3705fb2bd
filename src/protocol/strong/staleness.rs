//! An upper bound on the staleness of this node's state.
//!
//! When a read is confirmed, the local state contains everything that was committed when the read began. The node can
//! therefore bound its staleness using only its own clock. A read that tolerates this bound is served immediately. Any
//! other read is confirmed with the leader, which resets the bound.
//!
//! *Caveat*: the clock stops while the machine is suspended. Counting ticks would be worse: a paused process catches up
//! on only a few of them.

/// The local clock, and the time at which the last confirmed read began.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Staleness {
    now_ms: u64,
    known_ms: Option<u64>,
}

impl Staleness {
    /// Advances the clock; it never goes back.
    pub(super) fn set_clock(&mut self, now_ms: u64) {
        self.now_ms = self.now_ms.max(now_ms);
    }

    pub(super) const fn now_ms(&self) -> u64 {
        self.now_ms
    }

    /// The upper bound on the staleness of the state, if there is one.
    pub(super) fn behind_ms(&self) -> Option<u64> {
        self.known_ms.map(|known| self.now_ms - known)
    }
}

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; a real node skips it.

impl Staleness {
    /// A confirmed read proves that the state was current when the read began, not when it was confirmed.
    pub(super) fn record_confirmed_read(&mut self, begun_ms: u64) {
        mutant!(AgeSinceTheAnswer => let begun_ms = self.now_ms);
        self.known_ms = self.known_ms.max(Some(begun_ms));
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use crate::ask::ClientResult;
    use crate::strong::snapshots::tests::SingleNode;
    use crate::types::RequestId;

    #[test]
    pub(crate) fn staleness_counts_from_start_of_confirmed_read() {
        let mut alone = SingleNode::new();
        assert_eq!(alone.strong.behind_ms(), None);
        alone.strong.set_clock(100);
        alone.step(|strong, out| {
            strong.read(RequestId(1), None, 100, out);
            strong.set_clock(700);
        });
        assert_eq!(alone.strong.behind_ms(), Some(600));
        alone.step(|strong, out| strong.read_within(RequestId(2), 600, 100, out));
        assert_eq!(alone.strong.behind_ms(), Some(600), "it is answered without the leader");
        alone.step(|strong, out| strong.read_within(RequestId(3), 599, 100, out));
        assert_eq!(alone.strong.behind_ms(), Some(0));
        assert_eq!(alone.results, [const { ClientResult::Readable(Ok(())) }; 3]);
    }
}
