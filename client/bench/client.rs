//! One benchmark client: its connection, its workload and its single outstanding request.

use std::io;
use std::thread;
use std::time::{Duration, Instant};

use synod::api::Proposed;

use super::failure::Failure;
use super::measured::{Measurements, Window};
use super::template::Template;
use super::testbed::{Caller, Nodes};
use super::workload::{Expected, Plan, Verdict, Work, decision, disagreement};

/// Longer than a node's own timeout for a call.
pub(super) const TIMEOUT: Duration = Duration::from_secs(10);
/// The back-off after an error, so that retries do not take CPU time from the nodes.
pub(super) const PAUSE: Duration = Duration::from_millis(5);

/// A closed-loop client.
pub(super) struct Client<'a> {
    pub(super) number: usize,
    nodes: &'a Nodes,
    caller: Caller<'a>,
    work: Work,
    pub(super) measured: Measurements,
    /// The outstanding call: its expected reply and its start time.
    pending: Option<(Expected, Instant)>,
    /// Whether this client has received a reply to a write, and a reply to a read. The first reply of each kind is
    /// fully decoded.
    seen: [bool; 2],
    /// Whether other clients propose in the same instances.
    contends: bool,
}

impl<'a> Client<'a> {
    pub(super) fn new(nodes: &'a Nodes, plan: &Plan<'_>, number: usize) -> Result<Self, Failure> {
        Ok(Self {
            number,
            nodes,
            caller: Caller::new(nodes, plan.args.at, number, TIMEOUT),
            work: plan.work(number)?,
            measured: Measurements::new()?,
            pending: None,
            seen: [false; 2],
            contends: plan.args.contenders.is_some(),
        })
    }

    /// Whether the workload is exhausted and no call is outstanding.
    pub(super) fn is_done(&self) -> bool {
        self.pending.is_none() && self.work.is_exhausted()
    }

    /// Connects if necessary. A failure counts as an error, and returns `false`.
    pub(super) fn connect(&mut self) -> bool {
        let connected = self.caller.connect(self.work.requests());
        connected.inspect_err(|error| self.record_failure(error)).is_ok()
    }

    /// Sends the next request, or first makes a pending maintenance call. Does nothing if the workload is exhausted.
    pub(super) fn send(&mut self) -> Result<(), Failure> {
        if self.work.is_exhausted() {
            return Ok(());
        }
        // Latency is measured from here, because a call begins when the previous one has ended.
        let now = Instant::now();
        if let Some(maintenance) = self.work.maintenance()? {
            match call(&mut self.caller, &mut [maintenance], Expected::Wrote) {
                Ok(verdict) => {
                    self.measured.count(Verdict { done: 0, ..verdict }, None);
                    self.work.maintenance_done()?;
                    // Set the requests' target address again, because `maintenance_done` may have replaced the
                    // requests.
                    self.caller.readdress(self.work.requests());
                }
                Err(error) => self.record_failure(&error),
            }
            return Ok(());
        }
        if self.connect() {
            let (request, expected) = self.work.next();
            match self.caller.send(request) {
                Ok(()) => self.pending = Some((expected, now)),
                Err(error) => self.record_failure(&error),
            }
        } else if self.contends {
            self.work.skip();
        }
        Ok(())
    }

    /// Receives the responses of the clients that share an instance, and counts an error if they disagree.
    pub(super) fn receive_all(group: &mut [Self], window: Window) {
        let decisions: Vec<Proposed> = group.iter_mut().filter_map(|client| client.receive(window)).collect();
        if let Some(verdict) = disagreement(&decisions) {
            group[0].measured.count(verdict, None);
        }
    }

    /// Receives and counts the reply to the outstanding call, if any. Returns the chosen value if other clients propose
    /// in the same instance.
    fn receive(&mut self, window: Window) -> Option<Proposed> {
        let (expected, since) = self.pending.take()?;
        let seen = &mut self.seen[usize::from(expected == Expected::Got)];
        let mut decided = None;
        let answer = self.caller.receive().map(|body| {
            decided = self.contends.then(|| decision(body)).flatten();
            // A response that cannot be compared must count as an error.
            expected.check(body, !*seen || self.contends && decided.is_none())
        });
        let now = Instant::now();
        match answer {
            Ok(verdict) => {
                *seen = true;
                self.measured.count(verdict, window.contains(now).then(|| now - since));
            }
            Err(error) => self.record_failure(&error),
        }
        decided
    }

    /// Counts a call without a response as an error, and switches to the next node.
    fn record_failure(&mut self, error: &io::Error) {
        let node = self.nodes.port(self.caller.node());
        self.measured.count(Verdict::failed(1, format!("node {node}: {error}")), None);
        self.caller.skip_node();
        thread::sleep(PAUSE);
    }
}

/// Makes one call outside the measurement.
pub(super) fn call(caller: &mut Caller<'_>, requests: &mut [Template; 1], expected: Expected) -> io::Result<Verdict> {
    caller.connect(requests)?;
    // With an existing connection, the request has no HTTP head yet.
    caller.readdress(requests);
    caller.exchange(&requests[0]).map(|body| expected.check(body, true))
}
