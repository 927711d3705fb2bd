//! The command line of `synod bench`.

use std::path::PathBuf;

use clap::{Subcommand, ValueEnum};

use crate::connection::ConnectArgs;

const CONNECT: &str = "Load a running cluster instead: addresses of some of its nodes, with commas between. What is written there (kv \
                       keys, files and instances whose names begin with 'bench') stays";

/// A benchmark: load, unless a subcommand says otherwise.
#[derive(Clone, Debug, PartialEq, clap::Args)]
#[command(args_conflicts_with_subcommands = true)]
pub(crate) struct BenchArgs {
    /// What to measure instead of load.
    #[command(subcommand)]
    pub(crate) action: Option<BenchAction>,

    /// The load.
    #[command(flatten)]
    pub(crate) load: LoadArgs,
}

impl BenchArgs {
    /// The cluster that is started, if one is.
    pub(crate) fn own(&self) -> &TestbedArgs {
        match &self.action {
            Some(BenchAction::Failover(failover)) => &failover.own,
            Some(BenchAction::Flood(flood)) => &flood.own,
            None => &self.load.own,
        }
    }
}

/// What else can be measured.
#[derive(Clone, Debug, PartialEq, Subcommand)]
pub(crate) enum BenchAction {
    /// Take the leader away under load, again and again: how long is no write acknowledged, and is any lost or doubled?
    Failover(FailoverArgs),
    /// Crowd the leader with connections, one kind after the other: what do honest clients get meanwhile, compared with
    /// calm?
    Flood(FloodArgs),
}

/// A cluster that is started for the benchmark and gone after it.
#[derive(Clone, Debug, PartialEq, Eq, clap::Args)]
pub(crate) struct TestbedArgs {
    /// How many nodes to start; every write is on the disks of a majority before it is answered.
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..=9))]
    pub(crate) nodes: u32,

    /// The port of the first node; the others take the ports behind it.
    #[arg(long, value_name = "PORT", default_value_t = 8900, value_parser = clap::value_parser!(u32).range(1..=65535))]
    pub(crate) base_port: u32,

    /// Where to make the nodes' directory, which is removed at the end: on the disk that is to be measured [default: the
    /// system's directory for temporary files].
    #[arg(long, value_name = "DIR")]
    pub(crate) data: Option<PathBuf>,
}

/// Load from many clients.
#[derive(Clone, Debug, PartialEq, clap::Args)]
#[command(mut_arg("connect", |arg| arg.help(CONNECT)), mut_arg("tls_ca", |arg| arg.hide(true)))]
pub(crate) struct LoadArgs {
    /// The cluster to start.
    #[command(flatten)]
    pub(crate) own: TestbedArgs,

    /// The running cluster to load instead.
    #[command(flatten)]
    pub(crate) connection: ConnectArgs,

    /// What the clients call.
    #[arg(long, value_enum, default_value_t = Workload::Put)]
    pub(crate) workload: Workload,

    /// How many clients call at once, each on a connection of its own; a node serves 1024.
    #[arg(long, value_name = "N", default_value_t = 16, value_parser = clap::value_parser!(u32).range(1..=1000))]
    pub(crate) clients: u32,

    /// How long to measure.
    #[arg(long, value_name = "S", default_value_t = 5.0, value_parser = to_positive_seconds)]
    pub(crate) seconds: f64,

    /// How long the load runs before it is measured.
    #[arg(long, value_name = "S", default_value_t = 1.0, value_parser = to_seconds)]
    pub(crate) warm_up: f64,

    /// The size of a value or line.
    #[arg(long, value_name = "BYTES", default_value_t = 256, value_parser = clap::value_parser!(u32).range(0..=65_000))]
    pub(crate) value_bytes: u32,

    /// How many puts a multicall holds; each counts as an operation.
    #[arg(long, value_name = "CALLS", default_value_t = 32, value_parser = clap::value_parser!(u32).range(1..=1000))]
    pub(crate) batch: u32,

    /// Whom the clients call.
    #[arg(long, value_enum, default_value_t = Target::Leader)]
    pub(crate) at: Target,

    /// How many keys puts and gets choose from, each as likely as the other; no more than the cluster's limits allow.
    #[arg(long, value_name = "N", default_value_t = 10_000, value_parser = clap::value_parser!(u32).range(1..=99_999_999))]
    pub(crate) keys: u32,

    /// Measure what it costs that nodes keep what happens: in 48 slices, each a tenth of --seconds, with it and without by
    /// turns.
    #[arg(long)]
    pub(crate) trace_cost: bool,

    /// Print one JSON object on a line.
    #[arg(long)]
    pub(crate) json: bool,
}

/// Losing leaders.
#[derive(Clone, Debug, PartialEq, Eq, clap::Args)]
pub(crate) struct FailoverArgs {
    /// The cluster to start.
    #[command(flatten)]
    pub(crate) own: TestbedArgs,

    /// How many leaders are taken away, one after the other.
    #[arg(long, value_name = "N", default_value_t = 20, value_parser = clap::value_parser!(u32).range(1..=1000))]
    pub(crate) rounds: u32,

