//! The fast ballot and the archive across recoveries and handoffs, with complete hosts.

use std::assert_matches;

use super::adapter::HostCluster;
use super::*;
use crate::cluster::View;
use crate::paxos::learner::Known;
use crate::quorum::Configuration;
use crate::recovery;
use crate::recovery::state::{Part, PeerState};
use crate::testing::archive::MockSource;

const THREE: [u32; 3] = [1, 2, 3];

fn name_of(number: u64) -> Instance {
    format!("i{number}").parse().unwrap()
}

fn archived(number: u64) -> Record {
    Record::Archive { instance: name_of(number), ballot: ballot(1, 1), value: Value::new("A") }
}

fn members(ids: &[u32]) -> Members {
    Members::new(ids.iter().copied().map(node)).unwrap()
}

fn production(id: u32, durable: Durable, seed: u64) -> Host {
    let options = Options { lab: false, paxos: paxos::Options::default().for_service(), ..Options::default() };
    Host::new(node(id), members(&THREE), options, durable, seed)
}

/// The disk of a node during a handoff from node 1 to node 2, with this many learned values.
fn handoff_disk(count: u64) -> Durable {
    let mut durable = Durable::default();
    let acceptors = Configuration { members: members(&[2]), previous: Some(members(&[1])) };
    durable.recovery.cluster.cluster.view = Some(View { number: 7, acceptors });
    durable.recovery.heard = [1, 2].map(|id| (node(id), PeerState::default())).into();
    (0..count).for_each(|number| durable.apply(&archived(number)));
    durable
}

/// Delivers the recovery messages among a node's effects, and returns the receiver's effects.
fn deliver(from: &Host, done: Vec<Effect>, to: &mut Host) -> Vec<Effect> {
    let sender = Sender { identity: Some(from.identity().clone()), ..sent_by(from.id.number(), 1) };
    let messages = sent(done).filter(|(_, message)| matches!(message, Message::Recovery(_)));
    effects(to, |host, out| messages.for_each(|(_, message)| host.on_message(sender.clone(), message, out)))
}

/// Node 1, which has two learned values, and its responses to the first inquiries of node 2.
fn response_to(new: &mut Host) -> (Host, Vec<Effect>) {
    let mut old = production(1, handoff_disk(2), 1);
    let inquiry = effects(new, Host::on_tick);
    let response = deliver(new, inquiry, &mut old);
    (old, response)
}

/// The ballot in which a new instance is chosen.
fn chosen_in(cluster: &mut HostCluster, id: u32, number: u64) -> Ballot {
    match cluster.call(id, proposal(name_of(number), "A")) {
        ClientResult::Chosen(Outcome::Chosen { ballot, .. }) => ballot,
        other => panic!("{other:?}"),
    }
}

/// There are enough learned values and enough open instances that each kind needs several pages.
#[test]
pub(crate) fn a_wiped_node_votes_only_after_it_has_every_instance() {
    let mut cluster = HostCluster::of(&THREE, 1);
    cluster.adapter.is_lost = Some(|message| matches!(message, Message::Paxos(_)));
    for id in [1, 2] {
        let accepted =
            |number| Record::Accept { instance: name_of(number), ballot: ballot(1, 1), value: Value::new("A") };
        let records = (0..900).map(archived).chain((900..1200).map(accepted));
        records.for_each(|record| cluster.write(node(id), record, true));
        cluster.boot(id, &THREE);
    }
    cluster.wipe(3);
    cluster.boot(3, &THREE);
    cluster.until("readmission", |cluster| cluster.votes(3));
    let paxos = cluster.host(3).paxos();
    assert_eq!((paxos.decided_count(), paxos.instance_count()), (900, 1200));
}

