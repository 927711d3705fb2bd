//! A random student types commands into a lab. After each, it compares the claims of the command's summary, `explain`,
//! `status`, `leader` and the page with what it has done itself, and with the state of the nodes.
//!
//! The seed determines the commands, but not the timing. Every check also holds if the nodes hold an unplanned election.
//! `SYNOD_TEST_SEED` selects a single seed, and `SYNOD_TEST_PROGRAM` another binary.

mod actions;
mod claims;
mod lab;
mod notes;
mod views;

use std::env;
use std::path::{Path, PathBuf};

use rand::SeedableRng;
use rand_pcg::Pcg64Mcg;
use synod_testkit::sample_or_full;

use self::actions::Action;
use self::claims::Student;
use crate::support::nodes::SYNOD;
use crate::support::releases::binary_of;

const COMMANDS: usize = 24;

#[test]
fn three_nodes_make_no_false_claim() {
    study(3);
}

#[test]
fn five_nodes_make_no_false_claim() {
    study(5);
}

fn study(nodes: u16) {
    let program = env::var_os("SYNOD_TEST_PROGRAM").map_or_else(|| SYNOD.into(), PathBuf::from);
    let only = env::var("SYNOD_TEST_SEED").map(|seed| seed.parse().unwrap());
    for seed in only.map_or_else(|_| 0..sample_or_full(2, 12), |seed: u64| seed..seed + 1) {
        eprintln!("seed {seed}");
        let mut rng = Pcg64Mcg::seed_from_u64(seed << 8 | u64::from(nodes));
        let mut student = Student::new(&program, nodes);
        for _ in 0..COMMANDS {
            student.take(&Action::random(&mut rng, &student.notes));
        }
        assert!(student.findings.is_empty(), "seed {seed}: {:#?}", student.findings);
    }
}

/// Restarts the leader, and a node behind a partition; then leaves no majority.
fn known_traps(program: &Path) -> Vec<String> {
    let mut student = Student::new(program, 5);
    let [a, b, c, d, e] = student.notes.nodes[..] else { unreachable!() };
    for action in [
        Action::Crash(e),
        Action::Start(e),
        Action::Elect(e),
        Action::Crash(e),
        Action::Start(e),
        Action::Elect(a),
        Action::Partition(vec![vec![a, b, c], vec![d, e]]),
        Action::Crash(d),
        Action::Start(d),
        Action::EventualPost(d),
        Action::Post(d),
        Action::Partition(vec![vec![a, b], vec![c, d], vec![e]]),
    ] {
        student.take(&action);
    }
    student.findings
}

#[test]
fn restarts_and_partitions_cause_no_false_claim() {
    assert_eq!(known_traps(SYNOD.as_ref()), [] as [String; 0]);
}

#[test]
fn the_checks_find_the_false_claims_of_release_0_3() {
    let findings = known_traps(&binary_of("d66019c"));
    // The premature result of `elect` is usually found too, but it is a race.
    for expected in [
        "the nodes have other link faults",
        "it explains an earlier crash",
        "the verdict is not",
        "there is no explanation",
    ] {
        assert!(findings.iter().any(|finding| finding.contains(expected)), "{expected}: {findings:#?}");
    }
}

#[test]
fn the_views_show_the_students_own_objects_also_after_a_scenario() {
    let mut student = Student::new(SYNOD.as_ref(), 3);
    let node = student.notes.nodes[0];
    for (view, scenario) in [("mutex", "mutex-queue"), ("quorum", "quorum-overlap"), ("log", "log-catch-up")] {
        [Action::Use(view, node), Action::Scenario(scenario), Action::Use(view, node)]
            .iter()
            .for_each(|it| student.take(it));
    }
    assert_eq!(student.findings, [] as [String; 0]);
}
