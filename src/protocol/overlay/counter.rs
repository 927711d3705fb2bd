//! Durable sequence numbers that a node never reuses.

use super::{Namespace, Record, Stamp};
use crate::Out;

/// How many numbers are reserved with one save; a crash loses the unused ones.
const BATCH: u64 = 1000;
/// How far a received sequence number may exceed the node's own. The limit ensures that no single message can exhaust
/// the numbers.
const MAX_LEAP: u64 = 1 << 40;
/// An upper bound on the numbers used before a node's first state loss.
const FIRST_INCARNATION_LIMIT: u64 = 1 << 30;
/// After a state loss a node uses only numbers that equal its count of state losses modulo `STEP`.
const STEP: u64 = 1 << 10;

/// A sequence that never repeats a number, even after a crash, because the node persists an upper bound in advance.
///
/// Two versions of a key must never have the same stamp, or replicas would treat them as equal and never reconcile
/// them. The node cannot derive the used numbers from the versions that it can reach: another of its calls may be about
/// to write, and a version from before a crash may be on a node that does not respond.
///
/// A node that has lost its state cannot know its last number. Its numbers jump to exceed those of other nodes, and
/// perhaps no reachable node has seen them. So after a loss it advances at least to [`FIRST_INCARNATION_LIMIT`], and
/// from then on uses only numbers that equal its count of losses modulo [`STEP`]. Two incarnations thus share no
/// number, for up to 1024 losses. The node also advances above all numbers that it still stores, because a higher
/// number marks the newer copy of a key.
#[derive(Debug, Clone)]
pub(super) struct DurableSequence {
    shelf: Namespace,
    last: u64,
    reserved: u64,
}

impl DurableSequence {
    /// Creates a sequence that continues after `reserved`, the last number that the node may have used.
    pub(super) const fn new(shelf: Namespace, reserved: u64) -> Self {
        Self { shelf, last: reserved, reserved }
    }

    /// Skips all numbers that the node may have used, given its number of state losses and its highest stored number.
    pub(super) fn skip_lost_numbers(&mut self, losses: u64, held: u64, out: &mut Out) {
        let upto = floor_after_loss(self.reserved.max(held), losses);
        (self.last, self.reserved) = (upto, upto);
        out.save(Record::Reserve { shelf: self.shelf, upto }.into());
    }

    /// Whether no number was ever used.
    pub(super) const fn is_blank(&self) -> bool {
        self.reserved == 0
    }

    /// Issues a new number greater than `above`; `None` if that exceeds the limit.
    pub(super) fn next(&mut self, above: u64, out: &mut Out) -> Option<u64> {
        if above > self.last.saturating_add(MAX_LEAP) {
            return None;
        }
        let next = self.first_unused_above(above);
        if next > Stamp::MAX_COUNTER {
            return None;
        }
        self.last = next;
        if self.last > self.reserved {
            self.reserve(out);
        }
        Some(self.last)
    }
}

/// The next number above `number` that has this remainder modulo `STEP`. Before the first state loss, any number
/// qualifies.
const fn next_aligned(number: u64, remainder: u64) -> u64 {
    let next = number.saturating_add(1);
    if next < FIRST_INCARNATION_LIMIT { next } else { next.saturating_add((remainder + STEP - next % STEP) % STEP) }
}

/// The highest number that the node must treat as used after `losses` state losses. `reserved` is the reservation that
/// is still on disk.
pub(super) const fn floor_after_loss(reserved: u64, losses: u64) -> u64 {
    let least = if reserved > FIRST_INCARNATION_LIMIT { reserved } else { FIRST_INCARNATION_LIMIT };
    next_aligned(least, losses % STEP)
}

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; a real node skips it.

impl DurableSequence {
    /// A new number must exceed every number that this node has issued, as well as `above`, the number of the version
    /// that it replaces.
    fn first_unused_above(&self, above: u64) -> u64 {
        let highest = self.last.max(above);
        mutant!(NumbersFollowWhatIsHeld => let highest = above);
        next_aligned(highest, if self.reserved < FIRST_INCARNATION_LIMIT { 0 } else { self.reserved % STEP })
    }

