//! The Bully election lab: the running server with the highest ID must become the leader.

use serde::Deserialize;

use super::calls::{MessageFilter, Query, describe};
use super::script::{Action, Plan, Run, ScriptResult, Scripts, case, fits, require};
use crate::defects::Cause;
use crate::engine::{Case, Driver, RequestId};
use crate::results::Rule;
use crate::wire::message::Endpoint;

/// The Bully-specific keys of the lab file.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Bully {
    /// The query that returns a server's current leader as `value`. Without this query, the grader takes the sender of
    /// the last announcement that the server received.
    leader: Option<Query>,
    /// The format in which the `leader` query returns the leader's ID, with placeholders; `{id}` by default.
    id: Option<String>,
    /// The call that starts an election, for servers that do not monitor their leader.
    elect: Option<Query>,
    election: MessageFilter,
    coordinator: MessageFilter,
}

impl Scripts for Bully {
    const CASES: &'static [Case<Plan<Self>>] = &[
        case("highest", 20.0, "The highest server becomes the leader", Self::begin).repeating(Self::begin),
        case("leader-down", 20.0, "The leader crashes: the next highest takes over", Self::leader_down),
        case("leader-returns", 15.0, "The old leader restarts and takes over", Self::leader_returns),
        case("follower-returns", 10.0, "A follower restarts and discovers the leader", Self::follower_returns),
        case("last-one", 10.0, "All others crash: the lowest server leads", Self::sole_survivor),
        case("winner-down", 15.0, "The winner crashes before its announcement", Self::winner_down),
        case("messages", 10.0, "Elections go to higher servers, announcements to lower", Self::messages),
    ];

    fn queries(&self) -> Vec<&Query> {
        self.leader.iter().chain(&self.elect).collect()
    }

    fn validate(&self, _: &Endpoint) -> Result<(), String> {
        self.leader.iter().try_for_each(|leader| leader.require_value("leader"))
    }

    fn handshake(&self, run: &mut Run) -> ScriptResult {
        if let Some(why) = run.submission().why_no_proxies() {
            fits(self.leader.is_some(), "leader", format!("The grader cannot see the announcements: {why}."))?;
        }
        (1..=run.count()).rev().try_for_each(|node| run.start(node))?;
        if let Some(election) = self.trigger(run, 1)? {
            run.await_quiet()?;
            let response = run.cluster.take_response(election);
            let is_understood = response.iter().all(|response| matches!(response.reply(), Some(Ok(_))));
            fits(is_understood, "elect", format!("Server 1 {}.", describe(response.as_ref())))?;
        }
        self.leader.iter().try_for_each(|leader| run.eventually(|run| self.probe_ids(run, leader)))?;
        let probe_messages = |run: &mut Run| {
            let is_silent = run.cluster.has_proxies() && run.messages.is_empty();
            let problem = "The grader saw no call between the servers. They use another transport, or need `elect`.";
            fits(!is_silent, "transport", problem)?;
            self.election.probe(run, "election")?;
            self.coordinator.probe(run, "coordinator")
        };
        // Some servers hold their first election only when the leader fails.
        if probe_messages(run).is_err() {
            run.kill(run.count())?;
            self.trigger(run, 1)?;
        }
        let outcome = run.eventually(probe_messages);
        if outcome.is_ok() || run.count() < 3 || self.coordinator.sent(run).next().is_none() {
            return outcome;
        }
        // The grader may have missed the election message. If the second highest server noticed the failure first, its
        // only election message went to a closed port. So retry, and also record calls to killed servers.
        run.observes_lost_calls = true;
        run.kill(run.count() - 1)?;
        self.trigger(run, 1)?;
        run.eventually(probe_messages).or(outcome)
    }
}

impl Bully {
    /// Checks that the highest server names its leader as `id` describes.
    fn probe_ids(&self, run: &mut Run, leader: &Query) -> ScriptResult {
        let count = run.count();
        let reported = leader.probe(run, "leader", count, 0)?;
        let ids = (1..=count).map(|node| self.id(run, node)).collect::<ScriptResult<Vec<_>>>()?;
        // If the servers number themselves from 0, the highest server reports the number that the grader uses for the
        // second highest.
        let is_index =
            self.id.is_none() && !run.submission().settings().mentions(&["{id}"]) && reported == ids[count - 2];
        let problem = format!("Server {count} reports the leader {reported}, but its own name is {}.", ids[count - 1]);
        fits(ids.contains(&reported) && !is_index, "id", problem)
    }

