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
use synod::protocol::types::Ballot;
use synod::rpc::client::CallError;
use synod_client::failover::{ATTEMPT, Failover, Failure as CallFailure};

use super::args::{Disruption, FailoverArgs, Target};
use super::failure::{Failure, Interrupted};
use super::report;
use super::testbed::{Nodes, POLL, Testbed};
use super::workload::letters;
use crate::port::Port;
use crate::status::Status;

/// How long the load runs before the leader is lost, and after there is a new one.
const SETTLED: Duration = Duration::from_secs(1);
/// How long a write may be repeated, and a node may take to catch up.
const PATIENCE: Duration = Duration::from_secs(30);
/// The most round trips that a write takes: forwarding, waiting for the previous batch, and replication.
const WRITE_ROUND_TRIPS: u32 = 3;

/// What one loss of the leader led to.
#[derive(Debug)]
pub(super) struct Round {
    pub(super) leader: Port,
    pub(super) successor: Port,
    /// The longest time without an acknowledged write.
    pub(super) gap_ms: f64,
    /// From the start of the node to when it had caught up.
    pub(super) back_ms: f64,
    /// The longest time without an acknowledged write meanwhile.
    pub(super) back_gap_ms: f64,
}

/// What all rounds at one round trip led to.
#[derive(Debug, Default)]
pub(super) struct Outcome {
    pub(super) round_trip_ms: u32,
    pub(super) rounds: Vec<Round>,
    pub(super) acknowledged: u64,
    pub(super) lost: u64,
    pub(super) duplicated: u64,
    /// Keys whose last value is not the last that was written.
    pub(super) wrong: u64,
    /// Calls that had no answer, or a fault, and were repeated.
    pub(super) errors: u64,
    pub(super) states_equal: bool,
}

impl Outcome {
    const fn has_kept_writes(&self) -> bool {
        self.lost == 0 && self.duplicated == 0 && self.wrong == 0
    }

    const fn is_correct(&self) -> bool {
        self.has_kept_writes() && self.states_equal
    }
}

/// Loses the leader as often as it was asked to.
pub(super) fn run(args: &FailoverArgs, interrupted: &AtomicBool) -> Result<Status, Failure> {
    if args.own.nodes < 3 {
        return Err(Failure::Usage("fewer than 3 nodes tolerate no failure; use --nodes 3 or more".to_owned()));
    }
    let mut outcomes = Vec::new();
    for &round_trip_ms in &args.round_trips {
        report::round_trip(args, round_trip_ms);
        outcomes.push(measure(args, round_trip_ms, interrupted)?);
        if !outcomes.iter().all(Outcome::is_correct) {
            break;
        }
    }
    report::failover(args, &outcomes);
    Ok(if outcomes.iter().all(Outcome::is_correct) { Status::Done } else { Status::Refused })
}

/// Runs all rounds on a new cluster with this round trip.
fn measure(args: &FailoverArgs, round_trip_ms: u32, interrupted: &AtomicBool) -> Result<Outcome, Failure> {
    let mut testbed = Testbed::start(&args.own, args.tls, false, Duration::from_millis(round_trip_ms.into()))?;
    testbed.nodes.wait_for_leader(None, None, interrupted)?;
    let mut writers: Vec<Writer> =
        (0..args.clients).map(|client| Writer::new(args, client)).collect::<Result<_, _>>()?;
    let mut outcome = Outcome { round_trip_ms, ..Outcome::default() };
    for number in 1..=args.rounds {
        (0..testbed.nodes.count()).try_for_each(|node| testbed.delay_links(node))?;
        let round = one_round(args, &mut testbed, &mut writers, interrupted)?;
        report::round(args, number as usize, &round);
        outcome.rounds.push(round);
        check(&testbed.nodes, &writers, &mut outcome, interrupted)?;
        if !outcome.has_kept_writes() {
            // What is kept is the proof: nothing is to be gained by going on.
            break;
        }
    }
    outcome.states_equal = states_become_equal(&testbed.nodes, interrupted)?;
    Ok(outcome)
}

