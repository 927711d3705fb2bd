//! Reads the overlays' keys and the accounts of a member through any node, and moves its keys to another member.

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::thread;

use serde::de::DeserializeOwned;
use synod::api::{KeyAnswer, UnreplicatedChunk};
use synod::protocol::faults::NOT_REACHED;
use synod::protocol::overlay::Namespace;
use synod::protocol::types::{NodeId, Value};
use synod::protocol::unreplicated::accounts::Accounts;
use synod::protocol::unreplicated::restoring::live_keys;
use synod::protocol::unreplicated::{KeyCopy, Part, Request, decode, encode};
use synod::rpc::client::{CallError, Client};
use synod::xmlrpc::Bytes;

/// How many keys move at a time. Each `flood.set` waits most of a second for its query.
const PARALLEL_KEYS: usize = 64;
/// XML-RPC's fault code for an unknown method.
const METHOD_NOT_FOUND: i32 = -32601;

pub(crate) type HandoverResult = Result<(), Box<dyn Error + Send + Sync>>;

/// Whether a read failed because the member does not respond to the called node.
pub(crate) fn is_not_reached(error: &CallError) -> bool {
    matches!(error, CallError::Fault(fault) if fault.code == NOT_REACHED.code)
}

/// Whether a read failed because the called node runs a release before 0.7.0.
pub(crate) fn is_unsupported(error: &CallError) -> bool {
    matches!(error, CallError::Fault(fault) if fault.code == METHOD_NOT_FOUND)
}

fn read<T: DeserializeOwned>(via: &Client, node: NodeId, request: Bytes) -> Result<(T, Option<Bytes>), CallError> {
    let chunk: UnreplicatedChunk = via.call("cluster.unreplicated", &(node, request))?;
    let rows = decode(&chunk.rows.0).ok_or_else(|| CallError::Garbled("malformed rows".to_owned()))?;
    Ok((rows, chunk.next))
}

/// The accounts of a member.
pub(crate) fn accounts(via: &Client, node: NodeId) -> Result<Accounts, CallError> {
    read(via, node, Bytes(encode(&Request::Accounts))).map(|(accounts, _)| accounts)
}

/// A member's copies of the keys of one overlay, with one part per page.
pub(crate) fn keys(via: &Client, node: NodeId, namespace: Namespace) -> Result<Vec<Part>, CallError> {
    let (mut parts, mut next) = (Vec::new(), Some(Bytes(encode(&Request::Keys { namespace, after: None }))));
    while let Some(request) = next {
        let copies: Vec<KeyCopy>;
        (copies, next) = read(via, node, request)?;
        parts.extend((!copies.is_empty()).then_some(Part::Keys { node: node.number(), namespace, copies }));
    }
    Ok(parts)
}

/// Describes the data of a member that no other member can take over, if it has any.
pub(crate) fn immovable_data(via: &Client, node: NodeId) -> Result<Option<&'static str>, CallError> {
    if !accounts(via, node)?.balances.is_empty() {
        return Ok(Some("has accounts"));
    }
    Ok((!keys(via, node, Namespace::Directory)?.is_empty()).then_some("runs the index, which has entries"))
}

/// Sets the `flood` and `index` keys of the member `leaver` again at `heir`. It may be repeated after a failure.
pub(crate) fn move_keys(heir: &Client, leaver: NodeId, members: &[NodeId]) -> HandoverResult {
    move_flood_keys(heir, leaver, members)?;
    let index = keys(heir, leaver, Namespace::Index)?;
    let held: Vec<&str> = live_keys(&index, Namespace::Index).into_keys().collect();
    in_parallel(&held, &|key| {
        // Skips the copies that the index no longer lists.
        let KeyAnswer { value, hops, .. } = heir.call("index.get", &(key,))?;
        if let Some(value) = value.filter(|_| hops.contains(&leaver)) {
            let _: KeyAnswer = heir.call("index.set", &(key, value))?;
        }
        Ok(())
    })
}

/// Reads the leaver's copies again before each batch, because a client's write replaces or deletes them.
fn move_flood_keys(heir: &Client, leaver: NodeId, members: &[NodeId]) -> HandoverResult {
    // Compares the stored versions, because a query misses the holders that have no neighbours yet.
    let mut elsewhere: BTreeMap<String, KeyCopy> = BTreeMap::new();
    for &member in members.iter().filter(|member| **member != leaver) {
        let parts = match keys(heir, member, Namespace::Flood) {
            Err(error) if is_not_reached(&error) => continue,
            parts => parts?,
        };
        for copy in parts.into_iter().flat_map(Part::into_copies) {
            if elsewhere.get(&copy.key).is_none_or(|known| known.stamp < copy.stamp) {
                elsewhere.insert(copy.key.clone(), copy);
            }
        }
    }

    let mut moved = BTreeSet::new();
    loop {
        let held = keys(heir, leaver, Namespace::Flood)?.into_iter().flat_map(Part::into_copies);
        let unmoved = held.filter(|copy| moved.insert((copy.key.clone(), copy.stamp)));
        let batch: Vec<KeyCopy> = unmoved.take(PARALLEL_KEYS).collect();
        if batch.is_empty() {
            return Ok(());
        }
        in_parallel(&batch, &|copy| {
            let newest = elsewhere.get(&copy.key).filter(|other| other.stamp > copy.stamp).unwrap_or(copy);
            if let Some(value) = &newest.value {
                let _: KeyAnswer = heir.call("flood.set", &(&copy.key, Value::new(value)))?;
            }
            Ok(())
        })?;
    }
}

/// Whether a member has keys for [`move_keys`].
pub(crate) fn has_keys_to_move(via: &Client, node: NodeId) -> Result<bool, CallError> {
    Ok(!keys(via, node, Namespace::Flood)?.is_empty() || !keys(via, node, Namespace::Index)?.is_empty())
}

fn in_parallel<K: Sync>(keys: &[K], run: &(dyn Fn(&K) -> HandoverResult + Sync)) -> HandoverResult {
    keys.chunks(PARALLEL_KEYS).try_for_each(|keys| {
        thread::scope(|scope| {
            let calls: Vec<_> =
                keys.iter().map(|key| thread::Builder::new().spawn_scoped(scope, move || run(key))).collect();
            calls.into_iter().try_for_each(|call| -> HandoverResult { call?.join().map_err(|_| "a call panicked")? })
        })
    })
}
