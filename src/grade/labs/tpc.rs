//! The two-phase commit lab: server 1 coordinates transfers from the account on server 2 to the one on server 3.
//!
//! Verdicts depend on the balances and on whether the coordinator sent a commit. A coordinator may abort on any timeout,
//! so a case that needs a commit retries after an abort. A restart is blamed only if a control run without it does not
//! fail in the same way.

use std::cell::Cell;
use std::time::Duration;

use serde::Deserialize;

use super::calls::{MessageFilter, Query, describe};
use super::script::{Abort, Action, Plan, Run, ScriptResult, Scripts, case, fits, require};
use crate::defects::Cause;
use crate::engine::{Case, Driver, RequestId};
use crate::results::Rule;
use crate::servers::Stop;
use crate::wire::looks_like_failure;
use crate::wire::message::{Endpoint, Response};
use crate::wire::pattern::Reply;
use crate::wire::transcript::CLIENT;

const COORDINATOR: usize = 1;
const PAYER: usize = 2;
const PAYEE: usize = 3;
/// The payer's minimum initial balance if the grader chooses the amounts.
const MIN_BALANCE: i64 = 10;
/// The most transfers of a fixed amount with which a case empties the payer's account.
const MAX_TRANSFERS: i64 = 200;

/// The keys of the lab file that are specific to two-phase commit.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct TwoPhaseCommit {
    /// The transfer call, whose `value` is the amount. Any response other than `yes` reports an abort.
    transfer: Query,
    /// The fixed amount per transfer, if the call has no `value`.
    amount: Option<i64>,
    balance: Query,
    prepare: MessageFilter,
    commit: MessageFilter,
    /// Whether the handshake saw the coordinator report a committed transfer as failed.
    #[serde(skip)]
    misreports: Cell<bool>,
}

impl Scripts for TwoPhaseCommit {
    const CASES: &'static [Case<Plan<Self>>] = &[
        case("commit", 20.0, "All vote yes: the transfer commits", Self::commits),
        case("abort", 15.0, "One votes no: the transfer aborts", Self::aborts),
        case("participant-down", 10.0, "A participant is down: abort in time", Self::participant_down),
        case("vote-lost", 10.0, "A vote is lost: abort in time", Self::vote_lost),
        case("decision-lost", 10.0, "A commit is lost and learned later", Self::decision_lost),
        case("decision-doubled", 5.0, "A commit arrives twice", Self::decision_duplicated),
        case("in-doubt", 5.0, "An in-doubt participant blocks", |lab, run| lab.in_doubt(run, run.patience / 2)),
        case("participant-restart", 10.0, "A participant restarts after a commit or vote", Self::participant_restart),
        case("coordinator-early", 5.0, "The coordinator restarts before it decides", Self::coordinator_early),
        case("coordinator-late", 5.0, "The coordinator restarts between commit messages", Self::coordinator_late),
        case("overdraft", 5.0, "Concurrent transfers cannot overdraw", Self::overdraft),
    ];

    fn queries(&self) -> Vec<&Query> {
        vec![&self.transfer, &self.balance]
    }

    fn validate(&self, _: &Endpoint) -> Result<(), String> {
        match (self.transfer.call.has("value"), self.amount) {
            (true, None) | (false, Some(1..=1_000_000_000)) => self.balance.require_value("balance"),
            (false, None) => {
                Err("transfer.call has no amount; pass it as value, or set amount = N if it is fixed".to_owned())
            }
            (true, Some(_)) => Err("amount is only for a transfer.call without value; remove one of them".to_owned()),
            (false, Some(_)) => Err("amount must be from 1 to 1000000000: what server 2 pays server 3".to_owned()),
        }
    }

    fn handshake(&self, run: &mut Run) -> ScriptResult {
        run.start_all()?;
        let balances = |run: &mut Run| {
            let mut balance = |node| {
                let text = self.balance.probe(run, "balance", node, 0)?;
                let number = text.parse::<f64>();
                fits(number.is_ok(), "balance", format!("The balance of server {node} is not a number: {text}."))?;
                ScriptResult::Ok(number.unwrap_or_default())
            };
            Ok([balance(PAYER)?, balance(PAYEE)?])
        };
        let (before, needed, amount) = (run.eventually(balances)?, self.amount(MIN_BALANCE), self.amount(1));
        let problem = format!("Server 2 starts with a balance of {}; the cases need at least {needed}.", before[0]);
        fits(before[0] >= needed as f64, "start", problem)?;
        // A transfer that has moved money is not repeated, so that the report shows its response.
        let probe = run.eventually(|run| match self.transfer.probe(run, "transfer", COORDINATOR, amount) {
            Err(mismatch) if run.await_quiet().and_then(|()| balances(run))? == before => Err(mismatch),
            outcome => Ok(outcome),
        })?;
        let exchanges = run.cluster.network.transcript.exchanges();
        let last_transfer = exchanges.iter().rfind(|it| (it.from, it.to) == (CLIENT, COORDINATOR));
        run.eventually(|run| {
            self.prepare.probe(run, "prepare")?;
            self.commit.probe(run, "commit")?;
            // If one balance is wrong, the server is defective. If both are wrong, the lab file probably has the wrong
            // amount or direction.
            let after = balances(run)?;
            let [paid, received] = [before[0] - after[0], after[1] - before[1]];
            let problem = format!("A transfer of {amount} changed the balances from {before:?} to {after:?}.");
            let has_amount = [paid, received].iter().any(|moved| (moved - amount as f64).abs() < 0.001);
            fits(has_amount && paid * received >= 0.0, self.amount.map_or("transfer", |_| "amount"), problem)
        })?;
        if let Err(Abort::Stopped(Stop::Mismatch(_))) = probe {
            self.misreports.set(self.reports_abort(run, last_transfer.and_then(|it| it.reply()))?);
        }
        if self.misreports.get() { Ok(()) } else { probe.map(drop) }
    }
}

