//! Restarts a whole lab from any of its nodes.
//!
//! Every restart is a barrier: when it returns, each reachable node has discarded the old state, and the restart discards
//! nothing that is done afterwards. The called node
//!
//! 1. asks all nodes for their [`Era`], and picks the one that follows the latest. If the log is discarded, it also asks
//!    for the [numbers that were issued](synod_protocol::service::issued);
//! 2. enters that era, and then has the others enter it. A node that is there already keeps its state, so concurrent
//!    restarts and late calls delete nothing twice;
//! 3. waits for the election, if the restart has started one, because a change of leader can fail a write.
//!
//! These calls bypass the lab's gates and link faults. A node that they do not reach follows at its next message from
//! another node: see [`synod_protocol::host`].

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::mpsc::sync_channel;
use std::thread;
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};
use synod_api::method::{Definition as _, Options, method, methods, typed};
use synod_lab::links::{Links, file_of};
use synod_protocol::cluster::Issued;
use synod_protocol::faults::BAD_OPTION;
use synod_protocol::host::{Era, Extent, Host};
use synod_protocol::quorum::Members;
use synod_protocol::strong::Replica;
use synod_protocol::strong::status::StrongStatus;
use synod_protocol::types::{Ballot, NodeId};
use synod_xmlrpc::Fault;

use super::client::{Calling, Client};
use super::cluster_id::ExpectedCluster;
use super::handle::Handle;
use super::http::while_blocked;
use super::run::stopped;
use crate::methods::{Caller, Method, Plan, disk_full};

/// A node that does not respond within this time counts as unreachable.
const TIMEOUT: Duration = Duration::from_secs(3);
/// How long to wait for the election. The restart has succeeded even if no leader is elected.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(2);
const ELECTION_POLL: Duration = Duration::from_millis(1);

methods! {
    /// The methods that restart a lab.
    RestartMethods: Restart, Reset, RestartLocal
}

method! {
    /// Deletes the promises, accepted values and learned values of all nodes of this lab. It also clears link faults and
    /// gates, and holds an election. Keys, files, boards and locks are kept. Call any one node: when the call returns,
    /// every reachable node has discarded the old state, and nothing done afterwards is discarded. Options: all (boolean:
    /// true wipes everything and starts a new generation), only_default (boolean: true does what lab.reset does). Returns
    /// generation (int), message, restarted (the nodes that were reached) and unreached (the others, which follow when
    /// another node contacts them).
    lab admin "restart" as Restart(; options: RestartOptions) -> Restarted
    where uses(Lab), batch(Restart), runs(Bounded), result(Whole)
}

/// The argument of `restart`.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct RestartOptions {
    /// Whether keys, files, boards, locks and the rest are deleted, too.
    pub all: bool,
    /// Whether only the instance `default` is deleted.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub only_default: bool,
}

impl Options for RestartOptions {}

/// The result of `restart`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Restarted {
    /// The lab's generation, which increases if `all` was set.
    pub generation: u64,
    /// A human-readable confirmation.
    pub message: String,
    /// The nodes that have discarded their state.
    #[serde(default)]
    pub restarted: Vec<NodeId>,
    /// The other nodes. They follow when another node contacts them.
    #[serde(default)]
    pub unreached: Vec<NodeId>,
}

/// The confirmation for one node, in the wording of the course.
pub(crate) fn confirmation(node: NodeId) -> String {
    format!("Node on port {node} has been restarted.")
}

impl Method for Restart {
    type Node = Arc<Handle>;

    fn start(self, handle: &Arc<Handle>, _: &Caller<'_>) -> Result<Plan<Restarted>, Fault> {
        let extent = match (self.options.all, self.options.only_default) {
            (true, true) => {
                return Err(BAD_OPTION.fault("all and only_default are mutually exclusive; nothing was done"));
            }
            (true, false) => Extent::All,
            (false, true) => Extent::DefaultInstance,
            (false, false) => Extent::Instances,
        };
        let handle = Arc::clone(handle);
        Ok(Plan::Wait(Box::new(move || Ok(while_blocked(|| restart_lab(&handle, extent))?.1))))
    }
}

method! {
    /// Deletes the promises, accepted values and learned value of the instance default in this lab. Other instances,
    /// keys, files, link faults and gates are kept. Call any one node, as for restart, whose option only_default also
    /// names the nodes that were not reached. Returns the number of resets since the last restart, which status reports
    /// as resets.
    lab admin "lab.reset" as Reset() -> u64 as "int"
    where uses(Lab), batch(Restart), runs(Bounded), result(Whole)
}

impl Method for Reset {
    type Node = Arc<Handle>;

