//! The bounded systems that are explored. A defect is refuted in a scenario that the design passes.

use super::properties::{
    ALL_ACKNOWLEDGED, ALL_RECOVERED, ALL_REPLACED, JOINT_ELECTION, JOINT_READMISSION, MAJORITY_RECOVERING,
    MESSAGE_OUTLIVES_SENDER, MUTUAL_REPAIR, WAITS,
};
use super::{Budget, Defect, Scenario, Start};
use crate::quorum::Set;
use crate::{refute, verify};

const ONE_WRITE: Budget = Budget { writes: 1, ..Budget::NONE };

/// The nodes 1 to `nodes`, of which 1 to `initial` are the initial members.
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
        // The nodes are alike until the second campaign.
        faulty: Set::up_to(1),
        witnesses: &[ALL_RECOVERED, MAJORITY_RECOVERING],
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

// Fixed members.

const ANY_CONTACTS: Scenario =
    Scenario { any_options: true, ..running(3, 3, Budget { campaigns: 1, restarts: 1, wipes: 1, ..ONE_WRITE }) };

#[test]
fn three_members_restart_with_any_contacts() {
    verify(ANY_CONTACTS);
}

#[test]
fn contacts_taken_for_members_lose_a_write() {
    refute_in(ANY_CONTACTS, Defect::ContactsAreMembers);
}

const LATE_PROMISE: Scenario = Scenario {
    candidates: Set::up_to(3).without(1),
    witnesses: &[ALL_ACKNOWLEDGED],
    ..running(3, 3, Budget { campaigns: 3, delays: 1, ..ONE_WRITE })
};

#[test]
fn three_campaigns_with_a_late_message() {
    verify(LATE_PROMISE);
}

#[test]
fn promise_counted_by_position_loses_a_write() {
    refute_in(LATE_PROMISE, Defect::PromiseCountsByPosition);
}

const LATE_ANSWER: Scenario = Scenario {
    witnesses: &[ALL_RECOVERED, MESSAGE_OUTLIVES_SENDER],
    ..running(3, 3, Budget { wipes: 2, delays: 1, ..ONE_WRITE })
};

#[test]
fn two_wipes_with_a_late_message() {
    verify(LATE_ANSWER);
}

#[test]
fn answer_counted_by_position_loses_a_write() {
    refute_in(LATE_ANSWER, Defect::AnswerCountsByPosition);
}

#[test]
fn campaign_and_wipe_with_a_late_message() {
    verify(Scenario { budget: Budget { campaigns: 1, wipes: 1, delays: 1, ..ONE_WRITE }, ..LATE_ANSWER });
}

#[test]
fn two_of_three_disks_are_lost_at_once() {
    verify(Scenario {
        start: Start::Used,
        witnesses: &[ALL_RECOVERED, WAITS],
        ..running(3, 3, Budget { campaigns: 1, wipes: 1, rollbacks: 1, ..ONE_WRITE })
    });
}

#[test]
fn corrupt_entries_on_two_nodes_and_a_wipe() {
    verify(Scenario {
        witnesses: &[ALL_RECOVERED, MUTUAL_REPAIR],
        ..running(3, 3, Budget { campaigns: 1, wipes: 1, corruptions: 2, ..ONE_WRITE })
    });
}

const FIVE_MEMBERS: Scenario = running(5, 5, Budget { wipes: 1, ..ONE_WRITE });

#[test]
fn one_of_five_disks_is_lost() {
    verify(FIVE_MEMBERS);
}

#[test]
fn votes_of_an_earlier_incarnation_lose_a_write() {
    refute_in(FIVE_MEMBERS, Defect::EarlierVotesCount);
}

const SOLE_MEMBER: Scenario = Scenario {
    start: Start::Used,
    witnesses: &[ALL_ACKNOWLEDGED, WAITS],
    ..running(1, 1, Budget { campaigns: 2, rollbacks: 1, ..ONE_WRITE })
};

#[test]
fn rolled_back_sole_member_waits() {
    verify(SOLE_MEMBER);
}

#[test]
fn sole_member_that_trusts_itself_reuses_an_epoch() {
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
fn one_member_changes_twice() {
    verify(FROM_ONE);
}

#[test]
fn bootstrap_without_listening_starts_a_second_cluster() {
    refute_in(FROM_ONE, Defect::BootstrapsWithoutListening);
}

#[test]
fn non_member_that_reports_an_unused_cluster_loses_a_write() {
    refute_in(FROM_ONE, Defect::NonMemberReportsUnused);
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
fn answer_despite_a_corrupt_entry_loses_a_change() {
    refute_in(TWO_TO_THREE, Defect::CorruptNodeAnswers);
}

#[test]
fn change_without_a_joint_phase_is_lost() {
    refute_in(TWO_TO_THREE, Defect::NoJointPhase);
}

#[test]
fn competing_leaders_change_three_members() {
    verify(Scenario {
        witnesses: &[ALL_ACKNOWLEDGED, JOINT_ELECTION],
        ..running(3, 4, Budget { campaigns: 1, changes: 2, ..Budget::NONE })
    });
}

#[test]
fn three_members_change_with_a_wipe() {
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
fn three_members_change_with_a_campaign_and_a_wipe() {
    verify(Scenario {
        faulty: Set::up_to(2),
        ..running(3, 4, Budget { campaigns: 1, changes: 1, wipes: 1, ..ONE_WRITE })
    });
}

#[test]
#[ignore = "large"]
fn two_members_change_with_two_wipes_and_a_late_message() {
    verify(running(2, 3, Budget { changes: 1, wipes: 2, delays: 1, ..ONE_WRITE }));
}

#[test]
#[ignore = "large"]
fn three_leaders_change_four_members() {
    verify(Scenario {
        memberships: &[&[1, 2, 3], &[1, 2, 4], &[1, 2, 3, 4, 5]],
        candidates: Set::of(&[1, 2]),
        witnesses: &[JOINT_ELECTION],
        ..running(4, 5, Budget { campaigns: 2, changes: 2, ..Budget::NONE })
    });
}
