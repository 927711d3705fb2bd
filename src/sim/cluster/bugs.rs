//! Bugs that Synod has had, restored as mutants. They measure the simulator: random seeds should find each one.

use std::io;
use std::ops::Range;

use synod_protocol::mutants::{self, Mutant};

use super::campaign::Campaign;
use super::{Case, Options, Report, Violation};

/// The known bugs.
pub const KNOWN: &[Mutant] = &[
    // Expiry, request IDs, watches and limits.
    Mutant::OldEpochTimeKept,
    Mutant::TimeByTicks,
    Mutant::LeaderlessTimeLost,
    Mutant::IdleTimeLost,
    Mutant::RenewalNotLogged,
    Mutant::EvictedRequestAppliedAgain,
    Mutant::OutcomeDeniesEarlier,
    Mutant::RestoreReusesNumbers,
    Mutant::QuietWatchFallsBehind,
    Mutant::HistoryNotStarted,
    Mutant::HistoryUndercounted,
    Mutant::OptionsUnlimited,
    Mutant::MulticallUnbounded,
    Mutant::NoDepthHeadroom,
    Mutant::CursorOutsidePrefix,
    Mutant::LockRecordEvicted,
    // Bootstrap, membership and timing.
    Mutant::ContactsAreMembers,
    Mutant::AnswersDespiteGaps,
    Mutant::BootstrapsUnasked,
    Mutant::EpochCancelsTransfer,
    Mutant::RepairAsksOneSource,
    Mutant::LatencyIgnored,
    Mutant::SoleMemberLeadsAtOnce,
    Mutant::VoteByPosition,
    Mutant::ChangeNotRepeated,
    Mutant::AcceptorsStay,
    Mutant::ReadyWithLogAlone,
    Mutant::JoinsWithLogAlone,
    Mutant::RefusalUnconfirmed,
    Mutant::RowLostWhole,
    Mutant::AnyCallerIsMember,
    // Elections and recovery.
    Mutant::TransferTimesOut,
    Mutant::UnreachableLeaderStays,
    Mutant::UnreachablePeerUnanswered,
    Mutant::ReadyWithoutBoard,
    Mutant::KeysNotCopied,
    Mutant::LatePromiseReplacesVote,
    Mutant::CommitsAsPromisesTell,
    Mutant::EarlierAnswersCount,
    Mutant::LossSavedAtOnce,
    Mutant::RecoversFromOldCopy,
    Mutant::TimerOutvotesWitness,
    Mutant::CopyTrusted,
    Mutant::GapEndsOwnEpoch,
    Mutant::FullDiskEndsRepair,
    Mutant::EarlierEntryTakenBack,
    Mutant::GapAtEveryWrite,
    // Paxos instances.
    Mutant::RetiredNameReused,
];

/// Runs a case with a bug. A violation in the report is due to that bug.
///
/// # Errors
/// As for [`super::run`], or the case also violates an invariant without the bug.
pub fn run(bug: Mutant, case: &Case) -> io::Result<Report> {
    mutants::quiet();
    let report = mutants::with(Some(bug), || super::run(case, &Options::default()))?;
    if report.violation.is_some()
        && let Some(Violation { rule, what }) = super::run(case, &Options::default())?.violation
    {
        return Err(io::Error::other(format!("--full {case} fails without any mutant: {rule}. {what}")));
    }
    Ok(report)
}

/// Runs a campaign with a bug, in this thread, until a run shows it or `goes_on` returns `false`.
///
/// # Errors
/// As for [`run`].
pub fn search(bug: Mutant, seeds: Range<u64>, goes_on: impl Fn() -> bool) -> io::Result<Option<(Case, Violation)>> {
    let mut campaign = Campaign::new(seeds);
    while let Some(round) = campaign.next_round().filter(|_| goes_on()) {
        for case in round.into_iter().take_while(|_| goes_on()) {
            match run(bug, &case)? {
                Report { violation: Some(violation), .. } => return Ok(Some((case, violation))),
                report => campaign.record(&report),
            }
        }
    }
    Ok(None)
}
