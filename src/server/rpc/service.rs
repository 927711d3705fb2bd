//! A node's XML-RPC service. Starting a call is separate from waiting for its result, so that the calls of a multicall
//! can share a batch: see [`batches`].

mod batches;

use std::panic::{self, AssertUnwindSafe};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use log::error;
use parking_lot::{Mutex, MutexGuard};
use synod_api::method::{Role, Runs};
use synod_api::release::{Release, UPGRADE_PROCEDURE};
use synod_lab::links::FaultAction;
use synod_protocol::Message;
use synod_protocol::acl;
use synod_protocol::answer::{self, Answer, Refusal};
use synod_protocol::delivery::Arrival;
use synod_protocol::faults::{FORBIDDEN, IGNORED, NOT_A_LAB, UNAVAILABLE};
use synod_protocol::host::Sender;
use synod_protocol::types::Ballot;
use synod_protocol::values::check_size;
use synod_xmlrpc::{self as xmlrpc, Call, Fault, I8, Limits};

use super::access::{Grant, Permit, Principal};
use super::audit::AuditedCall;
use super::cluster_id;
use super::http::{self, Reply, caller_is_a_node, is_peer_connection, while_blocked};
use super::json;
use super::methods::{Method, Request};
use super::multicall;
use super::problem::problem;
use super::run::{
    Defer, MethodResult, Planned, Recipient, Share, Start, Started, Waiter, cannot_encode, outcome, panic_message,
};
use super::traced_call::TracedCall;
use super::wire;
use crate::node::input::PeerResponse;
use crate::rpc::handle::Handle;
use synod_client::node::IS_STOPPING;

/// Clients' requests above this size are decoded one at a time.
const LARGE_REQUEST_BYTES: usize = 64 << 10;

/// Whether a method can be started without blocking, for the caller that `auth` returns. That excludes a call that might
/// be forbidden, because its refusal is written to the audit log.
pub(crate) fn is_quick(method: &[u8], auth: impl FnOnce() -> Option<Principal>) -> bool {
    let method = str::from_utf8(method).ok().and_then(Method::named).filter(|it| it.behavior.runs == Runs::Quick);
    method.is_some_and(|method| auth().is_some_and(|auth| auth.rules.is_none() && auth.grant.includes(method.role)))
}

/// The name of the method of an XML-RPC call, without parsing the call. Returns `None` unless `<methodName>` directly
/// follows `<methodCall>`, with at most an XML declaration before them. In any other body, `<methodName>` could be
/// inside an XML comment.
pub(crate) fn peek_method(body: &[u8]) -> Option<&[u8]> {
    let is_declaration = |tag: &[u8]| tag.starts_with(b"?xml ") && tag.trim_ascii_end().ends_with(b"?>");
    let mut tags = body.splitn(5, |byte| *byte == b'<').skip(1);
    let root = tags.next().and_then(|tag| if is_declaration(tag) { tags.next() } else { Some(tag) })?;
    let name = tags.next()?.strip_prefix(b"methodName>")?;
    (root.trim_ascii_end() == b"methodCall>" && tags.next()?.starts_with(b"/methodName>")).then_some(name)
}

/// Held while a large request is decoded and validated.
type DecoderGuard<'a> = Option<MutexGuard<'a, ()>>;

/// The XML-RPC service of a node.
pub(crate) struct Service {
    handle: Arc<Handle>,
    limits: Limits,
    multicall: multicall::Limits,
    /// The number of calls that have panicked.
    panics: AtomicU64,
    /// Held while a large request is decoded, so that only one is decoded at a time. See [`DecoderGuard`].
    decoder: Mutex<()>,
}

/// A validated message for the driver.
struct PeerMessage {
    arrival: Arrival,
    refusal: Refusal,
    is_peer: bool,
}

