//! Every mutant that a golden script or a table must find is killed. The simulator's tests search for the others.

mod overlays;

use std::collections::BTreeSet;
use std::io::Write as _;

use comfy_table::{Table, presets};
use parking_lot::Mutex;
use rayon::prelude::*;

use super::{Finder, Mutant, failure};
use crate::bully::tests::{candidates, non_members, properties as elections, scripts as bully};
use crate::eventual::tests::{scripts as weak, state_loss as board};
use crate::host::tests::{self as host, instances, lifecycle, state_loss};
use crate::log::tests as log;
use crate::log::tests::{changes, recovering, replicas, state_transfer};
use crate::paxos::tests::{acceptor, archive, catch_up, fast_ballot, learning, proposing, scripts};
use crate::service::kv::history::tests as history;
use crate::service::locks::tests as locks;
use crate::service::sessions::tests as sessions;
use crate::service::txn::tests as txn;
use crate::strong::calls::tests as calls;
use crate::strong::deadlines::tests as deadlines;
use crate::strong::disk_full::tests as room;
use crate::strong::forwarded::tests as forwarded;
use crate::strong::leadership_transfer::tests as transfer;
use crate::strong::staleness::tests as age;
use crate::tpc::tests as tpc;

/// Tables that find what no script is about.
const TABLES: &[(&str, fn())] = &[
    ("prepares", acceptor::prepares),
    ("accepts", acceptor::accepts),
    ("leaps", acceptor::leaps),
    ("adopts_the_highest", proposing::proposer_adopts_highest_accepted_value_in_any_order),
    ("accepts_leave_with_a_majority", proposing::accept_is_sent_on_a_majority_of_promises),
    ("a_new_ballot_is_above_all", proposing::new_ballot_exceeds_own_promise_and_all_rejections),
    ("acceptances_count_once", learning::acceptances_count_once_per_node_and_within_one_ballot),
    ("lessons_of_a_stranger", learning::learned_from_non_member_is_ignored),
    ("offers", fast_ballot::an_acceptor_accepts_an_offer_only_in_a_new_instance),
    ("fast_quorum", fast_ballot::an_offer_needs_every_acceptor),
    ("late_vote", fast_ballot::a_vote_counts_only_for_its_own_offer),
    ("fast_acceptances", fast_ballot::learners_do_not_count_fast_acceptances),
    ("fast_ballot_per_view", fast_ballot::each_view_has_its_own_fast_ballot),
    ("offer_after_copy", fast_ballot::a_node_offers_in_a_new_view_only_after_copying),
    ("offer_after_wipe", fast_ballot::an_offer_ends_when_an_acceptor_loses_its_state),
    ("offer_after_rollback", fast_ballot::recovery_replaces_an_own_fast_acceptance),
    ("copied_offer", fast_ballot::only_acceptors_copy_a_fast_acceptance),
    ("archived_acceptor", archive::an_archived_instance_responds_as_if_it_had_accepted_the_value),
    ("stale_cursor", catch_up::cursor_is_invalid_after_peer_renumbers_values),
    ("late_page", catch_up::page_for_earlier_incarnation_does_not_move_cursor),
    ("late_handoff_page", instances::a_response_to_an_earlier_start_does_not_complete_a_handoff),
    ("recovered_archive", instances::a_wiped_node_votes_only_after_it_has_every_instance),
    ("copied_retirements", instances::a_handoff_copies_the_retired_prefixes),
    ("unlearned_read", crate::paxos::tests::reads::a_read_finds_a_chosen_value_that_no_running_node_has_learned),
    ("synced_archive", instances::a_handoff_syncs_the_copied_archive),
    ("messages_across_generations", host::messages_across_generations),
    ("a_stranger_is_not_followed", host::non_member_is_not_followed_and_guest_needs_no_generation),
    ("restarts", host::restarts),
    ("a_node_in_service_stays", host::production_node_stays_in_its_generation),
    ("failed_candidate", candidates::a_candidate_that_never_wins_does_not_block_the_others),
    ("non_voter", candidates::a_node_is_eligible_only_if_its_log_votes),
    ("unsaved_id", tpc::a_full_disk_hides_the_id_of_an_aborted_transaction),
    ("board_recovery", board::recovery_lasts_until_the_advanced_clock_is_durable),
    ("log_adopts", log::the_log_of_the_highest_epoch_is_adopted),
    ("log_counts", log::votes_of_another_epoch_are_not_counted),
    ("log_reads", log::read_waits_for_confirmation_round_started_after_it),
    ("an_earlier_leader", calls::call_stays_indefinite_if_earlier_leader_may_have_it),
    ("a_leader_ends", calls::deposed_leader_returns_only_unsent_calls),
    ("handed_over_twice", forwarded::a_call_that_arrives_twice_becomes_one_entry),
    ("another_snapshot", log::compaction_rejects_foreign_uncommitted_or_old_snapshot),
    ("a_new_leader", deadlines::new_leader_gives_every_session_its_full_ttl),
    ("a_session_ends", sessions::session_end_removes_its_keys_and_locks_atomically),
    ("no_room", room::unsaved_and_unsent_entry_fails_as_definite),
    ("a_newcomer", non_members::new_member_completes_a_majority_before_it_has_the_change),
    ("a_stranger", non_members::member_follows_an_unknown_node_with_a_newer_log),
    ("a_removed_node", non_members::removed_node_with_a_stale_log_is_ignored),
    ("a_leader_that_leaves", changes::leader_removing_itself_continues_without_its_own_vote),
    ("another_membership", changes::promises_are_counted_by_the_members_of_the_log_that_is_adopted),
    ("a_promise", changes::a_promise_names_the_members_of_its_log),
    ("joint_commit", changes::a_joint_configuration_commits_with_both_majorities),
    ("joint_election", changes::a_joint_configuration_elects_with_both_majorities),
    ("last_of_two", changes::sole_remaining_member_leads_after_losing_commit_index),
    ("repair_and_elections", state_transfer::repair_continues_across_elections),
    ("repair_resumes", state_transfer::a_repair_resumes_with_the_next_source),
    ("a_new_member", replicas::joining_node_catches_up_before_becoming_member),
    ("a_learner", replicas::learner_replicates_log_but_does_not_count_towards_quorum),
    ("a_successor", replicas::leader_sends_lead_once_successor_has_caught_up),
    ("transfers_in_a_row", transfer::consecutive_transfers_take_one_epoch_each_and_are_stable),
    ("a_slow_successor", transfer::successor_with_slow_disk_keeps_leadership),
    ("a_leaders_word", replicas::lead_is_accepted_only_from_current_leader),
    ("a_stolen_lock", locks::stealing_a_lock_fences_the_former_holder),
    ("a_writer", locks::waiting_writer_blocks_later_readers),
    ("an_age", age::staleness_counts_from_start_of_confirmed_read),
    ("a_source_forgets", changes::fetch_is_cancelled_when_source_loses_state),
    ("a_change_waits", changes::change_waits_for_commit_in_epoch_and_for_previous_change),
    ("an_unchosen_removal", state_loss::removed_member_is_queried_until_its_removal_is_chosen),
    ("a_loss", state_loss::promises_from_before_a_state_loss_do_not_count),
    ("a_loss_told", state_loss::state_loss_reported_by_a_third_node_voids_promises),
    ("a_loss_told_by_the_lost", state_loss::state_loss_reported_in_an_ignored_message_voids_promises),
    ("an_answer_before_a_loss", state_loss::responses_from_before_a_state_loss_do_not_count),
    ("a_repair_without_room", state_loss::log_recovery_inquires_again_after_a_full_disk),
    ("behind_a_gap", recovering::entries_after_gap_are_not_truncated_within_their_epoch),
    ("a_forgotten_part", state_loss::node_sends_no_page_of_a_lost_part),
    ("damage_is_no_blank", state_loss::corrupt_node_does_not_report_itself_empty),
    ("an_older_epoch", state_loss::an_epoch_older_than_the_entries_is_noticed_at_the_start),
    ("votes_again", recovering::recovering_node_votes_only_with_all_entries_its_peers_accepted),
    ("promised_again", recovering::recovering_node_inherits_highest_promised_epoch),
    ("a_late_promise", recovering::voting_promise_overrides_non_voting_one_in_any_order),
    ("a_later_snapshot", recovering::commit_index_in_promise_is_not_adopted),
    ("a_gap", recovering::gap_is_filled_only_by_entries_with_matching_hash),
    ("asked_again", changes::fetch_from_unknown_leader_is_retried_on_its_next_message),
    ("a_refused_transaction", txn::oversized_transactions_are_refused),
    ("events_of_a_transaction", txn::events_of_a_transaction_stay_together),
    ("a_late_history", history::late_history_refuses_earlier_revisions),
    ("a_deleted_key", history::snapshot_keeps_history_of_deleted_key),
    ("another_chain", log::accept_with_mismatched_hash_is_not_acknowledged),
    ("contacts", lifecycle::contacts_are_not_the_members),
    ("corrupt_entry", lifecycle::node_with_a_corrupt_entry_sends_no_log_state),
    ("wiped_first_member", lifecycle::a_wiped_first_member_listens_for_its_peers),
    ("rolled_back_alone", lifecycle::a_member_rolled_back_to_when_it_was_alone_does_not_lead),
    ("two_clusters", lifecycle::nodes_of_different_clusters_ignore_each_other),
    ("back_off", lifecycle::elections_back_off_until_responses_arrive_in_time),
    ("handoff", lifecycle::old_acceptors_retire_only_after_their_state_is_copied),
    // The slowest come last.
    ("shared_locks_and_queues", locks::shares::all_steps),
    ("forced_elections", elections::forced_elections_do_not_cascade),
];

