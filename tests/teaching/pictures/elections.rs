//! Every claim of `explain` about elections and writes is true, in random runs of the log truncated at many points.
//!
//! As in [`super::claims`], each clause must match a pattern, whose check verifies the claim against the raw events.
//! `SYNOD_TEST_EXPLAINED_RUNS` sets the number of truncated runs.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use rayon::prelude::*;
use regex::Regex;
use synod::lab::explain::{entry, leader};
use synod::lab::trace::Kind::{self, Crash, Receive, Save, Send, Tell};
use synod::lab::trace::{Event, Trace, parse_ballot};
use synod::sim;

use super::claims::{each, node, nodes, pattern};
use super::evidence::{is, owner};
use super::recorded;

const ENDINGS: usize = 10;

/// A trace, and the leader, epoch and entry that the explanation has named so far.
struct Run<'a> {
    trace: &'a Trace,
    leader: u32,
    epoch: String,
    entry: u64,
}

type Form = (&'static str, fn(&mut Run<'_>, &[&str]) -> bool);

const FORMS: &[Form] = &[
    ("<l> (crashed|started)", |r, w| {
        let kind = if w[1] == "crashed" { Crash } else { Kind::Start };
        each(w[0], |by| r.trace.events.iter().any(|it| it.kind == kind && it.node == Some(by)))
    }),
    ("<l> stepped down because ([a-z ]+)", |r, w| each(w[0], |by| r.reported(by, "StepsDown", w[1]))),
    ("<l> stood at a client's request", |r, w| each(w[0], |by| r.reported(by, "Stands", "requested"))),
    ("<l> challenged a leader of lower rank", |r, w| each(w[0], |by| r.reported(by, "Stands", "leader ranks lower"))),
    ("<l> learned that <n> had given up its epoch", |r, w| {
        each(w[0], |by| r.reported(by, "Looks", &format!("{} resigned", w[1])) || r.reported(by, "Looks", "removed"))
    }),
    ("<n> won without an election", |r, w| {
        r.leader = node(w[0]);
        r.at(r.leader, Receive, "log.lead").next().is_some()
    }),
    (r"<l> raised no objection to its rank \(first the log, then the ID\)", |r, w| {
        each(w[0], |by| {
            r.at(by, Send, "bully.answer").any(|it| it.peer == Some(r.leader) && is(&it.about.note, "yields"))
        })
    }),
    ("<l> lost contact with <n>", |r, w| {
        each(w[0], |by| r.at(by, Tell, "Looks").any(|it| it.ballot().is_some_and(|(_, old)| old == node(w[1]))))
    }),
    ("(?:<l> stood for election. )?<n> won(?:; its candidacy was not recorded)?", |r, w| {
        r.leader = node(w[1]);
        r.at(r.leader, Tell, "Coordinates").next().is_some()
            && nodes(w[0]).into_iter().all(|by| !r.ranks(by).is_empty())
    }),
    ("its log had a later epoch than that of <l>", |r, w| r.compare(w[0], |won, other| won.0 > other.0)),
    ("its log extended to entry <n>, further than that of <l>", |r, w| {
        r.compare(w[1], |won, other| won.0 == other.0 && won.1 > other.1 && won.1.to_string() == w[0])
    }),
    ("the log of <l> was equally up to date, and the highest ID breaks the tie", |r, w| {
        r.compare(w[0], |won, other| (won.0, won.1) == (other.0, other.1) && won.2 > other.2)
    }),
    ("<l> had a higher rank, but <n> established its epoch first", |r, w| {
        r.leader == node(w[1]) && r.compare(w[0], |won, other| won < other)
    }),
    ("Winning is not enough: <n> sent Prepare for epoch <b>, and <l> promised it(?:, <n> of <n>)?", |r, w| {
        r.epoch = w[1].to_owned();
        let votes = |by| r.received(by, "log.promise").any(|it| it.about.note.is_none());
        [node(w[0]), owner(w[1])] == [r.leader; 2]
            && each(w[2], |by| by == r.leader || votes(by))
            && (w[3].is_empty() || r.is_majority(w[2], &w[3..]))
    }),
    ("<n> fetched missing entries from <n>", |r, w| {
        r.at(node(w[0]), Send, "log.fetch").any(|it| it.peer == Some(node(w[1])) && is(&it.about.ballot, &r.epoch))
    }),
    ("<l> received <n> entr(?:y|ies) of the leader's log, up to entry <n>", |r, w| {
        each(w[0], |by| {
            let saved = r.at(by, Save, "log.sync").chain(r.at(by, Save, "log.install"));
            let mut saved = saved.filter(|it| is(&it.about.ballot, &r.epoch));
            saved.any(|it| (it.about.entries, it.about.counter) == (w[1].parse().ok(), w[2].parse().ok()))
        })
    }),
    ("Then <n> took over, with epoch <b>", |r, w| {
        r.at(node(w[0]), Tell, "Coordinates").any(|it| is(&it.about.ballot, w[1]))
    }),
    ("The last write: in epoch <b> it became entry <n>", |r, w| {
        (r.leader, r.epoch, r.entry) = (owner(w[0]), w[0].to_owned(), w[1].parse().unwrap());
        r.accepts().filter(|it| it.about.entries > Some(0)).filter_map(|it| it.about.counter).max() == Some(r.entry)
    }),
    (
        "<n> sent the entry to <l> while writing it to its own disk, and <l> accepted it\
         (?:. That is <n> of <n>, a majority: the entry is committed)?",
        |r, w| {
            let covers = |it: &Event| it.about.counter >= Some(r.entry);
            let has_accepted = |by: &u32| r.received(*by, "log.accepted").any(covers);
            r.leader == node(w[0])
                && each(w[1], |to| r.accepts().any(|it| it.peer == Some(to) && covers(it)))
                && nodes(w[2]) == r.trace.header.nodes.iter().copied().filter(has_accepted).collect()
                && (w[3].is_empty() || (r.is_majority(w[2], &w[3..]) && r.is_announced()))
        },
    ),
    ("<n> has announced that the entry is committed", |r, w| r.leader == node(w[0]) && r.is_announced()),
    ("<n> has not yet announced that the entry is committed", |r, w| r.leader == node(w[0]) && !r.is_announced()),
    // Headings, protocol rules, and remarks on gaps in the trace. They name no node and no number.
    (r"[^\d.;:]+", |_, _| true),
];

