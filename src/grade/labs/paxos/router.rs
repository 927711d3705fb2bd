//! The interceptor of the Paxos lab. It queues Prepare, Accept and Commit for the schedule, and forwards other calls.

use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::SeqCst;

use parking_lot::Mutex;
use serde::Deserialize;
use synod_xmlrpc::{self as xmlrpc, Fault, Value};

use super::dialect::Dialect;
use super::dialect::ballot::Ballot;
use super::schedule::Phase;
use crate::engine::Network;
use crate::servers::Mismatch;
use crate::wire::message::{Payload, Request, Response};
use crate::wire::pattern::{Bindings, MethodPattern, Signature};
use crate::wire::proxy::Call;
use crate::wire::show;
use crate::wire::transport::Transport;

pub(super) enum Intercepted {
    Message(Box<Message>),
    /// A Paxos call that cannot be decoded: the sender and the reason.
    Malformed(usize, String),
}

/// An intercepted Prepare, Accept or Commit call. Its sender is waiting for the response.
pub(super) struct Message {
    pub(super) call: Call,
    pub(super) phase: Phase,
    pub(super) payload: Payload,
}

pub(super) struct Router {
    dialect: Dialect,
    /// Whether Paxos calls are held for the schedule. Locked while a call is routed, so that none is queued after
    /// holding ends.
    is_holding: Mutex<bool>,
    /// The calls to a silent server, whose connections stay open.
    ignored: Mutex<Option<Vec<Call>>>,
    /// Whether the dialect's `learn` calls pass while other calls are held.
    allows_learning: AtomicBool,
    has_dropped_learning: AtomicBool,
}

/// A call in a `system.multicall`.
#[derive(Deserialize)]
struct Item {
    #[serde(rename = "methodName")]
    method: String,
    params: Vec<Value>,
}

impl Router {
    pub(super) const fn new(dialect: Dialect) -> Self {
        Self {
            dialect,
            is_holding: Mutex::new(false),
            ignored: Mutex::new(None),
            allows_learning: AtomicBool::new(false),
            has_dropped_learning: AtomicBool::new(false),
        }
    }

    pub(super) fn is_holding(&self) -> bool {
        *self.is_holding.lock()
    }

    pub(super) fn set_holding(&self, is_holding: bool) {
        *self.is_holding.lock() = is_holding;
    }

    pub(super) fn allow_learning(&self, is_allowed: bool) {
        self.allows_learning.store(is_allowed, SeqCst);
    }

    /// Whether a `learn` call was dropped. Clears the flag.
    pub(super) fn take_dropped_learning(&self) -> bool {
        self.has_dropped_learning.swap(false, SeqCst)
    }

    /// Sets whether the calls to a server that is down get no response, instead of failing.
    pub(super) fn set_silent(&self, is_silent: bool) {
        *self.ignored.lock() = is_silent.then(Vec::new);
    }

    /// How many calls a silent server has ignored.
    pub(super) fn ignored_calls(&self) -> usize {
        self.ignored.lock().as_ref().map_or(0, Vec::len)
    }

    pub(super) fn intercept(&self, network: &Network<Intercepted>, call: Call) {
        let parsed = call.request.payload().map_err(|error| self.report_malformed(network, &call, error));
        let payload = parsed.unwrap_or_default();
        let Some(batch) = multicall(&payload) else { return self.route(network, payload, call) };
        // A schedule treats each call of a multicall separately, so each is sent alone.
        let route_alone = |Item { method, params }| {
            let payload = Payload::call(&method, params);
            let (part, response) = Call::new(call.from, call.to, call.request.with_payload(&payload)?);
            self.route(network, payload, part);
            Some(response)
        };
        let responses: Vec<_> = batch.into_iter().map(route_alone).collect();
        if let Some(response) = combine(responses.into_iter().map(|response| response?.recv().ok())) {
            call.respond(response);
        }
    }

    /// Reports a malformed Paxos call. The checker cannot observe such a call, so without this report the call's
    /// effects would look like a violation of a Paxos rule.
    fn report_malformed(&self, network: &Network<Intercepted>, call: &Call, error: String) {
        let Request { transport, method, path, body, .. } = &call.request;
        let is_named = |known: &Signature| match transport {
            Transport::XmlRpc => String::from_utf8_lossy(body).contains(&format!(">{}<", known.name)),
            Transport::JsonHttp => known.name == format!("{method} {path}"),
            _ => body.starts_with(b"{") || body.starts_with(b"["),
        };
        if Phase::ALL.into_iter().filter_map(|phase| phase.call(&self.dialect)).any(is_named) {
            network.enqueue(Intercepted::Malformed(call.from, error));
        }
    }

