//! Scenarios of mutual exclusion: the leader is the central coordinator, and the log replicates its queue.

use serde_json::json;
use synod_lab::topics::{Lock, NAME};
use synod_protocol::types::NodeId;

use super::lab::{SHORT_MS, TTL_MS, Write};
use super::run::Run;
use crate::control::Error;

pub(super) fn queue(run: &mut Run<'_>) -> Result<(), Error> {
    let (_, followers) = begin(run)?;
    let clients: Vec<(&str, NodeId)> = ["Ann", "Bob", "Cy"].into_iter().zip(followers.into_iter().cycle()).collect();
    clients.iter().try_for_each(|&(client, node)| request(run, client, node).map(drop))?;
    for &(client, node) in &clients[..2] {
        run.lab.write(node, &Write::new("lock.release", json!([NAME, client, lock(run)?.token])))?;
        let what = format!("{client} releases the lock. {}", describe_grant(&lock(run)?));
        run.remark(&what, "The first client in the queue is next.")?;
    }
    let Lock { holder, .. } = lock(run)?;
    let why = "Each turn takes a Request, a Grant and a Release, in the order of the requests.";
    run.narrate(&format!("{holder} holds the lock"), &format!("{holder} holds the lock, last in turn."), why)?;
    free_lock(run)
}

pub(super) fn crash(run: &mut Run<'_>) -> Result<(), Error> {
    let (leader, mut followers) = begin(run)?;
    followers.sort_by_key(|node| Some(*node) == run.page_node);
    let (ann, bob) = (followers[0], followers[1]);
    let token = request(run, "Ann", ann)?.token;
    request(run, "Bob", bob)?;
    run.crash(ann, &format!("Ann's machine {ann} crashes."), "Without a lease, Bob would wait forever.")?;
    let why = "A grant ends unless its holder renews it. The scenario shortens the wait.";
    run.narrate_at(leader, "Ann's lease expires", "Ann's lease expires.", why)?;
    run.lab.write(leader, &Write::new("lock.renew", json!([NAME, "Ann", token, SHORT_MS])))?;
    run.lab.wait("the lease to expire", |cluster| {
        cluster.values().all(|state| state.lock.as_ref().is_none_or(|lock| lock.token != token))
    })?;
    run.remark(&describe_grant(&lock(run)?), "Each grant has a higher token than the last.")?;
    run.start(ann, &format!("{ann} recovers."), "Ann still believes that she holds the lock.")?;
    run.converge()?;
    let what = format!("Ann writes with her token {token}.");
    run.narrate_at(ann, "Ann writes", &what, "The nodes check the token of each write.")?;
    let write = Write::new("kv.put", json!([NAME, "late"])).option("lock", NAME).option("token", token);
    let outcome = if run.lab.try_write(ann, &write)?.is_some() { "applied" } else { "refused" };
    let Lock { holder, token, .. } = lock(run)?;
    let what = format!("Ann's write is {outcome}: {holder} holds the lock, with token {token}.");
    run.narrate(&format!("the write is {outcome}"), &what, "A fencing token keeps a former holder out.")?;
    free_lock(run)
}

/// Prepares a lock scenario in which the lock is free. Returns the leader and the followers.
fn begin(run: &mut Run<'_>) -> Result<(NodeId, Vec<NodeId>), Error> {
    let (leader, followers) = run.prepare()?;
    free_lock(run)?;
    let why = format!("The leader {leader} grants it, and the log copies its queue to all nodes.");
    run.begin(&format!("The lock '{NAME}' is free."), &why)?;
    run.notices.push(format!("The lock '{NAME}' was released after the last step."));
    Ok((leader, followers))
}

/// Releases the lock on behalf of all its clients. These calls are not part of the recorded scenario.
fn free_lock(run: &Run<'_>) -> Result<(), Error> {
    run.lab.poll(&format!("the lock '{NAME}' to be free"), || {
        let settled = run.converge()?;
        let Some(Lock { holder, token, .. }) = settled.state.lock else { return Ok(Some(())) };
        run.lab.try_write(settled.leader, &Write::new("lock.release", json!([NAME, holder, token]))).map(|_| None)
    })
}

fn request(run: &mut Run<'_>, client: &str, node: NodeId) -> Result<Lock, Error> {
    // The call returns by its deadline, and the client stays in the queue.
    let write = Write::new("lock.acquire", json!([NAME, client, TTL_MS, TTL_MS])).option("deadline_ms", SHORT_MS);
    run.lab.write(node, &write)?;
    let lock = lock(run)?;
    let (outcome, why) = match lock.holder == client {
        true => (describe_grant(&lock), "The lock was free.".to_owned()),
        false => (format!("{client} waits in the queue."), format!("{} is in the critical section.", lock.holder)),
    };
    run.remark(&format!("{client} sends a request from {node}. {outcome}"), &why).map(|()| lock)
}

fn describe_grant(Lock { holder, token, .. }: &Lock) -> String {
    format!("{holder} is granted the lock, with token {token}.")
}

fn lock(run: &Run<'_>) -> Result<Lock, Error> {
    let lost = || Error::Unknown(format!("the lock '{NAME}' was released unexpectedly; play the scenario again"));
    run.converge()?.state.lock.ok_or_else(lost)
}
