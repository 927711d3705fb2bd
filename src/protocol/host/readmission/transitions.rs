//! When a node may vote again. [`Readmission`] decides that; it only reads the host, which carries out each [`Transition`].
//! [`crate::recovery::forced`] describes the forced recovery.

use std::sync::Arc;

use crate::cluster::ClusterId;
use crate::host::{Host, State};
use crate::log::members::Membership;
use crate::quorum::{Configuration, Members};
use crate::recovery::{message::Log, state::Part};
use crate::types::NodeId;

/// How long a cluster's only member waits for former peers after it starts, in ticks. Its directory may have been
/// rolled back to a time when it was alone. In that case the current members call it within a few heartbeats.
pub(in crate::host) const LISTEN_TICKS: u64 = 30;
/// How long a node listens for former peers before a forced recovery, in ticks.
const FORCED_LISTEN_TICKS: u64 = 100;

/// The volatile state of a readmission; the recovery protocol keeps the lost parts and the responses.
#[derive(Debug, Clone, Default)]
pub(in crate::host) struct Readmission {
    /// The remaining ticks for which a sole member listens for former peers before it votes.
    pub(in crate::host) listening_ticks: u64,
    /// If this process has changed the cluster's ID in a forced recovery, the members that had responded by then.
    forced_members: Option<Members>,
}

/// What happens next to a lost part of the state.
pub(super) enum Transition {
    /// Responses are missing.
    Wait,
    /// Enough intact peers have responded.
    Readmit,
    /// A forced recovery may lose acknowledged writes, so it first replaces this cluster ID. All nodes must then respond
    /// again. Otherwise a second state loss could derive the same ID for a different history.
    ReplaceClusterId(ClusterId),
    /// A forced recovery continues with the best state of these nodes, which have all responded.
    Force(Members),
}

impl Readmission {
    /// Counts a tick of the listening period, and returns how many remain. `None` outside that period.
    pub(super) fn tick(&mut self) -> Option<u64> {
        self.listening_ticks = self.listening_ticks.checked_sub(1)?;
        Some(self.listening_ticks)
    }

    /// Whether this node is still waiting for former peers after its start, and so must not vote with this part of its
    /// state yet.
    pub(in crate::host) fn is_listening(&self, part: Part) -> bool {
        self.listening_ticks > 0 && has_votes(part)
    }

    /// The state to keep after a failed save: the listening period continues unchanged.
    pub(in crate::host) const fn after_reload(&self) -> Self {
        Self { listening_ticks: self.listening_ticks, forced_members: None }
    }

    /// The transition of a lost part, and the state after it.
    pub(super) fn step(&self, host: &Host, part: Part) -> (Transition, Self) {
        let mut next = self.clone();
        let transition = if part != Part::Log && !is_log_current(host) {
            Transition::Wait
        } else if has_enough_responses(host, part) {
            Transition::Readmit
        } else if let Some(nodes) = self.forced_responders(host, part) {
            next.force(part, nodes, host.cluster().id)
        } else {
            Transition::Wait
        };
        (transition, next)
    }

    fn force(&mut self, part: Part, nodes: Members, id: Option<ClusterId>) -> Transition {
        let is_first = has_votes(part) && self.forced_members.replace(nodes.clone()).is_none();
        id.filter(|_| is_first).map_or(Transition::Force(nodes), Transition::ReplaceClusterId)
    }

    /// The nodes that hold this part, if the recovery is forced and they have all responded.
    fn forced_responders(&self, host: &Host, part: Part) -> Option<Members> {
        let has_listened = host.clock.now_ticks >= FORCED_LISTEN_TICKS || is_restoring(host);
        if !(is_forced(host) && has_listened) {
            return None;
        }
        let nodes = match part {
            Part::Log => self.configuration_of_best_log(host)?.nodes(),
            part => configuration_of(host, part).nodes(),
        };
        (nodes.contains(host.id) && host.recovery.have_all_responded(part, &nodes)).then_some(nodes)
    }

    /// `None` while a node that may have a better log has not responded.
    fn configuration_of_best_log(&self, host: &Host) -> Option<Configuration> {
        let logs = salvaged_logs(host)?;
        let best = best_log(&logs)?;
        let members = best.members.as_ref().map_or_else(|| host.members(), |members| members.members()).clone();
        let previous = best.previous.as_ref().map(|previous| previous.members().clone());
        let has_responded = |node| logs.iter().any(|(responder, _)| *responder == node);
        self.awaited_nodes(host, best).into_iter().all(has_responded).then_some(Configuration { members, previous })
    }