    fn route(&self, network: &Network<Intercepted>, payload: Payload, mut call: Call) {
        let is_among = |methods: &Option<MethodPattern>| {
            methods.as_ref().is_some_and(|methods| payload.names().iter().any(|name| methods.0.is_match(name)))
        };
        let phase = Phase::of(&payload, &self.dialect);
        call.request.may_be_one_way = phase == Some(Phase::Commit);
        let is_holding = self.is_holding.lock();
        match phase {
            _ if !network.is_up(call.from) => {}
            _ if !network.is_up(call.to) => {
                if let Some(ignored) = &mut *self.ignored.lock() {
                    ignored.push(call);
                }
            }
            Some(phase) if *is_holding => {
                network.enqueue(Intercepted::Message(Box::new(Message { call, phase, payload })))
            }
            // Drop `learn` calls while calls are held. Otherwise a server that polls on a timer would learn the value
            // at a different step in each run.
            None if *is_holding && !self.allows_learning.load(SeqCst) && is_among(&self.dialect.learn) => {
                self.has_dropped_learning.store(true, SeqCst);
            }
            None if is_among(&self.dialect.blocked) && call.request.transport != Transport::XmlRpc => {}
            None if is_among(&self.dialect.blocked) => {
                let mut body = Vec::new();
                xmlrpc::to_fault(&undelivered(), &mut body);
                call.respond(Response::xml(body));
            }
            _ => network.forward(call),
        }
    }
}

impl Phase {
    pub(super) const ALL: [Self; 3] = [Self::Prepare, Self::Accept, Self::Commit];

    /// Determines the Paxos phase of a call. Some dialects distinguish the calls only by their members. Accept is tried
    /// first, because it has all members of Prepare and of Commit.
    pub(super) fn of(payload: &Payload, dialect: &Dialect) -> Option<Self> {
        let is_called = |phase: &Self| phase.call(dialect).is_some_and(|call| call.selects(payload));
        [Self::Accept, Self::Prepare, Self::Commit].into_iter().find(is_called)
    }

    /// The phase's key in the lab file.
    pub(super) const fn key(self) -> &'static str {
        match self {
            Self::Prepare => "prepare",
            Self::Accept => "accept",
            Self::Commit => "commit",
        }
    }

    /// The bindings and the ballot of a call. Only a Commit may lack a ballot.
    pub(super) fn read(self, payload: &Payload, dialect: &Dialect) -> Result<(Bindings, Option<Ballot>), Mismatch> {
        let names = self.call(dialect).and_then(|call| call.bind(payload));
        let problem = || format!("A server sent {payload}, whose arguments do not match `{}`.", self.key());
        let names = names.ok_or_else(|| Mismatch::new(self.key(), problem()))?;
        match dialect.ballots.find(&names, "") {
            None if self != Self::Commit => {
                let key = if self == Self::Prepare { "ballots" } else { self.key() };
                let found = names.get("ballot").or_else(|| names.get("round")).map(show).unwrap_or_default();
                Err(Mismatch::new(
                    key,
                    format!("A server sent {payload}, but {found} is not a ballot of the stated type."),
                ))
            }
            ballot => Ok((names, ballot)),
        }
    }

    pub(super) const fn call(self, dialect: &Dialect) -> Option<&Signature> {
        match self {
            Self::Prepare => Some(&dialect.prepare.call),
            Self::Accept => Some(&dialect.accept.call),
            Self::Commit => dialect.commit.as_ref(),
        }
    }
}

/// The calls of a `system.multicall`.
fn multicall(payload: &Payload) -> Option<Vec<Item>> {
    let ("system.multicall", [batch]) = payload.as_call()? else { return None };
    Vec::deserialize(batch.clone()).ok()
}

/// The response to a `system.multicall`.
fn combine(responses: impl Iterator<Item = Option<Response>>) -> Option<Response> {
    let result = |response: Option<Response>| match response
        .as_ref()
        .and_then(Response::reply)
        .unwrap_or_else(|| Err(undelivered()))
    {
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
