//! Every sentence that explains a random run is true. Each sentence must match one of the patterns (`Form`) below,
//! whose check verifies the claim against the trace. An unknown sentence fails the test.
//!
//! `SYNOD_TEST_EXPLAINED_RUNS=10000 cargo test --test slow pictures::claims -- --nocapture` checks more runs.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use rayon::prelude::*;
use regex::Regex;
use synod::lab::diagram::{Picture, Scope};
use synod::lab::explain::questions::{Question, answer};
use synod::lab::explain::story::Story;
use synod::lab::trace::Kind::{self, Call, Hold, Lose, Receive, Save, Send, Tell};
use synod::lab::trace::{Event, Trace, parse_ballot};
use synod::lab::{explain, steps};
use synod::sim;

use super::evidence::{Evidence, Nodes, is, owner};
use super::{RECORDED, recorded};

/// All faults that preserve a node's synced records. The others can lose votes and cause ballots to be reused.
const FAULTS: &str = "loss,duplication,delay,reorder,cut,pause,crash,tear,sync,clock,full";

/// A sentence pattern, and a function that checks the sentence's claim, given the captured groups. In a pattern, `<b>`
/// is a ballot, `<n>` a number, `<l>` a list of nodes, and `<v>` a value. The rest is a regular expression in which a
/// full stop is literal.
type Form = (&'static str, fn(&Evidence<'_>, &[&str]) -> bool);

const BALLOTS: &[Form] = &[
    ("Ballot <b>: <n> started it(?: for a client that proposed <v>)?.", |e, w| {
        owner(w[0]) == node(w[1]) && (w[2].is_empty() || e.was_asked(node(w[1]), w[2], e.start_index(w[0])))
    }),
    ("It received promises from <l>: (a|no) majority.", |e, w| {
        e.promises(&e.ballot).into_keys().eq(nodes(w[0])) && is_majority(e, w[0]) == (w[1] == "a")
    }),
    ("Lost messages cut it off from <l>.", |e, w| each(w[0], |node| is_cut_off(e, &e.ballot, node))),
    ("It sent no Accept.", |e, _| e.value(&e.ballot).is_none()),
    ("<l> had accepted <v> in <b>.", |e, w| {
        each(w[0], |node| e.promises(&e.ballot).get(&node) == Some(&Some((w[2], w[1]))))
    }),
    ("No promise reported an accepted value, so <n> was free to propose <v>.", |e, w| {
        proposed(e, w) && e.promises(&e.ballot).values().all(Option::is_none)
    }),
    (
        r"A reported value may already be chosen, so <n> had to adopt <v>(?: \(from the highest ballot, <b>\))?(?: instead of <v>)?.",
        |e, w| {
            let highest = e.promises(&e.ballot).into_values().flatten().max_by_key(|(ballot, _)| parse_ballot(ballot));
            proposed(e, w)
                && highest.is_some_and(|(ballot, value)| value == w[1] && ["", ballot].contains(&w[2]))
                && (w[3].is_empty() || (w[3] != w[1] && e.was_asked(node(w[0]), w[3], e.start_index(&e.ballot))))
        },
    ),
    ("<n> proposed <v>.", proposed),
    ("<l> accepted <v>: <n> of <n> are a majority, and it is chosen.(?: Then <l> accepted it too.)?", |e, w| {
        chose(e, &[w[0], w[1], &e.ballot])
            && counts(e, w[0], &w[2..4])
            && nodes(w[4]) == &e.accepted(&e.ballot) - &nodes(w[0])
    }),
    (
        "At first <l> accepted <v>: no majority. Then ballot <b> overtook this one, and only afterwards <l> also \
         accepted(?:, having not yet promised a higher ballot: a second majority for the same value)?.",
        |e, w| {
            let early = e.accepted_before(&e.ballot, e.chosen().map_or(0, |(_, end)| end));
            let is_higher = |it: &Event| it.ballot() > parse_ballot(&e.ballot);
            let mut higher = e.all(Save, "Promise").filter(|(at, _, it)| is_higher(it) && !e.is_interrupted(*at));
            is_chosen(e, w[2], w[1])
                && e.accepted(&e.ballot).len() >= e.majority()
                && !higher.any(|(at, by, _)| e.of(Save, "Accept", &e.ballot).any(|it| it.1 == by && it.0 > at))
                && parse_ballot(w[2]) > parse_ballot(&e.ballot)
                && !is_majority(e, w[0])
                && (nodes(w[3]), nodes(w[0])) == (&e.accepted(&e.ballot) - &early, early)
        },
    ),
    ("<l> accepted <v>: this majority confirms the value chosen in <b>.", |e, w| {
        accepted(e, w) && is_majority(e, w[0]) && is_chosen(e, w[2], w[1]) && w[2] != e.ballot
    }),
    ("(No node) accepted <v>.", accepted),
    ("Only <l> accepted <v>: no majority.", |e, w| accepted(e, w) && !is_majority(e, w[0])),
    ("<l> crashed while writing the acceptance, which may be lost.", |e, w| {
        each(w[0], |node| e.of(Save, "Accept", &e.ballot).any(|(at, by, _)| by == node && e.is_interrupted(at)))
    }),
    ("<l> rejected it, having promised <b>(?:, a later ballot of <n> itself)?.", |e, w| {
        let own = Some(owner(w[1])).filter(|&node| node == owner(&e.ballot));
        let refused =
            |node| e.of(Send, "Reject", &e.ballot).any(|(_, by, it)| by == node && is(&it.about.promised, w[1]));
        each(w[0], refused) && w[2].parse().ok() == own
    }),
    // `check_explanation` counts the ballots.
    (r"\d+ more ballots? follows?; 'explain ballots' lists them all.", |_, _| true),
];

