//! `synod bench` on real processes: the operations that it counts are applied, and it cleans up its nodes.

use std::os::unix::process::ExitStatusExt;
use std::process::{Command, Stdio};

use serde_json::Value as Json;
use synod::api::{Decided, DecisionOptions, FileRow, KvLimitsChange, Listed, ListedDecisions, Wrote};
use synod::rpc::client::Client;
use tempfile::TempDir;

use crate::support::nodes::{Nodes, retry_unavailable};
use crate::support::ports::Ports;
use crate::support::process::{Process, Ran, Running};
use crate::support::{MAX_WAIT, until, wait_for};

fn synod(words: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_synod"));
    command.env_remove("RUST_LOG").arg("bench").args(words);
    command
}

/// Runs a benchmark that must have no errors. Returns its report, and the increase in `count`.
///
/// A busy machine can cause an election, which fails writes to the log, so write benchmarks need a single node.
#[track_caller]
fn load(nodes: &Nodes, words: &str, count: fn(&Nodes) -> u64) -> (Json, u64) {
    let before = count(nodes);
    let printed = measure(nodes, words);
    assert_eq!(printed["errors"], 0, "{printed}");
    (printed, count(nodes) - before)
}

/// Runs a load once, and returns its report.
#[track_caller]
fn measure(nodes: &Nodes, words: &str) -> Json {
    let (address, size) = (format!("127.0.0.1:{}", nodes.ports.first()), nodes.all().len());
    // With several nodes, the measurement must outlast an election.
    let seconds = if size == 1 { "1" } else { "2" };
    let common = ["--connect", &address, "--seconds", seconds, "--warm-up", "0.1", "--clients", "4", "--json"];
    let ran = Ran::run(synod(&common).args(words.split_whitespace()), "");
    let printed: Json = serde_json::from_str(ran.assert_exit(0)[0]).unwrap();
    assert_eq!(ran.stderr.is_empty(), printed["errors"] == 0, "{ran:?}");
    assert_eq!((&printed["nodes"], &printed["clients"]), (&size.into(), &4.into()));
    let [operations, acknowledged] = ["operations", "acknowledged"].map(|name| printed[name].as_u64().unwrap());
    assert!(0 < operations && operations <= acknowledged, "{printed}");
    assert!(printed["ops_per_second"].as_f64().unwrap() > 0.0, "{printed}");
    let [p50, p99, max] = ["p50_ms", "p99_ms", "max_ms"].map(|name| printed[name].as_f64().unwrap());
    assert!(0.0 < p50 && p50 <= p99 && p99 <= max, "{printed}");
    printed
}

fn acknowledged(printed: &Json) -> u64 {
    printed["acknowledged"].as_u64().unwrap()
}

fn client(nodes: &Nodes) -> Client {
    Client::new(&format!("127.0.0.1:{}", nodes.ports.first()), MAX_WAIT)
}

/// The number of writes to the benchmark's keys, which is the sum of their versions.
fn puts(nodes: &Nodes) -> u64 {
    let listed: Listed = retry_unavailable(|| client(nodes).call("kv.list", &("bench/",))).unwrap();
    assert!(!listed.more, "the tests use few keys");
    listed.entries.iter().map(|row| row.version).sum()
}

/// The total number of lines in all files.
fn lines(nodes: &Nodes) -> u64 {
    let files: Vec<FileRow> = client(nodes).call("files.list", &()).unwrap();
    files.iter().map(|file| file.lines).sum()
}

fn decisions(nodes: &Nodes, prefix: &str) -> u64 {
    let (mut count, mut options) = (0, DecisionOptions::default());
    loop {
        let page: ListedDecisions = nodes.call(0, "decisions", &(prefix, &options));
        count += page.entries.len() as u64;
        options.after = page.entries.last().map(|row| row.instance.to_string());
        if !page.more {
            return count;
        }
    }
}

#[test]
fn every_counted_proposal_decides_a_new_instance() {
    let (nodes, mut total) = (Nodes::production(1), 0);
    for words in ["--connections 2", "--library", "--random-names", "--random-names --connections 2"] {
        total += acknowledged(&load(&nodes, &format!("--workload propose {words}"), puts).0);
        let known = until("all decisions", || Some(decisions(&nodes, "bench-")).filter(|known| *known >= total));
        assert_eq!(known, total, "{words}");
    }
}

