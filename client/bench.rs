//! `synod bench`: throughput and latency, failover under load, and connection floods.
//!
//! Clients are threads of this process that use a minimal client ([`synod::rpc::raw_connection`]), because on a shared
//! machine their CPU time is taken from the nodes under test.

pub(crate) mod args;
mod client;
mod failover;
mod failure;
mod flood;
mod library;
mod load;
mod measured;
mod report;
mod security;
mod template;
mod testbed;
#[cfg(test)]
mod tests;
mod trace;
mod workload;

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use args::{BenchAction, BenchArgs, LoadArgs};
use failure::Failure;
use log::{error, warn};
use testbed::Testbed;
use workload::{Plan, run_name};

use crate::cluster::ClusterError;
use crate::connection::Connection;
use crate::interrupt;
use crate::status::Status;

/// Runs a benchmark to its end.
pub(crate) fn run(args: &BenchArgs) -> Status {
    if cfg!(debug_assertions) && std::io::IsTerminal::is_terminal(&std::io::stderr()) {
        warn!("this is a debug build; for representative figures, build with --release");
    }
    let interrupted = interrupt::stop_flag().unwrap_or_else(|error| {
        warn!("cannot install signal handlers: {error}; an interrupt will leave the data directory behind");
        Arc::default()
    });
    let ended = match &args.action {
        None => load(&args.load, &interrupted),
        Some(BenchAction::Failover(failover)) => failover::run(failover, &interrupted),
        Some(BenchAction::Flood(flood)) => flood::run(flood, &interrupted),
    };
    ended.map(report::exit_status).unwrap_or_else(|failure| {
        error!("{failure}");
        match failure {
            Failure::Usage(_) | Failure::Cluster(ClusterError::Settings(_)) => Status::Usage,
            Failure::Unavailable(_) | Failure::Cluster(_) => Status::Unavailable,
            Failure::Refused(_) | Failure::Encode(_) => Status::Refused,
            Failure::Interrupted => Status::Unknown,
        }
    })
}

fn load(args: &LoadArgs, interrupted: &AtomicBool) -> Result<Status, Failure> {
    args.check().map_err(Failure::Usage)?;
    for option in &args.ignored {
        warn!("--{option} has no effect with --workload {}", report::name_of(args.workload));
    }
    // Ignore the default context and a wrapper's connection: a benchmark never removes the data that it writes, so it
    // uses an existing cluster only if the user names one.
    let connection = Connection::find(&args.connection.clone().without_inherited_cluster(), false)?;
    if args.node_down && args.own.nodes < 3 {
        return Err(Failure::Usage("--node-down needs at least three nodes".to_owned()));
    }
    let mut testbed = match connection.addresses()? {
        Some(_) if args.journal || args.node_down => {
            return Err(Failure::Usage("--journal and --node-down are for nodes that the benchmark starts".to_owned()));
        }
        Some(_) if args.tls => {
            return Err(Failure::Usage(
                "--tls is for nodes that the benchmark starts; for a running cluster, pass --tls-ca".to_owned(),
            ));
        }
        Some(addresses) => {
            if !args.connection.is_named_by_option() {
                warn!(
                    "benchmarking the running cluster at {}; the written data will not be removed",
                    addresses.join(", ")
                );
            }
            Testbed::connect(addresses, &connection.calling()?, args.direct)?
        }
        None => Testbed::start(&args.own, args.tls, args.journal, Duration::ZERO)?,
    };
    let leader = testbed.nodes.wait_for_leader(None, None, interrupted)?;
    let plan = Plan { args, run: run_name() };
    plan.check_contenders(testbed.nodes.count())?;
    plan.check(testbed.nodes.limits()?)?;
    if args.trace_cost {
        return trace::run(&testbed, args, interrupted);
    }
    load::fill(&testbed.nodes, &plan, interrupted)?;
    if args.node_down {
        testbed.kill((leader + 1) % testbed.nodes.count())?;
    }
    let measured = load::run(&testbed.nodes, &plan, interrupted)?;
    report::load(args, &plan.run, &testbed.nodes, &measured);
    if let Some(why) = &measured.why {
        warn!("{} operations failed; first error: {why}", measured.errors);
    }
    Ok(if measured.operations == 0 { Status::Unavailable } else { Status::Done })
}
