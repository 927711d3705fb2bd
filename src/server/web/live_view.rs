//! The state shown on the web page, refreshed while a page is open.
//!
//! All open pages share one view. A request that finds the view stale refreshes it, while concurrent requests use the
//! existing one. So a hundred open pages cost as much as one, and there is no cost when none is open. A short-lived
//! thread polls the other nodes.
//!
//! A changed panel gets the next version number, which is part of its event ID. A page that reconnects sends the last
//! ID that it saw, and receives only later changes. A restart of the node invalidates old IDs, and the page then
//! receives all panels.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serde::Serialize;
use synod_api::method::Role;
use synod_lab::topics::NodeState;
use synod_protocol::types::{Instance, NodeId};
use synod_xmlrpc::Fault;

use super::html::serialize;
use super::nodes::{Caller, Nodes};
use super::panels::{self, Panel};
use super::view::{BoardStatus, Eventual, Services, View};
use crate::api::LinkRow;
use crate::api::{InstanceRow, RingAnswer, Status};
use crate::rpc::http::Stream;
use crate::rpc::topics::States;

/// The maximum age of the view of this node.
const MAX_AGE: Duration = Duration::from_millis(100);
/// The maximum age of the view of the other nodes.
const MAX_PEER_AGE: Duration = Duration::from_millis(400);
/// The maximum number of open streams. Each holds one of the HTTP server's thousand threads.
const MAX_STREAMS: usize = 64;
/// The maximum duration of a stream. Then the page reconnects, and gets the changes that it has missed.
const MAX_STREAM_DURATION: Duration = Duration::from_secs(600);
/// After this long without an event a stream sends an empty comment, which keeps its connection open.
const KEEP_ALIVE: Duration = Duration::from_secs(15);

/// The shared view, its panels, and the number of open streams.
pub(super) struct LiveView {
    nodes: Arc<Nodes>,
    token: String,
    /// A random ID of this process.
    boot_id: String,
    /// Locked while a request refreshes the view.
    refresh_state: Mutex<RefreshState>,
    panels: Mutex<Panels>,
    peers: Mutex<Peers>,
    polling: Mutex<()>,
    streams: AtomicUsize,
}

/// The data that one refresh of the view keeps for the next refresh.
#[derive(Default)]
struct RefreshState {
    at: BTreeMap<bool, Instant>,
    /// The services' state, and the version at which it was read.
    services: Option<(StateVersion, Arc<Services>)>,
    eventual: Option<Eventual>,
    /// Each node's instances at the last refresh. The next refresh compares against them to find the instance that has
    /// changed.
    rows: Option<BTreeMap<NodeId, Vec<InstanceRow>>>,
    current: Instance,
}

/// The generation, applied index and state hash, which identify the services' state.
type StateVersion = (u64, u64, String);

#[derive(Default)]
struct Panels {
    version: u64,
    all: BTreeMap<Panel, (u64, Arc<str>)>,
}

/// The last responses of the other nodes, and when they were fetched.
#[derive(Clone, Default)]
struct Peers {
    at: Option<Instant>,
    statuses: BTreeMap<NodeId, Option<Status>>,
    boards: BTreeMap<NodeId, BoardStatus>,
    rings: BTreeMap<NodeId, RingAnswer>,
    /// The failing links; only administrators see them.
    links: BTreeMap<NodeId, Vec<LinkRow>>,
    /// Each node's state for the stage's topic views. It is fetched together with `links`.
    states: BTreeMap<NodeId, NodeState>,
    links_at: Option<Instant>,
}

/// The changes since an id.
#[derive(Serialize)]
pub(super) struct Updates {
    /// The id for the next request.
    pub(super) id: String,
    /// The changed panels, with their HTML.
    pub(super) panels: Vec<PanelUpdate>,
}

/// A panel that has changed.
#[derive(Serialize)]
pub(super) struct PanelUpdate {
    panel: &'static str,
    html: Arc<str>,
    #[serde(skip)]
    version: u64,
}

