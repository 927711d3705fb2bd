//! A sample of every message between nodes, with each optional member present once and absent once.

mod complete;
mod overlays;

use std::sync::Arc;

use synod_protocol::bully::{
    Announcement, Answer, Election, Heartbeat, Message as Bully, Rank, TextbookKind, TextbookMessage,
};
use synod_protocol::durable::InstanceState;
use synod_protocol::eventual::Message as Eventual;
use synod_protocol::eventual::message::{Ask, Have, Spread, Tell};
use synod_protocol::eventual::state::{Operation, Stamp};
use synod_protocol::log::entries::{Command, Entry};
use synod_protocol::log::members::{Change, ChangeRefusal, Membership};
use synod_protocol::log::{EpochStart, LogSummary, Message as Log, Piece};
use synod_protocol::paxos::{Batch, Message as Paxos, learner};
use synod_protocol::recovery::Message as Recovery;
use synod_protocol::recovery::message::{self, Inquiry, InquiryResponse, Page};
use synod_protocol::recovery::state::{BootId, Part};
use synod_protocol::register::state::Timestamped;
use synod_protocol::register::{self, Message as Register, Timestamp};
use synod_protocol::service::sessions::SessionIds;
use synod_protocol::strong::Message as Call;
use synod_protocol::types::{Ballot, Instance, NodeId, Value};
use synod_protocol::{Message, overlay};

fn node() -> NodeId {
    NodeId::new(8000).unwrap()
}

fn ballot() -> Ballot {
    Ballot { round: 7, node: node() }
}

fn value() -> Value {
    Value::new("<string>a &lt; b</string>")
}

/// A batch with every message that can be in one.
fn batch() -> Paxos {
    let (instance, ballot) = (Instance::default, ballot());
    let fast = Ballot { round: 0, node: NodeId::GUEST };
    Paxos::Batch(Batch(vec![
        Paxos::Prepare { instance: instance(), ballot },
        Paxos::Promise { instance: instance(), ballot, accepted: None },
        Paxos::Promise { instance: instance(), ballot, accepted: Some((fast, value())) },
        Paxos::Accept { instance: instance(), ballot, value: value() },
        Paxos::Accepted { instance: instance(), ballot },
        Paxos::Reject { instance: instance(), ballot: fast, promised: ballot },
        Paxos::Commit { instance: instance(), ballot, value: value() },
        Paxos::Offer { instance: instance(), ballot: fast, value: value(), tag: u64::MAX },
        Paxos::Vote { instance: instance(), tag: 1, accepted: true },
    ]))
}

/// The request messages of single-decree Paxos.
pub(crate) fn paxos() -> Vec<Message> {
    let (instance, ballot, value) = (Instance::default(), ballot(), value());
    let named: Instance = "a name".parse().unwrap();
    let open = vec![instance.clone(), named.clone()];
    let asks = [
        learner::Ask::default(),
        learner::Ask { life: Some(u64::MAX >> 1), after: 4, count: 9, digest: u64::MAX >> 2, open, ..<_>::default() },
        learner::Ask { after_digest: Some(3), prefixes: vec![(5, 1 << 40)], batches: true, ..<_>::default() },
    ];
    let messages = [
        Paxos::Prepare { instance: instance.clone(), ballot },
        Paxos::Prepare { instance: named.clone(), ballot },
        Paxos::Accept { instance: named.clone(), ballot, value: value.clone() },
        Paxos::Commit { instance, ballot, value },
        batch(),
    ];
    messages.into_iter().chain(asks.map(Paxos::Learn)).chain([chosen_and_query()]).map(Message::from).collect()
}

fn chosen_and_query() -> Paxos {
    Paxos::Batch(Batch(vec![
        Paxos::Chosen { instance: Instance::default(), ballot: ballot(), hash: 1 << 100 },
        Paxos::Query { instance: Instance::default(), tag: 7, has_learned: false },
    ]))
}

