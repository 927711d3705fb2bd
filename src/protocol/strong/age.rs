//! How old this node's state is at most.
//!
//! When a read is confirmed, the state here has everything that was committed when the read began. So the node knows how
//! old its state is at most, by its own clock alone. A read that allows for this age is answered at once. Any other read
//! asks the leader, and so makes the state new again.
//!
//! *Caveat*: the clock stands still while the machine sleeps. Ticks would not do: a process that was stopped makes up for
//! only a few of them.

use super::{Done, Out, RequestId, Strong};

/// The clock, and the time of the newest confirmed state by it.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Age {
    now_ms: u64,
    known_ms: Option<u64>,
}

impl Strong {
    /// Sets the clock, which only grows. The driver calls this after it has taken inputs, and before it steps them.
    pub fn set_clock(&mut self, now_ms: u64) {
        self.age.now_ms = self.age.now_ms.max(now_ms);
        self.clock.set(self.age.now_ms);
    }

    pub(super) const fn clock_ms(&self) -> u64 {
        self.age.now_ms
    }

    /// A read that began at this time is confirmed, and the state here contains what it must show.
    pub(super) fn note_confirmed(&mut self, begun_ms: u64) {
        let begun_ms = if mutant!(AgeSinceTheAnswer) { self.age.now_ms } else { begun_ms };
        self.age.known_ms = self.age.known_ms.max(Some(begun_ms));
    }

    /// For how long, at most, committed entries may have been missing in the state here; `None` if this is not known.
    #[must_use]
    pub fn behind_ms(&self) -> Option<u64> {
        self.age.known_ms.map(|known| self.age.now_ms - known)
    }

    /// Handles a client's read that may be behind by so much. The answer is [`Done::Readable`].
    pub fn read_within(&mut self, request: RequestId, most_ms: u64, deadline_ticks: u64, out: &mut Out) {
        if self.behind_ms().is_some_and(|behind| behind <= most_ms) {
            return out.done(request, Done::Readable(Ok(())));
        }
        self.read(request, None, deadline_ticks, out);
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::protocol::strong::snapshots::tests::Alone;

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
