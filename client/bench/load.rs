//! Closed-loop load: many connections, each with one outstanding request.

use std::io;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::thread::{self, ScopedJoinHandle};
use std::time::{Duration, Instant};

use indicatif::{ProgressBar, ProgressDrawTarget, ProgressFinish, ProgressStyle};

use super::args::Target;
use super::client::{Client, TIMEOUT, call};
use super::failure::{Failure, Interrupted};
use super::measured::{Measurements, Window};
use super::template::Template;
use super::testbed::{Caller, Nodes, POLL};
use super::workload::{Expected, Plan, Verdict};

/// Client threads compete with the nodes for CPU, so beyond this number each thread drives several clients.
const MAX_THREADS: usize = 16;
const REDRAW: Duration = Duration::from_millis(100);
/// The interval at which the current leader is polled.
const LEADER_EVERY: Duration = Duration::from_millis(250);
/// How often a batch of initial keys is written before giving up, and the pause between attempts. Retries are needed if
/// the leader changes.
const FILL_TRIES: u32 = 5;
const FILL_PAUSE: Duration = Duration::from_millis(500);
/// A client thread needs little stack, except to decode an unexpected reply.
const STACK: usize = 512 << 10;

/// The state that the threads of a run share.
struct Run<'a> {
    nodes: &'a Nodes,
    plan: &'a Plan<'a>,
    /// The measurement window; set once all clients are connected.
    window: OnceLock<Window>,
    ready: AtomicUsize,
    done: Vec<Count>,
    interrupted: &'a AtomicBool,
}

/// A client's operation count, for the progress bar. Each count has its own cache line, to avoid false sharing.
#[derive(Default)]
#[repr(align(64))]
struct Count(AtomicU64);

/// Writes the keys that are going to be read.
pub(super) fn fill(nodes: &Nodes, plan: &Plan<'_>, interrupted: &AtomicBool) -> Result<(), Failure> {
    let Some((request, count)) = plan.fill()? else { return Ok(()) };
    let keys = plan.args.keys as usize;
    let mut requests = [request];
    let mut caller = Caller::new(nodes, Target::Leader, 0, TIMEOUT);
    let bar = progress_bar(keys as u64);
    bar.set_message("writing the keys");
    for first in (0..keys).step_by(count) {
        (0..count).for_each(|at| requests[0].set(at, ((first + at) % keys) as u64));
        let mut tries = 1..FILL_TRIES;
        // The writes are idempotent, so they can be retried.
        while let Err(failure) = fill_batch(&mut caller, &mut requests, count) {
            tries.next().ok_or(failure)?;
            interrupted.check()?;
            thread::sleep(FILL_PAUSE);
            nodes.wait_for_leader(None, None, interrupted)?;
        }
        interrupted.check()?;
        bar.set_position(first as u64);
    }
    Ok(())
}

fn fill_batch(caller: &mut Caller<'_>, requests: &mut [Template; 1], count: usize) -> Result<(), Failure> {
    match call(caller, requests, Expected::Many(count)) {
        Ok(Verdict { why: None, .. }) => Ok(()),
        Ok(Verdict { why: Some(why), .. }) => Err(Failure::Refused(format!("cannot write the keys: {why}"))),
        Err(error) => {
            caller.skip_node();
            Err(Failure::Unavailable(format!("cannot write the keys: {error}")))
        }
    }
}

/// Runs the load, and returns the merged measurements of all clients.
pub(super) fn run(nodes: &Nodes, plan: &Plan<'_>, interrupted: &AtomicBool) -> Result<Measurements, Failure> {
    if plan.args.library {
        return super::library::run(&nodes.library_client()?, plan, interrupted);
    }
    let clients = plan.args.connection_count() as usize;
    let run = Run {
        nodes,
        plan,
        window: OnceLock::new(),
        ready: AtomicUsize::new(0),
        done: (0..clients).map(|_| Count::default()).collect(),
        interrupted,
    };
    // Clients that compete for one instance share a thread, which sends their proposals together.
    let each = clients.div_ceil(MAX_THREADS).max(1).next_multiple_of(plan.args.group_size());
    let prepared: Vec<Vec<Client<'_>>> = (0..clients)
        .step_by(each)
        .map(|first| (first..clients.min(first + each)).map(|client| Client::new(nodes, plan, client)).collect())
        .collect::<Result<_, Failure>>()?;
    thread::scope(|scope| {
        let run = &run;
        let start = prepared.into_iter().map(|clients| {
            let thread = thread::Builder::new().name(format!("client {}", clients[0].number)).stack_size(STACK);
            thread.spawn_scoped(scope, move || run.run_clients(clients))
        });
        let threads = start.collect::<io::Result<Vec<_>>>().map_err(|error| cannot_start(&error, interrupted))?;
        run.watch(&threads);
        let mut all = Measurements::new()?;
        for thread in threads {
            let measured = thread.join().map_err(|_| Failure::Refused("a client thread panicked".to_owned()))?;
            measured?.into_iter().try_for_each(|measured| all.add(measured))?;
        }
        interrupted.check()?;
        Ok(all)
    })
}

