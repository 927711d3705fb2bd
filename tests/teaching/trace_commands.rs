//! Traces of real nodes: recording, merging in causal order, drawing, explaining and saving.

use std::collections::BTreeMap;
use std::fs;
use std::process::Stdio;
use std::time::Duration;

use resvg::tiny_skia::Pixmap;
use serde_json::Value as Json;
use synod::api::StrongStatus;
use synod::api::TracePage;
use synod::lab::trace::merge::{Part, merge};
use synod::lab::trace::{Kind, Trace};
use synod::protocol::clock::Relation;
use synod::protocol::faults::BAD_OPTION;
use synod::xmlrpc::Value;
use tempfile::TempDir;

use crate::support::nodes::{Nodes, fault};
use crate::support::process::Process;
use crate::support::security::client;
use crate::support::shell::{Sandbox, Shell};
use crate::support::wait_for;

/// Fetches a node's whole trace, page by page.
pub(crate) fn all(nodes: &Nodes, node: usize) -> Part {
    let (mut rows, mut next) = (Vec::new(), 0);
    loop {
        let page: TracePage = nodes.client(node).call("lab.trace", &(next, 50)).unwrap();
        assert!(page.on && page.lost == 0 && page.next >= next && page.last >= page.next);
        if page.events.is_empty() {
            return Part { node: nodes.ports.at(node).into(), offset_us: 0, rows };
        }
        assert!(page.events.iter().zip(next..).all(|(row, seq)| row.seq == seq));
        next = page.next;
        rows.extend(page.events);
    }
}

#[test]
fn node_traces_merge_in_causal_order() {
    let nodes = Nodes::lab(3);
    wait_for("a leader", || {
        let status = |node| nodes.client(node).call::<_, StrongStatus>("bully.status", &()).unwrap();
        nodes.all().all(|node| status(node).leader.is_some())
    });
    nodes.propose(0, 5, "default");
    nodes.wait_learned("default", "5");
    let ids: Vec<u32> = nodes.all().map(|node| nodes.ports.at(node).into()).collect();
    let trace = merge(ids, nodes.all().map(|node| all(&nodes, node)).collect());
    let parsed = |id: &str| {
        let (from, count) = id.split_once(':').unwrap();
        (from.to_owned(), count.parse::<u64>().unwrap())
    };
    let sends = trace.events.iter().filter(|event| event.kind == Kind::Send);
    let last_sent: BTreeMap<String, u64> = sends.map(|event| parsed(event.message.as_ref().unwrap())).collect();
    let mut sent = BTreeMap::new();
    let mut received = 0;
    for event in &trace.events {
        match (event.kind, &event.message) {
            (Kind::Send, Some(id)) => assert!(sent.insert(id.clone(), event).is_none(), "{id} is sent twice"),
            (Kind::Receive, Some(id)) => {
                let Some(send) = sent.get(id) else {
                    // The nodes are read one after another, so the sender's trace was fetched before it sent this
                    // message.
                    let (from, count) = parsed(id);
                    assert!(last_sent[&from] < count, "{id} is received before it is sent: {event:?}");
                    continue;
                };
                assert_eq!(send.compare(event), Some(Relation::Before), "{send:?} {event:?}");
                assert_eq!((send.name.as_ref(), send.peer), (event.name.as_ref(), event.node));
                received += 1;
            }
            _ => {}
        }
    }
    assert!(received >= 8, "{received}");
    let names = ["Proposing", "Prepare", "Promise", "Accept", "Accepted", "Decided", "Coordinates", "log.prepare"];
    for name in names {
        assert!(trace.events.iter().any(|event| event.name.as_deref() == Some(name)), "{name}");
    }
    assert!(trace.events.iter().all(|event| event.name.as_deref() != Some("bully.heartbeat")));
    // With tracing off a node records nothing, and clearing empties its trace.
    let _: Value = nodes.client(0).call("lab.trace.switch", &(false,)).unwrap();
    let _: Value = nodes.client(0).call("lab.trace.clear", &()).unwrap();
    nodes.propose(0, 6, "unseen");
    let page: TracePage = nodes.client(0).call("lab.trace", &(0, 1000)).unwrap();
    assert!(!page.on && page.events.is_empty());
    let refused = fault(nodes.client(0).call::<_, Value>("lab.trace", &(0, 1001)));
    assert_eq!(refused.code, BAD_OPTION.code);
}

