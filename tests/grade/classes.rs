//! `synod grade`: process supervision, reports, whole classes, the starter kit, and the labs other than Paxos.
//!
//! The servers are in `tests/data/grade/labs`. `tests/data/grade/kit` has the solutions that complete the starters.

use std::fs;
use std::net::{TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::LazyLock;
use std::time::Duration;

use serde_json::{Value, json};
use synod_testkit::sample_or_full;
use tempfile::TempDir;

use crate::support::ports::Ports;
#[cfg(target_os = "linux")]
use crate::support::process::Running;
use crate::support::process::{Process, Ran};
use crate::support::wait_for;

pub(crate) const FIXTURES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/data/grade");
/// The timeout in milliseconds for correct servers. It can be long, because correct servers never time out.
const LONG_MS: u32 = 30_000;
/// The timeout in milliseconds for defective servers. It is short, because they often fail by timing out, but it must
/// still cover the steps before the defect shows.
const SHORT_MS: u32 = 2000;

/// The path of the real Python interpreter: wrappers and site packages would take longer to load than the cases run.
pub(crate) static PYTHON: LazyLock<String> = LazyLock::new(|| {
    let found = Ran::run(Command::new("python3").args(["-c", "import sys; print(sys.executable)"]), "");
    format!("{} -S", found.success()[0])
});

/// A teacher's directory, with a directory for the grader's temporary files.
struct Class(TempDir);

impl Class {
    fn new() -> Self {
        let class = Self(TempDir::new().unwrap());
        fs::create_dir(class.path("tmp dir")).unwrap();
        class
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).unwrap()
    }

    /// Adds a group. In `servers`, `SERVER` stands for the lab's test server, and `ARGS` for its usual arguments.
    fn submit(&self, group: &str, lab: &str, timeout_ms: u32, servers: &str) {
        let (from, to) = (Path::new(FIXTURES).join("labs"), self.path(group));
        fs::create_dir_all(&to).unwrap();
        for file in ["common.py", &format!("{lab}.py")] {
            fs::copy(from.join(file), to.join(file)).unwrap();
        }
        let sample = fs::read_to_string(from.join(format!("{lab}.toml"))).unwrap();
        let dialect = sample.split_once("[servers]").unwrap().0;
        let servers =
            servers.replace("ARGS", "{id} {port} {peers}").replace("SERVER", &format!("{} {lab}.py", *PYTHON));
        fs::write(to.join("lab.toml"), format!("patience_ms = {timeout_ms}\n{dialect}[servers]\n{servers}\n")).unwrap();
    }

    fn command(&self, line: &str) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_synod"));
        command.args(line.split_whitespace()).current_dir(&self.0).env("TMPDIR", self.path("tmp dir"));
        command.stdout(Stdio::piped()).stderr(Stdio::piped());
        command
    }

    /// Runs `synod`, and asserts that it leaves no process or temporary file behind.
    fn run(&self, line: &str) -> Ran {
        let output = self.command(line).output().unwrap();
        #[cfg(target_os = "linux")]
        assert_eq!(self.processes(), 0, "{line}");
        assert_eq!(self.files(), 0, "{line}");
        let [stdout, stderr] = [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
        Ran { stdout, stderr, code: output.status.code() }
    }

    fn grade(&self, arguments: &str) -> Value {
        let ran = self.run(&format!("grade --output json {arguments}"));
        serde_json::from_str(&ran.stdout).unwrap_or_else(|_| panic!("{ran:?}"))
    }

    /// The number of processes running in a copy of a submission.
    #[cfg(target_os = "linux")]
    fn processes(&self) -> usize {
        let dirs = fs::read_dir("/proc").unwrap().flatten().flat_map(|entry| fs::read_link(entry.path().join("cwd")));
        dirs.filter(|dir| dir.starts_with(self.path("tmp dir"))).count()
    }

    fn files(&self) -> usize {
        fs::read_dir(self.path("tmp dir")).unwrap().count()
    }
}

fn verdicts(report: &Value) -> Vec<&str> {
    report["cases"].as_array().unwrap().iter().map(|case| case["verdict"].as_str().unwrap()).collect()
}