/// A call that has passed all checks.
enum Prepared<'a> {
    Call(Planned<'a>),
    Message(PeerMessage, I8, Defer<'a>),
}

/// A call of a multicall.
enum Progress {
    Running(I8, Waiter),
    Done(I8, MethodResult),
}

/// A request whose calls have started.
enum Pending {
    One(I8, Started),
    Many(Vec<Progress>),
}

/// An XML-RPC request that has no response yet.
pub struct PendingCall(Result<Pending, Fault>);

impl PendingCall {
    /// Whether the response can be written without waiting for the driver.
    #[must_use]
    pub fn is_ready(&self) -> bool {
        match &self.0 {
            Ok(Pending::One(_, Started::Waits(waiter))) => waiter.is_ready(),
            Ok(Pending::Many(calls)) => {
                !calls.iter().any(|call| matches!(call, Progress::Running(_, it) if !it.is_ready()))
            }
            Ok(Pending::One(_, Started::Deferred(_))) | Err(_) => true,
        }
    }

    pub(crate) fn abandon(self) {
        if let Ok(Pending::One(_, Started::Waits(waiter))) = self.0 {
            waiter.abandon();
        }
    }
}

impl Service {
    pub(crate) fn new(handle: Arc<Handle>) -> Self {
        let limits = call_limits();
        Self { handle, limits, multicall: Default::default(), panics: AtomicU64::new(0), decoder: Mutex::new(()) }
    }

    /// Handles the body of a POST, and returns the body of the response. Errors are XML-RPC faults, too.
    pub(crate) fn call(&self, body: &[u8], auth: &Principal) -> Vec<u8> {
        self.answer(body, auth, None, &|| None).body
    }

    /// Like [`Self::call`], but may defer the reply: then this returns the placeholder, and the driver sends the reply.
    /// `cluster` is the cluster ID that the caller expects.
    pub(crate) fn answer(&self, body: &[u8], auth: &Principal, cluster: Option<&str>, defer: Defer<'_>) -> Reply {
        self.reply(self.begin(body, auth, cluster, defer))
    }

    /// Parses a request and starts its calls.
    pub(crate) fn begin(&self, body: &[u8], auth: &Principal, cluster: Option<&str>, defer: Defer<'_>) -> PendingCall {
        PendingCall(catch_panic(&self.panics, || self.try_begin(body, auth, cluster, defer)))
    }

    /// Waits for the results of a request, unless its reply is deferred.
    pub(crate) fn reply(&self, call: PendingCall) -> Reply {
        let mut out = Vec::with_capacity(512);
        match catch_panic(&self.panics, || self.finish(call.0?, &mut out)) {
            Ok(Some(deferred)) => return deferred,
            Ok(None) => {}
            Err(fault) => {
                out.clear();
                xmlrpc::to_fault(&fault, &mut out);
            }
        }
        self.with_cluster_id(Reply::xml(out))
    }

    /// Handles a JSON call.
    pub(crate) fn answer_json(&self, method: &str, request: &http::Request<'_>, auth: &Principal) -> Reply {
        if let Some(refusal) = json::check_content_type(request) {
            return refusal;
        }
        let (mut out, mut i8) = (Vec::new(), I8::InFragments);
        let answered = catch_panic(&self.panics, || {
            let method = Method::known(method)?;
            cluster_id::check(&self.handle, &method.behavior, request.headers.value(cluster_id::HEADER))?;
            let guard = self.lock_decoder(request.body, auth);
            let params = json::parameters(method, request.body, &self.limits)?;
            if method.is_multicall() {
                let calls = multicall::from_values(params, self.multicall.calls)?;
                if calls.iter().flatten().any(|call| call.request.i8() == I8::Nowhere) {
                    i8 = I8::Nowhere;
                }
                return self.finish(self.start_multicall(calls, auth, guard), &mut out);
            }
            let arguments = method.read_values(params)?;
            i8 = arguments.i8();
            let started = self
                .start_and_unlock(guard, || self.start(method, arguments, auth, &|| Some(json::defer(request, i8))))?;
            self.finish(Pending::One(i8, started), &mut out)
        });
        match answered {
            Ok(Some(deferred)) => deferred,
            Ok(None) => self.with_cluster_id(json::converter(i8)(Reply::xml(out))),
            Err(fault) => self.with_cluster_id(problem(&fault)),
        }
    }

    /// Takes the lock that lets only one large request be decoded at a time. A request with many small structs can use
    /// up to 35 MiB before it is rejected, and the allocator cannot return those blocks to the system. Each pass over
    /// the whole body needs the lock, too: dozens of threads that scan bodies at once leave the driver so little CPU time
    /// that its heartbeats are late. Peers skip the lock once their secret or an earlier message has identified them.
    pub(crate) fn lock_decoder(&self, body: &[u8], auth: &Principal) -> DecoderGuard<'_> {
        let waits = body.len() > LARGE_REQUEST_BYTES && auth.grant != Grant::Role(Role::Peer) && !is_peer_connection();
        waits.then(|| self.decoder.try_lock().unwrap_or_else(|| while_blocked(|| self.decoder.lock())))
    }

    /// Starts a call, and releases the decoder lock before this thread runs the driver. The driver may wait for the
    /// disk, and must not hold up other decoders meanwhile.
    fn start_and_unlock<T>(&self, guard: DecoderGuard<'_>, start: impl FnOnce() -> T) -> T {
        if guard.is_none() {
            return start();
        }
        self.handle.together(|| {
            let _guard = guard;
            start()
        })
    }

    fn with_cluster_id(&self, reply: Reply) -> Reply {
        cluster_id::with_id(reply, self.handle.cluster_id().as_deref())
    }

    fn try_begin(
        &self,
        body: &[u8],
        auth: &Principal,
        cluster: Option<&str>,
        defer: Defer<'_>,
    ) -> Result<Pending, Fault> {
        // The lock is released after the scan, because the check of the cluster's ID may wait for a second.
        let text = {
            let _guard = self.lock_decoder(body, auth);
            xmlrpc::text(body, &self.limits)?
        };
        let call = Call::parse(&text, &self.limits)?;
        let method = match Method::known(call.method()) {
            Ok(method) => method,
            Err(fault) => {
                call.skip()?;
                return Err(fault);
            }
        };
        cluster_id::check(&self.handle, &method.behavior, cluster)?;
        let guard = self.lock_decoder(body, auth);
        if method.is_multicall() {
            let calls = multicall::read(call, &text, &self.limits, self.multicall.calls)?;
            return Ok(self.start_multicall(calls, auth, guard));
        }
        let request = method.arguments(call, &text, &self.limits)?;
        Ok(Pending::One(request.i8(), self.start_and_unlock(guard, || self.start(method, request, auth, defer))?))
    }

    /// Waits for the results and writes the response, or returns the placeholder of a deferred reply.
    fn finish(&self, begun: Pending, out: &mut Vec<u8>) -> Result<Option<Reply>, Fault> {
        match begun {
            Pending::One(_, Started::Deferred(reply)) => return Ok(Some(reply)),
            Pending::One(i8, Started::Waits(waiter)) => waiter.wait()?.respond(i8, out).map_err(cannot_encode)?,
            Pending::Many(mut calls) => {
                // The driver completes the calls in order, so waiting for the last one first wakes this thread only
                // once.
                let last = calls.pop().map(|call| self.wait(call));
                let results = calls.into_iter().map(|call| self.wait(call)).chain(last);
                multicall::write(results, self.multicall.output_bytes, out)?;
            }
        }
        Ok(None)
    }

    fn wait(&self, call: Progress) -> (I8, MethodResult) {
        match call {
            Progress::Running(i8, waiter) => (i8, catch_panic(&self.panics, || waiter.wait())),
            Progress::Done(i8, outcome) => (i8, outcome),
        }
    }

    /// Checks that the caller may make this call, and that this node serves the method. Every call passes through here,
    /// including those of multicalls and of the web page.
    fn authorize(&self, method: &Method, request: &Request, auth: &Principal) -> Result<(), Fault> {
        if !auth.grant.includes(method.role) {
            let role = format!("{:?}", method.role).to_lowercase();
            let text = format!("forbidden: {} requires the role {role}; nothing was done", method.name);
            return Err(FORBIDDEN.fault(text));
        }
        if method.lab && !self.handle.node_info.lab {
            let text =
                format!("{} needs a lab node, but {} is a production node", method.name, self.handle.node_info.id);
            return Err(NOT_A_LAB.fault(text));
        }
        if matches!(request, Request::Message { envelope: Some(_), .. }) && !auth.grant.is_node() {
            return Err(
                FORBIDDEN.fault("forbidden: only nodes of the cluster may send peer messages; nothing was done")
            );
        }
        let (Some(rules), Some(name)) = (&auth.rules, &auth.name) else { return Ok(()) };
        acl::check(rules, name, method.name, request.objects().as_deref())
            .map_err(|why| FORBIDDEN.fault(format!("forbidden: {why}; nothing was done")))
    }

    fn start(&self, method: &Method, request: Request, auth: &Principal, defer: Defer<'_>) -> Result<Started, Fault> {
        Ok(self.execute(self.prepare(method, request, auth, defer)?, None))
    }

    /// Checks and plans a call. Most calls take effect later, in the driver. Some administrative calls, such as
    /// `lab.link.cut`, already take effect here.
    fn prepare<'a>(
        &'a self,
        method: &Method,
        request: Request,
        auth: &Principal,
        defer: Defer<'a>,
    ) -> Result<Prepared<'a>, Fault> {
        self.authorize(method, &request, auth)
            .inspect_err(|fault| self.handle.refusals.call(auth, method.name, request.objects(), fault))?;
        let i8 = request.i8();
        match request {
            Request::Call(call) => {
                let admitted = self.handle.in_flight.admit(method).ok_or_else(|| {
                    let id = self.handle.node_info.id;
                    UNAVAILABLE.fault(format!("unavailable: {id} {IS_STOPPING}"))
                })?;
                cluster_id::check_agreement(&self.handle, &method.behavior)?;
                let audit = method.is_audited.then(|| AuditedCall::new(auth, method.name, call.objects()));
                let wait = method.waits(&call).then_some(method.behavior.runs);
                let permit = Permit::new(auth, method.role, || call.objects());
                let (handle, method) = (&self.handle, method.name);
                let traced = TracedCall::new(handle, method, || call.objects());
                let start = Start { handle, method, admitted, i8, wait, audit, traced, permit, defer };
                Ok(Prepared::Call(call.start(&self.handle, &auth.caller(), start)))
            }
            Request::Message { message, envelope } => {
                Ok(Prepared::Message(self.validate_message(message, envelope)?, i8, defer))
            }
        }
    }

    /// Starts a prepared call. `share` is present in a multicall.
    fn execute(&self, call: Prepared<'_>, share: Option<Share>) -> Started {
        match call {
            Prepared::Call(planned) => planned.execute(share),
            Prepared::Message(PeerMessage { arrival, refusal, is_peer }, i8, defer) => {
                if is_peer {
                    caller_is_a_node();
                }
                let (recipient, started) = match defer() {
                    Some((deferred, reply)) => {
                        (Recipient::connection(deferred, i8).of_peer(i8 == I8::Everywhere), Started::Deferred(reply))
                    }
                    None => {
                        let (recipient, waiter) = Recipient::thread(false);
                        (recipient, Started::Waits(waiter))
                    }
                };
                let handle = Arc::clone(&self.handle);
                let answer =
                    move |response| recipient.answer(&handle, outcome(wire_response(refusal, is_peer, response)));
                self.handle.message(arrival, Box::new(answer));
                started
            }
        }
    }

    /// Checks that this node may handle a message from this sender.
    fn validate_message(&self, message: Message, envelope: Option<wire::Envelope>) -> Result<PeerMessage, Fault> {
        if let Message::Paxos(message) = &message {
            message.value().map_or(Ok(()), |value| check_size(value, "nothing was done"))?;
        }
        let (is_peer, clock) = (envelope.is_some(), envelope.as_ref().and_then(|envelope| envelope.clock.clone()));
        let sender = match envelope {
            Some(envelope) if envelope.to != self.handle.node_info.id => {
                let text = format!(
                    "the message is addressed to {}, but this node is {}",
                    envelope.to, self.handle.node_info.id
                );
                return Err(IGNORED.fault(text));
            }
            Some(envelope) => {
                self.check_release(&envelope)?;
                envelope.into_sender()
            }
            None if self.handle.node_info.lab => Sender::GUEST,
            None => {
                let text = format!(
                    "only lab nodes accept messages from guests, and {} is a production node",
                    self.handle.node_info.id
                );
                return Err(NOT_A_LAB.fault(text));
            }
        };
        let refusal = answer::refusal(&message);
        Ok(PeerMessage { arrival: Arrival { sender, message, clock }, refusal, is_peer })
    }

    /// Refuses a message from a release that is too old. Every supported release sends its boot ID; only a hand-made
    /// message to a lab node may lack it.
    fn check_release(&self, envelope: &wire::Envelope) -> Result<(), Fault> {
        let (from, boot_id) = (envelope.from, envelope.life.as_ref().map(|identity| identity.life));
        let is_complete = boot_id.is_some() || self.handle.node_info.lab;
        if is_complete && self.handle.peers.admits_call(from, envelope.release) {
            return Ok(());
        }
        let oldest = Release::OLDEST_SUPPORTED;
        Err(UNAVAILABLE
            .fault(format!("{from} runs a release before {oldest}; nothing was changed; {UPGRADE_PROCEDURE}")))
    }
}