#[test]
fn a_lossy_link_and_a_gate_are_in_the_trace() {
    let nodes = Nodes::lab(3);
    let port = |node| i32::from(nodes.ports.at(node));
    let _: Value = nodes.client(0).call("lab.link.cut", &(port(1),)).unwrap();
    nodes.hold(0, "accept", [2]);
    let proposal = nodes.start_proposal(0, "x");
    nodes.wait_held(0, "accept", [2]);
    nodes.release(0, "accept", [2]);
    proposal.join().unwrap().unwrap();
    let rows = all(&nodes, 0).rows;
    let has = |kind, name: &str, to| {
        rows.iter().any(|row| row.kind == kind && row.name.as_deref() == Some(name) && row.peer == Some(to))
    };
    assert!(has(Kind::Lose, "Prepare", nodes.ports.at(1).into()));
    assert!(has(Kind::Hold, "Accept", nodes.ports.at(2).into()));
    assert!(has(Kind::Release, "Accept", nodes.ports.at(2).into()));
}

/// Runs a script, and returns the JSON output of each command.
#[track_caller]
fn objects(shell: Shell, script: &str) -> Vec<Json> {
    let ran = shell.with(["--output", "json"]).run(script);
    ran.success().into_iter().map(|line| serde_json::from_str(line).unwrap()).collect()
}

fn lines(object: &Json, member: &str) -> String {
    let lines = object[member].as_array().unwrap_or_else(|| panic!("{member}: {object}"));
    lines.iter().map(|line| line.as_str().unwrap()).collect::<Vec<_>>().join(" ")
}

/// Every race is drawn on request, explained, saved, and drawn again from the file.
#[test]
fn races_are_drawn_explained_and_saved() {
    let sandbox = Sandbox::new();
    let files = TempDir::new().unwrap();
    let [p0, p1] = [0, 1].map(|node| sandbox.port(node));
    let file = |name: &str| files.path().join(name).display().to_string();
    let saved = file("run.jsonl");
    let races = ["A_wins", "B_wins", "BB_wins", "livelock"];
    let mut script = String::new();
    for (race, ending) in races.into_iter().zip(["svg", "html", "mmd", "log"]) {
        let diagram = if race == "A_wins" { "set diagram on\nset diagram off\n" } else { "" };
        script.push_str(&format!(
            "{diagram}{race} {p0} {p1} red blue --diagram\nexplain\nexplain adopt\ndiagram {}\ntrace save {saved}\n\
             diagram --from {saved}\nrestart\n",
            file(&format!("{race}.{ending}"))
        ));
    }
    let objects = objects(sandbox.shell(), &script);
    for (race, expected) in races.into_iter().zip([
        "had started its ballot before that, and that those nodes had promised and accepted it",
        "A simulation of that order chooses 'blue'.",
        "A simulation of that order chooses 'red'.",
        "a majority, and it is chosen.",
    ]) {
        let at = objects.iter().position(|object| object["command"].as_str().unwrap().starts_with(race)).unwrap();
        let picture = objects[at]["diagram"].as_str().unwrap();
        assert!(picture.contains("✓ 3 of 5") && picture.contains("◎") && picture.contains('▶'), "{picture}");
        assert!(picture.lines().all(|line| line.chars().count() <= 80), "{picture}");
        let text = lines(&objects[at + 1], "explanation");
        assert!(text.contains(expected) && text.contains(&format!("1.{p0}")), "{race}: {text}");
        assert!(lines(&objects[at + 2], "explanation").contains("In your last run"), "{race}");
        let from_file = objects[at + 5]["diagram"].as_str().unwrap();
        assert!(from_file.contains("✓ 3 of 5"), "{from_file}");
    }
    let trace = Trace::read(&fs::read_to_string(&saved).unwrap()).unwrap();
    assert_eq!(trace.header.nodes.len(), 5);
    for (name, begins) in [
        ("A_wins.svg", "<svg "),
        ("B_wins.html", "<!DOCTYPE html>"),
        ("BB_wins.mmd", "sequenceDiagram"),
        ("livelock.log", "(?<host>"),
    ] {
        assert!(fs::read_to_string(file(name)).unwrap().starts_with(begins), "{name}");
    }
    let wrong = Shell::connect(p0).commands(["diagram --from nowhere.jsonl"]);
    assert_eq!(wrong.code, Some(3), "no process listens any more: {wrong:?}");
}