const RESULTS: &[Form] = &[
    ("The trace shows no ballot accepted by a majority.", |e, _| e.chosen().is_none()),
    ("Yet <l> learned <v>.", learned),
    (
        "So <v> is the value of <v>, chosen in <b> as soon as <l> had accepted it. No later ballot can change \
         it, because every majority intersects that one.",
        |e, w| {
            let mut later = e.all(Send, "Accept").filter(|(.., it)| it.ballot() > parse_ballot(w[2]));
            chose(e, &[w[3], w[0], w[2]]) && w[1] == e.instance && later.all(|(.., it)| is(&it.about.value, w[0]))
        },
    ),
    ("<l> returned <v> to a client that had proposed another value.", |e, w| {
        each(w[0], |node| {
            let mut answers = e.trace.events.iter().filter(|it| it.is(Tell, "Answered") && it.node == Some(node));
            answers.any(|it| is(&it.about.value, w[1]))
                && e.all(Call, "propose").any(|(_, by, it)| by == node && !is(&it.about.value, w[1]))
        })
    }),
    (
        "Could <v> have been chosen[?] When <b> started, <l> had accepted nothing. Suppose that they had promised and accepted \
         <b> before receiving any other message. A simulation of that order chooses <v>.",
        |e, w| {
            let is_higher = |(at, by, it): (usize, u32, &Event)| {
                at < e.start_index(w[1]) && nodes(w[2]).contains(&by) && it.ballot() > parse_ballot(w[1])
            };
            (w[0], w[1]) == (w[4], w[3])
                && !e.all(Save, "Promise").any(is_higher)
                && could_win(e, w[0], owner(w[1]), w[2], e.start_index(w[1]))
        },
    ),
    (
        "Could <v> have been chosen[?] <l> had accepted nothing until <n> accepted <b>. Suppose that <n> had started its ballot before that, \
         and that those nodes had promised and accepted it before receiving any other message. A simulation of that \
         order chooses <v>.",
        |e, w| {
            let branch = e.of(Save, "Accept", w[3]).find(|(_, by, _)| *by == node(w[2]));
            w[0] == w[5] && branch.is_some_and(|(at, ..)| could_win(e, w[0], node(w[4]), w[1], at))
        },
    ),
    ("But <n> was cut off from <l>: their messages were lost.", |e, w| {
        each(w[1], |other| ballots(e).into_iter().any(|it| owner(it) == node(w[0]) && is_cut_off(e, it, other)))
    }),
];

