//! Rolling upgrades: different versions in one cluster.
//!
//! An upgrade replaces one node at a time, so for a while the members support different commands. A node cannot apply a
//! command that it does not support, and its state would diverge. Therefore:
//!
//! - Every command carries the version that introduced it, and every heartbeat carries its sender's version. A command
//!   waits on the receiving node until all members support it; the leader appends no unsupported command.
//! - As soon as all members support the newest version, the leader appends a command of that version. That raises the
//!   cluster's [version](crate::service::Services::version), which is part of the replicated state and decides how
//!   later entries are applied. From then on no call waits, even while members are down.
//! - A new cluster has no earlier version to downgrade to, and should not need all its members to open the first
//!   session. So its first command, whatever it does, has the newest version, unless a member has reported an older
//!   one. If its clients use only Paxos instances, the leader appends that command itself, once all members have
//!   reported the newest version.
//! - Until the version is raised, any node may be downgraded. A node that is downgraded later, or joins with the last
//!   release, finds entries that it does not support. It stores them and votes, but it does not apply them, serve
//!   linearizable reads or lead until it is upgraded.

use std::sync::Arc;

use crate::bully::Bully;
use crate::log::Log;
use crate::log::entries::Command;
use crate::service::Services;
use crate::service::command::{Command as ServiceCommand, Decoded, VERSION, add_fences, raise, version};
use crate::service::legacy::{ADDITIONS, LastRequest};
use crate::types::NodeId;

/// Decides, from the members' versions, which commands the log may take and in which encoding.
#[derive(Clone, Copy)]
pub(super) struct Versions<'a> {
    /// The election, which knows the versions that the members have reported in their heartbeats.
    pub(super) bully: &'a Bully,
    pub(super) log: &'a Log,
    pub(super) services: &'a Services,
    /// The last slot that `services` has applied.
    pub(super) applied: u64,
}

/// The first command of the services in the log.
enum FirstCommand<'a> {
    Is(&'a [u8]),
    Pending,
    /// It is unknown whether the log had a command, because its beginning is compacted or corrupt.
    Unknown,
}

