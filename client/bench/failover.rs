//! `synod bench failover`: repeated leader failures under load.
//!
//! Each client writes numbered values to its own key, through the retry loop of the client library and the
//! shell. After the n-th acknowledgement the key must therefore have version n and the n-th value: a
//! lower version is a lost write, a higher one a duplicated write.
//!
//! Each value of `--round-trips` is measured on a new cluster. The delay applies between nodes, not to clients.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::{self, ScopedJoinHandle};
use std::time::{Duration, Instant};

use log::warn;
use rustix::process::Signal;
use synod::api::{Got, StrongStatus, Wrote};
use synod::rpc::client::CallError;
use synod_client::failover::{ATTEMPT, Failover, Failure as CallFailure};

use super::args::{Disruption, FailoverArgs, Target};
use super::failure::{Failure, Interrupted};
use super::report;
use super::testbed::{Nodes, POLL, Testbed};
use super::workload::letters;
use crate::port::Port;
use crate::status::Status;

/// How long the load runs before the leader fails, and after a new one is elected.
const SETTLE_TIME: Duration = Duration::from_secs(1);
/// The timeout for retrying a write, and for a node to catch up.
const TIMEOUT: Duration = Duration::from_secs(30);
/// The most round trips that a write takes: forwarding, waiting for the previous batch, and replication.
const WRITE_ROUND_TRIPS: u32 = 3;

/// The result of one failover.
#[derive(Debug)]
pub(super) struct Round {
    pub(super) leader: Port,
    pub(super) successor: Port,
    /// The longest time without an acknowledged write.
    pub(super) gap_ms: f64,
    /// The time from the old leader's restart until it had caught up.
    pub(super) rejoin_ms: f64,
    /// The longest time without an acknowledged write during that catch-up.
    pub(super) rejoin_gap_ms: f64,
}

/// The result of all rounds at one round-trip time.
#[derive(Debug, Default)]
pub(super) struct Measurement {
    pub(super) round_trip_ms: u32,
    pub(super) rounds: Vec<Round>,
    pub(super) acknowledged: u64,
    pub(super) lost: u64,
    pub(super) duplicated: u64,
    /// Keys whose last value is not the last that was written.
    pub(super) wrong: u64,
    /// Calls that were retried after a timeout or a fault.
    pub(super) errors: u64,
    pub(super) states_equal: bool,
}

impl Measurement {
    const fn has_kept_writes(&self) -> bool {
        self.lost == 0 && self.duplicated == 0 && self.wrong == 0
    }

    const fn is_correct(&self) -> bool {
        self.has_kept_writes() && self.states_equal
    }
}

/// Runs the failovers for each round-trip time, and prints the results.
pub(super) fn run(args: &FailoverArgs, interrupted: &AtomicBool) -> Result<Status, Failure> {
    if args.own.nodes < 3 {
        return Err(Failure::Usage("fewer than 3 nodes tolerate no failure; use --nodes 3 or more".to_owned()));
    }
    let mut outcomes = Vec::new();
    for &round_trip_ms in &args.round_trips {
        report::round_trip(args, round_trip_ms);
        outcomes.push(measure(args, round_trip_ms, interrupted)?);
        if !outcomes.iter().all(Measurement::is_correct) {
            break;
        }
    }
    report::failover(args, &outcomes);
    Ok(if outcomes.iter().all(Measurement::is_correct) { Status::Done } else { Status::Refused })
}

/// Runs all rounds on a new cluster with this round trip.
fn measure(args: &FailoverArgs, round_trip_ms: u32, interrupted: &AtomicBool) -> Result<Measurement, Failure> {
    let mut testbed = Testbed::start(&args.own, args.tls, false, Duration::from_millis(round_trip_ms.into()))?;
    testbed.nodes.wait_for_leader(None, None, interrupted)?;
    let mut writers: Vec<Writer> =
        (0..args.clients).map(|client| Writer::new(args, client)).collect::<Result<_, _>>()?;
    let mut outcome = Measurement { round_trip_ms, ..Measurement::default() };
    for number in 1..=args.rounds {
        (0..testbed.nodes.count()).try_for_each(|node| testbed.delay_links(node))?;
        let round = one_round(args, &mut testbed, &mut writers, interrupted)?;
        report::round(args, number as usize, &round);
        outcome.rounds.push(round);
        check(&testbed.nodes, &writers, &mut outcome, interrupted)?;
        if !outcome.has_kept_writes() {
            // Stop, to preserve the state that shows the violation.
            break;
        }
    }
    outcome.states_equal = states_become_equal(&testbed.nodes, interrupted)?;
    Ok(outcome)
}

