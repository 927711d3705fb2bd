//! Learners, leadership transfer and bounded-staleness reads.

use std::io::Write;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Instant;

use synod::api::{AddOptions, Listed};

use super::*;
use crate::support::wait_for_more;

/// Options for a local read that is at most `ms` stale.
fn stale_by(ms: u32) -> ReadOptions {
    ReadOptions { read: Some(Consistency::Local), max_behind_ms: Some(ms), ..ReadOptions::default() }
}

impl Cluster {
    #[track_caller]
    fn add_learner(&self, at: u32, node: u32) {
        let options = AddOptions { learner: Some(true), ..AddOptions::default() };
        self.change_members(at, "cluster.add", &(self.id_of(node), self.address(node), options));
    }

    /// Transfers leadership to `node` by a call to `at`.
    #[track_caller]
    fn transfer(&self, at: u32, node: u32) {
        let port = self.id_of(node);
        let status: StrongStatus = self.call(at, "cluster.transfer", &(port,)).unwrap();
        assert_eq!(status.leader.map(|leader| leader.number()), Some(port));
    }
}

#[test]
fn a_learner_reads_and_writes_but_no_write_waits_for_it() {
    let mut cluster = bootstrap(4, &THREE, &[]);
    let load = start_writers(&cluster, 2);
    cluster.start(&[4], &THREE, &["--join"]);
    cluster.add_learner(2, 4);
    let found: MembersAnswer = cluster.call(1, "cluster.members", &()).unwrap();
    assert_eq!((found.members.len(), found.learners.len()), (3, 1), "{found:?}");
    wait_for("the learner to know", || cluster.log_status_once(4).learner);
    let status = cluster.log_status_once(4);
    assert!(!status.member && !status.votes && status.leader.is_some(), "{status:?}");
    // The learner immediately reads a member's write, and vice versa.
    for round in 0..20 {
        let (writes, reads) = if round % 2 == 0 { (1, 4) } else { (4, 1) };
        // With a request ID a write is retried at the next leader, should a busy machine elect one.
        let options = WriteOptions { request: Some(format!("rounds/{}", round + 1)), ..WriteOptions::default() };
        let _: Wrote = cluster.call(writes, "kv.put", &("round", round, options)).unwrap();
        let got: Got = cluster.call(reads, "kv.get", &("round",)).unwrap();
        assert_eq!(got.value.map(|value| shown(&value)), Some(round.to_string()));
    }
    let written = load.end();
    check_written(&cluster, 4, &written);
    // Kill the learner. With one of three members down too, writes would now fail if the learner counted towards the
    // quorum size.
    cluster.kill(&[4]);
    cluster.kill(&[3]);
    wait_for("a write without the learner", || cluster.call::<Wrote>(1, "kv.put", &("two", 1)).is_ok());
    // The learner's vote does not complete a quorum either.
    cluster.start(&[4], &THREE, &["--join"]);
    cluster.kill(&[2]);
    let options = WriteOptions { deadline_ms: Some(500), ..WriteOptions::default() };
    assert!(cluster.call::<Wrote>(1, "kv.put", &("one", 1, options)).is_err());
}

#[test]
fn a_learner_is_promoted_or_removed() {
    let mut cluster = bootstrap(4, &THREE, &[]);
    let port = cluster.id_of(4);
    let refused = fault(cluster.call::<Wrote>(1, "cluster.promote", &(port,)));
    assert!(refused.code == NO_MEMBER.code && refused.string.contains("is not a learner"), "{refused}");
    cluster.start(&[4], &THREE, &["--join"]);
    cluster.add_learner(1, 4);
    cluster.remove_member(2, 4);
    let found: MembersAnswer = cluster.call(1, "cluster.members", &()).unwrap();
    assert_eq!((found.members.len(), found.learners.len()), (3, 0), "{found:?}");
    cluster.add_learner(3, 4);
    cluster.change_members(2, "cluster.promote", &(port,));
    cluster.wait_for_members(&[1, 2, 3, 4]);
    let found: MembersAnswer = cluster.call(4, "cluster.members", &()).unwrap();
    assert!(found.learners.is_empty() && !cluster.log_status_once(4).learner, "{found:?}");
    // A removed node is neither a member nor a learner.
    cluster.remove_member(1, 4);
    cluster.wait_for_members(&[1, 2, 3]);
    let found: MembersAnswer = cluster.call(1, "cluster.members", &()).unwrap();
    assert!(found.learners.is_empty(), "{found:?}");
}

