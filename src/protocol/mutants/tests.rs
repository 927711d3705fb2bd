//! Checks that the golden scripts and unit tests kill the mutants assigned to them. The simulator's tests kill the
//! others.

mod overlays;

use std::collections::BTreeSet;
use std::io::Write as _;

use comfy_table::{Table, presets};
use parking_lot::Mutex;
use rayon::prelude::*;

use super::{Finder, Mutant, failure};
use crate::bully::tests::{candidates, non_members, properties as elections, quiet, scripts as bully};
use crate::eventual::tests::{scripts as eventual, state_loss as board};
use crate::host::tests::{self as host, instances, issued, lifecycle, state_loss, wrong_directories};
use crate::log::tests as log;
use crate::log::tests::{changes, recovering, replicas, state_transfer};
use crate::paxos::tests::{acceptor, archive, catch_up, fast_ballot, fixed_quorum, learning, proposing, scripts};
use crate::service::kv::history::tests as history;
use crate::service::locks::tests as locks;
use crate::service::sessions::tests as sessions;
use crate::service::txn::tests as txn;
use crate::strong::calls::tests as calls;
use crate::strong::deadlines::tests as deadlines;
use crate::strong::disk_full::tests as disk_full;
use crate::strong::forwarded::tests as forwarded;
use crate::strong::leadership_transfer::tests as transfer;
use crate::strong::staleness::tests as staleness;
use crate::tpc::tests as tpc;

