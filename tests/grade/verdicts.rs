//! `synod grade` names the defects that a submission has, and no others.
//!
//! The Paxos servers are `tests/data/grade/paxos/student.py`, with the lab files that `synod grade init` infers.

use std::fs;
use std::path::Path;
use std::process::Command;

use serde_json::{Value, json};
use tempfile::TempDir;

use crate::grade::classes::{FIXTURES, PYTHON};
use crate::support::process::Ran;

const SYNOD: &str = env!("CARGO_BIN_EXE_synod");

struct Submission {
    dir: TempDir,
    lab: String,
}

impl Submission {
    fn with_files(from: &str) -> Self {
        let dir = TempDir::new().unwrap();
        for file in fs::read_dir(Path::new(FIXTURES).join(from)).unwrap().flatten().filter(|it| it.path().is_file()) {
            fs::copy(file.path(), dir.path().join(file.file_name())).unwrap();
        }
        Self { dir, lab: String::new() }
    }

    /// A submission with an inferred lab file. Its client proposes `json`, which the teacher passes as `--value`.
    fn inferred(traits: &str, json: &str, value: &str) -> Self {
        let mut this = Self::with_files("paxos");
        let start = format!("{} student.py {traits} {{id}} {{port}} {{others}}", *PYTHON);
        let client = format!("{} student.py client {{port}} '{json}'", *PYTHON);
        let ran = this.run(&["init", "--start", &start, "--client", &client, "--value", value]);
        assert!(ran.stderr.contains("pass the handshake"), "{traits}, {json}: {ran:?}");
        let waived = ran.stdout.replace("reset = 0", "promise-kept = 0, acceptance-kept = 0");
        this.lab = format!("reset = 'restart()'\npatience_ms = 3000\n{waived}");
        this
    }