/// Fails the leader once and lets it rejoin, all under load.
fn one_round(
    args: &FailoverArgs,
    testbed: &mut Testbed,
    writers: &mut [Writer],
    interrupted: &AtomicBool,
) -> Result<Round, Failure> {
    let (meter, stop) = (GapMeter::new(), AtomicBool::new(false));
    // The clients share only the addresses; the main thread kills and starts nodes.
    let nodes = Arc::clone(&testbed.nodes);
    let timeout = Duration::from_millis(args.timeout_ms.into()) + WRITE_ROUND_TRIPS * testbed.round_trip;
    thread::scope(|scope| {
        let mut threads = Vec::new();
        for writer in writers {
            let (nodes, meter, stop) = (&*nodes, &meter, &stop);
            threads.push(scope.spawn(move || writer.write(nodes, args.at, timeout, meter, stop)));
        }
        let ended = fail_leader(args, testbed, &meter, interrupted);
        stop.store(true, Ordering::Relaxed);
        let joined: Vec<_> = threads.into_iter().map(ScopedJoinHandle::join).collect();
        // A client's error is more specific than the missing acknowledgements, so it takes precedence.
        for writer in joined {
            writer.map_err(|_| Failure::Refused("a client thread panicked".to_owned()))??;
        }
        ended
    })
}

fn fail_leader(
    args: &FailoverArgs,
    testbed: &mut Testbed,
    meter: &GapMeter,
    interrupted: &AtomicBool,
) -> Result<Round, Failure> {
    let settle_time = SETTLE_TIME + WRITE_ROUND_TRIPS * testbed.round_trip;
    meter.run_for(settle_time, interrupted)?;
    let leader = testbed.nodes.wait_for_leader(None, None, interrupted)?;
    let epoch = testbed.nodes.epoch();
    meter.restart();
    match args.how {
        Disruption::Kill => testbed.kill(leader)?,
        Disruption::Stop => testbed.signal(leader, Signal::STOP)?,
        Disruption::Transfer => transfer(&testbed.nodes, leader)?,
        Disruption::Term => testbed.signal(leader, Signal::TERM)?,
    }
    // Wait until there is another leader and the load has run for a while again.
    let gone = testbed.nodes.wait_for_leader(epoch, Some(leader), interrupted).and_then(|successor| {
        meter.run_for(settle_time, interrupted)?;
        Ok((successor, meter.longest()))
    });
    // Also after an error, because a stopped process cannot shut down.
    if args.how == Disruption::Stop {
        testbed.signal(leader, Signal::CONT)?;
    }
    let (successor, gap) = gone?;
    meter.restart();
    let started = Instant::now();
    if args.how == Disruption::Term {
        // The process has exited by now, but must still be reaped.
        testbed.kill(leader)?;
    }
    if matches!(args.how, Disruption::Kill | Disruption::Term) {
        testbed.start_again(leader)?;
    }
    wait_until_caught_up(&testbed.nodes, leader, interrupted)?;
    let back = started.elapsed();
    Ok(Round {
        leader: testbed.nodes.port(leader),
        successor: testbed.nodes.port(successor),
        gap_ms: ms(gap),
        rejoin_ms: ms(back),
        rejoin_gap_ms: ms(meter.longest()),
    })
}

/// Transfers leadership to the next node.
fn transfer(nodes: &Nodes, leader: usize) -> Result<(), Failure> {
    let next = (leader + 1) % nodes.count();
    let port = nodes.port(next);
    match nodes.client(next).call::<_, StrongStatus>("cluster.transfer", &(port.number(),)) {
        // A timeout is not an error here, because this client's timeout is short. The caller checks that the leader has
        // changed.
        Ok(_) | Err(CallError::NoAnswer(_)) => Ok(()),
        Err(error) => Err(Failure::Unavailable(format!("cannot transfer leadership to node {port}: {error}"))),
    }
}

