//! Takes one action, and checks what the shell claims about it.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

use regex::Regex;

use super::actions::Action;
use super::lab::{self, Epoch, Lab, Output, election_of, epoch_in, learned_by, port, posts_of, rows};
use super::notes::Notes;
use super::views;
use crate::support::MAX_WAIT;
use crate::support::http::get;

/// Matches `8000`, or `8000, 8001 and 8002`.
const NODES: &str = r"((?:\d{4,5}, )*(?:\d{4,5} and )?\d{4,5})";
const WINS: &str = "{} (?:won|took over|leads the log)";

pub(super) struct Student {
    lab: Lab,
    pub(super) notes: Notes,
    pub(super) findings: Vec<String>,
    /// The commands so far.
    history: Vec<String>,
    /// The leader on which the nodes last agreed.
    leader: Option<Epoch>,
}

impl Student {
    pub(super) fn new(program: &Path, nodes: u16) -> Self {
        let mut lab = Lab::start(program, nodes);
        lab.run("status");
        let notes = Notes { nodes: lab.sandbox.ports.all().into_iter().collect(), ..Notes::default() };
        let mut student = Self { lab, notes, findings: Vec::new(), history: Vec::new(), leader: None };
        student.settle();
        student
    }

    pub(super) fn take(&mut self, action: &Action) {
        let text = format!("v{}x", self.history.len());
        let (line, marks, before) = (action.line(&text), lab::marks(&self.notes.up()), self.leader);
        self.history.push(line.clone());
        if let Action::Use("log", node) = action {
            self.lab.run(&format!("create {text} on {node}"));
        }
        let summary = self.lab.run(&line);
        action.note(&text, &mut self.notes);
        eprintln!("> {line}\n{}", summary.text);
        self.check_summary(action, &text, &summary);
        // These must be true at once, before the nodes have noticed a fault.
        let verdict = self.check_status();
        let explanation = self.lab.run("explain").text;
        eprintln!("  explain: {explanation}");
        let leader = self.lab.run("leader");
        self.settle();

        self.check_leader(&leader, before, &verdict);
        if matches!(action, Action::Elect(_) | Action::Textbook(_)) {
            self.check_epoch(summary.epoch(), before);
            let later = self.leader.filter(|&now| summary.epoch().is_some_and(|claimed| claimed != now));
            self.require(!later.is_some_and(|now| lab::was_forced(now, &marks[&now.1])), "the election went on");
        }
        self.check_explanation(action, &summary, &explanation, before);
        self.check_state();
        let up = self.notes.up();
        let page = up[self.history.len() % up.len()];
        self.eventually(|notes| views::check(page, notes, settled_leader(notes)?));
        if let Action::Use(view, node) = *action {
            self.eventually(|_| views::check_object(page, view, node, &text));
        }
        // After a wrong verdict, this would only time out.
        if self.findings.is_empty() {
            let has_verdict = || get(page, "/panel/cluster", &[]).body.contains(&verdict);
            self.eventually(|_| has_verdict().then_some(()).ok_or_else(|| "the page has another verdict".to_owned()));
        }
    }

    fn require(&mut self, holds: bool, otherwise: &str) {
        if !holds {
            eprintln!("  FALSE: {otherwise}");
            let line = self.history.last().map_or("", String::as_str);
            self.findings.push(format!("command {}, '{line}': {otherwise}", self.history.len()));
        }
    }

    /// Polls until a check passes, and otherwise records its last error.
    fn eventually<T>(&mut self, check: impl Fn(&Notes) -> Result<T, String>) -> Option<T> {
        // A run that has already failed only collects further findings.
        let deadline = Instant::now() + if self.findings.is_empty() { MAX_WAIT } else { Duration::from_secs(4) };
        loop {
            match check(&self.notes) {
                Err(_) if Instant::now() < deadline => thread::sleep(Duration::from_millis(100)),
                result => return result.map_err(|error| self.require(false, &error)).ok(),
            }
        }
    }

    fn settle(&mut self) {
        let up = self.notes.up();
        let expected = BTreeSet::from_iter(self.notes.cut.iter().copied().filter(|(from, _)| up.contains(from)));
        self.require(lab::cut_links(&up) == expected, "the nodes have other link faults");
        self.leader = self.eventually(settled_leader).flatten();
    }

