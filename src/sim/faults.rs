//! The faults, their rates in a given seed, and the filter that disables some of them.
//!
//! This is swarm testing: each fault is disabled in half of the seeds, so some seeds have only message loss, some only
//! crashes, and some everything at once. Each fault uses a random stream of its own, and one number drawn from it
//! decides all details of an injection. So a run with a fault disabled, or with some of its injections left out, is
//! identical up to the first missing injection. This allows [`super::shrink`] to remove faults.

use std::ops::RangeInclusive;

use rand::{Rng, RngExt, SeedableRng};
use rand_pcg::Pcg64Mcg;
pub use synod_lab::scenario::{Fault, Filter};

/// The highest rate, in injections per thousand opportunities.
const fn max_rate(fault: Fault) -> u32 {
    match fault {
        Fault::Loss | Fault::Duplication => 250,
        Fault::Delay | Fault::Reorder | Fault::Sync => 1000,
        Fault::Cut => 20,
        Fault::Pause | Fault::Clock => 6,
        Fault::Crash | Fault::Full => 12,
        Fault::Tear => 600,
        Fault::Rot | Fault::Wipe => 150,
        Fault::Stale => 300,
        Fault::Restart => 3,
        Fault::Unsaid => 1,
    }
}

/// The rates and random streams of the faults in one seed.
#[derive(Debug, Clone)]
pub(super) struct FaultRates {
    rates: [u32; Fault::COUNT],
    streams: [Pcg64Mcg; Fault::COUNT],
    /// How often each fault was drawn, including injections that the filter suppressed.
    struck: [u32; Fault::COUNT],
    filter: Filter,
}

/// The random decisions about one injection.
#[derive(Debug, Clone, Copy)]
pub(super) struct FaultRng(u64);

impl FaultRates {
    /// Draws the rates; each fault is disabled in half of the seeds.
    pub(super) fn draw(rng: &mut Pcg64Mcg, filter: Filter) -> Self {
        // Faults that were added later use other streams, so that earlier seeds still give the same runs.
        let mut apart = Pcg64Mcg::seed_from_u64(rng.clone().random());
        let mut further = Pcg64Mcg::seed_from_u64(apart.clone().random());
        let rates = Fault::ALL.map(|fault| {
            let rng = match fault {
                Fault::Full | Fault::Unsaid => &mut further,
                Fault::Wipe => &mut apart,
                _ => &mut *rng,
            };
            let (on, rate) = (rng.random_bool(0.5), rng.random_range(1..=max_rate(fault)));
            if on && filter.window(fault) != (0, 0) { rate } else { 0 }
        });
        let streams = Fault::ALL.map(|fault| {
            let rng = match fault {
                Fault::Full | Fault::Unsaid => &mut further,
                Fault::Wipe => &mut apart,
                _ => &mut *rng,
            };
            Pcg64Mcg::seed_from_u64(rng.random())
        });
        Self { rates, streams, struck: [0; Fault::COUNT], filter }
    }

    /// From now on no fault strikes.
    pub(super) const fn stop(&mut self) {
        self.filter = Filter::NONE;
    }

    pub(super) const fn rate(&self, fault: Fault) -> u32 {
        self.rates[fault.index()]
    }

    /// Whether the fault strikes on this occasion.
    pub(super) fn strikes(&mut self, fault: Fault) -> Option<FaultRng> {
        self.strikes_at(fault, self.rates[fault.index()])
    }

    /// Like [`Self::strikes`], with an explicit rate.
    pub(super) fn strikes_at(&mut self, fault: Fault, thousandths: u32) -> Option<FaultRng> {
        if thousandths == 0 {
            return None;
        }
        let stream = &mut self.streams[fault.index()];
        if !stream.random_ratio(thousandths.min(1000), 1000) {
            return None;
        }
        let fault_rng = FaultRng(stream.next_u64());
        let number = self.struck[fault.index()];
        self.struck[fault.index()] = number.saturating_add(1);
        self.filter.lets(fault, number).then_some(fault_rng)
    }
}

impl FaultRng {
    /// Draws a number from a range. Each call is independent.
    pub(super) fn within(&mut self, range: RangeInclusive<u64>) -> u64 {
        self.0 = self.0.wrapping_mul(0x5851_f42d_4c95_7f2d).wrapping_add(0x1405_7b7e_f767_814f);
        range.start() + (self.0 >> 20) % (range.end() - range.start() + 1)
    }

    /// Whether an event with probability 1 in `many` occurs.
    pub(super) fn is_one_of(&mut self, many: u64) -> bool {
        self.within(1..=many) == 1
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fault_filters_round_trip_through_strings() {
        for text in ["all", "none", "loss", "loss,crash=2..3,clock=7..", "stale"] {
            assert_eq!(text.parse::<Filter>().unwrap().to_string(), text);
        }
        assert_eq!("all,unsaid".parse::<Filter>().unwrap().window(Fault::Unsaid), Filter::ANY);
        assert_eq!("none".parse(), Ok(Filter::NONE));
        for (text, says) in [
            ("", "unknown fault ''"),
            ("fire", "expected one of all, none, loss"),
            ("loss=2", "for example, loss=2..3"),
        ] {
            let error = text.parse::<Filter>().unwrap_err();
            assert!(error.contains(says), "{text}: {error}");
        }
    }

    #[test]
    fn fault_indices_match_list_order() {
        for (at, fault) in Fault::ALL.into_iter().enumerate() {
            assert_eq!(fault.index(), at);
        }
    }

    #[test]
    fn fault_window_removes_injections_without_moving_others() {
        let strikes = |filter: Filter| -> Vec<Option<u64>> {
            let mut chances = FaultRates::draw(&mut Pcg64Mcg::seed_from_u64(3), filter);
            let fault_rng = |mut fault_rng: FaultRng| fault_rng.within(0..=1_000_000);
            (0..300).map(|_| chances.strikes_at(Fault::Crash, 100).map(fault_rng)).collect()
        };
        let all = strikes(Filter::default());
        let some = strikes("crash=2..5".parse().unwrap());
        let numbered: Vec<usize> = (0..300).filter(|&at| all[at].is_some()).collect();
        assert!(numbered.len() > 10);
        for at in 0..300 {
            let expected = if numbered[2..5].contains(&at) { all[at] } else { None };
            assert_eq!(some[at], expected, "occasion {at}");
        }
    }
}
