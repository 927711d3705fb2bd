//! Bootstrap, membership changes, readmission and the handoff of acceptors, with complete hosts.

use std::assert_matches;
use std::collections::BTreeMap;

use rand::RngExt;

use super::adapter::HostCluster;
use super::*;
use crate::log::members::Change;
use crate::register::Register;

const THREE: [u32; 3] = [1, 2, 3];

pub(super) fn propose(instance: u64, value: &str) -> ClientRequest {
    proposal(format!("i{instance}").parse().unwrap(), value)
}

fn chosen(done: ClientResult) -> Option<Value> {
    if let ClientResult::Chosen(Outcome::Chosen { value, .. }) = done { Some(value) } else { None }
}

fn register(value: Option<&str>) -> register::Ask {
    register::Ask { name: "r".to_owned(), value: value.map(Value::new) }
}

pub(super) fn has_one_key(cluster: &HostCluster, id: u32) -> bool {
    cluster.host(id).strong().unwrap().services().keys() == 1
}

fn find_leader(cluster: &HostCluster) -> Option<&Host> {
    cluster.nodes.values().find(|host| host.log().unwrap().leads().is_some())
}

/// A stopped cluster that has grown from three members to five. Nodes 2 and 3 lack a write that node 1 and the two new
/// members have.
fn grown_cluster() -> HostCluster {
    let mut cluster = HostCluster::of(&THREE, 1);
    assert!(cluster.put(1, "old"));
    [4, 5].into_iter().for_each(|id| cluster.add(id, 1));
    cluster.run(50);
    cluster.stop(&[2, 3]);
    cluster.run(200);
    assert!(cluster.put(1, "acknowledged"));
    cluster.stop(&[1, 4, 5]);
    cluster
}

#[test]
pub(crate) fn recovery_counts_current_members_not_contacts() {
    let mut cluster = HostCluster::of(&THREE, 1);
    assert!(cluster.put(1, "old"));
    cluster.stop(&[2, 3]);
    cluster.boot(4, &[1]);
    cluster.run(300);
    assert!(!cluster.log(4).votes(), "one response of three members");
    cluster.boot(2, &[1]);
    cluster.until("readmission", |cluster| cluster.votes(4));
}

#[test]
pub(crate) fn node_with_a_corrupt_entry_sends_no_log_state() {
    let mut cluster = grown_cluster();
    cluster.wipe(1);
    cluster.corrupt(3, 2..=2);
    cluster.boot(3, &THREE);
    assert!(cluster.log(3).report().is_none());
    [1, 2].into_iter().for_each(|id| cluster.boot(id, &THREE));
    cluster.run(500);
    assert!(cluster.votes(3) && !cluster.votes(1), "3 is repaired, and 1 has two responses of five members");
    cluster.boot(4, &[1]);
    cluster.until("readmission", |cluster| cluster.votes(1));
}

#[test]
pub(crate) fn wiped_first_member_waits_for_former_peers_before_bootstrap() {
    let mut cluster = HostCluster::of(&[1], 1);
    [2, 3].into_iter().for_each(|id| cluster.add(id, 1));
    assert!(cluster.put(1, "acknowledged"));
    let id = cluster.host(1).cluster().id;
    assert_eq!(cluster.host(2).members_without_contacts(), [node(1)]);
    cluster.wipe(1);
    cluster.adapter.delay = (10, 0);
    cluster.run(1);
    cluster.stop(&[2, 3]);
    cluster.run(20);
    cluster.boot(1, &[1]);
    cluster.init(1);
    cluster.run(40);
    [2, 3].into_iter().for_each(|id| cluster.boot(id, &[1]));
    cluster.until("readmission", |cluster| cluster.votes(1) && has_one_key(cluster, 1));
    assert_eq!(cluster.host(1).cluster().id, id);
}

#[test]
fn failed_save_is_definite_only_if_no_other_node_can_have_the_value() {
    let mut cluster = HostCluster::of(&[1], 1);
    let chosen = cluster.call(1, propose(0, "value"));
    assert_eq!(chosen.clone().withheld(cluster.host(1), 0), ClientResult::Chosen(Outcome::NoRoom));
    cluster.add(2, 1);
    assert_matches!(chosen.withheld(cluster.host(1), 0), ClientResult::Chosen(Outcome::Unknown { .. }));
}