fn is_cut_off(e: &Evidence<'_>, ballot: &str, node: u32) -> bool {
    let mut lost = e.of(Lose, "Prepare", ballot).chain(e.of(Lose, "Promise", ballot));
    lost.any(|(_, by, it)| by == node || it.peer == Some(node)) && !e.promises(ballot).contains_key(&node)
}

const QUESTIONS: &[Form] = &[
    ("In your last run <l> proposed.", |e, w| nodes(w[0]) == ballots(e).into_iter().map(owner).collect()),
    ("As acceptors, <l> promised or accepted a ballot.", |e, w| each(w[0], |node| e.promised(node).is_some())),
    ("As learners, <l> learned the chosen value.", |e, w| {
        nodes(w[0]) == e.all(Tell, "Decided").map(|it| it.1).collect()
    }),
    ("Your last run had <n> ballots?, in this order:", |e, w| w[0] == ballots(e).len().to_string()),
    (
        "<b>: <n> promises?, (?:proposed no value|<v>)(, chosen in this ballot)?(, accepted by no node)?\
         (, also accepted by a majority)?",
        |e, w| {
            e.promises(w[0]).len().to_string() == w[1]
                && e.value(w[0]).unwrap_or_default() == w[2]
                && (w[3].is_empty() || is_chosen(e, w[0], w[2]))
                && (w[5].is_empty() || e.accepted(w[0]).len() >= e.majority())
                && (w[4].is_empty() || e.accepted(w[0]).is_empty())
        },
    ),
    ("With <n> nodes, a majority is <n>, so <n> may be down.", |e, w| {
        let all = e.trace.header.nodes.len();
        [all, e.majority(), all - e.majority()].map(|count| count.to_string()) == *w
    }),
    ("In your last run the trace shows no ballot accepted by a majority.", |e, _| e.chosen().is_none()),
    ("In your last run <l> chose <v> in <b>.", chose),
    ("A majority also accepted <b>: of that majority, <l> promised <b> and reported <v>.", |e, w| {
        e.accepted(w[0]).len() >= e.majority()
            && each(w[1], |node| e.promises(w[2]).get(&node) == Some(&Some((w[0], w[3]))))
    }),
    ("The higher ballot <b> was promised by <l>: <l> belonged to both majorities and reported <v>.", |e, w| {
        let (promises, (chosen, end)) = (e.promises(w[0]), e.chosen().unwrap());
        parse_ballot(w[0]) > parse_ballot(chosen)
            && promises.keys().eq(&nodes(w[1]))
            && nodes(w[2]).is_subset(&e.accepted_before(chosen, end))
            && each(w[2], |node| promises[&node].is_some_and(|(_, value)| value == w[3]))
    }),
    (r"In your last run <n> ballots completed phase 1 but were not accepted by a majority: ([\d, .]+).", |e, w| {
        w[1].split(", ").count().to_string() == w[0]
            && w[1]
                .split(", ")
                .all(|ballot| e.promises(ballot).len() == e.majority() && e.accepted(ballot).len() < e.majority())
    }),
    ("A majority accepted <b> before a higher ballot reached it.", |e, w| e.accepted(w[0]).len() >= e.majority()),
    // These sentences make no claim about the trace; they refer the reader to a race.
    ("In your last run no proposer is recorded as adopting another value. 'B_wins' shows one that does.", |_, _| true),
    ("Your last run was not a livelock: 'livelock 8000 8001 red blue' creates one.", |_, _| true),
];

