//! Checks that the lab file describes the servers, before any case runs.
//!
//! One client proposes, and all calls pass undisturbed. Every call and response must then have the stated form. Rejections
//! and promises with a value first appear in the cases, which stop in the same way if those do not match.

use std::sync::Arc;
use std::time::Duration;

use synod_xmlrpc::Value;

use super::config::Paxos;
use super::dialect::{Read, denotes, instance_bindings};
use super::router::Intercepted;
use super::schedule::Phase;
use crate::engine::{Cluster, Driver};
use crate::servers::{Mismatch, Stop};
use crate::wire::message::{Request, Response};
use crate::wire::pattern::{Bindings, Reply, Signature};
use crate::wire::transcript::{CLIENT, Exchange};
use crate::wire::{looks_like_failure, show, show_reply, to_text};

const PAUSE: Duration = Duration::from_millis(20);
/// The calls of one proposal: three phases with four peers. Each call may take up to the configured timeout
/// (`patience`).
const MAX_CALLS: usize = 12;

pub(super) struct Handshake<'a> {
    pub(super) lab: &'a Paxos,
    pub(super) cluster: &'a mut Cluster<Intercepted>,
    pub(super) instance: u32,
}

/// The durations that the handshake has measured.
#[derive(Clone, Copy, Default)]
pub(super) struct Timings {
    /// How long servers may still reject proposals after they start listening.
    pub(super) warm_up: Duration,
    /// The duration of an undisturbed proposal.
    pub(super) proposal: Duration,
}