    fn id(&self, run: &Run, node: usize) -> ScriptResult<String> {
        Ok(run.cluster.servers.expand(node, self.id.as_deref().unwrap_or("{id}"))?)
    }

    /// Starts the servers in descending ID order. If all started at once, a late announcement could mislead a correct
    /// server.
    fn begin(&self, run: &mut Run) -> ScriptResult {
        run.start_up(|run| {
            (1..=run.count()).rev().try_for_each(|node| run.start(node))?;
            self.trigger(run, 1)?;
            // The start-up elections must finish before the case continues.
            run.stably(&HIGHEST, |run| self.expect_highest(run, &HIGHEST))
        })
    }

    fn leader_down(&self, run: &mut Run) -> ScriptResult {
        self.begin(run)?;
        run.kill(run.count())?;
        self.elect(run, 1, &REPLACES)
    }

    fn leader_returns(&self, run: &mut Run) -> ScriptResult {
        self.leader_down(run)?;
        run.start(run.count())?;
        self.elect(run, run.count(), &RECOVERS)
    }

    fn follower_returns(&self, run: &mut Run) -> ScriptResult {
        // With the highest server down, a follower cannot guess the leader.
        self.leader_down(run)?;
        run.kill(1)?;
        run.start(1)?;
        self.elect(run, 1, &RECOVERS)
    }

    fn sole_survivor(&self, run: &mut Run) -> ScriptResult {
        self.begin(run)?;
        run.observes_lost_calls = self.leader.is_none();
        (2..=run.count()).try_for_each(|node| run.kill(node))?;
        self.elect(run, 1, &REPLACES)
    }

    fn winner_down(&self, run: &mut Run) -> ScriptResult {
        self.begin(run)?;
        let (winner, coordinator) = (run.count() - 1, self.coordinator.clone());
        run.set_policy(&format!("Drop the announcements from server {winner}."), move |message| {
            if message.from == winner && coordinator.matches(message) { Action::Drop } else { Action::Deliver }
        })?;
        run.messages.clear();
        run.kill(run.count())?;
        self.trigger(run, 1)?;
        run.step(&format!("Wait until server {winner} has responded to an election message."));
        let has_responded = run.wait(run.patience, |run| {
            self.election.sent(run).any(|it| it.to == winner && it.progress.has_response.get())
        })?;
        run.await_quiet()?;
        run.observes_lost_calls = self.leader.is_none();
        run.kill(winner)?;
        self.expect_highest(run, if has_responded { &RESTARTS } else { &REPLACES })
    }

    fn messages(&self, run: &mut Run) -> ScriptResult {
        run.require_proxies()?;
        self.follower_returns(run)?;
        let Self { election, coordinator, .. } = self;
        let downward = election.sent(run).map(|sent| (sent.from, sent.to)).filter(|(from, to)| from > to).min();
        if let Some((from, to)) = downward {
            return require(false, &UPWARD, format!("Server {from} sent {election} to the lower server {to}."));
        }
        let winner = run.count() - 1;
        run.eventually(|run| {
            require(election.sent(run).next().is_some(), &UPWARD, format!("No server sent {election}."))?;
            let is_announced = coordinator.sent(run).any(|message| message.from == winner);
            require(is_announced, &UPWARD, format!("Server {winner} is the leader, but has not sent {coordinator}."))
        })
    }

    fn elect(&self, run: &mut Run, node: usize, rule: &'static Rule) -> ScriptResult {
        self.trigger(run, node)?;
        self.expect_highest(run, rule)
    }

    fn trigger(&self, run: &mut Run, node: usize) -> ScriptResult<Option<RequestId>> {
        let Some(elect) = &self.elect else { return Ok(None) };
        run.step(&format!("Start an election on server {node}."));
        run.send(node, elect.request(run, node, 0)?).map(Some)
    }

