//! Planted defects: the simulation finds them, and the shrinker reduces the runs.

use rand_pcg::Pcg64Mcg;
use synod_protocol::durable::Durable;
use synod_protocol::host::Host;
use synod_protocol::recovery::state::Part;
use synod_protocol::types::NodeId;
use synod_protocol::{Event, Message, paxos};

use super::super::check::{BrokenInvariant, Call, NodeIdentity, Subject, Verdict};
use super::super::shrink::{Shrunk, shrink_with};
use super::*;

/// Fails when a node that has crashed twice sends a Promise after any instance was decided.
#[derive(Debug, Clone, Default)]
struct Planted {
    crashes: std::collections::BTreeMap<NodeId, u32>,
    decided: bool,
    panics: bool,
}

impl Subject for Planted {
    fn parts(&self) -> &'static [Part] {
        &[]
    }

    fn next_call(&mut self, _members: &[NodeId], _rng: &mut Pcg64Mcg) -> Option<(NodeId, Call)> {
        None
    }

    fn on_heal(&mut self) {}

    fn next_probe(&mut self, _core: &[NodeId], _rng: &mut Pcg64Mcg) -> Option<(NodeId, Call)> {
        None
    }

    fn check_converged(&self, _core: &[&Host]) -> Result<(), String> {
        Ok(())
    }

    fn on_event(&mut self, _who: NodeIdentity, event: &Event, _disk: &Durable) -> Verdict {
        self.decided |= matches!(event, Event::Decided { .. });
        Ok(())
    }

    fn on_send(&mut self, who: NodeIdentity, message: &Message, _disk: &Durable) -> Verdict {
        let promises = matches!(message, Message::Paxos(paxos::Message::Promise { .. }));
        if !promises || !self.decided || self.crashes.get(&who.node).is_none_or(|&crashes| crashes < 2) {
            return Ok(());
        }
        assert!(!self.panics, "planted");
        Err(BrokenInvariant { rule: "planted".to_owned(), what: who.node.to_string() })
    }

    fn on_crash(&mut self, node: NodeId) {
        *self.crashes.entry(node).or_default() += 1;
    }
}

fn plant(seed: u64, options: Options, panics: bool) -> Option<Violation> {
    let mut world = World::new(seed, options);
    world.watch(Box::new(Planted { panics, ..Planted::default() }));
    finish(&mut world).err()
}

#[test]
#[ignore = "slow"]
fn the_shrinker_finds_a_shorter_and_simpler_run() {
    let found = (0..200).filter_map(|seed| plant(seed, Options::default(), false)).take(10);
    let (mut check_matches_disk, mut much_shorter) = (0, 0);
    for violation in found {
        check_matches_disk += 1;
        let (seed, before) = (violation.seed, violation.step);
        let Shrunk { options, violation, .. } =
            shrink_with(Options::default(), violation, &mut |options| plant(seed, options, false));
        assert_eq!(violation.rule, "planted");
        assert!(violation.step <= before, "seed {seed}: {} of {before} steps", violation.step);
        much_shorter += u32::from(violation.step <= before / 2);
        // The defect needs only crashes. A full disk counts as a crash too, so the shrinker may keep either fault.
        let ends = [Fault::Crash, Fault::Full].map(|fault| options.faults.window(fault));
        assert!(ends.iter().any(|&(from, to)| to > from && to < 100), "seed {seed}: {}", options.faults);
        // The options suffice to reproduce the violation.
        assert_eq!(plant(seed, options, false), Some(violation));
    }
    assert_eq!(check_matches_disk, 10);
    assert!(much_shorter >= 4, "only {much_shorter} became much shorter");
}

#[test]
fn a_panic_is_a_violation() {
    let violation = (0..200).find_map(|seed| plant(seed, Options::default(), true)).unwrap();
    assert_eq!((violation.rule.as_str(), violation.what.as_str()), ("no protocol panics", "planted"));
}

/// Without checksums on records, nodes that start from a corrupt disk violate an invariant.
#[test]
#[ignore = "slow"]
fn undetected_corruption_violates_an_invariant() {
    assert_caught_if_undetected(Fault::Rot);
}

/// Without table digests and the seal, stale rows and files go undetected, and nodes lose promises.
#[test]
#[ignore = "slow"]
fn undetected_stale_data_violates_an_invariant() {
    assert_caught_if_undetected(Fault::Stale);
}

/// Asserts that several seeds fail if nodes do not detect this fault, and only then.
fn assert_caught_if_undetected(fault: Fault) {
    let faults = Filter::NONE.with(Fault::Crash, (0, u32::MAX)).with(fault, (0, u32::MAX));
    let options = Options { faults, ..Options::default() };
    let fails = |&seed: &u64| {
        let mut world = World::new(seed, options);
        world.blind = true;
        finish(&mut world).is_err()
    };
    let failing: Vec<u64> = (0..400).filter(fails).take(6).collect();
    assert_eq!(failing.len(), 6);
    for seed in failing {
        assert_passes(seed, options);
    }
}
