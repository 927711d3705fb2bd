//! Linearizable reads of an instance.
//!
//! A reader sends Query to the acceptors, and each reports its accepted value. That is phase 1 without the promise, so it
//! stores nothing. If a majority has accepted nothing, no value was chosen when the read began. A reported value may be
//! chosen, so the reader runs a ballot with it, and returns the result. A reader that has learned the value still
//! needs a majority, because it may have missed a retirement.
//!
//! A retirement is announced in the same way: Retired precedes the Query, and the Report confirms it.

use std::ops::RangeInclusive;

use rand::RngExt;

use crate::Out;
use crate::ask::ClientResult;
use crate::paxos::{Batch, Message, Outcome, Paxos};
use crate::quorum::Tally;
use crate::types::{Instance, NodeId, RequestId, Value};

#[derive(Debug, Clone, Default)]
pub(super) struct Reader {
    /// Identifies this read, so that Reports for an earlier read are ignored.
    tag: u64,
    reported: Tally,
    /// The acceptors whose Report needs no further action: they reported no value, or this node has since learned the
    /// value.
    settled: Tally,
    retry_at_ticks: u64,
    deadline_ticks: u64,
    is_announcement: bool,
}

fn readers_of(instance: &Instance) -> RangeInclusive<(Instance, RequestId)> {
    (instance.clone(), RequestId(0))..=(instance.clone(), RequestId(u64::MAX))
}

