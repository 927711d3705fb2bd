//! Adds the overlays' keys and the accounts of every member to a backup.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use rayon::prelude::*;
use synod::api::Status;
use synod::protocol::faults::{NOT_NOW, NOT_REACHED};
use synod::protocol::overlay::Namespace;
use synod::protocol::types::NodeId;
use synod::protocol::unreplicated::accounts::{self, Reading};
use synod::rpc::client::{CallError, Client};
use synod::store::backup::Writer;

use super::Failure;
use crate::cluster::unreplicated;

/// How long the accounts are read again, if transfers overlap every reading.
const ACCOUNTS_TIMEOUT: Duration = Duration::from_secs(30);

/// Writes what the members hold, and records those that the node behind `via` cannot read.
pub(super) fn fetch(via: &Client, writer: &mut Writer, failed: impl Fn(CallError) -> Failure) -> Result<(), Failure> {
    let status: Status = via.call("status", &()).map_err(&failed)?;
    let members: BTreeSet<NodeId> = status.members.iter().map(|member| member.node).collect();

    let mut responding = members.clone();
    let reading = match consistent_accounts(via, &mut responding) {
        // The backup then records that it has no overlay keys or accounts.
        Err(error) if unreplicated::is_unsupported(&error) => return Ok(()),
        reading => reading.map_err(&failed)?,
    };
    match reading {
        Some(reading) => accounts::balances(&reading).iter().try_for_each(|part| writer.add_unreplicated(part))?,
        None => writer.mark_accounts_missing(),
    }

    // A key with one copy may move to a node that was read already. The second pass finds it there.
    let single_copies = [Namespace::Directory, Namespace::Flood, Namespace::Index];
    for namespace in [&[Namespace::Dht][..], &single_copies, &single_copies].concat() {
        for node in responding.clone() {
            match unless_member_fails(unreplicated::keys(via, node, namespace)).map_err(&failed)? {
                Some(parts) => parts.iter().try_for_each(|part| writer.add_unreplicated(part))?,
                None => _ = responding.remove(&node),
            }
        }
    }
    writer.mark_members_read(members.difference(&responding).copied());
    Ok(())
}

/// Reads the accounts until no transfer has overlapped a reading; `None` if one has overlapped each.
fn consistent_accounts(via: &Client, nodes: &mut BTreeSet<NodeId>) -> Result<Option<Reading>, CallError> {
    let mut first = read_accounts(via, nodes)?;
    let deadline = Instant::now() + ACCOUNTS_TIMEOUT;
    loop {
        let second = read_accounts(via, nodes)?;
        if accounts::is_consistent(&first, &second) {
            return Ok(Some(first));
        }
        if Instant::now() > deadline {
            return Ok(None);
        }
        first = second;
    }
}

/// Reads the accounts of these nodes in parallel, and removes the nodes that cannot be read.
fn read_accounts(via: &Client, nodes: &mut BTreeSet<NodeId>) -> Result<Reading, CallError> {
    let responses: Vec<_> = nodes.par_iter().map(|&node| (node, unreplicated::accounts(via, node))).collect();
    let mut reading = Reading::new();
    for (node, response) in responses {
        match unless_member_fails(response)? {
            Some(accounts) => _ = reading.insert(node.number(), accounts),
            None => _ = nodes.remove(&node),
        }
    }
    Ok(reading)
}

/// `None` if the member does not respond or refuses. Any other error concerns the called node, and ends the backup.
fn unless_member_fails<T>(response: Result<T, CallError>) -> Result<Option<T>, CallError> {
    match response {
        Err(CallError::Fault(fault)) if [NOT_REACHED.code, NOT_NOW.code].contains(&fault.code) => Ok(None),
        response => response.map(Some),
    }
}