#[test]
fn happened_before_compares_events_by_id() {
    let nodes = Nodes::lab(3);
    let shell = || Shell::connect(nodes.ports.at(0));
    let first = nodes.ports.at(0);
    let objects = objects(shell(), &format!("set value 5 on {first}\ntrace show 400\n"));
    let events = objects[1]["events"].as_array().unwrap();
    let find =
        |kind: &str, name: &str| events.iter().find(|event| event["kind"] == kind && event["name"] == name).unwrap();
    let send = find("send", "Prepare");
    let receive =
        events.iter().find(|event| event["kind"] == "receive" && event["message"] == send["message"]).unwrap();
    let lane = nodes.all().find(|&node| receive["node"] == nodes.ports.at(node)).unwrap();
    let (one, other) = (send["message"].as_str().unwrap(), format!("{}:{}", receive["node"], receive["clock"][lane]));
    let compare = |one: &str, other: &str| shell().commands([format!("happened-before {one} {other}")]);
    let sentence = |text: &str| format!("{one} happened before {other}: {text}");
    assert_eq!(compare(one, &other).success()[2], sentence("it may have caused it."));
    assert_eq!(compare(&other, one).success()[2], sentence("it may have caused it."));
    assert_eq!(compare(one, one).success()[2], format!("{one} and {one} are the same event."));
    compare(one, "1:1").assert_stderr(&["event 1:1 not found"]);
    let strange = shell().commands(["diagram picture.bmp"]);
    assert_eq!(strange.code, Some(2));
    strange.assert_stderr(&["must end in .png, .pdf, .svg, .html, .mmd"]);
}

#[test]
fn explain_describes_a_leader_failure_and_a_write() {
    let sandbox = Sandbox::new();
    let mut session = sandbox.shell().with(["--output", "json"]).session();
    let mut ask = |command: &str| -> Json { serde_json::from_str(&session.send(command, "{")[0]).unwrap() };
    ask("put color red");
    let text = lines(&ask("explain"), "explanation");
    assert!(text.contains("it became entry") && text.contains("a majority: the entry is committed"), "{text}");
    let leader = ask("leader")["leader"].clone();
    ask(&format!("crash {leader}"));
    wait_for("another leader", || {
        let now = &ask("leader")["leader"];
        now.is_u64() && *now != leader
    });
    let text = lines(&ask("explain"), "explanation");
    assert!(text.contains(&format!(" lost contact with {leader}")) && text.contains(" won: "), "{text}");
    assert!(text.contains(&format!("{leader} crashed")) && text.contains("promised it, "), "{text}");
    let picture = ask("diagram");
    let picture = picture["diagram"].as_str().unwrap();
    assert!(picture.contains("crashes") && picture.contains("leads, epoch") && !picture.contains("dht."), "{picture}");
    let text = lines(&ask("explain roles"), "explanation");
    assert!(text.contains("A proposer runs ballots") && text.contains("run 'B_wins'"), "{text}");
    session.close();
}

#[test]
fn the_election_is_explained_at_once_and_the_next_write_without_it() {
    let sandbox = Sandbox::new();
    let mut session = sandbox.shell().with(["--output", "json"]).session();
    let mut ask = |command: &str| -> Json { serde_json::from_str(&session.send(command, "{")[0]).unwrap() };
    ask(&format!("set value 5 on {}", sandbox.port(0)));
    ask("put color red");
    let leader = ask("leader")["leader"].clone();
    ask(&format!("crash {leader}"));
    let text = lines(&ask("explain"), "explanation");
    assert!(text.contains(&format!("{leader} crashed")) && !text.contains("it became entry"), "{text}");
    ask("put color blue");
    let text = lines(&ask("explain"), "explanation");
    assert!(!text.contains("crashed") && text.contains("it became entry"), "{text}");
    // The votes of a crashed proposer are still known.
    if leader != sandbox.port(0) {
        ask(&format!("crash {}", sandbox.port(0)));
    }
    let text = lines(&ask("explain ballots"), "explanation");
    assert!(text.contains("3 promises, '5', chosen in this ballot"), "{text}");
    session.close();
}

