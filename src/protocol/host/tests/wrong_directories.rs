//! Members that start on empty directories or old copies by mistake lose nothing, unless they are readmitted there.

use super::adapter::HostCluster;
use super::lifecycle::has_one_key;
use super::*;
use crate::log::members::Change;
use crate::recovery::Message::{Remember, Told};
use crate::recovery::state::{BootId, Corruption, Part, PeerState};

const THREE: [u32; 3] = [1, 2, 3];
const FIVE: [u32; 5] = [1, 2, 3, 4, 5];

fn cluster_with_data(members: &[u32]) -> HostCluster {
    let mut cluster = HostCluster::of(members, 1);
    assert!(cluster.put(1, "acknowledged"));
    cluster.run(50);
    cluster
}

/// Runs stopped nodes on empty directories for a while, and then on their own again.
#[track_caller]
fn assert_mistake_is_harmless(mut cluster: HostCluster, mistaken: &[u32], members: &[u32]) {
    let disks = cluster.disks.clone();
    mistaken.iter().for_each(|id| cluster.wipe(*id));
    mistaken.iter().for_each(|id| cluster.boot(*id, members));
    cluster.run(300);
    cluster.stop(mistaken);
    mistaken.iter().for_each(|id| cluster.replace_disk(node(*id), disks[&node(*id)].clone()));
    mistaken.iter().for_each(|id| cluster.boot(*id, members));
    cluster.run(300);
    assert!(members.iter().all(|id| cluster.votes(*id) && has_one_key(&cluster, *id)), "{mistaken:?} of {members:?}");
}

/// After the short outages, the survivors have not noticed the crashes yet.
#[test]
fn a_majority_loses_nothing() {
    for (members, mistaken) in [(&THREE[..], &[1, 2][..]), (&THREE, &[2, 3]), (&FIVE, &[1, 2, 3])] {
        for outage_ticks in [200, 20, 0] {
            let mut cluster = cluster_with_data(members);
            cluster.stop(mistaken);
            cluster.run(outage_ticks);
            assert_mistake_is_harmless(cluster, mistaken, members);
        }
    }
}

/// Node 2 has its log again, but cannot readmit node 1: its recovery of the instances needs node 1's real directory.
#[test]
pub(crate) fn a_recovering_peer_cannot_readmit() {
    let mut cluster = cluster_with_data(&THREE);
    cluster.adapter.is_lost = Some(|message| matches!(message, Message::Recovery(Told(it)) if it.part == Part::Single));
    cluster.wipe(2);
    cluster.boot(2, &THREE);
    cluster.until("a recovered log", |cluster| cluster.log(2).votes());
    cluster.stop(&[1]);
    cluster.adapter.is_lost = None;
    assert_mistake_is_harmless(cluster, &[1], &THREE);
}

/// Node 2 offers to readmit node 1, and loses its power. Node 3 starts only later.
#[test]
pub(crate) fn the_offer_of_a_member_that_has_gone_silent_expires() {
    let mut cluster = cluster_with_data(&THREE);
    cluster.partition(&[node(1)], &[node(3)]);
    cluster.wipe(1);
    cluster.boot(1, &THREE);
    cluster.run(50);
    cluster.partition(&[node(2)], &[node(1), node(3)]);
    cluster.run(100);
    cluster.cuts.retain(|(from, to)| [from, to].contains(&&node(2)));
    cluster.run(100);
    assert!(cluster.host(3).identity().incarnations.is_empty());
}

/// Returns a cluster of three with copies of the disks of 1 and 2, which node 3 knows to be old. Node 3 has missed the
/// only write, and the other two are down.
fn cluster_with_old_copies() -> (HostCluster, [Durable; 2]) {
    let mut cluster = HostCluster::of(&THREE, 1);
    cluster.call(1, proposal("early".parse().unwrap(), "value"));
    cluster.run(50);
    cluster.stop(&[1, 2]);
    let copies = [1, 2].map(|id| cluster.disks[&node(id)].clone());
    [1, 2].into_iter().for_each(|id| cluster.boot(id, &THREE));
    cluster.run(100);
    cluster.stop(&[3]);
    cluster.run(200);
    assert!(cluster.put(1, "acknowledged"));
    cluster.stop(&[1, 2]);
    cluster.boot(3, &THREE);
    (cluster, copies)
}

