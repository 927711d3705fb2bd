//! Tests of the services as a whole: all nodes agree, snapshots are complete, and no input does harm.
//!
//! Each service's own tests compare it with a model; [`scripts`] shows how the services behave.

mod scripts;

use proptest::prelude::*;

use super::Services;
use super::command::{Action, Command, Fence, Lease, RequestKey, SessionKey, add_fences, raise, stamp};
use super::kv::history::HistoryChange;
use super::kv::limits::{KvLimits, KvLimitsChange};
use super::limits::Limits;
use super::locks::Share;
use super::reply::{Notice, Position, Refusal, Reply};
use super::snapshot::RestoreError;
use super::txn::{Comparison, Operation, Txn};

/// A state machine under test, with the position of its last entry.
#[derive(Debug, Clone, Default)]
pub(super) struct Node {
    pub(super) services: Services,
    counter: u64,
    pub(super) notices: Vec<Notice>,
}

impl Node {
    pub(super) fn new(limits: Limits) -> Self {
        Self { services: Services::with_limits(limits), ..Self::default() }
    }

    /// A node whose limits are small enough for tests to reach.
    fn with_small_limits() -> Self {
        let mut node = Self::new(small());
        node.services.state.kv.limits = KvLimits { keys: 3, bytes: 24, value_bytes: 8 };
        node
    }

    /// The position of the last entry.
    pub(super) const fn at(&self) -> Position {
        Position { epoch: 1 + self.counter / 10, counter: self.counter }
    }

    pub(super) fn apply(&mut self, bytes: &[u8]) -> Reply {
        self.counter += 1;
        self.notices.clear();
        self.services.apply(self.at(), bytes, &mut self.notices)
    }

    /// Applies one entry, without a request ID and without advancing the time.
    pub(super) fn run(&mut self, action: Action<'_>) -> Reply {
        self.command(None, 0, action)
    }

    pub(super) fn command(&mut self, request: Option<(&str, u64)>, time_ms: u64, action: Action<'_>) -> Reply {
        let request = request.map(|(client, sequence)| RequestKey { client, sequence });
        self.apply(&Command { request, time_ms, author: 8000, action }.encode())
    }

    /// Replaces the services with a copy restored from their snapshot, and checks that it is complete.
    pub(super) fn restore_snapshot(&mut self) {
        let snapshot = self.services.snapshot();
        let restored = Services::restore_with_limits(&snapshot, *self.services.limits()).unwrap();
        assert_eq!(restored.state_hash(), self.services.state_hash());
        assert_eq!(restored.snapshot(), snapshot);
        assert_eq!(restored.next_deadline(), self.services.next_deadline());
        self.services = restored;
    }
}

/// Limits that are small enough for tests to reach.
pub(super) fn small() -> Limits {
    Limits {
        name_bytes: 12,
        key_bytes: 12,
        text_bytes: 8,
        posts: 3,
        board_bytes: 16,
        files: 2,
        file_bytes: 56,
        files_bytes: 70,
        locks: 2,
        waiters: 3,
        items: 3,
        items_bytes: 24,
        lock_ms: 100,
        clients: 3,
        clients_bytes: 500,
        tombstones: 4,
        events: 5,
        events_bytes: 20,
    }
}

/// Compares a journal with a plain list of all events. From any position and with any page size, the journal must
/// return every retained event exactly once, in order.
pub(super) fn check_journal<E: Clone + PartialEq + std::fmt::Debug>(
    all: &[(Position, E)],
    bytes_of: impl Fn(&E) -> usize,
    node: &Node,
    watch: impl Fn(u64, usize) -> Result<super::journal::Watched<E>, Refusal>,
) {
    let limits = node.services.limits();
    let kept = trim(all, bytes_of, limits);
    let dropped = (all.len() - kept.len()).checked_sub(1).map_or(0, |last| all[last].0.counter);
    for since in 0..=node.counter + 1 {
        let expected: Vec<_> = kept.iter().filter(|(at, _)| at.counter > since).cloned().collect();
        if since < dropped {
            assert_eq!(watch(since, usize::MAX), Err(Refusal::Forgotten { since, oldest: dropped }));
            continue;
        }
        let whole = watch(since, usize::MAX).unwrap();
        assert_eq!(whole.events, expected);
        assert_eq!(whole.next, since.max(node.counter));
        let (mut received, mut next) = (Vec::new(), since);
        while next < node.counter {
            let part = watch(next, 1).unwrap();
            assert!(part.next > next && part.events.len() <= 1);
            received.extend(part.events);
            next = part.next;
        }
        assert_eq!(received, expected);
    }
}