/// The copy must be durable, because the old acceptors may be deleted as soon as the new acceptor reports it.
#[test]
pub(crate) fn a_handoff_syncs_the_copied_archive() {
    let mut new = production(2, handoff_disk(0), 2);
    let (old, response) = response_to(&mut new);
    let done = deliver(&old, response, &mut new);
    let mut after_values = done.iter().skip_while(|effect| **effect != Effect::Note(archived(1)));
    assert!(after_values.any(|effect| matches!(effect, Effect::Save(Record::Archive { .. }))), "{done:?}");
    assert!(new.recovery.finish_copying(&members(&[1])));
}

/// The response omits a value that the node had when it sent the inquiry. The node had not synced that value, and has
/// lost it in the crash.
#[test]
pub(crate) fn response_from_before_a_crash_does_not_complete_a_handoff() {
    let (old, late) = response_to(&mut production(2, handoff_disk(1), 2));
    let mut restarted = production(2, handoff_disk(0), 3);
    effects(&mut restarted, Host::on_tick);
    deliver(&old, late, &mut restarted);
    assert!(!restarted.recovery.finish_copying(&members(&[1])));
}

#[test]
pub(crate) fn the_first_decision_raises_the_version_and_starts_the_fixed_quorum() {
    let mut cluster = HostCluster::of(&THREE, 1);
    cluster.run(300);
    assert!(cluster.log(3).is_unused() && !cluster.host(3).has_fast_votes());
    assert_eq!(chosen_in(&mut cluster, 1, 0), Ballot { round: 0, node: NodeId::GUEST });
    cluster.run(100);
    let length = cluster.log(3).durable().length();
    for id in THREE {
        assert!(cluster.host(id).has_fast_votes());
        assert_eq!(chosen_in(&mut cluster, id, id.into()), ballot(0, 1), "node {id}");
    }
    assert_eq!(cluster.log(3).durable().length(), length);
}

#[test]
fn fast_ballot_resumes_in_a_new_view_once_instances_are_copied() {
    let mut cluster = HostCluster::of(&THREE, 1);
    cluster.run(300);
    assert_eq!(chosen_in(&mut cluster, 1, 0), Ballot { round: 0, node: NodeId::GUEST });
    cluster.add(4, 1);
    cluster.run(400);
    let fast = ballot(0, u32::try_from(cluster.host(1).cluster().view_number()).unwrap() + 1);
    for id in 1..=4 {
        assert_eq!(chosen_in(&mut cluster, id, id.into()), fast, "node {id}");
    }
    // A node copies the instances again after each start.
    cluster.adapter.is_lost = Some(
        |message| matches!(message, Message::Recovery(recovery::Message::Told(response)) if response.part == Part::Single),
    );
    cluster.boot(4, &[1]);
    cluster.run(100);
    assert_eq!(chosen_in(&mut cluster, 4, 5), ballot(1, 4));
    cluster.adapter.is_lost = None;
    cluster.run(100);
    assert_eq!(chosen_in(&mut cluster, 4, 6), fast);
}

/// A joining node copies every value before it becomes an acceptor, and it may never become one. Its cache must shrink
/// meanwhile.
#[test]
fn non_acceptor_evicts_archived_instances() {
    let source = Arc::new(MockSource::default());
    let mut durable = Durable { archive: source.load(), ..Durable::default() };
    let (ballot, value) = (ballot(1, 1), Value::new(&"x".repeat(1 << 20)));
    for instance in (0..10).map(name_of) {
        durable.apply(&Record::Archive { instance: instance.clone(), ballot, value: value.clone() });
        source.write(Known { instance, ballot, value: value.clone() });
    }
    let mut host = production(4, durable, 1);
    effects(&mut host, Host::on_tick);
    assert_eq!((host.decides(), host.paxos().instances().len()), (false, 7));
}

/// The handoff itself must carry the retired prefixes, because the new acceptor's log may not contain the retirement
/// yet.
#[test]
pub(crate) fn a_handoff_copies_the_retired_prefixes() {
    let mut durable = handoff_disk(0);
    durable.apply(&Record::Retire { prefix: name_of(1) });
    let (mut old, mut new) = (production(1, durable, 1), production(2, handoff_disk(0), 2));
    let inquiry = effects(&mut new, Host::on_tick);
    let response = deliver(&new, inquiry, &mut old);
    assert!(deliver(&old, response, &mut new).contains(&Effect::Save(Record::Retire { prefix: name_of(1) })));
    assert!(new.paxos.is_retired(&name_of(17)));
}

