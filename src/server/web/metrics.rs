//! `GET /metrics`: metrics in Prometheus' text format.
//!
//! Metrics that etcd also has keep etcd's names, with `synod_` in place of `etcd_`, so that its dashboards and alerts
//! need few changes. `synod_paxos_*` describe single-decree Paxos, and `process_*` are the standard process metrics.

use std::fmt::{Display, Write as _};
use std::fs;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, UNIX_EPOCH};

use rustix::time::{ClockId, clock_gettime};
use synod_protocol::capacity::{Capacity, Usage};
use synod_protocol::recovery::state::Corruption;
use synod_protocol::strong::status::StrongStatus;
use synod_store::headroom::Headroom;

use crate::node::FreeSpace;
use crate::node::Transport;
use crate::node::measure::Histogram;
use crate::node::status::{Counters, Snapshot};
use crate::rpc::access::Counts;
use crate::rpc::handle::Handle;

pub(super) const CONTENT_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";
/// Metrics matter most on a busy node, so this is nearly Prometheus's default scrape timeout.
const DRIVER_TIMEOUT: Duration = Duration::from_secs(8);

/// All metrics. `streams` is the number of open event streams, and `is_ready` runs the readiness probe.
///
/// # Errors
/// The driver does not respond.
pub(super) fn text(handle: &Handle, streams: usize, is_ready: impl FnOnce() -> bool) -> Result<String, &'static str> {
    let snapshot = handle.status(None, 0).recv_timeout(DRIVER_TIMEOUT);
    let snapshot = snapshot.map_err(|_| "the node is stopping, or its driver is stuck")?;
    let mut out = Exposition(String::with_capacity(8 << 10));
    out.metric("synod_server_id", GAUGE, "Node ID, as a label; always 1.", &[("server_id", &handle.node_info.id)], 1);
    let version = env!("CARGO_PKG_VERSION");
    out.metric(
        "synod_server_version",
        GAUGE,
        "Program version, as a label; always 1.",
        &[("server_version", &version)],
        1,
    );
    if let Some(log) = &snapshot.strong {
        server(&mut out, handle, log, &snapshot.counters);
    }
    snapshot.usage.iter().for_each(|usage| capacity(&mut out, usage));
    disk(&mut out, handle, &snapshot);
    network(&mut out, handle, &snapshot);
    access(&mut out, handle.access.counts());
    if let Some(certified) = &handle.tls {
        let help = "Seconds until the first certificate in the chain of this node expires.";
        out.gauge("synod_certificate_expiry_seconds", help, certified.expires_in());
    }
    paxos(&mut out, handle, &snapshot);
    recovery(&mut out, &snapshot);
    let help = "Open event streams to web pages.";
    out.gauge("synod_page_streams", help, streams as u64);
    process(&mut out, handle);
    // The probe sends messages, which would appear in a lab's record.
    if !handle.node_info.lab {
        let help = "Whether the node is ready, which includes a linearizable read during this scrape.";
        out.gauge("synod_server_ready", help, u8::from(is_ready()));
    }
    Ok(out.0)
}

fn server(out: &mut Exposition, handle: &Handle, log: &StrongStatus, counters: &Counters) {
    let leads = log.leader == Some(handle.node_info.id);
    for (name, kind, help, value) in [
        ("has_leader", GAUGE, "Whether a leader is known.", u64::from(log.leader.is_some())),
        ("is_leader", GAUGE, "Whether this node is the leader.", u64::from(leads)),
        ("leader_changes_seen_total", COUNTER, "Leader changes seen.", counters.leader_changes),
        ("proposals_committed_total", COUNTER, "Last committed log index.", log.committed),
        ("proposals_applied_total", COUNTER, "Last applied log index.", log.applied),
        ("proposals_pending", GAUGE, "Calls waiting for the leader.", log.waiting),
        ("proposals_failed_total", COUNTER, "Commands that failed.", counters.commands_failed),
        ("read_indexes_failed_total", COUNTER, "Reads that no leader confirmed.", counters.reads_failed),
    ] {
        out.metric(&format!("synod_server_{name}"), kind, help, &[], value);
    }
}

