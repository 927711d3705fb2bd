//! Explains one Paxos instance: each ballot, the reason for its value, the choosing majority, and alternative outcomes.

use super::counterfactual::{self, Branch};
use super::story::{Ballot, Reason, Story, group_nodes, shown};
use super::{list, plural, quoted};
use crate::names::{Names, is_client};

/// With more ballots than this, only the first two, the last two and those that chose a value are explained.
const MAX_BALLOTS: usize = 6;

/// The explanation as paragraphs.
#[must_use]
pub(crate) fn tell(story: &Story) -> Vec<String> {
    let count = story.ballots.len();
    let decisive = [story.chosen.as_ref().map(|chosen| chosen.ballot), story.conflict().map(|ballot| ballot.number)];
    let (mut parts, mut skipped) = (Vec::new(), 0);
    for (at, ballot) in story.ballots.iter().enumerate() {
        if count > MAX_BALLOTS && (2..count - 2).contains(&at) && !decisive.contains(&Some(ballot.number)) {
            skipped += 1;
            continue;
        }
        if skipped > 0 {
            let more = plural(std::mem::take(&mut skipped), "more ballot follows", "more ballots follow");
            parts.push(format!("{more}; 'explain ballots' lists them all."));
        }
        parts.push(tell_ballot(story, ballot));
    }
    parts.push(describe_outcome(story));
    parts.extend(otherwise(story));
    if story.is_mixed {
        parts.push(
            "The nodes were restarted one at a time, so votes from before and after the restart may be mixed here."
                .to_owned(),
        );
    }
    if !story.damaged.is_empty() {
        parts.push(format!(
            "{} had corrupt persistent state in this run, and may have lost votes.",
            list(&story.damaged)
        ));
    }
    parts
}

/// Explains one ballot.
#[must_use]
pub(crate) fn tell_ballot(story: &Story, ballot: &Ballot) -> String {
    let (number, proposer) = (shown(ballot.number), story.lane_of(ballot));
    let wish =
        ballot.wish.as_ref().map(|wish| format!(" for a client that proposed {}", quoted(wish))).unwrap_or_default();
    let mut parts = vec![format!("Ballot {number}: {} started it{wish}.", list(&[proposer]))];
    if ballot.is_recorded() {
        let promisers = list(&ballot.promisers());
        parts.push(match ballot.promises.len() >= story.majority() {
            true => format!("It received promises from {promisers}: a majority."),
            false if story.has_gap => format!("The record has promises from {promisers}."),
            false => format!("It received promises from {promisers}: no majority."),
        });
        parts.push(if ballot.value.is_some() {
            describe_value(story, ballot, &Names::default())
        } else if story.has_gap {
            "The record has no Accept.".to_owned()
        } else if let unreached @ [_, ..] = &story.unreached(ballot)[..] {
            format!("Lost messages cut it off from {}. It sent no Accept.", list(unreached))
        } else {
            "It sent no Accept.".to_owned()
        });
    } else {
        parts = vec![format!("Ballot {number}: its start is not recorded, and votes may also be missing.")];
    }
    parts.extend(ballot.value.as_ref().map(|value| describe_acceptances(story, ballot, value)));
    if !ballot.interrupted.is_empty() {
        parts.push(format!("{} crashed while writing the acceptance, which may be lost.", list(&ballot.interrupted)));
    }
    if ballot.accepted.len() < story.majority() {
        for (promised, nodes) in group_nodes(ballot.refused.iter().map(|(&node, &promised)| (promised, node))) {
            let whose = if promised.1 == proposer && !is_client(proposer) {
                format!(", a later ballot of {proposer} itself")
            } else {
                String::new()
            };
            parts.push(format!("{} rejected it, having promised {}{whose}.", list(&nodes), shown(promised)));
        }
    }
    parts.join(" ")
}

/// What the promises of a ballot reported: `8003 had accepted 'red' in 1.8000.`
pub(crate) fn describe_reports(ballot: &Ballot, names: &Names) -> Vec<String> {
    let reports = ballot.reports().into_iter().map(|((number, value), nodes)| {
        format!("{} had accepted {} in {}.", names.list(&nodes), quoted(value), names.ballot(*number))
    });
    reports.collect()
}

/// Explains what the promises contained, and which value the proposer therefore had to take.
pub(crate) fn describe_value(story: &Story, ballot: &Ballot, names: &Names) -> String {
    let (proposer, value) = (names.node(story.lane_of(ballot)), quoted(ballot.value.as_deref().unwrap_or_default()));
    let mut parts = describe_reports(ballot, names);
    parts.push(match story.reason(ballot) {
        Reason::Free => format!("No promise reported an accepted value, so {proposer} was free to propose {value}."),
        Reason::Adopted(number) => {
            let highest = if parts.len() > 1 {
                format!(" (from the highest ballot, {})", names.ballot(number))
            } else {
                String::new()
            };
            let wish = ballot.wish.as_ref().filter(|_| ballot.wish != ballot.value);
            let instead = wish.map(|wish| format!(" instead of {}", quoted(wish))).unwrap_or_default();
            format!("A reported value may already be chosen, so {proposer} had to adopt {value}{highest}{instead}.")
        }
        Reason::Unexplained if ballot.is_complete && !story.is_mixed && !story.has_gap && story.damaged.is_empty() => {
            format!("{proposer} proposed {value}, which the recorded promises do not justify.")
        }
        Reason::Unexplained => format!("{proposer} proposed {value}."),
    });
    parts.join(" ")
}

