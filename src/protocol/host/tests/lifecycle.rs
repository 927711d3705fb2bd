//! Bootstrap, membership changes, readmission and the handoff of acceptors, with complete hosts.

use std::collections::BTreeMap;

use super::network::Network;
use super::*;
use crate::protocol::log::members::Change;
use crate::protocol::log::memory::Gap;
use crate::protocol::register::Register;

const THREE: [u32; 3] = [1, 2, 3];

fn propose(instance: u64, value: &str) -> Ask {
    let (instance, value) = (format!("i{instance}").parse().unwrap(), Value::new(value));
    Ask::Propose(Proposal { instance, value, impatient: 0, ballot_ticks: None })
}

fn chosen(done: Done) -> Option<Value> {
    if let Done::Chosen(Outcome::Chosen { value, .. }) = done { Some(value) } else { None }
}

fn register(value: Option<&str>) -> register::Ask {
    register::Ask { name: "r".to_owned(), value: value.map(Value::new) }
}

/// Five members that grew from three. Node 1 and the joiners have a write that 2 and 3 lack; all are stopped.
fn grown() -> Network {
    let mut network = Network::of(&THREE, 1);
    assert!(network.put(1, "old"));
    [4, 5].into_iter().for_each(|id| network.add(id, 1));
    network.run(50);
    network.stop(&[2, 3]);
    network.run(200);
    assert!(network.put(1, "acknowledged"));
    network.stop(&[1, 4, 5]);
    network
}

#[test]
pub(crate) fn contacts_are_not_the_members() {
    let mut network = Network::of(&THREE, 1);
    assert!(network.put(1, "old"));
    network.stop(&[2, 3]);
    network.start(4, &[1]);
    network.run(300);
    assert!(!network.hosts[&4].strong().unwrap().log().votes(), "one answer of three members");
    network.start(2, &[1]);
    network.until("readmission", |network| network.votes(4));
}

#[test]
pub(crate) fn a_node_with_a_corrupt_entry_does_not_answer() {
    let mut network = grown();
    network.wipe(1);
    let log = &mut network.disks.get_mut(&3).unwrap().log;
    let gap =
        Gap { through: 2, hash: log.entries.hash_at(2).unwrap(), rest: log.entries.page(2, usize::MAX, usize::MAX) };
    log.entries.truncate(1);
    (log.committed, log.gaps) = (1, [gap].into());
    network.start(3, &THREE);
    assert!(network.hosts[&3].strong().unwrap().log().tell().is_none());
    [1, 2].into_iter().for_each(|id| network.start(id, &THREE));
    network.run(500);
    assert!(network.votes(3) && !network.votes(1), "3 is repaired, and 1 has two answers of five members");
    network.start(4, &[1]);
    network.until("readmission", |network| network.votes(1));
}

#[test]
pub(crate) fn a_wiped_first_member_listens_for_its_peers() {
    let mut network = Network::of(&[1], 1);
    [2, 3].into_iter().for_each(|id| network.add(id, 1));
    assert!(network.put(1, "acknowledged"));
    let id = network.hosts[&1].cluster().id;
    assert_eq!(network.hosts[&2].members_without_contacts(), [node(1)]);
    network.wipe(1);
    network.delay = (10, 0);
    network.run(1);
    network.stop(&[2, 3]);
    network.run(20);
    network.start(1, &[1]);
    network.run(40);
    [2, 3].into_iter().for_each(|id| network.start(id, &[1]));
    network
        .until("readmission", |network| network.votes(1) && network.hosts[&1].strong().unwrap().services().keys() == 1);
    assert_eq!(network.hosts[&1].cluster().id, id);
}

#[test]
pub(crate) fn a_member_rolled_back_to_when_it_was_alone_does_not_lead() {
    let mut network = Network::of(&[1], 1);
    let alone = network.disks[&1].clone();
    network.start(1, &[1]);
    network.run(50);
    network.add(2, 1);
    assert!(network.put(1, "acknowledged"));
    network.run(50);
    network.stop(&[1]);
    network.run(20);
    network.delay = (5, 0);
    network.disks.insert(1, alone);
    network.start(1, &[1]);
    for _ in 0..30 {
        network.run(1);
        assert_eq!(network.hosts[&1].strong().unwrap().log().leads(), None);
    }
    network
        .until("readmission", |network| network.votes(1) && network.hosts[&1].strong().unwrap().services().keys() == 1);
}

#[test]
pub(crate) fn nodes_of_different_clusters_ignore_each_other() {
    let (mut ours, theirs) = (Network::of(&THREE, 1), Network::of(&THREE, 2));
    ours.disks.insert(3, theirs.disks[&3].clone());
    ours.start(3, &THREE);
    ours.run(200);
    assert!(ours.put(1, "ours"));
    ours.run(100);
    assert_eq!(ours.disks[&3].log, theirs.disks[&3].log);
    assert!(ours.hosts.values().all(|host| host.foreign().is_some()));
}

