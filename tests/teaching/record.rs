//! The lab's record: it outlasts crashes, is the same for every shell and page, and lets the lab check a proposer.

use serde_json::{Value as Json, json};
use synod::rpc::client::Client;
use synod_testkit::sample_or_full;

use crate::python::script;
use crate::support::nodes::{Nodes, SYNOD, address_of};
use crate::support::process::Ran;
use crate::support::shell::{Sandbox, Session, Shell};
use crate::support::{MAX_WAIT, http, wait_for};

/// A lab that a shell has started. In commands and expected texts, `@0` is the first node's port.
struct Lab {
    session: Session,
    sandbox: Sandbox,
}

impl Lab {
    fn new() -> Self {
        Self::in_sandbox(Sandbox::new())
    }

    fn in_sandbox(sandbox: Sandbox) -> Self {
        let mut lab = Self { session: sandbox.shell().with(["--output", "json", "--keep-going"]).session(), sandbox };
        lab.own("status");
        lab
    }

    fn ports(&self, text: &str) -> String {
        (0..5).fold(text.to_owned(), |text, at| text.replace(&format!("@{at}"), &self.sandbox.port(at).to_string()))
    }

    /// Runs commands in the lab's own shell, and returns the output of the last.
    fn own(&mut self, commands: &str) -> Json {
        let commands = self.ports(commands);
        let outputs = commands.split("; ").map(|command| self.session.send(command, "{").concat());
        serde_json::from_str(&outputs.last().unwrap()).unwrap()
    }

    /// Runs a command in a new shell.
    fn fresh(&self, command: &str) -> Json {
        let ran = Shell::connect(self.sandbox.port(0)).with(["--output", "json"]).commands([self.ports(command)]);
        serde_json::from_str(&ran.stdout).unwrap_or_else(|_| panic!("{ran:?}"))
    }

    fn call(&self, node: usize, method: &str, params: Json) -> Json {
        let client = Client::new(&address_of(self.sandbox.port(node)), MAX_WAIT);
        client.call(method, params.as_array().unwrap()).unwrap()
    }

    /// The steps of a page, as text.
    fn steps(&self, path: &str) -> Vec<String> {
        let page = http::get(self.sandbox.port(0), path, &[]).body;
        let list = page.split("Text version").nth(1).unwrap_or_default().split("</ol>").next().unwrap();
        let tag = regex::Regex::new("<[^>]*>").unwrap();
        list.split("<li>").skip(1).map(|item| tag.replace_all(item, "").into_owned()).collect()
    }

    #[track_caller]
    fn assert_says(&self, output: &Json, expected: &[&str]) {
        let text = text(output);
        for part in expected.iter().map(|part| self.ports(part)) {
            let (absent, part) = part.strip_prefix('!').map_or((false, &*part), |part| (true, part));
            assert_ne!(text.contains(part), absent, "{part}: {text}");
        }
    }
}

fn text(output: &Json) -> String {
    let lines = output["lines"].as_array().unwrap().iter().filter_map(Json::as_str);
    Vec::from_iter(lines.flat_map(str::split_whitespace)).join(" ")
}

/// The labels of a diagram's rows.
fn rows(output: &Json) -> Vec<String> {
    let lines = output["diagram"].as_str().unwrap().lines().skip(1);
    lines.map(|line| line.trim_start_matches(|c: char| !c.is_ascii_alphanumeric()).to_owned()).collect()
}

/// Runs a long check as four tests, so that each of them ends well within the time limit on a slow machine.
macro_rules! in_quarters {
    ($check:ident) => {
        in_quarters!($check: first 0, second 1, third 2, fourth 3);
    };
    ($check:ident: $($name:ident $quarter:literal),*) => {
        mod $check {
            $(#[test]
            fn $name() {
                super::$check($quarter);
            })*
        }
    };
}