    /// Round trips between the nodes, comma-separated; each gets a new cluster and all rounds. Without a value:
    /// 0,20,100,300.
    #[arg(
        long,
        value_name = "MS",
        num_args = 0..=1,
        value_delimiter = ',',
        default_value = "0",
        default_missing_value = "0,20,100,300",
        value_parser = clap::value_parser!(u32).range(0..=1000)
    )]
    pub(crate) round_trips: Vec<u32>,

    /// How the leader is taken away.
    #[arg(long, value_enum, default_value_t = Disruption::Kill)]
    pub(crate) how: Disruption,

    /// How many clients write meanwhile.
    #[arg(long, value_name = "N", default_value_t = 16, value_parser = clap::value_parser!(u32).range(1..=1000))]
    pub(crate) clients: u32,

    /// The size of a value.
    #[arg(long, value_name = "BYTES", default_value_t = 256, value_parser = clap::value_parser!(u32).range(8..=65_000))]
    pub(crate) value_bytes: u32,

    /// Whom the clients call, as long as it answers; then the next node.
    #[arg(long, value_enum, default_value_t = Target::Any)]
    pub(crate) at: Target,

    /// How long a client waits for an answer before it calls the next node; three round trips are added.
    #[arg(long, value_name = "MS", default_value_t = 400, value_parser = clap::value_parser!(u32).range(10..=60_000))]
    pub(crate) timeout_ms: u32,

    /// Print one JSON object on a line.
    #[arg(long)]
    pub(crate) json: bool,
}

/// Strangers at the leader's door.
#[derive(Clone, Debug, PartialEq, clap::Args)]
pub(crate) struct FloodArgs {
    /// The cluster to start.
    #[command(flatten)]
    pub(crate) own: TestbedArgs,

    /// How many connections say nothing; with 0 this kind, or any other, is left out.
    #[arg(long, value_name = "N", default_value_t = 5000, value_parser = clap::value_parser!(u32).range(0..=20_000))]
    pub(crate) idle: u32,

    /// How many connections send a request that never ends, four bytes a second.
    #[arg(long, value_name = "N", default_value_t = 1500, value_parser = clap::value_parser!(u32).range(0..=20_000))]
    pub(crate) slow: u32,

    /// How many connections try wrong secrets, each up to four a second.
    #[arg(long, value_name = "N", default_value_t = 400, value_parser = clap::value_parser!(u32).range(0..=20_000))]
    pub(crate) guessing: u32,

    /// How many connections wait for a change that does not come.
    #[arg(long, value_name = "N", default_value_t = 3000, value_parser = clap::value_parser!(u32).range(0..=20_000))]
    pub(crate) polling: u32,

    /// How many honest clients, whose secret the leader knows, call it without pause.
    #[arg(long, value_name = "N", default_value_t = 16, value_parser = clap::value_parser!(u32).range(1..=1000))]
    pub(crate) clients: u32,

    /// How many honest clients, whom the leader has never seen, come and call it once, beside each kind.
    #[arg(long, value_name = "N", default_value_t = 32, value_parser = clap::value_parser!(u32).range(1..=1000))]
    pub(crate) newcomers: u32,

    /// How long to measure beside each kind.
    #[arg(long, value_name = "S", default_value_t = 5.0, value_parser = to_positive_seconds)]
    pub(crate) seconds: f64,

    /// Print one JSON object on a line.
    #[arg(long)]
    pub(crate) json: bool,
}

/// What the clients of a load call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Workload {
    /// kv.put.
    Put,
    /// kv.get, linearizable.
    Get,
    /// One half each of kv.put and kv.get.
    Mixed,
    /// propose, each time in a new instance of Paxos.
    Propose,
    /// files.append, each client to files of its own.
    Append,
    /// system.multicall of kv.put.
    Multicall,
    /// kv.txn of two comparisons and two puts.
    Txn,
}

/// Whom the clients call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Target {
    /// The leader; they follow when it changes.
    Leader,
    /// The nodes in turn, whether they lead or not.
    Any,
}

/// How a leader is taken away.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Disruption {
    /// SIGKILL; later it is started again on what it has on disk.
    Kill,
    /// SIGSTOP: its connections stay open, but it says nothing; later SIGCONT.
    Stop,
    /// cluster.transfer: it hands its place over to the next node.
    Transfer,
    /// SIGTERM: it hands its place over and ends; later it is started again.
    Term,
}

fn to_seconds(text: &str) -> Result<f64, String> {
    const MOST: f64 = 86_400.0;
    match text.parse() {
        Ok(seconds) if (0.0..=MOST).contains(&seconds) => Ok(seconds),
        _ => Err(format!("a number of seconds is wanted, up to {MOST}")),
    }
}

fn to_positive_seconds(text: &str) -> Result<f64, String> {
    const LEAST: f64 = 0.01;
    to_seconds(text)
        .and_then(|seconds| if seconds < LEAST { Err(format!("{LEAST} is the least")) } else { Ok(seconds) })
}

pub(crate) const EXAMPLES: &str = "\
Examples:
  synod bench                                        puts on three nodes of its own, 16 clients, 5 seconds
  synod bench --workload get --clients 64 --nodes 5 --json
  synod bench --workload multicall --batch 100 --data /mnt/disk
  synod bench --connect 127.0.0.1:8000 --at any      load on a cluster that runs; what it writes stays there
  synod bench --clients 64 --trace-cost              the same load with and without the nodes' traces, and the ratio
  synod bench failover --rounds 5 --how stop         stop the leader five times
  synod bench failover --rounds 5 --round-trips      the gap at round trips of 0, 20, 100 and 300 ms
  synod bench flood --polling 0 --json               idle, slow and guessing strangers at the leader

Own nodes are processes of this program, in service mode, each syncing to disk; they are gone at the end. Results go to
stdout. Exit code 1 if a failover lost or doubled a write.";