impl LiveView {
    pub(super) fn new(nodes: Arc<Nodes>, token: String, boot_id: String) -> Self {
        Self {
            nodes,
            token,
            boot_id,
            refresh_state: Mutex::default(),
            panels: Mutex::default(),
            peers: Mutex::default(),
            polling: Mutex::default(),
            streams: AtomicUsize::new(0),
        }
    }

    /// The current view for a page load, showing `instance` if one is given.
    ///
    /// # Errors
    /// This node does not respond, or the caller lacks the role.
    pub(super) fn snapshot(&self, caller: &Caller, instance: Option<Instance>) -> Result<View, Fault> {
        self.poll_peers(caller);
        let mut state = self.refresh_state.lock();
        self.view(caller, &mut state, instance)
    }

    /// The changes since an id, or everything if the id comes from an earlier start of the node.
    pub(super) fn updates(self: &Arc<Self>, caller: &Caller, after: &str) -> Updates {
        self.refresh(caller);
        let after = self.version_in(after);
        let panels = self.panels.lock();
        let is_for_caller = |panel: &Panel| caller.principal.grant.includes(panel.role());
        let changed = panels.all.iter().filter(|(panel, (version, _))| *version > after && is_for_caller(panel));
        let mut changed: Vec<PanelUpdate> = changed
            .map(|(panel, (version, html))| PanelUpdate {
                panel: panel.name(),
                html: Arc::clone(html),
                version: *version,
            })
            .collect();
        // Send the panels in version order. If the connection breaks between two panels, the page has then received
        // every change up to its last event ID.
        changed.sort_unstable_by_key(|update| update.version);
        Updates { id: self.id(panels.version.max(after)), panels: changed }
    }

    /// The id of the current state.
    pub(super) fn current_id(&self) -> String {
        self.id(self.panels.lock().version)
    }

    /// Opens a stream of the changes since an id; returns `None` if [`MAX_STREAMS`] are open.
    pub(super) fn stream(self: &Arc<Self>, caller: Caller, after: &str) -> Option<Events> {
        let open = |open: usize| (open < MAX_STREAMS).then_some(open + 1);
        self.streams.try_update(Ordering::AcqRel, Ordering::Acquire, open).ok()?;
        let (now, after) = (Instant::now(), after.to_owned());
        Some(Events { live_view: Arc::clone(self), caller, after, opened: now, last_write: None })
    }

    /// The number of open streams.
    pub(super) fn streams(&self) -> usize {
        self.streams.load(Ordering::Relaxed)
    }

    /// Makes the next request poll the other nodes, so that it sees the effects of a form.
    pub(super) fn expire(&self) {
        self.peers.lock().at = None;
    }

    fn id(&self, version: u64) -> String {
        format!("{}.{version}", self.boot_id)
    }

    /// The highest panel version that the client with this ID has received; 0 for an ID from an earlier process.
    fn version_in(&self, id: &str) -> u64 {
        let own = id.split_once('.').filter(|(boot_id, _)| *boot_id == self.boot_id);
        own.and_then(|(_, version)| version.parse().ok()).unwrap_or(0)
    }

    /// Refreshes the panels, unless they are recent or another request is refreshing them.
    fn refresh(self: &Arc<Self>, caller: &Caller) {
        let Some(mut state) = self.refresh_state.try_lock() else { return };
        let is_admin = caller.principal.grant.includes(Role::Admin);
        if state.at.get(&is_admin).is_some_and(|at| at.elapsed() < MAX_AGE) {
            return;
        }
        self.poll_peers_in_background(caller);
        // On an error the panels stay as they are, and the page shows when they were last refreshed.
        let Ok(view) = self.view(caller, &mut state, None) else { return };
        state.at.insert(is_admin, Instant::now());
        // Skip the panels that this caller may not see. Their data was not fetched, so they keep their previous
        // content.
        let visible = Panel::ALL.into_iter().filter(|panel| caller.principal.grant.includes(panel.role()));
        let htmls: Vec<_> = visible.map(|panel| (panel, serialize(panels::draw(panel, &view, &self.token)))).collect();
        let mut panels = self.panels.lock();
        for (panel, html) in htmls {
            let is_same = panels.all.get(&panel).is_some_and(|(_, known)| **known == *html.as_str());
            if !is_same {
                panels.version += 1;
                let version = panels.version;
                panels.all.insert(panel, (version, html.into()));
            }
        }
    }