    fn check_summary(&mut self, action: &Action, text: &str, summary: &Output) {
        let (able, is_done) = (self.notes.able(), summary.is("done"));
        let value = summary.json["value"].as_str().map(str::to_owned);
        match action {
            Action::Propose(node) | Action::Post(node) if !is_done && !has_lost(summary) => {
                self.require(!able.contains(node) || !self.notes.is_clean(), "a node with a majority failed");
                self.notes.refused.extend((!summary.is("unknown")).then(|| text.to_owned()));
            }
            Action::Propose(node) if able.contains(node) => {
                self.require(self.notes.chosen.is_none() || self.notes.chosen == value, "a second value is chosen");
                self.notes.chosen = value;
            }
            Action::Propose(_) => self.require(value.as_deref() != Some(text), "a minority has chosen a value"),
            Action::Post(node) => {
                self.require(able.iter().any(|it| self.notes.side(*node).contains(it)), "a minority took a post");
                self.notes.posts.insert(text.to_owned());
            }
            Action::Race(..) if is_done => {
                let results = rows(&summary.json["responses"]).iter().chain(rows(&summary.json["runs"]));
                let values = BTreeSet::from_iter(results.filter_map(|result| result["value"].as_str()));
                self.require(values.len() == 1, "the race did not choose one value");
                self.notes.chosen = values.first().map(|value| (*value).to_owned());
            }
            Action::Race(..) => {
                self.require(!self.notes.cut.is_empty() || !self.notes.down.is_empty(), "a healthy lab failed a race");
            }
            Action::Elect(node) => self.require(is_done || !able.contains(node), "an election with a majority failed"),
            Action::Textbook(_) => self.require(is_done || able.is_empty(), "an election with a majority failed"),
            _ => self.require(is_done, "the command failed"),
        }
        if let Action::Scenario(_) = action {
            self.notes.down = nodes_in(&summary.text, "{} stays down");
            self.notes.is_textbook |= summary.text.contains("now runs the textbook's election");
            self.notes.is_textbook &= !summary.text.contains("default election again");
        }
        if let Action::Partition(_) = action {
            let majority = nodes_in(&summary.text, r"{} \(a majority\)");
            self.require(Vec::from_iter(&majority - &self.notes.down) == able, "the wrong group is a majority");
        }
    }

    /// Returns the verdict.
    fn check_status(&mut self) -> String {
        let status = self.lab.run("status");
        let verdict = rows(&status.json["lines"]).last().unwrap().as_str().unwrap().trim_end_matches('.').to_owned();
        self.require(status.json["progress"]["text"] == *verdict, "the JSON output lacks the verdict");
        let (up, able, spare) = (self.notes.up(), self.notes.able(), self.notes.spare());
        let unable = BTreeSet::from_iter(up.iter().copied().filter(|node| spare.is_some() && !able.contains(node)));
        let is_right = verdict.starts_with(&format!("{} of {} nodes are up", up.len(), self.notes.nodes.len()))
            && nodes_in(&verdict, "{} cannot reach") == unable
            && match spare {
                Some(spare) => verdict.ends_with(&format!(" {spare} more may fail")),
                None => !verdict.contains("may fail"),
            };
        self.require(is_right, &format!("the verdict is not '{verdict}': {able:?} have a majority, spare {spare:?}"));
        verdict
    }

    fn check_leader(&mut self, output: &Output, before: Option<Epoch>, verdict: &str) {
        eprintln!("  leader: {}", output.text);
        self.require(output.is("done") == self.leader.is_some(), "'leader' is wrong about whether there is one");
        self.require(output.is("done") || output.text.contains(verdict), "'leader' has another verdict");
        self.check_epoch(output.epoch(), before);
    }

    /// A claimed leader has a majority, and an epoch that was current at some time during the command.
    fn check_epoch(&mut self, claimed: Option<Epoch>, before: Option<Epoch>) {
        let Some((round, leader)) = claimed else { return };
        self.require(self.notes.able().contains(&leader), &format!("{leader} has no majority"));
        self.require((before..=self.leader).contains(&claimed), &format!("{round}.{leader} was not current"));
    }

