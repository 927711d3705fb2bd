//! The servers behind their proxies. All that they send or answer arrives in one queue, for the one thread that plays.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::mpsc::{self, Receiver, Sender};
use std::thread;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serde::Deserialize;
use synod::xmlrpc::{self, DecodeError, Fault, Limits, Value};

use super::Lab;
use super::schedule::Phase;
use crate::grade::dialect::pattern::Signature;
use crate::grade::dialect::{Dialect, Names, decode, encode};
use crate::grade::http::{Request, Response};
use crate::grade::proxy::{Call, Proxies};
use crate::grade::servers::{POLL, Servers, Stop, Stopwatch, Submission};

/// Ends the threads of calls that are never answered. No verdict depends on it.
const CALL_TIMEOUT: Duration = Duration::from_secs(600);

pub(super) struct Cluster<'a> {
    pub(super) lab: &'a Lab,
    pub(super) servers: Servers,
    /// The instance in which the clients propose.
    pub(super) instance: u32,
    /// Whether a server was seen to answer no call while it proposes.
    pub(super) is_single_threaded: bool,
    /// The time so far, without most of that in which servers were working. So limits do not depend on the load.
    pub(super) clock: Duration,
    stopwatch: Stopwatch,
    last_look: Instant,
    proxies: Option<Proxies>,
    router: Arc<Router>,
    events: Receiver<Event>,
    tickets: u64,
}

pub(super) enum Event {
    Message(Message),
    /// A server has sent a call of Paxos that is no XML-RPC: the sender, the phase and the reason.
    Malformed(usize, Phase, DecodeError),
    /// The end of one of the grader's own calls.
    Response(Ticket, Option<Response>),
}

/// Identifies a call of the grader.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Ticket(u64);

/// A Prepare, Accept or Commit whose sender waits. To drop it is to lose it.
pub(super) struct Message {
    pub(super) from: usize,
    pub(super) to: usize,
    pub(super) phase: Phase,
    /// An array.
    pub(super) params: Value,
    pub(super) request: Request,
    pub(super) answer: oneshot::Sender<Response>,
}

impl<'a> Cluster<'a> {
    pub(super) fn start(lab: &'a Lab, submission: &Submission) -> Result<Self, Stop> {
        let mut servers = Servers::new(submission, lab.count)?;
        for node in lab.pair.iter().flat_map(|&member| lab.except(&[member])) {
            let members: Vec<_> = (1..=lab.count).map(|id| format!("--member {id}={{peer.{id}}}")).collect();
            let serve = "{synod} serve --lab --new --id {id} --listen {listen} --data {data}";
            servers.replace_command(node, format!("{serve} {}", members.join(" ")));
        }
        let (sender, events) = mpsc::channel();
        let addresses = (1..=lab.count).map(|node| servers.address(node)).collect();
        let router =
            Arc::new(Router { dialect: lab.dialect.clone(), addresses, links: Mutex::default(), events: sender });
        let shared = router.clone();
        let open = || Proxies::open(&mut servers, &lab.servers, lab.count, move |call| shared.handle(call));
        let proxies = submission.why_no_links().is_none().then(open).transpose()?;
        servers.start_all()?;
        // Servers that were running before may know the instances of an earlier grading.
        let instance = submission.why_no_restarts().map_or(0, |_| getrandom::u32().unwrap_or_default() >> 2);

        Ok(Self {
            lab,
            servers,
            instance,
            is_single_threaded: false,
            clock: Duration::ZERO,
            stopwatch: Stopwatch::start(),
            last_look: Instant::now(),
            proxies,
            router,
            events,
            tickets: 0,
        })
    }

    /// Replaces the servers by new ones in new directories.
    pub(super) fn renew(&mut self) -> Result<(), Stop> {
        self.servers.wipe()?;
        self.events.try_iter().for_each(drop);
        self.servers.start_all()
    }