const STEPS: &[Form] = &[
    ("A client calls <l> to propose <v>.", |e, w| each(w[0], |node| e.was_asked(node, w[1], usize::MAX))),
    ("<n> has accepted <v>, but has not learned that it is chosen.", |e, w| {
        is_unaware(e, w) && e.all(Save, "Accept").any(|(_, by, it)| by == node(w[0]) && is(&it.about.value, w[1]))
    }),
    ("<n> has not learned that <v> is chosen.", is_unaware),
    ("<n> itself has not accepted this ballot yet.", |e, w| !e.accepted(&e.ballot).contains(&node(w[0]))),
    ("<n> starts ballot <b>.", |e, w| e.of(Tell, "Proposing", w[1]).any(|it| it.1 == node(w[0]))),
    (r"(\w+)\(<b>(?:, <v>)?\) from <l> (?:finally )?reaches <l>.", |e, w| {
        ["", e.value(w[1]).unwrap_or_default()].contains(&w[2])
            && each(w[4], |to| nodes(w[3]).contains(&to) || received(e, w[0], (to, w[3]), |_| true))
    }),
    (r"Accept\(<b>, <v>\) from <n> reaches its own acceptor.", |e, w| {
        e.value(w[0]) == Some(w[1])
            && e.of(Receive, "Accept", w[0]).chain(e.of(Save, "Accept", w[0])).any(|it| it.1 == node(w[2]))
    }),
    (r"(\w+)\(<b>(?:, <v>)?\) from <l> to <l> is (held back|lost|sent)(?:, more than once)?.", |e, w| {
        let kind = [("held back", Hold), ("lost", Lose), ("sent", Send)].into_iter().find(|it| it.0 == w[5]).unwrap().1;
        each(w[3], |from| {
            each(w[4], |to| {
                let mut sends = e.of(Send, w[0], w[1]).filter(|(_, by, it)| *by == from && it.peer == Some(to));
                sends.any(|(.., sent)| e.of(kind, w[0], w[1]).any(|(.., it)| it.message == sent.message))
            })
        })
    }),
    ("<l> promises? to reject lower ballots.", |e, w| each(w[0], |node| e.promised(node) == parse_ballot(&e.ballot))),
    ("<l> accepts? <v>, having promised no higher ballot.", |e, w| {
        e.value(&e.ballot) == Some(w[1])
            && each(w[0], |node| e.accepted(&e.ballot).contains(&node) && e.promised(node) == parse_ballot(&e.ballot))
    }),
    ("<l> rejects? the ballot, having promised <b>.", |e, w| {
        parse_ballot(w[1]) > parse_ballot(&e.ballot) && each(w[0], |node| e.promised(node) == parse_ballot(w[1]))
    }),
    ("<n> receives Promise from <l> for <b>, reporting (?:nothing|<v> in <b>).", |e, w| {
        let reports =
            |it: &Event| [&it.about.value, &it.about.accepted].map(|it| it.as_deref().unwrap_or("")) == w[3..];
        w[2] == e.ballot && received(e, "Promise", (node(w[0]), w[1]), reports)
    }),
    ("<n> receives Accepted from <l> for <b>.", |e, w| {
        w[2] == e.ballot && received(e, "Accepted", (node(w[0]), w[1]), |_| true)
    }),
    ("<n> receives Reject from <l> for <b>, reporting a promise for <b>.", |e, w| {
        w[2] == e.ballot && received(e, "Reject", (node(w[0]), w[1]), |it| is(&it.about.promised, w[3]))
    }),
    ("<l> have promised: <n> of <n> are a majority.", |e, w| {
        counts(e, w[0], &w[1..]) && e.promises(&e.ballot).into_keys().eq(nodes(w[0]))
    }),
    ("<l> have accepted: <n> of <n> are a majority.", |e, w| {
        counts(e, w[0], &w[1..]) && nodes(w[0]).is_subset(&e.accepted(&e.ballot))
    }),
    ("A majority has now accepted <b>, so <v> is chosen.", |e, w| is_chosen(e, w[0], w[1])),
    ("<l> learns? that <v> is chosen.", learned),
    // Rules of the protocol: they name no node, ballot or value.
    (r"(?:A proposer|Acceptors do)[^\d.]+.", |_, _| true),
];

static FORMS: LazyLock<Vec<(Regex, Form)>> = LazyLock::new(|| {
    let compile = |form: Form| (Regex::new(&format!("^{}(?: |$)", pattern(form.0))).unwrap(), form);
    [BALLOTS, RESULTS, QUESTIONS, STEPS].concat().into_iter().map(compile).collect()
});

/// The regular expression of a form.
pub(super) fn pattern(form: &str) -> String {
    let groups = [
        (".", r"\."),
        ("<b>", r"([0-9]+\.[0-9]+)"),
        ("<n>", "([0-9]+)"),
        ("<l>", "(no node|[0-9]+(?:(?:, [0-9]+)* and [0-9]+)?)"),
        ("<v>", "'([^']*)'"),
    ];
    groups.iter().fold(form.to_owned(), |pattern, (short, long)| pattern.replace(short, long))
}

