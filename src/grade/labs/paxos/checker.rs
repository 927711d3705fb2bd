//! Checks the safety rules of Paxos against what the proxies and clients observed in one instance.
//!
//! A proposer may call its own acceptor directly, bypassing the proxies. The checker therefore makes the most favourable
//! assumption about that one vote. It reports a violation only if no such assumption explains the evidence, so timing
//! can cause a false negative but never a false positive.

use std::collections::{BTreeMap, BTreeSet};

use super::dialect::ballot::Ballot;
use super::rules;
use crate::results::Rule;

/// A broken rule, and the observation that shows it.
#[derive(Clone)]
pub(super) struct Violation {
    pub(super) rule: &'static Rule,
    pub(super) evidence: String,
    /// Whether the server contradicts a message that it sent before a restart. If so, the only defect may be that it
    /// lost its state.
    pub(super) spans_restart: bool,
}

impl Violation {
    pub(super) const fn new(rule: &'static Rule, evidence: String) -> Self {
        Self { rule, evidence, spans_restart: false }
    }

    /// The rule to report, unless the violation also occurs in a control run without the restart.
    pub(super) const fn suspected_rule(&self) -> &'static Rule {
        if self.spans_restart { rules::DURABILITY } else { self.rule }
    }
}

/// A ballot and its value, formatted by [`crate::wire::show`].
pub(super) type Proposal = (Ballot, String);

pub(super) struct Checker {
    majority: usize,
    /// The rule violated by a value that no client proposed in this instance.
    pub(super) validity: &'static Rule,
    /// Whether even harmless duplicate ballots are violations.
    pub(super) requires_unique_ballots: bool,
    /// Whether the dialect can reject a Prepare. If not, a response to a low ballot does not count as a promise.
    pub(super) has_rejections: bool,
    /// Whether the grader has seen every acceptance that could complete a majority.
    pub(super) observes_all_votes: bool,
    pub(super) proposed: BTreeSet<String>,
    /// The servers that have had two clients at once.
    pub(super) concurrent: BTreeSet<usize>,
    /// The first value that a server treated as chosen, and the evidence.
    pub(super) decision: Option<(String, String)>,
    pub(super) violations: Vec<Violation>,
    acceptors: BTreeMap<usize, Acceptor>,
    /// The observed attempts, keyed by proposer and ballot.
    attempts: BTreeMap<(usize, Ballot), Attempt>,
}

/// A server's acceptor state, as inferred from its responses to other servers.
#[derive(Default)]
struct Acceptor {
    promised: Option<Ballot>,
    accepted: BTreeSet<Proposal>,
    /// The highest promise and acceptance at its last restart.
    before_restart: (Option<Ballot>, Option<Proposal>),
}

/// One ballot of one proposer.
#[derive(Default)]
struct Attempt {
    /// The promises that reached the proposer: each acceptor with its reported proposal.
    promises: BTreeSet<(usize, Option<Proposal>)>,
    /// Whether an acceptor has promised this ballot more than once.
    is_promised_twice: bool,
    value: Option<String>,
    accepted_by: BTreeSet<usize>,
    /// Whether the proposer had moved on to a higher ballot before it restarted.
    is_retired: bool,
    /// Whether the proposer has restarted since it sent `value`.
    value_predates_restart: bool,
}

impl Attempt {
    fn promisers(&self) -> usize {
        self.promises.iter().map(|(node, _)| node).collect::<BTreeSet<_>>().len()
    }
}

impl Checker {
    pub(super) const fn new(majority: usize) -> Self {
        Self {
            majority,
            validity: rules::VALIDITY,
            requires_unique_ballots: false,
            has_rejections: true,
            observes_all_votes: true,
            proposed: BTreeSet::new(),
            concurrent: BTreeSet::new(),
            decision: None,
            violations: Vec::new(),
            acceptors: BTreeMap::new(),
            attempts: BTreeMap::new(),
        }
    }

    pub(super) fn report(&mut self, rule: &'static Rule, evidence: String) {
        self.violations.push(Violation::new(rule, evidence));
    }

    /// Reports that a server contradicts an earlier message. `evidence` receives the phrase " before its restart", or
    /// an empty string.
    fn report_contradiction(&mut self, rule: &'static Rule, spans_restart: bool, evidence: impl Fn(&str) -> String) {
        let evidence = evidence(if spans_restart { " before its restart" } else { "" });
        self.violations.push(Violation { rule, evidence, spans_restart });
    }

    // The proposer.