/// A test with its name.
#[derive(Clone, Copy)]
enum Check {
    Script(&'static str, fn(&str) -> bool),
    Table(&'static str, fn()),
}

impl Check {
    fn scripts(names: &[&'static str], holds: fn(&str) -> bool) -> Vec<Self> {
        names.iter().map(|name| Self::Script(name, holds)).collect()
    }

    fn tables(tables: &[(&'static str, fn())]) -> Vec<Self> {
        tables.iter().map(|&(name, table)| Self::Table(name, table)).collect()
    }

    const fn name(self) -> &'static str {
        let (Self::Script(name, _) | Self::Table(name, _)) = self;
        name
    }

    fn fails(self, mutant: Option<Mutant>) -> bool {
        let check = || {
            match self {
                Self::Script(name, holds) => assert!(holds(name), "{name}"),
                Self::Table(_, table) => table(),
            }
            Ok(())
        };
        failure(mutant, check).is_some()
    }
}

/// The tests that may kill a mutant, those of its own protocol first.
fn checks(mutant: Mutant) -> Vec<Check> {
    let paxos = Check::scripts(scripts::NAMES, scripts::holds);
    let bully = Check::scripts(bully::NAMES, bully::holds);
    let weak = Check::scripts(weak::NAMES, weak::holds);
    let tables = Check::tables(TABLES);
    match mutant.finder() {
        Finder::Elections => [bully, tables].concat(),
        Finder::Weak => [weak, tables].concat(),
        _ if mutant.is_single_decree() => [paxos, tables].concat(),
        _ => [tables, paxos, weak, bully].concat(),
    }
}

/// Asserts that each mutant of these finders fails a check that passes without it, and prints their names.
fn assert_killed(finders: &[Finder], checks: fn(Mutant) -> Vec<Check>) {
    let controls = Mutex::new(BTreeSet::new());
    let killer = |mutant| {
        let check = checks(mutant).into_iter().find(|check| check.fails(Some(mutant)))?;
        if controls.lock().insert(check.name()) {
            assert!(!check.fails(None), "{} fails without a mutant", check.name());
        }
        Some(check.name())
    };
    let mutants = Mutant::ALL.par_iter().filter(|mutant| finders.contains(&mutant.finder()));
    let found: Vec<(Mutant, Option<&str>)> = mutants.map(|&mutant| (mutant, killer(mutant))).collect();
    let mut table = Table::new();
    table.load_style(presets::UTF8_BORDERS_ONLY).set_header(["the node …", "killed by"]);
    for (mutant, killer) in &found {
        table.add_row([mutant.what(), killer.unwrap_or("NOTHING")]);
    }
    // Not `println!`, whose output `cargo test` captures.
    writeln!(std::io::stdout().lock(), "\n{} mutants\n{table}", found.len()).unwrap();
    let survivors: Vec<_> = found.iter().filter(|(_, killer)| killer.is_none()).map(|(mutant, _)| mutant).collect();
    assert!(!found.is_empty() && survivors.is_empty(), "survivors: {survivors:?}");
}

#[test]
#[ignore = "slow"]
fn mutants_of_the_scripts_are_killed() {
    assert_killed(&[Finder::Scripts, Finder::Weak, Finder::Elections], checks);
}