impl Versions<'_> {
    /// A member that does not support the command version `wanted`; `None` if such commands may be appended.
    pub(super) fn too_old_for(&self, wanted: u8) -> Option<NodeId> {
        let is_reached = wanted <= self.services.version().max(1) || wanted <= self.first_version();
        if is_reached { None } else { self.bully.member_older_than(wanted) }
    }

    /// Whether the log may take commands of this version.
    pub(super) fn all_support(&self, version: u8) -> bool {
        self.too_old_for(version).is_none()
    }

    /// The version of the log's first command. If there is no command yet, the version that the first one will get. 0
    /// if the version is unknown.
    fn first_version(&self) -> u8 {
        match self.first_command() {
            FirstCommand::Is(command) => version(command),
            FirstCommand::Pending if !self.bully.has_older_peer() => VERSION,
            FirstCommand::Pending | FirstCommand::Unknown => 0,
        }
    }

    fn first_command(&self) -> FirstCommand<'_> {
        let durable = self.log.durable();
        if durable.snapshot.is_some() {
            return FirstCommand::Unknown;
        }
        for slot in 1..=durable.length() {
            match durable.entries.get(slot).map(|entry| &entry.command) {
                Some(Command::Service(command)) => return FirstCommand::Is(command),
                Some(Command::Noop | Command::Members(_) | Command::Identify(_)) => {}
                None => return FirstCommand::Unknown,
            }
        }
        FirstCommand::Pending
    }

    /// Whether the next command raises the cluster's version.
    fn should_raise_version(&self) -> bool {
        self.services.version() < VERSION
            && self.all_support(VERSION)
            && self.unapplied_commands().all(|command| version(command) < VERSION)
    }

    /// Whether all members support the newest version, but the log has only commands of earlier ones.
    pub(super) fn needs_version_raise(&self) -> bool {
        self.should_raise_version() && !matches!(self.first_command(), FirstCommand::Pending)
    }

    /// Whether the log has no command, and all members have reported the newest version.
    pub(super) fn lacks_first_command(&self) -> bool {
        self.services.version() < VERSION
            && self.bully.member_older_than(VERSION).is_none()
            && matches!(self.first_command(), FirstCommand::Pending)
    }

    /// Converts a command before it is appended. A retry gets the form of its first attempt. The command gets a newer
    /// version if it is to raise the cluster's version.
    pub(super) fn convert_for_log(&self, mut command: Arc<[u8]>) -> Arc<[u8]> {
        if let Ok(Decoded { command: sent, further_fences, .. }) = ServiceCommand::decode_parts(&command)
            && sent.has_additions()
        {
            let logged = sent.as_first_attempt(|client| self.last_request(client));
            if logged != sent {
                let mut converted = logged.encode();
                add_fences(&mut converted, &further_fences);
                command = converted.into();
            }
        }
        if self.should_raise_version() {
            raise(Arc::make_mut(&mut command));
        }
        command
    }

    /// A client's last request in the log. Unapplied entries are searched only until the cluster's version is raised;
    /// after that, only retries of applied requests get the legacy form.
    fn last_request(&self, client: &str) -> Option<LastRequest> {
        let logged = || self.unapplied_commands().find_map(|command| LastRequest::of(command, client));
        (self.services.version() < ADDITIONS).then(logged).flatten().or_else(|| self.services.last_request(client))
    }

    fn unapplied_commands(&self) -> impl Iterator<Item = &[u8]> {
        self.log.durable().commands_after(self.applied)
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;
    use rand_pcg::Pcg64Mcg;

    use super::*;
    use crate::Out;
    use crate::ask::ClientResult;
    use crate::bully::{Heartbeat, Message as Election, Rank};
    use crate::log::state::DurableState;
    use crate::quorum::Members;
    use crate::service::command::{Action, Command, RequestKey};
    use crate::service::kv::limits::KvLimitsChange;
    use crate::strong::snapshots::tests::SingleNode;
    use crate::strong::{Failure, Message, Options, Replica};
    use crate::testing::cluster::node;
    use crate::types::{Ballot, RequestId};
    use crate::{Effect, Event};

    fn encoded(action: Action<'_>) -> Vec<u8> {
        Command { request: None, time_ms: 0, author: 1, action }.encode()
    }

    fn kv_limit() -> Vec<u8> {
        encoded(Action::KvLimit { change: KvLimitsChange { keys: Some(5), ..KvLimitsChange::default() } })
    }

    /// A heartbeat of a node that supports this version, and follows node 3.
    fn heartbeat(from: u32, version: u8) -> crate::Message {
        let rank = Rank { epoch: None, counter: 0, id: node(from) };
        let hears = [1, 2, 3].map(node).into();
        let epoch = Ballot { round: 1, node: node(3) };
        let beat = Heartbeat {
            quiet: false,
            rank,
            coordinator: Some(epoch),
            hears_coordinator: true,
            eligible: true,
            hears,
            asks: false,
            version,
            time: None,
        };
        Election::Heartbeat(beat).into()
    }

    #[test]
    fn command_waits_until_all_members_support_its_version() {
        let members = Members::new([1, 2, 3].map(node)).unwrap();
        let rng = Pcg64Mcg::seed_from_u64(1);
        let mut strong = Replica::new(node(1), members, Options::default(), DurableState::default(), rng);
        let mut out = Out::default();
        let mut step = |strong: &mut Replica, versions: [u8; 2]| {
            for (from, version) in [2, 3].into_iter().zip(versions) {
                strong.on_message(node(from), heartbeat(from, version), &mut out);
            }
            strong.on_tick(&mut out);
            let (mut forwarded, mut failed) = (0, Vec::new());
            for effect in out.drain() {
                match effect {
                    Effect::Send { message: crate::Message::Strong(Message::Forward { .. }), .. } => forwarded += 1,
                    Effect::Notify(Event::Done {
                        done: ClientResult::Applied { result: Err(failure), .. }, ..
                    }) => {
                        failed.push(failure);
                    }
                    _ => {}
                }
            }
            (forwarded, failed)
        };
        step(&mut strong, [2, 1]);
        assert_eq!(strong.leader().map(|(leader, _)| leader), Some(node(3)));
        let early = |strong: &mut Replica, id| strong.command(RequestId(id), kv_limit(), false, 3, &mut Out::default());
        early(&mut strong, 1);
        assert_eq!(step(&mut strong, [2, 1]), (0, vec![]));
        assert_eq!(step(&mut strong, [2, 0]), (0, vec![]));
        assert_eq!(step(&mut strong, [2, 1]), (0, vec![Failure::Older { node: node(3) }]));
        early(&mut strong, 2);
        assert_eq!(step(&mut strong, [2, 2]), (1, vec![]), "it was forwarded");
    }

    /// Node 1 of three, which follows node 3 and has these commands in its log. `second` is the version that node 2 has
    /// reported, if any.
    fn follower(log: &[Vec<u8>], second: Option<u8>) -> Replica {
        let mut durable = DurableState::default();
        let epoch = Ballot { round: 1, node: node(3) };
        durable.entries.append(epoch, super::Command::Noop);
        log.iter().for_each(|bytes| durable.entries.append(epoch, super::Command::Service(bytes[..].into())));
        let members = Members::new([1, 2, 3].map(node)).unwrap();
        let mut strong = Replica::new(node(1), members, Options::default(), durable, Pcg64Mcg::seed_from_u64(1));
        for (from, version) in [(3, VERSION)].into_iter().chain(second.map(|version| (2, version))) {
            strong.on_message(node(from), heartbeat(from, version), &mut Out::default());
        }
        strong
    }

    #[test]
    fn new_command_waits_for_down_member_only_if_cluster_has_older_version() {
        let early = encoded(Action::Expire);
        let mut raised = early.clone();
        raise(&mut raised);
        for (log, second, waits) in [
            (vec![], None, false),
            (vec![], Some(VERSION), false),
            (vec![], Some(1), true),
            (vec![], Some(0), true),
            (vec![raised, early.clone()], None, false),
            (vec![early.clone()], None, true),
            (vec![early], Some(VERSION), false),
        ] {
            assert_eq!(follower(&log, second).versions().too_old_for(3), waits.then(|| node(2)), "{log:?} {second:?}");
        }
    }

    #[test]
    fn first_command_raises_version_unless_a_member_is_older() {
        let mut alone = SingleNode::new();
        let first = alone.strong.log().durable().length() + 1;
        for id in [1, 2] {
            alone.step(|strong, out| strong.command(RequestId(id), encoded(Action::Expire), false, 100, out));
        }
        let version_at = |slot| match &alone.strong.log().durable().entries.get(slot).unwrap().command {
            super::Command::Service(command) => version(command),
            other => panic!("{other:?}"),
        };
        assert_eq!((version_at(first), version_at(first + 1)), (VERSION, 1));
        assert_eq!(follower(&[], Some(VERSION - 1)).versions().first_version(), 0);
    }

    #[test]
    fn a_cluster_without_commands_is_raised_only_after_every_member_has_reported_its_version() {
        for (second, is_due) in [(None, false), (Some(VERSION - 1), false), (Some(VERSION), true)] {
            assert_eq!(follower(&[], second).versions().lacks_first_command(), is_due, "{second:?}");
        }
    }

    #[test]
    fn upgraded_cluster_raises_its_version_without_a_client_write() {
        let mut alone = SingleNode::new();
        alone.step(|strong, _| _ = strong.log.append(super::Command::Service(encoded(Action::Expire).into())));
        assert_eq!(alone.strong.services().version(), 0);
        let length = alone.strong.log().durable().length();
        (0..5).for_each(|_| alone.step(Replica::on_tick));
        assert_eq!((alone.strong.services().version(), alone.strong.applied()), (VERSION, length + 1));
    }

    fn with_id<'a>(client: &'a str, sequence: u64, action: Action<'a>) -> Command<'a> {
        Command { request: Some(RequestKey { client, sequence }), time_ms: 0, author: 1, action }
    }

    const SCOPED: &str = "alice\u{ffff}me";
    const TAKE: Action<'static> = Action::LockTake { name: "l", owner: "o", ttl_ms: 9, wait_ms: 0, token: None };
    const ACQUIRE: Action<'static> = Action::LockAcquire { name: "l", owner: "o", ttl_ms: 9, wait_ms: 0 };
    const INCR: Action<'static> = Action::KvIncr { key: "n", by: 1, fence: None };

    #[test]
    fn retry_of_legacy_request_is_logged_in_legacy_form() {
        let mut alone = SingleNode::new();
        // The entry is not applied yet. A new leader is in this situation when it inherits the entry from its
        // predecessor.
        let legacy = with_id("me", 5, ACQUIRE);
        alone.strong.log.append(super::Command::Service(legacy.encode().into()));
        for is_applied in [false, true] {
            let mut check = |command: Command<'_>| {
                let (_, slot) = alone.strong.append_command(command.encode().into()).unwrap();
                let entry = &alone.strong.log().durable().entries.get(slot).unwrap().command;
                let super::Command::Service(bytes) = entry else { panic!("{entry:?}") };
                assert_eq!(Command::decode(bytes), Ok(legacy), "{is_applied}");
            };
            check(with_id(SCOPED, 5, TAKE));
            check(with_id("me", 5, TAKE));
            alone.step(Replica::on_tick);
        }
        alone.step(|strong, out| strong.command(RequestId(1), with_id(SCOPED, 6, INCR).encode(), true, 100, out));
        assert_eq!(alone.strong.services().version(), VERSION);
        let last = |client| alone.strong.services().last_request(client).map(|last| last.sequence);
        assert_eq!((last("me"), last(SCOPED)), (Some(5), Some(6)), "a new request is scoped");
    }

    #[test]
    fn a_request_without_credentials_is_not_mistaken_for_a_legacy_one() {
        let mut alone = SingleNode::new();
        for (id, client) in [(1, "me"), (2, SCOPED)] {
            alone.step(|strong, out| strong.command(RequestId(id), with_id(client, 1, INCR).encode(), true, 100, out));
        }
        assert_eq!(alone.strong.services().kv_get("n").unwrap().version, 2);
    }

    #[test]
    fn entry_of_newer_version_is_stored_but_not_applied() {
        let mut alone = SingleNode::new();
        alone.step(|strong, out| strong.command(RequestId(1), kv_limit(), false, 100, out));
        assert_eq!(alone.strong.services().version(), VERSION);
        let mut newer = encoded(Action::Expire);
        newer[0] = VERSION + 1;
        let length = alone.strong.log().durable().length();
        // This leader does not append the unsupported command, but an earlier leader with a newer build may have
        // appended it.
        alone.step(|strong, out| strong.command(RequestId(2), newer.clone(), false, 100, out));
        assert_eq!(alone.strong.log().durable().length(), length);
        let before = alone.strong.services().clone();
        alone.step(|strong, _| _ = strong.log.append(super::Command::Service(newer.into())));
        alone.step(Replica::on_tick);
        assert_eq!(alone.strong.log().durable().committed, length + 1);
        assert!(alone.strong.applied() == length && *alone.strong.services() == before);
        (0..1000).for_each(|_| alone.step(Replica::on_tick));
        assert!(alone.strong.log().leads().is_none());
    }
}