/// Asserts that the correct server gets all points, and that each defect violates the given rule in the given case.
fn check_lab(lab: &str, defects: &[(&str, &str, &str)]) {
    let class = Class::new();
    // The case "in-doubt" always waits for half of the timeout.
    class.submit("right", lab, if lab == "2pc" { 3000 } else { LONG_MS }, "start = 'SERVER ARGS'");
    let report = class.grade("right");
    assert_eq!([&report["score"], &report["possible"]], [100.0, 100.0], "{report:#}");
    for (defect, case, rule) in defects {
        class.submit(defect, lab, SHORT_MS, &format!("start = 'DEFECT={defect} SERVER ARGS'"));
        let report = class.grade(&format!("{defect} --case {case}"));
        assert_eq!(report["cases"][0]["rule"]["name"], *rule, "{report:#}");
    }
}

#[test]
fn two_phase_commit_is_graded() {
    let defects = [
        ("one-yes", "abort", "unanimous"),
        ("silence-is-yes", "vote-lost", "unanimous"),
        ("never-asks", "coordinator-early", "terminates"),
        ("commits-twice", "decision-doubled", "once"),
        ("gives-up", "in-doubt", "blocks"),
        ("forgets-vote", "participant-restart", "durable"),
        ("forgets-decision", "coordinator-late", "durable"),
        ("no-lock", "overdraft", "isolated"),
    ];
    check_lab("2pc", &defects);
}

#[test]
fn bully_is_graded() {
    let defects = [
        ("never-watches", "leader-down", "replaces"),
        ("does-not-bully", "leader-returns", "recovers"),
        ("waits-for-ever", "winner-down", "restarts"),
        ("asks-all", "messages", "upward"),
    ];
    check_lab("bully", &defects);
}

#[test]
fn boards_are_graded() {
    let defects = [
        ("shows-early", "strong-order", "one-order"),
        ("fixed-leader", "strong-crash", "survives"),
        ("arrival-order", "eventual-order", "converges"),
        ("sends-once", "eventual-partition", "converges"),
        ("no-tie-break", "eventual-conflict", "converges"),
        ("no-tombstones", "eventual-late", "idempotent"),
    ];
    check_lab("board", &defects);
}

#[test]
#[cfg(target_os = "linux")]
fn startup_failures_and_exceeded_limits_are_reported_with_the_cause() {
    let class = Class::new();
    let hog = format!("{} -c 'import time; x = b\"x\" * 40000000; time.sleep(999)'", *PYTHON);
    for (start, setting, expected) in [
        ("echo no such module; exit 3", "", "exited with code 3. Its last output:\\n  no such module"),
        ("sleep 999", "start_seconds = 1", "did not listen"),
        ("sleep 999", "total_seconds = 1", "exceeded its time limit"),
        (&hog, "memory_mb = 30", "more than 30 MB of memory"),
        ("yes > big", "disk_mb = 1", "more than 1 MB of files"),
        ("for n in $(seq 300); do : > $n; done; sleep 999", "disk_mb = 1", "more than 1 MB of files"),
        ("for n in 1 2 3 4 5; do setsid sleep 999 & done", "processes = 4", "more than 4 processes"),
        ("true", "build = 'echo syntax error; false'", "The build exited with code 1"),
    ] {
        class.submit("group", "2pc", LONG_MS, &format!("start = ''': ARGS; {start} '''\n{setting}"));
        let report = class.grade("group --case commit");
        assert!(report["score"].is_null() && report.to_string().contains(expected), "{start}: {report:#}");
        assert_eq!(fs::read_dir(class.path("group")).unwrap().count(), 3, "the submission itself stays as it is");
    }
}

#[test]
#[cfg(target_os = "linux")]
fn grader_leaves_no_process_behind_after_any_signal() {
    for (signal, code) in [("INT", None), ("TERM", Some(130)), ("KILL", None)] {
        let class = Class::new();
        let start = "start = \": ARGS; trap '' INT TERM; (setsid sleep 999 &); exec sleep 999\"\nstart_seconds = 999";
        (0..10).for_each(|group| class.submit(&group.to_string(), "2pc", LONG_MS, start));
        let grader = Running::capture(Process(class.command("grade --all -j 10 0 1 2 3 4 5 6 7 8 9").spawn().unwrap()));
        wait_for("thirty supervisors, servers and daemons", || class.processes() >= 90);
        grader.process.signal(signal);
        assert_eq!(grader.finish().code, code);
        match signal {
            "KILL" => wait_for("the supervisors to clean up", || class.processes() == 0),
            _ => assert_eq!((class.processes(), class.files()), (0, 0)),
        }
    }
}