/// The balances of the payer and the payee.
type Balances = [f64; 2];

impl TwoPhaseCommit {
    /// Whether a reply looks like a failure, or equals the reply to a transfer that must abort. If so, no `yes` pattern
    /// in the lab file could tell a commit from an abort.
    fn reports_abort(&self, run: &mut Run, reply: Option<Reply>) -> ScriptResult<bool> {
        let Some(reply) = reply else { return Ok(false) };
        if looks_like_failure(&reply) || run.require_restarts().is_err() {
            return Ok(looks_like_failure(&reply));
        }
        run.kill(PAYEE)?;
        let request_id = self.transfer(run, 1)?;
        Ok(run.response(request_id)?.and_then(|response| response.reply()) == Some(reply))
    }

    fn commits(&self, run: &mut Run) -> ScriptResult {
        let before = self.begin(run)?;
        let response = self.transfer_one(run, &COMMITS)?;
        self.expect(run, before, 1, &ATOMIC)?;
        require(self.transfer.read(response.as_ref()).is_some(), &REPORTS, misreport(response.as_ref()))
    }

    fn aborts(&self, run: &mut Run) -> ScriptResult {
        let before = self.begin_with_funds_for(run, 0)?;
        self.expect_abort(run, (before[0] as i64).saturating_add(1), "server 2 has insufficient funds")?;
        run.await_quiet()?;
        if self.amount.is_some() {
            self.expect_moved(run, before, 0, &ATOMIC)
        } else {
            self.expect_clean_abort(run, before)
        }
    }

    fn participant_down(&self, run: &mut Run) -> ScriptResult {
        let before = self.begin(run)?;
        run.kill(PAYEE)?;
        self.expect_abort(run, 2, "server 3 is down")?;
        run.start(PAYEE)?;
        self.expect_clean_abort(run, before)
    }

    fn vote_lost(&self, run: &mut Run) -> ScriptResult {
        let before = self.begin(run)?;
        let prepare = self.prepare.clone();
        run.set_policy("Drop the votes from server 3.", move |message| match (message.from, message.to) {
            (PAYEE, _) => Action::Drop,
            (_, PAYEE) if prepare.matches(message) => Action::DropResponse,
            _ => Action::Deliver,
        })?;
        self.expect_abort(run, 2, "the vote from server 3 was lost")?;
        run.heal()?;
        self.expect_clean_abort(run, before)
    }

