//! Catch-up transfers all the values that a node has missed, and few others.

use std::sync::Arc;

use super::production::{ProductionCluster, disk_with, known, receive, sent_to, start, turn};
use super::*;
use crate::testing::archive::MockSource;

fn archive_of(numbers: impl IntoIterator<Item = u32>) -> Arc<MockSource> {
    let source = Arc::new(MockSource::default());
    numbers.into_iter().for_each(|number| source.write(known(&format!("i{number}"), "A")));
    source
}

/// Node 8001, just started, with the values of these instances in this order.
fn peer_with(numbers: impl IntoIterator<Item = u32>) -> Paxos {
    start(8001, disk_with(&archive_of(numbers)), 2)
}

/// Starts node 8000 from a disk, and lets it read the peer's values. Returns the sizes of the pages.
fn catch_up(disk: &mut Durable, peer: &Paxos) -> Vec<usize> {
    let mut paxos = start(8000, disk.clone(), 1);
    let (mut sizes, mut next) = (Vec::new(), Some(paxos.page_request(node(8001))));
    while let Some(ask) = next.take() {
        let page = peer.page(&ask);
        sizes.push(page.decided.len());
        let done = receive(&mut paxos, 8001, Message::Learned(page));
        for effect in &done {
            if let Effect::Note(record) = effect {
                disk.apply(record);
            }
        }
        if let Some(Message::Learn(ask)) = sent_to(8001, &done).next() {
            next = Some(ask.clone());
        }
    }
    sizes
}

#[test]
fn a_restarted_node_receives_only_the_values_that_it_missed() {
    let mut cluster = ProductionCluster::start_three_nodes(1);
    (0..20).for_each(|number| cluster.propose(8000, &format!("i{number}"), "A"));
    cluster.run(2);
    cluster.crash(node(8002));
    cluster.propose(8000, "missed", "B");
    cluster.run(10);
    cluster.output.clear();
    cluster.start(node(8002));
    cluster.run(1);
    assert_eq!(
        cluster.lines("Learned"),
        [
            "8000 → 8002 Learned up to 21, [missed] decided 1.8000 'B'",
            "8001 → 8002 Learned up to 21, [missed] decided 1.8000 'B'",
        ]
    );
}

/// The node has a value that the peer lacks, so no prefix digest matches. Only the saved cursor can avoid a full
/// transfer.
#[test]
fn a_cursor_survives_restarts_of_both_nodes() {
    let mut disk = disk_with(&archive_of([1000]));
    assert_eq!(catch_up(&mut disk, &peer_with(0..300)), [256, 44]);
    assert_eq!(catch_up(&mut disk, &start(8001, disk_with(&archive_of(0..305)), 3)), [5]);
    assert_eq!(disk.decided.len(), 305);
}

#[test]
pub(crate) fn cursor_is_invalid_after_peer_renumbers_values() {
    let mut disk = Durable::default();
    assert_eq!(catch_up(&mut disk, &peer_with([1, 2])), [2]);
    // The peer lost the record of instance 2, and learned instance 3 before it.
    assert_eq!(catch_up(&mut disk, &peer_with([1, 3, 2])), [3]);
    assert_eq!(disk.decided.len(), 3);
    // The peer has lost its disk, so the cursor points beyond the end of the peer's sequence.
    assert_eq!(catch_up(&mut disk, &peer_with([4])), [1]);
}

#[test]
fn a_shared_prefix_is_skipped_without_a_cursor() {
    let mut disk = Durable::default();
    catch_up(&mut disk, &peer_with((0..200).chain([1000])));
    disk.cursors.clear();
    // All but the node's last 64 values match.
    assert_eq!(catch_up(&mut disk, &peer_with(0..210)), [210 - (201 - 64)]);
}

#[test]
fn gaps_in_peer_sequence_cause_no_extra_transfer() {
    let source = archive_of(0..6);
    [1, 3].into_iter().for_each(|number| source.remove(number));
    let peer = start(8001, disk_with(&source), 2);
    assert_eq!(catch_up(&mut Durable::default(), &peer), [4]);
    assert_eq!(catch_up(&mut disk_with(&archive_of([4, 3, 1])), &peer), [1]);
}

/// The page skips values that the node had when it sent the request, and has lost since.
#[test]
pub(crate) fn page_for_earlier_incarnation_does_not_move_cursor() {
    let peer = peer_with(0..5);
    let late = peer.page(&start(8000, disk_with(&archive_of(0..4)), 1).page_request(node(8001)));
    let mut wiped = start(8000, Durable::default(), 3);
    receive(&mut wiped, 8001, Message::Learned(late));
    assert_eq!(peer.page(&wiped.page_request(node(8001))).decided.len(), 5);
}

#[test]
fn only_one_peer_sends_the_missing_values() {
    let (peer, mut paxos) = (peer_with(0..600), start(8000, Durable::default(), 1));
    let pages = [8001, 8002].map(|id| (id, peer.page(&paxos.page_request(node(id)))));
    let requests = pages.map(|(id, page)| sent_to(id, &receive(&mut paxos, id, Message::Learned(page))).count());
    assert_eq!(requests, [1, 0]);
}

/// The node already has all the peer's values, but in a different order, as happens when several nodes propose.
/// Recovery must stop paging, because under load the peer's sequence may grow faster than the pages arrive.
#[test]
fn recovery_stops_paging_a_sequence_without_new_values() {
    let record = |learner::Known { instance, ballot, value }| Record::Archive { instance, ballot, value };
    let disk = |numbers: Vec<u32>| disk(numbers.iter().map(|number| record(known(&format!("i{number}"), "A"))));
    let peer = start(8001, disk((0..20_000).collect()), 2);
    let mut paxos = start(8000, disk((0..20_001).rev().collect()), 1);
    let mut pages = 0;
    while let Some(request) = paxos.recovery_request(node(8001)) {
        let page = peer.page(&request);
        assert!(page.more && paxos.take_page(node(8001), &page, &mut Out::default()));
        pages += 1;
    }
    assert_eq!(pages, 64);
}

#[test]
fn lagging_node_sends_no_values_to_peers_until_its_catch_up_stalls() {
    let (ahead, mut paxos) = (peer_with(0..600), start(8000, Durable::default(), 1));
    let first = ahead.page(&paxos.page_request(node(8001)));
    receive(&mut paxos, 8001, Message::Learned(first));
    let sent = |paxos: &mut Paxos, peer: &Paxos| {
        let done = receive(paxos, 8001, Message::Learn(peer.page_request(node(8000))));
        let Some(Message::Learned(page)) = sent_to(8001, &done).next() else { panic!("{done:?}") };
        page.decided.len()
    };
    assert_eq!(sent(&mut paxos, &ahead), 0);
    assert_eq!(sent(&mut paxos, &peer_with([])), 256);
    (0..200).for_each(|_| _ = turn(&mut paxos, Paxos::on_tick));
    assert_eq!(sent(&mut paxos, &ahead), 256);
}