/// Models which events a journal retains: after each new event, it drops the oldest ones until the rest fit the limits.
fn trim<E: Clone>(all: &[(Position, E)], bytes_of: impl Fn(&E) -> usize, limits: &Limits) -> Vec<(Position, E)> {
    let mut kept: Vec<(Position, E)> = Vec::new();
    for event in all {
        kept.push(event.clone());
        while kept.len() as u64 > limits.events
            || kept.iter().map(|(_, event)| bytes_of(event) as u64).sum::<u64>() > limits.events_bytes
        {
            kept.remove(0);
        }
    }
    kept
}

/// Any entry, from a small set of names so that entries conflict.
fn any_entry() -> impl Strategy<Value = Vec<u8>> {
    let request = proptest::option::of((0..5_u8, 0..6_u64));
    let fence = proptest::option::of((0..6_u64, proptest::option::of(0..3_u8)));
    (0..31_u8, 0..4_u8, 0..3_u8, "[a-z\n]{0,9}", request, fence, 0..400_u64).prop_map(
        |(kind, name, owner, text, request, fence, time_ms)| {
            let (name, owner) = (format!("name{name}"), format!("owner{owner}"));
            let (name, owner, text) = (name.as_str(), owner.as_str(), text.as_str());
            let client = request.map(|(client, sequence)| (format!("client{client}"), sequence));
            let lock = fence.and_then(|(_, lock)| lock).map(|lock| format!("name{lock}"));
            let fence = fence.map(|(token, _)| Fence { token, lock: lock.as_deref() });
            let (id, ttl_ms, wait_ms, token) = (time_ms % 6, time_ms % 110, time_ms % 70, Some(time_ms % 4));
            // Session IDs are log indexes, so small numbers may name open sessions.
            let session = SessionKey { id: time_ms % 9, caller: None };
            let shares = [Share::Alone, Share::Shared, Share::Holders(2), Share::Together(2), Share::Items];
            let share = shares[text.len() % shares.len()];
            let compare = vec![Comparison::Version { key: name, version: id }];
            let put = |key, value| Operation::Write(Action::KvPut { key, value, fence: None });
            let then = vec![put(name, text), put(text, name), Operation::Get { key: name }];
            let body = Txn { compare, then, otherwise: vec![put(owner, text)] }.encode();
            let put_for = |key, lease| Action::KvPutFor { key, value: text, version: None, lease, fence: None };
            let leased = [put_for(name, Lease::Time(ttl_ms)), put_for(owner, Lease::Session(session))];
            let leased = Txn { then: leased.map(Operation::Write).to_vec(), ..Txn::default() };
            let leased_body = leased.encode();
            let action = match kind {
                0 => Action::KvPut { key: name, value: text, fence },
                1 => Action::KvDelete { key: name, fence },
                2 => Action::KvCas { key: name, version: id, value: text, fence },
                3 => Action::BoardPost { text },
                4 => Action::BoardModify { id, text },
                5 => Action::BoardDelete { id },
                6 => Action::FileCreate { name, fence },
                7 => Action::FileAppend { name, text, fence },
                8 => Action::FileDelete { name, fence },
                9 | 10 => Action::LockAcquire { name, owner, ttl_ms, wait_ms },
                11 => Action::LockRenew { name, owner, token: token.filter(|token| *token > 1), ttl_ms: Some(ttl_ms) },
                12 => Action::LockRelease { name, owner, token: token.filter(|token| *token > 1) },
                13 => Action::LockAcquire { name, owner: text, ttl_ms, wait_ms },
                14 => Action::KvPut { key: text, value: name, fence },
                15 => {
                    let bytes = Some(time_ms % 30).filter(|bytes| *bytes > 9);
                    Action::KvLimit { change: KvLimitsChange { keys: Some(id), bytes, value_bytes: token } }
                }
                16 => Action::SessionOpen { name: (id > 2).then_some(name), caller: None, ttl_ms },
                17 => Action::SessionClose { session },
                18 => Action::SessionExpire { id: session.id },
                19 => Action::KvPutFor { key: name, value: text, version: None, lease: Lease::Session(session), fence },
                20 => Action::KvPutFor { key: name, value: text, version: Some(id), lease: Lease::Time(ttl_ms), fence },
                21 => Action::LockShare { name, owner, wait_ms, lease: Lease::Session(session), share },
                29 => Action::LockTakeFor { name, owner, wait_ms, session },
                22 => Action::Txn { body: &body, fence },
                30 => leased.action(&leased_body, fence),
                23 => {
                    let history = HistoryChange {
                        history_ms: Some(ttl_ms + 1),
                        history_bytes: Some(100 * id + 1),
                        compact: token.filter(|token| *token > 1),
                    };
                    Action::KvHistory { limits: KvLimitsChange::default(), history }
                }
                24 => Action::QueuePut { name, value: text, fence },
                25 => Action::QueueAck { name, token: id },
                26 | 27 => Action::LockShare { name, owner, wait_ms, lease: Lease::Time(ttl_ms), share },
                28 => Action::LockSteal { name, owner, ttl_ms },
                _ => Action::Expire,
            };
            let request = client.as_ref().map(|(client, sequence)| RequestKey { client, sequence: *sequence });
            Command { request, time_ms, author: 8000, action }.encode()
        },
    )
}

