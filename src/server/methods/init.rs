//! `cluster.init`: the operator's request to create a cluster.

use synod_api::cluster::{Init, StrongStatus};
use synod_api::faults::{NOT_NOW, UNAVAILABLE};
use synod_protocol::host::Host;
use synod_protocol::strong::Replica;
use synod_xmlrpc::Fault;

use super::plan::{Caller, Method, NodeInfo, Plan, Topic, deadline};
use super::reads::log_of;

/// The default deadline, which allows for members that are still starting.
const DEADLINE_MS: u32 = 10_000;

impl Method for Init {
    type Node = NodeInfo;

    fn start(self, _: &NodeInfo, _: &Caller<'_>) -> Result<Plan<StrongStatus>, Fault> {
        let ticks = deadline(Some(self.options.deadline_ms.unwrap_or(DEADLINE_MS)))?;
        Ok(Plan::watch(Topic::Leader, ticks, move |host: &Host, _| Some(request(host, ticks))))
    }
}

fn request(host: &Host, ticks: u64) -> Plan<StrongStatus> {
    if !host.recovery().is_blank() {
        return Plan::Answer(Err(refusal(host)));
    }
    let act = Plan::act(host.id(), move |host, _| {
        host.request_init(ticks);
        Ok(())
    });
    let look = |host: &Host, is_last: bool| outcome(host, is_last).map(Plan::Answer);
    Plan::Beside(Box::new(act), Box::new(Plan::watch(Topic::Leader, ticks, look)))
}

/// The result of a request; `None` while it is pending.
fn outcome(host: &Host, is_last: bool) -> Option<Result<StrongStatus, Fault>> {
    if host.has_bootstrapped() {
        let has_leader = host.strong().is_some_and(|strong| strong.leader().is_some());
        (has_leader || is_last).then(|| log_of(Some(host)).map(Replica::status))
    } else if host.recovery().is_blank() {
        is_last.then(|| Err(timeout(host)))
    } else {
        Some(Err(refusal(host)))
    }
}

fn refusal(host: &Host) -> Fault {
    let cluster = host.cluster().id.map_or_else(|| "a cluster".to_owned(), |id| format!("the cluster {id}"));
    NOT_NOW.fault(format!(
        "{} already knows of {cluster}, or waits to join one; no cluster was created; after an interrupted \
         'synod init', repeat it at a member that is still empty; otherwise run 'synod doctor'",
        host.id()
    ))
}

fn timeout(host: &Host) -> Fault {
    let silent: Vec<String> = host.unconfirmed_contacts().iter().map(ToString::to_string).collect();
    let why = if silent.is_empty() {
        format!("{} has only just started", host.id())
    } else {
        format!("{} has not heard from {} that they are empty and have the same members", host.id(), silent.join(", "))
    };
    UNAVAILABLE
        .fault(format!("unavailable: {why}; no cluster was created; start every member with the same list, and retry"))
}
