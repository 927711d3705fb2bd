//! Moves the data that a membership change does not carry: the keys of the overlays, and the eventual board.

use std::cell::Cell;
use std::error::Error;
use std::path::PathBuf;
use std::thread;

use synod::api::{BoardStatus, KeyAnswer, OverlayOptions};
use synod::protocol::overlay::Key;
use synod::protocol::overlay::items::Items;
use synod::rpc::client::Client;
use synod::store::overlay_keys;

use crate::cluster::Cluster;
use crate::cluster::stored::Directories;
use crate::port::Port;

/// How many keys move at a time. Each `flood.set` waits most of a second for its query.
const PARALLEL_KEYS: usize = 64;

type HandoverResult = Result<(), Box<dyn Error + Send + Sync>>;

/// A member that is about to be removed.
pub(super) struct Leaver {
    port: Port,
    client: Client,
    dir: PathBuf,
    /// The member that takes over the keys.
    heir: Client,
    member_dirs: Vec<PathBuf>,
    has_left_ring: Cell<bool>,
}

impl Leaver {
    pub(super) fn new(cluster: &Cluster, port: Port, dirs: &Directories) -> Result<Self, String> {
        Ok(Self {
            port,
            client: cluster.nodes.get(&port).ok_or_else(|| format!("node {port} is not known"))?.client.clone(),
            dir: dirs.path(port),
            heir: cluster.first_member()?.client.clone(),
            member_dirs: cluster.ports().into_iter().map(|port| dirs.path(port)).collect(),
            has_left_ring: Cell::new(false),
        })
    }

    /// Succeeds once the other members have all of this node's data. It may be repeated after a failure.
    pub(super) fn hand_off(&self) -> HandoverResult {
        let held = overlay_keys(&self.dir)?;
        self.move_flood_keys(&held.flood)?;
        self.move_index_keys(&held.index)?;
        if !held.dht.is_empty() {
            // The node has just started, and must know the ring before it can find the next owners.
            let _: KeyAnswer = self.client.call("dht.join", &())?;
            self.has_left_ring.set(true);
            let _: KeyAnswer = self.client.call("dht.leave", &())?;
        }
        // A node deletes its copy only when it knows of a newer one.
        if !overlay_keys(&self.dir)?.flood.is_empty() {
            return Err("flooding does not reach it".into());
        }
        let board = |client: &Client| client.call::<_, BoardStatus>("board.eventual.status", &());
        if board(&self.client)?.digest != board(&self.heir)?.digest {
            return Err("the eventual board has not converged".into());
        }
        Ok(())
    }

    /// Undoes `dht.leave`, which would otherwise still apply when the node is a member again. The join itself cannot
    /// complete before then.
    pub(super) fn rejoin_ring(&self) {
        if self.has_left_ring.get() {
            let options = OverlayOptions { deadline_ms: Some(100), ..OverlayOptions::default() };
            _ = self.client.call::<_, KeyAnswer>("dht.join", &(options,));
        }
    }

    /// Compares the stored versions, because a query misses the holders that have no neighbours yet.
    fn move_flood_keys(&self, keys: &Items) -> HandoverResult {
        let (heir, members) =
            (&self.heir, self.member_dirs.iter().map(|dir| overlay_keys(dir)).collect::<Result<Vec<_>, _>>()?);
        for_each_key(keys, &|key| {
            let newest = members.iter().filter_map(|held| held.flood.version(key)).max_by_key(|version| version.stamp);
            if let Some(value) = newest.and_then(|version| version.value.as_ref()) {
                let _: KeyAnswer = heir.call("flood.set", &(key.as_str(), value))?;
            }
            Ok(())
        })
    }

    /// Skips the copies that the index no longer lists.
    fn move_index_keys(&self, keys: &Items) -> HandoverResult {
        let (heir, node) = (&self.heir, self.port.node());
        for_each_key(keys, &|key| {
            let KeyAnswer { value, hops, .. } = heir.call("index.get", &(key.as_str(),))?;
            if let Some(value) = value.filter(|_| hops.contains(&node)) {
                let _: KeyAnswer = heir.call("index.set", &(key.as_str(), value))?;
            }
            Ok(())
        })
    }
}

fn for_each_key(items: &Items, run: &(dyn Fn(&Key) -> HandoverResult + Sync)) -> HandoverResult {
    let keys: Vec<&Key> = items.iter().map(|(key, _)| key).collect();
    keys.chunks(PARALLEL_KEYS).try_for_each(|keys| {
        thread::scope(|scope| {
            let calls: Vec<_> =
                keys.iter().map(|key| thread::Builder::new().spawn_scoped(scope, move || run(key))).collect();
            calls.into_iter().try_for_each(|call| -> HandoverResult { call?.join().map_err(|_| "a call panicked")? })
        })
    })
}