fn describe_acceptances(story: &Story, ballot: &Ballot, value: &str) -> String {
    let (count, all) = (ballot.accepted.len(), story.nodes.len());
    let accepted = format!("{} accepted {}", list(&ballot.accepted), quoted(value));
    match &story.chosen {
        Some(chosen) if chosen.ballot == ballot.number => {
            let (first, late) = ballot.accepted.split_at(chosen.by.len());
            let late = if late.is_empty() { String::new() } else { format!(" Then {} accepted it too.", list(late)) };
            let (nodes, value, count) = (list(first), quoted(value), first.len());
            format!("{nodes} accepted {value}: {count} of {all} are a majority, and it is chosen.{late}")
        }
        // Ballots are explained in start order, so the ballot that chose the value may not have been explained yet.
        Some(chosen) if count >= story.majority() && chosen.ballot > ballot.number => {
            let is_early = |&node: &u32| {
                let mut states = story.states(node).iter().take_while(|(at, _)| *at < chosen.at);
                states.any(|(_, state)| state.accepted.as_ref().is_some_and(|(number, _)| *number == ballot.number))
            };
            let (early, late): (Vec<u32>, Vec<u32>) = ballot.accepted.iter().copied().partition(is_early);
            let was_bound = |&node: &u32| {
                let states = story.states(node).iter().map(|(_, state)| state);
                let mut before = states
                    .take_while(|state| state.accepted.as_ref().is_none_or(|(number, _)| *number != ballot.number));
                before.any(|state| state.promised > Some(ballot.number))
            };
            let is_allowed = chosen.value == value && !late.iter().any(was_bound);
            let why = if is_allowed {
                ", having not yet promised a higher ballot: a second majority for the same value"
            } else {
                ""
            };
            format!(
                "At first {} accepted {}: no majority. Then ballot {} overtook this one, and only afterwards {} also \
                 accepted{why}.",
                list(&early),
                quoted(value),
                shown(chosen.ballot),
                list(&late)
            )
        }
        Some(chosen) if count >= story.majority() && chosen.value == value => {
            let place = if story.has_gap { "of ballot" } else { "chosen in" };
            format!("{accepted}: this majority confirms the value {place} {}.", shown(chosen.ballot))
        }
        _ if count >= story.majority() => format!("{accepted}: a majority."),
        _ if story.has_gap => {
            format!("The record has acceptances of {} from {}.", quoted(value), list(&ballot.accepted))
        }
        _ if count == 0 => format!("No node accepted {}.", quoted(value)),
        _ => format!("Only {accepted}: no majority."),
    }
}

fn describe_outcome(story: &Story) -> String {
    let Some(chosen) = &story.chosen else {
        let learned = group_nodes(story.knows.iter().filter_map(|&node| Some((story.acceptor(node).decided?, node))));
        let learned = learned.iter().map(|(value, nodes)| format!(" Yet {} learned {}.", list(nodes), quoted(value)));
        return "The trace shows no ballot accepted by a majority.".to_owned() + &learned.collect::<String>();
    };
    let (value, number) = (quoted(&chosen.value), shown(chosen.ballot));
    if let Some(other) = story.conflict() {
        let second = quoted(other.value.as_deref().unwrap_or_default());
        return format!(
            "Two values are chosen, which violates safety: {value} in {number}, and {second} in {}.",
            shown(other.number)
        );
    }
    let when = match list(&chosen.by) {
        nodes if story.has_gap => format!("at the latest when {nodes} had accepted it in {number}"),
        nodes => format!("in {number} as soon as {nodes} had accepted it"),
    };
    let mut text = format!(
        "So {value} is the value of {}, chosen {when}. No later ballot can change it, because every majority intersects \
         that one.",
        quoted(&story.instance)
    );
    if !story.overruled.is_empty() {
        text.push_str(&format!(
            " {} returned {value} to a client that had proposed another value.",
            list(&story.overruled)
        ));
    }
    text
}

/// Describes how another client's value could have been chosen; `None` unless a simulation confirms it.
#[must_use]
pub fn otherwise(story: &Story) -> Option<String> {
    let found = counterfactual::find(story).filter(|_| !story.has_gap)?;
    let (wish, nodes, proposer) = (quoted(&found.value), list(&found.majority), found.proposer);
    let unreached = story.ballots.iter().filter(|it| it.proposer() == proposer).flat_map(|it| story.unreached(it));
    let needed = Vec::from_iter(found.majority.iter().copied().filter(|node| unreached.clone().any(|it| it == *node)));
    let but = match needed[..] {
        [] => String::new(),
        _ => format!(" But {proposer} was cut off from {}: their messages were lost.", list(&needed)),
    };
    let way = match found.branch {
        Branch::Begin(number) => format!(
            "When {0} started, {nodes} had accepted nothing. Suppose that they had promised and accepted {0} before \
             receiving any other message.",
            shown(number)
        ),
        Branch::Before(node, number) => format!(
            "{nodes} had accepted nothing until {node} accepted {}. Suppose that {proposer} had started its ballot \
             before that, and that those nodes had promised and accepted it before receiving any other message.",
            shown(number)
        ),
    };
    Some(format!("Could {wish} have been chosen? {way} A simulation of that order chooses {wish}.{but}"))
}