/// Builds the wire response to a protocol message. If this node ignored the message, a lab client gets a fault. A peer
/// gets a normal response with this node's generation instead.
pub(super) fn wire_response(refusal: Refusal, is_peer: bool, response: PeerResponse) -> Result<Answer, Fault> {
    if let (None, Some(reason), false) = (&response.message, response.ignored, is_peer) {
        return Err(IGNORED.fault(format!("ignored: {reason}; nothing was changed")));
    }
    let mut answer = response.message.as_ref().map(Answer::of).unwrap_or_default();
    if response.ignored.is_none() {
        refusal(&mut answer);
    }
    answer.instance.take_if(|_| !is_peer);
    if !is_peer {
        let pair = |ballot: Ballot| [ballot.round, ballot.node.number().into()];
        (answer.promised_pair, answer.accepted_pair) =
            (answer.promised_ballot.map(pair), answer.accepted_ballot.map(pair));
    } else {
        answer.generation = Some(response.generation);
        answer.clock = Some(response.clock);
        (answer.from, answer.cluster) = (Some(response.from), wire::cluster_of(&response.identity));
        (answer.lab, answer.directory_check) = (response.identity.is_lab, response.identity.directory_check);
        (answer.progress, answer.life) = (Some(response.identity.progress), Some(response.identity));
        answer.release = Some(Release::CURRENT);
        answer.ignored = response.ignored.map(str::to_owned);
        match response.link_fault {
            FaultAction::Passes => {}
            FaultAction::Late(delay) => answer.late_ms = Some(u32::try_from(delay.as_millis()).unwrap_or(u32::MAX)),
            // Simulate a lost response by sending an empty one. It has no generation, so the peer discards it.
            FaultAction::Lost => answer = Answer::default(),
        }
    }
    Ok(answer)
}