    fn expect_highest(&self, run: &mut Run, rule: &'static Rule) -> ScriptResult {
        let running = run.running();
        let highest = running.last().copied().unwrap_or(1);
        let id = self.id(run, highest)?;
        run.step(&format!("Wait until all servers follow server {highest}."));
        let Some(query) = &self.leader else { return self.expect_announced(run, highest, rule) };
        run.eventually(|run| {
            run.await_quiet()?;
            running.iter().try_for_each(|&node| {
                let answer = run.request(node, query.request(run, node, 0)?)?;
                let leader = query.read(answer.as_ref());
                leader.iter().for_each(|leader| run.mark(node, &format!("reports leader {leader}")));
                let evidence = format!(
                    "The highest running server is {id}, but when queried for the leader after {:?}, server {node} {}.",
                    run.patience,
                    describe(answer.as_ref())
                );
                require(leader.as_ref() == Some(&id), rule, evidence)
            })
        })
    }

    /// Infers each server's leader from the messages.
    fn expect_announced(&self, run: &mut Run, highest: usize, rule: &'static Rule) -> ScriptResult {
        let Self { election, coordinator, .. } = self;
        if highest == 1 {
            // Server 1 has no lower server to notify, so only its election message shows that it leads.
            let has_won = |run: &Run| {
                let last = election.sent(run).filter(|message| (message.from, message.to) == (1, 2)).last();
                last.is_some_and(|message| !message.progress.has_response.get())
            };
            let evidence = format!("All higher servers are down, but server 1 sent no further {election} to server 2.");
            return require(run.wait(run.patience, has_won)?, rule, evidence);
        }
        run.eventually(|run| {
            run.await_quiet()?;
            run.running().into_iter().filter(|&node| node < highest).try_for_each(|node| {
                let last = coordinator.sent(run).filter(|it| it.to == node && it.progress.is_received.get()).last();
                let found = last.map_or_else(
                    || format!("has received no {coordinator}"),
                    |message| format!("last received {coordinator} from server {}", message.from),
                );
                let evidence = format!("The highest running server is {highest}, but server {node} {found}.");
                require(last.is_some_and(|message| message.from == highest), rule, evidence)
            })
        })
    }
}

const PAPER: &str = "Garcia-Molina, Elections in a Distributed Computing System";

const HIGHEST: Rule = Rule {
    name: "highest",
    cause: Cause::safety("The servers do not agree on the highest one"),
    source: PAPER,
    statement: "After an election, all running servers follow the highest of them.",
    hints: [
        "When may a server declare itself the leader?",
        "Look at how IDs are compared, and at which servers receive the result.",
    ],
};
const REPLACES: Rule = Rule {
    name: "replaces",
    cause: Cause::liveness("A failed leader is not replaced"),
    source: PAPER,
    statement: "A server that detects a leader failure starts an election, and wins if no higher server responds.",
    hints: [
        "How does a server detect that the leader has failed?",
        "Look at how a failed call affects the calling thread.",
    ],
};
const RECOVERS: Rule = Rule {
    name: "recovers",
    cause: Cause::liveness("A restarted server does not rejoin the election"),
    source: PAPER,
    statement: "A restarted server starts an election, so that it either discovers the leader or replaces it.",
    hints: [
        "What do the other servers know about a server that has just started?",
        "Look at what a server sends at startup.",
    ],
};
const RESTARTS: Rule = Rule {
    name: "restarts",
    cause: Cause::liveness("An election never restarts"),
    source: PAPER,
    statement: "If a higher server responds but no announcement follows, the election restarts.",
    hints: [
        "Does a response guarantee that its sender will become the leader?",
        "Look at what ends the wait for an announcement.",
    ],
};
const UPWARD: Rule = Rule {
    name: "upward",
    cause: Cause::liveness("Messages go to the wrong servers"),
    source: PAPER,
    statement: "A candidate sends election messages only to higher servers, and the winner notifies the lower ones.",
    hints: ["Which servers can prevent a candidate from winning?", "Look at the receivers of each kind of message."],
};