    fn start(self, handle: &Arc<Handle>, _: &Caller<'_>) -> Result<Plan<u64>, Fault> {
        let handle = Arc::clone(handle);
        Ok(Plan::Wait(Box::new(move || {
            let (era, _) = while_blocked(|| restart_lab(&handle, Extent::DefaultInstance))?;
            Ok(era.count.resets.into())
        })))
    }
}

method! {
    /// For nodes: performs this node's part of a restart, if one is given. Returns era (its generation, restarts and
    /// resets), log (as from bully.status), issued (the highest fencing token and item ID), has_entries and, if it has
    /// lost no entries, intact_log.
    lab peer "lab.restart_local" as RestartLocal(restart: Option<Order>) -> Report
    where uses(Lab), batch(Alone), runs(Bounded), result(Whole)
}

/// The restart that a node must join.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct Order {
    era: Era,
    extent: Extent,
    /// The numbers that the new log must skip.
    #[serde(default)]
    issued: Issued,
}

typed! { "struct" => Order; }

/// The result of `lab.restart_local`.
#[derive(Debug, Serialize, Deserialize)]
#[expect(unreachable_pub, reason = "`method!` makes its method public")]
pub struct Report {
    era: Era,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    log: Option<StrongStatus>,
    #[serde(default)]
    issued: Issued,
    /// Whether the log has entries, intact or not.
    #[serde(default)]
    has_entries: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    intact_log: Option<IntactLog>,
}

/// The log of a node that has lost no entries.
#[derive(Debug, Serialize, Deserialize)]
struct IntactLog {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    accepted: Option<Ballot>,
    length: u64,
    /// The members, with their addresses.
    members: Vec<(NodeId, String)>,
}

impl IntactLog {
    fn of(host: &Host) -> Option<Self> {
        let log = host.strong().map(Replica::log).filter(|log| log.votes())?;
        let (accepted, length) = log.durable().rank();
        let members = log.membership().addresses().iter().map(|(node, address)| (*node, address.to_string())).collect();
        Some(Self { accepted, length, members })
    }
}

impl Method for RestartLocal {
    type Node = Arc<Handle>;

    fn start(self, handle: &Arc<Handle>, _: &Caller<'_>) -> Result<Plan<Report>, Fault> {
        let handle = Arc::clone(handle);
        Ok(Plan::Wait(Box::new(move || while_blocked(|| restart_local(&handle, self.restart)))))
    }
}

fn restart_lab(handle: &Handle, extent: Extent) -> Result<(Era, Restarted), Fault> {
    let (me, mut addresses) = (handle.node_info.id, handle.peers.addresses());
    let calling = Calling { timeout: TIMEOUT, ..handle.peers.calling().clone() };
    let cluster = Arc::new(ExpectedCluster::of(handle.cluster_id().as_deref()));
    let connect =
        |(&node, address): (&NodeId, &String)| (node, Client::expecting(address, &calling, &cluster).only(Some(node)));
    let mut peers: BTreeMap<NodeId, Client> = addresses.iter().map(connect).collect();

    let mut reports = call_peers(&mut peers, None);
    reports.insert(me, restart_local(handle, None)?);
    // A node that was removed, or that lags behind, does not know the newer members.
    loop {
        let is_unknown =
            |(node, address): &&(NodeId, String)| *node != me && !address.is_empty() && !addresses.contains_key(node);
        let mut unknown: BTreeMap<NodeId, String> =
            present_members(&reports).iter().filter(is_unknown).cloned().collect();
        if unknown.is_empty() {
            break;
        }
        let mut newer_peers: BTreeMap<NodeId, Client> = unknown.iter().map(connect).collect();
        reports.append(&mut call_peers(&mut newer_peers, None));
        peers.append(&mut newer_peers);
        addresses.append(&mut unknown);
    }

    let own = reports[&me].era;
    let later = reports.values().map(|report| report.era).filter(|era| era.after(extent).is_ahead_of(own));
    let era = later.fold(own, Era::max).after(extent);
    // In a lab that has just been created, a majority may not know yet that its empty logs are intact.
    let is_unused =
        addresses.keys().all(|node| reports.contains_key(node)) && !reports.values().any(|report| report.has_entries);
    let issued = match extent {
        Extent::All if is_unused || is_majority(&reports) => highest_issued(&reports),
        Extent::All => highest_issued(&reports).with_margin(),
        Extent::Instances | Extent::DefaultInstance => Issued::default(),
    };
    let order = Order { era, extent, issued };

    // This node restarts first. If that fails, no node has restarted, so the fault is definite.
    let own = restart_local(handle, Some(order))?;
    let mut reports = call_peers(&mut peers, Some(order));
    reports.insert(me, own);
    if extent == Extent::All && !issued.covers(highest_issued(&reports)) {
        // The old log has issued more numbers meanwhile. This order starts no election, and clears no link faults.
        let order = Order { era, extent: Extent::DefaultInstance, issued: highest_issued(&reports) };
        _ = restart_local(handle, Some(order));
        call_peers(&mut peers, Some(order));
    }
    reports.retain(|_, report| report.era >= order.era);
    let restarted: BTreeSet<NodeId> = reports.keys().copied().collect();
    let unreached: Vec<NodeId> = addresses.into_keys().filter(|node| !restarted.contains(node)).collect();
    if extent != Extent::DefaultInstance && handle.parent.is_some() {
        unreached.iter().for_each(|&node| heal_stored_links(handle, node));
    }

    let deadline = Instant::now() + ELECTION_TIMEOUT;
    while extent == Extent::Instances && Instant::now() < deadline {
        reports.insert(me, restart_local(handle, None)?);
        if has_elected(reports.values().filter_map(|report| report.log.as_ref())) {
            break;
        }
        thread::sleep(ELECTION_POLL);
        reports = call_peers(&mut peers, None);
    }
    let (generation, restarted) = (order.era.generation, Vec::from_iter(restarted));
    Ok((order.era, Restarted { generation, message: confirmation(me), restarted, unreached }))
}