impl Handshake<'_> {
    pub(super) fn run(&mut self) -> Result<Timings, Stop> {
        // Externally started servers may have chosen a value already.
        if self.cluster.servers.submission().why_no_restarts().is_some() && !self.lab.dialect.has_instances() {
            (1..=self.lab.count).try_for_each(|node| self.check_reset(node))?;
        }
        // Propose at the last server, which has the highest first ballot. Even an acceptor with a wrong initial state
        // promises that ballot.
        let node = self.lab.pair.unwrap_or(self.lab.count);
        let propose = self.request(node, &self.lab.dialect.propose.call, Some(self.lab.dialect.value(0)))?;
        let (response, timings) = self.propose_when_ready(node, &propose)?;
        self.check_proposal(node, &propose, response.as_ref())?;
        self.eventually(|this| this.check_phase(Phase::Commit))?;
        self.eventually(Self::check_read).map_err(|stop| stop.blaming("read"))?;
        self.check_reset(node).map_err(|stop| stop.blaming("reset"))?;
        Ok(timings)
    }

    /// A server may listen before it is ready, so a proposal that fails before phase 2 is repeated for a while.
    fn propose_when_ready(&mut self, node: usize, request: &Request) -> Result<(Option<Response>, Timings), Stop> {
        let first = self.cluster.now();
        loop {
            let began = self.cluster.now();
            let response = self.propose(node, request)?;
            let reply = response.as_ref().and_then(Response::reply);
            let has_succeeded = reply.is_some_and(|reply| self.is_success(&reply));
            let waited = self.cluster.now() - first;
            if has_succeeded || self.accepts().next().is_some() || waited >= self.lab.patience / 2 {
                return Ok((response, Timings { warm_up: 2 * (began - first), proposal: self.cluster.now() - began }));
            }
            self.cluster.wait(PAUSE + waited / 4, |_| false)?;
            self.cluster.network.transcript.start();
        }
    }

    fn propose(&mut self, node: usize, request: &Request) -> Result<Option<Response>, Stop> {
        let id = self.cluster.send(node, request.clone())?;
        let mut calls = 0;
        while !self.cluster.wait(self.lab.patience, |cluster| cluster.is_completed(id))?
            && std::mem::replace(&mut calls, peer_calls(self.cluster, node).min(MAX_CALLS)) < calls
        {}
        Ok(self.cluster.take_response(id))
    }

    fn is_success(&self, reply: &Reply) -> bool {
        self.lab.dialect.propose.granted(reply, &Bindings::new()).is_some()
    }

    fn accepts(&self) -> impl Iterator<Item = Arc<Exchange>> {
        let is_accept = |payload| Phase::of(&payload, &self.lab.dialect) == Some(Phase::Accept);
        let exchanges = self.cluster.network.transcript.exchanges().into_iter();
        exchanges.filter(move |it| it.from != CLIENT && it.request.payload().is_ok_and(is_accept))
    }

    fn check_proposal(&mut self, node: usize, request: &Request, response: Option<&Response>) -> Result<(), Stop> {
        let reply = response.and_then(Response::reply);
        let (answer, is_alone) = (show_reply(reply.as_ref()), peer_calls(self.cluster, node) == 0);
        if is_alone && Mismatch::check_transport(node, request, response)?.is_err() {
            return mismatch("propose", format!("Server {node} rejected the client's call with {answer}."));
        }
        if self.cluster.has_proxies()
            && !self.cluster.wait(self.lab.patience / 10, |cluster| peer_calls(cluster, node) > 0)?
        {
            let problem = format!(
                "Server {node} returned {answer} to its client without calling another server.\nEither this is not the \
                 call that proposes, it is not implemented yet, or the server ignores the peer addresses that it was given."
            );
            return mismatch("propose", problem);
        }
        self.eventually(|this| this.check_phase(Phase::Prepare))?;
        self.eventually(|this| this.check_phase(Phase::Accept))?;
        // An early response that contains a value is a claim that the cases can check.
        let has_waited = self.accepts().any(|it| it.has_waiting_client);
        if self.cluster.has_proxies() && !has_waited && !self.lab.dialect.propose.yes.has("value") {
            let problem =
                format!("Server {node} returned {answer} before phase 2. The call must wait for the outcome.");
            return mismatch("propose", problem);
        }
        // Reporting failure for a chosen value is a server defect, not a mismatch; the cases report it.
        if reply.is_some_and(|reply| self.is_success(&reply) || looks_like_failure(&reply)) {
            return Ok(());
        }
        mismatch("propose", format!("Server {node} returned {answer} to its client, which does not match `yes`."))
    }

    /// The calls of a phase must match, and at least one must succeed.
    fn check_phase(&self, phase: Phase) -> Result<(), Stop> {
        let dialect = &self.lab.dialect;
        let Some(signature) = phase.call(dialect).filter(|_| self.cluster.has_proxies()) else { return Ok(()) };
        let mut problem = format!("No call between the servers matches {signature}.");
        let mut expected = if dialect.has_instances() { instance_bindings(self.instance) } else { Bindings::new() };
        expected.insert("value", dialect.value(0));
        for exchange in self.cluster.network.transcript.exchanges().iter().filter(|exchange| exchange.from != CLIENT) {
            let payload = exchange.request.payload().unwrap_or_default();
            if Phase::of(&payload, dialect) != Some(phase) {
                continue;
            }
            let (names, _) = phase.read(&payload, dialect)?;
            let differs =
                |name, found: &Value, own| if name == "value" { found != own } else { to_text(found) != to_text(own) };
            let wrong = expected.iter().find(|(name, own)| names.get(*name).is_some_and(|it| differs(**name, it, own)));
            let method = if phase == Phase::Prepare { &dialect.prepare } else { &dialect.accept };
            let reply = exchange.reply();
            problem = if let Some((name, own)) = wrong {
                format!("The client's {name} is {}, but that of {payload} is {}.", show(own), show(&names[name]))
            } else if phase == Phase::Commit || reply.iter().any(|reply| method.granted(reply, &names).is_some()) {
                return Ok(());
            } else {
                let (node, answer) = (exchange.to, show_reply(reply.as_ref()));
                format!(
                    "Server {node} responded to an undisturbed {phase:?} with {answer}, which does not match `yes`."
                )
            };
        }
        mismatch(phase.key(), problem)
    }

    /// Checks that at least one server exposes the chosen value. If other servers lack the value, the servers are
    /// defective, but the lab file is correct.
    fn check_read(&mut self) -> Result<(), Stop> {
        let (value, mut problem) = (show(&self.lab.dialect.value(0)), String::new());
        for node in self.lab.pair.map_or(1..=self.lab.count, |node| node..=node) {
            let found = match &self.lab.dialect.read {
                Read::File(file) => file.read(&self.cluster.servers, node, self.instance)?,
                Read::Method(read) => {
                    let reply = self.call(node, &read.call)?;
                    let value = reply.as_ref().and_then(|reply| read.granted(reply, &Bindings::new())?.remove("value"));
                    value.ok_or_else(|| format!("returned {}", show_reply(reply.as_ref())))
                }
            };
            problem = match found {
                Ok(found) if denotes(&found, &value) => return Ok(()),
                Ok(found) => format!("server {node} reported {}", show(&found)),
                Err(instead) => format!("server {node} {instead}"),
            };
        }
        mismatch("read", format!("{value} was chosen, but no server shows it: {problem}."))
    }

    /// Checks that the server implements the reset method. Any other failure of the call means that the server is
    /// defective, not the lab file.
    fn check_reset(&mut self, node: usize) -> Result<(), Stop> {
        const UNKNOWN: [i32; 4] = [404, 405, -32601, -32602];
        let Some(reset) = &self.lab.dialect.reset else { return Ok(()) };
        match self.call(node, reset)? {
            Some(Err(fault)) if UNKNOWN.contains(&fault.code) || fault.string.contains(&reset.name) => mismatch(
                "reset",
                format!("Server {node} does not support {reset}. Set reset = false if it has no reset."),
            ),
            _ => Ok(()),
        }
    }

    fn eventually(&mut self, check: fn(&mut Self) -> Result<(), Stop>) -> Result<(), Stop> {
        let began = self.cluster.now();
        loop {
            match (check(self), self.cluster.now() - began) {
                (Err(Stop::Mismatch(_)), waited) if waited < self.lab.patience => {
                    self.cluster.wait(PAUSE + waited / 4, |_| false)?;
                }
                (result, _) => return result,
            }
        }
    }

    fn call(&mut self, node: usize, call: &Signature) -> Result<Option<Reply>, Stop> {
        let request = self.request(node, call, None)?;
        Ok(self.cluster.call(node, request, self.lab.patience)?.as_ref().and_then(Response::reply))
    }

    fn request(&self, node: usize, call: &Signature, value: Option<Value>) -> Result<Request, Stop> {
        self.lab.dialect.request(call, self.cluster.servers.names(node), self.instance, value).map_err(Stop::Setup)
    }
}

fn peer_calls(cluster: &Cluster<Intercepted>, node: usize) -> usize {
    cluster.network.transcript.exchanges().iter().filter(|exchange| exchange.from == node).count()
}

fn mismatch(key: &'static str, problem: String) -> Result<(), Stop> {
    Err(Mismatch::new(key, problem).into())
}
