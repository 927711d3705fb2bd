//! Learners, and the leader's place that is handed over.

use std::io::Write;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Instant;

use synod::api::{AddOptions, Listed};

use super::*;

/// A read of this node's own state, which may be behind by so much.
fn within(ms: u32) -> ReadOptions {
    ReadOptions { read: Some(Consistency::Local), max_behind_ms: Some(ms), ..ReadOptions::default() }
}

impl Cluster {
    #[track_caller]
    fn learn(&self, asked: usize, node: usize) {
        let port = self.ports.at(node);
        let options = AddOptions { learner: Some(true), ..AddOptions::default() };
        self.change(asked, "cluster.add", &(u32::from(port), address_of(port), options));
    }

    /// Has a node lead, asked of another one.
    #[track_caller]
    fn transfer(&self, asked: usize, node: usize) {
        let port = u32::from(self.ports.at(node));
        let status: StrongStatus = self.call(asked, "cluster.transfer", &(port,)).unwrap();
        assert_eq!(status.leader.map(|leader| leader.number()), Some(port));
    }
}

#[test]
fn a_learner_reads_and_writes_but_no_write_waits_for_it() {
    let mut cluster = Cluster::found(3, 4);
    let load = Load::start(&cluster, 2);
    cluster.start(3);
    cluster.learn(1, 3);
    let found: MembersAnswer = cluster.call(0, "cluster.members", &()).unwrap();
    assert_eq!((found.members.len(), found.learners.len()), (3, 1), "{found:?}");
    until_so("the learner to know", || cluster.status(3).learner);
    let status = cluster.status(3);
    assert!(!status.member && !status.votes && status.leader.is_some(), "{status:?}");
    // What was written anywhere is read here at once, and the other way round.
    for round in 0..20 {
        let (writes, reads) = if round % 2 == 0 { (0, 3) } else { (3, 0) };
        // With a request id a write goes on to the next leader, should a busy machine elect one.
        let options = WriteOptions { request: Some(format!("rounds/{}", round + 1)), ..WriteOptions::default() };
        let _: Wrote = cluster.call(writes, "kv.put", &("round", round, options)).unwrap();
        let got: Got = cluster.call(reads, "kv.get", &("round",)).unwrap();
        assert_eq!(got.value.map(|value| shown(&value)), Some(round.to_string()));
    }
    let written = load.end();
    check_written(&cluster, 3, &written);
    // With one of three members down, the learner's vote would be missed if it counted.
    cluster.kill(3);
    cluster.kill(2);
    until_so("a write without the learner", || cluster.call::<_, Wrote>(0, "kv.put", &("two", 1)).is_ok());
    // And it is no third node in place of the one that is missing.
    cluster.start(3);
    cluster.kill(1);
    let options = WriteOptions { deadline_ms: Some(500), ..WriteOptions::default() };
    assert!(cluster.call::<_, Wrote>(0, "kv.put", &("one", 1, options)).is_err());
}

#[test]
fn a_learner_is_promoted_or_removed() {
    let mut cluster = Cluster::found(3, 4);
    let port = u32::from(cluster.ports.at(3));
    let refused = fault(cluster.call::<_, Wrote>(0, "cluster.promote", &(port,)));
    assert!(refused.code == NO_MEMBER.code && refused.string.contains("is not a learner"), "{refused}");
    cluster.start(3);
    cluster.learn(0, 3);
    cluster.remove(1, 3);
    let found: MembersAnswer = cluster.call(0, "cluster.members", &()).unwrap();
    assert_eq!((found.members.len(), found.learners.len()), (3, 0), "{found:?}");
    cluster.learn(2, 3);
    cluster.change(1, "cluster.promote", &(port,));
    cluster.all_say(&[0, 1, 2, 3]);
    let found: MembersAnswer = cluster.call(3, "cluster.members", &()).unwrap();
    assert!(found.learners.is_empty() && !cluster.status(3).learner, "{found:?}");
    // Removed, it is neither.
    cluster.remove(0, 3);
    cluster.all_say(&[0, 1, 2]);
    let found: MembersAnswer = cluster.call(0, "cluster.members", &()).unwrap();
    assert!(found.learners.is_empty(), "{found:?}");
}