#[test]
fn sole_member_keeps_listening_for_former_peers_after_a_failed_save() {
    let mut cluster = HostCluster::of(&[1], 1);
    cluster.stop(&[1]);
    cluster.boot(1, &[1]);
    let durable = cluster.disks[&node(1)].clone();
    cluster.step(node(1), |host, out| host.on_disk_full(durable, out));
    assert!(!cluster.votes(1));
    cluster.until("the end of the wait", |cluster| cluster.votes(1));
}

#[test]
fn sole_acceptor_listens_for_former_peers_regardless_of_its_log() {
    use crate::log::entries::Command;

    for has_added_member in [false, true] {
        let mut durable = Durable::default();
        durable.recovery.life.start = 2;
        if has_added_member {
            let members = Arc::new(Members::new([1, 2].map(node)).unwrap().into());
            durable.log.entries.append(ballot(1, 1), Command::Members(members));
            (durable.log.promised, durable.log.accepted) = (Some(ballot(1, 1)), Some(ballot(1, 1)));
        }
        let host = host_with_log(1, 1, durable);
        assert_eq!(host.readmission.listening_ticks, readmission::transitions::LISTEN_TICKS);
    }
}

#[test]
pub(crate) fn member_rolled_back_to_single_node_cluster_does_not_lead() {
    let mut cluster = HostCluster::of(&[1], 1);
    let alone = cluster.disks[&node(1)].clone();
    cluster.boot(1, &[1]);
    cluster.run(50);
    cluster.add(2, 1);
    assert!(cluster.put(1, "acknowledged"));
    cluster.run(50);
    cluster.stop(&[1]);
    cluster.run(20);
    cluster.adapter.delay = (5, 0);
    cluster.replace_disk(node(1), alone);
    cluster.boot(1, &[1]);
    for _ in 0..30 {
        cluster.run(1);
        assert_eq!(cluster.log(1).leads(), None);
    }
    cluster.until("readmission", |cluster| cluster.votes(1) && has_one_key(cluster, 1));
}

#[test]
pub(crate) fn nodes_of_different_clusters_ignore_each_other() {
    let (mut ours, theirs) = (HostCluster::of(&THREE, 1), HostCluster::of(&THREE, 2));
    ours.replace_disk(node(3), theirs.disks[&node(3)].clone());
    ours.boot(3, &THREE);
    ours.run(200);
    assert!(ours.put(1, "ours"));
    ours.run(100);
    assert_eq!(ours.disks[&node(3)].log, theirs.disks[&node(3)].log);
    assert!(ours.nodes.values().all(|host| host.foreign().is_some()));
}

#[test]
fn node_of_a_new_cluster_does_not_replace_a_member() {
    let mut cluster = HostCluster::of(&THREE, 1);
    assert!(cluster.put(1, "ours"));
    cluster.run(50);
    let own = cluster.disks.remove(&node(3)).unwrap();
    cluster.boot_as(true, 3, &THREE);
    cluster.run(300);
    assert!(cluster.host(3).foreign().is_some());
    assert_eq!((cluster.host(3).cluster().id, cluster.disks[&node(3)].log.length()), (None, 0));
    cluster.replace_disk(node(3), own);
    cluster.boot(3, &THREE);
    cluster.run(100);
    assert!(cluster.nodes.values().all(|host| host.identity().life.incarnation == 0));
}

#[test]
fn empty_node_that_calls_with_a_members_id_is_refused() {
    use crate::recovery::Message::{Blank, Refused};
    for is_running in [true, false] {
        let (mut cluster, mut other) = (HostCluster::of(&THREE, 1), HostCluster::empty(2));
        other.boot(3, &[1]);
        let identity = other.host(3).identity().clone();
        let (life, sender) = (identity.life, Sender { identity: Some(identity), ..sent_by(3, 1) });
        if !is_running {
            cluster.stop(&[3]);
        }
        for round in 0..20 {
            let mut out = Out::default();
            cluster.nodes.get_mut(&node(1)).unwrap().on_call(sender.clone(), Blank.into(), &mut out);
            let message = Refused { life, is_duplicate: is_running && round > 0, is_current: true }.into();
            assert_eq!(out.drain().next(), Some(Effect::Send { to: node(3), message }));
            cluster.step(node(1), Host::supervise);
            cluster.run(10);
        }
    }
}

#[test]
fn initial_member_that_starts_late_learns_the_cluster_id() {
    let mut cluster = HostCluster::empty(1);
    [1, 2].into_iter().for_each(|id| cluster.boot_as(true, id, &THREE));
    assert!(cluster.put(1, "early"));
    cluster.boot_as(true, 3, &THREE);
    cluster.until("catch-up", |cluster| has_one_key(cluster, 3));
    assert_eq!(cluster.host(3).cluster(), cluster.host(1).cluster());
}