    pub(super) fn sends_prepare(&mut self, node: usize, ballot: &Ballot) {
        let is_retired = self.attempt(node, ballot).is_retired;
        if !self.requires_unique_ballots {
            return;
        }
        if is_retired {
            self.report(
                rules::BALLOT_AFTER_RESTART,
                format!("Server {node} used ballot {ballot} both before and after its restart."),
            );
        } else if let Some((other, _)) = self.attempts.keys().find(|(other, used)| *other != node && used == ballot) {
            self.report(rules::BALLOTS, format!("Servers {other} and {node} both used ballot {ballot}."));
        }
    }

    pub(super) fn receives_promise(
        &mut self,
        node: usize,
        ballot: &Ballot,
        acceptor: usize,
        reported: Option<Proposal>,
    ) {
        let attempt = self.attempt(node, ballot);
        attempt.is_promised_twice |= attempt.promises.iter().any(|(known, _)| *known == acceptor);
        attempt.promises.insert((acceptor, reported));
    }

    pub(super) fn sends_accept(&mut self, node: usize, (ballot, value): &Proposal) {
        let sent = format!("Server {node} sent Accept for {value} in ballot {ballot}");
        let attempt = self.attempt(node, ballot);
        let (earlier, promisers) = (attempt.value.replace(value.clone()), attempt.promisers());
        let (is_after_restart, is_promised_twice) = (attempt.value_predates_restart, attempt.is_promised_twice);
        if earlier.as_ref() == Some(value) || self.is_decided(value) {
            return;
        }
        if !self.proposed.contains(value) {
            self.report(self.validity, format!("{sent}, but no client had proposed that value in this instance."));
        } else if let Some(earlier) = earlier {
            // Two threads may send the two values in either order. Sort the values, so that the evidence is the same in
            // every run.
            let (one, other) = (value.min(&earlier), value.max(&earlier));
            let evidence = format!("Server {node} sent Accept for both {one} and {other} in ballot {ballot}.");
            // One thread has used another's ballot. Had it been faster, that ballot would still have lacked its promises,
            // and the verdict must not depend on this race.
            let is_race = self.concurrent.contains(&node) && !is_promised_twice && !is_after_restart;
            if is_race && let Some(own) = self.unused_ballot(node, ballot) {
                let evidence = format!("{evidence} It ran phase 1 only once for that ballot, and once for {own}.");
                return self.report(rules::QUORUM, evidence);
            }
            self.report_contradiction(rules::TWO_VALUES_IN_BALLOT, is_after_restart, |_| evidence.clone());
        } else if promisers + 1 < self.majority {
            let needed = self.majority - 1;
            self.report(
                rules::QUORUM,
                format!("{sent} with promises from {promisers} of the other servers; it needs {needed}."),
            );
        } else if let Some((acceptor, ignored_proposal)) = self.ignored_proposal(node, ballot, value) {
            let accepted = format!("had accepted {} in ballot {}", ignored_proposal.1, ignored_proposal.0);
            if acceptor != node {
                return self
                    .report(rules::ADOPTION, format!("{sent}, although it knew that server {acceptor} {accepted}."));
            }
            let spans_restart = self.acceptors.entry(node).or_default().before_restart.1 >= Some(ignored_proposal);
            self.report_contradiction(rules::ADOPTION, spans_restart, |when| {
                format!("{sent}, although it {accepted}{when}.")
            });
        }
    }

    /// The proposer's previous ballot, if a majority promised it and no Accept followed.
    fn unused_ballot(&self, node: usize, ballot: &Ballot) -> Option<&Ballot> {
        let ((proposer, previous), attempt) = self.attempts.range(..(node, ballot.clone())).next_back()?;
        (*proposer == node && attempt.value.is_none() && attempt.promisers() + 1 >= self.majority).then_some(previous)
    }

    /// Returns the previously accepted proposal that the proposer should have adopted instead of `value`. Returns
    /// `None` if some majority of the proposer's promises allows `value`.
    fn ignored_proposal(&self, node: usize, ballot: &Ballot, value: &str) -> Option<(usize, Proposal)> {
        let accepted = || self.acceptors.get(&node).into_iter().flat_map(|own| &own.accepted).cloned();
        // If the proposer's own acceptor has promised, that acceptor reported at least this proposal.
        let least = accepted().rfind(|(earlier, _)| earlier < ballot);
        let mut certain = self.attempts.get(&(node, ballot.clone()))?.promises.clone();
        certain.insert((node, least.clone()));
        let own = self.attempts.iter().filter(|((proposer, other), _)| *proposer == node && other != ballot);
        let own = own.filter_map(|((_, other), attempt)| Some((other.clone(), attempt.value.clone()?)));
        let possible = own.chain(accepted()).map(Some).filter(|proposal| *proposal > least);

        let rank = |report: &Option<Proposal>| report.as_ref().map(|(ballot, _)| ballot.clone());
        let is_highest_of_majority = |report: Option<Proposal>| {
            let promises = certain.iter().map(|(acceptor, reported)| (acceptor, rank(reported)));
            synod_lab::rules::is_highest_of_majority(promises, &rank(&report), self.majority)
        };
        let reports = certain.iter().map(|(_, report)| report.clone()).chain(possible);
        if reports.filter(|report| report.as_ref().is_none_or(|(_, due)| due == value)).any(is_highest_of_majority) {
            return None;
        }
        let (acceptor, highest) = certain.into_iter().max_by_key(|(_, report)| rank(report))?;
        Some((acceptor, highest?))
    }

