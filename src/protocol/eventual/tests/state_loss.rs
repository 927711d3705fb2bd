//! Boards of nodes that have lost their state; the simulation found these cases.

use super::adapter::BoardCluster;
use crate::eventual::Options;
use crate::eventual::STATE_LOSS_LEAP;
use crate::quorum::{Configuration, Members};
use crate::registry::{Recoverable, Steps};
use crate::types::NodeId;

fn three_nodes() -> (BoardCluster, [NodeId; 3]) {
    let world = BoardCluster::with_nodes(3, Options::default());
    let ids = world.ids().try_into().unwrap();
    (world, ids)
}

/// Runs the cluster long enough for several anti-entropy rounds between all pairs.
fn run_anti_entropy(world: &mut BoardCluster) {
    world.run(3000);
}

fn boards(world: &BoardCluster) -> Vec<Vec<String>> {
    let texts =
        |id| world.board(id).board().entries(None).filter_map(|(_, entry)| Some(entry.text.as_ref()?.to_string()));
    world.ids().into_iter().map(|id| texts(id).collect()).collect()
}

/// After recovery, the node's stamps skip ahead. A peer that receives such a stamp would assume that it has all earlier
/// operations of the node. It would never request an operation that the node accepted before it detected the loss.
#[test]
fn operations_accepted_before_loss_detection_propagate() {
    let (mut world, [one, two, three]) = three_nodes();
    world.partition(&[one], &[two, three]);
    world.act(one, |board, out| board.post("before", out)).unwrap();
    world.act(one, |board, out| board.on_state_loss(1, out));
    world.heal();
    while world.board(one).is_newcomer() {
        world.run(1);
    }
    world.act(one, |board, out| board.post("after", out)).unwrap();
    run_anti_entropy(&mut world);
    assert_eq!(boards(&world), vec![vec!["before", "after"]; 3]);
}

/// A crash must not lose the clock advance, or the node would reuse its stamps.
#[test]
fn crash_after_state_transfer_reuses_no_stamp() {
    let (mut world, [one, ..]) = three_nodes();
    world.act(one, |board, out| board.on_state_loss(1, out));
    while world.board(one).is_newcomer() {
        world.run(1);
    }
    world.crash(one);
    world.start(one);
    let stamp = world.act(one, |board, out| board.post("after", out)).unwrap();
    assert!(stamp.clock > STATE_LOSS_LEAP, "{stamp}");
}

/// A node loses an operation, but its version vector still includes it. Only the hashes of the boards reveal the
/// difference.
#[test]
fn different_boards_with_equal_version_vectors_converge() {
    let (mut world, [one, two, _]) = three_nodes();
    let id = world.act(one, |board, out| board.post("lost", out)).unwrap();
    run_anti_entropy(&mut world);
    world.act(two, |board, out| {
        board.board.drop_entry(id);
        board.save(out);
    });
    let ids = world.ids();
    assert!(ids.iter().all(|id| world.board(*id).status().versions == world.board(one).status().versions));
    run_anti_entropy(&mut world);
    assert_eq!(boards(&world), vec![Vec::<String>::new(); 3]);
}

#[test]
fn recovery_does_not_wait_for_operations_lost_on_all_nodes() {
    let mut world = BoardCluster::with_nodes(2, Options::default());
    let [one, two] = world.ids().try_into().unwrap();
    world.act(one, |board, out| board.post("before", out)).unwrap();
    run_anti_entropy(&mut world);
    let report = world.board(two).progress();
    world.act(two, |board, out| board.on_state_loss(1, out));
    world.act(one, |board, out| {
        board.on_state_loss(1, out);
        board.record_progress(two, &report);
        board.renewed(two);
    });
    run_anti_entropy(&mut world);
    world.act(one, |board, out| board.post("after", out)).unwrap();
    run_anti_entropy(&mut world);
    assert_eq!(boards(&world), vec![vec!["before", "after"]; 2]);
}

/// The advanced clock is persisted only once the node has recovered its own operations, so an earlier crash must
/// restart the recovery.
#[test]
pub(crate) fn recovery_lasts_until_the_advanced_clock_is_durable() {
    let mut world = BoardCluster::with_nodes(2, Options::default());
    let [one, two] = world.ids().try_into().unwrap();
    world.act(one, |board, out| board.post("before", out)).unwrap();
    run_anti_entropy(&mut world);
    let report = world.board(two).progress();
    world.act(one, |board, out| {
        board.on_state_loss(1, out);
        board.record_progress(two, &report);
        board.on_board(two, u64::MAX, false, out);
        assert!(!board.is_newcomer());
        assert!(!board.recovered(1, out));
    });
    run_anti_entropy(&mut world);
    assert!(world.act(one, |board, out| board.recovered(1, out)));
    world.crash(one);
    world.start(one);
    let stamp = world.act(one, |board, out| board.post("after", out)).unwrap();
    assert!(stamp.clock > STATE_LOSS_LEAP, "{stamp}");
}