    fn decision_lost(&self, run: &mut Run) -> ScriptResult {
        let (before, request_id) = self.leave_payee_in_doubt(run)?;
        let resolution = self.resolve_doubt(run, before, 1, &BLOCKS);
        // A fault or a neutral response leaves the outcome unknown, which is accurate from the client's view.
        let response = run.cluster.take_response(request_id);
        let is_denial =
            response.as_ref().and_then(Response::reply).is_some_and(|it| it.is_ok() && looks_like_failure(&it));
        require(!is_denial || self.transfer.read(response.as_ref()).is_some(), &REPORTS, misreport(response.as_ref()))?;
        // The response is judged first, because the case `in-doubt` checks the balances too.
        resolution?
    }

    fn decision_duplicated(&self, run: &mut Run) -> ScriptResult {
        run.require_proxies()?;
        let before = self.begin(run)?;
        self.transfer_until(run, &self.commit, 1)?;
        self.expect(run, before, 1, &ATOMIC)?;
        run.step("Deliver each commit again.");
        for message in run.messages.clone().iter().filter(|message| self.commit.matches(message)) {
            run.redeliver(message)?;
        }
        run.await_quiet()?;
        self.expect(run, before, 1, &ONCE)
    }

    fn in_doubt(&self, run: &mut Run, duration: Duration) -> ScriptResult {
        let (before, _) = self.leave_payee_in_doubt(run)?;
        run.step(&format!("Wait for {duration:?}."));
        run.wait(duration, |_| false)?;
        self.resolve_doubt(run, before, 1, &BLOCKS)?
    }

    fn participant_restart(&self, run: &mut Run) -> ScriptResult {
        run.require_restarts()?;
        run.require_proxies()?;
        // The grader repeats the `setup` call after a restart. Skip this check if that call may set the balance.
        if run.submission().settings().setup.as_ref().is_none_or(|it| it.passes_peers() && !it.passes_constant()) {
            self.restart_after_commit(run)?;
            run.wipe()?;
        }
        let (before, _) = self.leave_payee_in_doubt(run)?;
        run.kill(PAYEE)?;
        run.start(PAYEE)?;
        self.resolve_doubt(run, before, 1, &DURABLE).unwrap_or_else(|abort| self.blame_restart(run, abort))
    }

    /// Needs no control run: the balances are right immediately before the restart.
    fn restart_after_commit(&self, run: &mut Run) -> ScriptResult {
        let before = self.begin(run)?;
        self.transfer_until(run, &self.commit, 1)?;
        self.expect(run, before, 1, &ATOMIC)?;
        run.settle()?;
        for node in [PAYER, PAYEE] {
            run.kill(node)?;
            run.start(node)?;
        }
        self.expect(run, before, 1, &DURABLE)
    }

    fn coordinator_early(&self, run: &mut Run) -> ScriptResult {
        let before = self.restart_coordinator_after(run, &self.prepare)?;
        self.expect_clean_abort(run, before)
    }

    fn coordinator_late(&self, run: &mut Run) -> ScriptResult {
        let before = self.restart_coordinator_after(run, &self.commit)?;
        self.resolve_doubt(run, before, 2, &DURABLE).and_then(|it| it).or_else(|abort| self.blame_restart(run, abort))
    }

    fn overdraft(&self, run: &mut Run) -> ScriptResult {
        run.require_proxies()?;
        let before = self.begin_with_funds_for(run, 1)?;
        let (amount, commit) = (self.amount(before[0] as i64 / 2 + 1), self.commit.clone());
        run.set_policy("Hold all commit messages.", move |message| {
            if commit.matches(message) { Action::Hold } else { Action::Deliver }
        })?;
        self.transfer_until(run, &self.commit, amount)?;
        run.step("Wait for the first commit.");
        let second = self.transfer(run, amount)?;
        run.await_quiet()?;
        run.heal()?;
        let is_committed = self.transfer.read(run.response(second)?.as_ref()).is_some();
        require(!is_committed, &ISOLATED, format!("Two transfers of {amount} committed; server 2 had {}.", before[0]))?;
        self.expect(run, before, amount, &ISOLATED)
    }

    /// Commits a transfer, and withholds the decision from the payee. Returns the earlier balances and the request.
    fn leave_payee_in_doubt(&self, run: &mut Run) -> ScriptResult<(Balances, RequestId)> {
        let before = self.begin(run)?;
        let (commit, mut is_decided) = (self.commit.clone(), false);
        run.set_policy("From the first commit on, drop all messages to and from server 3.", move |message| {
            is_decided |= commit.matches(message);
            if is_decided && [message.from, message.to].contains(&PAYEE) { Action::Drop } else { Action::Deliver }
        })?;
        let request_id = self.transfer_until(run, &self.commit, 1)?;
        run.wait(run.patience / 2, |run| self.commit.sent(run).any(|message| message.to == PAYEE))?;
        run.settle().map(|()| (before, request_id))
    }

