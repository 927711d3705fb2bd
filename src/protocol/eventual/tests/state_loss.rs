//! Boards of nodes that have lost their state; the simulation found these cases.

use super::adapter::BoardCluster;
use crate::eventual::Options;
use crate::eventual::STATE_LOSS_LEAP;
use crate::registry::Recoverable;
use crate::types::NodeId;

fn three_nodes() -> (BoardCluster, [NodeId; 3]) {
    let world = BoardCluster::of(3, Options::default());
    let ids = world.ids().try_into().unwrap();
    (world, ids)
}

/// Long enough for several anti-entropy rounds between all pairs.
fn wait(world: &mut BoardCluster) {
    world.run(3000);
}

fn boards(world: &BoardCluster) -> Vec<Vec<String>> {
    let texts =
        |id| world.board(id).board().entries(None).filter_map(|(_, entry)| Some(entry.text.as_ref()?.to_string()));
    world.ids().into_iter().map(|id| texts(id).collect()).collect()
}

/// The node's next operation has a much higher stamp. Peers that cover that stamp would consider the earlier operation
/// received, and never request it.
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
    wait(&mut world);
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

/// A node covers an operation that it does not know, because it lost it after it had reported that it covers it.
#[test]
fn different_boards_with_equal_version_vectors_converge() {
    let (mut world, [one, two, _]) = three_nodes();
    let id = world.act(one, |board, out| board.post("lost", out)).unwrap();
    wait(&mut world);
    world.act(two, |board, out| {
        board.board.drop_entry(id);
        board.save(out);
    });
    let ids = world.ids();
    assert!(ids.iter().all(|id| world.board(*id).status().versions == world.board(one).status().versions));
    wait(&mut world);
    assert_eq!(boards(&world), vec![Vec::<String>::new(); 3]);
}

#[test]
fn a_node_does_not_wait_for_lost_operations_whose_only_other_copy_is_lost_too() {
    let mut world = BoardCluster::of(2, Options::default());
    let [one, two] = world.ids().try_into().unwrap();
    world.act(one, |board, out| board.post("before", out)).unwrap();
    wait(&mut world);
    let report = world.board(two).have();
    world.act(two, |board, out| board.on_state_loss(1, out));
    world.act(one, |board, out| {
        board.on_state_loss(1, out);
        board.record_progress(two, &report);
        board.renewed(two);
    });
    wait(&mut world);
    world.act(one, |board, out| board.post("after", out)).unwrap();
    wait(&mut world);
    assert_eq!(boards(&world), vec![vec!["before", "after"]; 2]);
}

/// The advanced clock is persisted only when the node has its own operations again. A crash before must repeat the recovery.
#[test]
pub(crate) fn recovery_lasts_until_the_advanced_clock_is_durable() {
    let mut world = BoardCluster::of(2, Options::default());
    let [one, two] = world.ids().try_into().unwrap();
    world.act(one, |board, out| board.post("before", out)).unwrap();
    wait(&mut world);
    let report = world.board(two).have();
    world.act(one, |board, out| {
        board.on_state_loss(1, out);
        board.record_progress(two, &report);
        board.on_full_state(two);
        assert!(!board.is_newcomer());
        assert!(!board.recovered(1, out));
    });
    wait(&mut world);
    assert!(world.act(one, |board, out| board.recovered(1, out)));
    world.crash(one);
    world.start(one);
    let stamp = world.act(one, |board, out| board.post("after", out)).unwrap();
    assert!(stamp.clock > STATE_LOSS_LEAP, "{stamp}");
}
