//! The eventual board and the quorum registers: seeds that must have no violation, under every fault that these
//! protocols tolerate.

use synod_testkit::sample_or_full;

use super::super::*;

/// `synod sim --protocol eventual --seeds 20000` runs more.
fn seeds() -> u64 {
    sample_or_full(150, 600)
}

fn tally_of(protocol: Protocol) -> Tally {
    let (_, all) = super::run_seeds(seeds(), protocol.options());
    for fault in Fault::ALL {
        assert_eq!(all.of(fault) == 0, fault == Fault::Unsaid, "{}: {}", fault.name(), all.of(fault));
    }
    all
}

#[test]
#[ignore = "slow"]
fn no_seed_violates_an_invariant_of_the_board() {
    let all = tally_of(Protocol::Eventual);
    assert!(all.proposals > seeds() * 5 && all.commands > all.proposals, "{all:?}");
}

#[test]
#[ignore = "slow"]
fn no_seed_violates_an_invariant_of_the_registers() {
    let all = tally_of(Protocol::Register);
    assert!(all.linearized > seeds() * 5 && all.answered_unknown > 0 && all.answered_refused > 0, "{all:?}");
    assert_eq!(all.undecided, 0);
}

#[test]
#[ignore = "slow"]
fn no_seed_violates_an_invariant_of_two_phase_commit() {
    let (_, all) = super::run_seeds(seeds(), Protocol::Tpc.options());
    assert!(all.answered_chosen > seeds() && all.answered_refused > seeds() && all.recoveries > seeds(), "{all:?}");
}
