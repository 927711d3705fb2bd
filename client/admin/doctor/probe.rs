//! Collects each member's status, and two samples of its metrics.
//!
//! Some findings need both samples: a follower lags if it has not applied what another node had committed a second ago,
//! and only recent authentication failures matter.

use std::thread;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use log::debug;
use synod::api::{Status as NodeStatus, Version};
use synod::protocol::types::Instance;
use synod::rpc::client::CallError;

use crate::cluster::Member;
use crate::cluster::diagnosis::is_closed;
use crate::port::Port;
use crate::repl::lab::Lab;

/// The time between the two looks.
const PAUSE: Duration = Duration::from_secs(1);

/// What was found out about a cluster.
#[derive(Clone, Debug)]
pub(crate) struct Observation {
    /// The members according to the log, in the order of their ids.
    pub(crate) nodes: Vec<Node>,
}

/// A member.
#[derive(Clone, Debug)]
pub(crate) struct Node {
    pub(crate) id: Port,
    pub(crate) address: String,
    /// What it said, or why it did not answer.
    pub(crate) report: Result<NodeReport, String>,
    /// Whether it said nothing only because it does not serve this caller.
    pub(crate) is_closed: bool,
    /// Whether a node of another cluster answers at its address.
    pub(crate) is_foreign: bool,
}

/// What a node says of itself.
#[derive(Clone, Debug)]
pub(crate) struct NodeReport {
    pub(crate) status: NodeStatus,
    /// The version of its program.
    pub(crate) version: String,
    pub(crate) metrics: Metrics,
    /// Its metrics at the first look; empty if it did not answer then.
    pub(crate) before: Metrics,
    pub(crate) clock: Option<Clock>,
}

/// How a node's clock compares with that of this program.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Clock {
    /// How many seconds it is ahead.
    pub(crate) ahead: f64,
    /// How wrong that may be: half of the time that the answer took.
    pub(crate) within: f64,
}

/// Metrics in the text format of Prometheus.
#[derive(Clone, Debug, Default)]
pub(crate) struct Metrics(pub(crate) String);

impl Metrics {
    /// The value of a sample: a name, with its labels if it has any.
    pub(crate) fn of(&self, sample: &str) -> Option<f64> {
        self.0.lines().find_map(|line| line.strip_prefix(sample)?.strip_prefix(' ')?.parse().ok())
    }
}

/// Looks at all members, twice.
pub(crate) fn probe(lab: &Lab) -> Observation {
    let before = lab.ask_all(metrics);
    thread::sleep(PAUSE);
    let now = lab.ask_all(ask);
    let node = |((id, before), (_, report)): ((Port, Metrics), (Port, Result<NodeReport, CallError>))| {
        let member = lab.cluster.member(id)?;
        // What to do about it is for the doctor to say.
        let is_closed = report.as_ref().is_err_and(is_closed);
        let is_foreign = report.as_ref().is_err_and(CallError::is_other_cluster);
        let why = |error| lab.cluster.why(member, &error).split(": ").next().unwrap_or_default().to_owned();
        let report = report.map(|report| NodeReport { before, ..report }).map_err(why);
        Some(Node { id, address: member.address.clone(), report, is_closed, is_foreign })
    };
    Observation { nodes: before.into_iter().zip(now).filter_map(node).collect() }
}

fn metrics(member: &Member) -> Metrics {
    Metrics(member.quick.get("/metrics").unwrap_or_else(|error| {
        debug!("cannot fetch metrics from {}: {error}", member.address);
        String::new()
    }))
}

fn ask(member: &Member) -> Result<NodeReport, CallError> {
    let version: Version = member.quick.call("synod.version", &())?;
    let (asked, wall) = (Instant::now(), SystemTime::now());
    // The status has values of instances; of one that is named only that one's.
    let status: NodeStatus = member.quick.call("status", &(Instance::default(),))?;
    let took = asked.elapsed();
    let metrics = metrics(member);
    let clock = clock(&status, &metrics, wall, took);
    Ok(NodeReport { status, version: version.synod, metrics, before: Metrics::default(), clock })
}

/// Compares the clocks: a node tells when it started, by its clock, and how long ago that was. `wall` is when it was
/// asked, and `took` how long its answer took.
fn clock(status: &NodeStatus, metrics: &Metrics, wall: SystemTime, took: Duration) -> Option<Clock> {
    let theirs = metrics.of("process_start_time_seconds")? + status.uptime_ms as f64 / 1000.0;
    let within = took.as_secs_f64() / 2.0;
    let ours = wall.duration_since(UNIX_EPOCH).ok()?.as_secs_f64() + within;
    Some(Clock { ahead: theirs - ours, within })
}