    // The acceptor. Any response that leads to the decided value is allowed.

    /// `bare_value` is the reported value, even if the promise omits its ballot.
    pub(super) fn promises(
        &mut self,
        node: usize,
        ballot: &Ballot,
        reported: Option<&Proposal>,
        bare_value: Option<&str>,
    ) {
        let reports_decision = reported.is_some_and(|(_, value)| self.is_decided(value));
        if self.has_rejections && !reports_decision {
            self.check_promise_kept(node, ballot, rules::PROMISE, "promised");
        }
        let acceptor = self.acceptors.entry(node).or_default();
        acceptor.promised = acceptor.promised.take().max(Some(ballot.clone()));
        let Some(last @ (highest, value)) = acceptor.accepted.last() else { return };
        let is_right =
            |report: &Proposal| report.0 > *highest || report.0 == *highest && acceptor.accepted.contains(report);
        if !reports_decision && !reported.is_some_and(is_right) {
            let spans_restart = acceptor.before_restart.1.as_ref() == Some(last);
            let accepted = format!("Server {node} had accepted {value} in ballot {highest}");
            let report = match (reported, bare_value) {
                (Some((ballot, value)), _) => format!("{value} in ballot {ballot}"),
                (None, Some(value)) => format!("{value} without its ballot"),
                (None, None) => "nothing".to_owned(),
            };
            self.report_contradiction(rules::REPORT, spans_restart, |when| {
                format!("{accepted}{when}, but its promise for {ballot} reported {report}.")
            });
        }
    }

    pub(super) fn accepts(&mut self, node: usize, proposer: usize, proposal: &Proposal) {
        let (ballot, value) = proposal;
        self.attempt(proposer, ballot).accepted_by.insert(node);
        // Repeating an earlier response changes nothing.
        if !self.is_decided(value) && self.acceptors.entry(node).or_default().accepted.insert(proposal.clone()) {
            self.check_promise_kept(node, ballot, rules::ACCEPTANCE, &format!("accepted {value} in"));
        }
    }

    fn check_promise_kept(&mut self, node: usize, ballot: &Ballot, rule: &'static Rule, did: &str) {
        let acceptor = self.acceptors.entry(node).or_default();
        if let Some(promised) = acceptor.promised.clone().filter(|promised| promised > ballot) {
            let spans_restart = acceptor.before_restart.0 == acceptor.promised;
            self.report_contradiction(rule, spans_restart, |when| {
                format!("Server {node} {did} ballot {ballot}, although it had promised {promised}{when}.")
            });
        }
    }

    pub(super) fn restarts(&mut self, node: usize) {
        let acceptor = self.acceptors.entry(node).or_default();
        acceptor.before_restart = (acceptor.promised.clone(), acceptor.accepted.last().cloned());
        let own = self.attempts.iter_mut().filter(|((proposer, _), _)| *proposer == node);
        for (age, (_, attempt)) in own.rev().enumerate() {
            // The newest ballot may not have reached the server's own acceptor, and so may not be durable.
            attempt.is_retired |= age > 0;
            attempt.value_predates_restart = attempt.value.is_some();
        }
    }

    // The learner.

    /// Records that a server treats a value as chosen, perhaps without naming it. `did` is the verb for the evidence,
    /// such as "committed".
    pub(super) fn decides(&mut self, node: usize, did: &str, value: Option<&str>) {
        let claim = format!("Server {node} {did} {}", value.unwrap_or("a value"));
        if value.is_some_and(|value| !self.proposed.contains(value)) {
            let evidence = format!("{claim}, but no client had proposed that value in this instance.");
            return self.report(self.validity, evidence);
        }
        if self.observes_all_votes && !self.may_be_chosen(value) {
            self.report(rules::CHOSEN, format!("{claim}, but no majority had accepted it."));
        }
        if let Some(value) = value {
            let (first, earlier) = self.decision.get_or_insert_with(|| (value.to_owned(), claim.clone())).clone();
            if first != value {
                self.report(rules::AGREEMENT, format!("{earlier}. {claim}."));
            }
        }
    }