/// Stops the client threads that have started.
pub(super) fn cannot_start(error: &io::Error, interrupted: &AtomicBool) -> Failure {
    interrupted.store(true, Ordering::Relaxed);
    Failure::Unavailable(format!("cannot start the client threads: {error}"))
}

impl Run<'_> {
    /// Drives several clients on one thread. The clients take turns to receive a reply and send the next request, so
    /// every client always has a request outstanding.
    fn run_clients(&self, mut clients: Vec<Client<'_>>) -> Result<Vec<Measurements>, Failure> {
        for client in &mut clients {
            client.connect();
            self.ready.fetch_add(1, Ordering::Relaxed);
        }
        let window = loop {
            match self.window.get() {
                Some(window) => break Some(*window),
                None if self.interrupted.load(Ordering::Relaxed) => break None,
                None => thread::sleep(POLL),
            }
        };
        let group_size = self.plan.args.group_size();
        while let Some(window) = window
            && Instant::now() < window.end
            && !self.interrupted.load(Ordering::Relaxed)
            && !clients.iter().all(Client::is_done)
        {
            for group in clients.chunks_mut(group_size) {
                Client::receive_all(group, window);
                for client in group {
                    self.done[client.number].0.store(client.measured.acknowledged, Ordering::Relaxed);
                    client.send()?;
                }
            }
        }
        // Drain the outstanding calls, so that the count of acknowledged operations is exact.
        if let Some(window) = window {
            clients.chunks_mut(group_size).for_each(|group| Client::receive_all(group, window));
        }
        Ok(clients.into_iter().map(|client| client.measured).collect())
    }

    /// Opens the measurement window once all clients are ready, then shows progress and tracks the leader.
    fn watch(&self, threads: &[ScopedJoinHandle<'_, Result<Vec<Measurements>, Failure>>]) {
        while self.ready.load(Ordering::Relaxed) < self.done.len()
            && !self.interrupted.load(Ordering::Relaxed)
            && !threads.iter().any(ScopedJoinHandle::is_finished)
        {
            thread::sleep(POLL);
        }
        let window = *self.window.get_or_init(|| Window::from_now(self.plan.args));
        let bar = progress_bar(whole_ms(window.end.saturating_duration_since(Instant::now())));
        let mut next_poll = Instant::now() + LEADER_EVERY;
        let mut turn = 0;
        loop {
            let now = Instant::now();
            if now >= window.end || self.interrupted.load(Ordering::Relaxed) {
                break;
            }
            if self.plan.args.at == Target::Leader && now >= next_poll {
                self.nodes.poll_leader(turn % self.nodes.count());
                (turn, next_poll) = (turn + 1, now + LEADER_EVERY);
            }
            if !bar.is_hidden() {
                self.show(&bar, window, now);
            }
            thread::sleep(REDRAW.min(window.end.saturating_duration_since(now)));
        }
    }

    fn show(&self, bar: &ProgressBar, window: Window, now: Instant) {
        let total: u64 = self.done.iter().map(|count| count.0.load(Ordering::Relaxed)).sum();
        let phase = if now < window.begin { "warming up" } else { "measuring" };
        let left = window.end.saturating_duration_since(now);
        bar.set_position(bar.length().unwrap_or_default().saturating_sub(whole_ms(left)));
        bar.set_message(format!("{phase}, {total} operations"));
    }
}

fn whole_ms(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

/// A bar on stderr, if that is a terminal.
fn progress_bar(length: u64) -> ProgressBar {
    let bar = ProgressBar::with_draw_target(Some(length), ProgressDrawTarget::stderr());
    let bar = bar.with_finish(ProgressFinish::AndClear);
    match ProgressStyle::with_template("{wide_bar} {msg}") {
        Ok(style) => bar.with_style(style),
        Err(_) => bar,
    }
}
