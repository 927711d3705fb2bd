//! The race cases: the delivery order of the messages, and its narration.

use synod_protocol::delivery::Kind::{Accept, Commit, Prepare};
use synod_protocol::types::{NodeId, Value};
use synod_protocol::values::shown;

use super::schedule::Schedule;
use super::{Acceptors, Case, Race, Rounds, are_down, list};
use crate::control::{Error, Nodes};

/// Plays a race until both proposers have responded. Returns the value that must have been chosen.
pub(super) fn play<'a>(
    race: &'a Race,
    acceptors: &Acceptors,
    run: &mut Schedule<'_, impl Nodes>,
) -> Result<&'a Value, Error> {
    if !acceptors.down.is_empty() {
        let (down, majority, all) = (are_down(&acceptors.down), acceptors.majority(), acceptors.all.len());
        let so = if needs_all(acceptors) { ", so a proposer needs every node that is up" } else { "" };
        run.narrate(format!("{down}: messages sent there are lost. A majority is still {majority} of {all}{so}."));
    }
    let ([p1, _], [v1, v2]) = (race.proposers, &race.values);
    run.propose(p1, v1)?;
    let first = run.deliver(p1, Prepare, &acceptors.all)?;
    let nodes = if acceptors.down.is_empty() { "all nodes" } else { "all nodes that are up" };
    run.narrate(format!("{p1} proposes '{}', and {nodes} promise its ballot {first}.", shown(v1)));
    match race.case {
        Case::Single => single(race, acceptors, run).map(|()| v1),
        Case::AWins => a_wins(race, acceptors, run).map(|()| v1),
        Case::BWins => b_wins(race, acceptors, run).map(|()| v1),
        Case::BBWins => bb_wins(race, acceptors, run).map(|()| v2),
        Case::Livelock(rounds) => livelock(race, rounds, acceptors, run),
    }
}

/// One proposer, without contention.
fn single(race: &Race, acceptors: &Acceptors, run: &mut Schedule<'_, impl Nodes>) -> Result<(), Error> {
    let first = run.deliver(race.proposers[0], Accept, &acceptors.all)?;
    run.narrate(format!("They accept '{}', so it is chosen in {first}.", shown(&race.values[0])));
    Ok(())
}

/// *Previous value already chosen.* The second proposer finds the first value at a majority, and adopts it.
fn a_wins(race: &Race, acceptors: &Acceptors, run: &mut Schedule<'_, impl Nodes>) -> Result<(), Error> {
    let ([p1, p2], [v1, v2], all) = (race.proposers, race.values.each_ref().map(shown), &acceptors.all);
    single(race, acceptors, run)?;
    // The second proposer must discover the value through phase 1, not through a Commit.
    run.deliver(p1, Commit, &without(all, &[p2]))?;
    run.propose(p2, &race.values[1])?;
    run.narrate(format!("{p2} has accepted '{v1}' too, but has not learned that it is chosen. It proposes '{v2}'."));
    let second = run.deliver(p2, Prepare, all)?;
    run.deliver(p2, Accept, all)?;
    run.narrate(format!(
        "The promises for {second} report '{v1}', as those of any majority would: {p2} must adopt it."
    ));
    run.deliver(p2, Commit, all).map(drop)
}

/// *Previous value not chosen, but the new proposer sees it.* Only the intersection of the two majorities accepts the
/// first value before the second proposer's Prepare.
fn b_wins(race: &Race, acceptors: &Acceptors, run: &mut Schedule<'_, impl Nodes>) -> Result<(), Error> {
    let ([p1, p2], [v1, v2], all) = (race.proposers, race.values.each_ref().map(shown), &acceptors.all);
    // The first majority is a prefix of this list, and the second one a suffix.
    let row = [vec![p1], without(&acceptors.up, &[p1, p2]), vec![p2]].concat();
    let majority = acceptors.majority();
    let (only_first, shared) = row[..majority].split_at(row.len() - majority);
    // If both majorities consist of the same nodes, not all of them may accept yet, or the first value would already be
    // chosen.
    let early = if needs_all(acceptors) { &row[majority - 2..majority - 1] } else { shared };
    let first = run.deliver(p1, Accept, early)?;
    run.narrate(format!("Its Accept reaches only {}. That is not a majority, so '{v1}' is not chosen.", list(early)));

    let asked = without(all, only_first);
    run.propose(p2, &race.values[1])?;
    let second = run.deliver(p2, Prepare, &asked)?;
    let promised = list(&without(&acceptors.up, only_first));
    run.narrate(format!("{p2} proposes '{v2}'. Its ballot {second} is promised by {promised}."));
    run.deliver(p2, Accept, &asked)?;
    run.narrate(format!(
        "{p2} receives '{v1}' from {}, adopts it, gets it chosen in {second}, and responds first.",
        list(early)
    ));
    run.deliver(p2, Commit, &without(&asked, &[p1]))?;

    if needs_all(acceptors) {
        run.narrate(format!(
            "With all nodes up, {first} would still find a majority. Here every node has promised {second}."
        ));
        run.deliver_too_late(p1, &without(all, early))?;
        return retry(p1, [&first, &second], &v1, acceptors, run);
    }
    run.deliver(p1, Accept, only_first)?;
    let late = match &only_first[1..] {
        [] => "its own acceptor".to_owned(),
        others => format!("its own acceptor and {}", list(others)),
    };
    run.narrate(format!(
        "The Accept of {p1} reaches {late} before Prepare({second}) does: '{v1}' is chosen in {first} too."
    ));
    run.deliver(p1, Commit, all).map(drop)
}

