//! A small simulation that loses, duplicates and reorders messages, and crashes nodes in the middle of a step.

use super::*;

/// Runs a seed. Returns the numbers of aborted and committed transfers, or the violation.
fn simulate(seed: u64, unsaved: Option<&'static str>) -> Result<[usize; 2], String> {
    let mut rng = Pcg64Mcg::seed_from_u64(seed);
    let mut cluster = TpcCluster::with_nodes(4);
    let ids = cluster.ids();
    for &id in &ids {
        for account in ["A", "B"] {
            cluster.step(id, |node, out| node.open(account, 50, out)).unwrap().unwrap();
        }
    }
    cluster.adapter.unsaved = unsaved;
    for _ in 0..600 {
        let mut any = || ids[rng.random_range(0..ids.len())];
        let (at, one, other) = (any(), any(), any());
        let crash = rng.random_bool(0.02).then(|| rng.random_range(0..4));
        match rng.random_range(0..20) {
            0 if cluster.is_up(at) => cluster.crash(at),
            0 | 1 if !cluster.is_up(at) => cluster.start(at),
            0..3 => {
                let mut ask = transfer(rng.random_range(1..40), (one, "A"), (other, "B"));
                if rng.random_bool(0.3) {
                    // A third participant.
                    ask.0.entry(at).or_default().extend([("A".into(), -5), ("B".into(), 5)]);
                }
                let deadline = rng.random_range(1..60);
                cluster.step_or_crash(at, crash, |node, out| node.ask(RequestId(1), ask, deadline, out));
            }
            3..8 => _ = (0..rng.random_range(1..30)).map(|_| cluster.step_or_crash(at, crash, Tpc::on_tick)).count(),
            _ if cluster.in_flight.is_empty() => {}
            _ => {
                let number = rng.random_range(0..cluster.in_flight.len());
                let envelope = match rng.random_range(0..10) {
                    0 => cluster.in_flight[number].clone(),
                    _ => cluster.in_flight.swap_remove_back(number).unwrap(),
                };
                if rng.random_bool(0.9) {
                    cluster.receive(envelope, crash);
                }
            }
        }
        cluster.check()?;
        cluster.output.clear();
    }
    // Without faults, every transaction ends.
    cluster.start_all();
    for _ in 0..200 {
        cluster.tick_nodes();
        for envelope in std::mem::take(&mut cluster.in_flight) {
            cluster.receive(envelope, None);
            cluster.check()?;
        }
        cluster.output.clear();
    }
    for (id, node) in &cluster.nodes {
        if let Some(pending) = node.pending().first() {
            return Err(format!("{id} waits for ever: {pending:?}"));
        }
    }
    let mut counts = [0, 0];
    for answer in &cluster.adapter.results {
        let (id, commits) = match answer {
            Ok(done) => (done.id, true),
            Err(Failure::Refused(id, ..) | Failure::Unavailable(id, _)) => (*id, false),
            Err(_) => continue,
        };
        counts[usize::from(commits)] += 1;
        if cluster.adapter.known.get(&id).copied().unwrap_or(false) != commits {
            return Err(format!("a client was told otherwise: {answer:?}"));
        }
    }
    Ok(counts)
}

#[test]
#[ignore = "slow"]
fn transfers_are_atomic_under_faults() {
    let mut sum = [0, 0];
    for seed in 0..300 {
        let counts = simulate(seed, None).unwrap_or_else(|why| panic!("seed {seed}: {why}"));
        sum = [sum[0] + counts[0], sum[1] + counts[1]];
    }
    assert!(sum[0] > 300 && sum[1] > 300, "too little happens: {sum:?} were aborted and committed");
}

/// The simulation detects a node that fails to save any one kind of row.
#[test]
fn simulation_detects_unsaved_rows() {
    for unsaved in ["prepared/", "committed/", "account/", "reserved"] {
        let found = (0..300).any(|seed| {
            let run = std::panic::AssertUnwindSafe(|| simulate(seed, Some(unsaved)));
            !matches!(std::panic::catch_unwind(run), Ok(Ok(_)))
        });
        assert!(found, "no rule notices that {unsaved} was not saved");
    }
}