    /// Waits a moment for the next event.
    pub(super) fn poll(&mut self) -> Result<Option<Event>, Stop> {
        let event = self.events.recv_timeout(POLL).ok();
        // A look at the processes costs as much as a call, so not every event gets one.
        if self.last_look.elapsed() >= 3 * POLL {
            self.servers.check()?;
            (self.clock, self.last_look) = (self.stopwatch.read(&self.servers), Instant::now());
        }
        Ok(event)
    }

    /// Calls a method as a client. The response arrives as an event.
    pub(super) fn call(&mut self, node: usize, call: &Signature, value: Option<Value>) -> Result<Ticket, Stop> {
        let request = self.lab.dialect.request(call, node, self.instance, value).map_err(Stop::Setup)?;
        self.send(node, request)
    }

    /// Sends a request. The response arrives as an event.
    pub(super) fn send(&mut self, node: usize, request: Request) -> Result<Ticket, Stop> {
        self.tickets += 1;
        let (ticket, router) = (Ticket(self.tickets), self.router.clone());
        thread::Builder::new()
            .spawn(move || _ = router.events.send(Event::Response(ticket, router.send(node, &request))))
            .map_err(|error| Stop::Setup(format!("the grader cannot start a thread: {error}")))?;
        Ok(ticket)
    }

    /// Delivers a message and its answer, unobserved.
    pub(super) fn pass(&self, Message { to, request, answer, .. }: Message) {
        self.router.pass(to, request, answer);
    }

    pub(super) const fn has_links(&self) -> bool {
        self.proxies.is_some()
    }

    pub(super) fn is_holding(&self) -> bool {
        self.router.links.lock().is_holding
    }

    pub(super) fn set_holding(&self, is_holding: bool) {
        self.router.links.lock().is_holding = is_holding && self.has_links();
    }

    pub(super) fn is_up(&self, node: usize) -> bool {
        !self.router.links.lock().down.contains(&node)
    }

    /// Takes a server down or brings it back. The others cannot tell closed proxies from an ended process, and those
    /// open faster than a process starts.
    pub(super) fn set_down(&mut self, node: usize, is_down: bool) -> Result<(), Stop> {
        let mut links = self.router.links.lock();
        let has_changed = if is_down { links.down.insert(node) } else { links.down.remove(&node) };
        drop(links);
        match &self.proxies {
            _ if !has_changed => {}
            Some(proxies) => proxies.set_down(node, is_down),
            None if is_down => self.servers.kill(node),
            None => self.servers.start(&[node])?,
        }
        Ok(())
    }
}

/// Sorts the calls between servers, on the threads of the proxies.
struct Router {
    dialect: Dialect,
    addresses: Vec<SocketAddr>,
    links: Mutex<Links>,
    events: Sender<Event>,
}

#[derive(Default)]
struct Links {
    /// Whether the calls of Paxos wait for the schedule.
    is_holding: bool,
    down: BTreeSet<usize>,
}

/// A call, alone or in a `system.multicall`.
#[derive(Default, Deserialize)]
struct Item {
    #[serde(rename = "methodName")]
    method: String,
    params: Value,
}

impl Router {
    fn handle(self: &Arc<Self>, call: Call) {
        let route = |item, request| self.route(call.from, call.to, item, request);
        let (item, batch) = parse(&call.request).map_err(|error| self.complain(&call, error)).unwrap_or_default();
        let response = if batch.is_empty() {
            route(item, call.request.clone()).recv().ok()
        } else {
            // Each call of a multicall has its own fate, so each travels alone.
            let alone = |item: Item| {
                let request = encode(&call.request.path, &item.method, &item.params)?;
                Some(route(item, Request { headers: call.request.headers.clone(), ..request }))
            };
            let answers: Vec<_> = batch.into_iter().map(alone).collect();
            combine(answers.into_iter().map(|answer| answer?.recv().ok()))
        };
        if let Some(response) = response {
            call.answer(response);
        }
    }

