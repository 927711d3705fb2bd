//! Merging is commutative, associative and idempotent; and after random partitions and crashes all boards become equal,
//! and contain no deleted entry.

use std::collections::BTreeSet;
use std::sync::Arc;

use proptest::prelude::*;

use super::adapter::BoardCluster;
use crate::clock::VectorClock;
use crate::eventual::Options;
use crate::eventual::board::Board;
use crate::eventual::state::{DurableState, Operation, Stamp};
use crate::quorum::Members;
use crate::registry::state::Persistent as _;
use crate::types::NodeId;

fn node(number: u8) -> NodeId {
    NodeId::new(8000 + u32::from(number)).unwrap()
}

/// Generates a valid history: each operation is a post or targets an earlier entry, and clocks never decrease.
fn build_history(choices: &[(u8, u8, u8)]) -> Vec<Operation> {
    let mut operations: Vec<Operation> = Vec::new();
    for (number, &(server, target, kind)) in choices.iter().enumerate() {
        // Some operations are concurrent, so their clocks are equal.
        let stamp = Stamp { clock: number as u64 / 2 + 1, server: node(server % 3 + 3 * (number % 2) as u8) };
        let earlier: Vec<Stamp> =
            operations.iter().map(|operation| operation.id).filter(|id| id.clock < stamp.clock).collect();
        let id = if kind % 3 == 0 || earlier.is_empty() { stamp } else { earlier[usize::from(target) % earlier.len()] };
        let text = (id == stamp || kind % 3 == 1).then(|| Arc::from(format!("{number}")));
        operations.push(Operation { id, stamp, text });
    }
    operations
}

fn merge_all<'a>(operations: impl IntoIterator<Item = &'a Operation>) -> DurableState {
    let mut board = Board::new(DurableState::default());
    operations.into_iter().for_each(|operation| board.put(operation, false));
    let record = board.take_record();
    let mut durable = DurableState::default();
    record.iter().for_each(|record| durable.apply(record));
    assert_eq!(durable, *board.durable(), "what was saved is what is there");
    assert_eq!(Board::new(durable.clone()).digest(), board.digest(), "the digest does not hang on the order");
    // Ignores the number of changes, because it depends on the order of the operations.
    DurableState { changes: 0, ..durable }
}

proptest! {
    #[test]
    fn merge_is_commutative_associative_and_idempotent(
        choices in prop::collection::vec(any::<(u8, u8, u8)>(), 1..30),
        order in prop::collection::vec(any::<u8>(), 30),
        split in 0..30_usize,
    ) {
        let operations = build_history(&choices);
        let all = merge_all(&operations);
        let mut shuffled: Vec<(u8, &Operation)> = order.iter().copied().zip(&operations).collect();
        shuffled.sort_by_key(|(key, _)| *key);
        let shuffled: Vec<&Operation> = shuffled.into_iter().map(|(_, operation)| operation).collect();
        prop_assert_eq!(&merge_all(shuffled.iter().copied()), &all, "commutes");
        prop_assert_eq!(&merge_all(shuffled.iter().chain(&shuffled).copied()), &all, "repeats");
        // Merges each half of the operations into its own board, and then merges the two boards. Only each board's
        // winning operations are exchanged.
        let (one, other) = shuffled.split_at(split.min(shuffled.len()));
        let received = |part: &[&Operation]| -> Vec<Operation> {
            let entries = merge_all(part.iter().copied()).entries;
            entries.into_iter().map(|(id, entry)| Operation { id, stamp: entry.stamp, text: entry.text }).collect()
        };
        let (one, other) = (received(one), received(other));
        prop_assert_eq!(&merge_all(one.iter().chain(&other)), &all, "associates");
        prop_assert_eq!(&merge_all(other.iter().chain(&one)), &all, "in the other order");
        // A delete wins, even against higher stamps.
        for operation in operations.iter().filter(|operation| operation.text.is_none()) {
            prop_assert!(all.entries[&operation.id].text.is_none());
        }
    }

    #[test]
    fn parsed_stamps_have_a_positive_clock(text in "[0-9.a]{0,12}") {
        if let Ok(stamp) = text.parse::<Stamp>() {
            prop_assert!(stamp.clock > 0);
        }
    }
}