    /// Whether a majority may have accepted `value` (any value if `None`), assuming that the proposer's own acceptor
    /// did.
    pub(super) fn may_be_chosen(&self, value: Option<&str>) -> bool {
        let mut chosen = self.attempts.values().filter(|attempt| attempt.accepted_by.len() + 1 >= self.majority);
        chosen.any(|attempt| value.is_none() || attempt.value.as_deref() == value)
    }

    /// Whether a majority, counting the server itself, promised one of its two newest ballots.
    pub(super) fn had_majority(&self, node: usize) -> bool {
        let own = self.attempts.iter().filter(|((proposer, _), _)| *proposer == node);
        own.rev().take(2).any(|(_, attempt)| attempt.promisers() + 1 >= self.majority)
    }

    pub(super) fn has_one_ballot(&self, node: usize) -> bool {
        self.attempts.keys().filter(|(proposer, _)| *proposer == node).count() == 1
    }

    /// The last proposal that a server has accepted.
    pub(super) fn accepted(&self, node: usize) -> Option<&Proposal> {
        self.acceptors.get(&node)?.accepted.last()
    }

    /// How many ballots the servers have used.
    pub(super) fn ballots(&self) -> usize {
        self.attempts.len()
    }

    fn is_decided(&self, value: &str) -> bool {
        self.decision.as_ref().is_some_and(|(decided, _)| decided == value)
    }

    fn attempt(&mut self, node: usize, ballot: &Ballot) -> &mut Attempt {
        self.attempts.entry((node, ballot.clone())).or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::labs::paxos::dialect::ballot::Order;

    fn proposal(ballot: i64, value: &str) -> Proposal {
        (Order::Int.read(&ballot.into()).unwrap(), value.to_owned())
    }

    /// A checker of five servers.
    fn checker() -> Checker {
        Checker { proposed: ["a", "b", "c"].map(String::from).into(), ..Checker::new(3) }
    }

    #[test]
    fn proposer_may_choose_its_value_from_any_majority_of_promises() {
        let (a, b) = (|| Some(proposal(1, "a")), || Some(proposal(2, "b")));
        for (own, reports, allowed) in [
            (None, vec![None], ""),
            (None, vec![None, None], "abc"),
            (None, vec![b(), a()], "b"),
            (None, vec![b(), a(), None], "ab"),
            (None, vec![b(), None, None], "abc"),
            (b(), vec![a(), None], "b"),
            (b(), vec![a(), None, None], "ab"),
        ] {
            let is_allowed = |value: &&str| {
                let (mut checker, sent) = (checker(), proposal(9, value));
                own.iter().for_each(|own| checker.accepts(1, 5, own));
                reports
                    .iter()
                    .zip(2..)
                    .for_each(|(report, from)| checker.receives_promise(1, &sent.0, from, report.clone()));
                checker.sends_accept(1, &sent);
                checker.violations.is_empty()
            };
            assert_eq!(
                ["a", "b", "c"].into_iter().filter(is_allowed).collect::<String>(),
                allowed,
                "{own:?} {reports:?}"
            );
        }
    }

    #[test]
    fn two_values_in_a_ballot_are_blamed_on_the_ballot_unless_a_thread_left_its_own() {
        for (clients, promised, rule) in
            [(2, &[1, 2][..], "quorum"), (1, &[1, 2], "ballots"), (2, &[1, 2, 2], "ballots"), (2, &[2], "ballots")]
        {
            let mut checker = checker();
            checker.concurrent.extend((clients > 1).then_some(1));
            for &ballot in promised {
                (2..=3).for_each(|from| checker.receives_promise(1, &proposal(ballot, "").0, from, None));
            }
            ["a", "b"].into_iter().for_each(|value| checker.sends_accept(1, &proposal(2, value)));
            assert_eq!(Vec::from_iter(checker.violations.iter().map(|it| it.rule.name)), [rule], "{promised:?}");
        }
    }

    #[test]
    fn agreement_and_validity_are_checked_without_observed_calls() {
        let mut checker = Checker { observes_all_votes: false, ..checker() };
        ["a", "a", "b", "z"].into_iter().for_each(|value| checker.decides(1, "showed", Some(value)));
        assert_eq!(checker.violations.iter().map(|one| one.rule.name).collect::<Vec<_>>(), ["agreement", "validity"]);
    }

    #[test]
    fn duplicate_ballot_is_a_violation_only_if_uniqueness_is_required() {
        for requires_unique_ballots in [false, true] {
            let mut checker = Checker { requires_unique_ballots, ..checker() };
            [1, 1, 2].into_iter().for_each(|node| checker.sends_prepare(node, &proposal(1, "").0));
            assert_eq!(checker.violations.len(), usize::from(requires_unique_ballots));
        }
    }
}