/// This test does not set the measured latency, so only the election's back-off can lengthen the timeouts.
#[test]
pub(crate) fn elections_back_off_until_responses_arrive_in_time() {
    let mut cluster = HostCluster::of(&THREE, 1);
    cluster.adapter.delay = (8, 0);
    let (leader, _) = cluster.host(1).strong().unwrap().leader().unwrap();
    cluster.stop(&[leader.number()]);
    cluster.until("leader", |cluster| find_leader(cluster).is_some());
}

#[test]
fn decisions_and_registers_survive_replacing_all_members() {
    let mut cluster = HostCluster::of(&THREE, 1);
    cluster.stop(&[3]);
    cluster.call(1, register(Some("old"))).of::<Register>().unwrap().unwrap();
    assert_eq!(chosen(cluster.call(1, propose(0, "old"))), Some(Value::new("old")));
    cluster.boot(3, &THREE);
    // The new members finish recovery before the last write, so they can get that write only through the handoff.
    [4, 5, 6].into_iter().for_each(|id| cluster.boot(id, &[1]));
    cluster.run(200);
    cluster.call(1, register(Some("last"))).of::<Register>().unwrap().unwrap();
    for (old, new) in [(1, 4), (2, 5), (3, 6)] {
        cluster.add(new, old);
        cluster.remove(old, new);
        cluster.wipe(old);
        cluster.run(100);
    }
    cluster.stop(&[4]);
    assert_eq!(chosen(cluster.call(6, propose(0, "new"))), Some(Value::new("old")));
    assert_eq!(chosen(cluster.call(5, propose(1, "new"))), Some(Value::new("new")));
    let read = cluster.call(6, register(None)).of::<Register>().unwrap();
    assert_matches!(&read, Ok(register::Done::Read(Some(held))) if held.value.as_str() == "last");
}

#[test]
pub(crate) fn old_acceptors_retire_only_after_their_state_is_copied() {
    let mut cluster = HostCluster::of(&THREE, 1);
    cluster.adapter.is_lost = Some(|message| matches!(message, Message::Recovery(crate::recovery::Message::Told(_))));
    cluster.remove(3, 1);
    cluster.run(200);
    assert!(cluster.host(1).acceptors().previous.is_some());
    cluster.adapter.is_lost = None;
    cluster.until("handoff", |cluster| cluster.host(1).acceptors().previous.is_none());
    assert!(!cluster.host(1).acceptors().contains(node(3)));
}

/// Proposals and register calls on any node, under membership changes, crashes, one lost disk at a time, and late duplicates.
#[test]
#[ignore = "slow"]
fn acceptors_stay_consistent_under_random_changes_and_faults() {
    let seeds = std::env::var("SYNOD_TEST_HANDOFF_SEEDS").map_or(12, |seeds| seeds.parse().unwrap());
    let views: u64 =
        (0..seeds).map(|seed| std::panic::catch_unwind(|| churn(seed)).unwrap_or_else(|_| panic!("seed {seed}"))).sum();
    assert!(views > 4 * seeds, "{views}");
}