#[test]
fn ignored_and_unsuitable_options_are_reported() {
    for (words, message) in [
        ("--batch 32", "--batch has no effect with --workload put"),
        ("--batch 1000 --value-bytes 65000", "--batch has no effect"),
        ("--workload propose --keys 5", "--keys has no effect with --workload propose"),
        ("--workload get --random-names", "--random-names has no effect with --workload get"),
        ("--workload txn --library", "--library needs --workload"),
        ("--workload append --connections 2", "--connections needs --workload"),
        ("--connections 32", "a multiple of 32 as --clients"),
        ("--connections 1 --clients 100 --value-bytes 65000", "reduce --clients"),
    ] {
        // A later usage error ends the run before it starts a node.
        let ran = Ran::run(synod(&["--nodes", "1", "--node-down"]).args(words.split(' ')), "");
        assert!(ran.assert_exit(2).is_empty() && ran.stderr.contains(message), "{ran:?}");
    }
}

#[test]
fn every_counted_operation_is_applied() {
    let nodes = Nodes::production(1);
    for words in ["--workload put", "--workload multicall --batch 7", "--connections 2", "--library"] {
        let (printed, put) = load(&nodes, &format!("{words} --keys 100"), puts);
        assert_eq!(put, acknowledged(&printed), "{words}: {printed}");
    }

    for words in ["get", "get --library", "get-local --connections 2"] {
        let (printed, put) = load(&nodes, &format!("--workload {words} --keys 100"), puts);
        // The workload writes each key once before it reads.
        assert_eq!(put, 100, "{printed}");
    }
    let (printed, put) = load(&nodes, "--workload mixed --keys 100", puts);
    assert!(100 < put && put < 100 + acknowledged(&printed), "{put} puts: {printed}");

    let (printed, appended) = load(&nodes, "--workload append --value-bytes 50", lines);
    assert_eq!(appended, acknowledged(&printed), "{printed}");

    let (printed, put) = load(&nodes, "--workload txn --keys 100", puts);
    // Before the load all keys are put once.
    assert_eq!(put, 2 * acknowledged(&printed) + 100, "{printed}");

    let (printed, _) = load(&nodes, "--workload propose", puts);
    let run = printed["run"].as_str().unwrap();
    let decided = |instance: &str| client(&nodes).call::<_, Decided>("decided", &(instance,)).unwrap().decided;
    let count =
        |client: u32| (1_u64..).take_while(|number| decided(&format!("bench-{run}-{client}-{number:08}"))).count();
    let known = until("all decisions to be known", || {
        Some((0..4).map(count).sum::<usize>() as u64).filter(|known| *known >= acknowledged(&printed))
    });
    assert_eq!(known, acknowledged(&printed), "{printed}");
}

#[test]
fn writes_to_three_nodes_are_counted_and_fail_only_in_an_election() {
    let nodes = Nodes::production(3);
    let epoch = || nodes.status(0).log.and_then(|log| log.epoch);
    for at in ["leader", "any"] {
        let (before, first_epoch) = (puts(&nodes), epoch());
        let printed = measure(&nodes, &format!("--workload put --keys 100 --at {at}"));
        let (put, errors) = (puts(&nodes) - before, printed["errors"].as_u64().unwrap());
        assert!(errors == 0 || epoch() != first_epoch, "{printed}");
        // A write with an indefinite fault may have been applied.
        assert!((acknowledged(&printed)..=acknowledged(&printed) + errors).contains(&put), "{put} puts: {printed}");
    }
}

#[test]
fn competing_proposers_share_instances_and_use_different_nodes() {
    let nodes = Nodes::production(3);
    let (printed, _) = load(&nodes, "--workload propose --contenders 2", puts);
    assert_eq!((&printed["contenders"], &printed["at"]), (&2.into(), &"any".into()));
    let prefix = format!("bench-{}-", printed["run"].as_str().unwrap());
    let count = || decisions(&nodes, &prefix);
    let known =
        until("all decisions to be known", || Some(count()).filter(|known| 2 * known >= acknowledged(&printed)));
    assert_eq!(2 * known, acknowledged(&printed), "{printed}");
    assert!(nodes.all().all(|node| nodes.status(node).counters["proposals"] > 0));
}

