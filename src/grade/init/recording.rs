//! Records the calls and the files of one proposal.

use std::collections::BTreeMap;
use std::fs;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use synod_xmlrpc::Value;

use super::inform;
use crate::args::InitArgs;
use crate::engine::{Cluster, Driver, Event, Network};
use crate::labs::paxos::dialect::read_file;
use crate::servers::{POLL, Stop, Submission};
use crate::wire::mentions;
use crate::wire::message::Request;
use crate::wire::pattern::Reply;
use crate::wire::proxy::{Call, Proxy};
use crate::wire::transcript::{CLIENT, Exchange};

pub(super) const PATIENCE: Duration = Duration::from_secs(10);
/// How long the recording continues after the last call with the value.
const QUIET: Duration = Duration::from_millis(500);
/// A proposal that takes at least this long indicates that the servers sleep.
const SLOW: Duration = Duration::from_millis(1500);
const MAX_SNAPSHOTS: usize = 64;

/// The contents of a server's files, by relative path.
pub(super) type Files = BTreeMap<PathBuf, String>;

pub(super) struct Recording {
    pub(super) cluster: Cluster<Call>,
    pub(super) exchanges: Vec<Arc<Exchange>>,
    /// The files of a server just before it received a request with the value, by server and request.
    snapshots: BTreeMap<(usize, String), Files>,
    pub(super) is_slow: bool,
    /// The value of the recorded proposal.
    pub(super) value: String,
    /// When the first and the last new call with the value arrived.
    span: Option<(Duration, Duration)>,
}

impl Driver for Recording {
    type Message = Call;

    fn cluster(&mut self) -> &mut Cluster<Call> {
        &mut self.cluster
    }

    fn handle(&mut self, event: Event<Call>) -> Result<(), Stop> {
        let Event::Intercepted(call) = event else { return Ok(()) };
        let (key, now) = ((call.to, call.request.to_string()), self.cluster.now());
        let is_new = self.snapshots.len() < MAX_SNAPSHOTS && !self.snapshots.contains_key(&key);
        if is_new && carries(&call.request, &self.value) {
            self.span = Some((self.span.map_or(now, |(first, _)| first), now));
            self.snapshots.insert(key, self.files(call.to));
        }
        self.cluster.network.forward(call);
        Ok(())
    }
}

impl Recording {
    pub(super) fn make(submission: &Submission, args: &InitArgs) -> Result<Self, Stop> {
        if let Some(why) = submission.why_no_proxies() {
            return Err(Stop::Setup(format!("cannot record the calls: {why}")));
        }
        let mut cluster = Cluster::new(submission, submission.settings().count(), POLL, Network::enqueue)?;
        cluster.servers.start_all()?;
        cluster.network.transcript.start();
        let proxies = cluster.servers.nodes().into_iter().map(|node| open_client_proxy(&cluster, node));
        let proxies = proxies.collect::<Result<Vec<_>, _>>()?;
        let (exchanges, snapshots, value) = (Vec::new(), BTreeMap::new(), super::substitution::word_in(&args.value));
        let mut this = Self { cluster, exchanges, snapshots, is_slow: false, value, span: None };
        match &args.client {
            Some(command) => this.run_client(command, &args.value, &proxies)?,
            None => this.await_client(&proxies)?,
        }
        this.finish().map(|()| this)
    }

    /// Discards the recording, and records these client calls on fresh servers instead.
    pub(super) fn redo(&mut self, value: &str, calls: Vec<(usize, Request)>) -> Result<(), Stop> {
        self.cluster.recreate()?;
        self.cluster.network.transcript.start();
        self.snapshots.clear();
        (self.value, self.span) = (value.to_owned(), Some((self.cluster.now(), self.cluster.now())));
        calls.into_iter().try_for_each(|(node, request)| self.call(node, request).map(drop))?;
        self.finish()
    }

    fn finish(&mut self) -> Result<(), Stop> {
        self.wait(PATIENCE, |this| {
            this.span.is_none_or(|(first, last)| this.cluster.now() > last + QUIET.max(last - first))
        })?;
        self.is_slow = self.span.is_some_and(|(first, last)| last - first >= SLOW);
        self.exchanges = self.cluster.network.transcript.exchanges();
        Ok(())
    }

    fn run_client(&mut self, command: &str, value: &str, proxies: &[Proxy]) -> Result<(), Stop> {
        let mut own = vec![("value".to_owned(), value.to_owned())];
        let numbered = proxies.iter().map(|proxy| (format!(".{}", proxy.to), proxy.address));
        for (suffix, address) in numbered.chain([(String::new(), proxies[0].address)]) {
            own.push((format!("listen{suffix}"), address.to_string()));
            own.push((format!("port{suffix}"), address.port().to_string()));
        }
        let command = self.cluster.servers.expand_command(1, command, &own)?;
        let submission = self.cluster.servers.submission().clone();
        let client = thread::Builder::new().spawn(move || submission.run_client(command));
        let client = client.map_err(Stop::cannot("start a thread"))?;
        while !client.is_finished() {
            self.poll()?;
        }
        let result = client.join().unwrap_or(Ok(()));
        // An interactive client fails at the end of its input.
        if self.span.is_some() { Ok(()) } else { result }
    }

