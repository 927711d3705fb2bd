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

/// Longer than a node lets a call wait.
pub(super) const TIMEOUT: Duration = Duration::from_secs(10);
/// A client that can reach no node must not take the cores from those who are about to answer.
const PAUSE: Duration = Duration::from_millis(5);

/// A client that makes one call after the other.
pub(super) struct Client<'a> {
    pub(super) number: usize,
    nodes: &'a Nodes,
    caller: Caller<'a>,
    work: Work,
    pub(super) measured: Measurements,
    /// The call that is under way: what its reply should be, and since when it is due.
    asked: Option<(Expected, Instant)>,
    /// Of every kind of reply, the first is read as a whole.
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
            asked: None,
            seen: [false; 2],
            contends: plan.args.contenders.is_some(),
        })
    }

    /// Whether it has nothing to ask for any more.
    pub(super) fn is_done(&self) -> bool {
        self.asked.is_none() && self.work.is_exhausted()
    }

    /// Sees to it that there is a connection. If there can be none, that counts as an error, and it is `false`.
    pub(super) fn connect(&mut self) -> bool {
        match self.caller.connect(self.work.requests()) {
            Ok(()) => true,
            Err(error) => {
                self.no_answer(&error);
                false
            }
        }
    }

    /// Calls, unless it has nothing to ask for. What has to be done before its next call is done first.
    pub(super) fn send(&mut self) -> Result<(), Failure> {
        if self.work.is_exhausted() {
            return Ok(());
        }
        // Here, as the next call begins when the last one has ended.
        let now = Instant::now();
        if let Some(chore) = self.work.chore()? {
            match call(&mut self.caller, &mut [chore], Expected::Wrote) {
                Ok(verdict) => {
                    self.measured.count(Verdict { done: 0, ..verdict }, None);
                    self.work.chore_done()?;
                    // The requests are new ones.
                    self.caller.readdress(self.work.requests());
                }
                Err(error) => self.no_answer(&error),
            }
            return Ok(());
        }
        if self.connect() {
            let (request, expected) = self.work.next();
            match self.caller.send(request) {
                Ok(()) => self.asked = Some((expected, now)),
                Err(error) => self.no_answer(&error),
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

    /// Waits for the reply to its call, if one is under way, and counts it. A contender returns the decision.
    fn receive(&mut self, window: Window) -> Option<Proposed> {
        let (expected, since) = self.asked.take()?;
        let seen = &mut self.seen[usize::from(expected == Expected::Got)];
        let mut decided = None;
        let answer = self.caller.receive().map(|body| {
            decided = self.contends.then(|| decision(body)).flatten();
            // A response that cannot be compared must count as an error.
            expected.judge(body, !*seen || self.contends && decided.is_none())
        });
        let now = Instant::now();
        match answer {
            Ok(verdict) => {
                *seen = true;
                self.measured.count(verdict, window.holds(now).then(|| now - since));
            }
            Err(error) => self.no_answer(&error),
        }
        decided
    }

    /// A call came to nothing, or nobody knows to what: it counts as an error, and the next goes elsewhere.
    fn no_answer(&mut self, error: &io::Error) {
        let node = self.nodes.port(self.caller.node());
        self.measured.count(Verdict::failed(1, format!("node {node}: {error}")), None);
        self.caller.turn_away();
        thread::sleep(PAUSE);
    }
}

/// Makes one call outside the measurement.
pub(super) fn call(caller: &mut Caller<'_>, requests: &mut [Template; 1], expected: Expected) -> io::Result<Verdict> {
    caller.connect(requests)?;
    // There may have been a connection already, to which this request is new.
    caller.readdress(requests);
    caller.exchange(&requests[0]).map(|body| expected.judge(body, true))
}