#[test]
fn explain_and_diagram_describe_the_last_operation_with_its_outcome() {
    let sandbox = Sandbox::new();
    let [p0, p1, p2] = [0, 1, 2].map(|node| sandbox.port(node));
    let mut session = sandbox.shell().with(["--output", "json"]).session();
    let mut ask = |command: &str| -> Json { serde_json::from_str(&session.send(command, "{")[0]).unwrap() };
    ask("put color red");
    let mut check = |command: &str, explained: &str, picture: &str| {
        ask(command);
        let (explanation, diagram) = (lines(&ask("explain"), "explanation"), lines(&ask("diagram"), "lines"));
        assert!(explanation.contains(explained) && !explanation.contains(" won"), "{command}: {explanation}");
        assert!(diagram.contains(picture) && !diagram.contains("Candidacy"), "{command}: {diagram}");
        diagram
    };
    check("register write r 5", "stored '5' with timestamp 1.", "Store 5");
    check("register read r", "reported '5'", "has 5");
    check("get color", "A read adds no entry", "Am I still the leader?");
    check("lock door me 600", "the lock was granted", "Accept entr");
    let demo = check("mutex demo 2", "Cy is granted the lock", "Grant (Bob");
    assert!(demo.matches("Release (").count() == 2 && !demo.contains("Accept"), "{demo}");
    check("dht set k v", "Route: ", "Store 'k'");
    check("board eventual post hello", "of the eventual board", "Post hello");
    check(&format!("accounts open A 9 on {p1}"), "without consensus", "client calls tpc.open");
    check(&format!("accounts open B 0 on {p2}"), "the call completed", "responds to client: ok");
    check(&format!("transfer 5 from A on {p1} to B on {p2} by {p0}"), "all votes were yes", "Commit 1.");
    check("status", "all votes were yes", "Commit 1.");
    session.close();
}

#[test]
fn explain_teaches_refusals_and_never_returns_to_an_earlier_operation() {
    let sandbox = Sandbox::new();
    let [p0, p1, p2, p3, p4] = [0, 1, 2, 3, 4].map(|node| sandbox.port(node));
    let mut session = sandbox.shell().with(["--output", "json", "--keep-going"]).session();
    let mut ask = |command: &str| -> Json { serde_json::from_str(&session.send(command, "{")[0]).unwrap() };
    ask("create notes");
    ask(&format!("crash {p4}"));
    let mut check = |commands: &str, phrases: &[&str]| {
        commands.lines().for_each(|command| _ = ask(command));
        let text = lines(&ask("explain"), "explanation");
        assert!(phrases.iter().all(|it| text.contains(it)) && !text.contains("crashed"), "{commands}: {text}");
    };
    check(&format!("board post hi on {p4}"), &["did not succeed", "no call"]);
    check(&format!("start {p4}\nelect {p4}"), &[]);
    check("create notes", &["files.create 'notes'", "it was refused", "ALREADY EXISTS"]);
    Shell::connect(p1).commands(["put other 1"]).success();
    check("", &["kv.put 'other'", "the call completed"]);
    check(&format!("partition {p0},{p1} | {p2},{p3},{p4}"), &[]);
    wait_for("the minority to notice the partition", || {
        let status: StrongStatus =
            client(&format!("127.0.0.1:{p0}"), Duration::from_secs(30)).call("bully.status", &()).unwrap();
        status.leader.is_none() && status.hears.len() < 2
    });
    check(&format!("board post hi on {p0}"), &["it was refused", "of 5, no majority", "Nothing was written"]);
    check(&format!("set value 5 on {p0}"), &["it was refused: no majority responded", "It sent no Accept"]);
    check(&format!("elect {p0}"), &["did not succeed"]);
    check(&format!("pause {p2}\nput k v on {p2}"), &["may or may not take effect"]);
    ask(&format!("resume {p2}"));
}