    fn await_client(&mut self, proxies: &[Proxy]) -> Result<(), Stop> {
        let servers = &self.cluster.servers;
        let addresses: Vec<_> = proxies.iter().map(|proxy| proxy.address.to_string()).collect();
        let adapter: Vec<_> =
            servers.submission().environment().iter().map(|(name, value)| format!("{name}='{value}'")).collect();
        inform(&format!(
            "The servers listen on {}.\nPropose {} to the first one with the submission's client.\n\nA client that passes \
             the other servers must pass {}.\nA client that uses multiprocessing.connection needs:\n  export {}",
            addresses.join(" "),
            self.value,
            servers.expand(1, "{others}")?,
            adapter.join(" ")
        ));
        let has_ended = |this: &Self| {
            let is_done = |it: &Arc<Exchange>| {
                it.from == CLIENT && it.result.get().is_some() && carries(&it.request, &this.value)
            };
            this.span.is_some() && this.cluster.network.transcript.exchanges().iter().any(is_done)
        };
        while !self.wait(PATIENCE, has_ended)? {}
        Ok(())
    }

    pub(super) fn call(&mut self, node: usize, request: Request) -> Result<Option<Reply>, Stop> {
        let id = self.cluster.send(node, request)?;
        self.wait(PATIENCE, |this| this.cluster.is_completed(id))?;
        Ok(self.cluster.take_response(id).and_then(|response| response.reply()))
    }

    /// Repeats a client's call while all other servers are down. They stay down.
    pub(super) fn call_without_peers(
        &mut self,
        Exchange { to, request, .. }: &Exchange,
    ) -> Result<Option<Value>, Stop> {
        self.cluster.recreate()?;
        self.cluster
            .servers
            .nodes()
            .into_iter()
            .filter(|node| node != to)
            .for_each(|node| self.cluster.servers.kill(node));
        Ok(unless_crashed(self.call(*to, request.clone()))?.and_then(Result::ok))
    }

    pub(super) fn files_before(&self, exchange: &Exchange) -> Files {
        self.snapshots.get(&(exchange.to, exchange.request.to_string())).cloned().unwrap_or_default()
    }

    /// The text files of a server that contain the value.
    pub(super) fn files(&self, node: usize) -> Files {
        let root = self.cluster.servers.dir(node);
        let read = |path: PathBuf| Some((path.strip_prefix(&root).ok()?.to_owned(), read_file(&path)?));
        let has_value = |text: &str| super::calls::encodings(&self.value).iter().any(|word| text.contains(word));
        let files = files_below(&root).into_iter().filter_map(read);
        files.filter(|(_, text)| has_value(text) && !text.contains('\0')).collect()
    }

    /// An error that shows what was recorded.
    pub(super) fn error(&self, problem: &str) -> Stop {
        let calls = self.cluster.network.transcript.summary().join("\n").replace('\n', "\n  ");
        Stop::Setup(format!("cannot infer a lab file: {problem}\n\n  {calls}"))
    }
}

/// Maps a server crash to `None`, because an experiment may crash a server.
pub(super) fn unless_crashed<T>(result: Result<Option<T>, Stop>) -> Result<Option<T>, Stop> {
    if matches!(result, Err(Stop::Server(_))) { Ok(None) } else { result }
}

pub(super) fn carries(request: &Request, value: &str) -> bool {
    let Ok(payload) = request.payload() else { return false };
    mentions(&payload.body, value) || payload.route.is_some_and(|route| mentions(&route.into(), value))
}

/// Opens the proxy through which the client reaches a server.
fn open_client_proxy(cluster: &Cluster<Call>, node: usize) -> Result<Proxy, Stop> {
    let (network, fixed) = (cluster.network.clone(), cluster.servers.submission().settings().address(node));
    let address = fixed.filter(|fixed| fixed.ip().is_loopback()).unwrap_or_else(|| (Ipv4Addr::LOCALHOST, 0).into());
    Proxy::open(CLIENT, node, address, None, Arc::new(move |call| network.enqueue(call)))
        .map_err(Stop::cannot(&format!("listen on {address} for the client")))
}

fn files_below(dir: &Path) -> Vec<PathBuf> {
    let below = |entry: fs::DirEntry| match entry.file_type().is_ok_and(|kind| kind.is_dir()) {
        true => files_below(&entry.path()),
        false => vec![entry.path()],
    };
    fs::read_dir(dir).into_iter().flatten().flatten().flat_map(below).collect()
}