    fn view(&self, caller: &Caller, state: &mut RefreshState, instance: Option<Instance>) -> Result<View, Fault> {
        let here: Status = self.nodes.call_local(caller, "status", &())?;
        let log = here.log.as_ref();
        let key = log.map(|log| (here.generation, log.applied, log.state_hash.clone())).unwrap_or_default();
        let services = match state.services.take() {
            Some((known, services)) if known == key => services,
            _ => Arc::new(Services::read(&self.nodes, caller)?),
        };
        state.services = Some((key, Arc::clone(&services)));
        let Peers { statuses: others, boards, links, rings, states, .. } = self.peers.lock().clone();
        state.eventual = Eventual::read(&self.nodes, caller, &boards, state.eventual.as_ref()).ok();
        let eventual = state.eventual.clone();
        let rows = |status: &Status| (status.node, status.instances.clone());
        let rows = others.values().flatten().chain([&here]).map(rows).collect();
        state.current = last_changed(state.rows.as_ref(), &rows, &state.current);
        state.rows = Some(rows);
        let current = instance.unwrap_or_else(|| state.current.clone());
        let mut view = View { here, others, services, eventual, links, states, rings, current };
        view.fetch_current_instance(&self.nodes, caller);
        Ok(view)
    }

    /// Starts a thread that polls the other nodes, unless their last responses are recent.
    fn poll_peers_in_background(self: &Arc<Self>, caller: &Caller) {
        if self.are_peers_fresh(caller) || self.polling.is_locked() {
            return;
        }
        let (live_view, caller) = (Arc::clone(self), caller.clone());
        let poll = move || live_view.poll_peers(&caller);
        if let Err(error) = thread::Builder::new().name("page-poll".to_owned()).spawn(poll) {
            log::warn!("cannot start the thread that polls peers for the web page: {error}");
        }
    }

    /// Polls the other nodes, unless their last responses are recent. Concurrent callers share one poll.
    fn poll_peers(&self, caller: &Caller) {
        let _poll_guard = self.polling.lock();
        if self.are_peers_fresh(caller) {
            return;
        }
        let statuses: BTreeMap<NodeId, Option<Status>> = self.nodes.call_peers(caller, "status", &());
        // An unreachable node gets no further calls, since each would wait for its timeout.
        let up = statuses.values().flatten().map(|status| status.node);
        let up: Vec<NodeId> = up.chain([self.nodes.handle.node_info.id]).collect();
        let boards = self.nodes.call_each(&up, caller, "board.eventual.status");
        let rings = self.nodes.call_each(&up, caller, "dht.ring");
        let links = self.shows_links(caller).then(|| {
            let mut links = self.nodes.call_each(&up, caller, "lab.link.list");
            // The faults of a node's links outlast its process.
            for &down in statuses.keys().filter(|node| !up.contains(node)) {
                links.extend(self.nodes.call_local(caller, "lab.link.list", &(down,)).map(|rows| (down, rows)));
            }
            (links, self.nodes.call_each::<States>(&up, caller, "lab.state"))
        });
        let mut others = self.peers.lock();
        (others.at, others.statuses, others.boards, others.rings) = (Some(Instant::now()), statuses, boards, rings);
        if let Some((links, states)) = links {
            others.states = states.into_iter().map(|(node, states)| (node, states.now)).collect();
            (others.links_at, others.links) = (others.at, links);
        }
    }

    fn are_peers_fresh(&self, caller: &Caller) -> bool {
        let others = self.peers.lock();
        let is_fresh = |at: Option<Instant>| at.is_some_and(|at| at.elapsed() < MAX_PEER_AGE);
        is_fresh(others.at) && (is_fresh(others.links_at) || !self.shows_links(caller))
    }