/// Runs random membership changes and faults, and returns the number of acceptor views.
fn churn(seed: u64) -> u64 {
    const ALL: [u32; 5] = [1, 2, 3, 4, 5];
    let initial = &ALL[..1 + seed as usize % 3];
    let mut cluster = HostCluster::of(initial, seed);
    let contacts = |id: u32| ALL.into_iter().filter(|other| *other != id).collect::<Vec<_>>();
    ALL[initial.len()..].iter().for_each(|id| cluster.boot(*id, &contacts(*id)));
    assert!(cluster.put(1, "first"));
    (cluster.adapter.delay, cluster.adapter.faults) = ((0, 3), 0.02);
    let (mut proposals, mut reads, mut decided) = (Vec::new(), Vec::new(), BTreeMap::new());
    let mut views = BTreeSet::new();
    let timestamp = |done: &ClientResult| match done.clone().of::<Register>()?.ok()? {
        register::Done::Written(timestamp) => Some(Some(timestamp)),
        register::Done::Read(held) => Some(held.map(|held| held.timestamp)),
    };
    for step in 0..600 {
        let [id, other] = [(); 2].map(|()| cluster.rng.random_range(1..=5));
        let is_member = |host: &Host| host.strong().unwrap().log().members().contains(node(other));
        match cluster.rng.random_range(0..100) {
            0..40 => {
                let instance = cluster.rng.random_range(0..=step / 20);
                proposals.push((instance, cluster.ask(id, propose(instance, &step.to_string()))));
            }
            40..75 => {
                let floor = cluster.adapter.results.values().filter_map(timestamp).max().flatten();
                reads.push((floor, cluster.ask(id, register((step % 2 == 0).then_some("v")))));
            }
            75..90 if is_member(cluster.host(id)) => {
                _ = cluster.ask(id, ClientRequest::Change(Change::Remove { node: node(other) }))
            }
            75..95 => _ = cluster.ask(id, ClientRequest::Change(Change::Add { node: node(other), address: "".into() })),
            95..98 => cluster.boot(id, &contacts(id)),
            _ => {
                let has_spare =
                    |host: &Host| host.acceptors().sets().chain([host.current_members()]).all(|set| set.len() > 2);
                if ALL.into_iter().all(|id| cluster.votes(id)) && find_leader(&cluster).is_some_and(has_spare) {
                    cluster.wipe(id);
                    cluster.boot(id, &contacts(id));
                }
            }
        }
        cluster.run(3);
        views.extend(cluster.nodes.values().map(|host| host.cluster().view_number()));
    }
    cluster.adapter.faults = 0.0;
    cluster.run(1100);
    let leader = find_leader(&cluster).expect("a leader").id().number();
    proposals.extend((0..30).map(|instance| (instance, cluster.ask(leader, propose(instance, "last")))));
    cluster.run(300);
    let is_chosen = |request| cluster.adapter.results.get(request).cloned().and_then(chosen).is_some();
    assert!(proposals.iter().rev().take(30).all(|(_, request)| is_chosen(request)));
    for (instance, request) in proposals {
        if let Some(value) = cluster.adapter.results.remove(&request).and_then(chosen) {
            assert_eq!(*decided.entry(instance).or_insert_with(|| value.clone()), value, "instance {instance}");
        }
    }
    for (floor, request) in reads {
        let found = cluster.adapter.results.get(&request).and_then(timestamp);
        assert!(found.is_none_or(|found| found >= floor), "{found:?} after {floor:?}");
    }
    views.len() as u64
}

/// Only a node that has posted in an earlier incarnation depends on the board of the failed peer.
#[test]
fn new_member_posts_although_a_peer_fails_right_after_its_addition() {
    let post = |cluster: &mut HostCluster| {
        let mut is_accepted = false;
        cluster
            .step(node(3), |host, out| is_accepted = host.protocol_mut::<Eventual>().unwrap().post("a", out).is_ok());
        cluster.run(20);
        is_accepted
    };
    let mut cluster = HostCluster::empty(1);
    cluster.adapter.eventual = Some(eventual::Options::default());
    [1, 2].into_iter().for_each(|id| cluster.boot(id, &[1, 2]));
    cluster.init(1);
    assert!(cluster.put(1, "used"));
    for has_posted in [false, true] {
        cluster.adapter.is_lost = Some(|message| matches!(message, Message::Registered(_)));
        cluster.add(3, 1);
        cluster.run(100);
        cluster.stop(&[2]);
        cluster.adapter.is_lost = None;
        cluster.run(300);
        assert_eq!(post(&mut cluster), !has_posted);
        let awaited = cluster.host(3).recovery_status().waits.into_values().flat_map(|missing| missing.silent);
        assert_eq!(Vec::from_iter(awaited), Vec::from_iter(has_posted.then_some(node(2))));

        cluster.boot(2, &[1, 2]);
        cluster.run(300);
        cluster.remove(3, 1);
        cluster.run(100);
        cluster.wipe(3);
    }
}

#[test]
fn responses_do_not_withdraw_the_report_of_missing_contacts() {
    let mut cluster = HostCluster::of(&[1], 1);
    cluster.add(2, 1);
    cluster.run(100);
    let mut first = cluster.host(1).clone();
    let ticks = effects(&mut first, |host, out| (0..60).for_each(|_| host.on_tick(out)));
    let (_, beat) = sent(ticks).find(|(_, it)| matches!(it, Message::Bully(it) if it.is_upkeep())).unwrap();
    let identity = Identity { lacks_contacts: false, ..Identity::clone(first.identity()) };
    let mut second = cluster.host(2).clone();
    receive(&mut second, Sender { identity: Some(identity.into()), ..sent_by(1, first.generation()) }, beat);
    assert_eq!(second.members_without_contacts(), [node(1)]);

    cluster.stop(&[1]);
    cluster.boot(1, &[1, 2]);
    cluster.until("withdrawal", |cluster| cluster.host(2).members_without_contacts().is_empty());
}