#[test]
fn leadership_is_transferred_under_load() {
    let mut cluster = bootstrap(3, &THREE, &[]);
    let load = start_writers(&cluster, 3);
    for round in 0..6 {
        cluster.transfer((round + 1) % 3 + 1, round % 3 + 1);
    }
    // SIGTERM also transfers leadership, before the node exits.
    let leader = cluster.leader_among(&[1, 2, 3]);
    let other = leader % 3 + 1;
    let before = cluster.log_status_once(other).epoch;
    cluster.terminate(leader);
    let port = cluster.id_of(leader);
    wait_for("the next leader", || {
        let status = cluster.log_status_once(other);
        status.epoch > before && status.leader.is_some_and(|leader| leader.number() != port)
    });
    let written = load.end();
    check_written(&cluster, other, &written);
    let refused = fault(cluster.call::<StrongStatus>(other, "cluster.transfer", &(7,)));
    assert_eq!(refused.code, NO_MEMBER.code, "{refused}");
}

/// One client and no faults. The timings go directly to stdout, because `cargo test` captures `println!`.
#[test]
fn no_write_fails_during_a_leadership_transfer() {
    let cluster = bootstrap(3, &THREE, &[]);
    cluster.transfer(3, 1);
    let written = AtomicUsize::new(0);
    let (writes, transfers) = thread::scope(|scope| {
        let transfers = scope.spawn(|| {
            let transfer = |round: u32| {
                wait_for_more("writes between transfers", 20, &written);
                let begun = Instant::now();
                cluster.transfer(round % 2 + 1, round % 2 + 1);
                (begun, Instant::now())
            };
            (1..=synod_testkit::sample_or_full(4, 20)).map(transfer).collect::<Vec<_>>()
        });
        let (client, mut writes) = (cluster.client(3), Vec::new());
        while !transfers.is_finished() {
            let begun = Instant::now();
            let request = Some(format!("writer/{}", writes.len() + 1));
            let options = WriteOptions { request, ..WriteOptions::default() };
            client.call::<_, Wrote>("kv.put", &("k", writes.len(), options)).unwrap();
            writes.push((begun, Instant::now()));
            written.store(writes.len(), Ordering::Relaxed);
        }
        (writes, transfers.join().unwrap())
    });
    let overlaps = |one: &(Instant, Instant), other: &(Instant, Instant)| one.0 < other.1 && other.0 < one.1;
    let took = |write: &(Instant, Instant)| write.1 - write.0;
    let longest =
        |transfer| writes.iter().filter(|write| overlaps(write, transfer)).map(took).max().unwrap_or_default();
    let mut waits: Vec<Duration> = transfers.iter().map(longest).collect();
    let is_undisturbed = |write: &&(Instant, Instant)| !transfers.iter().any(|transfer| overlaps(write, transfer));
    let mut others: Vec<Duration> = writes.iter().filter(is_undisturbed).map(took).collect();
    waits.sort_unstable();
    others.sort_unstable();
    let (median, most, usual) = (waits[waits.len() / 2], waits[waits.len() - 1], others[others.len() / 2]);
    let text =
        format!("a write during a transfer took {median:.1?} (median) to {most:.1?}, and others {usual:.1?} (median)");
    writeln!(std::io::stdout().lock(), "\n{text}").unwrap();
}

#[test]
fn a_local_read_respects_its_staleness_bound() {
    let mut cluster = bootstrap(3, &THREE, &[]);
    let leader = cluster.leader_among(&[1, 2, 3]);
    let reader = leader % 3 + 1;
    let get = |options| cluster.call::<Got>(reader, "kv.get", &("first", options));
    let fresh = get(stale_by(0)).unwrap().freshness;
    assert!(fresh.behind_ms.is_some() && fresh.applied.is_some(), "{fresh:?}");
    assert!(get(stale_by(60_000)).unwrap().freshness.behind_ms <= Some(60_000));
    let bad = fault(get(ReadOptions { max_behind_ms: Some(5), ..ReadOptions::default() }));
    assert!(bad.code == BAD_OPTION.code && bad.string.contains("local"), "{bad}");
    // Without peers the reader cannot refresh its state, which it serves only within the staleness bound.
    cluster.kill(&[leader, reader % 3 + 1]);
    let options = |ms| ReadOptions { deadline_ms: Some(100), ..stale_by(ms) };
    let get = |ms| cluster.call::<Got>(reader, "kv.get", &("first", options(ms)));
    // These calls read a copy of the state, in another thread.
    let newest = |ms| {
        let options = ReadOptions { newest: Some(true), ..options(ms) };
        cluster.call::<Listed>(reader, "kv.list", &("", options))
    };
    assert!(get(60_000).unwrap().found);
    wait_for("the state to be too old", || get(50).is_err());
    assert!(get(60_000).unwrap().freshness.behind_ms > Some(50));
    assert!(newest(50).is_err() && newest(60_000).unwrap().freshness.behind_ms > Some(50));
}