static PATTERNS: LazyLock<Vec<Regex>> = LazyLock::new(|| {
    FORMS.iter().map(|(form, _)| Regex::new(&format!("^{}[.;:](?: |$)", pattern(form))).unwrap()).collect()
});

#[test]
fn every_sentence_about_a_random_election_or_write_is_true() {
    let runs: u64 = std::env::var("SYNOD_TEST_EXPLAINED_RUNS").map_or(400, |runs| runs.parse().unwrap());
    let check_seed = |seed| {
        let mut trace = random_run(seed);
        let (part, mut forms) = (trace.events.len() / ENDINGS, Vec::new());
        for end in (1..=ENDINGS).rev().map(|parts| parts * part) {
            trace.events.truncate(end);
            for text in [leader::tell(&trace), entry::tell(&trace)].into_iter().flatten() {
                forms.extend(check(&trace, &text.join(" ")).unwrap_or_else(|why| panic!("seed {seed}, {end}: {why}")));
            }
        }
        forms
    };
    let checked: Vec<usize> = (0..runs / ENDINGS as u64).into_par_iter().flat_map(check_seed).collect();
    eprintln!("{runs} endings, {} clauses", checked.len());
    // A trace of an earlier release has no causes.
    let real = recorded("leader_dies");
    let checked: BTreeSet<usize> =
        checked.into_iter().chain(check(&real, &leader::tell(&real).unwrap().join(" ")).unwrap()).collect();
    let unseen = (0..FORMS.len()).filter(|at| !checked.contains(at)).map(|at| FORMS[at].0);
    // Few runs have two elections without a write between them.
    let unseen: Vec<&str> = unseen.filter(|form| !form.starts_with("Then")).collect();
    assert_eq!(unseen, [""; 0], "no run had these clauses");
}