/// *Previous value not chosen, and the new proposer does not see it.* Only the acceptors outside the second proposer's
/// majority accept the first value.
fn bb_wins(race: &Race, acceptors: &Acceptors, run: &mut Schedule<'_, impl Nodes>) -> Result<(), Error> {
    let ([p1, p2], [v1, v2]) = (race.proposers, race.values.each_ref().map(shown));
    let mut minority = [vec![p1], without(&acceptors.up, &[p1, p2])].concat();
    minority.truncate(acceptors.up.len() - acceptors.majority());
    minority.sort_unstable();
    run.deliver(p1, Accept, &minority)?;
    run.narrate(if minority.is_empty() {
        format!("With all nodes up, a minority would accept '{v1}'. Here {p2} would see that, so every Accept is late.")
    } else {
        format!("Its Accept reaches only {}. That is not a majority, so '{v1}' is not chosen.", list(&minority))
    });

    let asked = without(&acceptors.all, &minority);
    run.propose(p2, &race.values[1])?;
    let second = run.deliver(p2, Prepare, &asked)?;
    let promised = list(&without(&acceptors.up, &minority));
    run.narrate(format!("{p2} proposes '{v2}'. Its ballot {second} is promised by {promised}."));
    run.deliver(p2, Accept, &asked)?;
    run.narrate(format!("No promise reports a value, so {p2} keeps '{v2}', and gets it chosen in {second}."));
    run.deliver(p2, Commit, &without(&asked, &[p1]))?;
    let first = run.deliver_too_late(p1, &asked)?;
    retry(p1, [&first, &second], &v2, acceptors, run)
}

/// A rejected proposer finds the chosen value with its next ballot.
fn retry(
    proposer: NodeId,
    [refused, by]: [&str; 2],
    chosen: &str,
    acceptors: &Acceptors,
    run: &mut Schedule<'_, impl Nodes>,
) -> Result<(), Error> {
    run.narrate(format!("Accept({refused}) arrives late and is rejected: {by} was already promised."));
    let next = run.deliver(proposer, Prepare, &acceptors.all)?;
    run.deliver(proposer, Accept, &acceptors.all)?;
    run.narrate(format!("{proposer} retries with {next}, finds '{chosen}' in the promises, and adopts it."));
    run.deliver(proposer, Commit, &acceptors.all).map(drop)
}

/// Plays a livelock: each proposer's Prepare arrives before the other proposer's Accepts. The livelock ends when one
/// proposer is slow to retry.
fn livelock<'a>(
    race: &'a Race,
    rounds: Rounds,
    acceptors: &Acceptors,
    run: &mut Schedule<'_, impl Nodes>,
) -> Result<&'a Value, Error> {
    let ([mut behind, mut ahead], v2, all) = (race.proposers, &race.values[1], &acceptors.all);
    run.propose(ahead, v2)?;
    let mut highest = run.deliver(ahead, Prepare, all)?;
    run.narrate(format!(
        "Its Accepts are still in flight when {ahead} proposes '{}', and they promise {highest}.",
        shown(v2)
    ));
    for round in 1..u32::MAX {
        let refused = run.deliver_too_late(behind, all)?;
        let next = run.deliver(behind, Prepare, all)?;
        run.narrate(format!(
            "Round {round}: Accept({refused}) is rejected: {highest} was already promised. {behind} prepares {next}."
        ));
        (behind, ahead, highest) = (ahead, behind, next);
        let goes_on = match rounds {
            Rounds::Count(count) => round < count,
            Rounds::Forever => run.wants_another_round(),
        };
        if !goes_on {
            break;
        }
    }
    run.narrate(format!(
        "This ends only when one of them waits. Normally random backoff picks which; here it is {behind}."
    ));
    let chosen = &race.values[usize::from(ahead == race.proposers[1])];
    run.deliver(ahead, Accept, all)?;
    run.narrate(format!("{ahead} is not pre-empted this time: '{}' is chosen in {highest}.", shown(chosen)));
    run.deliver(ahead, Commit, all).map(|_| chosen)
}

/// Whether a majority needs every acceptor that is up.
const fn needs_all(acceptors: &Acceptors) -> bool {
    acceptors.up.len() == acceptors.majority()
}

fn without(nodes: &[NodeId], left_out: &[NodeId]) -> Vec<NodeId> {
    nodes.iter().copied().filter(|node| !left_out.contains(node)).collect()
}