#[test]
fn a_node_of_a_new_cluster_does_not_take_the_place_of_a_member() {
    let mut network = Network::of(&THREE, 1);
    assert!(network.put(1, "ours"));
    network.run(50);
    let own = network.disks.remove(&3).unwrap();
    network.start_as(true, 3, &THREE);
    network.run(300);
    assert!(network.hosts[&3].foreign().is_some());
    assert_eq!((network.hosts[&3].cluster().id, network.disks[&3].log.length()), (None, 0));
    network.disks.insert(3, own);
    network.start(3, &THREE);
    network.run(100);
    assert!(network.hosts.values().all(|host| host.identity().life.incarnation == 0));
}

#[test]
fn an_empty_node_is_not_taken_for_a_running_member() {
    let mut network = Network::of(&THREE, 1);
    let mut other = Network::empty(2);
    other.start(3, &THREE);
    let sender = Sender { identity: Some(other.hosts[&3].identity().clone()), ..of(3, 1) };
    let (leader, _) = network.hosts[&1].strong().unwrap().leader().unwrap();
    for _ in 0..20 {
        network.run(5);
        for id in [1, 2] {
            let mut out = Out::default();
            let blank = crate::protocol::recovery::Message::Blank.into();
            network.hosts.get_mut(&id).unwrap().on_message(sender.clone(), blank, &mut out);
            assert!(!out.drain().any(|effect| matches!(effect, Effect::Send { .. })), "{id} under {leader}");
        }
    }
    assert!(network.hosts[&1].foreign().is_some());
}

#[test]
fn an_initial_member_that_starts_late_gets_the_id() {
    let mut network = Network::empty(1);
    [1, 2].into_iter().for_each(|id| network.start_as(true, id, &THREE));
    assert!(network.put(1, "early"));
    network.start_as(true, 3, &THREE);
    network.until("catch-up", |network| network.hosts[&3].strong().unwrap().services().keys() == 1);
    assert_eq!(network.hosts[&3].cluster(), network.hosts[&1].cluster());
}

#[test]
fn bootstrap_completes_whatever_is_emptied_before_the_first_write() {
    for (ticks, emptied) in [1, 3, 8, 100].into_iter().flat_map(|ticks| (1..8).map(move |emptied| (ticks, emptied))) {
        let mut network = Network::empty(ticks);
        network.delay = (1, 1);
        THREE.into_iter().for_each(|id| network.start(id, &THREE));
        network.run(ticks);
        for id in THREE.into_iter().filter(|id| emptied >> (id - 1) & 1 == 1) {
            network.wipe(id);
            network.start(id, &THREE);
        }
        network.until("bootstrap", |network| THREE.into_iter().all(|id| network.votes(id)));
        assert!((0..3).any(|_| network.put(1, "first")), "{ticks} {emptied}");
    }
}

#[test]
fn bootstrap_completes_if_the_source_of_a_recovering_node_is_emptied() {
    for ticks in 0..40 {
        let mut network = Network::of(&[1, 2], 1);
        network.delay = (2, 0);
        for id in [1, 2] {
            network.wipe(id);
            network.start(id, &[1, 2]);
            network.run(ticks);
        }
        network.until("bootstrap", |network| network.votes(1) && network.votes(2));
    }
}

#[test]
fn two_lost_disks_of_three_are_no_bootstrap_after_a_write() {
    let mut network = Network::of(&THREE, 1);
    assert!(network.put(1, "acknowledged"));
    network.run(50);
    for id in [1, 2, 3] {
        network.wipe(id);
        network.start(id, &THREE);
        network.run(if id == 2 { 300 } else { 0 });
    }
    network.run(300);
    assert!(THREE.into_iter().all(|id| !network.votes(id)));
}

#[test]
fn empty_nodes_with_different_lists_do_not_bootstrap() {
    let mut network = Network::empty(1);
    network.start(1, &[1, 2]);
    [2, 3].into_iter().for_each(|id| network.start(id, &THREE));
    network.run(300);
    assert!(THREE.into_iter().all(|id| !network.votes(id)));
}

/// The latency is not measured here, so only the back-off helps.
#[test]
pub(crate) fn elections_back_off_until_responses_arrive_in_time() {
    let mut network = Network::of(&THREE, 1);
    network.delay = (8, 0);
    let (leader, _) = network.hosts[&1].strong().unwrap().leader().unwrap();
    network.stop(&[leader.number()]);
    network
        .until("leader", |network| network.hosts.values().any(|host| host.strong().unwrap().log().leads().is_some()));
}

#[test]
fn decisions_and_registers_outlive_all_members() {
    let mut network = Network::of(&THREE, 1);
    network.stop(&[3]);
    network.call(1, register(Some("old"))).of::<Register>().unwrap().unwrap();
    assert_eq!(chosen(network.call(1, propose(0, "old"))), Some(Value::new("old")));
    network.start(3, &THREE);
    // The new members recover before the last write, so only the handoff can bring it to them.
    [4, 5, 6].into_iter().for_each(|id| network.start(id, &[1]));
    network.run(200);
    network.call(1, register(Some("last"))).of::<Register>().unwrap().unwrap();
    for (old, new) in [(1, 4), (2, 5), (3, 6)] {
        network.add(new, old);
        network.remove(old, new);
        network.wipe(old);
        network.run(100);
    }
    network.stop(&[4]);
    assert_eq!(chosen(network.call(6, propose(0, "new"))), Some(Value::new("old")));
    assert_eq!(chosen(network.call(5, propose(1, "new"))), Some(Value::new("new")));
    let read = network.call(6, register(None)).of::<Register>().unwrap();
    assert!(matches!(&read, Ok(register::Done::Read(Some(held))) if held.value.as_str() == "last"), "{read:?}");
}