    fn check_explanation(&mut self, action: &Action, summary: &Output, text: &str, before: Option<Epoch>) {
        self.require(!text.contains("Cannot explain") && !text.is_empty(), "there is no explanation");
        if let Action::Scenario(_) = action {
            let mut story = rows(&summary.json["narration"]).iter().filter_map(|line| line.as_str());
            return self.require(story.all(|line| line.starts_with(' ') || text.contains(line)), "another story");
        }
        let (notes, now) = (self.notes.clone(), self.leader);
        let crashed = nodes_in(text, "{} crashed");
        match action {
            Action::Crash(node) => self.require(crashed == [*node].into(), "it does not explain this crash"),
            _ => self.require(crashed.is_empty(), "it explains an earlier crash"),
        }
        self.require(nodes_in(text, "{} (?:is|are) down").is_subset(&notes.down), "a running node is called down");
        for epoch in epochs_in(text, "(?:Prepare for|leads in|leader in|leads the log in|took over, with) epoch") {
            self.check_epoch(Some(epoch), before);
        }
        let winners = nodes_in(text, WINS);
        self.require(notes.is_textbook || winners.is_empty() || before != now, "it explains an earlier election");
        if now.is_some() && before.is_some_and(|(_, leader)| !notes.able().contains(&leader)) {
            // Only now is the election known to be over.
            let winners = nodes_in(&self.lab.run("explain").text, WINS);
            self.require(winners.iter().any(|it| notes.able().contains(it)), "it names no new leader");
        }
        let voters = nodes_in(text, "{} (?:stood for election|promised it)");
        self.require(voters.is_disjoint(&(&notes.down - &crashed)), "a node that is down took part");
        if let [winner] = Vec::from_iter(winners)[..] {
            let beaten = nodes_in(text, "log of {} was equally up to date");
            self.require(beaten.iter().all(|node| *node < winner), "the highest ID did not break the tie");
        }
        match action {
            Action::Propose(_) | Action::Race(..) if summary.is("done") || has_lost(summary) => {
                let value = summary.json["value"].as_str().or(notes.chosen.as_deref()).unwrap_or_default();
                let claims = ["is the value", "is chosen"].map(|claim| format!("'{value}' {claim}"));
                self.require(claims.iter().any(|claim| text.contains(claim)), "it does not name the chosen value");
            }
            Action::Post(_) if summary.is("done") => {
                self.require(text.contains(&format!("entry {}", summary.json["counter"])), "it explains another write");
            }
            Action::Propose(_) | Action::Post(_) => {
                self.require(text.contains("majority") || !notes.is_clean(), "it gives no reason for the failure");
                self.require(text.contains("unknown") == summary.is("unknown"), "it has another outcome");
            }
            Action::Elect(_) if !summary.is("done") => {
                self.require(text.contains("majority"), "it gives no reason for the failure");
            }
            Action::EventualPost(_) => {
                let id = summary.json["entry"]["id"].as_str().unwrap_or_default();
                self.require(text.contains(id), "it explains another post");
            }
            _ => {}
        }
    }

    /// What was acknowledged is there; what was refused or cut off is not.
    fn check_state(&mut self) {
        let notes = self.notes.clone();
        for node in notes.up() {
            let mut stored = posts_of(node, "strong").into_iter().chain(learned_by(node));
            self.require(!stored.any(|text| notes.refused.contains(&text)), "a refused value or post took effect");
            let has_crossed = |post: &String| notes.eventual.get(post).is_some_and(|nodes| !nodes.contains(&node));
            self.require(!posts_of(node, "eventual").iter().any(has_crossed), "a post has crossed the partition");
        }
        self.eventually(|notes| {
            let Some((_, leader)) = settled_leader(notes)? else { return Ok(()) };
            let has_posts = notes.posts.is_subset(&posts_of(leader, "strong").into_iter().collect());
            let has_value = notes.chosen.is_none() || learned_by(leader) == notes.chosen;
            if has_posts && has_value { Ok(()) } else { Err(format!("{leader} lacks a post or the chosen value")) }
        });
    }
}

/// The leader, once the nodes have noticed all faults and no election is running.
fn settled_leader(notes: &Notes) -> Result<Option<Epoch>, String> {
    let elections = BTreeMap::from_iter(notes.up().into_iter().map(|node| (node, election_of(node))));
    let able = notes.able();
    let leader = able.first().and_then(|node| epoch_in(&elections[node]));
    let is_settled = |(&node, election): (&u16, &serde_json::Value)| {
        let hears = BTreeSet::from_iter(rows(&election["hears"]).iter().filter_map(port).chain([node]));
        let role = match leader {
            _ if !able.contains(&node) => election["state"] != "coordinating",
            Some((_, id)) if able.contains(&id) => {
                epoch_in(election) == leader
                    && election["state"] == if id == node { "coordinating" } else { "following" }
                    && (election["applied"] == elections[&id]["length"] || !hears.contains(&id))
                    && (election["textbook"] != true || port(&election["coordinator"]) == Some(id))
            }
            _ => false,
        };
        role && election["votes"] == true && hears.into_iter().eq(notes.reach(node))
    };
    let unsettled = elections.iter().find(|&it| !is_settled(it));
    unsettled.map_or(Ok(leader), |(node, election)| Err(format!("{node} does not settle: {election}")))
}

/// The nodes that stand for `{}` in any match of a pattern.
fn nodes_in(text: &str, pattern: &str) -> BTreeSet<u16> {
    let pattern = Regex::new(&format!(r"(?:^|\s){}", pattern.replace("{}", NODES))).unwrap();
    let lists = pattern.captures_iter(text).map(|found| found.get(1).unwrap().as_str());
    lists.flat_map(|list| list.split([',', ' '])).filter_map(|word| word.parse().ok()).collect()
}

fn epochs_in(text: &str, prefix: &str) -> Vec<Epoch> {
    let pattern = Regex::new(&format!(r"{prefix} (\d+)\.(\d+)")).unwrap();
    pattern.captures_iter(text).map(|found| (found[1].parse().unwrap(), found[2].parse().unwrap())).collect()
}

/// Whether a proposal returned the value of another one. It exits as refused, but is checked like any decision.
fn has_lost(summary: &Output) -> bool {
    summary.json["outcome"] == "another's"
}