/// Applies a random fault or operation: `kind` selects the action, `at` the node, and `what` its argument.
fn apply_random_step(world: &mut BoardCluster, deleted: &mut BTreeSet<Stamp>, (kind, at, what): (u8, u8, u8)) {
    let ids = world.ids();
    let (at, other) = (ids[usize::from(at) % ids.len()], ids[usize::from(what) % ids.len()]);
    let seen: Vec<Stamp> = match world.is_up(at) {
        true => world.board(at).board().posts(None).map(|(id, ..)| id).collect(),
        false => Vec::new(),
    };
    let target = seen.get(usize::from(what) % seen.len().max(1)).copied();
    match (kind, target) {
        (0, _) => world.crash(at),
        (1, _) if !world.is_up(at) => world.start(at),
        (2, _) => world.partition(&[at], &[other]),
        (3, _) => world.heal(),
        (4, _) => world.run(u64::from(what % 64)),
        (5, Some(id)) => {
            let done = world.act(at, |board, out| board.delete(id, out));
            deleted.extend(done.is_ok().then_some(id));
        }
        (6, Some(id)) => _ = world.act(at, |board, out| board.modify(id, &what.to_string(), out)),
        // Adds or removes one member in one node's log; the other nodes may not know yet.
        (9.., _) => {
            let mut members: BTreeSet<NodeId> = world.members_of(at).iter().collect();
            if !members.remove(&other) {
                members.insert(other);
            }
            Members::new(members).iter().for_each(|members| world.set_members(at, members));
        }
        _ if world.is_up(at) => _ = world.act(at, |board, out| board.post(&what.to_string(), out)),
        _ => {}
    }
}

/// Heals all faults and restores the membership, then checks that all boards converge and contain no deleted entry.
fn check_convergence(world: &mut BoardCluster, deleted: &BTreeSet<Stamp>) -> Result<(), TestCaseError> {
    let ids = world.ids();
    world.heal();
    let all = Members::new(ids.iter().copied()).unwrap();
    for &id in &ids {
        world.set_members(id, &all);
        if !world.is_up(id) {
            world.start(id);
        }
    }
    // Each node polls every peer within four intervals. Convergence takes two rounds, and tombstone collection a third,
    // with idle intervals at the end.
    world.run(1500);
    let first = world.board(ids[0]).status();
    let versions: VectorClock = first.versions.clone();
    for &id in &ids {
        let status = world.board(id).status();
        prop_assert_eq!((status.digest, &status.versions), (first.digest, &versions), "{}", world.output);
        prop_assert_eq!((status.pending, status.tombstones), (0, 0), "{}", world.output);
        prop_assert!(!status.astray, "{}", world.output);
        prop_assert!(world.board(id).board().posts(None).all(|(id, ..)| !deleted.contains(&id)), "{}", world.output);
    }
    Ok(())
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]
    #[test]
    fn boards_converge_after_random_faults(
        choices in prop::collection::vec((0..9_u8, any::<u8>(), any::<u8>()), 1..60),
        tombstones in prop_oneof![Just(0_usize), Just(2), Just(1000)],
        page in 1..4_usize,
    ) {
        let mut world = BoardCluster::with_nodes(4, Options { tombstones, page, ..Options::default() });
        let mut deleted = BTreeSet::new();
        choices.into_iter().for_each(|choice| apply_random_step(&mut world, &mut deleted, choice));
        check_convergence(&mut world, &deleted)?;
    }

    #[test]
    fn boards_converge_despite_membership_changes(
        choices in prop::collection::vec((0..13_u8, any::<u8>(), any::<u8>()), 1..80),
        tombstones in prop_oneof![Just(0_usize), Just(2), Just(1000)],
        page in 1..4_usize,
    ) {
        let mut world = BoardCluster::with_nodes(3, Options { tombstones, page, ..Options::default() });
        (8003..8005).filter_map(NodeId::new).for_each(|id| world.add_node(id));
        let mut deleted = BTreeSet::new();
        choices.into_iter().for_each(|choice| apply_random_step(&mut world, &mut deleted, choice));
        check_convergence(&mut world, &deleted)?;
    }
}
