//! The command line of `synod bench`.

use std::path::PathBuf;

use clap::builder::ArgPredicate;
use clap::parser::ValueSource;
use clap::{ArgMatches, Subcommand, ValueEnum};

use crate::connection::ConnectArgs;
use crate::duration;

const CONNECT: &str = "Benchmark a running cluster instead: comma-separated addresses of some of its nodes. The keys, \
                       files and instances written (names starting with 'bench') are not removed";

/// The maximum payload of a multicall, below a node's request limit of 4 MiB.
const MAX_MULTICALL: u64 = 3 << 20;

/// A benchmark: load, unless a subcommand selects another.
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
    /// The options of the temporary cluster.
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
    /// Fail the leader repeatedly under load; measure write unavailability and check for lost or duplicated writes.
    Failover(FailoverArgs),
    /// Flood the leader with each kind of abusive connection; compare service to legitimate clients with a baseline.
    Flood(FloodArgs),
}

/// A cluster that is started for the benchmark and gone after it.
#[derive(Clone, Debug, PartialEq, Eq, clap::Args)]
pub(crate) struct TestbedArgs {
    /// Number of nodes to start; every write is durable on a majority before it is acknowledged.
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..=9))]
    pub(crate) nodes: u32,

    /// The port of the first node; the others use the following ports.
    #[arg(long, value_name = "PORT", default_value_t = 8900, value_parser = clap::value_parser!(u32).range(1..=65535))]
    pub(crate) base_port: u32,

    /// Where to create the temporary data directory; choose the disk to be measured [default: the system's temporary
    /// directory].
    #[arg(long, value_name = "DIR")]
    pub(crate) data: Option<PathBuf>,
}

/// Load from many clients.
#[derive(Clone, Debug, PartialEq, clap::Args)]
#[command(mut_arg("connect", |arg| arg.help(CONNECT)))]
pub(crate) struct LoadArgs {
    /// The cluster to start.
    #[command(flatten)]
    pub(crate) own: TestbedArgs,

    /// Start the nodes with TLS and credentials, as in production.
    #[arg(long)]
    pub(crate) tls: bool,

    /// Start the nodes with --decided-format journal.
    #[arg(long)]
    pub(crate) journal: bool,

    /// Kill one follower before the measurement; clients call the leader.
    #[arg(long, conflicts_with_all = ["at", "contenders", "trace_cost"])]
    pub(crate) node_down: bool,

    /// The running cluster to load instead.
    #[command(flatten)]
    pub(crate) connection: ConnectArgs,

    /// Send the load to the addresses of --connect, even if the members list other addresses that work, such as a
    /// proxy's.
    #[arg(long, conflicts_with = "library")]
    pub(crate) direct: bool,

    /// The operations that clients issue.
    #[arg(long, value_enum, default_value_t = Workload::Put)]
    pub(crate) workload: Workload,

    /// Number of concurrent clients, each with one outstanding call.
    #[arg(long, value_name = "N", default_value_t = 16, value_parser = clap::value_parser!(u32).range(1..=1000))]
    pub(crate) clients: u32,

    /// Share N connections among the clients, whose calls travel in multicalls [default: one each].
    #[arg(long, value_name = "N", conflicts_with = "contenders", value_parser = clap::value_parser!(u32).range(1..=1000))]
    pub(crate) connections: Option<u32>,

    /// Call through the Rust client library, with a thread per client; for put, get and propose.
    #[arg(long, conflicts_with_all = ["connections", "contenders", "at", "random_names"])]
    pub(crate) library: bool,

    /// For propose: use random instance names instead of ascending ones.
    #[arg(long, conflicts_with = "contenders")]
    pub(crate) random_names: bool,

    /// Duration of the measurement.
    #[arg(long, value_name = "S", default_value_t = 5.0, value_parser = to_positive_seconds)]
    pub(crate) seconds: f64,

    /// Duration of the warm-up.
    #[arg(long, value_name = "S", default_value_t = 1.0, value_parser = to_seconds)]
    pub(crate) warm_up: f64,

    /// The size of a value or line.
    #[arg(long, value_name = "BYTES", default_value_t = 256, value_parser = clap::value_parser!(u32).range(0..=65_000))]
    pub(crate) value_bytes: u32,

    /// Puts per multicall; each counts as an operation.
    #[arg(long, value_name = "CALLS", default_value_t = 32, value_parser = clap::value_parser!(u32).range(1..=1000))]
    pub(crate) batch: u32,

    /// For propose: N clients, each at another node, propose different values in every instance. Each proposal counts
    /// as an operation, and a disagreement as an error. Implies --at any.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(2..=9))]
    pub(crate) contenders: Option<u32>,