#[test]
fn an_operation_is_never_explained_with_an_earlier_election() {
    let mut whole = recorded("leader_dies");
    let mut after = |events: &[&str]| {
        let parse = |fields| serde_json::from_str(&format!(r#"{{{fields},"text":""}}"#)).unwrap();
        let run = Trace { header: whole.header.clone(), events: events.iter().map(parse).collect() };
        whole.events.extend(run.events.clone());
        leader::explain(&run, &whole).join(" ")
    };
    let text = after(&[r#""node":8004,"kind":"start""#]);
    assert!(text.starts_with("8004 started. 8003 remains the leader in epoch 2.8003."), "{text}");
    let text = after(&[
        r#""node":8004,"kind":"tell","name":"Stands","note":"a client requested an election""#,
        r#""node":8004,"kind":"tell","name":"Coordinates","ballot":"3.8004""#,
    ]);
    assert!(text.starts_with("Cause of the election: 8004 stood at a client's request. 8004 won"), "{text}");
    let text = after(&[r#""node":8004,"kind":"tell","name":"StepsDown","ballot":"3.8004""#]);
    assert!(text.starts_with("8004 stepped down. No new leader"), "{text}");
    let text = after(&[]);
    assert!(text.starts_with("No new leader"), "{text}");
}

fn random_run(seed: u64) -> Trace {
    sim::traced(seed, sim::Options { steps: 1500, ..sim::Protocol::Log.options() }).1
}

/// The indexes of the forms that `text` matches, or its first false clause.
fn check(trace: &Trace, text: &str) -> Result<Vec<usize>, String> {
    let (mut run, mut rest, mut forms) = (Run { trace, leader: 0, epoch: String::new(), entry: 0 }, text, Vec::new());
    while !rest.is_empty() {
        let found = PATTERNS.iter().enumerate().find_map(|(at, pattern)| Some((at, pattern.captures(rest)?)));
        let (at, groups) = found.ok_or_else(|| format!("no form for \"{rest}\" in: {text}"))?;
        let words: Vec<&str> = groups.iter().map(|group| group.map_or("", |group| group.as_str())).collect();
        if !FORMS[at].1(&mut run, &words[1..]) {
            return Err(format!("\"{}\" is false in: {text}", words[0]));
        }
        forms.push(at);
        rest = &rest[words[0].len()..];
    }
    Ok(forms)
}

/// The epoch and the length of a candidate's log, and its id.
type Rank = (Option<(u64, u32)>, u64, u32);

impl Run<'_> {
    fn at(&self, node: u32, kind: Kind, name: &str) -> impl Iterator<Item = &Event> {
        self.trace.events.iter().filter(move |it| it.node == Some(node) && it.is(kind, name))
    }

    fn reported(&self, node: u32, change: &str, cause: &str) -> bool {
        self.at(node, Tell, change).any(|it| it.about.note.as_ref().is_some_and(|note| note.contains(cause)))
    }

    /// The messages of the epoch that the leader has received from a node.
    fn received(&self, from: u32, name: &str) -> impl Iterator<Item = &Event> {
        self.at(self.leader, Receive, name).filter(move |it| it.peer == Some(from) && is(&it.about.ballot, &self.epoch))
    }

    fn accepts(&self) -> impl Iterator<Item = &Event> {
        self.at(self.leader, Send, "log.accept").filter(|it| is(&it.about.ballot, &self.epoch))
    }

    fn is_announced(&self) -> bool {
        self.accepts().any(|it| it.about.committed >= Some(self.entry))
    }

    /// The ranks with which a node has stood for election.
    fn ranks(&self, node: u32) -> BTreeSet<Rank> {
        let rank = |it: &Event| (it.about.accepted.as_deref().and_then(parse_ballot), it.about.counter.unwrap(), node);
        self.at(node, Send, "bully.election").map(rank).collect()
    }

    /// Whether each node in `list` has a candidacy rank for which `holds(winner's rank, its rank)` is true.
    fn compare(&self, list: &str, holds: impl Fn(Rank, Rank) -> bool) -> bool {
        let fits = |won: Rank| each(list, |by| self.ranks(by).into_iter().any(|other| holds(won, other)));
        self.ranks(self.leader).into_iter().any(fits)
    }

    /// Whether `list` is a majority, and `numbers` are its length and the cluster size.
    fn is_majority(&self, list: &str, numbers: &[&str]) -> bool {
        let (count, all) = (nodes(list).len(), self.trace.header.nodes.len());
        2 * count > all && [count, all].map(|number| number.to_string()) == *numbers
    }
}