in_quarters!(new_shells_and_pages_agree_with_a_stock_clients_own_record);
fn new_shells_and_pages_agree_with_a_stock_clients_own_record(quarter: u16) {
    for seed in (quarter..sample_or_full(4, 20)).step_by(4) {
        let lab = Lab::new();
        let ports = lab.sandbox.ports.all();
        let ran =
            Ran::run(script("proposers.py").arg(SYNOD).args([seed, 8].iter().chain(&ports).map(u16::to_string)), "");
        assert_eq!((ran.code, ran.stdout.trim()), (Some(0), "ok"), "seed {seed}: {}", ran.stderr);
    }
}

#[test]
fn a_chosen_value_survives_the_crashes_of_its_acceptors_in_every_view() {
    let mut lab = Lab::new();
    lab.own("prepare 1; accept 1 red on @1,@2,@3; crash @1; crash @2");
    let steps = lab.steps("/stage");
    assert!(steps[2].starts_with(&lab.ports("Accept(1.0, 'red') from Client reaches @1, @2 and @3.")), "{steps:?}");
    assert!(steps.len() == 5 && steps[4].contains("crashes"), "{steps:?}");
    lab.assert_says(&lab.fresh("explain"), &["the acceptance of 'red' in 1.0 is on disk", "'red' is chosen: 3 of 5"]);

    lab.call(0, "propose", json!(["blue"]));
    let explanation = lab.fresh("explain");
    lab.assert_says(&explanation, &["@1, @2 and @3 accepted 'red': 3 of 5 are a majority", "!Only", "!record lacks"]);
    assert_eq!(explanation["explanation"], lab.own("explain")["explanation"]);
    assert_eq!(rows(&lab.fresh("diagram --all"))[0], "Prepare 1.0");

    lab.own("start @1");
    wait_for("the node to learn", || lab.call(1, "status", json!(["default"]))["instances"][0]["value"] == "red");
    for output in [lab.fresh("explain"), lab.own("explain")] {
        lab.assert_says(
            &output,
            &["@1 started again", "@1 received no Commit, and learned 'red' by polling", "!epoch"],
        );
    }
    lab.own("restart");
    for output in [lab.fresh("explain"), lab.own("explain")] {
        lab.assert_says(&output, &["The lab is empty", "!epoch"]);
    }
    wait_for("the page to be empty", || lab.steps("/stage").is_empty());
}

#[test]
fn after_heal_explain_says_how_the_minority_learned_the_value() {
    let mut lab = Lab::new();
    lab.own("partition @0,@1,@2 | @3,@4; set value red on @0; heal");
    let has_learned = |node| lab.call(node, "status", json!(["default"]))["instances"][0]["value"] == "red";
    wait_for("the minority to learn", || has_learned(3) && has_learned(4));
    for output in [lab.fresh("explain"), lab.own("explain")] {
        lab.assert_says(&output, &["@3 and @4 received no Commit, and learned 'red' by polling", "!epoch"]);
    }
}

#[test]
fn two_chosen_values_are_the_headline() {
    let mut lab = Lab::new();
    lab.own("partition @0 | @1 | @2 | @3 | @4");
    for (ballot, value) in [(1, "red"), (2, "blue")] {
        (0..5).for_each(|node| _ = lab.call(node, "prepare", json!([ballot])));
        (0..5).for_each(|node| _ = lab.call(node, "accept", json!([ballot, value])));
    }
    lab.own("heal");
    let proposed = lab.own("set value green on @0");
    lab.assert_says(&proposed, &["a client has broken a rule", "!(ballot 1.0)"]);
    assert!(text(&lab.fresh("explain")).starts_with("Two values are chosen: in ballot 1.0, a majority accepted 'red'"));
    lab.assert_says(&lab.fresh("diagram"), &["⚠ ignores a", "Two values are chosen"]);
    let page = http::get(lab.sandbox.port(0), "/stage", &[]).body;
    assert!(page.contains("Two values are chosen. Step 7 breaks a rule") && !page.contains(" won, "), "{page}");

    let rules = |lab: &Lab| {
        Vec::from_iter(
            lab.call(2, "lab.check", json!([]))["violations"].as_array().unwrap().iter().map(|it| it["rule"].clone()),
        )
    };
    assert_eq!(rules(&lab), ["adoption", "agreement"]);
    lab.call(0, "accept", json!([1, "x", "other"]));
    lab.call(0, "lab.reset", json!([]));
    assert_eq!(rules(&lab), ["adoption", "agreement", "quorum"], "a reset hides nothing from a test");
    lab.assert_says(&lab.fresh("explain"), &["The instance 'default' is empty"]);
    lab.own("restart");
    assert!(rules(&lab).is_empty());
}

