//! The bounded scenarios to explore. Each bug must fail in a scenario that the correct protocol passes.

use super::properties::{
    ALL_ACKNOWLEDGED, ALL_RECOVERED, ALL_REPLACED, JOINT_ELECTION, JOINT_READMISSION, MESSAGE_OUTLIVES_SENDER,
    MUTUAL_REPAIR, UNAVAILABLE,
};
use super::{Budget, Defect, Scenario, Start};
use crate::quorum::Set;
use crate::{refute, verify};

const ONE_WRITE: Budget = Budget { writes: 1, ..Budget::NONE };

/// A running cluster of the nodes 1 to `nodes`, of which 1 to `initial` are the initial members.
const fn running(initial: u8, nodes: u8, budget: Budget) -> Scenario {
    Scenario {
        nodes: Set::up_to(nodes),
        initial: Set::up_to(initial),
        start: Start::Running,
        budget,
        memberships: &[],
        candidates: Set::up_to(nodes),
        faulty: Set::up_to(nodes),
        any_options: false,
        defect: None,
        witnesses: &[ALL_ACKNOWLEDGED, ALL_RECOVERED],
    }
}

const fn bootstrap(initial: u8, nodes: u8, budget: Budget) -> Scenario {
    Scenario { start: Start::Empty, any_options: true, ..running(initial, nodes, budget) }
}

fn refute_in(scenario: Scenario, defect: Defect) {
    refute(Scenario { defect: Some(defect), ..scenario });
}

// Bootstrap.

#[test]
fn one_node_bootstraps_and_adds_a_joiner() {
    verify(bootstrap(1, 2, Budget { campaigns: 2, changes: 1, restarts: 1, wipes: 2, ..ONE_WRITE }));
}

#[test]
fn two_nodes_bootstrap() {
    verify(bootstrap(2, 2, Budget { campaigns: 1, restarts: 1, wipes: 2, ..ONE_WRITE }));
}

#[test]
fn two_nodes_bootstrap_with_a_late_message() {
    verify(Scenario {
        any_options: false,
        witnesses: &[ALL_RECOVERED, MESSAGE_OUTLIVES_SENDER],
        ..bootstrap(2, 2, Budget { campaigns: 1, wipes: 2, delays: 1, ..ONE_WRITE })
    });
}

#[test]
fn three_nodes_bootstrap() {
    verify(Scenario {
        // By symmetry one faulty node suffices, since there is only one campaign.
        faulty: Set::up_to(1),
        ..bootstrap(3, 3, Budget { campaigns: 1, wipes: 1, ..ONE_WRITE })
    });
}

#[test]
#[ignore = "large"]
fn three_nodes_bootstrap_with_two_wipes() {
    verify(Scenario {
        faulty: Set::up_to(2),
        any_options: false,
        ..bootstrap(3, 3, Budget { campaigns: 1, wipes: 2, ..ONE_WRITE })
    });
}

const ALL_WIPED: Scenario = Scenario {
    start: Start::Used,
    any_options: true,
    witnesses: &[UNAVAILABLE],
    ..running(2, 2, Budget { campaigns: 1, wipes: 2, ..ONE_WRITE })
};

#[test]
fn members_that_are_all_wiped_wait() {
    verify(ALL_WIPED);
}

#[test]
fn wiped_members_that_bootstrap_unasked_start_a_second_cluster() {
    refute_in(ALL_WIPED, Defect::BootstrapsUnasked);
}

// Fixed members.

const ANY_CONTACTS: Scenario =
    Scenario { any_options: true, ..running(3, 3, Budget { campaigns: 1, restarts: 1, wipes: 1, ..ONE_WRITE }) };

#[test]
fn three_members_restart_with_any_contacts() {
    verify(ANY_CONTACTS);
}

#[test]
fn treating_contacts_as_members_loses_a_write() {
    refute_in(ANY_CONTACTS, Defect::ContactsAreMembers);
}

const LATE_PROMISE: Scenario = Scenario {
    candidates: Set::up_to(3).without(1),
    witnesses: &[ALL_ACKNOWLEDGED],
    ..running(3, 3, Budget { campaigns: 3, delays: 1, ..ONE_WRITE })
};

#[test]
fn three_elections_are_safe_with_a_late_message() {
    verify(LATE_PROMISE);
}

#[test]
fn counting_a_promise_for_another_epoch_loses_a_write() {
    refute_in(LATE_PROMISE, Defect::StalePromiseCounts);
}

const LATE_RESPONSE: Scenario = Scenario {
    witnesses: &[ALL_RECOVERED, MESSAGE_OUTLIVES_SENDER],
    ..running(3, 3, Budget { wipes: 2, delays: 1, ..ONE_WRITE })
};

#[test]
fn two_wipes_are_safe_with_a_late_message() {
    verify(LATE_RESPONSE);
}

#[test]
fn counting_a_response_to_an_earlier_incarnation_loses_a_write() {
    refute_in(LATE_RESPONSE, Defect::StaleResponseCounts);
}

#[test]
fn election_and_wipe_are_safe_with_a_late_message() {
    verify(Scenario { budget: Budget { campaigns: 1, wipes: 1, delays: 1, ..ONE_WRITE }, ..LATE_RESPONSE });
}

#[test]
fn losing_two_of_three_disks_at_once_is_safe() {
    verify(Scenario {
        start: Start::Used,
        witnesses: &[ALL_RECOVERED, UNAVAILABLE],
        ..running(3, 3, Budget { campaigns: 1, wipes: 1, rollbacks: 1, ..ONE_WRITE })
    });
}