    /// Ends all faults, and expects one transfer to finish. A participant that can no longer commit violates `rule`. If
    /// it merely never learns the decision, the inner outcome fails.
    fn resolve_doubt(
        &self,
        run: &mut Run,
        before: Balances,
        wanted: i64,
        rule: &'static Rule,
    ) -> ScriptResult<ScriptResult> {
        run.heal()?;
        let termination = match self.expect(run, before, wanted, &TERMINATES) {
            Err(Abort::Violated(violated, evidence)) if *violated == TERMINATES => require(false, violated, evidence),
            outcome => return outcome.map(Ok),
        };
        for node in [PAYER, PAYEE] {
            let commits: Vec<_> = self.commit.sent(run).filter(|it| it.to == node).cloned().collect();
            let Some(commit) = commits.last() else { return Ok(termination) };
            if commits.iter().all(|commit| !commit.progress.is_received.get()) {
                run.step(&format!("The balances are wrong. Deliver the lost commit to server {node}."));
                run.redeliver(commit)?;
            }
        }
        self.expect(run, before, wanted, rule).map(|()| termination)
    }

    /// Reports a transfer that a restart left incomplete as lost state, unless a partition that lasts a little longer
    /// than the restart has the same effect.
    fn blame_restart(&self, run: &mut Run, abort: Abort) -> ScriptResult {
        let (has_stalled, evidence) = match abort {
            Abort::Violated(rule, evidence) if *rule == DURABLE || *rule == TERMINATES => {
                (*rule == TERMINATES, evidence)
            }
            _ => return Err(abort),
        };
        let outage = Duration::from_secs((2 * run.start_time).as_secs() + 1).min(run.patience / 2);
        // If the coordinator died before it sent a commit, a participant that has given up looks merely stalled.
        let has_same_effect = |rule: &Rule| *rule == BLOCKS || has_stalled && !rule.cause.is_safety;
        run.control(has_same_effect, |run| self.in_doubt(run, outage))?;
        require(false, &DURABLE, evidence)
    }

    /// Begins a transfer of 2, and restarts the coordinator when exactly one participant has received `method`.
    fn restart_coordinator_after(&self, run: &mut Run, method: &MessageFilter) -> ScriptResult<Balances> {
        run.require_restarts()?;
        let before = self.begin(run)?;
        let (last, mut is_over) = (method.clone(), false);
        run.set_policy(&format!("Hold all messages after the first {method}."), move |message| {
            let action = if is_over { Action::Hold } else { Action::Deliver };
            is_over |= last.matches(message);
            action
        })?;
        self.transfer_until(run, method, 2)?;
        run.await_quiet()?;
        run.kill(COORDINATOR)?;
        run.await_quiet()?;
        run.heal()?;
        run.start(COORDINATOR)?;
        Ok(before)
    }

    fn begin(&self, run: &mut Run) -> ScriptResult<Balances> {
        run.start_all()?;
        let before = run.eventually(|run| self.balances(run, &COMMITS))?;
        // Externally started servers keep their balances from case to case.
        if before[0] < self.amount(2) as f64 {
            return Err(Abort::Skipped("earlier cases have used up the balance of server 2".to_owned()));
        }
        Ok(before)
    }

    /// If the amount is fixed, spends the payer's balance until it covers only this many transfers.
    fn begin_with_funds_for(&self, run: &mut Run, transfers: i64) -> ScriptResult<Balances> {
        let balances = self.begin(run)?;
        let Some(amount) = self.amount else { return Ok(balances) };
        run.require_restarts()?;
        let surplus = balances[0] as i64 / amount - transfers;
        if surplus > MAX_TRANSFERS {
            return Err(Abort::Skipped(format!("server 2 must start with at most {MAX_TRANSFERS} times the amount")));
        }
        (0..surplus).try_for_each(|_| self.transfer_one(run, &COMMITS).map(drop))?;
        self.expect_moved(run, balances, surplus * amount, &ATOMIC)?;
        run.await_quiet()?;
        run.messages.clear();
        self.balances(run, &COMMITS)
    }