/// Waits until the node `late` may vote, and has applied all entries that were committed when the wait began.
fn wait_until_caught_up(nodes: &Nodes, late: usize, interrupted: &AtomicBool) -> Result<(), Failure> {
    let others = (0..nodes.count()).filter(|&node| node != late);
    let goal = others.filter_map(|node| nodes.status(node)).map(|status| status.committed).max().unwrap_or(0);
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let status = nodes.status(late);
        if status.as_ref().is_some_and(|status| status.votes && status.applied >= goal) {
            return Ok(());
        }
        if Instant::now() > deadline {
            let port = nodes.port(late);
            return Err(Failure::Unavailable(match status {
                Some(status) => format!("node {port} did not catch up: applied {} of {goal} entries", status.applied),
                None => format!("node {port} is still unreachable after the failover"),
            }));
        }
        interrupted.check()?;
        thread::sleep(POLL);
    }
}

/// Checks that each client's key holds the value of that client's last acknowledged write.
fn check(
    nodes: &Nodes,
    writers: &[Writer],
    outcome: &mut Measurement,
    interrupted: &AtomicBool,
) -> Result<(), Failure> {
    (outcome.acknowledged, outcome.errors) = (0, 0);
    (outcome.lost, outcome.duplicated, outcome.wrong) = (0, 0, 0);
    for (at, writer) in writers.iter().enumerate() {
        let got = read_key(nodes, at, &writer.key, interrupted)?;
        let version = got.version.unwrap_or(0);
        outcome.acknowledged += writer.acknowledged;
        outcome.errors += writer.failover.failed_attempts();
        outcome.lost += writer.acknowledged.saturating_sub(version);
        outcome.duplicated += version.saturating_sub(writer.acknowledged);
        let text = got.value.as_ref().map(|value| value.as_str().to_owned()).unwrap_or_default();
        outcome.wrong += u64::from(writer.acknowledged > 0 && !text.contains(&writer.value(writer.acknowledged)));
    }
    Ok(())
}

/// Reads a key, trying the nodes in turn until one responds.
fn read_key(nodes: &Nodes, first: usize, key: &str, interrupted: &AtomicBool) -> Result<Got, Failure> {
    let deadline = Instant::now() + TIMEOUT;
    let mut turn = first;
    loop {
        match nodes.setup_client(turn % nodes.count()).call("kv.get", &(key,)) {
            Ok(got) => return Ok(got),
            Err(error) if Instant::now() > deadline => {
                return Err(Failure::Unavailable(format!("cannot read '{key}': {error}")));
            }
            Err(_) => turn += 1,
        }
        interrupted.check()?;
        thread::sleep(POLL);
    }
}

/// Waits until all nodes have the same applied index, and compares their state hashes.
fn states_become_equal(nodes: &Nodes, interrupted: &AtomicBool) -> Result<bool, Failure> {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let states: Option<Vec<_>> = (0..nodes.count()).map(|node| nodes.status(node)).collect();
        if let Some(states) = states
            && states.windows(2).all(|pair| pair[0].applied == pair[1].applied)
        {
            return Ok(states.windows(2).all(|pair| pair[0].state_hash == pair[1].state_hash));
        }
        if Instant::now() > deadline {
            warn!("the nodes did not converge on the same applied index");
            return Ok(false);
        }
        interrupted.check()?;
        thread::sleep(POLL);
    }
}

/// One client, with its key and its number of acknowledged writes.
struct Writer {
    client: usize,
    key: String,
    filler: String,
    failover: Failover,
    acknowledged: u64,
}

impl Writer {
    fn new(args: &FailoverArgs, client: u32) -> Result<Self, Failure> {
        let (key, filler) =
            (format!("bench/failover/{client}"), letters((args.value_bytes as usize).saturating_sub(8)));
        let mut failover = Failover::new("bench").map_err(Failure::Unavailable)?;
        failover.deadline = TIMEOUT;
        Ok(Self { client: client as usize, key, filler, failover, acknowledged: 0 })
    }

