//! A second process with a member's node ID: an empty node at another address, which can only make calls.

use std::{fs, io};

use synod_protocol::host::{Host, Sender};
use synod_protocol::recovery::state::BootId;
use synod_protocol::types::NodeId;
use synod_server::startup::Settings;
use synod_server::startup::stepped::{Link, LinkError, PeerRequest, SteppedNode};

use super::coverage::Sometimes;
use super::disk;
use super::machine::{Caller, address};
use super::oracle::{replicated, rule};
use super::swarm::MS;
use super::world::{Event, Step, World, index, node_id};
use crate::check::{Verdict, ensure};

#[derive(Default)]
pub(super) struct Strays {
    running: Option<SteppedNode>,
    /// The connections of all calls, by number, until they have a response.
    calls: Vec<Option<Link>>,
    boots: Vec<(NodeId, BootId)>,
}

impl Strays {
    pub(super) fn has_sent(&self, sender: &Sender) -> bool {
        sender.identity.as_ref().is_some_and(|identity| self.is_stray(sender.from, identity.life))
    }

    fn is_stray(&self, node: NodeId, boot_id: BootId) -> bool {
        self.boots.iter().any(|(id, boot)| (*id, boot.nonce) == (node, boot_id.nonce))
    }

    pub(super) fn respond(&mut self, call: usize, body: Option<&[u8]>) {
        if let Some(link) = self.calls[call].take() {
            body.map_or_else(|| link.fail(LinkError::Broken), |body| link.respond(body));
        }
    }

    /// Checks that no node mistakes the duplicate process for the member, or the member for a duplicate.
    pub(super) fn check(&self, host: &Host) -> Verdict {
        let recorded = host.recovery().durable().heard.iter().find(|(node, peer)| self.is_stray(**node, peer.life));
        ensure(recorded.is_none() && host.rejected_by().is_none(), rule::ONE_PROCESS, || {
            format!("node {} has recorded {recorded:?}, and is rejected by {:?}", host.id(), host.rejected_by())
        })
    }
}

impl World {
    pub(super) fn start_stray(&mut self, at: usize, until: u64) -> Step {
        let (id, dir, members) = (node_id(at), self.root.path().join("stray"), self.oracle.members());
        if self.strays.running.is_some() || !members.contains(id) || members.len() == 1 {
            return Ok(());
        }
        _ = fs::remove_dir_all(&dir);
        disk::prepare(&dir)?;
        let settings = Settings::new(id, members.iter().map(|node| (node, address(node))).collect(), dir);
        let (join, new) = self.dice.pick(&[(true, false), (false, false), (false, true)]);
        let settings = Settings { join, new, trace: false, decided_files: false, ..settings };
        self.machines[at].enter(self.now);
        let node = SteppedNode::start(settings, &mut || self.dice.any(), &|store| Box::new(store));
        let node = node.map_err(io::Error::other)?;
        self.strays.boots.push((id, node.host().identity().life));
        self.strays.running = Some(node);
        self.step_stray(until)
    }

    pub(super) fn step_stray(&mut self, until: u64) -> Step {
        let Some(mut node) = self.strays.running.take().filter(|_| self.now < until) else { return Ok(()) };
        let id = node.host().id();
        self.machines[index(id)].enter(self.now);
        node.turn(&mut |_, _| ()).map_err(io::Error::other)?;
        if node.host().rejected_by().is_some() {
            self.reach(Sometimes::StrayExits);
            return Ok(());
        }
        for PeerRequest { link, body, .. } in node.requests() {
            // Call only nodes that already know the real member. Any other node treats the duplicate as an ordinary
            // joining node, as the guarantees allow.
            let knows = |host: &Host| {
                let address = replicated(host).log().membership().addresses().get(&id);
                host.cluster().id.is_some() && host.acceptors().contains(id) && address.is_some_and(|it| !it.is_empty())
            };
            let to = index(link.peer());
            if self.machines[to].host().is_some_and(knows) {
                self.strays.calls.push(Some(link));
                self.accept(to, Caller::Stray(self.strays.calls.len() - 1), &body);
            } else {
                link.fail(LinkError::Refused);
            }
        }
        self.strays.running = Some(node);
        self.after(10 * MS, Event::Stray { until });
        Ok(())
    }
}