    /// A number is reserved durably before it is used, together with the next batch.
    fn reserve(&mut self, out: &mut Out) {
        let (last, limit) = (self.last, FIRST_INCARNATION_LIMIT);
        self.reserved = if last < limit { (last + BATCH).min(limit - 1) } else { last + BATCH * STEP };
        mutant!(NumbersUnreserved => return);
        out.save(Record::Reserve { shelf: self.shelf, upto: self.reserved }.into());
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::Effect;
    use crate::overlay::{DurableState, Overlay};
    use crate::registry::Registered;
    use crate::registry::state::Persistent as _;

    /// The tests of this module that the mutant suite also runs.
    pub(crate) const TABLES: &[(&str, fn())] = &[("no_number_is_issued_twice", no_number_is_issued_twice)];

    #[test]
    fn numbers_are_unique_across_crashes() {
        no_number_is_issued_twice();
    }

    fn no_number_is_issued_twice() {
        let mut durable = DurableState::default();
        let mut given = std::collections::BTreeSet::new();
        for above in [0, 0, 7, 3, 20_000, 0] {
            let mut numbers = DurableSequence::new(Namespace::Dht, durable.reserved(Namespace::Dht));
            for _ in 0..1500 {
                let mut out = Out::default();
                let number = numbers.next(above, &mut out).unwrap();
                assert!(number > above && given.insert(number), "{number} above {above}");
                for effect in out.drain() {
                    let Effect::Save(record) = effect else { panic!("{effect:?}") };
                    durable.apply(Overlay::saved(&record).unwrap());
                }
                assert!(durable.reserved(Namespace::Dht) >= number && durable.reserved(Namespace::Flood) == 0);
            }
        }
        assert!(given.len() == 9000 && given.last() < Some(&100_000), "few are lost");
    }

    #[test]
    fn implausibly_high_numbers_are_rejected() {
        let mut numbers = DurableSequence::new(Namespace::Dht, 0);
        let mut out = Out::default();
        assert_eq!(numbers.next(Stamp::MAX_COUNTER, &mut out), None);
        assert_eq!(numbers.next(u64::MAX, &mut out), None);
        assert_eq!(numbers.next(0, &mut out), Some(1), "what was not believed has changed nothing");
        let mut numbers = DurableSequence::new(Namespace::Dht, Stamp::MAX_COUNTER - STEP);
        assert_eq!(numbers.next(Stamp::MAX_COUNTER - 1, &mut out), Some(Stamp::MAX_COUNTER));
        assert_eq!(numbers.next(0, &mut out), None, "they are used up");
    }

    /// The node's numbers jump to exceed a peer's high ones, both before and after a state loss.
    #[test]
    fn sequence_numbers_are_not_reused_after_state_loss() {
        let mut given = std::collections::BTreeSet::new();
        let mut give = |numbers: &mut DurableSequence| {
            let mut out = Out::default();
            for above in [0, FIRST_INCARNATION_LIMIT - 2, 0, 0, 3 * FIRST_INCARNATION_LIMIT + 7, 0] {
                let number = numbers.next(above, &mut out).unwrap();
                assert!(number > above && given.insert(number), "{number} was given before");
            }
            numbers.reserved
        };
        give(&mut DurableSequence::new(Namespace::Dht, 0));
        let mut reserved = 0;
        for losses in 1..100 {
            // After a loss the durable state is empty or rolled back.
            let mut numbers = DurableSequence::new(Namespace::Dht, if losses % 3 == 0 { reserved } else { 0 });
            numbers.skip_lost_numbers(losses, 0, &mut Out::default());
            reserved = give(&mut numbers);
            assert_eq!(give(&mut DurableSequence::new(Namespace::Dht, reserved)) % STEP, losses, "after a crash, too");
        }
    }
}