/// Makes a node lose its board, as a wipe does. The peers learn of that at once.
fn wipe(world: &mut BoardCluster, id: NodeId) {
    for peer in world.ids() {
        world.act(peer, |board, out| {
            if peer == id {
                let ids: Vec<_> = board.board.entries(None).map(|(id, _)| id).collect();
                ids.into_iter().for_each(|id| board.board.drop_entry(id));
                board.on_state_loss(1, out);
            } else {
                board.renewed(id);
            }
        });
    }
}

#[test]
pub(crate) fn recovering_peers_are_no_sources() {
    let mut world = BoardCluster::with_nodes(5, Options::default());
    let ids = world.ids();
    world.act(ids[0], |board, out| board.post("kept", out)).unwrap();
    world.partition(&ids[..4], &ids[4..]);
    ids[..4].iter().for_each(|id| wipe(&mut world, *id));
    run_anti_entropy(&mut world);
    assert!(ids[..4].iter().all(|id| world.board(*id).is_newcomer()));
    world.heal();
    run_anti_entropy(&mut world);
    assert!(ids.iter().all(|id| !world.board(*id).is_newcomer()));
    assert_eq!(boards(&world), vec![vec!["kept"]; 5]);
}

/// Only one peer has the node's last post and delete, and is cut off throughout the recovery.
#[test]
pub(crate) fn recovery_keeps_the_operations_that_only_an_absent_peer_has() {
    let mut world = BoardCluster::with_nodes(5, Options::default());
    let ids = world.ids();
    let deleted = world.act(ids[0], |board, out| board.post("deleted", out)).unwrap();
    world.partition(&[ids[0], ids[4]], &ids[1..4]);
    world.act(ids[0], |board, out| board.post("before", out)).unwrap();
    world.act(ids[0], |board, out| board.delete(deleted, out)).unwrap();
    world.heal();
    world.partition(&ids[..4], &ids[4..]);
    wipe(&mut world, ids[0]);
    run_anti_entropy(&mut world);
    world.act(ids[0], |board, out| board.post("after", out)).unwrap();
    assert_eq!(boards(&world)[..4], vec![vec!["deleted", "after"]; 4]);
    world.heal();
    run_anti_entropy(&mut world);
    assert_eq!(boards(&world), vec![vec!["before", "after"]; 5]);
    assert!(world.act(ids[0], |board, out| board.recovered(1, out)));
}

/// The post moves to the peer that was read first, and the other peer is wiped before it is read.
#[test]
fn a_state_loss_invalidates_the_boards_received_before() {
    let (mut world, [one, two, three]) = three_nodes();
    world.partition(&[one, three], &[two]);
    world.act(one, |board, out| board.post("kept", out)).unwrap();
    world.heal();
    world.partition(&[one, two], &[three]);
    wipe(&mut world, one);
    run_anti_entropy(&mut world);
    world.heal();
    world.partition(&[one], &[two, three]);
    run_anti_entropy(&mut world);
    wipe(&mut world, three);
    world.heal();
    world.partition(&[one, three], &[two]);
    run_anti_entropy(&mut world);
    world.heal();
    run_anti_entropy(&mut world);
    assert_eq!(boards(&world), vec![vec!["kept"]; 3]);
}

/// The removed member has missed a delete whose tombstone is gone, and holds the only copy of a post.
#[test]
fn a_handoff_copies_the_board_of_a_removed_member() {
    let (mut world, [one, two, three]) = three_nodes();
    let previous = world.members_of(one).clone();
    let deleted = world.act(one, |board, out| board.post("deleted", out)).unwrap();
    world.partition(&[one, two], &[three]);
    world.act(three, |board, out| board.post("last", out)).unwrap();
    let acceptors = Configuration { members: Members::new([one, two]).unwrap(), previous: Some(previous) };
    for id in [one, two, three] {
        world.set_members(id, &acceptors.members);
        world.act(id, |board, out| board.set_acceptors(&acceptors, out));
    }
    world.act(one, |board, out| board.delete(deleted, out)).unwrap();
    run_anti_entropy(&mut world);
    world.heal();
    while !world.act(one, |board, out| board.copy_from(&[two, three], out)) {
        world.run(1);
    }
    assert_eq!(boards(&world)[0], ["last"]);
}
