//! An upper bound on the staleness of this node's state.
//!
//! When a read is confirmed, the local state contains everything that was committed when the read began. The node can
//! therefore bound its staleness using only its own clock. A read that tolerates this bound is served immediately. Any
//! other read is confirmed with the leader, which resets the bound.
//!
//! *Caveat*: the clock stops while the machine is suspended. Counting ticks would be worse: a paused process catches up
//! on only a few of them.

/// The clock, and the time of the newest confirmed state by it.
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

    /// A read that began at this time is confirmed, and the state here contains what it must show.
    pub(super) fn note_confirmed(&mut self, begun_ms: u64) {
        let begun_ms = if mutant!(AgeSinceTheAnswer) { self.now_ms } else { begun_ms };
        self.known_ms = self.known_ms.max(Some(begun_ms));
    }

    /// The upper bound on the staleness of the state, if there is one.
    pub(super) fn behind_ms(&self) -> Option<u64> {
        self.known_ms.map(|known| self.now_ms - known)
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use crate::ask::Done;
    use crate::strong::snapshots::tests::Alone;
    use crate::types::RequestId;

    #[test]
    pub(crate) fn the_state_is_as_old_as_the_read_that_confirmed_it() {
        let mut alone = Alone::new();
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
        assert_eq!(alone.told, [const { Done::Readable(Ok(())) }; 3]);
    }
}