#[test]
fn explain_shows_a_later_client_ballot_instead_of_the_shells_race() {
    let nodes = Nodes::lab(3);
    let [p0, p1] = [0, 1].map(|node| nodes.ports.at(node));
    let mut session = Shell::connect(p0).with(["--output", "json"]).session();
    let mut ask = |command: &str| -> Json { serde_json::from_str(&session.send(command, "{")[0]).unwrap() };
    ask(&format!("A_wins {p0} {p1} red blue"));
    for (node, verdict) in [(0, "no chosen value"), (1, "'green' is chosen: 2 of 3")] {
        let _: Value = nodes.client(node).call("prepare", &(7, "mine")).unwrap();
        let _: Value = nodes.client(node).call("accept", &(7, "green", "mine")).unwrap();
        let text = lines(&ask("explain"), "explanation");
        assert!(text.contains(verdict) && !text.contains("'red'"), "{text}");
    }
    let _: Value = nodes.client(0).call("prepare", &(3, "mine")).unwrap();
    let picture = lines(&ask("diagram"), "lines");
    assert!(picture.contains("green") && picture.contains("Reject 3") && !picture.contains("blue"), "{picture}");
    session.close();
}

#[test]
fn slides_have_the_requested_size_theme_and_text() {
    let (nodes, files) = (Nodes::lab(3), TempDir::new().unwrap());
    let trace = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/traces/B_wins.jsonl");
    let draw = |name: &str, options: &str| {
        let file = files.path().join(name);
        let command = format!("diagram '{}' {options} --from '{trace}'", file.display());
        (Shell::connect(nodes.ports.first()).commands([command]), fs::read(file).unwrap_or_default())
    };
    let png = |options| Pixmap::decode_png(&draw("race.png", options).1).unwrap();
    let (light, dark) = (png("--size 640x360"), png("--size 400x300 --dark"));
    assert_eq!([light.width(), light.height(), dark.width(), dark.height()], [640, 360, 400, 300]);
    assert!(light.pixels()[0].red() == 255 && dark.pixels()[0].red() < 40);
    // All digits have the same width, so the images differ only if the text is really drawn.
    assert!(light != png("--size 640x360 --names 9000,9001,9002,9003,9004"));
    let (ran, _) = draw("race.png", "--size 640x360 --names 日,b,c,d,e");
    assert!(ran.stdout.contains("missing from the font") && ran.stderr.is_empty(), "{ran:?}");
    assert!(!draw("race.png", "--size 640x360").0.stdout.contains("missing from the font"));
    let text = |name, options| String::from_utf8_lossy(&draw(name, options).1).into_owned();
    let pdf = text("race.pdf", "--size 1280x720");
    assert!(pdf.starts_with("%PDF") && pdf.contains("/MediaBox [0 0 960 540]") && pdf.contains("DejaVuSans"));
    assert!(text("race.mmd", "").ends_with("responds to client: red\n"));
    assert!(text("race.mmd", "--all").len() > text("race.mmd", "").len());
    for (name, options, complaint) in [
        ("no.png", "--size 9x9", "expected a size such as 1280x720"),
        ("no.png", "--names A,B", "expected 5 comma-separated names"),
        ("no.png", "--drak", "unknown option '--drak'"),
        ("no.html", "--size 800x600", "--size needs a file"),
        ("no.mmd", "--dark", "--dark needs a file"),
    ] {
        let (ran, written) = draw(name, options);
        ran.assert_stderr(&[complaint]);
        assert!(ran.code == Some(2) && written.is_empty(), "{ran:?}");
    }
}

#[test]
fn the_status_can_be_watched() {
    let nodes = Nodes::lab(3);
    let address = format!("127.0.0.1:{}", nodes.ports.first());
    let once = Shell::bare().with(["status", "--connect", &address]).run("");
    assert!(once.success().join("\n").contains("3 of 3 nodes are up"));
    let file = TempDir::new().unwrap();
    let out = file.path().join("out");
    let mut command = std::process::Command::new(env!("CARGO_BIN_EXE_synod"));
    command.args(["status", "--connect", &address, "--watch", "0.1"]).stdin(Stdio::null());
    let process = Process(command.stdout(fs::File::create(&out).unwrap()).spawn().unwrap());
    wait_for("three looks", || fs::read_to_string(&out).unwrap().matches("3 of 3 nodes are up").count() >= 3);
    process.signal("INT");
    let mut process = process;
    assert_eq!(process.wait_exit().code(), Some(0));
}
