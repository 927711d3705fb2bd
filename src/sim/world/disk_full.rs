//! Full disks.

use synod_protocol::host::Host;
use synod_protocol::{Effect, Event as News, Out};
use synod_server::node::phases::Phases;

use super::{Event, Pending, SenderIdentity, World};
use crate::check::Verdict;
use crate::faults::FaultRng;
use crate::trace::{About, Kind};

impl World {
    /// Sets whether a node's disk is low, meaning that only the reserved space is left.
    pub(super) fn set_disk_low(&mut self, at: usize, disk_low: bool) {
        self.nodes[at].host.iter_mut().for_each(|host| host.set_disk_low(disk_low));
    }

    /// Acts like the driver when a batch finds the disk full: none of its records are stored, but the messages before
    /// the first `Save` have left. Clients get the outcome as far as it is known, and the node is unavailable until
    /// space is freed.
    pub(super) fn on_disk_full(
        &mut self,
        at: usize,
        phases: Phases<(u64, SenderIdentity, Pending)>,
        mut fault_rng: FaultRng,
    ) -> Verdict {
        let id = self.nodes[at].id;
        let (mut ends, released) = (Vec::new(), phases.messages.len());
        for (index, (_, origin, pending)) in phases.messages.into_iter().chain(phases.after_write).enumerate() {
            let who = origin.who;
            match pending {
                // The node's messages to itself are lost with its inbox, and no other node ever sees them.
                Pending::Effect(Effect::Send { to, message }) if index < released && to != id => {
                    self.send(at, origin, to, message)?
                }
                Pending::Effect(Effect::Notify(News::Done { request, done })) => ends.push((who, request, done)),
                Pending::Effect(_) => {}
                // Skip checking this response: it reflects state that the node is about to discard by reloading from
                // disk.
                Pending::Answer(..) => {}
            }
        }
        self.note(Some(at), Kind::Crash, || About::text("disk full: reverts to its persistent state"));
        let kept = self.nodes[at].disk.sync();
        self.subjects.check(|subject| subject.on_save(id, &kept))?;
        let durable = self.nodes[at].disk.durable().clone();
        let mut out = Out::default();
        let Some(host) = self.nodes[at].host.as_mut() else { return Ok(()) };
        let reached = host.on_disk_full(durable.clone(), &mut out);
        for (who, request, done) in ends {
            let event = News::Done { request, done: done.withheld(host, reached) };
            self.subjects.check(|subject| subject.on_event(who, &event, &durable))?;
        }
        let origin = self.origin(at);
        let who = origin.who;
        for effect in out.drain().collect::<Vec<_>>() {
            if matches!(effect, Effect::Notify(_)) {
                // Update the node's known peer addresses, which reloading may have changed.
                self.is_addressed(at, &effect, &mut None);
            }
            match effect {
                Effect::Send { to, message } => self.send(at, origin.clone(), to, message)?,
                Effect::Notify(event) => {
                    self.subjects.check(|subject| subject.on_event(who, &event, &durable))?;
                }
                Effect::Save(_) | Effect::Note(_) => {
                    unreachable!("disk-full handling emitted a write")
                }
            }
        }
        let node = &mut self.nodes[at];
        self.queue.push(self.now + fault_rng.within(1..=300), Event::Recover { at });
        // Sometimes the operator who frees space also restarts the node.
        node.blocked = node.host.take().filter(|_| !fault_rng.is_one_of(4));
        node.stop();
        self.subjects.iter_mut().for_each(|subject| subject.on_crash(id));
        Ok(())
    }

    /// Resumes a blocked node once its disk has free space. Peers see the same boot as before. The checkers treat it as
    /// a restart, because the node has lost its volatile state.
    pub(super) fn unblock(&mut self, at: usize, mut host: Host) -> Verdict {
        host.set_disk_low(false);
        let node = &mut self.nodes[at];
        (node.starts, node.host) = (node.starts + 1, Some(host));
        self.note(Some(at), Kind::Start, || About::text("disk space is available again"));
        let who = self.node_identity(at);
        self.nodes[at].host.iter().try_for_each(|host| self.subjects.check(|subject| subject.on_restart(who, host)))
    }
}