fn capacity(out: &mut Exposition, Usage { capacity, used, limit }: &Usage) {
    let Capacity { metric, what, .. } = capacity;
    out.gauge(metric, &format!("Number of {what}."), used);
    out.gauge(&format!("{metric}_limit"), &format!("Maximum number of {what}."), limit);
}

fn disk(out: &mut Exposition, handle: &Handle, snapshot: &Snapshot) {
    let help = "Whether clients' writes are refused because the disk is full.";
    out.gauge("synod_disk_full", help, u64::from(snapshot.disk.is_some()));
    if let Ok(FreeSpace { free, size }) = FreeSpace::on_disk_of(&handle.data) {
        out.gauge("synod_disk_free_bytes", "Free disk space in the data directory.", free);
        out.gauge("synod_disk_size_bytes", "Size of the data directory's disk.", size);
    }
    if let Ok(Headroom { inodes, free_inodes, .. }) = Headroom::of(&handle.data) {
        out.gauge("synod_disk_free_inodes", "Free inodes in the data directory.", free_inodes);
        out.gauge("synod_disk_inodes", "Inodes of the data directory's disk; 0 if unlimited.", inodes);
    }
    let help = "Latency of writing and syncing a batch of records.";
    out.family("synod_disk_wal_fsync_duration_seconds", HISTOGRAM, help);
    out.histogram("synod_disk_wal_fsync_duration_seconds", &[], &snapshot.counters.syncs);
}

fn network(out: &mut Exposition, handle: &Handle, snapshot: &Snapshot) {
    let (traffic, log) = (handle.peers.traffic(), snapshot.strong.as_ref());
    out.family("synod_network_active_peers", GAUGE, "Whether a peer is reachable in both directions.");
    // Report only current members. A connection to a removed member may still exist, and its metrics must not keep an
    // alert firing.
    for peer in traffic.keys().filter(|peer| snapshot.members.contains_key(peer)) {
        let hears = log.is_some_and(|log| log.hears.contains(peer));
        out.sample(
            "synod_network_active_peers",
            &[("Local", &handle.node_info.id), ("Remote", peer)],
            u64::from(hears),
        );
    }
    out.family("synod_network_peer_sent_bytes_total", COUNTER, "Request bytes sent to a peer.");
    for (peer, traffic) in &traffic {
        out.sample("synod_network_peer_sent_bytes_total", &[("To", peer)], traffic.sent.load(Relaxed));
    }
    out.family("synod_network_peer_received_bytes_total", COUNTER, "Response bytes received from a peer.");
    for (peer, traffic) in &traffic {
        out.sample("synod_network_peer_received_bytes_total", &[("From", peer)], traffic.received.load(Relaxed));
    }
    out.family("synod_network_peer_sent_failures_total", COUNTER, "Requests to a peer that got no response.");
    for (peer, traffic) in &traffic {
        out.sample("synod_network_peer_sent_failures_total", &[("To", peer)], traffic.failures.load(Relaxed));
    }
    let name = "synod_network_peer_unanswered_seconds";
    out.family(name, GAUGE, "How long this node has been calling a peer without getting a response.");
    let (unanswered, transfers) = (handle.peers.unanswered(), handle.peers.transfers());
    for peer in traffic.keys().filter(|peer| snapshot.members.contains_key(peer)) {
        let waited = unanswered.get(peer).filter(|_| transfers.iter().all(|it| it.peer != *peer));
        out.sample(name, &[("To", peer)], waited.map_or(0.0, |waited| waited.as_secs_f64()));
    }
    let name = "synod_network_peer_round_trip_time_seconds";
    out.family(name, HISTOGRAM, "Round-trip time of requests to a peer.");
    for (peer, traffic) in &traffic {
        out.histogram(name, &[("To", peer)], &traffic.round_trips.lock());
    }
}

fn access(out: &mut Exposition, counts: Counts) {
    for (name, help, value) in [
        ("hashes_total", "Secrets checked against their hashes.", counts.hashes),
        ("busy_total", "Calls refused because the authentication queue was full.", counts.busy),
        ("put_off_total", "Calls refused because of wrong secrets from their address.", counts.put_off),
        ("wrong_secrets_total", "Calls with a wrong name or secret.", counts.wrong),
    ] {
        out.metric(&format!("synod_access_{name}"), COUNTER, help, &[], value);
    }
}