#[test]
fn every_sentence_about_a_random_run_is_true() {
    let runs: u64 = std::env::var("SYNOD_TEST_EXPLAINED_RUNS").map_or(400, |runs| runs.parse().unwrap());
    let check = |name: String, trace: &Trace| {
        let forms = check_explanation(trace).and_then(|forms| Ok([forms, check_steps(trace)?].concat()));
        forms.map_err(|wrong| format!("{name}: {wrong}"))
    };
    let mut results: Vec<_> =
        (0..runs).into_par_iter().map(|seed| check(format!("seed {seed}"), &random_run(seed, FAULTS))).collect();
    results.extend(RECORDED.map(|name| check(name.to_owned(), &recorded(name))));
    let wrong: Vec<&str> = results.iter().filter_map(|result| result.as_ref().err()).map(String::as_str).collect();
    assert!(
        wrong.is_empty(),
        "{} runs have a wrong sentence:\n{}",
        wrong.len(),
        wrong[..wrong.len().min(30)].join("\n")
    );
    let checked: Vec<&str> = results.into_iter().flatten().flatten().collect();
    let proofs = checked.iter().filter(|form| form.starts_with("Could")).count();
    eprintln!("{runs} runs, {} claims, {proofs} counterfactuals", checked.len());
    // Two sentence patterns occur only after a crash during one particular write, which few runs have.
    let forms = FORMS
        .iter()
        .map(|(_, form)| form.0)
        .filter(|form| !["Yet <l> learned <v>.", "<n> proposed <v>."].contains(form));
    assert_eq!(forms.filter(|form| !checked.contains(form)).collect::<Vec<_>>(), [""; 0], "no run had these sentences");
}

#[test]
fn explanation_reports_no_false_violation_after_disk_loss_or_restart() {
    (0..200).into_par_iter().for_each(|seed| {
        let text = explain::paragraphs(&random_run(seed, "all")).unwrap_or_default().join(" ");
        assert!(!text.contains("Two values") && !text.contains("do not justify"), "seed {seed}: {text}");
    });
}

#[test]
fn fast_ballots_are_not_explained_by_the_classic_rules() {
    let (_, trace) = sim::traced(1, sim::Options { steps: 400, faults: "none".parse().unwrap(), ..<_>::default() });
    assert!(explain::paragraphs(&trace).unwrap().concat().starts_with("These production nodes use fast ballots"));
    for step in steps::of(&trace, &Picture::of(&trace, Scope::Fitting, usize::MAX)) {
        assert!(!step.why.contains("majority") && step.chosen.is_none(), "{} {}", step.what, step.why);
    }
}

/// A negative control: with any node or value replaced, an explanation must fail the check.
#[test]
fn claim_checker_rejects_falsified_sentences() {
    let words = Regex::new("800[0-4]|red|blue").unwrap();
    for name in ["A_wins", "B_wins", "BB_wins"] {
        let trace = recorded(name);
        let text = explain::paragraphs(&trace).unwrap().join(" ");
        for word in words.find_iter(&text) {
            let other = if word.as_str().starts_with('8') { "8009" } else { "green" };
            let false_text = format!("{}{other}{}", &text[..word.start()], &text[word.end()..]);
            assert!(check(&mut evidence(&trace).unwrap(), &false_text).is_err(), "{false_text}");
        }
    }
}

/// A simulated run that ends with the instance that has the most ballots. A third of the runs are truncated.
fn random_run(seed: u64, faults: &str) -> Trace {
    let options = sim::Options { steps: 400, faults: faults.parse().unwrap(), ..sim::Options::default() };
    // These seeds use only classic ballots.
    let (_, mut trace) = sim::traced(3 * seed, options);
    let begun: Vec<_> =
        trace.events.iter().filter(|it| it.is(Tell, "Proposing")).map(|it| it.about.instance.clone()).collect();
    let contested = begun.iter().max_by_key(|&name| begun.iter().filter(|&other| other == name).count()).unwrap();
    trace.events.retain(|it| it.about.instance == *contested || !(it.is(Tell, "Proposing") || it.is(Send, "Prepare")));
    if seed.is_multiple_of(3) {
        let own: Vec<usize> =
            (0..trace.events.len()).filter(|&at| trace.events[at].about.instance == *contested).collect();
        trace.events.truncate(own[own.len() / 2]);
    }
    trace
}