#[test]
fn a_gap_is_stated_and_blames_nobody() {
    let mut lab = Lab::new();
    let check = |lab: &Lab, why: &str| {
        (0..3).for_each(|node| _ = lab.call(node, "accept", json!([1, "red"])));
        let checked = lab.call(0, "lab.check", json!([]));
        assert!(checked["violations"] == json!([]) && checked["gaps"].to_string().contains(why), "{why}: {checked}");
        for command in ["explain", "diagram"] {
            lab.assert_says(&lab.fresh(command), &["The record lacks events of @0", why, "!breaks a rule"]);
        }
        wait_for("the page to state the gap", || http::get(lab.sandbox.port(0), "/stage", &[]).body.contains(why));
    };
    lab.own("trace off; prepare 1; trace on");
    check(&lab, "tracing was off");
    lab.own("restart; prepare 1; crash @4; trace clear");
    check(&lab, "the trace was cleared");
    lab.own("start @4; restart");
    assert_eq!(lab.call(0, "lab.check", json!([]))["gaps"], json!([]));

    lab.own("trace off; crash @4; trace on; restart");
    assert_eq!(lab.call(0, "lab.check", json!([]))["gaps"], json!([]), "a node that is down misses nothing");
    lab.own("prepare 1");

    let Lab { session, sandbox } = lab;
    session.close();
    let lab = Lab::in_sandbox(sandbox);
    lab.call(0, "prepare", json!([1, "unused"]));
    assert_eq!(lab.call(0, "lab.check", json!([]))["gaps"], json!([]), "only the stored instance has a gap");
    check(&lab, "older than the record");
}

#[test]
fn a_node_that_was_started_by_hand_returns_its_events_after_a_crash() {
    let mut nodes = Nodes::lab(3);
    let shell = Shell::connect;
    shell(nodes.ports.first()).commands(["prepare 1"]).success();
    nodes.kill(2);
    nodes.call::<Json>(0, "accept", &(1, "red"));
    let checked: Json = nodes.call(0, "lab.check", &());
    assert!(
        checked["violations"] == json!([]) && checked["gaps"][0].to_string().contains("does not respond"),
        "{checked}"
    );
    nodes.start(2);
    nodes.call::<Json>(2, "accept", &(2, "blue"));
    let checked: Json = nodes.call(0, "lab.check", &());
    assert_eq!((&checked["gaps"], &checked["violations"][0]["ballot"]), (&json!([]), &json!("2.0")), "{checked}");
    let ran = shell(nodes.ports.first()).commands(["diagram"]);
    assert!(ran.stdout.contains("crashes") && ran.stdout.contains("Promise 1.0 ✓ 2 of 3"), "{}", ran.stdout);
}

in_quarters!(an_ordinary_proposal_takes_one_row_for_each_broadcast);
fn an_ordinary_proposal_takes_one_row_for_each_broadcast(quarter: u16) {
    let mut lab = Lab::new();
    let expected = "client proposes 5; starts ballot 1.@0; Prepare 1.@0; Promise 1.@0 ✓ 3 of 5; Accept 1.@0 5; \
                    Accepted 1.@0 ✓ 3 of 5; learns 5 is chosen; responds to client: 5";
    for _ in (quarter..sample_or_full(16, 200)).step_by(4) {
        // A node whose regular poll falls into the proposal could learn the value first, which takes another row.
        lab.own("restart; hold learn all -> all; set value 5 on @0");
        wait_for("all messages to arrive", || !lab.own("diagram --all")["diagram"].to_string().contains("sent"));
        let output = lab.own("diagram");
        let diagram = output["diagram"].as_str().unwrap();
        assert_eq!(rows(&output).join("; "), lab.ports(expected), "\n{diagram}");
        assert_eq!(diagram.matches('▶').count(), 8, "\n{diagram}");
    }
}