/// The members in the most up-to-date log that was reported.
fn present_members(reports: &BTreeMap<NodeId, Report>) -> &[(NodeId, String)] {
    let logs = reports.values().filter_map(|report| Some((report.era.generation, report.intact_log.as_ref()?)));
    let newest = logs.max_by_key(|(generation, log)| (*generation, log.accepted, log.length));
    newest.map_or(&[], |(_, log)| &log.members)
}

/// Whether a majority of the members has reported an intact log. One of them then has the last committed entry.
fn is_majority(reports: &BTreeMap<NodeId, Report>) -> bool {
    let is_intact = |node: &NodeId| reports.get(node).is_some_and(|report| report.intact_log.is_some());
    Members::new(present_members(reports).iter().map(|(node, _)| *node))
        .is_some_and(|members| members.iter().filter(is_intact).count() >= members.majority())
}

fn highest_issued(reports: &BTreeMap<NodeId, Report>) -> Issued {
    reports
        .values()
        .map(|report| report.issued)
        .filter(|issued| issued.is_in_range())
        .fold(Issued::default(), Issued::merged)
}

fn restart_local(handle: &Handle, order: Option<Order>) -> Result<Report, Fault> {
    if let Some(Order { era, extent, issued }) = order {
        if !issued.is_in_range() {
            return Err(BAD_OPTION.fault("issued is too high for counting to continue; nothing was reset"));
        }
        if !handle.restart(era, extent, issued).recv().map_err(|_| stopped())? {
            return Err(disk_full(handle.node_info.id, "nothing was reset"));
        }
    }
    let (reply, report) = sync_channel(1);
    handle.look(Box::new(move |host| {
        let log = host.strong().map(Replica::status);
        let has_entries = host.strong().is_some_and(|replica| replica.log().durable().end().0 > 0);
        let intact_log = IntactLog::of(host);
        _ = reply.send(Report { era: host.era(), log, issued: host.issued(), has_entries, intact_log });
    }));
    report.recv().map_err(|_| stopped())
}

/// Calls `lab.restart_local` on all peers concurrently, and removes those that fail.
fn call_peers(peers: &mut BTreeMap<NodeId, Client>, order: Option<Order>) -> BTreeMap<NodeId, Report> {
    let params = &Vec::from_iter(order);
    let reports: BTreeMap<NodeId, Report> = thread::scope(|scope| {
        let start = |(&node, client): (&NodeId, &Client)| {
            let (client, thread) = (client.clone(), thread::Builder::new().name("restart".to_owned()));
            Some((node, thread.spawn_scoped(scope, move || client.call(RestartLocal::NAME, params)).ok()?))
        };
        let calls: Vec<_> = peers.iter().filter_map(start).collect();
        calls.into_iter().filter_map(|(node, call)| Some((node, call.join().ok()?.ok()?))).collect()
    });
    peers.retain(|node, _| reports.contains_key(node));
    reports
}

/// Heals the links that a stopped node will start with.
fn heal_stored_links(handle: &Handle, node: NodeId) {
    let links = Links::new(0);
    links.keep_in(file_of(&handle.data, node));
    links.heal(None);
}

/// Whether all nodes that reach a majority report the same leader.
pub(crate) fn has_elected<'a>(logs: impl Iterator<Item = &'a StrongStatus>) -> bool {
    let leaders: BTreeSet<_> = logs.filter(|log| log.eligible).map(|log| log.leader.zip(log.epoch)).collect();
    leaders.len() <= 1 && !leaders.contains(&None)
}