#[test]
fn the_leaders_place_is_handed_over_under_load() {
    let mut cluster = Cluster::found(3, 3);
    let load = Load::start(&cluster, 3);
    for round in 0..6 {
        cluster.transfer((round + 1) % 3, round % 3);
    }
    // By SIGTERM, too: the others have a leader before the node is gone.
    let leader = cluster.leader(&[0, 1, 2]);
    let other = (leader + 1) % 3;
    let before = cluster.status(other).epoch;
    let mut process = cluster.nodes[leader].take().unwrap();
    process.signal("TERM");
    process.ended();
    let port = u32::from(cluster.ports.at(leader));
    until_so("the next leader", || {
        let status = cluster.status(other);
        status.epoch > before && status.leader.is_some_and(|leader| leader.number() != port)
    });
    let written = load.end();
    check_written(&cluster, other, &written);
    let refused = fault(cluster.call::<_, StrongStatus>(other, "cluster.transfer", &(7,)));
    assert_eq!(refused.code, NO_MEMBER.code, "{refused}");
}

/// In calm, and with one client. The figures go to the terminal itself, because `cargo test` would swallow them.
#[test]
fn no_write_fails_while_the_place_is_handed_over() {
    let cluster = Cluster::found(3, 3);
    cluster.transfer(2, 0);
    let written = AtomicUsize::new(0);
    let (writes, transfers) = thread::scope(|scope| {
        let transfers = scope.spawn(|| {
            let transfer = |round: usize| {
                let before = written.load(Ordering::Relaxed);
                until_so("writes in calm", || written.load(Ordering::Relaxed) >= before + 20);
                let begun = Instant::now();
                cluster.transfer(round % 2, round % 2);
                (begun, Instant::now())
            };
            (1..=20).map(transfer).collect::<Vec<_>>()
        });
        let (client, mut writes) = (cluster.client(2), Vec::new());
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
    let meets = |one: &(Instant, Instant), other: &(Instant, Instant)| one.0 < other.1 && other.0 < one.1;
    let took = |write: &(Instant, Instant)| write.1 - write.0;
    let longest = |transfer| writes.iter().filter(|write| meets(write, transfer)).map(took).max().unwrap_or_default();
    let mut waits: Vec<Duration> = transfers.iter().map(longest).collect();
    let is_calm = |write: &&(Instant, Instant)| !transfers.iter().any(|transfer| meets(write, transfer));
    let mut others: Vec<Duration> = writes.iter().filter(is_calm).map(took).collect();
    waits.sort_unstable();
    others.sort_unstable();
    let (median, most, calm) = (waits[waits.len() / 2], waits[waits.len() - 1], others[others.len() / 2]);
    let text =
        format!("a write during a transfer took {median:.1?} (median) to {most:.1?}, and others {calm:.1?} (median)");
    writeln!(std::io::stdout().lock(), "\n{text}").unwrap();
}

#[test]
fn a_bounded_read_is_no_older_than_it_may_be() {
    let mut cluster = Cluster::found(3, 3);
    let leader = cluster.leader(&[0, 1, 2]);
    let reader = (leader + 1) % 3;
    let get = |options| cluster.call::<_, Got>(reader, "kv.get", &("first", options));
    let fresh = get(within(0)).unwrap().freshness;
    assert!(fresh.behind_ms.is_some() && fresh.applied.is_some(), "{fresh:?}");
    assert!(get(within(60_000)).unwrap().freshness.behind_ms <= Some(60_000));
    let bad = fault(get(ReadOptions { max_behind_ms: Some(5), ..ReadOptions::default() }));
    assert!(bad.code == BAD_OPTION.code && bad.string.contains("local"), "{bad}");
    // It cannot ask any more. What it knows serves for as long as the reader allows.
    let others = [leader, (leader + 2) % 3];
    others.iter().for_each(|&at| cluster.kill(at));
    let options = |ms| ReadOptions { deadline_ms: Some(100), ..within(ms) };
    let get = |ms| cluster.call::<_, Got>(reader, "kv.get", &("first", options(ms)));
    // These read a copy of the state, in another thread.
    let newest = |ms| {
        let options = ReadOptions { newest: Some(true), ..options(ms) };
        cluster.call::<_, Listed>(reader, "kv.list", &("", options))
    };
    assert!(get(60_000).unwrap().found);
    until_so("the state to be too old", || get(50).is_err());
    assert!(get(60_000).unwrap().freshness.behind_ms > Some(50));
    assert!(newest(50).is_err() && newest(60_000).unwrap().freshness.behind_ms > Some(50));
}