    /// Whether this is a lab, and the caller may see its links.
    fn shows_links(&self, caller: &Caller) -> bool {
        self.nodes.handle.node_info.lab && caller.principal.grant.includes(Role::Admin)
    }
}

/// The instance that changed last. Before any change it is the default instance.
fn last_changed(
    before: Option<&BTreeMap<NodeId, Vec<InstanceRow>>>,
    now: &BTreeMap<NodeId, Vec<InstanceRow>>,
    last: &Instance,
) -> Instance {
    let Some(before) = before else { return last.clone() };
    let is_new = |node: &NodeId, row: &InstanceRow| {
        // A node's first response does not count as a change.
        before.get(node).is_some_and(|rows| !rows.contains(row))
    };
    let changed = now.iter().flat_map(|(node, rows)| rows.iter().filter(|row| is_new(node, row)));
    changed.map(|row| row.instance.clone()).next().unwrap_or_else(|| last.clone())
}

/// The changes as a stream of server-sent events.
pub(super) struct Events {
    live_view: Arc<LiveView>,
    caller: Caller,
    after: String,
    opened: Instant,
    /// The time of the last bytes sent.
    last_write: Option<Instant>,
}

impl Events {
    /// Whether a reload of the credentials file has changed this caller's credentials. If so, the stream ends, and the
    /// client has to authenticate again with its next request.
    fn is_revoked(&self) -> bool {
        self.live_view.nodes.handle.access.refresh(&self.caller.principal).as_ref() != Some(&self.caller.principal)
    }
}

impl Stream for Events {
    fn next(&mut self) -> Option<Vec<u8>> {
        if self.opened.elapsed() > MAX_STREAM_DURATION || self.is_revoked() {
            return None;
        }
        let mut out = String::new();
        if self.last_write.is_none() {
            out.push_str("retry: 1000\n\n");
        }
        let updates = self.live_view.updates(&self.caller, &self.after);
        // Check again, because the updates may include changes made after the credentials were reloaded.
        if self.is_revoked() {
            return None;
        }
        for update in &updates.panels {
            let id = self.live_view.id(update.version);
            // Encoded JSON contains no line ends, so it fits into one `data` line.
            let data = serde_json::to_string(update).unwrap_or_default();
            out.push_str(&format!("id: {id}\nevent: panel\ndata: {data}\n\n"));
        }
        self.after = updates.id;
        if out.is_empty() && self.last_write.is_some_and(|last_write| last_write.elapsed() > KEEP_ALIVE) {
            out.push_str(":\n\n");
        }
        if !out.is_empty() {
            self.last_write = Some(Instant::now());
        }
        Some(out.into_bytes())
    }
}

impl Drop for Events {
    fn drop(&mut self) {
        self.live_view.streams.fetch_sub(1, Ordering::AcqRel);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(instance: &str, decided: bool) -> InstanceRow {
        InstanceRow {
            instance: instance.parse().unwrap(),
            decided,
            proposing_ballot: None,
            promised_ballot: None,
            accepted_ballot: None,
            accepted_value: None,
            ballot: None,
            value: None,
        }
    }

    #[test]
    fn the_current_instance_is_the_one_that_changed_last() {
        let node = |number: u32| NodeId::new(number).unwrap();
        let (a, b): (Instance, Instance) = ("a".parse().unwrap(), "b".parse().unwrap());
        let one = BTreeMap::from([(node(1), vec![row("a", false), row("b", false)])]);
        assert_eq!(last_changed(None, &one, &a), a, "nothing is known to have changed");
        assert_eq!(last_changed(Some(&one), &one, &a), a);
        let decided = BTreeMap::from([(node(1), vec![row("a", false), row("b", true)])]);
        assert_eq!(last_changed(Some(&one), &decided, &a), b);
        let mut two = decided.clone();
        two.insert(node(2), vec![row("a", true)]);
        assert_eq!(last_changed(Some(&decided), &two, &b), b, "a node that was silent before tells nothing new");
    }
}
