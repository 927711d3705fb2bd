//! Random draws.

use rand::seq::{IndexedRandom, SliceRandom};
use rand::{Rng, RngExt, SeedableRng};
use rand_pcg::Pcg64Mcg;

/// The random generator of a run.
pub(crate) struct Dice(Pcg64Mcg);

impl Dice {
    pub(crate) fn new(seed: u64) -> Self {
        Self(Pcg64Mcg::seed_from_u64(seed))
    }

    pub(crate) fn any(&mut self) -> u64 {
        self.0.next_u64()
    }

    /// Draws a number from `low` to `high`, both inclusive.
    pub(crate) fn between(&mut self, low: u64, high: u64) -> u64 {
        self.0.random_range(low..=high.max(low))
    }

    /// Like [`Self::between`], but each order of magnitude is equally likely. `low` must be positive.
    pub(crate) fn scaled(&mut self, low: u64, high: u64) -> u64 {
        let low = low << self.between(0, (high / low).max(1).ilog2().into());
        self.between(low, high.min(2 * low - 1))
    }

    pub(crate) fn index(&mut self, length: usize) -> usize {
        self.between(0, (length as u64).saturating_sub(1)) as usize
    }

    pub(crate) fn one_in(&mut self, many: u64) -> bool {
        self.between(1, many) == 1
    }

    pub(crate) fn per_thousand(&mut self, rate: u64) -> bool {
        rate > 0 && self.between(1, 1000) <= rate
    }

    pub(crate) fn pick<T: Copy, const N: usize>(&mut self, choices: &[T; N]) -> T {
        choices[self.index(N)]
    }

    pub(crate) fn choose<T: Clone>(&mut self, choices: &[T]) -> Option<T> {
        choices.choose(&mut self.0).cloned()
    }

    pub(crate) fn shuffled<T>(&mut self, mut items: Vec<T>) -> Vec<T> {
        items.shuffle(&mut self.0);
        items
    }

    /// Selects each choice with probability `1 / share`, and repeats each selected choice a random number of times as
    /// its weight.
    pub(crate) fn mix<T: Copy>(&mut self, choices: &[T], share: u64) -> Vec<T> {
        let mut weight = || if self.one_in(share) { self.scaled(1, 5) as usize } else { 0 };
        choices.iter().flat_map(|choice| std::iter::repeat_n(*choice, weight())).collect()
    }
}
