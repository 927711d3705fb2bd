//! `synod sim`: output, exit codes and trace files.

use std::fs;
use std::os::unix::process::ExitStatusExt;
use std::process::{Command, Stdio};

use serde_json::Value as Json;
use tempfile::TempDir;

use crate::support::nodes::SYNOD;
use crate::support::process::{Process, Ran, Running};
use crate::support::shell::Shell;
use crate::support::wait_for;

#[track_caller]
fn sim(line: &str) -> Ran {
    Shell::bare().with(["sim"]).with(line.split_whitespace()).run("")
}

fn hash_of(ran: &Ran) -> String {
    let line = ran.success().into_iter().find(|line| line.starts_with("trace hash: ")).map(str::to_owned);
    line.unwrap_or_else(|| panic!("no trace hash in\n{}", ran.stdout))
}

#[test]
fn passing_seeds_are_summarized() {
    let ran = sim("--seeds 20 --protocol paxos --steps 300");
    let lines = ran.success();
    assert_eq!(lines.last(), Some(&"All invariants held in 20 seeds."));
    for words in ["loss", "crash", "ballots", "instances chosen", "protocol steps per second per core"] {
        assert!(ran.stdout.contains(words), "no '{words}' in\n{}", ran.stdout);
    }
    assert!(!ran.stdout.contains("trace hash"), "{}", ran.stdout);
}

#[test]
fn trace_hash_is_determined_by_the_seed() {
    let [one, same, other] = ["--seed 7", "--seed 7", "--seed 8"].map(|line| hash_of(&sim(line)));
    assert_eq!(one, same);
    assert_ne!(one, other);
    assert_eq!(one.len(), "trace hash: ".len() + 16);
}

#[test]
fn a_full_node_run_is_reproduced_by_its_seed_and_branches() {
    let dir = TempDir::new().unwrap();
    let file = dir.path().join("run.log");
    let traced = format!("--trace {}", file.display());
    let [one, same, branched] =
        ["", &traced, "--branch 500:1"].map(|more| hash_of(&sim(&format!("--full --nodes 2 --seed 7 {more}"))));
    assert_eq!(one, same);
    assert_ne!(one, branched);
    assert!(fs::read_to_string(file).unwrap().contains("node 2 starts"));
}

#[test]
fn a_full_node_shard_reports_unreached_coverage() {
    let ran = sim("--full --nodes 1 --seeds 4 --shard 1/2");
    let lines = ran.success();
    assert_eq!(
        [lines[0], lines[lines.len() - 1]],
        ["This shard runs seeds 2 to 3.", "All invariants held in 2 seeds."]
    );
    assert!(lines.contains(&"Not reached by any run:"), "{}", ran.stdout);
}

#[test]
#[cfg(target_os = "linux")]
fn ctrl_c_ends_a_full_node_run_by_sigint_after_its_report() {
    let mut command = Command::new(SYNOD);
    command.args(["sim", "--full", "--nodes", "1", "--seeds", "100000"]).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut running = Running::capture(Process(command.spawn().unwrap()));
    // The worker threads start after the signal handlers are installed.
    let threads = format!("/proc/{}/task", running.process.0.id());
    wait_for("the first seed", || fs::read_dir(&threads).unwrap().count() > 1);
    running.process.signal("INT");
    assert_eq!(running.process.wait_exit().signal(), Some(signal_hook::consts::SIGINT));
    assert!(running.finish().stdout.contains("Interrupted: the other"));
}

#[test]
fn shards_partition_the_seeds() {
    let shards = ["0/3", "1/3", "2/3"].map(|shard| sim(&format!("--seed 5 --seeds 10 --steps 50 --shard {shard}")));
    let lines = shards.each_ref().map(|ran| {
        let lines = ran.success();
        (lines[0], lines[lines.len() - 1])
    });
    let expected = [
        ("This shard runs seeds 5 to 7.", "All invariants held in 3 seeds."),
        ("This shard runs seeds 8 to 10.", "All invariants held in 3 seeds."),
        ("This shard runs seeds 11 to 14.", "All invariants held in 4 seeds."),
    ];
    assert_eq!(lines, expected);
}

#[test]
fn a_violation_is_reported_shrunk_and_saved() {
    let dir = TempDir::new().unwrap();
    let file = dir.path().join("run.jsonl");
    // Disks are rolled back to old copies, and no peer reports the rollback. Paxos cannot survive that.
    let ran = sim(&format!("--faults crash,stale,unsaid --nodes 3 --trace {}", file.display()));
    let lines = ran.assert_exit(1);
    assert!(lines[0].starts_with("VIOLATION in seed "), "{}", ran.stdout);
    let again = lines.last().unwrap().trim();
    let again = again.strip_prefix("synod sim ").unwrap_or_else(|| panic!("{again}"));
    assert!(again.contains("stale="), "{again}");

    let text = fs::read_to_string(&file).unwrap();
    let events: Vec<Json> = text.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    assert_eq!(events[0]["synod_trace"], 2);
    assert_eq!(events.last().unwrap()["kind"], "violation");
    // The suggested command reproduces the same trace.
    let second = dir.path().join("again.jsonl");
    sim(&format!("{again} --trace {}", second.display())).assert_exit(1);
    assert_eq!(fs::read_to_string(&second).unwrap(), text);
}

#[test]
fn a_passing_run_can_be_traced() {
    let dir = TempDir::new().unwrap();
    let file = dir.path().join("run.jsonl");
    let ran = sim(&format!("--seed 42 --steps 200 --trace {}", file.display()));
    assert_eq!(ran.success().last(), Some(&"All invariants held in 1 seed."));
    assert!(fs::read_to_string(&file).unwrap().lines().count() > 100);
    sim("--seed 1 --trace /nowhere/run.jsonl").assert_exit(3);
}

#[test]
fn small_overlays_are_fault_tested_and_large_ones_measured() {
    let ran = sim("--protocol overlay --seeds 2");
    assert_eq!(ran.success().last(), Some(&"All invariants held in 2 seeds."));
    let [one, same] = ["--protocol overlay --nodes 20 --seed 3"; 2].map(sim);
    for words in ["½ log2 n", "moved per join", "failing at once", "no lookup was lost while 20 %"] {
        assert!(one.stdout.contains(words), "no '{words}' in\n{}", one.stdout);
    }
    // Omit the last line of figures, which contains the elapsed time.
    let figures = |ran: &Ran| ran.success()[..20].iter().map(|&line| line.to_owned()).collect::<Vec<_>>();
    assert_eq!(figures(&one), figures(&same));
}

#[test]
fn invalid_sim_options_exit_with_2() {
    for (line, expected) in [
        ("--faults fire", "unknown fault"),
        ("--protocol raft", "unknown protocol"),
        ("--seeds x", "invalid"),
        ("--nodes 16", "at most 15 nodes"),
        ("--protocol overlay --nodes 16 --seeds 2", "with one --seed"),
    ] {
        let ran = sim(line);
        ran.assert_exit(2);
        ran.assert_stderr(&[expected]);
    }
}