/// Loses the leader once, under load, and has it come back, still under load.
fn one_round(
    args: &FailoverArgs,
    testbed: &mut Testbed,
    writers: &mut [Writer],
    interrupted: &AtomicBool,
) -> Result<Round, Failure> {
    let (meter, over) = (Meter::new(), AtomicBool::new(false));
    // The clients look at addresses only; what kills and starts nodes is the main thread's.
    let nodes = Arc::clone(&testbed.nodes);
    let timeout = Duration::from_millis(args.timeout_ms.into()) + WRITE_ROUND_TRIPS * testbed.round_trip;
    thread::scope(|scope| {
        let mut threads = Vec::new();
        for writer in writers {
            let (nodes, meter, over) = (&*nodes, &meter, &over);
            threads.push(scope.spawn(move || writer.write(nodes, args.at, timeout, meter, over)));
        }
        let ended = lose_leader(args, testbed, &meter, interrupted);
        over.store(true, Ordering::Relaxed);
        let joined: Vec<_> = threads.into_iter().map(ScopedJoinHandle::join).collect();
        // What a client met says more than that no write was acknowledged.
        for writer in joined {
            writer.map_err(|_| Failure::Refused("a client thread panicked".to_owned()))??;
        }
        ended
    })
}

fn lose_leader(
    args: &FailoverArgs,
    testbed: &mut Testbed,
    meter: &Meter,
    interrupted: &AtomicBool,
) -> Result<Round, Failure> {
    meter.run_for(SETTLED + WRITE_ROUND_TRIPS * testbed.round_trip, interrupted)?;
    let leader = testbed.nodes.wait_for_leader(None, None, interrupted)?;
    let epoch = testbed.nodes.epoch();
    meter.restart();
    match args.how {
        Disruption::Kill => testbed.kill(leader)?,
        Disruption::Stop => testbed.signal(leader, Signal::STOP)?,
        Disruption::Transfer => transfer(&testbed.nodes, leader)?,
        Disruption::Term => testbed.signal(leader, Signal::TERM)?,
    }
    let gone = gap_after_loss(testbed, leader, epoch, meter, interrupted);
    // In any case, or it could not be told to end.
    if args.how == Disruption::Stop {
        testbed.signal(leader, Signal::CONT)?;
    }
    let (successor, gap) = gone?;
    meter.restart();
    let started = Instant::now();
    if args.how == Disruption::Term {
        // It has ended by now, and its process is still to be collected.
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
        back_ms: ms(back),
        back_gap_ms: ms(meter.longest()),
    })
}

/// Has the node after the leader lead.
fn transfer(nodes: &Nodes, leader: usize) -> Result<(), Failure> {
    let next = (leader + 1) % nodes.count();
    let port = nodes.port(next);
    match nodes.client(next).call::<_, StrongStatus>("cluster.transfer", &(port.number(),)) {
        // These clients wait only briefly. Whether the node leads is seen next.
        Ok(_) | Err(CallError::NoAnswer(_)) => Ok(()),
        Err(error) => Err(Failure::Unavailable(format!("cannot transfer leadership to node {port}: {error}"))),
    }
}

/// Waits until there is another leader and the load has run for a while again.
fn gap_after_loss(
    testbed: &Testbed,
    lost: usize,
    epoch: Option<Ballot>,
    meter: &Meter,
    interrupted: &AtomicBool,
) -> Result<(usize, Duration), Failure> {
    let successor = testbed.nodes.wait_for_leader(epoch, Some(lost), interrupted)?;
    meter.run_for(SETTLED + WRITE_ROUND_TRIPS * testbed.round_trip, interrupted)?;
    Ok((successor, meter.longest()))
}

/// Waits until a node has applied what the others had committed when this began, and may vote.
fn wait_until_caught_up(nodes: &Nodes, late: usize, interrupted: &AtomicBool) -> Result<(), Failure> {
    let others = (0..nodes.count()).filter(|&node| node != late);
    let goal = others.filter_map(|node| nodes.status(node)).map(|status| status.committed).max().unwrap_or(0);
    let deadline = Instant::now() + PATIENCE;
    loop {
        match nodes.status(late) {
            Some(status) if status.votes && status.applied >= goal => return Ok(()),
            Some(status) if Instant::now() > deadline => {
                let (port, applied) = (nodes.port(late), status.applied);
                return Err(Failure::Unavailable(format!(
                    "node {port} did not catch up: applied {applied} of {goal} entries"
                )));
            }
            None if Instant::now() > deadline => {
                return Err(Failure::Unavailable(format!(
                    "node {} is still unreachable after the failover",
                    nodes.port(late)
                )));
            }
            _ => {}
        }
        interrupted.check()?;
        thread::sleep(POLL);
    }
}