fn boot_on(cluster: &mut HostCluster, id: u32, disk: &Durable) {
    cluster.replace_disk(node(id), disk.clone());
    cluster.boot(id, &THREE);
}

#[track_caller]
fn assert_all_have_the_key(cluster: &mut HostCluster) {
    cluster.until("the key", |cluster| THREE.iter().all(|id| cluster.votes(*id) && has_one_key(cluster, *id)));
}

#[test]
pub(crate) fn old_copies_wait_for_a_slow_witness() {
    let (mut cluster, copies) = cluster_with_old_copies();
    let real = [1, 2].map(|id| cluster.disks[&node(id)].clone());
    cluster.adapter.is_lost = Some(|message| matches!(message, Message::Recovery(Remember { .. })));
    [1, 2].into_iter().zip(&copies).for_each(|(id, copy)| boot_on(&mut cluster, id, copy));
    let request = cluster.ask(1, proposal(Instance::default(), "lost"));
    cluster.run(400);
    cluster.adapter.is_lost = None;
    cluster.run(300);
    assert!(!cluster.adapter.results.contains_key(&request));
    for id in [1, 2] {
        cluster.stop(&[id]);
        cluster.boot(id, &THREE);
        assert!(!cluster.host(id).has_state());
        assert_eq!(cluster.host(id).recovery().durable().damages, [Corruption::rollback(node(3), String::new())]);
    }
    for (id, disk) in [1, 2].into_iter().zip(&real) {
        boot_on(&mut cluster, id, disk);
    }
    assert_all_have_the_key(&mut cluster);
}

#[test]
pub(crate) fn an_old_copy_is_detected_although_it_repeats_the_boot_id_of_a_lost_start() {
    let (mut cluster, mut copies) = cluster_with_old_copies();
    let real = [1, 2].map(|id| cluster.disks[&node(id)].clone());
    // Node 1 has not saved its commit index, and node 2 has taken a new incarnation.
    copies[0].log.committed = 0;
    copies[1].recovery.life.incarnation = BootId::renewed(0, 7, false);
    cluster.stop(&[3]);
    for (id, copy) in [1, 2].into_iter().zip(&copies) {
        boot_on(&mut cluster, id, copy);
        let life = BootId { incarnation: 0, ..cluster.host(id).identity().life };
        cluster.disk_mut(node(3)).recovery.heard.insert(node(id), PeerState { life, progress: life.progress });
    }
    cluster.boot(3, &THREE);
    let request = cluster.ask(1, proposal(Instance::default(), "lost"));
    cluster.run(400);
    assert!(!cluster.adapter.results.contains_key(&request));
    for (id, real) in [1, 2].into_iter().zip(&real) {
        assert_eq!(cluster.host(id).identity().life.start, real.recovery.life.start);
        assert_eq!(cluster.host(id).recovery().durable().damages, [Corruption::rollback(node(3), String::new())]);
    }
}

/// Node 1 returns to a copy from before a write that only nodes 1 and 2 have. Node 2 is down.
#[test]
pub(crate) fn a_copy_votes_only_after_every_member_has_accepted_it() {
    let (mut cluster, copies) = cluster_with_old_copies();
    cluster.stop(&[3]);
    cluster.disk_mut(node(3)).recovery.heard.clear();
    cluster.boot(3, &THREE);
    boot_on(&mut cluster, 1, &copies[0]);
    cluster.step(node(1), |host, _| host.on_copied_directory());
    assert!(!cluster.put(3, "on the old state"));
    let problems = cluster.host(1).problems();
    assert_eq!((&*problems[0].name, &problems[0].peers[..]), (Problem::COPIED_DIRECTORY, &[node(2)][..]));
    cluster.boot(2, &THREE);
    assert_all_have_the_key(&mut cluster);
    assert!(!cluster.host(1).is_on_copy());
}

/// Node 3 is the only witness, and is down while the copy starts more often than a boot ID can record.
#[test]
pub(crate) fn a_copy_cannot_outrun_its_witness_by_restarting() {
    for has_log in [true, false] {
        let (mut cluster, mut copies) = cluster_with_old_copies();
        if !has_log {
            copies[0].log = Default::default();
            copies[0].recovery.forgotten.insert(Part::Log);
        }
        cluster.stop(&[3]);
        cluster.replace_disk(node(1), copies[0].clone());
        for _ in 0..8 {
            cluster.stop(&[1]);
            cluster.boot(1, &THREE);
            cluster.run(20);
        }
        cluster.boot(3, &THREE);
        cluster.run(100);
        assert_eq!(cluster.host(1).recovery().durable().damages, [Corruption::rollback(node(3), String::new())]);
    }
}