#[test]
fn bench_respects_the_clusters_key_limit() {
    let nodes = Nodes::production(1);
    let limits = KvLimitsChange { keys: Some(50), ..KvLimitsChange::default() };
    retry_unavailable(|| client(&nodes).call::<_, Wrote>("kv.set_limits", &(&limits,))).unwrap();
    let address = format!("127.0.0.1:{}", nodes.ports.first());
    let ran = Ran::run(&mut synod(&["--connect", &address, "--keys", "51"]), "");
    assert!(ran.assert_exit(2).is_empty());
    ran.assert_stderr(&["51 keys (--keys) exceed the cluster's limit of 50"]);
    load(&nodes, "--workload mixed --keys 50", puts);
    let listed: Listed = client(&nodes).call("kv.list", &("",)).unwrap();
    assert_eq!(listed.entries.len(), 50);
}

#[test]
fn bench_removes_its_nodes_and_their_directory() {
    let (ports, data) = (Ports::take(3), TempDir::new().unwrap());
    let (port, dir) = (ports.first().to_string(), data.path().to_str().unwrap());
    let own = ["--base-port", &port, "--nodes", "3", "--data", dir];
    // Proposals need no leader, so an election cannot fail them.
    let words = ["--workload", "propose", "--seconds", "2", "--warm-up", "0", "--clients", "2"];
    let ran = Ran::run(synod(&own).args(words), "");
    let lines = ran.success();
    assert!(lines[0].contains("'propose' from 2 clients, 256 bytes each, 3 nodes"), "{lines:?}");
    assert!(lines[1].contains("operations per second") && lines[1].ends_with(" 0 errors"), "{lines:?}");
    assert_eq!(std::fs::read_dir(data.path()).unwrap().count(), 0);

    // It also cleans up when interrupted.
    let mut command = synod(&own);
    command.args(["--seconds", "3600"]).stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut running = Running::capture(Process(command.spawn().unwrap()));
    let answers = || -> bool {
        let client = Client::new(&format!("127.0.0.1:{port}"), MAX_WAIT);
        client.call::<_, Listed>("kv.list", &("bench/",)).is_ok_and(|listed| !listed.entries.is_empty())
    };
    wait_for("the load to begin", answers);
    running.process.signal("INT");
    assert_eq!(running.process.wait_exit().signal(), Some(signal_hook::consts::SIGINT));
    let ran = running.finish();
    assert_eq!(ran.stdout, "");
    ran.assert_stderr(&["interrupted"]);
    assert_eq!(std::fs::read_dir(data.path()).unwrap().count(), 0);
}

#[test]
fn failover_loses_and_duplicates_no_write() {
    for (how, rounds) in [("kill", 2), ("stop", 2), ("transfer", 1), ("term", 1)] {
        let ports = Ports::take(3);
        let (port, count) = (ports.first().to_string(), rounds.to_string());
        let words = ["failover", "--rounds", &count, "--clients", "4", "--how", how, "--base-port", &port, "--json"];
        let ran = Ran::run(&mut synod(&words), "");
        let printed: Json = serde_json::from_str(ran.assert_exit(0)[0]).unwrap();
        assert_eq!(
            ["lost", "doubled", "wrong"].map(|name| printed[name].as_u64()),
            [Some(0), Some(0), Some(0)],
            "{how}: {printed}"
        );
        assert_eq!((&printed["states_equal"], &printed["rounds"]), (&true.into(), &rounds.into()), "{how}: {printed}");
        assert!(acknowledged(&printed) > 0, "{how}: {printed}");
        let gaps: Vec<f64> = printed["gaps_ms"].as_array().unwrap().iter().filter_map(Json::as_f64).collect();
        let worst = printed["worst_gap_ms"].as_f64().unwrap();
        assert!(gaps.len() == rounds && gaps.iter().all(|&gap| 0.0 < gap && gap <= worst), "{how}: {printed}");
    }
}