/// The response messages of single-decree Paxos, each paired with a matching request.
pub(crate) fn paxos_responses() -> Vec<(Message, Message)> {
    let (instance, ballot, value) = (Instance::default(), ballot(), value());
    let promised = Ballot { round: 9, node: node() };
    let prepare = Paxos::Prepare { instance: instance.clone(), ballot };
    let accept = Paxos::Accept { instance: instance.clone(), ballot, value: value.clone() };
    let commit = Paxos::Commit { instance: instance.clone(), ballot, value: value.clone() };
    let reject = Paxos::Reject { instance: instance.clone(), ballot, promised };
    let promise = |accepted| Paxos::Promise { instance: instance.clone(), ballot, accepted };
    let known = learner::Known { instance: instance.clone(), ballot, value: value.clone() };
    let (decided, accepted) = (vec![known.clone()], vec![known]);
    let learned = learner::Answer { life: 5, upto: 6, more: true, decided, accepted, ..<_>::default() };
    let archived = learner::Answer { upto_digest: Some(1 << 40), batches: true, ..<_>::default() };
    let pairs = [
        (prepare.clone(), promise(None)),
        (prepare.clone(), promise(Some((ballot, value)))),
        (prepare, reject.clone()),
        (accept.clone(), Paxos::Accepted { instance: instance.clone(), ballot }),
        (accept, reject),
        (commit, Paxos::Committed { instance: instance.clone(), ballot }),
        (Paxos::Learn(learner::Ask::default()), Paxos::Learned(learner::Answer::default())),
        (Paxos::Learn(learner::Ask::default()), Paxos::Learned(learned)),
        (Paxos::Learn(learner::Ask::default()), Paxos::Learned(archived)),
        (batch(), batch()),
        (
            chosen_and_query(),
            Paxos::Batch(Batch(vec![
                Paxos::Retired { prefix: instance.clone() },
                Paxos::Report { instance, tag: 7, accepted: Some(self::value()) },
            ])),
        ),
    ];
    pairs.map(|(request, response)| (request.into(), response.into())).into()
}

/// All messages except those of single-decree Paxos. Each can be sent as a request and as a response.
pub(crate) fn others() -> Vec<Message> {
    let overlays = [overlays::dht(), overlays::flood(), overlays::index()].concat().into_iter();
    let others = [bully(), eventual(), log(), log_chunks(), recovery(), register(), calls()].concat();
    others.into_iter().chain(overlays.map(|message: overlay::Message| message.into())).collect()
}

fn bully() -> Vec<Message> {
    let (epoch, number) = (ballot(), 1 << 40);
    let rank = Rank { epoch: Some(epoch), counter: 9, id: node() };
    let new = Rank { epoch: None, counter: 0, id: node() };
    let heartbeat = Heartbeat {
        rank,
        coordinator: Some(epoch),
        hears_coordinator: true,
        eligible: true,
        hears: [node(), NodeId::new(8001).unwrap()].into(),
        asks: false,
        version: 2,
        time: None,
        quiet: true,
    };
    let lonely = Heartbeat {
        rank: new,
        coordinator: None,
        hears_coordinator: false,
        eligible: false,
        hears: [].into(),
        asks: true,
        version: 0,
        time: None,
        quiet: false,
    };
    let messages = [
        Bully::Answer(Answer { number, ok: Some(node()), coordinator: Some(epoch) }),
        Bully::Answer(Answer { number, ok: None, coordinator: None }),
        Bully::Coordinator(Announcement { epoch }),
        Bully::Election(Election { rank, number, forced: true }),
        Bully::Election(Election { rank: new, number, forced: false }),
        Bully::Heartbeat(heartbeat),
        Bully::Heartbeat(lonely),
        Bully::Resign(Announcement { epoch }),
        Bully::Textbook(TextbookMessage { kind: TextbookKind::Won, switches: 1, choice: Some(node()) }),
    ];
    messages.map(Message::from).into()
}

fn eventual() -> Vec<Message> {
    let have = Have {
        clock: 9,
        versions: "8000:9,8001:4".parse().unwrap(),
        forgotten: "8001:3".parse().unwrap(),
        digest: 1 << 61,
    };
    let blank = Have { clock: 0, versions: Default::default(), forgotten: Default::default(), digest: 0 };
    let (id, stamp) = (Stamp { clock: 2, server: node() }, Stamp { clock: 9, server: node() });
    let operation = Operation { id, stamp, text: Some(Arc::from("a < b\r\n")) };
    let deleted = Operation { text: None, ..operation.clone() };
    let (after, era, repair) = (Some(id), 1 << 61, 7);
    let operations = vec![operation.clone(), deleted.clone()];
    let first = Tell { have: have.clone(), repair, after, era, whole: true, operations, more: true, newcomer: false };
    let end = Tell { have: blank.clone(), after: None, whole: false, operations: vec![], more: false, ..first };
    let messages = [
        Eventual::Ask(Ask { have: blank, repair, whole: false, after: None }),
        Eventual::Ask(Ask { have: have.clone(), repair, whole: true, after }),
        Eventual::Have(have.clone()),
        Eventual::Spread(Spread { have: have.clone(), previous: 0, operation }),
        Eventual::Spread(Spread { have: have.clone(), previous: 8, operation: deleted }),
        Eventual::Tell(first),
        Eventual::Tell(end.clone()),
        Eventual::Tell(Tell { newcomer: true, ..end }),
    ];
    messages.map(Message::from).into()
}