fn recovery(out: &mut Exposition, snapshot: &Snapshot) {
    let memory = &snapshot.memory;
    let damaged = memory.damage.iter().filter(|row| row.table != Corruption::BY_HAND).count() as u64;
    let has_state = u64::from(memory.has_state);
    let missing: u64 = memory.gaps.iter().map(|gap| gap.last + 1 - gap.first).sum();
    for (name, kind, help, value) in [
        ("has_state", GAUGE, "Whether the node has its log, Paxos instances and registers.", has_state),
        ("whole", GAUGE, "Whether the node's persistent state is intact.", u64::from(memory.whole)),
        ("forgotten_parts", GAUGE, "Parts of the persistent state not yet recovered.", memory.forgotten.len() as u64),
        ("damaged_records", GAUGE, "Findings of corrupt records not yet repaired.", damaged),
        ("missing_entries", GAUGE, "Corrupt log entries not yet repaired.", missing),
        ("incarnations_total", COUNTER, "Times the node lost some or all of its state.", memory.incarnation),
        ("starts_total", COUNTER, "Times the node was started on its current state.", memory.start),
        ("alarm", GAUGE, "Whether a leader lacks entries committed here.", u64::from(memory.alarm.is_some())),
    ] {
        out.metric(&format!("synod_memory_{name}"), kind, help, &[], value);
    }
    let is_diverged = snapshot.problems.iter().any(|problem| problem.refuses);
    let help = "Whether the node refuses calls because it disagrees with its peers or has lost its database.";
    out.gauge("synod_diverged", help, u8::from(is_diverged));
    out.gauge("synod_problems", "Problems in the node's status that an operator must solve.", snapshot.problems.len());
}

fn paxos(out: &mut Exposition, handle: &Handle, snapshot: &Snapshot) {
    let quorum = if snapshot.founders.contains(&handle.node_info.id) { snapshot.founders.len() / 2 + 1 } else { 0 };
    let Counters { proposals, ballots, decisions, fast_decisions, messages_in, .. } = snapshot.counters;
    for (name, kind, help, value) in [
        ("proposals_total", COUNTER, "Values proposed by clients.", proposals),
        ("ballots_total", COUNTER, "Ballots started.", ballots),
        ("decisions_total", COUNTER, "Instances whose chosen value was learned.", decisions),
        ("fast_decisions_total", COUNTER, "Learned values that were chosen in a fast ballot.", fast_decisions),
        ("messages_received_total", COUNTER, "Messages from peers and guests, in all protocols.", messages_in),
        (
            "files_paused",
            GAUGE,
            "Whether decided files or the journal cannot be written.",
            snapshot.are_files_paused.into(),
        ),
        ("quorum", GAUGE, "Acceptors that a decision needs; 0 if this node is none of them.", quorum as u64),
        ("handoff", GAUGE, "Whether the acceptors still differ from the members.", snapshot.handoff.into()),
        ("ballots_running", GAUGE, "Ballots in progress.", snapshot.ballots_running as u64),
    ] {
        out.metric(&format!("synod_paxos_{name}"), kind, help, &[], value);
    }
}

/// Appends the standard process metrics. Metrics that come from `/proc` are omitted on systems without it, such as
/// macOS.
fn process(out: &mut Exposition, handle: &Handle) {
    if let Ok(started) = handle.started.duration_since(UNIX_EPOCH) {
        let help = "Start time of the process, in seconds since the Unix epoch.";
        out.gauge("process_start_time_seconds", help, started.as_secs_f64());
    }
    let time = clock_gettime(ClockId::ProcessCPUTime);
    let seconds = time.tv_sec as f64 + time.tv_nsec as f64 / 1e9;
    out.metric("process_cpu_seconds_total", COUNTER, "User and system CPU time, in seconds.", &[], seconds);
    if let Some(kib) = fs::read_to_string("/proc/self/status").ok().as_deref().and_then(resident_kib) {
        out.gauge("process_resident_memory_bytes", "Resident memory size, in bytes.", kib << 10);
    }
    if let Ok(open) = fs::read_dir("/proc/self/fd") {
        out.gauge("process_open_fds", "Open file descriptors.", open.count() as u64);
    }
}