fn evidence(trace: &Trace) -> Option<Evidence<'_>> {
    let instance = trace.events.iter().rfind(|it| it.is(Tell, "Proposing"))?.about.instance.as_deref()?;
    let seen = (0..trace.events.len()).filter(|&at| is(&trace.events[at].about.instance, instance)).collect();
    Some(Evidence { trace, instance, seen, ballot: String::new() })
}

/// The patterns that the sentences matched, or the first false sentence.
type Checked = Result<Vec<&'static str>, String>;

fn check_explanation(trace: &Trace) -> Checked {
    let Some(mut evidence) = evidence(trace).filter(|it| !ballots(it).is_empty()) else { return Ok(Vec::new()) };
    let mut texts = explain::paragraphs(trace).ok_or("no explanation")?;
    let count = |text: &String| {
        text.split_once(" more ballot").map_or_else(|| text.starts_with("Ballot").into(), |it| node(it.0))
    };
    if texts.iter().map(count).sum::<u32>() as usize != ballots(&evidence).len() {
        return Err(format!("the ballots are {:?}: {texts:?}", ballots(&evidence)));
    }
    let story = Story::of(trace);
    // The first paragraph of an answer is the general rule.
    texts.extend(Question::ALL.iter().flat_map(|(_, question)| answer(*question, story.as_ref()).split_off(1)));
    let forms = texts.iter().map(|text| check(&mut evidence, text.trim_start_matches("In your last run:")));
    Ok(forms.collect::<Result<Vec<_>, _>>()?.concat())
}

/// Checks each step's sentences and cells against the events up to it.
fn check_steps(trace: &Trace) -> Checked {
    let Some(Evidence { instance, .. }) = evidence(trace) else { return Ok(Vec::new()) };
    let is_kept =
        |it: &&Event| is(&it.about.instance, instance) || matches!(it.kind, Kind::Crash | Kind::Start | Kind::Sync);
    let trace = &Trace { header: trace.header.clone(), events: trace.events.iter().filter(is_kept).cloned().collect() };
    let picture = Picture::of(trace, Scope::Fitting, usize::MAX);
    let (mut e, mut forms) = (Evidence { trace, instance, seen: Vec::new(), ballot: String::new() }, Vec::new());
    for (step, row) in steps::of(trace, &picture).iter().zip(&picture.rows) {
        e.seen.extend(&step.events);
        let facts = &trace.events[row.first].about;
        if facts.instance.is_some() {
            e.ballot = facts.ballot.clone().unwrap_or_default();
            let receivers = step.what.split_once("reaches ").map_or("", |(_, nodes)| nodes.trim_end_matches('.'));
            forms.extend(check(&mut e, &format!("{} {}", step.what, step.why.replace("Each receiver", receivers)))?);
        }
        for cells in step.nodes.iter().filter(|cells| step.messages.iter().any(|message| message.to == cells.node)) {
            let mut records = e.all(Save, "Promise").chain(e.all(Save, "Accept")).filter(|it| it.1 == cells.node);
            let last = e.all(Save, "Accept").filter(|it| it.1 == cells.node).max_by_key(|it| it.0);
            let accepted = last.map_or((&None, &None), |(.., it)| (&it.about.ballot, &it.about.value));
            let shown =
                (cells.promised.as_deref().and_then(parse_ballot), (&cells.accepted_ballot, &cells.accepted_value));
            if shown != (e.promised(cells.node), accepted) && !records.any(|it| e.is_interrupted(it.0)) {
                return Err(format!("{cells:?} after: {}", step.what));
            }
        }
    }
    Ok(forms)
}