    /// The actual amount of a transfer: the fixed one, or else `wanted`.
    fn amount(&self, wanted: i64) -> i64 {
        self.amount.unwrap_or(wanted)
    }

    fn balances(&self, run: &mut Run, rule: &'static Rule) -> ScriptResult<Balances> {
        let mut balance = |node| {
            let answer = run.request(node, self.balance.request(run, node, 0)?)?;
            let number = self.balance.read(answer.as_ref()).and_then(|text| text.parse().ok());
            let evidence = format!("Cannot read the balance: server {node} {}.", describe(answer.as_ref()));
            number.ok_or(Abort::Violated(rule, evidence))
        };
        Ok([balance(PAYER)?, balance(PAYEE)?])
    }

    fn transfer(&self, run: &mut Run, amount: i64) -> ScriptResult<RequestId> {
        let amount = self.amount(amount);
        run.step(&format!("Request a transfer of {amount} from the coordinator, server 1."));
        run.mark(COORDINATOR, &format!("request: transfer {amount}"));
        run.send(COORDINATOR, self.transfer.request(run, COORDINATOR, amount)?)
    }

    /// Repeats a transfer until it commits, and returns the response.
    fn transfer_one(&self, run: &mut Run, rule: &'static Rule) -> ScriptResult<Option<Response>> {
        let before = self.misreports.get().then(|| self.balances(run, rule)).transpose()?;
        run.eventually(|run| {
            let request_id = self.transfer(run, 1)?;
            let answer = run.response(request_id)?;
            let is_committed = match before {
                Some(before) => run.await_quiet().and_then(|()| self.balances(run, rule))? != before,
                None => self.transfer.read(answer.as_ref()).is_some(),
            };
            let evidence = format!("The transfer did not commit: server 1 {}.", describe(answer.as_ref()));
            require(is_committed, rule, evidence).map(|()| answer)
        })
    }

    /// Begins a transfer, and returns as soon as a server sends `method`.
    fn transfer_until(&self, run: &mut Run, method: &MessageFilter, amount: i64) -> ScriptResult<RequestId> {
        let is_sent = |run: &Run| method.sent(run).next().is_some();
        run.eventually(|run| {
            let request_id = self.transfer(run, amount)?;
            run.wait(run.patience, |run| is_sent(run) || run.cluster.is_completed(request_id))?;
            // A coordinator may respond to its client first.
            if !is_sent(run)
                && run.cluster.is_completed(request_id)
                && self.transfer.read(run.response(request_id)?.as_ref()).is_some()
            {
                run.wait(run.patience, is_sent)?;
            }
            require(is_sent(run), &COMMITS, format!("Server 1 did not send {method}.")).map(|()| request_id)
        })
    }

    fn expect_abort(&self, run: &mut Run, amount: i64, reason: &str) -> ScriptResult {
        let request_id = self.transfer(run, amount)?;
        let answer = run.response(request_id)?;
        let is_committed = self.transfer.read(answer.as_ref()).is_some() || self.commit.sent(run).next().is_some();
        let evidence = format!("Server 1 committed the transfer, although {reason}. It {}.", describe(answer.as_ref()));
        require(!is_committed, &UNANIMOUS, evidence)?;
        require(answer.is_some(), &TERMINATES, format!("Server 1 did not respond within {:?}.", run.patience))
    }

    /// Checks that an aborted transfer moved no money and holds no lock: the next transfer must commit, and the
    /// balances must reflect only that transfer.
    fn expect_clean_abort(&self, run: &mut Run, before: Balances) -> ScriptResult {
        run.settle()?;
        self.transfer_one(run, &TERMINATES)?;
        self.expect(run, before, 1, &ATOMIC)
    }

    /// Expects the balances after one transfer.
    fn expect(&self, run: &mut Run, before: Balances, wanted: i64, rule: &'static Rule) -> ScriptResult {
        self.expect_moved(run, before, self.amount(wanted), rule)
    }