    /// The value of the write with this number.
    fn value(&self, number: u64) -> String {
        format!("{number:08}{}", self.filler)
    }

    /// Writes until `stop` is set. The last write, too, is retried until it is acknowledged.
    fn write(
        &mut self,
        nodes: &Nodes,
        at: Target,
        timeout: Duration,
        meter: &GapMeter,
        stop: &AtomicBool,
    ) -> Result<(), Failure> {
        self.failover.set_endpoints(nodes.endpoints(timeout));
        self.failover.start_at(self.client);
        let mut leader = None;
        while !stop.load(Ordering::Relaxed) {
            if at == Target::Leader
                && let Some(new) = nodes.leader().filter(|new| leader.replace(*new) != Some(*new))
            {
                self.failover.start_at(new);
            }
            let number = self.acknowledged + 1;
            let (key, value) = (&self.key, self.value(number));
            let put =
                self.failover.write::<_, Wrote>("kv.put", |options| (key, &value, options), ATTEMPT, &mut |_| true);
            put.map_err(|failure| match failure {
                CallFailure::Final(attempt) => {
                    Failure::Refused(format!("write {number} of '{key}': {}", attempt.error))
                }
                _ => Failure::Unavailable(format!("write {number} of '{key}': no acknowledgement in {TIMEOUT:?}")),
            })?;
            meter.record_ack();
            self.acknowledged = number;
        }
        Ok(())
    }
}

/// Measures the longest interval in which no client had a write acknowledged.
struct GapMeter {
    base: Instant,
    /// When the last write was acknowledged, in nanoseconds after the base.
    last: AtomicU64,
    longest: AtomicU64,
    count: AtomicU64,
}

impl GapMeter {
    fn new() -> Self {
        let zero = || AtomicU64::new(0);
        Self { base: Instant::now(), last: zero(), longest: zero(), count: zero() }
    }

    fn now(&self) -> u64 {
        u64::try_from(self.base.elapsed().as_nanos()).unwrap_or(u64::MAX)
    }

    fn record_ack(&self) {
        let now = self.now();
        // Two clients may race here, nanoseconds apart; the gap then saturates to 0.
        let last = self.last.swap(now, Ordering::Relaxed);
        self.longest.fetch_max(now.saturating_sub(last), Ordering::Relaxed);
        self.count.fetch_add(1, Ordering::Relaxed);
    }

    /// Resets the longest gap. The current gap still counts from the last acknowledged write.
    fn restart(&self) {
        self.longest.store(0, Ordering::Relaxed);
    }

    /// The longest gap, including the current one.
    fn longest(&self) -> Duration {
        let current = self.now().saturating_sub(self.last.load(Ordering::Relaxed));
        Duration::from_nanos(self.longest.load(Ordering::Relaxed).max(current))
    }

    /// Waits for an acknowledged write, and then for `time`.
    fn run_for(&self, time: Duration, interrupted: &AtomicBool) -> Result<(), Failure> {
        let before = self.count.load(Ordering::Relaxed);
        let deadline = Instant::now() + TIMEOUT;
        let mut began = None;
        while began.is_none_or(|began: Instant| began.elapsed() < time) {
            if began.is_none() && self.count.load(Ordering::Relaxed) > before {
                began = Some(Instant::now());
            }
            if began.is_none() && Instant::now() > deadline {
                return Err(Failure::Unavailable(format!("no write was acknowledged within {TIMEOUT:?}")));
            }
            interrupted.check()?;
            thread::sleep(POLL);
        }
        Ok(())
    }
}

fn ms(duration: Duration) -> f64 {
    duration.as_secs_f64() * 1000.0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn longest_gap_includes_the_current_gap() {
        let meter = GapMeter::new();
        meter.record_ack();
        meter.restart();
        let first = meter.longest();
        let deadline = Instant::now() + Duration::from_secs(60);
        while meter.longest() <= first {
            assert!(Instant::now() < deadline, "the gap does not grow");
        }
        let grown = meter.longest();
        meter.record_ack();
        assert!(meter.longest() >= grown);
    }
}
