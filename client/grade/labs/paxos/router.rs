//! The interceptor of the Paxos lab. It queues Prepare, Accept and Commit for the schedule, and forwards other calls.

use parking_lot::Mutex;
use serde::Deserialize;
use synod_xmlrpc::{self as xmlrpc, DecodeError, Fault, Limits, Value};

use super::dialect::Dialect;
use super::schedule::Phase;
use crate::engine::Network;
use crate::wire::http::{Request, Response};
use crate::wire::pattern::{MethodPattern, Signature};
use crate::wire::proxy::Call;
use crate::wire::{decode, encode};

pub(super) enum Intercepted {
    Message(Message),
    /// A call of Paxos that is not XML-RPC: the sender, the phase and the reason.
    Malformed(usize, Phase, DecodeError),
}

/// A Prepare, Accept or Commit whose sender waits.
pub(super) struct Message {
    pub(super) call: Call,
    pub(super) phase: Phase,
    /// An array.
    pub(super) params: Value,
}

pub(super) struct Router {
    dialect: Dialect,
    /// Whether the calls of Paxos wait for the schedule. Locked while a call is routed, so that none is queued after
    /// holding ends.
    is_holding: Mutex<bool>,
}

/// A call, alone or in a `system.multicall`.
#[derive(Default, Deserialize)]
struct Item {
    #[serde(rename = "methodName")]
    method: String,
    params: Value,
}

impl Router {
    pub(super) const fn new(dialect: Dialect) -> Self {
        Self { dialect, is_holding: Mutex::new(false) }
    }

    pub(super) fn is_holding(&self) -> bool {
        *self.is_holding.lock()
    }

    pub(super) fn set_holding(&self, is_holding: bool) {
        *self.is_holding.lock() = is_holding;
    }

    pub(super) fn intercept(&self, network: &Network<Intercepted>, call: Call) {
        let parsed = parse(&call.request).map_err(|error| self.report_malformed(network, &call, error));
        let (item, batch) = parsed.unwrap_or_default();
        if batch.is_empty() {
            return self.route(network, item, call);
        }
        // A schedule treats each call of a multicall separately, so each is sent alone.
        let route_alone = |item: Item| {
            let request = encode(&call.request.path, &item.method, &item.params)?;
            let request = Request { headers: call.request.headers.clone(), ..request };
            let (part, response) = Call::new(call.from, call.to, request);
            self.route(network, item, part);
            Some(response)
        };
        let responses: Vec<_> = batch.into_iter().map(route_alone).collect();
        if let Some(response) = combine(responses.into_iter().map(|response| response?.recv().ok())) {
            call.respond(response);
        }
    }

    /// A malformed call is forwarded unobserved. If it is one of Paxos, a rule of the paper would be blamed for that.
    fn report_malformed(&self, network: &Network<Intercepted>, call: &Call, error: DecodeError) {
        let body = String::from_utf8_lossy(&call.request.body);
        let is_named =
            |phase: &Phase| phase.call(&self.dialect).is_some_and(|call| body.contains(&format!(">{}<", call.method)));
        if let Some(phase) = Phase::ALL.into_iter().find(is_named) {
            network.enqueue(Intercepted::Malformed(call.from, phase, error));
        }
    }

    fn route(&self, network: &Network<Intercepted>, item: Item, call: Call) {
        let is_among =
            |names: &Option<MethodPattern>| names.as_ref().is_some_and(|names| names.0.is_match(&item.method));
        let is_called = |phase: &Phase| phase.call(&self.dialect).is_some_and(|call| call.method == item.method);
        let is_holding = self.is_holding.lock();
        match Phase::ALL.into_iter().find(is_called) {
            _ if !network.is_up(call.from) || !network.is_up(call.to) => {}
            Some(phase) if *is_holding => {
                network.enqueue(Intercepted::Message(Message { call, phase, params: item.params }));
            }
            // A server that polls on a timer would learn the value at another step in each run.
            None if *is_holding && is_among(&self.dialect.learn) => {}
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
