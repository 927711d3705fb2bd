//! A majority with enough intact members makes progress, whichever nodes stay down.

use super::adapter::HostCluster;
use super::lifecycle::propose;
use super::*;
use crate::log;

/// A cluster whose leader has an entry that no other node has. Returns the leader too.
pub(super) fn cluster_with_unsent_entry(members: &[u32]) -> (HostCluster, u32) {
    let mut cluster = HostCluster::of(members, 1);
    assert!(cluster.put(1, "old"));
    cluster.run(50);
    let leader = cluster.host(1).strong().unwrap().leader().unwrap().0.number();
    cluster.adapter.is_lost = Some(|message| matches!(message, Message::Log(log::Message::Accept { .. })));
    assert!(!cluster.put(leader, "unreplicated"));
    (cluster, leader)
}

#[test]
fn a_proposal_during_the_bootstrap_does_not_block_it() {
    let mut cluster = HostCluster::empty(1);
    cluster.adapter.is_lost = Some(|message| matches!(message, Message::Recovery(_)));
    [1, 2, 3].into_iter().for_each(|id| cluster.boot_as(id == 1, id, &[1, 2, 3]));
    cluster.init(2);
    cluster.run(10);
    cluster.ask(1, propose(0, "early"));
    cluster.run(2);
    cluster.adapter.is_lost = None;
    assert!(cluster.put(2, "value"));
}

#[test]
fn a_probe_from_a_former_peer_prevents_a_second_bootstrap() {
    let mut cluster = HostCluster::of(&[1, 2], 1);
    assert!(cluster.put(1, "old"));
    let identity = cluster.host(2).identity().clone();
    cluster.stop(&[1, 2]);
    cluster.wipe(1);
    cluster.boot(1, &[1]);
    let (mut host, mut out) = (cluster.host(1).clone(), Out::default());
    assert!(host.recovery().is_blank());
    let probe = crate::recovery::Message::Probe { life: identity.life, is_listed: false };
    let sender = Sender { from: node(2), generation: Some(host.generation()), identity: Some(identity) };
    host.on_call(sender, Message::Recovery(probe), &mut out);
    host.request_init(1000);
    (0..500).for_each(|_| host.on_tick(&mut out));
    assert!(!host.strong().unwrap().log().votes());
}

#[test]
fn an_empty_member_joins_a_bootstrap_although_another_is_down() {
    let (mut cluster, all) = (HostCluster::empty(1), [1, 2, 3, 4]);
    [1, 2, 3].into_iter().for_each(|id| cluster.boot_as(id < 3, id, &all));
    assert!(cluster.put(1, "value"));
}

#[test]
fn corrupt_log_is_repaired_from_a_member_added_in_the_corrupt_entries() {
    let mut cluster = HostCluster::of(&[1], 1);
    cluster.add(2, 1);
    assert!(cluster.put(1, "old"));
    cluster.run(50);
    let end = cluster.log(1).durable().length();
    cluster.stop(&[1]);
    cluster.corrupt(1, 1..=end);
    cluster.boot(1, &[1]);
    cluster.until("repair", |cluster| cluster.votes(1));
    assert!(cluster.put(2, "new"));
    assert_eq!(cluster.host(1).identity().life.incarnation, 0, "a repair is no state loss");
}

#[test]
fn corrupt_entry_is_discarded_if_no_peer_has_a_copy() {
    let (mut cluster, leader) = cluster_with_unsent_entry(&[1, 2]);
    let end = cluster.log(leader).durable().length();
    cluster.stop(&[leader]);
    cluster.corrupt(leader, end..=end);
    cluster.adapter.is_lost = None;
    cluster.boot(leader, &[1, 2]);
    assert!(cluster.put(leader, "new"));
}

#[test]
fn corrupt_first_entry_is_discarded_if_no_peer_has_a_copy() {
    let mut cluster = HostCluster::empty(1);
    cluster.adapter.is_lost = Some(|message| matches!(message, Message::Log(log::Message::Accept { .. })));
    [1, 2].into_iter().for_each(|id| cluster.boot_as(true, id, &[1, 2]));
    cluster.until("first entry", |cluster| cluster.log(2).durable().length() == 1);
    cluster.stop(&[2]);
    cluster.corrupt(2, 1..=1);
    cluster.adapter.is_lost = None;
    cluster.boot(2, &[1, 2]);
    cluster.until("recovery", |cluster| cluster.votes(2));
    assert!(cluster.put(2, "new"));
}

#[test]
fn a_corrupt_entry_is_kept_while_too_few_members_respond() {
    let (mut cluster, leader) = cluster_with_unsent_entry(&[1, 2, 3]);
    let end = cluster.log(leader).durable().length();
    cluster.stop(&[leader, leader % 3 + 1]);
    cluster.corrupt(leader, end..=end);
    cluster.boot(leader, &[1, 2, 3]);
    cluster.run(1000);
    assert!(!cluster.votes(leader) && cluster.host(leader).recovery_status().waits.is_empty());
}

#[test]
fn recovery_completes_after_the_only_holder_of_the_best_log_stops() {
    let all = [1, 2, 3, 4];
    let (mut cluster, leader) = cluster_with_unsent_entry(&all);
    let (wiped, late) = (leader % 4 + 1, (leader + 1) % 4 + 1);
    cluster.adapter.is_lost = Some(|message| matches!(message, Message::Log(_)));
    cluster.stop(&[wiped, late]);
    cluster.wipe(wiped);
    cluster.boot(wiped, &all);
    cluster.until("transfer", |cluster| cluster.log(wiped).is_fetching());
    cluster.stop(&[leader]);
    // Waits for a new leader. Otherwise the next write would be forwarded to the stopped leader.
    cluster.run(50);
    cluster.boot(late, &all);
    cluster.adapter.is_lost = None;
    assert!(cluster.put(late, "new"));
}

#[test]
fn repair_retries_a_peer_once_that_peer_is_repaired() {
    let all = [1, 2, 3];
    let mut cluster = HostCluster::empty(1);
    all.into_iter().for_each(|id| cluster.boot_as(true, id, &all));
    assert!(cluster.put(1, "old"));
    cluster.run(50);
    cluster.stop(&all);
    for id in [1, 2] {
        cluster.corrupt(id, 1..=1);
        cluster.boot(id, &all);
    }
    cluster.run(50);
    // Node 3 is up just long enough to repair one of the two corrupt nodes.
    cluster.boot(3, &all);
    cluster.stop(&[2]);
    cluster.boot(2, &all);
    cluster.until("first repair", |cluster| cluster.votes(2));
    cluster.stop(&[3]);
    assert!(!cluster.votes(1));
    assert!(cluster.put(1, "new"));
}