    /// The nodes that clients send requests to.
    #[arg(long, value_enum, default_value_t = Target::Leader)]
    #[arg(default_value_if("contenders", ArgPredicate::IsPresent, "any"))]
    pub(crate) at: Target,

    /// Size of the key space, accessed uniformly; must fit the cluster's storage limits.
    #[arg(long, value_name = "N", default_value_t = 10_000, value_parser = clap::value_parser!(u32).range(1..=99_999_999))]
    pub(crate) keys: u32,

    /// Measure tracing overhead: 48 slices, each a tenth of --seconds, alternating with tracing on and off.
    #[arg(long)]
    pub(crate) trace_cost: bool,

    /// Print the result as one line of JSON.
    #[arg(long)]
    pub(crate) json: bool,

    /// The options that were given, but do not apply to the workload.
    #[arg(skip)]
    pub(super) ignored: Vec<String>,
}

impl LoadArgs {
    pub(crate) fn record_ignored(&mut self, matches: &ArgMatches) {
        for (id, applies) in [
            ("batch", self.workload == Workload::Multicall),
            ("keys", !matches!(self.workload, Workload::Propose | Workload::Append)),
            ("random_names", self.workload == Workload::Propose),
        ] {
            if !applies && matches.value_source(id) != Some(ValueSource::DefaultValue) {
                self.ignored.push(id.replace('_', "-"));
            }
        }
    }

    /// Checks that the options fit each other.
    pub(super) fn check(&self) -> Result<(), String> {
        let (calls, bytes, connections) = (self.calls_per_request(), self.value_bytes, self.connection_count());
        let is_simple = matches!(self.workload, Workload::Put | Workload::Get | Workload::Propose);
        Err(if self.library && !is_simple {
            "--library needs --workload put, get or propose".to_owned()
        } else if self.connections.is_some() && !is_simple && self.workload != Workload::GetLocal {
            "--connections needs --workload put, get, get-local or propose".to_owned()
        } else if !self.clients.is_multiple_of(connections) {
            format!("--connections {connections} needs a multiple of {connections} as --clients")
        } else if u64::from(calls) * u64::from(bytes) > MAX_MULTICALL {
            let option = if self.connections.is_some() { "--clients" } else { "--batch" };
            format!(
                "a multicall of {calls} values of {bytes} bytes exceeds the request size limit; reduce {option} or \
                 --value-bytes"
            )
        } else {
            return Ok(());
        })
    }

    pub(super) fn connection_count(&self) -> u32 {
        self.connections.unwrap_or(self.clients)
    }

    pub(super) fn calls_per_request(&self) -> u32 {
        if self.workload == Workload::Multicall { self.batch } else { self.clients / self.connection_count() }
    }

    /// The number of consecutive clients that propose in the same Paxos instances.
    pub(super) fn group_size(&self) -> usize {
        self.contenders.unwrap_or(1) as usize
    }
}

/// Losing leaders.
#[derive(Clone, Debug, PartialEq, Eq, clap::Args)]
pub(crate) struct FailoverArgs {
    /// The cluster to start.
    #[command(flatten)]
    pub(crate) own: TestbedArgs,

    /// Start the nodes with TLS and credentials, as in production.
    #[arg(long)]
    pub(crate) tls: bool,

    /// Number of failovers.
    #[arg(long, value_name = "N", default_value_t = 20, value_parser = clap::value_parser!(u32).range(1..=1000))]
    pub(crate) rounds: u32,

    /// Round-trip times between nodes, comma-separated; each gets a new cluster and all rounds. Without a value:
    /// 0,20,100,300.
    #[arg(
        long,
        value_name = "MS",
        num_args = 0..=1,
        value_delimiter = ',',
        default_value = "0",
        default_missing_value = "0,20,100,300",
        value_parser = duration::millis_in(0..=1000)
    )]
    pub(crate) round_trips: Vec<u32>,

    /// How the leader is disrupted.
    #[arg(long, value_enum, default_value_t = Disruption::Kill)]
    pub(crate) how: Disruption,

    /// Number of concurrent writers.
    #[arg(long, value_name = "N", default_value_t = 16, value_parser = clap::value_parser!(u32).range(1..=1000))]
    pub(crate) clients: u32,

    /// The size of a value.
    #[arg(long, value_name = "BYTES", default_value_t = 256, value_parser = clap::value_parser!(u32).range(8..=65_000))]
    pub(crate) value_bytes: u32,

    /// The nodes that clients send requests to; on failure they try the next node.
    #[arg(long, value_enum, default_value_t = Target::Any)]
    pub(crate) at: Target,

    /// Client timeout before trying the next node; three round trips are added.
    #[arg(long, value_name = "MS", default_value_t = 400, value_parser = duration::millis_in(10..=60_000))]
    pub(crate) timeout_ms: u32,

    /// Print the result as one line of JSON.
    #[arg(long)]
    pub(crate) json: bool,
}