impl Paxos {
    /// The requests of all waiting clients.
    pub fn waiting(&self) -> impl Iterator<Item = RequestId> + '_ {
        let proposing = self.proposers.values().flat_map(|proposer| proposer.clients.requests());
        proposing.chain(self.ext.readers.keys().map(|(_, request)| *request))
    }

    /// Starts a read. The client gets [`ClientResult::Chosen`] before the deadline.
    pub(crate) fn read(&mut self, request: RequestId, instance: Instance, deadline_ticks: u64, out: &mut Out) {
        if let Some(proposer) = self.proposers.get_mut(&instance)
            && self.ext.readers.range(readers_of(&instance)).next().is_none()
        {
            proposer.reset_timeouts();
        }
        if self.is_retired(&instance) {
            return out.done(request, ClientResult::Chosen(Outcome::Retired));
        }
        self.add_reader((instance, request), deadline_ticks, false, out);
    }

    /// Sends a committed retirement to the acceptors. The client gets [`Outcome::Retired`] once all acceptors have
    /// stored the retirement. If some are late, a majority is enough.
    pub(crate) fn send_retired(&mut self, request: RequestId, prefix: Instance, deadline_ticks: u64, out: &mut Out) {
        self.retire(&prefix, out);
        self.add_reader((prefix, request), deadline_ticks, true, out);
    }

    fn add_reader(&mut self, key: (Instance, RequestId), deadline_ticks: u64, is_announcement: bool, out: &mut Out) {
        let (tag, deadline_ticks) = (self.rng.random(), self.now_ticks.saturating_add(deadline_ticks));
        let reader = Reader { tag, deadline_ticks, is_announcement, ..Reader::default() };
        self.ext.readers.insert(key.clone(), reader);
        self.query(&key, out);
    }

    fn query(&mut self, key @ (instance, _): &(Instance, RequestId), out: &mut Out) {
        let has_learned = self.is_learned(instance);
        let Some(reader) = self.ext.readers.get_mut(key) else { return };
        reader.retry_at_ticks = self.now_ticks + self.options.ballot_ticks + 3 * self.ext.latency.majority;
        let retired = reader.is_announcement.then(|| Message::Retired { prefix: instance.clone() });
        let query = Message::Query { instance: instance.clone(), tag: reader.tag, has_learned };
        // A Query has no method of its own, so it travels in a batch, also to a lab node.
        let batch = Batch(retired.into_iter().chain([query]).collect());
        for to in reader.settled.missing(&self.members) {
            out.send(to, Message::Batch(batch.clone()));
        }
    }

    pub(super) fn on_query(&self, from: NodeId, instance: Instance, tag: u64, has_learned: bool, out: &mut Out) {
        if self.ext.recovering {
            return out.ignore(from, "this node is recovering and may have lost promises");
        }
        let accepted = if let Some(prefix) = self.retired().covering(instance.as_str()) {
            out.send(from, Message::Retired { prefix: prefix.clone() });
            None
        } else if has_learned {
            None
        } else {
            self.state(&instance).and_then(|state| state.decided.or(state.accepted)).map(|(_, value)| value)
        };
        out.send(from, Message::Report { instance, tag, accepted });
    }

    pub(super) fn on_report(
        &mut self,
        from: NodeId,
        instance: &Instance,
        tag: u64,
        accepted: Option<Value>,
        out: &mut Out,
    ) {
        let accepted = self.value_to_resolve(instance, accepted);
        let mut readers = self.ext.readers.range_mut(readers_of(instance));
        let Some((key, reader)) = readers.find(|(_, reader)| reader.tag == tag) else { return };
        reader.reported.add(from);
        if let Some(value) = accepted {
            let deadline_ticks = reader.deadline_ticks;
            return self.resolve(instance, value, deadline_ticks, out);
        }
        reader.settled.add(from);
        let awaits_more = reader.is_announcement
            && reader.settled.missing(&self.members).iter().any(|node| self.ext.fast.is_responsive(*node));
        if reader.settled.is_quorum(&self.acceptors) && !awaits_more {
            let key = key.clone();
            self.end_read(&key, out);
        }
    }

    pub(super) fn tick_readers(&mut self, out: &mut Out) {
        let now = self.now_ticks;
        let due = self.ext.readers.iter().filter(|(_, reader)| reader.retry_at_ticks.min(reader.deadline_ticks) <= now);
        let ends = |reader: &Reader| reader.deadline_ticks <= now || reader.settled.is_quorum(&self.acceptors);
        for (key, ends) in due.map(|(key, reader)| (key.clone(), ends(reader))).collect::<Vec<_>>() {
            if ends {
                self.end_read(&key, out);
            } else if !self.proposers.contains_key(&key.0) {
                self.query(&key, out);
            }
        }
    }

    fn end_read(&mut self, key @ (instance, request): &(Instance, RequestId), out: &mut Out) {
        let Some(Reader { settled, .. }) = self.ext.readers.remove(key) else { return };
        let outcome = match settled.is_quorum(&self.acceptors) {
            true => self.final_outcome(instance, None, out).unwrap_or(Outcome::Undecided),
            false => Outcome::Unavailable { silent: settled.missing(&self.members), attempts: 0 },
        };
        out.done(*request, ClientResult::Chosen(outcome));
    }

    /// Continues the reads of an instance whose value this node has just learned.
    pub(in crate::paxos) fn resume_reads(&mut self, instance: &Instance, out: &mut Out) {
        let mut complete = Vec::new();
        for (key, reader) in self.ext.readers.range_mut(readers_of(instance)) {
            reader.settled = reader.reported.clone();
            complete.extend(reader.settled.is_quorum(&self.acceptors).then(|| key.clone()));
        }
        complete.iter().for_each(|key| self.end_read(key, out));
    }

    pub(super) fn end_retired_reads(&mut self, prefix: &str, out: &mut Out) {
        let is_retired =
            |name: &Instance, reader: &Reader| name.as_str().starts_with(prefix) && !reader.is_announcement;
        let ended = self.ext.readers.extract_if(.., |(name, _), reader| is_retired(name, reader));
        ended.for_each(|((_, request), _)| out.done(request, ClientResult::Chosen(Outcome::Retired)));
    }

    /// Restarts all reads after the acceptors have changed. A Report counts only towards a majority of the acceptor set
    /// that was queried.
    pub(super) fn restart_reads(&mut self) {
        for reader in self.ext.readers.values_mut() {
            (reader.tag, reader.retry_at_ticks) = (self.rng.random(), 0);
            (reader.reported, reader.settled) = Default::default();
        }
    }
}

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; a real node skips it.

impl Paxos {
    /// The value for which a reader must run a ballot. A value that an acceptor reports may be chosen, so a reader that
    /// has not learned the decision must find out.
    fn value_to_resolve(&self, instance: &Instance, reported: Option<Value>) -> Option<Value> {
        mutant!(ReadIgnoresAccepted => return None);
        reported.filter(|_| !self.is_learned(instance))
    }
}
