//! The doctor's findings for synthetic observations.

use std::collections::{BTreeMap, BTreeSet};

use synod::api::{KvUsage, Status, StrongStatus};
use synod::node::status::{ForgottenRow, GapRow, RecoveryStatus};
use synod::protocol::types::{Ballot, NodeId};

use super::probe::{Clock, Metrics, Node, NodeReport, Observation, Process};
use super::rules::{RULES, findings};
use crate::port::Port;

fn id(number: u32) -> NodeId {
    NodeId::new(number).unwrap()
}

/// The metrics of a healthy node.
const METRICS: &str = "\
synod_server_proposals_committed_total 10
synod_disk_free_bytes 50000000000
synod_disk_size_bytes 100000000000
synod_disk_wal_fsync_duration_seconds_bucket{le=\"0.256\"} 995
synod_disk_wal_fsync_duration_seconds_count 1000
synod_disk_free_inodes 500
synod_disk_inodes 1000
synod_network_peer_unanswered_seconds{To=\"2\"} 1.5
synod_kv_keys 0
synod_kv_keys_limit 10000000
synod_paxos_instances 0
synod_paxos_instances_limit 10
synod_paxos_files_paused 0
synod_paxos_pinned_instances 79
synod_paxos_pinned_instances_limit 100
synod_paxos_retired_prefixes 0
synod_paxos_retired_prefixes_limit 4096
synod_access_busy_total 0
synod_access_put_off_total 0
synod_access_wrong_secrets_total 5
";

/// Three healthy members.
fn healthy() -> Observation {
    let cluster_id = Some("00c0ffee00c0ffee".to_owned());
    Observation {
        nodes: (1..=3).map(node).collect(),
        cluster_id,
        processes: (1..=3).map(process).collect(),
        silent: Vec::new(),
        unusable: Vec::new(),
    }
}

fn process(number: u32) -> Process {
    let Node { address, report, .. } = node(number);
    Process { address, status: report.unwrap().status }
}

fn add_problem(observation: &mut Observation, name: &str) {
    let problem = serde_json::json!({ "name": name, "what": "its words", "peers": [2, 3], "refuses": true });
    observation.processes[0].status.problems.push(serde_json::from_value(problem).unwrap());
}

#[test]
fn repair_wipes_only_the_minority_and_ignores_unrelated_clusters() {
    let mut observation = healthy();
    observation.processes.push(process(9));
    observation.processes[3].status.cluster_id = Some("other".to_owned());
    assert_eq!(super::repair::plan(&observation, ""), Default::default());
    observation.processes[3].address = observation.nodes[2].address.clone();
    let repair = super::repair::plan(&observation, "");
    assert_eq!((repair.now.len(), repair.otherwise.len()), (0, 3), "it may have data");
    assert_eq!(Vec::from_iter(repair.checks.iter().filter_map(|step| step.node)), [1, 2, 3, 9], "both sides");
    add_problem(&mut observation, "log_diverged");
    let steps = super::repair::plan(&observation, "").now;
    assert!(steps.len() == 3 && steps.iter().all(|step| step.node == Some(1)), "{steps:?}");
    assert_eq!(steps[1].command, "synod recover '/my data' --discard --yes");
}

#[test]
fn a_raised_revision_does_not_outrank_a_cluster_that_serves_or_has_the_keys() {
    for (refuses, has_keys, kept) in [(true, true, 2), (false, false, 2), (false, true, 1)] {
        let mut observation = healthy();
        observation.processes.truncate(2);
        let states = [(1 << 40, has_keys), (20, true)];
        for (Process { status, .. }, (applied, has_keys)) in observation.processes.iter_mut().zip(states) {
            status.cluster_id = Some(status.node.to_string());
            status.counters.insert("instances".into(), 5);
            let log = status.log.as_mut().unwrap();
            (log.leader, log.applied, log.has_data) = (Some(status.node), applied, Some(has_keys));
            log.hears.clear();
        }
        if refuses {
            add_problem(&mut observation, synod::api::Problem::RIVAL_CLUSTER);
        }
        assert_eq!(super::probe::reference(&observation.processes).unwrap().status.node, id(kept));
    }
}

/// Makes a member lose a part of its state.
fn lose(observation: &mut Observation, node: usize, part: &str) {
    let memory = &mut report(observation, node).status.memory;
    memory.forgotten.push(ForgottenRow { part: part.to_owned(), waits_for: Vec::new(), needed: 2 });
    (memory.whole, memory.has_state) = (false, false);
    observation.processes[node].status = report(observation, node).status.clone();
}

#[test]
fn repair_loses_no_data_while_the_cluster_heals() {
    let plan = |observation: &Observation| super::repair::plan(observation, "");
    let mut observation = healthy();
    observation.processes[2].status.handoff = true;
    assert_eq!(plan(&observation), Default::default(), "the handoff can complete");
    observation.processes[2].status.memory.previous_acceptors = [3, 8, 9].map(id).into();
    assert_eq!(plan(&observation).survivors.len(), 3, "the previous acceptors are gone");

    let mut observation = healthy();
    lose(&mut observation, 0, "single");
    lose(&mut observation, 1, "register");
    assert_eq!(plan(&observation), Default::default(), "two nodes have each part");
    lose(&mut observation, 1, "single");
    let repair = plan(&observation);
    assert!(repair.now.is_empty() && repair.forced.iter().any(|step| step.loses_data), "{repair:?}");
    let checks = Vec::from_iter(repair.checks.iter().map(|step| (step.node, &*step.command)));
    assert_eq!(checks, [1, 2].map(|node| (Some(node), "df '/my data' && ls -l '/my data'")));
    set(&mut report(&mut observation, 1).before, "synod_paxos_instances", 256);
    set(&mut report(&mut observation, 1).metrics, "synod_paxos_instances", 512);
    assert_eq!(plan(&observation), Default::default(), "decisions are still arriving");
}

#[test]
fn node_without_database_is_backed_up_and_restarted_only_if_it_can_recover() {
    let mut observation = healthy();
    add_problem(&mut observation, "database_missing");
    let backup = |node| format!("synod backup --connect 10.0.0.{node}:7001 rescue.backup");
    for (node, commands) in [(0, vec![backup(2), "systemctl restart synod".to_owned()]), (1, vec![backup(1)])] {
        observation.processes[node].status.memory.has_state = false;
        let repair = super::repair::plan(&observation, "");
        assert_eq!(Vec::from_iter(repair.now.into_iter().chain(repair.otherwise).map(|step| step.command)), commands);
    }
}

fn node(number: u32) -> Node {
    let log = StrongStatus {
        instance_limit: Some(10),
        has_data: None,
        textbook: None,
        coordinator: None,
        messages: None,
        leader: Some(id(3)),
        epoch: None,
        state: "following".to_owned(),
        eligible: true,
        hears: (1..=3).filter(|&other| other != number).map(id).collect(),
        member: true,
        learner: false,
        votes: true,
        length: 10,
        committed: 10,
        applied: 10,
        snapshot: 0,
        state_hash: "abc".to_owned(),
        waiting: 0,
        kv: KvUsage::default(),
    };
    let status = Status {
        instance_bytes: None,
        node: id(number),
        address: format!("10.0.0.{number}:7001"),
        members: Vec::new(),
        founders: (1..=3).map(id).collect(),
        cluster_id: Some("00c0ffee00c0ffee".to_owned()),
        initial_members: Vec::new(),
        members_without_contacts: Vec::new(),
        handoff: false,
        mode: "service".to_owned(),
        generation: 1,
        restarts: 0,
        resets: 0,
        formats: BTreeMap::new(),
        problems: Vec::new(),
        data_dir: Some("/my data".to_owned()),
        seal_dir: None,
        uptime_ms: 3_600_000,
        disk: None,
        certificate_expiry_s: Some(90 * 86_400),
        register_quorum: None,
        instances: Vec::new(),
        more: None,
        counters: BTreeMap::new(),
        log: Some(log),
        memory: RecoveryStatus { whole: true, has_state: true, ..RecoveryStatus::default() },
        clock: Default::default(),
    };
    let (address, metrics) = (status.address.clone(), Metrics(METRICS.to_owned()));
    let clock = Some(Clock { ahead: 7.0 + f64::from(number) / 10.0, margin: 0.001 });
    let report = NodeReport {
        status,
        version: "1.0.0".parse().unwrap(),
        before: metrics.clone(),
        metrics,
        clock,
        not_ready: None,
    };
    Node { id: Port::new(number).unwrap(), address, report: Ok(report), is_closed: false, is_foreign: false }
}

fn report(observation: &mut Observation, node: usize) -> &mut NodeReport {
    observation.nodes[node].report.as_mut().unwrap()
}

fn log(observation: &mut Observation, node: usize) -> &mut StrongStatus {
    report(observation, node).status.log.as_mut().unwrap()
}

fn set(metrics: &mut Metrics, sample: &str, value: u64) {
    let old = metrics.0.lines().find(|line| line.starts_with(sample)).unwrap().to_owned();
    metrics.0 = metrics.0.replace(&old, &format!("{sample} {value}"));
}

/// A change to a healthy cluster, the names of the expected findings, and a substring of the first.
type Case = (fn(&mut Observation), &'static [&'static str], &'static str);

const CASES: &[Case] = &[
    (
        |observation| observation.nodes.iter_mut().for_each(|node| node.report = Err("down".to_owned())),
        &["none_reachable", "unreachable", "unreachable", "unreachable"],
        "error: no member is reachable",
    ),
    (|observation| add_problem(observation, "instances_diverged"), &["diverged"], "error: its words"),
    (
        |observation| {
            lose(observation, 0, "single");
            observation.nodes[1].report = Err("down".to_owned());
        },
        &["memory_damaged", "cannot_decide", "unreachable"],
        "node 1 has lost part",
    ),
    (|observation| add_problem(observation, "database_missing"), &["database_missing"], "error: its words"),
    (|observation| add_problem(observation, "stale_address"), &["wrong_address"], "warning: its words"),
    (|observation| observation.processes.push(process(4)), &["not_a_member"], "node 4 at 10.0.0.4:7001"),
    (|observation| observation.unusable.push("a:1 is overloaded".to_owned()), &["cannot_serve"], "a:1 is overloaded"),
    (|observation| observation.silent.push("a:1".to_owned()), &["no_response"], "a:1 does not respond"),
    (|observation| observation.processes[1].status.mode = "lab".to_owned(), &["modes_differ"], "node 2 is a lab node"),
    (
        |observation| observation.processes[1].status.cluster_id = Some("b".to_owned()),
        &["other_cluster"],
        "belongs to cluster b,",
    ),
    (
        |observation| (0..3).for_each(|node| log(observation, node).leader = None),
        &["no_leader"],
        "1 is connected to 3 of 3 members",
    ),
    (
        |observation| report(observation, 1).not_ready = Some("its words".to_owned()),
        &["not_ready"],
        "warning: node 2 is not ready (its words)",
    ),
    (
        |observation| (0..3).for_each(|node| report(observation, node).not_ready = Some("its words".to_owned())),
        &["none_ready"; 3],
        "error: node 1 is not ready (its words)",
    ),
    (
        |observation| set(&mut report(observation, 0).metrics, "synod_network_peer_unanswered_seconds{To=\"2\"}", 9),
        &["link_blocked"],
        "node 1 has had no response from node 2 for 9 s",
    ),
    (|observation| log(observation, 1).leader = None, &["cut_off"], "node 2 has no leader while others have one"),
    (
        |observation| observation.nodes[2].report = Err("c:1 refuses".to_owned()),
        &["unreachable"],
        "member 3 is unreachable: c:1 refuses: start",
    ),
    (
        |observation| {
            (observation.nodes[2].report, observation.nodes[2].is_closed) = (Err("c:1 requires TLS".to_owned()), true)
        },
        &["closed"],
        "member 3 was not examined: c:1 requires TLS: use --tls-ca",
    ),
    (
        |observation| report(observation, 0).status.memory.alarm = Some(Ballot { round: 4, node: id(3) }),
        &["entries_lost"],
        "node 1 has entries that the leader of epoch 4.3 lacks",
    ),
    (
        |observation| log(observation, 0).state_hash = "xyz".to_owned(),
        &["states_differ"],
        "at log index 10 differs between nodes 2, 3 and 1",
    ),
    (
        |observation| {
            (observation.nodes[2].report, observation.nodes[2].is_foreign) =
                (Err("c:1 belongs to cluster b".to_owned()), true)
        },
        &["other_cluster"],
        "member 3 at c:1 belongs to cluster b: stop",
    ),
    (
        |observation| (1..3).for_each(|node| report(observation, node).status.members_without_contacts = vec![id(1)]),
        &["no_contacts"],
        "member 1 name only itself, so it could not look for its cluster after a disk loss: add --member",
    ),
    (|observation| report(observation, 1).status.handoff = true, &["handoff"], "node 2 is waiting for the handoff"),
    (
        |observation| report(observation, 0).status.disk = Some("reserve".to_owned()),
        &["disk_full"],
        "node 1 rejects writes",
    ),
    (
        |observation| {
            let gaps = vec![GapRow { first: 3, last: 5 }];
            report(observation, 1).status.memory =
                RecoveryStatus { gaps, blank_until: vec![id(1)], ..RecoveryStatus::default() };
        },
        &["memory_damaged"],
        "3 corrupt log entries); waiting for 1:",
    ),
    (
        |observation| {
            (0..2).for_each(|node| report(observation, node).status.generation = 4);
            report(observation, 2).status.memory =
                RecoveryStatus { blank_until: vec![id(1)], ..RecoveryStatus::default() };
        },
        &["left_behind", "memory_damaged"],
        "node 3 has no state and is in generation 1, while others are in 4: the cluster was restored",
    ),
    (
        |observation| (log(observation, 2).applied, log(observation, 2).state_hash) = (4, "old".to_owned()),
        &["lag"],
        "node 3 is 6 entries behind",
    ),
    (
        |observation| set(&mut report(observation, 0).metrics, "synod_disk_free_bytes", 9_000_000_000),
        &["disk_low"],
        "9.0 GB of 100.0 GB free on its disk",
    ),
    (
        |observation| set(&mut report(observation, 0).metrics, "synod_disk_free_inodes", 99),
        &["disk_low"],
        "99 of 1000 inodes free",
    ),
    (
        |observation| set(&mut report(observation, 0).metrics, "synod_paxos_files_paused", 1),
        &["files_paused"],
        "stopped writing decided files",
    ),
    (
        |observation| set(&mut report(observation, 0).metrics, "synod_paxos_pinned_instances", 80),
        &["instances"],
        "80 of 100 instances that must stay in memory",
    ),
    (
        |observation| set(&mut report(observation, 0).metrics, "synod_paxos_retired_prefixes", 4000),
        &["instances"],
        "4000 of 4096 retired prefixes",
    ),
    (
        |observation| {
            set(&mut report(observation, 0).metrics, "synod_disk_wal_fsync_duration_seconds_bucket{le=\"0.256\"}", 980)
        },
        &["slow_syncs"],
        "more than 0.256 s for 20 of 1000 fsyncs",
    ),
    (
        |observation| (0..3).for_each(|node| set(&mut report(observation, node).metrics, "synod_kv_keys", 8_000_000)),
        &["limits"],
        "has 8000000 of 10000000 keys (delete",
    ),
    (
        |observation| set(&mut report(observation, 0).metrics, "synod_paxos_instances", 8),
        &["instances"],
        "8 of 10 Paxos instances (retire",
    ),
    (
        |observation| report(observation, 0).status.certificate_expiry_s = Some(3 * 86_400 + 5),
        &["certificate"],
        "expires in 3 days",
    ),
    (
        |observation| set(&mut report(observation, 0).metrics, "synod_access_wrong_secrets_total", 6),
        &["refused_calls"],
        "rejected 6 requests during authentication, 1 of them in the last second",
    ),
    (
        |observation| {
            set(&mut report(observation, 0).metrics, "synod_access_busy_total", 400);
            report(observation, 0).before = report(observation, 0).metrics.clone();
        },
        &["refused_calls"],
        "rejected 405 requests during authentication, 0 of them",
    ),
    (
        |observation| observation.nodes.push(node(4)),
        &["even_members"],
        "fault tolerance is 1 with 4 members, the same as with 3",
    ),
    (
        |observation| report(observation, 1).clock = Some(Clock { ahead: -2.0, margin: 0.2 }),
        &["clocks_differ"],
        "the clock of node 3 is 9.3 s ahead of node 2 (± 0.2 s)",
    ),
    // The offset is within the error bound.
    (|observation| report(observation, 1).clock = Some(Clock { ahead: 5.0, margin: 1.5 }), &[], ""),
    (
        |observation| report(observation, 1).version = "0.9.0".parse().unwrap(),
        &["versions_differ"],
        "(0.9.0 on 2; 1.0.0 on 1, 3)",
    ),
    (
        |observation| (0..3).for_each(|node| report(observation, node).version = "0.6.0".parse().unwrap()),
        &["older_release"; 3],
        "warning: node 1 runs version 0.6.0, which is older than this program",
    ),
    // The status of an unsupported release lacks members, which must not look like lost state.
    (
        |observation| {
            report(observation, 1).version = "0.1.0".parse().unwrap();
            report(observation, 1).status.memory = RecoveryStatus::default();
        },
        &["unsupported_release"],
        "error: node 2 runs version 0.1.0, but a rolling upgrade to",
    ),
    (|observation| add_problem(observation, "unsupported_release"), &["unsupported_release"], "stop all nodes"),
    (
        |observation| {
            let empty = RecoveryStatus { empty: true, ..RecoveryStatus::default() };
            (0..3).for_each(|node| report(observation, node).status.memory = empty.clone());
            observation.processes.iter_mut().for_each(|process| process.status.cluster_id = None);
        },
        &["uninitialized"; 3],
        "node 1 has an empty data directory: if the cluster has run before, check that the disk is mounted",
    ),
    (|observation| add_problem(observation, "copied_directory"), &["copied_directory"], "start every member"),
    // Errors come first, and a node without metrics is still checked by its status.
    (
        |observation| {
            report(observation, 0).version = "0.9.0".parse().unwrap();
            (report(observation, 2).metrics, report(observation, 2).before) = (Metrics::default(), Metrics::default());
            report(observation, 2).status.disk = Some("full".to_owned());
        },
        &["disk_full", "versions_differ"],
        "error: node 3 rejects writes",
    ),
];

#[test]
fn each_rule_detects_only_its_own_problem() {
    assert_eq!(findings(&healthy()), []);
    let mut found = BTreeSet::new();
    for (change, names, text) in CASES {
        let mut observation = healthy();
        change(&mut observation);
        let findings = findings(&observation);
        assert_eq!(findings.iter().map(|finding| finding.name).collect::<Vec<_>>(), *names, "{text}: {findings:?}");
        let first = findings.first().map(ToString::to_string).unwrap_or_default();
        assert!(first.contains(text), "no '{text}' in {first}");
        found.extend(names.iter().copied());
    }
    assert_eq!(found, RULES.iter().map(|rule| rule.name).collect(), "each rule has a case");
}