    fn expect_moved(&self, run: &mut Run, before: Balances, moved: i64, rule: &'static Rule) -> ScriptResult {
        let [payer, payee] = [before[0] - moved as f64, before[1] + moved as f64];
        run.step("Read the balances.");
        run.eventually(|run| {
            let [two, three] = self.balances(run, rule)?;
            run.mark(PAYER, &format!("balance {two}"));
            run.mark(PAYEE, &format!("balance {three}"));
            let evidence = format!(
                "A total of {moved} was committed, so servers 2 and 3 should have balances of {payer} and {payee}, \
                 but they have {two} and {three}."
            );
            // The rules of recovery are checked after a single transfer, so a multiple of it was applied repeatedly.
            let is_multiple = |change: f64| change / moved as f64 >= 1.0 && change % moved as f64 == 0.0;
            let rule = match is_multiple(before[0] - two) && is_multiple(three - before[1]) {
                true if [TERMINATES, BLOCKS, DURABLE].contains(rule) => &ONCE,
                false if *rule == ISOLATED && two >= 0.0 => &ATOMIC,
                _ => rule,
            };
            require((two - payer).abs() + (three - payee).abs() < 0.001, rule, evidence)
        })
    }
}

fn misreport(response: Option<&Response>) -> String {
    format!("The transfer committed, but server 1 {} to its client.", describe(response))
}

const BOOK: &str = "Bernstein, Hadzilacos and Goodman, Concurrency Control and Recovery in Database Systems, chapter 7";

const ATOMIC: Rule = Rule {
    name: "atomic",
    cause: Cause::safety("The participants end with different outcomes"),
    source: BOOK,
    statement: "All participants reach the same decision, and only a commit changes an account.",
    hints: ["Which message changes a balance?", "Trace one transfer through both participants from start to finish."],
};
const UNANIMOUS: Rule = Rule {
    name: "unanimous",
    cause: Cause::safety("The coordinator commits without all votes"),
    source: BOOK,
    statement: "The coordinator commits only if every participant has voted yes.",
    hints: [
        "How should the coordinator treat a missing vote?",
        "Look at how the coordinator combines votes and failed calls.",
    ],
};
const REPORTS: Rule = Rule {
    name: "reports",
    cause: Cause::safety("A committed transfer is reported as failed"),
    source: BOOK,
    statement: "The coordinator's response to its client agrees with its decision.",
    hints: [
        "At which point is the outcome of a transaction fixed?",
        "Look at what the response depends on after the decision, such as the responses to the commit messages.",
    ],
};
const COMMITS: Rule = Rule {
    name: "commits",
    cause: Cause::liveness("A transfer fails without any fault"),
    source: BOOK,
    statement: "If nothing fails and all vote yes, the transaction commits.",
    hints: [
        "Does a transfer work when you call it manually?",
        "Compare your requests and responses with the lab file.",
    ],
};
const TERMINATES: Rule = Rule {
    name: "terminates",
    cause: Cause::liveness("A transaction never finishes after a lost message"),
    source: BOOK,
    statement: "A missing vote leads to an abort, and once failures are repaired every participant learns the \
                decision.",
    hints: ["Which server acts when a message never arrives?", "Find every wait in your code, and check what ends it."],
};
const BLOCKS: Rule = Rule {
    name: "blocks",
    cause: Cause::safety("An in-doubt participant decides alone"),
    source: BOOK,
    statement: "A participant that has voted yes waits for the decision, however long that takes.",
    hints: [
        "What may the other participant have done in the meantime?",
        "Look at timeouts and at retries that give up.",
    ],
};
const DURABLE: Rule = Rule {
    name: "durable",
    cause: Cause::safety("A vote, decision or balance is lost in a restart"),
    source: BOOK,
    statement: "A yes vote, a commit decision and the balances after a committed transfer survive a crash.",
    hints: ["What did the server promise before it crashed?", "Compare what it has sent with what it loads at start."],
};
const ONCE: Rule = Rule {
    name: "once",
    cause: Cause::safety("A repeated decision is applied again"),
    source: BOOK,
    statement: "A decision may arrive several times, but takes effect exactly once.",
    hints: [
        "How does a participant know that a transaction has finished?",
        "Look at the state that remains after a commit.",
    ],
};
const ISOLATED: Rule = Rule {
    name: "isolated",
    cause: Cause::safety("Concurrent transfers overdraw an account"),
    source: BOOK,
    statement: "A yes vote guarantees that the participant can still commit, whatever other transactions do.",
    hints: [
        "Which transaction may use the money between the vote and the commit?",
        "Look at what a participant checks before it votes.",
    ],
};