#[test]
pub(crate) fn old_acceptors_retire_only_after_their_state_is_copied() {
    let mut network = Network::of(&THREE, 1);
    network.is_lost = |message| matches!(message, Message::Recovery(crate::protocol::recovery::Message::Told(_)));
    network.remove(3, 1);
    network.run(200);
    assert!(network.hosts[&1].acceptors().previous.is_some());
    network.is_lost = |_| false;
    network.until("handoff", |network| network.hosts[&1].acceptors().previous.is_none());
    assert!(!network.hosts[&1].acceptors().contains(node(3)));
}

/// Proposals and register calls on any node, under membership changes, crashes, one lost disk at a time, and late duplicates.
#[test]
fn acceptors_stay_consistent_under_random_changes_and_faults() {
    let seeds = std::env::var("SYNOD_HANDOFF_SEEDS").map_or(12, |seeds| seeds.parse().unwrap());
    let views: u64 =
        (0..seeds).map(|seed| std::panic::catch_unwind(|| churn(seed)).unwrap_or_else(|_| panic!("seed {seed}"))).sum();
    assert!(views > 4 * seeds, "{views}");
}

/// Returns how many views there were.
fn churn(seed: u64) -> u64 {
    const ALL: [u32; 5] = [1, 2, 3, 4, 5];
    let initial = &ALL[..1 + seed as usize % 3];
    let mut network = Network::of(initial, seed);
    let contacts = |id: u32| ALL.into_iter().filter(|other| *other != id).collect::<Vec<_>>();
    ALL[initial.len()..].iter().for_each(|id| network.start(*id, &contacts(*id)));
    assert!(network.put(1, "first"));
    (network.delay, network.faults) = ((0, 3), 0.02);
    let (mut proposals, mut reads, mut decided) = (Vec::new(), Vec::new(), BTreeMap::new());
    let mut views = BTreeSet::new();
    let timestamp = |done: &Done| match done.clone().of::<Register>()?.ok()? {
        register::Done::Written(timestamp) => Some(Some(timestamp)),
        register::Done::Read(held) => Some(held.map(|held| held.timestamp)),
    };
    for step in 0..600 {
        let [id, other] = [(); 2].map(|()| network.rng.random_range(1..=5));
        let is_member = |host: &Host| host.strong().unwrap().log().members().contains(node(other));
        match network.rng.random_range(0..100) {
            0..40 => {
                let instance = network.rng.random_range(0..=step / 20);
                proposals.push((instance, network.ask(id, propose(instance, &step.to_string()))));
            }
            40..75 => {
                let floor = network.results.values().filter_map(timestamp).max().flatten();
                reads.push((floor, network.ask(id, register((step % 2 == 0).then_some("v")))));
            }
            75..90 if is_member(&network.hosts[&id]) => {
                _ = network.ask(id, Ask::Change(Change::Remove { node: node(other) }))
            }
            75..95 => _ = network.ask(id, Ask::Change(Change::Add { node: node(other), address: "".into() })),
            95..98 => network.start(id, &contacts(id)),
            _ => {
                let has_spare = |host: &Host| {
                    host.acceptors().sets().chain([host.strong().unwrap().log().members()]).all(|set| set.len() > 2)
                };
                let leads = |host: &&Host| host.strong().unwrap().log().leads().is_some();
                if ALL.into_iter().all(|id| network.votes(id))
                    && network.hosts.values().find(leads).is_some_and(has_spare)
                {
                    network.wipe(id);
                    network.start(id, &contacts(id));
                }
            }
        }
        network.run(3);
        views.extend(network.hosts.values().map(|host| host.cluster().view_number()));
    }
    network.faults = 0.0;
    network.run(1100);
    let leader =
        *network.hosts.iter().find(|(_, host)| host.strong().unwrap().log().leads().is_some()).expect("a leader").0;
    proposals
        .extend((0..30).map(|instance| (instance, network.ask(leader, propose(instance, "last")))).collect::<Vec<_>>());
    network.run(300);
    assert!(
        proposals.iter().rev().take(30).all(|(_, request)| network
            .results
            .get(request)
            .cloned()
            .and_then(chosen)
            .is_some())
    );
    for (instance, request) in proposals {
        if let Some(value) = network.results.remove(&request).and_then(chosen) {
            assert_eq!(*decided.entry(instance).or_insert_with(|| value.clone()), value, "instance {instance}");
        }
    }
    for (floor, request) in reads {
        let found = network.results.get(&request).and_then(timestamp);
        assert!(found.is_none_or(|found| found >= floor), "{found:?} after {floor:?}");
    }
    views.len() as u64
}