/// Turns a panic into a fault, so that a bug fails only one call. The panic message goes only to the diagnostic log;
/// the fault has an ID to search for. Unwind safe: calls share only the driver's queue and data behind locks, which a
/// panic leaves consistent.
fn catch_panic<T>(panics: &AtomicU64, run: impl FnOnce() -> Result<T, Fault>) -> Result<T, Fault> {
    panic::catch_unwind(AssertUnwindSafe(run)).unwrap_or_else(|cause| {
        let id = panics.fetch_add(1, Ordering::Relaxed) + 1;
        error!("a call panicked [panic-{id}]: {}; this is a bug", panic_message(&*cause));
        let string = format!("internal error; outcome unknown; see panic-{id} in the diagnostic log");
        Err(Fault { code: -32603, string })
    })
}

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; a real node skips it.

/// The decoding limits for calls. The depth limit is high enough for any valid value, even inside a multicall or a peer
/// message.
fn call_limits() -> Limits {
    synod_protocol::mutant!(NoDepthHeadroom => return Limits::default());
    Limits::CALL
}

#[cfg(test)]
mod tests {
    use synod_protocol::faults::BAD_OPTION;

    use super::*;

    #[test]
    fn a_method_is_peeked_only_where_the_parser_would_find_it() {
        let call = "<methodCall>\n<methodName>kv.put</methodName><params/></methodCall>";
        for prolog in ["", "<?xml version='1.0'?>\n"] {
            assert_eq!(peek_method(format!("{prolog}{call}").as_bytes()), Some(&b"kv.put"[..]));
        }
        for other in [
            "<!--<methodCall><methodName>kv.put</methodName>--><methodCall><methodName>restart</methodName>",
            "<?xml <methodCall><methodName>kv.put</methodName>?><methodCall><methodName>restart</methodName>",
            "<methodCall><methodName>kv.delete<!---->_prefix</methodName>",
            "<methodCall><methodName>kv.put",
            "",
        ] {
            assert_eq!(peek_method(other.as_bytes()), None, "{other}");
        }
    }

    #[test]
    fn panic_becomes_fault_with_only_a_log_reference() {
        let panics = AtomicU64::new(0);
        for id in 1..3 {
            let fault = catch_panic(&panics, || -> Result<(), Fault> { panic!("a secret") }).unwrap_err();
            assert_eq!(fault.code, -32603);
            assert!(fault.string.contains(&format!("panic-{id}")) && !fault.string.contains("secret"), "{fault}");
        }
        assert_eq!(catch_panic(&panics, || Ok(5)), Ok(5));
        assert_eq!(catch_panic::<()>(&panics, || Err(BAD_OPTION.fault("x"))), Err(BAD_OPTION.fault("x")));
    }
}