/// Any log, with realistic log times: most entries are only a little later than the previous one.
fn any_log() -> impl Strategy<Value = Vec<Vec<u8>>> {
    proptest::collection::vec((any_entry(), 0..20_u64), 0..60).prop_map(|entries| {
        let mut time_ms = 0;
        entries
            .into_iter()
            .map(|(mut bytes, later)| {
                time_ms += later;
                stamp(&mut bytes, time_ms);
                bytes
            })
            .collect()
    })
}

proptest! {
    /// Compares three replicas of one log: one is repeatedly restored from its snapshot, one never is, and one is
    /// cloned midway.
    #[test]
    fn restored_replicas_stay_equal(log in any_log(), snapshots in any::<u64>(), cloned_at in 0..60_usize) {
        let (mut one, mut other) = (Node::with_small_limits(), Node::with_small_limits());
        let mut clone = None;
        for (number, bytes) in log.iter().enumerate() {
            if number == cloned_at {
                clone = Some((one.services.clone(), one.services.snapshot(), one.services.state_hash()));
            }
            prop_assert_eq!(one.apply(bytes), other.apply(bytes));
            prop_assert_eq!(&one.notices, &other.notices);
            if snapshots >> (number % 64) & 1 == 1 {
                other.restore_snapshot();
            }
            prop_assert_eq!(one.services.state_hash(), other.services.state_hash());
        }
        prop_assert_eq!(one.services.snapshot(), other.services.snapshot());
        if let Some((clone, snapshot, hash)) = clone {
            prop_assert_eq!(clone.snapshot(), snapshot);
            prop_assert_eq!(clone.state_hash(), hash);
        }
    }

    /// Different states have different hashes.
    #[test]
    fn distinct_states_have_distinct_hashes(log in any_log()) {
        let mut node = Node::with_small_limits();
        let mut hashes = vec![node.services.state_hash()];
        for bytes in &log {
            node.apply(bytes);
            hashes.push(node.services.state_hash());
        }
        hashes.sort_unstable();
        hashes.dedup();
        prop_assert_eq!(hashes.len(), log.len() + 1);
    }

    #[test]
    fn commands_round_trip(bytes in any_entry(), time_ms: u64) {
        let command = Command::decode(&bytes).unwrap();
        prop_assert_eq!(command.encode(), bytes.clone());
        let mut stamped = bytes.clone();
        stamp(&mut stamped, time_ms);
        prop_assert_eq!(Command::decode(&stamped).unwrap(), Command { time_ms, ..command });
        raise(&mut stamped);
        prop_assert_eq!(Command::decode(&stamped).unwrap(), Command { time_ms, ..command });
        for end in 0..bytes.len() {
            prop_assert!(Command::decode(&bytes[..end]).is_err());
        }
        prop_assert!(Command::decode(&[bytes, vec![0]].concat()).is_err());
    }

    #[test]
    fn replies_round_trip(log in any_log()) {
        let mut node = Node::with_small_limits();
        for bytes in &log {
            let reply = node.apply(bytes);
            let encoded = reply.encode();
            prop_assert_eq!(Reply::decode(&encoded).unwrap(), reply);
            prop_assert!(Reply::decode(&[encoded, vec![0]].concat()).is_err());
        }
    }

    #[test]
    fn arbitrary_entries_apply_deterministically_without_panic(log in any_log(), entries in proptest::collection::vec(any::<Vec<u8>>(), 1..20), flip in any::<(usize, u8)>()) {
        let (mut node, mut other) = (Node::with_small_limits(), Node::with_small_limits());
        for mut bytes in entries.into_iter().chain(log) {
            if !bytes.is_empty() {
                let offset = flip.0 % bytes.len();
                bytes[offset] ^= flip.1;
            }
            prop_assert_eq!(node.apply(&bytes), other.apply(&bytes));
            prop_assert_eq!(node.services.state_hash(), other.services.state_hash());
            _ = Reply::decode(&bytes);
            prop_assert!(Services::restore(&bytes).is_err());
        }
    }

    /// A corrupt snapshot is refused, unless it still decodes to the same state.
    #[test]
    fn corrupt_snapshots_are_detected(log in any_log(), offset: usize, flip in 1..=255_u8, cut: usize) {
        let mut node = Node::with_small_limits();
        for bytes in &log {
            node.apply(bytes);
        }
        let whole = node.services.snapshot();
        let mut corrupted = whole.to_vec();
        let offset = offset % corrupted.len();
        corrupted[offset] ^= flip;
        if let Ok(restored) = Services::restore_with_limits(&corrupted, small()) {
            prop_assert_eq!(restored.snapshot(), whole.clone());
        }
        prop_assert!(Services::restore(&whole[..cut % whole.len()]).is_err());
        prop_assert!(Services::restore(&[&whole[..], &[0]].concat()).is_err());
    }

    /// With small limits, nothing outgrows them, however long the log is.
    #[test]
    #[ignore = "slow"]
    fn state_is_bounded(log in proptest::collection::vec(any_entry(), 200..201)) {
        let mut node = Node::with_small_limits();
        for bytes in &log {
            node.apply(bytes);
        }
        prop_assert!(node.services.snapshot().len() < 3000, "{}", node.services.snapshot().len());
    }
}