    fn paxos(traits: &str) -> Self {
        Self::inferred(traits, r#""apple""#, "apple")
    }

    /// A server of `tests/data/grade/labs` or `tests/data/grade/styles`, with these environment variables.
    fn new(from: &str, name: &str, variables: &str) -> Self {
        let this = Self::with_files(from);
        let lab = fs::read_to_string(this.dir.path().join(format!("{name}.toml"))).unwrap();
        // These servers can bind their ports again only with the grader's adapter, which -S disables.
        let python = PYTHON.trim_end_matches(" -S");
        Self {
            lab: format!("patience_ms = 2000\n{}", lab.replace("python3", &format!("{variables} {python}"))),
            ..this
        }
    }

    /// A submission whose server 1 misbehaves on the nth start if the nth character of `pattern` is `x`. The first
    /// start is for the handshake.
    fn flaky(name: &str, pattern: &str) -> Self {
        let mut this = Self::new("labs", name, "STARTS=@");
        let starts = this.dir.path().join("starts");
        fs::write(&starts, pattern).unwrap();
        this.lab = this.lab.replace('@', starts.to_str().unwrap());
        this
    }

    fn run(&self, arguments: &[&str]) -> Ran {
        let output = Command::new(SYNOD).arg("grade").args(arguments).current_dir(&self.dir).output().unwrap();
        let [stdout, stderr] = [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
        Ran { stdout, stderr, code: output.status.code() }
    }

    fn report(&self, cases: &str) -> Value {
        fs::write(self.dir.path().join("lab.toml"), &self.lab).unwrap();
        let ran = self.run(&["--output=json", "--schedules=1", "--case", cases]);
        serde_json::from_str(&ran.stdout).unwrap_or_else(|_| panic!("{}: {ran:?}", self.lab))
    }

    fn grade(&self, cases: &str) -> Value {
        let report = self.report(cases);
        assert!(report["error"].is_null(), "{}: {}", self.lab, report["error"]);
        report
    }

    /// Asserts that grading reports exactly these defects, and returns the report.
    #[track_caller]
    fn has(&self, cases: &str, titles: &[&str]) -> Value {
        let report = self.grade(cases);
        let found: Vec<_> = report["defects"].as_array().unwrap().iter().map(|defect| &defect["title"]).collect();
        assert_eq!(json!(found), json!(titles), "{}: {report:#}", self.lab);
        report
    }
}

fn evidence(report: &Value) -> &str {
    report["defects"][0]["evidence"].as_str().unwrap()
}

#[test]
fn a_proposer_that_tries_once_and_never_adopts_loses_all_points() {
    let submission = Submission::paxos("counts-alone,no-retry,no-adoption");
    let report = submission.has("file,one-down", &["A proposer ignores the highest accepted value"]);
    assert_eq!(report["defects"][0]["cases"], json!(["file", "one-down"]));
    assert_eq!(json!([report["score"], report["defects"][0]["needs_no_fault"]]), json!([0.0, true]));
}

#[test]
fn a_proposer_that_tries_once_and_adopts_is_safe() {
    Submission::paxos("counts-alone,no-retry").has("file,one-down,delays", &[]);
}

#[test]
fn constant_ballot_and_sticky_flag_defects_are_both_reported() {
    let submission = Submission::paxos("port-ballot,no-retry,sticky-flag");
    let report =
        submission.has("old-messages,unique-ballots", &["An acceptor promises a lower ballot", "Constant ballot"]);
    assert_eq!(report["defects"][1]["cases"], json!(["unique-ballots"]));
}

#[test]
fn init_distinguishes_the_chosen_value_from_the_accepted_one() {
    for (traits, yes) in [
        ("struct-status", "{chosen: value}"),
        ("text-status", "text('accepted {_}, chosen {value}.')"),
        ("flag-status", "{current: value, phase: 'done'}"),
    ] {
        let submission = Submission::paxos(traits);
        assert!(submission.lab.contains(&format!("yes = \"{yes}\"")), "{}", submission.lab);
        submission.has("counts-once,majority-down", &[]);
    }
}

#[test]
fn init_does_not_mistake_an_echoed_proposal_for_the_chosen_value() {
    for (traits, yes) in
        [("echoes,names-chosen", "[_, value]"), ("echoes", "text('Request {_}: {_} accepted, {_} rejected')")]
    {
        let submission = Submission::paxos(traits);
        assert!(submission.lab.contains(&format!("yes = \"{yes}\"")), "{}", submission.lab);
        submission.has("single", &[]);
    }
}

#[test]
fn init_infers_each_rejection_response() {
    let lab = Submission::paxos("no-retry").lab;
    assert!(lab.contains(r#"yes = "1", no = "-1 | 0""#) && lab.contains(r#"no = "{promised: false}""#), "{lab}");
}

#[test]
fn init_supports_any_hard_coded_client_value() {
    // The value 1 is ambiguous: the client's other argument is 1, and the first ballot is 1 too.
    for (json, value, call) in [
        ("1", "1", "propose(1, value)"),
        ("-2.5", "-2.5", "propose(1, value)"),
        (r#""A""#, "A", "propose(1, value)"),
        (r#""Hello, world!""#, "Hello, world!", "propose(1, value)"),
        (r#"{"x": 3}"#, r#"{"x": 3}"#, "propose(1, {x: value})"),
    ] {
        let submission = Submission::inferred("counts-alone", json, value);
        assert!(submission.lab.contains(call), "{}", submission.lab);
        submission.has("a-wins", &[]);
    }
}

#[test]
fn evidence_names_the_real_file() {
    let mut submission = Submission::paxos("plain");
    let read = submission.lab.lines().find(|line| line.starts_with("read")).unwrap();
    submission.lab = submission.lab.replace(read, "read = { file = 'chosen-{port}.txt', line = '(.+)' }");
    let report = submission.has("commit-missed", &["A server never learns the chosen value"]);
    assert!(regex::Regex::new(r"no file chosen-\d+\.txt").unwrap().is_match(evidence(&report)), "{report:#}");
}

#[test]
fn an_incomplete_promise_is_graded() {
    for (traits, ending) in [("no-report", "reported nothing."), ("no-ballot", "without its ballot.")] {
        let report = Submission::paxos(traits).has("a-wins", &["A promise omits the accepted proposal"]);
        assert!(evidence(&report).ends_with(ending), "{report:#}");
    }
}

#[test]
fn a_failure_response_after_a_commit_is_graded() {
    let title = "A committed transfer is reported as failed";
    for defect in ["answers-failed", "answers-zero"] {
        let report =
            Submission::new("labs", "2pc", &format!("DEFECT={defect}")).has("commit,abort,vote-lost", &[title]);
        assert_eq!(report["defects"][0]["cases"], json!(["commit"]));
    }
    let report = Submission::new("labs", "2pc", "DEFECT=awaits-acknowledgements").has("commit,decision-lost", &[title]);
    assert_eq!(report["defects"][0]["cases"], json!(["decision-lost"]));
    Submission::paxos("answers-failed")
        .has("single,a-wins,majority-down", &["A successful proposal is reported as failed"]);
}

#[test]
fn a_fault_is_reported_as_the_cause_only_if_the_run_passes_without_it() {
    let submission = Submission::new("styles", "line", "DEFECT=never-reconnects,no-timeout,shared-ballot,volatile");
    let titles = [
        "State is lost in a restart",
        "Phase 2 starts without a majority",
        "A server does not recover from a failed call",
        "A silent server blocks a proposal",
    ];
    submission.has("counts-once,answer-lost,acceptance-kept,five-clients,silent-peer", &titles);
}

#[test]
fn a_proposer_that_takes_all_peers_for_dead_is_not_reported_to_skip_phase_1() {
    Submission::new("styles", "http", "DEFECT=never-reconnects")
        .has("instances", &["A server does not recover from a failed call"]);
}

#[test]
fn a_server_that_cannot_resend_a_commit_to_a_peer_it_takes_for_dead_has_one_defect() {
    Submission::new("styles", "connection", "DEFECT=never-reconnects")
        .has("commit-missed", &["A server does not recover from a failed call"]);
}

#[test]
fn a_proposer_that_times_out_and_retries_is_not_reported_to_lack_a_timeout() {
    let mut submission = Submission::new("styles", "line", "DEFECT=needs-one-more");
    submission.lab = submission.lab.replace("patience_ms = 2000", "patience_ms = 3000");
    submission.has("silent-peer", &["One unreachable server stops a proposal"]);
}

#[test]
fn servers_that_listen_before_they_are_ready_lose_no_points() {
    let mut submission = Submission::paxos("plain");
    submission.lab = submission.lab.replace("plain", "slow-start").replace("reset = 'restart()'", "");
    submission.has("single", &[]);
}

#[test]
fn a_board_where_the_last_arrival_wins_fails_convergence() {
    let submission = Submission::new("labs", "board", "DEFECT=last-arrival");
    let report = submission.has("eventual-edit,eventual-conflict", &["The boards do not converge"]);
    assert!(evidence(&report).contains("server 1 shows [C], server 2 shows [B]"), "{report:#}");
}

#[test]
fn grader_submits_forms_like_a_browser_and_reports_rejections() {
    Submission::new("labs", "board", "DEFECT=needs-readonly").has("strong-edit", &[]);
    let report = Submission::new("labs", "board", "DEFECT=needs-unlisted")
        .has("strong-edit", &["A server rejects a valid request"]);
    assert!(evidence(&report).ends_with("version=7) with HTTP status 400."), "{report:#}");
}

#[test]
fn a_board_is_used_through_its_own_forms() {
    assert_eq!(Submission::new("labs", "board", "DEFECT=own-form").has("strong-edit", &[])["score"], 10.0);
}

#[test]
fn an_unclear_form_leaves_its_case_ungraded_until_the_lab_file_describes_it() {
    for (traits, settings) in [
        ("cryptic-form", "delete = { delete = 'b' }\nedit = { new_text = '{text}', delete = 'a' }"),
        ("scripted-delete", "delete = { drop = '1' }"),
        ("scripted-delete,strict", "delete = { drop = '1' }"),
    ] {
        let mut submission = Submission::new("labs", "board", &format!("DEFECT={traits}"));
        let report = submission.report("strong-edit,eventual-post");
        let cases = &report["cases"];
        let found = json!([report["score"], report["defects"], cases[0]["verdict"], cases[1]["verdict"]]);
        assert_eq!(found, json!([null, [], "skipped", "passed"]), "{report:#}");
        assert!(cases[0]["reason"].to_string().contains("add delete = {"), "{report:#}");
        submission.lab = format!("{settings}\n{}", submission.lab);
        assert_eq!(submission.has("strong-edit", &[])["score"], 10.0);
    }
}

#[test]
fn a_crash_between_two_commits_is_not_blamed_for_a_participant_that_gives_up() {
    Submission::new("labs", "2pc", "DEFECT=gives-up,pauses")
        .has("coordinator-late", &["An in-doubt participant decides alone"]);
}

#[test]
fn a_repeated_commit_does_not_hide_a_lost_decision() {
    let titles = ["A repeated decision is applied again", "A vote, decision or balance is lost in a restart"];
    Submission::new("labs", "2pc", "DEFECT=repeats-commits,commits-twice,forgets-decision")
        .has("decision-lost,coordinator-late", &titles);
}

#[test]
fn a_restart_is_not_blamed_for_what_a_partition_also_causes() {
    let title = "A transaction never finishes after a lost message";
    Submission::new("labs", "2pc", "DEFECT=never-asks").has("coordinator-late", &[title]);
}

#[test]
fn an_unfinished_transfer_does_not_hide_a_false_response() {
    Submission::new("labs", "2pc", "DEFECT=never-asks,awaits-acknowledgements")
        .has("decision-lost", &["A committed transfer is reported as failed"]);
}

#[test]
fn an_election_that_never_starts_is_not_expected_to_restart() {
    Submission::new("labs", "bully", "DEFECT=never-watches").has("winner-down", &["A failed leader is not replaced"]);
}

#[test]
fn a_constant_ballot_that_chooses_two_values_is_named_once() {
    let report = Submission::new("styles", "line", "DEFECT=keeps-own-value,constant-ballot").report("file");
    let defects = report["defects"].to_string();
    assert!(defects.contains("Constant ballot") && !defects.contains("Ballots are not unique"), "{report:#}");
}

#[test]
fn a_constant_ballot_does_not_hide_a_deadlock() {
    Submission::new("styles", "http", "DEFECT=constant-ballot,one-thread,no-timeout")
        .has("preempted,no-deadlock", &["Constant ballot", "Concurrent proposers block each other"]);
}

#[test]
fn threads_that_take_each_others_responses_are_reported_by_the_violated_rule() {
    let mut submission = Submission::new("styles", "line", "");
    submission.lab = submission.lab.replace("styles.py line", "styles.py sharing");
    submission.has("five-clients", &["Phase 2 starts without a majority"]);
}

#[test]
#[cfg(target_os = "linux")]
fn a_server_that_is_down_refuses_connections() {
    let has_namespaces = crate::support::tools::runs("unshare", &["-Urn", "ip", "link", "set", "lo", "up"]);
    let fixed = has_namespaces.then_some("addresses = ['127.0.0.1:8001', '127.0.0.1:8002', '127.0.0.1:8003']");
    for (from, name, case) in
        [("styles", "line", "one-down"), ("labs", "2pc", "participant-down"), ("labs", "bully", "leader-down")]
    {
        for addresses in fixed.into_iter().chain([""]) {
            let mut submission = Submission::new(from, name, "DEFECT=needs-refusal");
            submission.lab += addresses;
            assert_eq!(submission.has(case, &[])["cases"][0]["verdict"], "passed");
        }
    }
}

#[test]
fn a_startup_race_loses_points_only_once() {
    for (name, cases, title, charged) in [
        ("bully", "highest,leader-down,leader-returns", "The servers do not agree on the highest one", "highest"),
        ("board", "strong-post,strong-edit", "An update does not reach all servers", "strong-post"),
    ] {
        let report = Submission::flaky(name, ".x.").has(cases, &[title]);
        assert_eq!(report["defects"][0]["cases"], json!([charged]));
        assert!(evidence(&report).contains("intermittent"), "{report:#}");
    }
}

#[test]
fn a_failure_counts_only_if_it_recurs() {
    let report = Submission::flaky("2pc", &format!(".x{}", ".".repeat(20))).has("commit", &[]);
    assert!(report["cases"][0]["note"].to_string().contains("not counted"), "{report:#}");
    let report = Submission::flaky("2pc", ".x").has("commit,decision-doubled", &["A transfer fails without any fault"]);
    assert_eq!(report["defects"][0]["cases"], json!(["commit"]));
}

#[test]
fn a_post_that_overtakes_an_earlier_one_must_wait_for_it() {
    let report = Submission::new("labs", "board", "DEFECT=shows-gaps")
        .has("strong-order", &["Servers show posts in different orders"]);
    assert!(evidence(&report).starts_with("Server 1 showed") && evidence(&report).ends_with("D E]."), "{report:#}");
    assert_eq!(Submission::new("labs", "board", "DEFECT=buffers").has("strong-order", &[])["score"], 15.0);
}

#[test]
fn a_duplicated_post_is_distinguished_from_a_restored_one() {
    Submission::new("labs", "board", "DEFECT=appends-again").has("eventual-late", &["A post is duplicated"]);
    Submission::new("labs", "board", "DEFECT=appends-again,no-tombstones")
        .has("eventual-late", &["A duplicated message undoes a later update"]);
}

#[test]
fn a_committed_transfer_must_survive_a_restart() {
    for defects in ["DEFECT=resets-balance", "DEFECT=resets-balance,never-asks"] {
        let report = Submission::new("labs", "2pc", defects)
            .has("participant-restart", &["A vote, decision or balance is lost in a restart"]);
        assert!(evidence(&report).ends_with("99 and 101, but they have 100 and 100."), "{report:#}");
    }
}

#[test]
fn a_balance_that_the_setup_call_may_have_set_is_no_defect() {
    let mut submission = Submission::new("labs", "2pc", "DEFECT=resets-balance");
    submission.lab += "setup = 'balance()'";
    assert_eq!(submission.has("participant-restart", &[])["score"], 10.0);
}

#[test]
fn the_steps_omit_calls_to_a_server_that_is_down() {
    let report = Submission::new("styles", "line", "DEFECT=needs-one-more").grade("one-down");
    let steps = report["cases"][0]["schedule"].to_string();
    assert!(steps.contains("Server 1 sends Prepare: delivered to 3.") && !steps.contains("to 2"), "{report:#}");
}

#[test]
fn the_steps_show_a_call_to_a_single_threaded_proposer_as_lost() {
    let report = Submission::new("styles", "http", "DEFECT=one-thread,accepts-all").grade("delays");
    let steps = report["cases"][0]["schedule"].to_string();
    assert!(steps.contains("Server 3 sends Prepare: delivered to 2; lost on the way to 1."), "{report:#}");
}

#[test]
fn a_server_that_neither_reconnects_nor_catches_up_has_both_defects() {
    let titles = ["A server never learns the chosen value", "A server does not recover from a failed call"];
    for style in ["line", "http"] {
        Submission::new("styles", style, "DEFECT=never-reconnects,never-asks").has("commit-missed", &titles);
    }
}

#[test]
fn a_sample_of_the_generated_class_gets_correct_verdicts() {
    let output =
        Command::new(synod_testkit::root().join("tests/grade/generated")).args([SYNOD, "--sample"]).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&[output.stdout, output.stderr].concat()));
}
