//! The interface between [`crate::record`] and the transport: the exact bytes that two nodes exchange for a message,
//! without a network, and what a node reports about its methods.
//!
//! The golden-file tests use nothing else of the transport. If you change the transport, adapt these functions so that
//! they return the same as before.

use std::sync::Arc;
use std::time::Duration;

use synod_lab::links::{FaultAction, Links};
use synod_lab::trace::ring::Ring;
use synod_protocol::answer;
use synod_protocol::delivery::Outgoing;
use synod_protocol::faults::{FAULTS, FaultKind};
use synod_protocol::types::NodeId;
use synod_protocol::{Message, registry};
use synod_xmlrpc::{Call, Fault, I8, Limits, text, to_response};

use super::client::Calling;
use super::connection::{PeerConnection, Reachability, Shared};
use super::methods::{METHODS, Method, Request};
use super::run::Answer;
use super::service::wire_response;
use super::wire::Envelope;
use super::{multicall, system};
use crate::node::input::PeerResponse;

/// How the receiver handles a message.
pub(crate) enum Handling {
    /// It responds with this message.
    Responds(Message),
    /// It sends an empty response.
    Silent,
    /// It is in a later generation, and ignores the message.
    Ignores,
    /// It sends an empty response, which its link delays.
    Late,
    /// Its link drops the response.
    Lost,
}

fn id(number: u32) -> NodeId {
    NodeId::new(number).unwrap()
}

/// A message from 8000 to 8001, with a complete envelope.
fn outgoing(message: &Message) -> Outgoing {
    Outgoing {
        to: id(8001),
        generation: 3,
        identity: Arc::new("0.3.4711.120 8002:8589934599".parse().unwrap()),
        clock: "17 8000:12,8001:4".parse().unwrap(),
        message: message.clone(),
    }
}

/// Creates a connection from node 8000 to node 8001. No thread runs it, so it never opens a socket.
fn connection() -> PeerConnection {
    let shared = Shared {
        tls: None,
        me: id(8000),
        calling: Calling::plain(Duration::ZERO),
        links: Arc::new(Links::new(1)),
        ring: Arc::new(Ring::new(false)),
        inputs: Arc::default(),
    };
    PeerConnection::new(shared, Reachability::new(id(8001), "").into())
}

fn string(body: Vec<u8>) -> String {
    String::from_utf8(body).unwrap()
}

/// The name under which a message is listed. This is normally its method name. If several messages share a method, it
/// is the message's own name. A message that occurs only as a response is called `answer`.
pub(crate) fn name(message: &Message) -> &'static str {
    match message {
        Message::Registered(registry::Message::Overlay(message)) => message.name(),
        _ => outgoing(message).kind().name(),
    }
}

/// The body of the call in which 8000 sends these messages to 8001.
pub(crate) fn encode_request(messages: &[Message]) -> String {
    let messages: Vec<Outgoing> = messages.iter().map(outgoing).collect();
    let mut body = Vec::new();
    connection().encode(&messages, &mut body).unwrap();
    string(body)
}

/// Decodes a call's body into the message and a description of its sender, or the fault code that a node returns.
pub(crate) fn decode_request(body: &str) -> Result<(Message, String), i32> {
    match request(body).map_err(|fault| fault.code)? {
        Request::Message { message, envelope } => Ok((message, describe_sender(envelope))),
        request => panic!("{request:?} is not a message"),
    }
}

fn request(body: &str) -> Result<Request, Fault> {
    let limits = Limits::default();
    let body = text(body.as_bytes(), &limits)?;
    let call = Call::parse(&body, &limits)?;
    let method = Method::known(call.method())?;
    Ok(method.arguments(call, &body, &limits)?)
}

fn describe_sender(envelope: Option<Envelope>) -> String {
    let Some(Envelope { from, to, generation, clock, life, .. }) = envelope else { return "a guest".to_owned() };
    let clock = clock.map_or_else(String::new, |clock| format!(", clock {clock}"));
    let life = life.map_or_else(String::new, |life| format!(", identity {life}"));
    format!("{from} to {to}, generation {generation}{clock}{life}")
}

/// The body of the response to these messages, given the outcome of each.
pub(crate) fn encode_response(requests: Vec<(Message, Handling)>) -> String {
    let is_one = requests.len() == 1;
    let mut results = requests
        .into_iter()
        .map(|(requests, outcome)| wire_response(answer::refusal(&requests), true, response(outcome)).unwrap());
    let mut body = Vec::new();
    match results.next() {
        Some(answer) if is_one => answer.respond(I8::Everywhere, &mut body).unwrap(),
        first => {
            let answer = |answer| (I8::Everywhere, Ok(Box::new(answer) as Box<dyn Answer>));
            multicall::write(first.into_iter().chain(results).map(answer), usize::MAX, &mut body).unwrap();
        }
    }
    string(body)
}

fn response(outcome: Handling) -> PeerResponse {
    let (message, ignored, link_fault) = match outcome {
        Handling::Responds(message) => (Some(message), None, FaultAction::Passes),
        Handling::Silent => (None, None, FaultAction::Passes),
        Handling::Ignores => (None, Some("why"), FaultAction::Passes),
        Handling::Late => (None, None, FaultAction::Late(Duration::from_millis(250))),
        Handling::Lost => (None, None, FaultAction::Lost),
    };
    let generation = if ignored.is_some() { 4 } else { 3 };
    let identity = Arc::new("0.1.4712.90".parse().unwrap());
    let clock = "18 8000:12,8001:5".parse().unwrap();
    PeerResponse { from: id(8001), identity, generation, clock, message, ignored, link_fault }
}

/// The messages that 8000 decodes from the response to `requests`.
pub(crate) fn decode_response(requests: &[Message], body: &str) -> Vec<Message> {
    let requests: Vec<Outgoing> = requests.iter().map(outgoing).collect();
    let arrived = connection().decode(&requests, body.as_bytes()).unwrap();
    arrived.into_iter().map(|arrival| arrival.message).collect()
}

/// The result of `system.listMethods`.
pub(crate) fn methods() -> Vec<&'static str> {
    METHODS.iter().map(|method| method.name).collect()
}

/// Describes which role may call a method, and which kinds of node serve the method.
pub(crate) fn describe_access(method: &str) -> String {
    let method = Method::known(method).unwrap();
    let role = format!("{:?}", method.role).to_lowercase();
    format!("{role}, on {} nodes", if method.lab { "lab" } else { "all" })
}

/// The result of `system.methodSignature`.
pub(crate) fn signatures(method: &str) -> Vec<Vec<&'static str>> {
    Method::known(method).unwrap().typed_signatures()
}

/// The result of `system.methodHelp`.
pub(crate) fn help(method: &str) -> String {
    Method::known(method).unwrap().help_text()
}

/// The result of `synod.faults`: code, name, whether the fault is definite, and meaning.
pub(crate) fn faults() -> Vec<(i32, &'static str, bool, &'static str)> {
    FAULTS.into_iter().map(|FaultKind { code, name, definite, meaning }| (code, name, definite, meaning)).collect()
}

/// The body of the response to `system.getCapabilities`.
pub(crate) fn capabilities() -> String {
    let mut body = Vec::new();
    to_response(&system::capabilities(), &mut body).unwrap();
    string(body)
}