#[test]
fn placeholders_expand_to_per_link_addresses() {
    let class = Class::new();
    let start = "start = [
        'test -d {data} && SERVER 1 {port.1} {listen.1},{peer.1.2},{peer.1.3}',
        'N={id}; SERVER ${N} {port} localhost:{peerport.2.1},{listen},{peer.3}',
        'SERVER {count} {port} {others},{listen} &',
    ]";
    class.submit("group", "2pc", LONG_MS, start);
    assert_eq!(verdicts(&class.grade("group --case vote-lost")), ["passed"]);
}

fn with_fixed(addresses: &[String]) -> String {
    format!("addresses = {addresses:?}\nstart = 'LISTEN=0.0.0.0 SERVER {{id}} {{port}} {}'", addresses.join(","))
}

#[test]
#[cfg(target_os = "linux")]
fn fixed_addresses_work_in_namespaces() {
    if !crate::support::tools::runs("unshare", &["-Urn", "ip", "link", "add", "type", "veth"]) {
        return;
    }
    let class = Class::new();
    class.submit("ports", "2pc", LONG_MS, &with_fixed(&[1, 2, 3].map(|node| format!("localhost:800{node}"))));
    class.submit("hosts", "2pc", LONG_MS, &with_fixed(&[1, 2, 3].map(|node| format!("10.1.0.{node}:80"))));
    let reports = class.grade("--all -j 3 ports ports hosts --case participant-restart");
    assert_eq!([0, 1, 2].map(|at| verdicts(&reports[at])), [["passed"]; 3], "{reports:#}");
}

#[test]
fn cases_are_skipped_when_links_are_indistinguishable() {
    let (class, ports) = (Class::new(), Ports::take(3));
    let addresses = [0, 1, 2].map(|at| format!("127.0.0.1:{}", ports.at(at)));
    class.submit("group", "2pc", LONG_MS, &with_fixed(&addresses).replace("0.0.0.0", "127.0.0.1"));
    // A `PATH` without `unshare`. Both submissions need the same ports, so they run one after the other.
    std::os::unix::fs::symlink("/bin/sh", class.path("sh")).unwrap();
    let mut command = class.command("grade --all -j 2 group group --case commit,vote-lost --output json");
    let reports: Value = serde_json::from_str(Ran::run(command.env("PATH", class.0.path()), "").success()[0]).unwrap();
    assert_eq!([0, 1].map(|at| verdicts(&reports[at])), [["passed", "skipped"]; 2]);
    assert!(reports[0]["cases"][1]["reason"].to_string().contains("network namespaces are unavailable"));
    assert_eq!([&reports[0]["score"], &reports[0]["possible"]], [20.0, 30.0]);
}

#[test]
fn already_running_servers_are_graded_and_left_running() {
    let (class, ports) = (Class::new(), Ports::take(12));
    let row = |row: usize| [0, 1, 2].map(|at| format!("127.0.0.1:{}", ports.at(3 * row + at)));
    class.submit("group", "2pc", LONG_MS, &format!("addresses = {:?}\nproxies = {:?}", row(0), [1, 2, 3].map(row)));
    class.run("grade group").assert_stderr(&["no server is listening"]);
    let _servers = [1, 2, 3].map(|node| {
        let (port, peers) = (ports.at(node - 1), row(node).join(","));
        let script = format!("mkdir {node}; cd {node}; exec {} ../group/2pc.py {node} {port} {peers}", *PYTHON);
        Process(Command::new("sh").args(["-c", &script]).current_dir(&class.0).spawn().unwrap())
    });
    let all_listen = || row(0).iter().all(|address| TcpStream::connect(address).is_ok());
    wait_for("the servers", all_listen);
    let report = class.grade("group --case commit,participant,vote-lost,coordinator,overdraft");
    assert_eq!(
        verdicts(&report),
        ["passed", "skipped", "passed", "skipped", "skipped", "skipped", "passed"],
        "{report:#}"
    );
    assert!(all_listen());
}