/// Node 1 lacks a batch that its peers have seen, and takes a new incarnation because it has lost its log.
#[test]
pub(crate) fn the_loss_of_one_part_does_not_hide_a_rollback() {
    let mut cluster = cluster_with_data(&THREE);
    cluster.stop(&THREE);
    cluster.disk_mut(node(1)).recovery.forgotten.insert(Part::Log);
    cluster.disk_mut(node(3)).recovery.heard.get_mut(&node(1)).unwrap().progress = 1;
    [3, 1].into_iter().for_each(|id| cluster.boot(id, &THREE));
    cluster.run(100);
    assert_eq!(cluster.host(1).recovery().durable().damages, [Corruption::rollback(node(3), String::new())]);
}

/// Node 1 was readmitted on an empty directory. Its former one has more starts and, without its log, a higher incarnation.
#[test]
fn the_loss_of_one_part_does_not_revive_a_replaced_directory() {
    let mut cluster = cluster_with_data(&THREE);
    for _ in 0..8 {
        cluster.stop(&[1]);
        cluster.boot(1, &THREE);
        cluster.run(30);
    }
    let mut former = cluster.disks[&node(1)].clone();
    former.recovery.forgotten.insert(Part::Log);
    boot_on(&mut cluster, 1, &Durable::empty());
    assert_all_have_the_key(&mut cluster);
    cluster.stop(&[2]);
    boot_on(&mut cluster, 1, &former);
    cluster.run(100);
    assert_eq!(cluster.host(1).recovery().durable().damages, [Corruption::rollback(node(3), String::new())]);
}

/// Each of two members has lost its log, and lacks a batch that the other has seen.
#[test]
fn a_forced_recovery_reconciles_members_that_reject_each_other() {
    let mut cluster = cluster_with_data(&[1, 2]);
    cluster.stop(&[1, 2]);
    for (id, peer) in [(1, 2), (2, 1)] {
        let disk = cluster.disk_mut(node(id));
        disk.recovery.forgotten.insert(Part::Log);
        disk.recovery.heard.get_mut(&node(peer)).unwrap().progress = 1;
        disk.give_up("now", id.into()).records.iter().for_each(|record| disk.apply(record));
        cluster.boot(id, &[1, 2]);
    }
    cluster.until("the key", |cluster| [1, 2].into_iter().all(|id| cluster.votes(id) && has_one_key(cluster, id)));
}

/// The copy was made before the cluster had an ID.
#[test]
fn a_copy_from_the_first_start_recovers() {
    let mut cluster = HostCluster::empty(1);
    cluster.boot_as(true, 1, &THREE);
    let copy = cluster.disks[&node(1)].clone();
    [2, 3].into_iter().for_each(|id| cluster.boot_as(true, id, &THREE));
    assert!(cluster.put(1, "acknowledged"));
    cluster.stop(&[1]);
    cluster.boot(1, &THREE);
    cluster.run(100);
    cluster.stop(&[1]);
    boot_on(&mut cluster, 1, &copy);
    assert_all_have_the_key(&mut cluster);
}

#[test]
fn a_start_beside_an_unsupported_peer_counts_unless_the_directory_is_a_copy() {
    for is_copy in [false, true] {
        let mut cluster = cluster_with_data(&THREE);
        cluster.stop(&THREE);
        cluster.boot(1, &THREE);
        if is_copy {
            cluster.step(node(1), |host, _| host.on_copied_directory());
        }
        cluster.step(node(1), Host::on_unsupported_peer);
        // A full disk has room again.
        cluster.step(node(1), Host::save_directory_status);
        let start = cluster.host(1).identity().life.start;
        cluster.stop(&[1]);
        cluster.boot(1, &THREE);
        assert_eq!(cluster.host(1).identity().life.start, start + u64::from(!is_copy));
    }
}