fn members() -> Option<Arc<Membership>> {
    Membership::new([(node(), Arc::from("127.0.0.1:8000"))].into()).map(Arc::new)
}

/// One log entry of each kind.
fn entries() -> Vec<Entry> {
    let noop = Entry::after(3, ballot(), Command::Noop);
    let service = Entry::after(noop.hash, ballot(), Command::Service(Arc::from(&b"\0\xffabc"[..])));
    let members = Entry::after(service.hash, ballot(), Command::Members(members().unwrap()));
    vec![noop, service, members]
}

fn log() -> Vec<Message> {
    let (epoch, entries, hash) = (ballot(), entries(), u64::MAX - 5);
    let holds = LogSummary { accepted: Some(epoch), length: 2, committed: 1 };
    let nothing = LogSummary { accepted: None, length: 0, committed: 0 };
    let (accepted, length, start) = (Some(epoch), 3, 4);
    let began = Some(EpochStart { accepted, length, start });
    let from_empty = Some(EpochStart { accepted: None, length, start });
    let messages = [
        Log::Accept { epoch, began, after: 4, hash, entries: entries.clone(), committed: 3 },
        Log::Accept { epoch, began: from_empty, after: 4, hash, entries, committed: 3 },
        Log::Accept { epoch, began: None, after: 4, hash, entries: vec![], committed: 3 },
        Log::Accepted { epoch, length: None },
        Log::Accepted { epoch, length: Some(1 << 40) },
        Log::Confirm { epoch, round: 4 },
        Log::Confirmed { epoch, round: 4 },
        Log::Lead { epoch },
        Log::Prepare { epoch },
        Log::Promise { epoch, holds: nothing, votes: false, members: None, previous: None },
        Log::Promise { epoch, holds, votes: true, members: members(), previous: None },
        Log::Promise { epoch, holds, votes: true, members: members(), previous: members() },
        Log::Reject { epoch, promised: Ballot { round: 9, node: node() } },
    ];
    messages.map(Message::from).into()
}

fn log_chunks() -> Vec<Message> {
    let (epoch, hash, offset, slot) = (Some(ballot()), u64::MAX - 5, 7, 12);
    let rows = |members, next| Piece::Rows { slot, hash, offset, rows: vec![0, 255], next, members };
    let messages = [
        Log::Fetch { epoch, after: 4, offset, rows: vec![12, 0] },
        Log::Fetch { epoch: None, after: 4, offset: 0, rows: vec![] },
        Log::Fetched { epoch: None, piece: Piece::Entries { after: 4, entries: entries() } },
        Log::Fetched { epoch, piece: Piece::Entries { after: 4, entries: vec![] } },
        Log::Fetched { epoch, piece: rows(members(), Some(vec![12, 0])) },
        Log::Fetched { epoch: None, piece: rows(None, None) },
    ];
    messages.map(Message::from).into()
}