#[test]
fn a_class_is_scored_with_the_teachers_rubric() {
    let class = Class::new();
    class.submit("teacher", "2pc", LONG_MS, "[rubric]\ncommit = 0.1\nabort = 0.2");
    class.submit("in/ada", "2pc", LONG_MS, "start = 'SERVER ARGS'\ntotal_seconds = 0\n[rubric]\ncommit = 99");
    class.submit("in/=<b>,", "2pc", LONG_MS, "start = 'DEFECT=one-yes SERVER ARGS'");
    class.submit("in/typo", "2pc", LONG_MS, "strat = ''");
    class.submit("in/loud", "2pc", LONG_MS, r#"start = ': ARGS; printf "\033[2J<script>"; false'"#);
    let ran = class.run(
        "grade --all in/ada in/=<b>, in/typo in/loud -j 2 --case commit,abort --rubric teacher --csv class.csv \
         --junit class.xml --html class.html --reports back",
    );
    assert_eq!(
        ran.assert_exit(1).last(),
        Some(&"2 graded, 1 passed every case; the mean score is 0.2 points. 2 could not be graded.")
    );
    let expected = "submission,score,possible,commit,abort,remark,status\nada,0.3,0.3,0.1,0.2,,passed\n\
                    \"'=<b>,\",0.1,0.3,0.1,0,The coordinator commits without all votes,failed\n\
                    typo,,0.3,,,\"could not be graded: in/typo/lab.toml";
    assert!(class.read("class.csv").starts_with(expected), "{}", class.read("class.csv"));
    let script = "import sys, xml.etree.ElementTree as tree
for suite in tree.parse(sys.stdin).getroot(): print(suite.get('name'), suite.get('tests'), *[x.tag for x in suite.findall('*/*')])";
    let suites = Ran::run(Command::new("python3").args(["-c", script]), &class.read("class.xml"));
    assert_eq!(
        suites.success(),
        ["ada 2", "=<b>, 2 failure", "typo 3 skipped skipped error", "loud 3 skipped skipped error"]
    );
    let html = class.read("class.html");
    assert!(html.contains("<svg") && html.contains("·[2J&lt;script&gt;") && !html.contains("=<b>,"));
    assert!(class.read("back/ada.html").contains("0.3 of 0.3") && !class.read("back/ada.html").contains("typo"));
}

#[test]
fn a_stray_file_does_not_change_the_names_of_the_groups() {
    let reports = Class::new().grade("--all in/ada/lab.toml in/bob/v2/lab.toml in/notes.txt in/ada/lab.toml");
    assert_eq!([0, 1, 2, 3].map(|at| &reports[at]["name"]), ["ada", "bob-v2", "notes", "ada+"]);
}

#[test]
fn each_hint_level_adds_detail_in_every_format() {
    let class = Class::new();
    class.submit("group", "2pc", LONG_MS, "start = 'DEFECT=one-yes SERVER ARGS'");
    for level in 0..=3 {
        let ran =
            class.run(&format!("grade group --case abort --hints {level} --html h --json j --junit x --gradescope g"));
        for text in ["h", "j", "x", "g"].map(|file| class.read(file)).iter().chain([&ran.stdout]) {
            let hints = ["Server 1 committed", "commits only if", "a missing vote", "Look at how"];
            assert_eq!(hints.map(|words| text.contains(words)), [0, 1, 2, 3].map(|from| level >= from), "{text}");
        }
    }
    let test = &serde_json::from_str::<Value>(&class.read("g")).unwrap()["tests"][0];
    assert_eq!(json!([test["status"], test["score"], test["max_score"]]), json!(["failed", 0.0, 15.0]));
}

#[test]
fn usage_errors_suggest_a_fix() {
    let class = Class::new();
    for (servers, line, expected) in [
        ("", "grade", "'synod lab new'"),
        ("", "grade group group", "add --all"),
        ("", "grade group --case comit", "unknown case 'comit'; this lab's cases are commit, abort"),
        ("", "grade group --lab bully", "unknown field"),
        ("", "grade group --csv nowhere/class.csv", "an existing directory"),
        ("", "grade --all --csv group/lab.toml group", "looks like a lab file"),
        ("", "lab new group", "not empty"),
        ("[rubric]\ncommit = -1", "grade group", "expected 0 to"),
        ("[rubric]\nsafety = 5\nliveness = 10", "grade group", "liveness < safety"),
        ("start = 'SERVER ARGS'\nsleep_scale = 0", "grade group", "sleep_scale must be"),
        ("start = 'SERVER'", "grade group", "{port} or {listen}"),
        ("start = 'SERVER {port} {peer.1.4}'", "grade group", "unknown placeholder or server number in {peer.1.4}"),
        ("start = ['{port}']\ncount = 3", "grade group", "one entry for each"),
        ("addresses = ['8001']", "grade group", "expected host:port"),
    ] {
        class.submit("group", "2pc", LONG_MS, servers);
        let ran = class.run(line);
        assert!(ran.assert_exit(2).is_empty());
        ran.assert_stderr(&[expected]);
    }
}

/// A directory with a new starter kit in `kit`.
fn new_kit(language: &str) -> Class {
    let class = Class::new();
    class.run(&format!("lab new kit --language {language}")).success();
    class
}

/// Asserts that the starter kit runs but cannot be graded, and that it gets full points once its four gaps are filled.
fn check_kit(class: &Class, language: &str, source: &str) {
    fs::write(class.path("kit/lab.toml"), class.read("kit/lab.toml").replace("python3", &PYTHON)).unwrap();
    let report = class.grade("kit --case single");
    assert!(report["error"].to_string().contains("not implemented yet"), "{report:#}");

    let solution = fs::read_to_string(format!("{FIXTURES}/kit/{language}.txt")).unwrap();
    let (mut bodies, starter) = (solution.split("---\n"), class.read(source));
    let gap = regex::Regex::new(".*TODO.*\n.*\n").unwrap();
    let completed = gap.replace_all(&starter, |_: &regex::Captures<'_>| bodies.next().unwrap());
    fs::write(class.path(source), &*completed).unwrap();
    let report = class.grade("kit --schedules 5");
    assert_eq!(report["status"], "passed", "{report:#}");
    assert_eq!([&report["score"], &report["possible"]], [100.0, 100.0], "{report:#}");
    for case in report["cases"].as_array().unwrap() {
        assert_eq!(case["verdict"], "passed", "{case:#}");
        assert!(class.read("kit/README.md").contains(&format!("| `{}` |", case["id"].as_str().unwrap())));
    }
}

#[test]
fn the_completed_python_starter_gets_full_points() {
    check_kit(&new_kit("python"), "python", "kit/paxos.py");
}

#[test]
fn the_completed_rust_starter_gets_full_points() {
    if sample_or_full(false, true) {
        // A submission has no build directory, so the grader compiles the dependencies too.
        check_kit(&new_kit("rust"), "rust", "kit/src/paxos.rs");
    }
    let class = new_kit("rust");
    // The grader follows this link, so the kit's dependencies are compiled once for all runs of the test.
    let target = Path::new(env!("CARGO_TARGET_TMPDIR")).join("rust-starter");
    fs::create_dir_all(&target).unwrap();
    std::os::unix::fs::symlink(&target, class.path("kit/target")).unwrap();
    let mut cargo = Command::new("cargo");
    cargo.args(["build", "--quiet", "--locked", "--target-dir", "target"]).current_dir(class.path("kit"));
    let built = cargo.output().unwrap();
    let messages = String::from_utf8_lossy(&built.stderr);
    assert!(built.status.success() && !messages.contains("src/"), "{messages}");

    check_kit(&class, "rust", "kit/src/paxos.rs");
    check_silent_majority(&target.join("debug/server"), &class.path("data"));
}

/// Asserts that a completed starter's calls time out. In the grader's cases, a majority always responds or refuses.
fn check_silent_majority(server: &Path, data: &Path) {
    let (ports, silent) = (Ports::take(1), TcpListener::bind("127.0.0.1:0").unwrap());
    let (own, silent) = (format!("127.0.0.1:{}", ports.first()), silent.local_addr().unwrap());
    let arguments = ["1", &ports.first().to_string(), &format!("{own},{silent},{silent}")];
    let _server = Process(Command::new(server).args(arguments).arg(data).spawn().unwrap());
    wait_for("the server to listen", || TcpStream::connect(&own).is_ok());

    let timeout = Some(Duration::from_millis(LONG_MS.into()));
    let request = ureq::post(format!("http://{own}")).config().proxy(None).timeout_global(timeout).build();
    let call = "<methodCall><methodName>decided</methodName><params><param><value/></param></params></methodCall>";
    let response = request.send(call).unwrap().into_body().read_to_string().unwrap();
    assert!(response.contains("<name>ok</name><value><boolean>0<"), "{response}");
}