/// Compares every client's key with what was acknowledged to it.
fn check(nodes: &Nodes, writers: &[Writer], outcome: &mut Outcome, interrupted: &AtomicBool) -> Result<(), Failure> {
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

/// Reads a key, at one node after the other until one answers.
fn read_key(nodes: &Nodes, first: usize, key: &str, interrupted: &AtomicBool) -> Result<Got, Failure> {
    let deadline = Instant::now() + PATIENCE;
    let mut turn = first;
    loop {
        match nodes.patient_client(turn % nodes.count()).call("kv.get", &(key,)) {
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

/// Waits until all nodes have applied as much, and compares their states.
fn states_become_equal(nodes: &Nodes, interrupted: &AtomicBool) -> Result<bool, Failure> {
    let deadline = Instant::now() + PATIENCE;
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

/// One client: its key, and how far it is.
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
        failover.deadline = PATIENCE;
        Ok(Self { client: client as usize, key, filler, failover, acknowledged: 0 })
    }

    /// The value of the write with this number.
    fn value(&self, number: u64) -> String {
        format!("{number:08}{}", self.filler)
    }

    /// Writes until it is over; the last write, too, is repeated until it is acknowledged.
    fn write(
        &mut self,
        nodes: &Nodes,
        at: Target,
        timeout: Duration,
        meter: &Meter,
        over: &AtomicBool,
    ) -> Result<(), Failure> {
        self.failover.set_endpoints(nodes.endpoints(timeout));
        self.failover.start_at(self.client);
        let mut leader = None;
        while !over.load(Ordering::Relaxed) {
            if at == Target::Leader
                && let Some(new) = nodes.leader().filter(|new| leader.replace(*new) != Some(*new))
            {
                self.failover.start_at(new);
            }
            let number = self.acknowledged + 1;
            let (key, value) = (&self.key, self.value(number));
            let put =
                self.failover.write::<_, Wrote>("kv.put", |options| (key, value, options), ATTEMPT, &mut |_| true);
            put.map_err(|failure| match failure {
                CallFailure::Final(attempt) => {
                    Failure::Refused(format!("write {number} of '{key}': {}", attempt.error))
                }
                _ => Failure::Unavailable(format!("write {number} of '{key}': no acknowledgement in {PATIENCE:?}")),
            })?;
            meter.acknowledged();
            self.acknowledged = number;
        }
        Ok(())
    }
}

/// The longest time without an acknowledged write of any client.
struct Meter {
    base: Instant,
    /// When the last write was acknowledged, in nanoseconds after the base.
    last: AtomicU64,
    longest: AtomicU64,
    count: AtomicU64,
}

impl Meter {
    fn new() -> Self {
        let zero = || AtomicU64::new(0);
        Self { base: Instant::now(), last: zero(), longest: zero(), count: zero() }
    }

    fn now(&self) -> u64 {
        u64::try_from(self.base.elapsed().as_nanos()).unwrap_or(u64::MAX)
    }

    fn acknowledged(&self) {
        let now = self.now();
        // Two clients may come in the wrong order, nanoseconds apart: then there is no gap.
        let last = self.last.swap(now, Ordering::Relaxed);
        self.longest.fetch_max(now.saturating_sub(last), Ordering::Relaxed);
        self.count.fetch_add(1, Ordering::Relaxed);
    }

    /// Forgets the longest gap; what is under way since the last acknowledged write counts from there.
    fn restart(&self) {
        self.longest.store(0, Ordering::Relaxed);
    }

    /// The longest gap, be it the one that is under way.
    fn longest(&self) -> Duration {
        let under_way = self.now().saturating_sub(self.last.load(Ordering::Relaxed));
        Duration::from_nanos(self.longest.load(Ordering::Relaxed).max(under_way))
    }

    /// Waits until writes are acknowledged, and then for so long.
    fn run_for(&self, time: Duration, interrupted: &AtomicBool) -> Result<(), Failure> {
        let before = self.count.load(Ordering::Relaxed);
        let deadline = Instant::now() + PATIENCE;
        let mut began = None;
        while began.is_none_or(|began: Instant| began.elapsed() < time) {
            if began.is_none() && self.count.load(Ordering::Relaxed) > before {
                began = Some(Instant::now());
            }
            if began.is_none() && Instant::now() > deadline {
                return Err(Failure::Unavailable(format!("no write was acknowledged within {PATIENCE:?}")));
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
    fn a_gap_that_is_under_way_counts() {
        let meter = Meter::new();
        meter.acknowledged();
        meter.restart();
        let first = meter.longest();
        let deadline = Instant::now() + Duration::from_secs(60);
        while meter.longest() <= first {
            assert!(Instant::now() < deadline, "the gap does not grow");
        }
        let grown = meter.longest();
        meter.acknowledged();
        assert!(meter.longest() >= grown);
    }
}