fn recovery() -> Vec<Message> {
    let life = BootId { incarnation: 5 << 32, start: 3, nonce: u64::MAX >> 1, progress: 900 };
    let (incarnation, ballot) = (life.incarnation, ballot());
    let response = |part, page| InquiryResponse {
        is_new_to_board: false,
        is_directory_check: false,
        seen: Vec::new(),
        is_salvaged: false,
        retired: Vec::new(),
        part,
        incarnation,
        after: None,
        page,
        learned: None,
        referral: None,
    };
    let told = |part, page| Recovery::Told(response(part, page));
    let held = Timestamped { timestamp: Timestamp { counter: 3, node: node() }, value: value() };
    let (accepted, decided) = (Some((ballot, value())), Some((ballot, value())));
    let known = InstanceState { promised: Some(ballot), accepted, is_inherited: false, decided };
    let rows = vec![(Instance::default(), known), ("x".parse().unwrap(), InstanceState::default())];
    let holds = LogSummary { accepted: Some(ballot), length: 7, committed: 6 };
    let log = message::Log { promised: Some(ballot), holds, hash: u64::MAX - 3, members: members(), previous: None };
    let holds = LogSummary { accepted: None, length: 0, committed: 0 };
    let no_log = message::Log { promised: None, holds, hash: 0, members: None, previous: None };
    let last = Page::Single { rows: vec![], more: false };
    let last = InquiryResponse { after: Some("x".into()), ..response(Part::Single, Some(last)) };
    let referral = Some(Box::new(message::Referral { members: members(), initial: members() }));
    let seen = vec![message::SeenBoot { node: node(), life, progress: 1000 }];
    let messages = [
        Recovery::Blank,
        Recovery::Memory { blank: true, is_invited: true, life: Some(life), initial: members() },
        Recovery::Memory { blank: false, is_invited: false, life: None, initial: None },
        Recovery::Remember { life, progress: 1000 },
        Recovery::Progress { batches: 7 },
        Recovery::Probe { life, is_listed: true },
        Recovery::Present { life, serves: true, is_listed: false },
        Recovery::Refused { life, is_duplicate: true, is_current: true },
        Recovery::Compare { digests: Box::default() },
        Recovery::Compared { verdict: Default::default() },
        Recovery::Inquire(Inquiry { part: Part::Single, incarnation, after: None, learn: None, is_forced: false }),
        Recovery::Inquire(Inquiry {
            part: Part::Register,
            incarnation,
            after: Some("name".into()),
            learn: None,
            is_forced: false,
        }),
        told(Part::Single, Some(Page::Single { rows, more: true })),
        Recovery::Told(last),
        told(Part::Register, Some(Page::Held { rows: vec![("r".into(), held)], more: false })),
        told(Part::Log, Some(Page::Log(Box::new(log)))),
        told(Part::Log, Some(Page::Log(Box::new(no_log)))),
        told(Part::Board, Some(Page::Nothing)),
        told(Part::Overlay, None),
        told(Part::Overlay, Some(Page::Keys { rows: overlays::items(), more: true })),
        Recovery::Told(InquiryResponse { referral, ..response(Part::Log, None) }),
        Recovery::Inquire(Inquiry {
            part: Part::Single,
            incarnation,
            after: None,
            learn: Some(Box::default()),
            is_forced: true,
        }),
        Recovery::Told(InquiryResponse { is_directory_check: true, seen, ..response(Part::Log, None) }),
        Recovery::Told(InquiryResponse { learned: Some(Box::default()), ..response(Part::Single, None) }),
    ];
    messages.map(Message::from).into()
}

fn register() -> Vec<Message> {
    let held = Timestamped { timestamp: Timestamp { counter: 3, node: node() }, value: value() };
    let (call, name, timestamp) = (1 << 61, Arc::<str>::from(""), held.timestamp);
    let messages = [
        Register::Held(register::Answer { call, held: None }),
        Register::Held(register::Answer { call, held: Some(held.clone()) }),
        Register::Query(register::Query { call, name: name.clone() }),
        Register::Store(register::Store { call, name, held }),
        Register::Stored(register::Stored { call, timestamp }),
    ];
    messages.map(Message::from).into()
}

/// Client calls forwarded to the leader, and their results.
fn calls() -> Vec<Message> {
    let (id, node) = (1 << 50, node());
    let reasons = [
        ChangeRefusal::Member,
        ChangeRefusal::AddressTaken,
        ChangeRefusal::NoMember,
        ChangeRefusal::Last,
        ChangeRefusal::Full,
        ChangeRefusal::Busy,
        ChangeRefusal::Silent,
        ChangeRefusal::NoMajority,
    ];
    let messages = [
        Call::Answer { id, epoch: None, reply: Some(vec![1, 2]) },
        Call::Answer { id, epoch: None, reply: None },
        Call::Answer { id, epoch: Some(Ballot { round: 7, node }), reply: None },
        Call::AskRead { id },
        Call::Change { id, change: Change::Add { node, address: Arc::from("h:1") } },
        Call::Change { id, change: Change::Learn { node, address: Arc::from("h:1") } },
        Call::Change { id, change: Change::Remove { node } },
        Call::Change { id, change: Change::Update { node, address: Arc::from("h:1") } },
        Call::Forward { id, epoch: Ballot { round: 7, node }, first: None, command: vec![9] },
        Call::Forward { id, epoch: Ballot { round: 7, node }, first: Some(3), command: vec![9] },
        Call::Renew { id, sessions: SessionIds::One(12), caller: None },
        Call::Renew { id, sessions: SessionIds::One(12), caller: Some("ann".to_owned()) },
        Call::Renew { id, sessions: SessionIds::Many([12, 13].into()), caller: None },
        Call::ReadAt { id, slot: None },
        Call::ReadAt { id, slot: Some(12) },
        Call::Transfer { node },
        Call::Copied { number: 17 },
    ];
    let unchanged = reasons.map(|why| Call::Unchanged { id, why });
    messages.into_iter().chain(unchanged).map(Message::from).collect()
}
