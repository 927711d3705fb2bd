//! The list of the model checks. Each panics if it fails.
//!
//! The checks need this crate's private state, and the stateright crate, which a plain `cargo test` does not build. As
//! unit tests they would force a second build of all this crate's tests. So the library exports them with the feature
//! `testing`, and the simulator's tests run them. If a check is missing from this list, the compiler reports it as dead
//! code.

macro_rules! models {
    ($($group:ident in $protocol:ident::$module:ident: $($check:ident)+;)+) => {
        $(#[allow(missing_docs, reason = "each check is documented where it is defined")]
        pub mod $group {
            $(pub fn $check() {
                crate::$protocol::$module::$check();
            })+
        })+

        /// Defines a slow test for each model check.
        #[macro_export]
        macro_rules! model_tests {
            () => {
                $(mod $group {
                    $(#[test]
                    #[ignore = "slow"]
                    fn $check() {
                        synod_protocol::testing::models::$group::$check();
                    })+
                })+
            };
        }
    };
}

models! {
    paxos in paxos::model:
        two_proposers_and_a_crash
        proposer_retries_after_a_timeout
        proposer_restarts_after_a_crash
        the_model_finds_mutants;
    fast_ballot in paxos::fast_model:
        two_proposers
        a_proposer_offers_again_after_a_crash
        the_model_finds_mutants;
    bully in bully::model:
        everybody_starts_at_once
        some_are_slow_at_the_start
        the_coordinator_is_suspected
        the_coordinator_dies
        the_coordinator_is_cut_off
        both_followers_see_the_coordinator_die
        the_model_finds_mutants;
    recovery in host::model:
        an_acceptor_loses_its_disk
        a_proposer_loses_its_disk
        a_copy_loses_its_disk
        a_writer_loses_its_disk
        the_model_finds_mutants;
}
