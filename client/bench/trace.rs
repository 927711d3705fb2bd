//! Measures tracing overhead: the same load on one cluster, in short slices that alternate tracing on and off.
//!
//! On a busy machine, throughput varies by more than the overhead. So slices are short and compared only with their
//! neighbours, and the nodes' CPU time per operation, which is less noisy, is measured too.

use std::sync::atomic::AtomicBool;
use std::time::Duration;

use synod::api::Version;
use synod::xmlrpc::Value;

use super::args::LoadArgs;
use super::failure::Failure;
use super::testbed::Testbed;
use super::workload::{Plan, run_name};
use super::{load, report};
use crate::process::Source;
use crate::status::Status;

/// Whether tracing is on in each slice of a round. The symmetric order cancels linear drift.
const TURNS: [bool; 4] = [true, false, false, true];

const ROUNDS: usize = 12;

/// Each measurement interval (slice) lasts `--seconds` divided by this number.
const SLICES: f64 = 10.0;

/// The measured tracing overhead.
#[derive(Debug, Default)]
pub(super) struct Cost {
    /// The operations per second of each slice, with and without tracing.
    pub(super) with: Vec<f64>,
    pub(super) without: Vec<f64>,
    /// For each round, the throughput with tracing divided by the throughput without tracing.
    pub(super) ratios: Vec<f64>,
    /// The CPU time of all nodes per operation; `None` if they are not on this machine.
    pub(super) cpu: Option<Cpu>,
}

/// CPU time per operation, in microseconds.
#[derive(Debug, Default)]
pub(super) struct Cpu {
    pub(super) with_us: f64,
    pub(super) without_us: f64,
    /// For each round, the CPU time with tracing divided by the CPU time without tracing.
    pub(super) ratios: Vec<f64>,
}

/// The totals of several slices with the same tracing setting.
#[derive(Debug, Default, Clone, Copy)]
struct Sum {
    per_second: f64,
    /// All operations, including the warm-up, and their CPU time.
    operations: f64,
    cpu_us: f64,
}

impl Sum {
    fn add(&mut self, other: Self) {
        self.per_second += other.per_second;
        self.operations += other.operations;
        self.cpu_us += other.cpu_us;
    }

    fn cpu_per_operation(self) -> f64 {
        self.cpu_us / self.operations.max(1.0)
    }
}

/// Measures and prints the tracing overhead.
pub(super) fn run(testbed: &Testbed, args: &LoadArgs, interrupted: &AtomicBool) -> Result<Status, Failure> {
    let slice = LoadArgs { seconds: args.seconds / SLICES, warm_up: args.warm_up / SLICES, ..args.clone() };
    let processes = processes(testbed);
    load::fill(&testbed.nodes, &Plan { args, run: run_name() }, interrupted)?;
    // The first slice is an unmeasured warm-up.
    let cold = LoadArgs { seconds: args.warm_up.max(slice.seconds), ..slice.clone() };
    measure(testbed, &cold, &processes, interrupted)?;
    let (mut cost, mut all) = (Cost::default(), [Sum::default(); 2]);
    let mut cpu_ratios = Vec::new();
    for _ in 0..ROUNDS {
        let mut round = [Sum::default(); 2];
        for on in TURNS {
            set_tracing(testbed, on)?;
            let measured = measure(testbed, &slice, &processes, interrupted)?;
            if measured.per_second <= 0.0 {
                return Ok(Status::Unavailable);
            }
            if on { &mut cost.with } else { &mut cost.without }.push(measured.per_second);
            round[usize::from(on)].add(measured);
        }
        let [without, with] = round;
        cost.ratios.push(with.per_second / without.per_second);
        cpu_ratios.push(with.cpu_per_operation() / without.cpu_per_operation());
        all.iter_mut().zip(round).for_each(|(all, round)| all.add(round));
    }
    set_tracing(testbed, true)?;
    let [without_us, with_us] = all.map(Sum::cpu_per_operation);
    cost.cpu = (without_us > 0.0).then_some(Cpu { with_us, without_us, ratios: cpu_ratios });
    report::trace(args, &slice, &cost);
    Ok(Status::Done)
}

fn set_tracing(testbed: &Testbed, on: bool) -> Result<(), Failure> {
    for node in 0..testbed.nodes.count() {
        let answer: Result<Value, _> = testbed.nodes.setup_client(node).call("lab.trace.switch", &(on,));
        answer.map_err(|error| Failure::Refused(format!("{}: {error}", testbed.nodes.port(node))))?;
    }
    Ok(())
}

#[allow(clippy::cast_precision_loss, reason = "operation counts stay far below 2^53")]
fn measure(testbed: &Testbed, args: &LoadArgs, processes: &[u32], interrupted: &AtomicBool) -> Result<Sum, Failure> {
    let before = cpu_us(processes);
    let measured = load::run(&testbed.nodes, &Plan { args, run: run_name() }, interrupted)?;
    let per_second = measured.operations as f64 / args.seconds;
    Ok(Sum { per_second, operations: measured.acknowledged as f64, cpu_us: cpu_us(processes) - before })
}

/// The process IDs of the nodes on this machine.
fn processes(testbed: &Testbed) -> Vec<u32> {
    let process = |node| -> Option<u32> {
        let is_here = testbed.nodes.address(node).ip().is_loopback();
        let version: Version = testbed.nodes.setup_client(node).call("synod.version", &()).ok().filter(|_| is_here)?;
        Some(version.process)
    };
    (0..testbed.nodes.count()).filter_map(process).collect()
}

/// The total CPU time of these processes, over all threads; 0 if the system does not report it.
fn cpu_us(processes: &[u32]) -> f64 {
    processes.iter().filter_map(|&id| Source::NATIVE.cpu_time(id)).sum::<Duration>().as_secs_f64() * 1e6
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cpu_time_of_a_busy_process_increases() {
        let me = [std::process::id()];
        let before = cpu_us(&me);
        while cpu_us(&me) <= before {
            std::hint::black_box((0..100_000_u64).map(|x| x ^ 7).sum::<u64>());
        }
    }
}