#[test]
fn a_write_with_several_fences_needs_all_of_them() {
    let mut node = Node::default();
    let fences = ["a", "b", "c"].map(|name| {
        node.run(Action::LockTake { name, owner: "me", ttl_ms: 1000, wait_ms: 0, token: None });
        Fence { token: node.services.lock(name)[0].token, lock: Some(name) }
    });
    let put = |first, further: &[Fence<'_>]| {
        let action = Action::KvPut { key: "k", value: "<int>1</int>", fence: first };
        let mut bytes = Command { request: None, time_ms: 0, author: 1, action }.encode();
        add_fences(&mut bytes, further);
        bytes
    };
    let bytes = put(Some(fences[0]), &fences[1..]);
    assert_eq!((bytes[0], put(Some(fences[0]), &[])[0]), (14, 1), "only further fences wait for an upgrade");
    assert!(!matches!(node.apply(&bytes), Reply::Refused(_)));
    assert_eq!(node.apply(&put(None, &fences)), Reply::Refused(Refusal::Malformed));
    node.run(Action::LockRelease { name: "c", owner: "me", token: Some(fences[2].token) });
    assert!(matches!(node.apply(&bytes), Reply::Refused(Refusal::TokenOld { .. })));
}

#[test]
fn unknown_format_versions_are_refused() {
    let mut node = Node::default();
    let mut bytes = Command { request: None, time_ms: 5, author: 1, action: Action::BoardPost { text: "x" } }.encode();
    bytes[0] += 1;
    assert_eq!(node.apply(&bytes), Reply::Refused(Refusal::Malformed));
    assert_eq!(node.services.time_ms(), 0);
    let mut snapshot = node.services.snapshot().to_vec();
    snapshot[3] += 1;
    assert_eq!(Services::restore(&snapshot).unwrap_err(), RestoreError::Version);
}

/// An empty entry, such as the first of an epoch, changes nothing but the applied position.
#[test]
fn empty_entry_only_advances_position() {
    let mut node = Node::default();
    assert_eq!(node.apply(&[]), Reply::Ticked);
    assert_eq!(node.services.applied(), node.at());
    assert_eq!(node.services.kv_watch("", 0, 10).unwrap().next, 1);
}

/// The state hash is part of the snapshot format, and must be the same in every run and build. If the hash has to
/// change, the snapshot's version must change too.
#[test]
fn state_hash_matches_its_recorded_value() {
    let mut node = Node::default();
    node.run(Action::KvPut { key: "k", value: "<int>5</int>", fence: None });
    node.run(Action::LockAcquire { name: "l", owner: "o", ttl_ms: 10, wait_ms: 0 });
    node.command(Some(("c", 1)), 3, Action::FileCreate { name: "f", fence: None });
    assert_eq!(format!("{:016x}", node.services.state_hash()), "3497121c206fe599");
}