fn check(evidence: &mut Evidence<'_>, text: &str) -> Checked {
    let (mut rest, mut forms) = (text.trim(), Vec::new());
    while !rest.is_empty() {
        let found = FORMS.iter().find(|(pattern, _)| pattern.is_match(rest));
        let (pattern, (form, holds)) = found.ok_or_else(|| format!("no form for \"{rest}\" in: {text}"))?;
        let groups = pattern.captures(rest).unwrap();
        let words: Vec<&str> = groups.iter().map(|group| group.map_or("", |group| group.as_str())).collect();
        if form.starts_with("Ballot") {
            evidence.ballot = words[1].to_owned();
        }
        if !holds(evidence, &words[1..]) {
            return Err(format!("\"{}\" is false in: {text}", words[0]));
        }
        forms.push(*form);
        rest = &rest[words[0].len()..];
    }
    Ok(forms)
}

pub(super) fn node(text: &str) -> u32 {
    text.parse().unwrap()
}

pub(super) fn nodes(list: &str) -> Nodes {
    list.split([',', ' ']).filter_map(|word| word.parse().ok()).collect()
}

pub(super) fn each(list: &str, holds: impl FnMut(u32) -> bool) -> bool {
    !nodes(list).is_empty() && nodes(list).into_iter().all(holds)
}

fn is_majority(e: &Evidence<'_>, list: &str) -> bool {
    nodes(list).len() >= e.majority() && each(list, |node| e.trace.header.nodes.contains(&node))
}

/// Whether `list` is a majority, and `numbers` are its length and the cluster size.
fn counts(e: &Evidence<'_>, list: &str, numbers: &[&str]) -> bool {
    is_majority(e, list) && [nodes(list).len(), e.trace.header.nodes.len()].map(|count| count.to_string()) == *numbers
}

/// The ballots that were started without being interrupted by a crash.
fn ballots<'a>(e: &Evidence<'a>) -> BTreeSet<&'a str> {
    let begun = e.all(Save, "Promise").filter(|it| !e.is_interrupted(it.0));
    begun.filter_map(|(.., it)| it.about.ballot.as_deref()).collect()
}

/// Whether node `w[0]` proposed value `w[1]` in the current ballot, after a majority promised.
fn proposed(e: &Evidence<'_>, w: &[&str]) -> bool {
    owner(&e.ballot) == node(w[0]) && e.value(&e.ballot) == Some(w[1]) && e.promises(&e.ballot).len() == e.majority()
}

/// Whether exactly the nodes `w[0]` accepted value `w[1]` in the current ballot.
fn accepted(e: &Evidence<'_>, w: &[&str]) -> bool {
    e.accepted(&e.ballot) == nodes(w[0]) && e.value(&e.ballot) == Some(w[1])
}

fn is_chosen(e: &Evidence<'_>, ballot: &str, value: &str) -> bool {
    e.chosen().is_some_and(|(chosen, _)| chosen == ballot) && e.value(ballot) == Some(value)
}

/// Whether the nodes `w[0]` were the first majority, and chose value `w[1]` in ballot `w[2]`.
fn chose(e: &Evidence<'_>, w: &[&str]) -> bool {
    is_chosen(e, w[2], w[1]) && e.accepted_before(w[2], e.chosen().unwrap().1) == nodes(w[0])
}

/// Whether the nodes `w[0]` learned value `w[1]`.
fn learned(e: &Evidence<'_>, w: &[&str]) -> bool {
    each(w[0], |node| e.all(Tell, "Decided").any(|(_, by, it)| by == node && is(&it.about.value, w[1])))
}

fn is_unaware(e: &Evidence<'_>, w: &[&str]) -> bool {
    !learned(e, w) && e.chosen().is_some_and(|(ballot, _)| e.value(ballot) == Some(w[1]))
}

/// Whether `to` has received a matching message of the current ballot from each node in `from`.
fn received(e: &Evidence<'_>, name: &str, (to, from): (u32, &str), fits: impl Fn(&Event) -> bool) -> bool {
    each(from, |from| e.of(Receive, name, &e.ballot).any(|(_, by, it)| by == to && it.peer == Some(from) && fits(it)))
}

fn could_win(e: &Evidence<'_>, value: &str, proposer: u32, list: &str, branch: usize) -> bool {
    is_majority(e, list)
        && e.was_asked(proposer, value, usize::MAX)
        && !e.all(Save, "Accept").any(|(at, by, _)| at < branch && nodes(list).contains(&by))
        && e.would_win(value, proposer, &nodes(list), branch)
}