/// A cluster with one decision, after a lab restart on these stopped nodes.
fn cluster_after_lab_restart(restarted: &[u32]) -> HostCluster {
    let mut cluster = HostCluster::of(&THREE, 1);
    assert!(cluster.put(1, "used"));
    cluster.stop(restarted);
    restarted.iter().for_each(|id| cluster.disk_mut(node(*id)).apply(&Record::Restart { restarts: 1 }));
    restarted.iter().for_each(|id| cluster.boot(*id, &THREE));
    cluster.run(300);
    let decided = cluster.call(1, lifecycle::propose(0, "A"));
    assert_matches!(decided, ClientResult::Chosen(Outcome::Chosen { .. }));
    cluster
}

/// The new node's only contact is the member whose count is wrong.
#[test]
fn recovering_node_does_not_adopt_the_restart_count_of_a_minority() {
    let mut cluster = cluster_after_lab_restart(&[2]);
    cluster.boot(4, &[2]);
    cluster.run(300);
    assert_eq!((cluster.host(4).restarts(), cluster.host(4).has_state()), (0, true));
}

#[test]
fn recovering_node_adopts_the_restart_count_of_a_former_lab() {
    let mut cluster = cluster_after_lab_restart(&THREE);
    cluster.wipe(2);
    cluster.boot(2, &THREE);
    cluster.until("readmission", |cluster| cluster.votes(2));
    assert_eq!((cluster.host(2).restarts(), cluster.host(2).paxos().instance_count()), (1, 1));
}

/// Node 3 has missed the restart, and its obsolete instance reaches the new node before the second report of the count.
#[test]
fn recovering_node_discards_copies_from_before_the_restart_of_a_majority() {
    let mut cluster = cluster_after_lab_restart(&[1, 2]);
    cluster.stop(&[2, 3]);
    cluster.disk_mut(node(3)).apply(&Record::Promise { instance: name_of(9), ballot: ballot(4, 3) });
    [3, 4].into_iter().for_each(|id| cluster.boot(id, &THREE));
    cluster.until("a copy", |cluster| cluster.host(4).paxos().instance_count() > 0);
    cluster.boot(2, &THREE);
    cluster.until("readmission", |cluster| cluster.host(4).has_state());
    assert_eq!((cluster.host(4).restarts(), cluster.host(4).paxos().instance_count()), (1, 1));
}

#[test]
fn bootstrap_adopts_the_restart_count_of_an_unused_member() {
    let mut cluster = HostCluster::empty(1);
    cluster.replace_disk(node(1), Durable { restarts: 1, ..Durable::empty() });
    THREE.into_iter().for_each(|id| cluster.boot(id, &THREE));
    cluster.init(1);
    cluster.until("bootstrap", |cluster| THREE.into_iter().all(|id| cluster.votes(id)));
    assert_eq!(THREE.map(|id| cluster.host(id).restarts()), [1; 3]);
}

/// Only node 1 has the count. The forced node takes it from there, and node 3 from the forced node.
#[test]
fn forced_recovery_adopts_the_restart_count_of_a_sole_survivor() {
    let mut cluster = cluster_after_lab_restart(&THREE);
    [2, 3].into_iter().for_each(|id| cluster.wipe(id));
    [2, 3].into_iter().for_each(|id| cluster.boot(id, &THREE));
    cluster.run(100);
    cluster.stop(&[2]);
    let disk = cluster.disk_mut(node(2));
    disk.give_up("now", 7).records.iter().for_each(|record| disk.apply(record));
    cluster.boot(2, &THREE);
    cluster.until("readmission", |cluster| cluster.votes(2) && cluster.votes(3));
    assert_eq!(THREE.map(|id| cluster.host(id).restarts()), [1; 3]);
}