#[test]
fn cluster_survives_corrupt_entries_on_two_nodes_and_a_wipe() {
    verify(Scenario {
        witnesses: &[ALL_RECOVERED, MUTUAL_REPAIR],
        ..running(3, 3, Budget { campaigns: 1, wipes: 1, corruptions: 2, ..ONE_WRITE })
    });
}

const FIVE_MEMBERS: Scenario = running(5, 5, Budget { wipes: 1, ..ONE_WRITE });

#[test]
fn cluster_survives_losing_one_of_five_disks() {
    verify(FIVE_MEMBERS);
}

#[test]
fn votes_of_an_earlier_incarnation_lose_a_write() {
    refute_in(FIVE_MEMBERS, Defect::EarlierVotesCount);
}

const SOLE_MEMBER: Scenario = Scenario {
    start: Start::Used,
    witnesses: &[ALL_ACKNOWLEDGED, UNAVAILABLE],
    ..running(1, 1, Budget { campaigns: 2, rollbacks: 1, ..ONE_WRITE })
};

#[test]
fn rolled_back_sole_member_stays_unavailable() {
    verify(SOLE_MEMBER);
}

#[test]
fn sole_member_that_votes_after_a_rollback_reuses_an_epoch() {
    refute_in(SOLE_MEMBER, Defect::SoleMemberTrustsItself);
}

// Membership changes.

const FROM_ONE: Scenario = Scenario {
    faulty: Set::up_to(1),
    any_options: true,
    witnesses: &[ALL_ACKNOWLEDGED, ALL_RECOVERED, ALL_REPLACED],
    ..running(1, 3, Budget { campaigns: 1, changes: 2, wipes: 1, ..ONE_WRITE })
};

#[test]
fn single_node_cluster_survives_two_membership_changes() {
    verify(FROM_ONE);
}

#[test]
fn a_wiped_first_member_that_bootstraps_unasked_starts_a_second_cluster() {
    refute_in(FROM_ONE, Defect::BootstrapsUnasked);
}

const TWO_TO_ONE: Scenario = Scenario {
    witnesses: &[ALL_ACKNOWLEDGED, ALL_RECOVERED, JOINT_ELECTION],
    ..running(2, 2, Budget { campaigns: 2, changes: 1, wipes: 1, delays: 1, ..ONE_WRITE })
};

#[test]
fn one_of_two_members_is_removed() {
    verify(TWO_TO_ONE);
}

#[test]
fn removal_that_depends_on_the_commit_index_stalls() {
    refute_in(TWO_TO_ONE, Defect::CommitIndexEndsChange);
}

const TWO_TO_THREE: Scenario = Scenario {
    memberships: &[&[1, 2, 3]],
    faulty: Set::up_to(2),
    witnesses: &[ALL_ACKNOWLEDGED, ALL_RECOVERED, JOINT_ELECTION, JOINT_READMISSION],
    ..running(2, 3, Budget { campaigns: 1, changes: 1, wipes: 1, corruptions: 1, ..ONE_WRITE })
};

#[test]
fn two_members_grow_to_three() {
    verify(TWO_TO_THREE);
}

#[test]
fn recovering_from_a_corrupt_peer_loses_a_membership_change() {
    refute_in(TWO_TO_THREE, Defect::CorruptNodeResponds);
}

#[test]
fn change_without_a_joint_phase_is_lost() {
    refute_in(TWO_TO_THREE, Defect::NoJointPhase);
}

#[test]
fn membership_changes_by_competing_leaders_are_safe() {
    verify(Scenario {
        witnesses: &[ALL_ACKNOWLEDGED, JOINT_ELECTION],
        ..running(3, 4, Budget { campaigns: 1, changes: 2, ..Budget::NONE })
    });
}

#[test]
fn membership_change_is_safe_with_a_wipe() {
    verify(running(3, 4, Budget { changes: 1, wipes: 1, ..ONE_WRITE }));
}

#[test]
fn three_members_grow_to_five() {
    verify(Scenario {
        memberships: &[&[1, 2, 3, 4], &[1, 2, 3, 4, 5]],
        faulty: Set::of(&[1]),
        ..running(3, 5, Budget { changes: 2, wipes: 1, ..ONE_WRITE })
    });
}

#[test]
fn both_members_are_replaced() {
    verify(Scenario {
        memberships: &[&[1, 2, 3], &[2, 3], &[2, 3, 4], &[3, 4]],
        faulty: Set::of(&[3]),
        witnesses: &[ALL_REPLACED, JOINT_READMISSION],
        ..running(2, 4, Budget { campaigns: 1, changes: 4, wipes: 1, ..Budget::NONE })
    });
}

#[test]
#[ignore = "large"]
fn membership_change_is_safe_with_an_election_and_a_wipe() {
    verify(Scenario {
        faulty: Set::up_to(2),
        ..running(3, 4, Budget { campaigns: 1, changes: 1, wipes: 1, ..ONE_WRITE })
    });
}

#[test]
#[ignore = "large"]
fn membership_change_is_safe_with_two_wipes_and_a_late_message() {
    verify(running(2, 3, Budget { changes: 1, wipes: 2, delays: 1, ..ONE_WRITE }));
}

#[test]
#[ignore = "large"]
fn membership_changes_by_three_successive_leaders_are_safe() {
    verify(Scenario {
        memberships: &[&[1, 2, 3], &[1, 2, 4], &[1, 2, 3, 4, 5]],
        candidates: Set::of(&[1, 2]),
        witnesses: &[JOINT_ELECTION],
        ..running(4, 5, Budget { campaigns: 2, changes: 2, ..Budget::NONE })
    });
}
