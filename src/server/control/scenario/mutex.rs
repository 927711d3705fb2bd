//! Scenarios of mutual exclusion: the leader is the central coordinator, and the log replicates its queue.

use serde_json::json;
use synod_lab::topics::{Lock, NAME};
use synod_protocol::types::NodeId;

use super::lab::{SHORT_MS, TTL_MS, Write};
use super::run::Run;
use crate::control::Error;

/// The remaining lease time of the lock holder when it crashes.
const LAST_LEASE_MS: u32 = 1500;

pub(super) fn queue(run: &mut Run<'_>) -> Result<(), Error> {
    let followers = begin(run)?;
    let clients: Vec<(&str, NodeId)> = ["Ann", "Bob", "Cy"].into_iter().zip(followers.into_iter().cycle()).collect();
    clients.iter().try_for_each(|&(client, node)| request(run, client, node).map(drop))?;
    for &(client, node) in &clients[..2] {
        let what = format!("{client} releases the lock.");
        run.narrate_at(node, &format!("{client} releases"), &what, "That ends the critical section.")?;
        run.lab.write(node, &Write::new("lock.release", json!([NAME, client, lock(run)?.token])))?;
        report_holder(run, "Requests are granted in their order, each with a higher token.")?;
    }
    free_lock(run)
}

pub(super) fn crash(run: &mut Run<'_>) -> Result<(), Error> {
    let mut followers = begin(run)?;
    followers.sort_by_key(|node| Some(*node) == run.page_node);
    let (ann, bob) = (followers[0], followers[1]);
    let token = request(run, "Ann", ann)?.token;
    request(run, "Bob", bob)?;
    let what = format!("Ann renews her lease for {LAST_LEASE_MS} ms.");
    run.narrate_at(ann, "Ann renews", &what, "A grant ends unless its holder keeps renewing it.")?;
    run.lab.write(ann, &Write::new("lock.renew", json!([NAME, "Ann", token, LAST_LEASE_MS])))?;
    run.crash(ann, &format!("Ann's machine {ann} crashes."), "Without a lease, Bob would wait forever.")?;
    run.lab.wait("the lease to expire", |cluster| {
        cluster.values().all(|state| state.lock.as_ref().is_none_or(|lock| lock.token != token))
    })?;
    report_holder(run, "Ann's lease has expired.")?;
    run.start(ann, &format!("{ann} recovers."), "Ann still believes that she holds the lock.")?;
    run.converge()?;
    run.narrate_at(
        ann,
        "Ann writes",
        &format!("Ann writes with her token {token}."),
        "The nodes check the token of each write.",
    )?;
    let write = Write::new("kv.put", json!([NAME, "late"])).option("lock", NAME).option("token", token);
    let outcome = if run.lab.try_write(ann, &write)?.is_some() { "applied" } else { "refused" };
    let Lock { holder, token, .. } = lock(run)?;
    let what = format!("Ann's write is {outcome}: {holder} holds the lock, with token {token}.");
    run.narrate(&format!("the write is {outcome}"), &what, "A fencing token keeps a former holder out.")?;
    free_lock(run)
}

/// Prepares a lock scenario in which the lock is free. Returns the followers.
fn begin(run: &mut Run<'_>) -> Result<Vec<NodeId>, Error> {
    let (leader, followers) = run.prepare()?;
    free_lock(run)?;
    let why = format!("The leader {leader} grants it, and the log copies its queue to all nodes.");
    run.begin(&format!("The lock '{NAME}' is free."), &why)?;
    Ok(followers)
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
    let what = format!("{client} requests the lock at {node}.");
    run.narrate_at(node, &format!("{client} requests"), &what, "The request goes to the leader.")?;
    // The call returns by its deadline, and the client stays in the queue.
    let write = Write::new("lock.acquire", json!([NAME, client, TTL_MS, TTL_MS])).option("deadline_ms", SHORT_MS);
    run.lab.write(node, &write)?;
    let lock = lock(run)?;
    if lock.holder == client {
        report_holder(run, "The lock was free.")?;
    } else {
        let why = format!("{} is in the critical section.", lock.holder);
        run.narrate(&format!("{client} waits"), &format!("{client} waits in the queue."), &why)?;
    }
    Ok(lock)
}

fn report_holder(run: &mut Run<'_>, why: &str) -> Result<(), Error> {
    let Lock { holder, token, .. } = lock(run)?;
    run.narrate(&format!("grant to {holder}"), &format!("{holder} is granted the lock, with token {token}."), why)
}

fn lock(run: &Run<'_>) -> Result<Lock, Error> {
    let lost = || Error::Unknown(format!("the lock '{NAME}' was released unexpectedly; play the scenario again"));
    run.converge()?.state.lock.ok_or_else(lost)
}