#[test]
fn the_repeated_rounds_of_a_failing_proposal_share_a_row() {
    let mut lab = Lab::new();
    lab.own("partition @0,@1 | @2,@3,@4; set value 5 on @0");
    let (brief, all) = (rows(&lab.own("diagram")), rows(&lab.own("diagram --all")));
    assert!(brief.iter().any(|row| row.contains("more ballots")) && brief.len() <= 14, "{brief:#?}");
    assert!(all.len() > brief.len(), "{all:#?}");
}

#[test]
fn explain_says_why_a_read_was_stale() {
    let mut lab = Lab::new();
    lab.own("register write x old; register quorum 1 1; partition @0 | @1,@2,@3,@4; register write x new on @0");
    let stale = lab.own("register read x on @2; explain");
    lab.assert_says(&stale, &["This read was stale: it missed 'new'", "Only @0 had stored the write"]);
    let fresh = lab.own("register read x on @0; explain");
    lab.assert_says(&fresh, &["!stale"]);
}

#[test]
fn a_post_to_the_eventual_board_completes_before_its_repair() {
    let mut lab = Lab::new();
    lab.steps("/stage?show=eventual");
    lab.own("partition @1 | @0,@2,@3,@4; board eventual post hello on @1; heal");
    let is_repaired = |step: &String| step.contains("missed updates");
    wait_for("the repair", || lab.steps("/stage?show=eventual").iter().any(is_repaired));
    let steps = lab.steps("/stage?show=eventual");
    let completed = steps.iter().position(|step| step.contains("the call completed"));
    assert!(completed.is_some() && completed < steps.iter().position(is_repaired), "{steps:#?}");
}

#[test]
fn a_correct_proposer_is_not_blamed_once_its_promises_are_discarded() {
    let mut lab = Lab::new();
    lab.own("prepare 1 on @0,@1,@2; accept 1 red on @0,@1,@2; commit 1 red on @1");
    let marks = vec![json!({ "methodName": "lab.trace.mark", "params": ["filler"] }); 1000];
    (0..41).for_each(|_| _ = lab.call(0, "system.multicall", json!([marks])));
    let checked = lab.call(1, "lab.check", json!([]));
    assert!(checked["violations"] == json!([]) && checked["gaps"].to_string().contains("discarded"), "{checked}");
    lab.own("restart; accept 1 red on @0 --force");
    assert_eq!(lab.call(1, "lab.check", json!([]))["violations"][0]["rule"], "quorum");
}

#[test]
fn ballots_are_not_judged_by_the_majority_of_other_acceptors() {
    let mut lab = Lab::new();
    lab.own("prepare 1 on @2,@3,@4; accept 1 red on @2,@3,@4; members remove @4; members remove @3");
    wait_for("the acceptors to change", || {
        (0..3).all(|node| lab.call(node, "status", json!([]))["founders"].as_array().unwrap().len() == 3)
    });
    lab.own("set value blue on @0");
    lab.assert_says(&lab.fresh("explain"), &["the acceptors have changed", "!breaks a rule", "!no majority"]);
    assert_eq!(lab.call(0, "lab.check", json!([]))["violations"], json!([]));
}

#[test]
fn long_values_with_the_same_beginning_are_told_apart() {
    let lab = Lab::new();
    for (ballot, end) in [(1, "a"), (2, "b")] {
        (0..3).for_each(|node| _ = lab.call(node, "prepare", json!([ballot])));
        lab.call(0, "accept", json!([ballot, "x".repeat(300) + end]));
    }
    assert_eq!(lab.call(0, "lab.check", json!([]))["violations"][0]["rule"], "adoption");
}

#[test]
fn a_crash_after_a_race_keeps_the_ballot_that_won() {
    let mut lab = Lab::new();
    lab.own("B_wins @0 @1 red blue; crash @2");
    lab.assert_says(&lab.fresh("explain"), &["a majority, accepted it in 2.@1"]);
    assert!(lab.steps("/stage").last().unwrap().contains("crashes"));
}
