//! The Bully election lab: the running server with the highest ID must become the leader.

use serde::Deserialize;

use super::calls::{MessageFilter, Query, describe};
use super::script::{Action, Outcome, Run, Script, Scripts, case, require};
use crate::engine::{Case, Driver};
use crate::results::Rule;

/// The dialect.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Bully {
    /// Its `value` is the leader that a server follows.
    leader: Query,
    /// How that value names a server, with placeholders; `{id}` if absent.
    id: Option<String>,
    /// For servers that do not watch their leader: the call that begins an election.
    elect: Option<Query>,
    election: MessageFilter,
    coordinator: MessageFilter,
}

impl Scripts for Bully {
    const CASES: &'static [Case<Script<Self>>] = &[
        case("highest", 20.0, "The highest server becomes the leader", Self::begin),
        case("leader-down", 20.0, "The leader crashes: the next highest takes over", Self::leader_down),
        case("leader-returns", 15.0, "The old leader restarts and takes over", Self::leader_returns),
        case("follower-returns", 10.0, "A follower restarts and discovers the leader", Self::follower_returns),
        case("last-one", 10.0, "All others crash: the lowest server leads", Self::last_one),
        case("winner-down", 15.0, "The winner crashes before its announcement", Self::winner_down),
        case("messages", 10.0, "Elections go to higher servers, announcements to lower", Self::messages),
    ];
}

impl Bully {
    /// Starts the servers from the top. If all started at once, a late announcement could mislead a correct server.
    fn begin(&self, run: &mut Run) -> Outcome {
        (1..=run.count()).rev().try_for_each(|node| run.start(node))?;
        self.elect(run, 1, &HIGHEST)
    }

    fn leader_down(&self, run: &mut Run) -> Outcome {
        self.begin(run)?;
        run.kill(run.count())?;
        self.elect(run, 1, &REPLACES)
    }

    fn leader_returns(&self, run: &mut Run) -> Outcome {
        self.leader_down(run)?;
        run.start(run.count())?;
        self.elect(run, run.count(), &RECOVERS)
    }

    fn follower_returns(&self, run: &mut Run) -> Outcome {
        // With the highest server down, a follower cannot guess the leader.
        self.leader_down(run)?;
        run.kill(1)?;
        run.start(1)?;
        self.elect(run, 1, &RECOVERS)
    }

    fn last_one(&self, run: &mut Run) -> Outcome {
        self.begin(run)?;
        (2..=run.count()).try_for_each(|node| run.kill(node))?;
        self.elect(run, 1, &REPLACES)
    }

    fn winner_down(&self, run: &mut Run) -> Outcome {
        self.begin(run)?;
        let (winner, coordinator) = (run.count() - 1, self.coordinator.clone());
        run.set_policy(&format!("Drop the announcements from server {winner}."), move |message| {
            if message.from == winner && coordinator.matches(message) { Action::Drop } else { Action::Deliver }
        })?;
        run.messages.clear();
        run.kill(run.count())?;
        self.trigger(run, 1)?;
        run.step(&format!("Wait until server {winner} has responded to an election message."));
        run.wait(run.patience, |run| self.election.sent(run).any(|message| message.to == winner))?;
        run.settle()?;
        run.kill(winner)?;
        self.expect_highest(run, &RESTARTS)
    }

    fn messages(&self, run: &mut Run) -> Outcome {
        run.require_links()?;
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

    fn elect(&self, run: &mut Run, node: usize, rule: &'static Rule) -> Outcome {
        self.trigger(run, node)?;
        self.expect_highest(run, rule)
    }

    fn trigger(&self, run: &mut Run, node: usize) -> Outcome {
        let Some(elect) = &self.elect else { return Ok(()) };
        run.step(&format!("Start an election on server {node}."));
        run.send(node, elect.request(0)?).map(drop)
    }

    fn expect_highest(&self, run: &mut Run, rule: &'static Rule) -> Outcome {
        let running = run.running();
        let highest = running.last().copied().unwrap_or(1);
        let id = run.cluster.servers.expand(highest, self.id.as_deref().unwrap_or("{id}"))?;
        run.step(&format!("Wait until all servers follow server {highest}."));
        run.eventually(|run| {
            run.settle()?;
            running.iter().try_for_each(|&node| {
                let answer = run.request(node, self.leader.request(0)?)?;
                let leader = self.leader.read(answer.as_ref());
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
}

const PAPER: &str = "Garcia-Molina, Elections in a Distributed Computing System";

const HIGHEST: Rule = Rule {
    name: "highest",
    source: PAPER,
    statement: "After an election, all running servers follow the highest of them.",
    hints: [
        "When may a server declare itself the leader?",
        "Look at how IDs are compared, and at which servers receive the result.",
    ],
};
const REPLACES: Rule = Rule {
    name: "replaces",
    source: PAPER,
    statement: "A server that detects a leader failure starts an election, and wins if no higher server responds.",
    hints: [
        "How does a server detect that the leader has failed?",
        "Look at how a failed call affects the calling thread.",
    ],
};
const RECOVERS: Rule = Rule {
    name: "recovers",
    source: PAPER,
    statement: "A restarted server starts an election, so that it either discovers the leader or replaces it.",
    hints: [
        "What do the other servers know about a server that has just started?",
        "Look at what a server sends at startup.",
    ],
};
const RESTARTS: Rule = Rule {
    name: "restarts",
    source: PAPER,
    statement: "If a higher server responds but no announcement follows, the election restarts.",
    hints: [
        "Does a response guarantee that its sender will become the leader?",
        "Look at what ends the wait for an announcement.",
    ],
};
const UPWARD: Rule = Rule {
    name: "upward",
    source: PAPER,
    statement: "A candidate sends election messages only to higher servers, and the winner notifies the lower ones.",
    hints: ["Which servers can prevent a candidate from winning?", "Look at the receivers of each kind of message."],
};