/// The unit tests, each with a label, that kill the mutants that no golden script covers.
const TABLES: &[(&str, fn())] = &[
    ("prepare_rules", acceptor::prepare_is_promised_unless_ballot_is_lower),
    ("accept_rules", acceptor::accept_succeeds_unless_ballot_is_lower),
    ("round_leap_limit", acceptor::ballot_far_above_the_promise_is_ignored),
    ("adopt_highest", proposing::proposer_adopts_highest_accepted_value_in_any_order),
    ("promise_majority", proposing::accept_is_sent_on_a_majority_of_promises),
    ("new_ballot_is_highest", proposing::new_ballot_exceeds_own_promise_and_all_rejections),
    ("acceptances_count_once", learning::acceptances_count_once_per_node_and_within_one_ballot),
    ("non_member_decisions", learning::learned_from_non_member_is_ignored),
    ("offer_rules", fast_ballot::an_acceptor_accepts_an_offer_only_in_a_new_instance),
    ("fast_quorum", fast_ballot::an_offer_needs_every_acceptor),
    ("late_vote", fast_ballot::a_vote_counts_only_for_its_own_offer),
    ("fast_acceptances", fast_ballot::learners_do_not_count_fast_acceptances),
    ("fast_ballot_per_view", fast_ballot::each_view_has_its_own_fast_ballot),
    ("offer_after_copy", fast_ballot::new_view_allows_offers_only_after_copying_instances),
    ("offer_after_wipe", fast_ballot::an_offer_ends_when_an_acceptor_loses_its_state),
    ("offer_after_rollback", fast_ballot::recovery_replaces_an_own_fast_acceptance),
    ("copied_offer", fast_ballot::only_acceptors_copy_a_fast_acceptance),
    ("copied_fixed_offer", fixed_quorum::only_the_fixed_quorum_copies_its_acceptances_of_the_current_view),
    ("outside_fixed_quorum", fixed_quorum::a_node_outside_the_quorum_accepts_only_offers_to_all_acceptors),
    ("raised_version", instances::the_first_decision_raises_the_version_and_starts_the_fixed_quorum),
    ("archived_acceptor", archive::an_archived_instance_responds_as_if_it_had_accepted_the_value),
    ("stale_cursor", catch_up::cursor_is_invalid_after_peer_renumbers_values),
    ("late_page", catch_up::page_for_earlier_incarnation_does_not_move_cursor),
    ("late_handoff_page", instances::response_from_before_a_crash_does_not_complete_a_handoff),
    ("recovered_archive", instances::a_wiped_node_votes_only_after_it_has_every_instance),
    ("copied_retirements", instances::a_handoff_copies_the_retired_prefixes),
    ("unlearned_read", crate::paxos::tests::reads::a_read_finds_a_chosen_value_that_no_running_node_has_learned),
    ("synced_archive", instances::a_handoff_syncs_the_copied_archive),
    ("other_generations", host::node_adopts_later_generation_and_drops_messages_of_earlier_ones),
    ("non_member_generation", host::generation_of_non_member_is_ignored_and_guest_needs_none),
    ("restarts", host::every_restart_advances_the_generation),
    ("production_generation", host::production_node_stays_in_its_generation),
    ("failed_candidate", candidates::a_candidate_that_never_wins_does_not_block_the_others),
    ("non_voter", candidates::node_is_eligible_only_if_its_durable_state_is_complete),
    ("unsaved_id", tpc::abort_on_a_full_disk_omits_the_transaction_id),
    ("board_recovery", board::recovery_lasts_until_the_advanced_clock_is_durable),
    ("board_sources", board::recovering_peers_are_no_sources),
    ("board_at_absent_peer", board::recovery_keeps_the_operations_that_only_an_absent_peer_has),
    ("lab_tokens", issued::a_lab_continues_counting_after_it_discards_all_state),
    ("unapplied_token", issued::a_lab_skips_a_token_that_only_a_stopped_leader_has_applied),
    ("forced_tokens", issued::a_forced_recovery_skips_the_numbers_of_lost_writes),
    ("old_copies", wrong_directories::old_copies_wait_for_a_slow_witness),
    ("copied_files", wrong_directories::a_copy_votes_only_after_every_member_has_accepted_it),
    ("repeated_boot_id", wrong_directories::an_old_copy_is_detected_although_it_repeats_the_boot_id_of_a_lost_start),
    ("restarted_copy", wrong_directories::a_copy_cannot_outrun_its_witness_by_restarting),
    ("damaged_copy", wrong_directories::the_loss_of_one_part_does_not_hide_a_rollback),
    ("unmounted_disks", host::init::members_whose_disks_are_not_mounted_wait),
    ("invitation", host::init::an_invitation_is_for_one_process_and_an_interrupted_request_can_be_repeated),
    ("outdated_offer", wrong_directories::the_offer_of_a_member_that_has_gone_silent_expires),
    ("wrong_directory_in_recovery", wrong_directories::a_recovering_peer_cannot_readmit),
    ("records_on_wrong_directory", wrong_directories::a_wiped_node_rejoins_after_it_has_met_a_wrong_start),
    ("log_adoption", log::the_log_of_the_highest_epoch_is_adopted),
    ("log_vote_count", log::votes_of_another_epoch_are_not_counted),
    ("log_reads", log::read_waits_for_confirmation_round_started_after_it),
    ("earlier_leader_call", calls::call_outcome_stays_unknown_if_an_earlier_leader_may_have_appended_it),
    ("deposed_leader", calls::deposed_leader_resubmits_only_calls_whose_entries_were_never_sent),
    ("run_order", calls::a_command_does_not_overtake_an_earlier_one_of_its_run),
    ("forwarded_twice", forwarded::forwarded_call_that_arrives_twice_is_appended_once),
    ("forwarded_late", forwarded::forwarded_call_is_dropped_after_a_later_call_of_its_run),
    ("foreign_snapshot", log::compaction_rejects_foreign_uncommitted_or_old_snapshot),
    ("new_leader_ttl", deadlines::new_leader_gives_every_session_its_full_ttl),
    ("session_end", sessions::session_end_removes_its_keys_and_locks_atomically),
    ("disk_full", disk_full::unsaved_and_unsent_entry_fails_as_definite),
    ("new_member_vote", non_members::new_member_counts_in_election_before_it_has_its_membership_entry),
    ("unknown_leader", non_members::member_follows_an_unknown_node_with_a_newer_log),
    ("removed_node", non_members::removed_node_with_a_stale_log_is_ignored),
    ("leader_removal", changes::leader_removing_itself_continues_without_its_own_vote),
    ("adopted_members", changes::promises_are_counted_by_the_members_of_the_log_that_is_adopted),
    ("members_in_promise", changes::promise_includes_uncommitted_membership),
    ("joint_commit", changes::commit_in_joint_configuration_needs_both_majorities),
    ("joint_election", changes::election_in_joint_configuration_needs_both_majorities),
    ("sole_remaining_member", changes::sole_remaining_member_leads_after_losing_commit_index),
    ("repair_and_elections", state_transfer::repair_continues_across_elections),
    ("repair_resumes", state_transfer::a_repair_resumes_with_the_next_source),
    ("joiner_catch_up", replicas::joining_node_catches_up_before_becoming_member),
    ("learner_quorum", replicas::learner_replicates_log_but_does_not_count_towards_quorum),
    ("successor_catch_up", replicas::leadership_is_transferred_once_successor_has_caught_up),
    ("repeated_transfers", transfer::consecutive_transfers_take_one_epoch_each_and_are_stable),
    ("slow_successor", transfer::successor_with_slow_disk_keeps_leadership),
    ("lead_sender", replicas::leadership_transfer_is_accepted_only_from_current_leader),
    ("stolen_lock", locks::stealing_a_lock_fences_the_former_holder),
    ("waiting_writer", locks::waiting_writer_blocks_later_readers),
    ("staleness_bound", staleness::staleness_counts_from_start_of_confirmed_read),
    ("source_state_loss", changes::fetch_is_cancelled_when_source_loses_state),
    ("change_preconditions", changes::membership_change_waits_for_first_commit_of_epoch_and_previous_change),
    ("unchosen_removal", state_loss::removed_member_is_queried_until_its_removal_is_chosen),
    ("promise_before_loss", state_loss::promises_from_before_a_state_loss_do_not_count),
    ("loss_via_third_node", state_loss::state_loss_reported_by_a_third_node_voids_promises),
    ("response_before_loss", state_loss::responses_from_before_a_state_loss_do_not_count),
    ("recovery_on_full_disk", state_loss::log_recovery_inquires_again_after_a_full_disk),
    ("entries_after_gap", recovering::entries_after_gap_are_not_truncated_within_their_epoch),
    ("lost_state_not_sent", state_loss::recovering_node_does_not_send_state_that_it_has_lost),
    ("corrupt_is_not_empty", state_loss::corrupt_node_does_not_report_itself_empty),
    ("stale_stored_epoch", state_loss::startup_detects_accepted_epoch_older_than_log_entries),
    ("readmitted_entries", recovering::recovering_node_votes_only_with_all_entries_its_peers_accepted),
    ("inherited_promise", recovering::recovering_node_inherits_highest_promised_epoch),
    ("late_voting_promise", recovering::voting_promise_overrides_non_voting_one_in_any_order),
    ("commit_index_in_promise", recovering::commit_index_in_promise_is_not_adopted),
    ("gap_hash", recovering::gap_is_filled_only_by_entries_with_matching_hash),
    ("fetch_retry", changes::fetch_from_unknown_leader_is_retried_on_its_next_message),
    ("oversized_transaction", txn::oversized_transactions_are_refused),
    ("transaction_events", txn::watch_returns_a_transactions_events_in_one_response),
    ("late_history", history::revisions_from_before_history_was_enabled_are_refused),
    ("deleted_key_history", history::snapshot_keeps_history_of_deleted_key),
    ("hash_mismatch", log::accept_with_mismatched_hash_is_not_acknowledged),
    ("contacts", lifecycle::recovery_counts_current_members_not_contacts),
    ("corrupt_entry", lifecycle::node_with_a_corrupt_entry_sends_no_log_state),
    ("wiped_first_member", lifecycle::wiped_first_member_waits_for_former_peers_before_bootstrap),
    ("rolled_back_alone", lifecycle::member_rolled_back_to_single_node_cluster_does_not_lead),
    ("two_clusters", lifecycle::nodes_of_different_clusters_ignore_each_other),
    ("back_off", lifecycle::elections_back_off_until_responses_arrive_in_time),
    ("handoff", lifecycle::old_acceptors_retire_only_after_their_state_is_copied),
    // The slowest come last.
    ("shared_locks_and_queues", locks::shares::all_steps),
    ("forced_elections", elections::forced_elections_do_not_cascade),
    ("quiet_cost", quiet::each_follower_costs_22_exchanges_a_second),
    ("quiet_cut", quiet::any_one_way_cut_is_found_and_no_node_loses_the_coordinator),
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
    let eventual = Check::scripts(eventual::NAMES, eventual::holds);
    let tables = Check::tables(TABLES);
    match mutant.finder() {
        Finder::Elections => [bully, tables].concat(),
        Finder::Weak => [eventual, tables].concat(),
        _ if mutant.is_single_decree() => [paxos, tables].concat(),
        _ => [tables, paxos, eventual, bully].concat(),
    }
}

/// Asserts that each mutant assigned to `finders` fails some test that passes without it, and prints which test.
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
fn scripts_and_unit_tests_kill_their_mutants() {
    assert_killed(&[Finder::Scripts, Finder::Weak, Finder::Elections], checks);
}