    /// The nodes that must respond besides the members of the `best` log so far, which may predate the current ones.
    fn awaited_nodes(&self, host: &Host, best: &Log) -> Vec<NodeId> {
        // Only members respond under the new cluster ID. Until they have, this node's own log may be the best one.
        if let Some(members) = &self.forced_members {
            return members.iter().collect();
        }
        let acceptors = host.cluster().view.iter().flat_map(|view| view.acceptors.members.iter());
        let running =
            host.recovery.durable().heard.keys().copied().filter(|node| host.admission.is_running(*node, host.clock));
        let contacts = host.contacts.members().iter().filter(|_| best.holds.length == 0);
        acceptors.chain(running).chain(contacts).collect()
    }
}

fn has_votes(part: Part) -> bool {
    part == Part::Log || part.is_founders()
}

/// The log determines which acceptors hold the Paxos instances and the registers, so it is readmitted first.
fn is_log_current(host: &Host) -> bool {
    host.strong.as_ref().is_none_or(|strong| host.state() == State::Voting && !strong.has_unapplied_acceptors())
}

/// Whether the peers that have sent this part of their state intersect every quorum in which this node may have
/// voted. A sole member has no peer to query, and waits for an operator.
pub(in crate::host) fn has_enough_responses(host: &Host, part: Part) -> bool {
    let has_peers = |members: &Members| members.others(host.id).next().is_some();
    configuration_of(host, part).sets().all(|set| has_peers(set) && host.recovery.has_enough_responses(part, set))
}

/// Whether this node's directory was restored from a backup independently of its peers. Each restored directory
/// skips to a different revision, so the members must first agree on the highest.
pub(in crate::host) fn is_restoring(host: &Host) -> bool {
    let (durable, Some(log)) = (host.recovery.durable(), host.log()) else { return false };
    host.cluster().id.is_none()
        && host.generation() > 1
        && durable.forgotten.iter().eq(&[Part::Log])
        && durable.damages.is_empty()
        && log.durable().snapshot.as_ref().is_some_and(|snapshot| snapshot.slot == log.durable().length())
}

pub(in crate::host) fn is_forced(host: &Host) -> bool {
    host.recovery.durable().is_forced() || is_restoring(host)
}

/// The logs of this node and of all that have responded, intact or not; `None` in a node without a log.
pub(super) fn salvaged_logs(host: &Host) -> Option<Vec<(NodeId, Log)>> {
    let reported = host.recovery.all_logs().map(|(node, log)| (node, log.clone()));
    Some(reported.chain([(host.id, host.log()?.salvage())]).collect())
}

pub(super) fn best_log(logs: &[(NodeId, Log)]) -> Option<&Log> {
    logs.iter().map(|(_, log)| log).max_by_key(|log| log.rank())
}

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; a real node skips it.

impl Readmission {
    /// A restarted node that is a quorum by itself first listens for former peers, because no other vote would reveal
    /// that its disk was rolled back.
    pub(in crate::host) fn at_start(host: &Host) -> Self {
        mutant!(SoleMemberLeadsAtOnce => return Self::default());
        let Some(log) = host.log() else { return Self::default() };
        let acceptors = host.cluster().view.as_ref().map_or_else(|| host.members(), |view| &view.acceptors.members);
        let has_run = host.identity().life.start > 1 || log.durable().length() > 0;
        let is_alone = [log.members(), acceptors].iter().any(|quorum| quorum.iter().eq([host.id]));
        Self { listening_ticks: if has_run && is_alone { LISTEN_TICKS } else { 0 }, forced_members: None }
    }
}

/// The nodes that form the quorums for a part of the state. For the log, these are the members named in the most
/// up-to-date response, not this node's contacts. A joint configuration has both member sets.
pub(super) fn configuration_of(host: &Host, part: Part) -> Configuration {
    if part.is_copied() {
        return host.acceptors().clone();
    }
    let ids = |set: &Option<Arc<Membership>>| set.as_deref().map(Membership::members).cloned();
    let initial = host.members();
    mutant!(ContactsAreMembers => let initial = host.contacts.members());
    match (host.recovery.newest_log(), &host.strong) {
        (Some(log), _) => {
            let members = ids(&log.members).unwrap_or_else(|| initial.clone());
            mutant!(RecoversFromNewMembersOnly => return members.into());
            Configuration { members, previous: ids(&log.previous) }
        }
        (None, Some(strong)) => strong.log().members().clone().into(),
        (None, None) => initial.clone().into(),
    }
}