#[test]
fn failover_benchmark_reports_the_write_outage_for_each_round_trip_time() {
    let ports = Ports::take(3);
    let port = ports.first().to_string();
    let words =
        ["failover", "--rounds", "1", "--clients", "2", "--round-trips", "0,100", "--base-port", &port, "--json"];
    let printed: Json = serde_json::from_str(Ran::run(&mut synod(&words), "").assert_exit(0)[0]).unwrap();
    let [direct, delayed] = &printed["round_trips"].as_array().unwrap()[..] else { panic!("{printed}") };
    assert_eq!((&direct["round_trip_ms"], &delayed["round_trip_ms"]), (&0.into(), &100.into()), "{printed}");
    assert_eq!(printed["gaps_ms"], serde_json::json!([direct["gaps_ms"][0], delayed["gaps_ms"][0]]), "{printed}");
    // An election and a commit take a round trip each, however fast the machine is.
    assert!(delayed["median_gap_ms"].as_f64().unwrap() >= 100.0, "{printed}");
}

#[test]
fn trace_cost_is_measured_in_alternating_intervals() {
    let nodes = Nodes::production(1);
    let address = format!("127.0.0.1:{}", nodes.ports.first());
    client(&nodes).call::<_, Json>("lab.trace.switch", &(false,)).unwrap();
    // Each measurement interval of 0.4 s needs at least one response. So use reads on a single node, which wait for
    // neither an election nor the disk.
    let words = ["--connect", &address, "--trace-cost", "--seconds", "4", "--warm-up", "0", "--clients", "4", "--json"];
    let ran = Ran::run(synod(&words).args(["--workload", "get", "--keys", "100"]), "");
    let printed: Json = serde_json::from_str(ran.success()[0]).unwrap();
    for (values, count) in [("with", 24), ("without", 24), ("ratios", 12)] {
        let values = printed[values].as_array().unwrap();
        assert!(values.len() == count && values.iter().all(|value| value.as_f64().unwrap() > 0.0), "{printed}");
    }
    let [low, high] = [0, 1].map(|at| printed["ratio_quartiles"][at].as_f64().unwrap());
    let ratio = printed["ratio"].as_f64().unwrap();
    assert!(low <= ratio && ratio <= high, "{printed}");
    assert!(printed["cpu"]["us_per_op_with"].as_f64().unwrap() > 0.0, "{printed}");
    assert_eq!(printed["cpu"]["ratios"].as_array().unwrap().len(), 12, "{printed}");
}

/// A few hostile clients must have no effect. The effect of many depends on the machine, so it is not asserted.
#[test]
fn honest_clients_are_served_during_every_kind_of_flood() {
    let (ports, data) = (Ports::take(3), TempDir::new().unwrap());
    let (port, dir) = (ports.first().to_string(), data.path().to_str().unwrap());
    let own = ["flood", "--base-port", &port, "--data", dir, "--clients", "2", "--newcomers", "3", "--seconds", "0.5"];
    let hostile = ["--idle", "20", "--slow", "10", "--guessing", "12", "--polling", "5"];
    let ran = Ran::run(synod(&own).args(hostile).arg("--json"), "");
    let printed: Json = serde_json::from_str(ran.success()[0]).unwrap();
    let floods = printed["floods"].as_array().unwrap();
    let kinds: Vec<_> =
        floods.iter().map(|row| (row["kind"].as_str().unwrap(), row["held"].as_u64().unwrap())).collect();
    assert_eq!(kinds, [("idle", 20), ("slow", 10), ("guessing", 12), ("polling", 5)], "{printed}");
    for row in floods.iter().chain([&printed["calm"]]) {
        assert_eq!((&row["known"]["served"], &row["new"]["served"]), (&1.0.into(), &1.0.into()), "{row}");
        assert_eq!(row["new"]["calls"], 3, "{row}");
        let [p50, p99] = ["p50_ms", "p99_ms"].map(|name| row["known"][name].as_f64().unwrap());
        assert!(0.0 < p50 && p50 <= p99, "{row}");
    }
    assert_eq!(std::fs::read_dir(data.path()).unwrap().count(), 0);
}

#[test]
fn flood_reports_an_insufficient_descriptor_limit() {
    let mut command = Command::new("sh");
    let program = env!("CARGO_BIN_EXE_synod");
    command.args(["-c", "ulimit -n 200 && exec \"$0\" bench flood --idle 1000", program]).env_remove("RUST_LOG");
    let ran = Ran::run(&mut command, "");
    assert_eq!((ran.code, ran.stdout.as_str()), (Some(2), ""));
    ran.assert_stderr(&["descriptors", "the hard limit is 200", "ulimit"]);
}