/// A lab node has no directory check, so its peers save its start at once.
#[test]
fn a_start_without_a_directory_check_is_not_repeated() {
    let mut cluster = cluster_with_data(&THREE);
    cluster.stop(&THREE);
    cluster.boot(1, &THREE);
    let start = cluster.host(1).identity().life.start;
    cluster.adapter.is_lab = true;
    for expected in [start, start + 1] {
        cluster.stop(&[1]);
        cluster.boot(1, &THREE);
        assert_eq!(cluster.host(1).identity().life.start, expected);
    }
}

/// A peer that gets an unmarked message saves the start, so the next process must not repeat that start.
#[test]
fn the_end_of_the_directory_check_is_saved_before_any_unmarked_message() {
    let mut cluster = cluster_with_data(&THREE);
    cluster.stop(&THREE);
    cluster.boot(1, &THREE);
    cluster.step(node(1), |host, out| {
        out.send(node(2), crate::recovery::Message::Blank);
        host.update_directory(directory::Cause::Waiver, out);
        assert!(matches!(out.effects[0], Effect::Save(_)));
    });
    let start = cluster.host(1).identity().life.start;
    cluster.stop(&[1]);
    cluster.boot(1, &THREE);
    assert_eq!(cluster.host(1).identity().life.start, start + 1);
}

#[test]
fn a_sole_member_and_a_cluster_that_was_copied_as_a_whole_start() {
    for members in [&[1][..], &THREE] {
        let mut cluster = cluster_with_data(members);
        cluster.stop(members);
        for &id in members {
            cluster.boot(id, members);
            cluster.step(node(id), |host, _| host.on_copied_directory());
        }
        assert!(cluster.put(1, "moved"));
        assert!(cluster.nodes.values().all(|host| !host.is_on_copy() && host.identity().life.incarnation == 0));
    }
}

/// The old copies cannot reach the witness, and accept each other. A wiped node reaches both kinds of member.
#[test]
fn no_node_recovers_from_an_old_copy_that_another_responder_knows() {
    let (mut cluster, copies) = cluster_with_old_copies();
    cluster.partition(&[node(1), node(2)], &[node(3)]);
    cluster.adapter.is_lost = Some(|message| matches!(message, Message::Log(_)));
    [1, 2].into_iter().zip(&copies).for_each(|(id, copy)| boot_on(&mut cluster, id, copy));
    cluster.run(100);
    assert_eq!(cluster.host(2).identity().directory_check, None);
    cluster.step(node(3), |host, out| host.update_directory(directory::Cause::Waiver, out));
    cluster.adapter.is_lost = None;
    cluster.cuts.retain(|(from, to)| ![from, to].contains(&&node(1)));
    boot_on(&mut cluster, 1, &Durable::empty());
    cluster.run(300);
    assert!(cluster.host(1).recovery().is_lost(Part::Log) && cluster.host(3).identity().incarnations.is_empty());
}

/// Node 2 has no state, and has saved a wrong start of node 1, which it could not recognise.
#[test]
pub(crate) fn a_wiped_node_rejoins_after_it_has_met_a_wrong_start() {
    let mut cluster = cluster_with_data(&THREE);
    cluster.stop(&THREE);
    let real = cluster.disks[&node(1)].clone();
    for id in [1, 2] {
        cluster.wipe(id);
        cluster.boot(id, &[3]);
    }
    let wrong = PeerState { life: cluster.host(1).identity().life, progress: 0 };
    cluster.stop(&[1, 2]);
    cluster.disk_mut(node(2)).recovery.heard.insert(node(1), wrong);
    [2, 3].into_iter().for_each(|id| cluster.boot(id, &THREE));
    cluster.run(100);
    boot_on(&mut cluster, 1, &real);
    assert_all_have_the_key(&mut cluster);
    assert_eq!(cluster.host(1).identity().life.incarnation, 0);
}

/// Two of five nodes stay in their directory checks, and write meanwhile. Their new batch counts do not belong to the
/// boot IDs that their peers have saved.
#[test]
fn a_minority_that_starts_early_keeps_its_state() {
    let mut cluster = cluster_with_data(&FIVE);
    cluster.stop(&FIVE);
    [1, 2].into_iter().for_each(|id| cluster.boot(id, &FIVE));
    cluster.run(1000);
    [3, 4, 5].into_iter().for_each(|id| cluster.boot(id, &FIVE));
    assert!(cluster.put(1, "later"));
    assert!(FIVE.iter().all(|id| cluster.host(*id).identity().life.incarnation == 0));
}