/// A connection flood against the leader.
#[derive(Clone, Debug, PartialEq, clap::Args)]
pub(crate) struct FloodArgs {
    /// The cluster to start.
    #[command(flatten)]
    pub(crate) own: TestbedArgs,

    /// Number of idle connections; 0 skips this or any other kind.
    #[arg(long, value_name = "N", default_value_t = 5000, value_parser = clap::value_parser!(u32).range(0..=20_000))]
    pub(crate) idle: u32,

    /// Number of connections that send an endless request at four bytes per second.
    #[arg(long, value_name = "N", default_value_t = 1500, value_parser = clap::value_parser!(u32).range(0..=20_000))]
    pub(crate) slow: u32,

    /// Number of connections that try wrong secrets, each up to four per second.
    #[arg(long, value_name = "N", default_value_t = 400, value_parser = clap::value_parser!(u32).range(0..=20_000))]
    pub(crate) guessing: u32,

    /// Number of connections that watch a key that never changes.
    #[arg(long, value_name = "N", default_value_t = 3000, value_parser = clap::value_parser!(u32).range(0..=20_000))]
    pub(crate) polling: u32,

    /// Number of legitimate clients with a cached secret that send requests continuously.
    #[arg(long, value_name = "N", default_value_t = 16, value_parser = clap::value_parser!(u32).range(1..=1000))]
    pub(crate) clients: u32,

    /// Number of new legitimate clients per flood, each sending one request.
    #[arg(long, value_name = "N", default_value_t = 32, value_parser = clap::value_parser!(u32).range(1..=1000))]
    pub(crate) newcomers: u32,

    /// Duration of the measurement per flood.
    #[arg(long, value_name = "S", default_value_t = 5.0, value_parser = to_positive_seconds)]
    pub(crate) seconds: f64,

    /// Print the result as one line of JSON.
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
    /// kv.get, from the state of the called node.
    GetLocal,
    /// 50 % kv.put, 50 % kv.get.
    Mixed,
    /// propose, each time in a new Paxos instance.
    Propose,
    /// files.append, each client to its own files.
    Append,
    /// system.multicall of kv.put.
    Multicall,
    /// kv.txn of two comparisons and two puts.
    Txn,
}

/// The nodes that clients send requests to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Target {
    /// The current leader.
    Leader,
    /// All nodes, round-robin.
    Any,
}

/// How a leader is taken away.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Disruption {
    /// SIGKILL, then a restart from disk.
    Kill,
    /// SIGSTOP, which leaves its connections open, then SIGCONT.
    Stop,
    /// cluster.transfer: leadership transfer to the next node.
    Transfer,
    /// SIGTERM: leadership transfer and shutdown, then a restart.
    Term,
}

fn to_seconds(text: &str) -> Result<f64, String> {
    let in_seconds = duration::with_units(text).map(|duration| duration.as_secs_f64().to_string());
    let text = in_seconds.as_deref().unwrap_or(text);
    const MOST: f64 = 86_400.0;
    match text.parse() {
        Ok(seconds) if (0.0..=MOST).contains(&seconds) => Ok(seconds),
        _ => Err(format!("expected a number of seconds up to {MOST}")),
    }
}

fn to_positive_seconds(text: &str) -> Result<f64, String> {
    const LEAST: f64 = 0.01;
    to_seconds(text)
        .and_then(|seconds| if seconds < LEAST { Err(format!("the minimum is {LEAST}")) } else { Ok(seconds) })
}

pub(crate) const EXAMPLES: &str = "\
Examples:
  synod bench                                        puts on three temporary nodes, 16 clients, 5 seconds
  synod bench --tls                                  the same with TLS and credentials
  synod bench --workload get --clients 64 --nodes 5 --json
  synod bench --workload multicall --batch 100 --data /mnt/disk
  synod bench --workload propose --contenders 2      two proposers contend for each instance
  synod bench --connect 127.0.0.1:8000 --at any      a running cluster; the written data is not removed
  synod bench --clients 64 --trace-cost              the overhead of tracing
  synod bench failover --rounds 5 --how stop         stop the leader five times
  synod bench failover --rounds 5 --round-trips      the gap at round trips of 0, 20, 100 and 300 ms
  synod bench flood --polling 0 --json               idle, slow and secret-guessing connections

The benchmark starts temporary production nodes that sync to disk (lab nodes with --round-trips above 0). Results go to
stdout. The exit code is 1 if a failover lost or duplicated a write.";