fn resident_kib(status: &str) -> Option<u64> {
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"))?;
    line.trim().strip_suffix(" kB")?.parse().ok()
}

const COUNTER: &str = "counter";
const GAUGE: &str = "gauge";
const HISTOGRAM: &str = "histogram";

type Labels<'a> = &'a [(&'a str, &'a dyn Display)];

/// The body of the response. Writing to a `String` cannot fail.
struct Exposition(String);

impl Exposition {
    /// Writes a gauge without labels.
    fn gauge(&mut self, name: &str, help: &str, value: impl Display) {
        self.metric(name, GAUGE, help, &[], value);
    }

    /// Appends a metric with a single sample.
    fn metric(&mut self, name: &str, kind: &str, help: &str, labels: Labels<'_>, value: impl Display) {
        self.family(name, kind, help);
        self.sample(name, labels, value);
    }

    fn family(&mut self, name: &str, kind: &str, help: &str) {
        _ = writeln!(self.0, "# HELP {name} {help}\n# TYPE {name} {kind}");
    }

    fn sample(&mut self, name: &str, labels: Labels<'_>, value: impl Display) {
        self.0.push_str(name);
        for (at, (label, text)) in labels.iter().enumerate() {
            self.0.push(if at == 0 { '{' } else { ',' });
            let text = text.to_string().replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n");
            _ = write!(self.0, "{label}=\"{text}\"");
        }
        self.0.push_str(if labels.is_empty() { "" } else { "}" });
        _ = writeln!(self.0, " {value}");
    }

    fn histogram(&mut self, name: &str, labels: Labels<'_>, histogram: &Histogram) {
        let bucket = format!("{name}_bucket");
        for (bound, count) in histogram.cumulative() {
            self.sample(&bucket, &[labels, &[("le", &bound)]].concat(), count);
        }
        self.sample(&bucket, &[labels, &[("le", &"+Inf")]].concat(), histogram.count());
        self.sample(&format!("{name}_sum"), labels, histogram.sum().as_secs_f64());
        self.sample(&format!("{name}_count"), labels, histogram.count());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn samples_follow_the_text_format() {
        let mut out = Exposition(String::new());
        out.metric("a_total", COUNTER, "Help.", &[], 5);
        out.metric("b", GAUGE, "Help.", &[("x", &"q\"\\\n"), ("y", &1)], 0.5);
        let expected = "# HELP a_total Help.\n# TYPE a_total counter\na_total 5\n\
                        # HELP b Help.\n# TYPE b gauge\nb{x=\"q\\\"\\\\\\n\",y=\"1\"} 0.5\n";
        assert_eq!(out.0, expected);
    }

    #[test]
    fn a_histogram_ends_with_inf_sum_and_count() {
        let (mut out, mut histogram) = (Exposition(String::new()), Histogram::default());
        histogram.observe(Duration::from_millis(1));
        histogram.observe(Duration::from_secs(60));
        out.histogram("h", &[("To", &7)], &histogram);
        let lines: Vec<&str> = out.0.lines().collect();
        assert_eq!(lines[0], "h_bucket{To=\"7\",le=\"0.000125\"} 0");
        assert_eq!(lines[3], "h_bucket{To=\"7\",le=\"0.001\"} 1");
        let end = ["h_bucket{To=\"7\",le=\"+Inf\"} 2", "h_sum{To=\"7\"} 60.001", "h_count{To=\"7\"} 2"];
        assert_eq!(lines[lines.len() - 3..], end);
    }

    #[test]
    fn resident_size_is_parsed_from_proc_status() {
        assert_eq!(resident_kib("Name:\tsynod\nVmRSS:\t   1234 kB\n"), Some(1234));
        assert_eq!(resident_kib("Name:\tsynod\n"), None);
    }
}