/// Node 2 has passed its directory check, but then has no majority. Its request does not admit node 1.
#[test]
fn a_proposer_in_a_minority_ends_no_directory_check() {
    let mut cluster = cluster_with_data(&FIVE);
    cluster.stop(&[1, 3, 4, 5]);
    cluster.run(200);
    cluster.boot(1, &FIVE);
    cluster.ask(2, proposal(Instance::default(), "value"));
    cluster.run(300);
    assert_ne!(cluster.host(2).recovery().peer(node(1)).life, cluster.host(1).identity().life);
}

#[test]
fn a_restarted_member_that_reaches_only_the_leader_votes() {
    let mut cluster = cluster_with_data(&FIVE);
    cluster.stop(&[1, 2, 3, 4]);
    cluster.partition(&[node(1)], &[node(2)]);
    [1, 2].into_iter().for_each(|id| cluster.boot(id, &FIVE));
    cluster.run(300);
    assert!(cluster.put(5, "later"));
}

/// The bystander has never heard of the members, and so cannot tell an old copy from the real directory.
#[test]
fn a_bystander_keeps_nothing_of_an_old_copy() {
    let (mut cluster, copies) = cluster_with_old_copies();
    let real = cluster.disks[&node(1)].clone();
    cluster.stop(&[3]);
    let mut bystander = cluster.disks[&node(3)].clone();
    bystander.recovery.heard.clear();
    boot_on(&mut cluster, 4, &bystander);
    boot_on(&mut cluster, 1, &copies[0]);
    cluster.run(300);
    assert_eq!(cluster.host(4).recovery().durable().heard, BTreeMap::new());
    boot_on(&mut cluster, 1, &real);
    [2, 3].into_iter().for_each(|id| cluster.boot(id, &THREE));
    assert_all_have_the_key(&mut cluster);
    assert_eq!(cluster.host(1).identity().life.incarnation, 0);
}

#[test]
fn a_survivor_that_lags_saves_no_wipe() {
    let mut cluster = cluster_with_data(&FIVE);
    cluster.stop(&[4]);
    assert!(cluster.put(1, "missed"));
    cluster.stop(&[1, 2, 3]);
    cluster.run(200);
    cluster.boot(4, &FIVE);
    cluster.run(50);
    assert!(cluster.log(4).durable().length() < cluster.log(5).durable().length());
    assert_mistake_is_harmless(cluster, &[1, 2, 3], &FIVE);
}

#[test]
fn an_early_joiner_saves_no_wipe() {
    let mut cluster = HostCluster::of(&THREE, 1);
    cluster.boot(4, &THREE);
    cluster.until("a recovered joiner", |cluster| cluster.log(4).votes());
    assert!(cluster.put(1, "acknowledged"));
    cluster.run(50);
    cluster.stop(&[1, 2]);
    cluster.wipe(1);
    cluster.boot(1, &[1, 2, 3, 4]);
    cluster.run(300);
    assert!(!cluster.host(4).identity().incarnations.contains_key(&node(1)));
}

#[test]
fn a_learner_saves_no_wipe() {
    for mistaken in [[1, 2], [2, 3]] {
        let mut cluster = cluster_with_data(&THREE);
        cluster.boot(4, &THREE);
        cluster.call(1, ClientRequest::Change(Change::Learn { node: node(4), address: "".into() })).applied().unwrap();
        cluster.run(50);
        cluster.stop(&mistaken);
        assert_mistake_is_harmless(cluster, &mistaken, &[1, 2, 3, 4]);
    }
}

#[test]
fn a_learner_catches_up_after_all_members_have_replaced_their_disks() {
    let mut cluster = HostCluster::of(&THREE, 1);
    cluster.boot(4, &THREE);
    cluster.call(1, ClientRequest::Change(Change::Learn { node: node(4), address: "".into() })).applied().unwrap();
    cluster.run(50);
    cluster.stop(&[4]);
    for id in THREE {
        cluster.wipe(id);
        cluster.boot(id, &THREE);
        cluster.run(300);
        assert!(cluster.votes(id));
    }
    assert!(cluster.put(1, "missed"));
    cluster.boot(4, &THREE);
    cluster.until("catch-up", |cluster| has_one_key(cluster, 4));
}