    /// An unreadable call passes unseen. If it is one of Paxos, a rule of the paper would get the blame for that.
    fn complain(&self, call: &Call, error: DecodeError) {
        let body = String::from_utf8_lossy(&call.request.body);
        let is_named =
            |phase: &Phase| phase.call(&self.dialect).is_some_and(|call| body.contains(&format!(">{}<", call.method)));
        if let Some(phase) = Phase::ALL.into_iter().find(is_named) {
            _ = self.events.send(Event::Malformed(call.from, phase, error));
        }
    }

    fn route(self: &Arc<Self>, from: usize, to: usize, item: Item, request: Request) -> oneshot::Receiver<Response> {
        let (answer, answered) = oneshot::channel();
        let is_among = |names: &Option<Names>| names.as_ref().is_some_and(|names| names.0.is_match(&item.method));
        let is_called = |phase: &Phase| phase.call(&self.dialect).is_some_and(|call| call.method == item.method);
        let links = self.links.lock();
        match Phase::ALL.into_iter().find(is_called) {
            _ if links.down.contains(&from) || links.down.contains(&to) => {}
            Some(phase) if links.is_holding => {
                _ = self.events.send(Event::Message(Message { from, to, phase, params: item.params, request, answer }));
            }
            // A server that asks by a timer would learn the value at another step in each run.
            None if links.is_holding && is_among(&self.dialect.learn) => {}
            None if is_among(&self.dialect.blocked) => {
                let mut body = Vec::new();
                xmlrpc::to_fault(&undelivered(), &mut body);
                _ = answer.send(Response::xml(body));
            }
            _ => self.pass(to, request, answer),
        }
        answered
    }

    fn pass(self: &Arc<Self>, to: usize, request: Request, answer: oneshot::Sender<Response>) {
        let router = self.clone();
        _ = thread::Builder::new().spawn(move || _ = router.send(to, &request).map(|response| answer.send(response)));
    }

    fn send(&self, to: usize, request: &Request) -> Option<Response> {
        request.send(self.addresses[to - 1], CALL_TIMEOUT).ok()
    }
}

impl Phase {
    const ALL: [Self; 3] = [Self::Prepare, Self::Accept, Self::Commit];

    pub(super) const fn call(self, dialect: &Dialect) -> Option<&Signature> {
        match self {
            Self::Prepare => Some(&dialect.prepare.call),
            Self::Accept => Some(&dialect.accept.call),
            Self::Commit => dialect.commit.as_ref(),
        }
    }
}

/// The call of a request, or the calls of a `system.multicall`.
fn parse(request: &Request) -> Result<(Item, Vec<Item>), DecodeError> {
    let text = xmlrpc::text(&request.body, &Limits::default())?;
    let call = xmlrpc::Call::parse(&text, &Limits::default())?;
    let method = call.method().to_owned();
    if method == "system.multicall" {
        return call.params().map(|(batch,)| (Item::default(), batch));
    }
    Ok((Item { method, params: Value::Array(call.params()?) }, Vec::new()))
}

/// The response to a `system.multicall`.
fn combine(responses: impl Iterator<Item = Option<Response>>) -> Option<Response> {
    let result =
        |response: Option<Response>| match response.as_ref().and_then(decode).unwrap_or_else(|| Err(undelivered())) {
            Ok(value) => Value::Array(vec![value]),
            Err(Fault { code, string }) => Value::Struct(
                [("faultCode".to_owned(), Value::Int(code.into())), ("faultString".to_owned(), string.into())].into(),
            ),
        };
    let mut body = Vec::new();
    xmlrpc::to_response_with_nil(&responses.map(result).collect::<Vec<_>>(), &mut body).ok()?;
    Some(Response::xml(body))
}

/// The conventional fault for a transport error.
fn undelivered() -> Fault {
    Fault { code: -32300, string: "the grader did not deliver this call".to_owned() }
}
