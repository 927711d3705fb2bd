//! A node's responses, and the votes that it counts, when another node has lost its state.

use std::collections::{BTreeMap, BTreeSet};

use super::*;
use crate::log::entries::{Command, Entries};
use crate::log::members::Membership;
use crate::log::{self, Holding};
use crate::recovery::message::{Inquiry, InquiryResponse, Log, Message as Memories, Page, Referral};
use crate::recovery::state::{BootId, Corruption, DurableState, Part, PeerState, Record as Saved};
use crate::recovery::{Identity, StartContext};

/// The incarnation of a node that has lost its memory once.
const LOST: u64 = 1 << 32;

/// Sends a recovery message from node 2, which has lost its memory, to a node with this memory; returns the answer.
fn answered(recovery: DurableState, message: Memories) -> Option<Memories> {
    let life = BootId { incarnation: LOST, start: 1, ..BootId::default() };
    let heard = [(node(2), PeerState { life, progress: 0 })].into();
    let durable = Durable { recovery: DurableState { heard, ..recovery }, ..Durable::default() };
    let members = Members::new((1..=3).map(node)).unwrap();
    let mut host = Host::new(node(1), members, Options::default(), durable, 7);
    let identity = Some(Arc::new(Identity { life, ..Identity::default() }));
    let sender = Sender { identity, ..of(2, host.generation()) };
    effects(&mut host, |host, out| host.on_message(sender, message.into(), out)).into_iter().find_map(|effect| {
        match effect {
            Effect::Send { message: Message::Recovery(message), .. } => Some(message),
            _ => None,
        }
    })
}

#[test]
pub(crate) fn who_has_forgotten_a_part_tells_nothing_of_it() {
    for forgotten in [false, true] {
        let memory = DurableState {
            forgotten: forgotten.then_some(Part::Single).into_iter().collect(),
            ..DurableState::default()
        };
        let inquiry = Inquiry { part: Part::Single, incarnation: LOST, after: None, learn: None, is_forced: false };
        match answered(memory, Memories::Inquire(inquiry)) {
            Some(Memories::Told(told)) => assert_eq!(told.page.is_none(), forgotten),
            other => panic!("{other:?}"),
        }
    }
}

/// Otherwise a new node and a damaged one would convince each other that the cluster is new.
#[test]
pub(crate) fn who_has_found_damage_does_not_say_that_it_has_no_memory() {
    for damaged in [false, true] {
        let damage = Corruption { table: "promises".to_owned(), what: "all".to_owned(), at: String::new() };
        let damages = damaged.then_some(damage).into_iter().collect();
        let answer = answered(DurableState { damages, ..DurableState::empty() }, Memories::Blank);
        assert!(matches!(answer, Some(Memories::Memory { blank, .. }) if blank != damaged), "{answer:?}");
    }
}

/// The empty disk may have replaced one with votes.
#[test]
fn corruption_of_an_empty_disk_lets_no_part_vote() {
    let damage = Corruption { table: "node".to_owned(), what: "a row".to_owned(), at: String::new() };
    let parts = [None].into_iter().chain(Part::ALL.map(Some));
    for (forgotten, joins) in parts.flat_map(|part| [(part, false), (part, true)]) {
        let (forgotten, damages) = (forgotten.into_iter().collect(), vec![damage.clone()]);
        let recovery = DurableState { forgotten, damages, ..DurableState::empty() };
        let mut durable = Durable { recovery, ..Durable::default() };
        durable
            .begin(StartContext { joins, ..StartContext::default() })
            .iter()
            .for_each(|record| durable.apply(record));
        let host = Host::new(node(1), Members::new((1..=3).map(node)).unwrap(), Options::default(), durable, 7);
        assert_eq!(Part::ALL.map(|part| host.recovery().is_forgotten(part)), Part::ALL.map(|_| true));
    }
}

/// The page with the epochs is stale, the one with the entries is not.
#[test]
pub(crate) fn an_epoch_older_than_the_entries_is_noticed_at_the_start() {
    let ballot = |round| Some(Ballot { round, node: node(2) });
    for (accepted, is_noticed) in [(ballot(2), false), (ballot(1), true)] {
        let mut durable = Durable::default();
        durable.log.proven = true;
        durable.log.entries.append(ballot(2).unwrap(), Command::Noop);
        (durable.log.promised, durable.log.accepted) = (ballot(2), accepted);
        durable.begin(StartContext::default()).iter().for_each(|record| durable.apply(record));
        assert_eq!(durable.recovery.forgotten.contains(&Part::Log), is_noticed);
    }
}

/// A restart does not tell a node what it sent in this generation before it lost its memory. But a node that has not
/// lost it must accept posts at once, or a new lab would not work right after a restart.
#[test]
fn a_node_that_was_forgetful_is_so_after_a_restart() {
    for forgotten in [BTreeSet::new(), [Part::Board].into()] {
        let recovery = DurableState { forgotten: forgotten.clone(), ..DurableState::default() };
        let durable = Durable { generation: 2, followed: true, recovery, ..Durable::default() };
        let options = Options { lab: true, registry: registry::Options::all(), ..Options::default() };
        let mut host = Host::new(node(1), Members::new((1..=3).map(node)).unwrap(), options, durable, 7);
        effects(&mut host, Host::restart);
        assert_eq!((host.generation(), host.protocol::<Eventual>().unwrap().is_newcomer()), (2, !forgotten.is_empty()));
    }
}

/// Otherwise it would remind a node of a restored cluster of a life that the node of the same id had in the old one,
/// and that node would give up its memory.
#[test]
fn who_begins_in_another_generation_has_heard_no_node_there() {
    let life = |nonce| BootId { start: 1, nonce, ..BootId::default() };
    let mut durable = Durable::empty();
    durable.apply(&Record::Recovery(Saved::Hear { node: node(2), heard: PeerState { life: life(1), progress: 9 } }));
    let begin = durable.begin_in(7).unwrap();
    begin.iter().for_each(|record| durable.apply(record));
    let mut host = Host::new(node(1), Members::new((1..=3).map(node)).unwrap(), Options::default(), durable, 7);
    let sender = Sender { identity: Some(Arc::new(Identity { life: life(2), ..Identity::default() })), ..of(2, 7) };
    let done = effects(&mut host, |host, out| host.on_message(sender, Message::Elsewhere, out));
    assert!(matches!(done[..], [Effect::Save(_)]), "{done:?}");

    let mut durable = Durable::default();
    durable.apply(&Record::Promise { instance: Instance::default(), ballot: ballot(4, 1) });
    assert_eq!(durable.begin_in(7), None, "it has promised something");
}

/// A promise from before a loss of memory does not count: only later messages are based on what the node will remember.
#[test]
pub(crate) fn promises_of_before_a_loss_do_not_count() {
    count_promises(&[(2, LOST, false)]);
}

#[test]
pub(crate) fn nor_do_they_if_another_node_tells_of_the_loss() {
    count_promises(&[(4, 0, true)]);
}

/// Found by reading: the loss was saved, so it was no news to later messages; but the protocols had not been told.
#[test]
pub(crate) fn nor_if_that_node_is_not_heard_itself() {
    count_promises(&[(5, LOST, false), (5, 0, true)]);
}

/// The sender of a message, in an incarnation; `tells` whether it knows that the second node has lost its memory.
fn in_life(host: &Host, (from, incarnation, tells): (u32, u64, bool)) -> Sender {
    let incarnations = tells.then_some((node(2), LOST)).into_iter().collect::<BTreeMap<_, _>>();
    let life = BootId { incarnation, start: 1, ..BootId::default() };
    Sender {
        identity: Some(Arc::new(Identity { life, incarnations, ..Identity::default() })),
        ..of(from, host.generation())
    }
}

/// The second node promises, and messages of these senders then show that it has lost its memory.
fn count_promises(news: &[(u32, u64, bool)]) {
    let members = Members::new((1..=5).map(node)).unwrap();
    let mut host = Host::new(node(1), members, Options::default(), Durable::default(), 7);
    let (instance, value) = (Instance::default(), Value::new("red"));
    let ask = Ask::Propose(Proposal { instance, value, impatient: 0, ballot_ticks: None });
    let mut said = heard_by_itself(&mut host, |host, out| _ = host.ask(RequestId(1), ask, 1000, out));
    let ballot = said.iter().find_map(|message| match message {
        Message::Paxos(paxos::Message::Prepare { ballot, .. }) => Some(*ballot),
        _ => None,
    });
    let promise = paxos::Message::Promise { instance: Instance::default(), ballot: ballot.unwrap(), accepted: None };
    let promise = Message::from(promise);
    let mut accepts = |sender, message: &Message| {
        let sender = in_life(&host, sender);
        said = heard_by_itself(&mut host, |host, out| host.on_message(sender, message.clone(), out));
        said.iter().any(|message| matches!(message, Message::Paxos(paxos::Message::Accept { .. })))
    };
    assert!(!accepts((2, 0, false), &promise), "two of five");
    for sender in news {
        assert!(!accepts(*sender, &Message::Elsewhere));
    }
    assert!(!accepts((3, 0, true), &promise), "two again: the second node has forgotten its promise");
    assert!(accepts((4, 0, true), &promise));
}

/// The first of so many nodes, which has asked the others for these parts; and its disk.
fn asking(nodes: u32, parts: &[Part]) -> (Host, Durable) {
    let mut durable = Durable::default();
    durable.recovery.forgotten.extend(parts);
    durable.log.proven = !parts.contains(&Part::Log);
    let options = Options { strong: Some(strong::Options::default()), ..Options::default() };
    let mut host = Host::new(node(1), Members::new((1..=nodes).map(node)).unwrap(), options, durable.clone(), 7);
    effects(&mut host, Host::on_tick);
    (host, durable)
}

/// Found by reading: the second node answers, loses its memory, and so does not know the first one's incarnation any more. Its
/// next vote would make a majority with one that the first node has forgotten, and that no answer has.
#[test]
pub(crate) fn answers_of_before_a_loss_do_not_count() {
    let nothing = Log {
        promised: None,
        holds: Holding { accepted: None, length: 0, committed: 0 },
        hash: 0,
        members: None,
        previous: None,
    };
    let pages =
        [(Part::Single, Page::Single { rows: Vec::new(), more: false }), (Part::Log, Page::Log(Box::new(nothing)))];
    for (part, page) in pages {
        let (mut host, _) = asking(5, &[part]);
        let told = Memories::Told(InquiryResponse {
            is_salvaged: false,
            retired: Vec::new(),
            part,
            incarnation: 0,
            after: None,
            page: Some(page),
            learned: None,
            referral: None,
        });
        for (sender, is_enough) in
            [((2, 0, false), false), ((3, 0, true), false), ((4, 0, true), false), ((2, LOST, false), true)]
        {
            let sender = in_life(&host, sender);
            effects(&mut host, |host, out| host.on_message(sender, told.clone().into(), out));
            assert_eq!(host.recovery().is_forgotten(part), !is_enough, "{part}");
            effects(&mut host, Host::on_tick);
        }
    }
}

/// Found by reading: the node had heard of five entries that it may have accepted, and had no room for them. Later it got the
/// first one from its leader, and voted with that.
#[test]
pub(crate) fn a_repair_that_finds_no_room_asks_again() {
    let epoch = Ballot { round: 1, node: node(2) };
    let mut chain = Entries::default();
    (0..5).for_each(|_| chain.append(epoch, Command::Noop));
    let holds = Holding { accepted: Some(epoch), length: 5, committed: 0 };
    let page = Some(Page::Log(Box::new(Log {
        promised: Some(epoch),
        holds,
        hash: chain.last_hash(),
        members: None,
        previous: None,
    })));
    let told = Message::from(Memories::Told(InquiryResponse {
        is_salvaged: false,
        retired: Vec::new(),
        part: Part::Log,
        incarnation: 0,
        after: None,
        page,
        learned: None,
        referral: None,
    }));
    let accept = |count| {
        let (began, entries) = (Some(log::Beginning { accepted: None, length: 0, start: 1 }), chain.page(0, count, 99));
        Message::Log(log::Message::Accept { epoch, began, after: 0, hash: 0, entries, committed: 0 })
    };
    let hear = |host: &mut Host, from, message| {
        effects(host, |host, out| host.on_message(of(from, host.generation()), message, out))
    };
    let votes = |host: &Host| host.strong().unwrap().log().votes();

    let (mut host, mut durable) = asking(3, &[Part::Log]);
    for effect in [2, 3].into_iter().flat_map(|from| hear(&mut host, from, told.clone())) {
        if let Effect::Save(record) = effect {
            durable.apply(&record);
        }
    }
    assert!(durable.recovery.forgotten.is_empty());
    effects(&mut host, |host, out| _ = host.on_disk_full(durable, out));
    host.set_disk_low(false);
    hear(&mut host, 2, accept(1));
    assert!(!votes(&host));

    effects(&mut host, Host::on_tick);
    [2, 3].into_iter().for_each(|from| _ = hear(&mut host, from, told.clone()));
    hear(&mut host, 2, accept(5));
    assert!(votes(&host));
}

/// Runs an action, delivers the node's messages to itself, and returns all its messages.
fn heard_by_itself(host: &mut Host, input: impl FnOnce(&mut Host, &mut Out)) -> Vec<Message> {
    let (mut said, mut next) = (Vec::new(), effects(host, input));
    while !next.is_empty() {
        let mut own = Vec::new();
        for effect in next {
            if let Effect::Send { to, message } = effect {
                own.extend((to == node(1)).then(|| message.clone()));
                said.push(message);
            }
        }
        let generation = host.generation();
        next = own
            .into_iter()
            .flat_map(|message| effects(host, |host, out| host.on_message(of(1, generation), message, out)))
            .collect();
    }
    said
}

/// Found by simulation: a leader appended a membership change, sent it to no node, and forgot its log. Then it asked
/// only the members after that change, although its vote had counted in a quorum of the previous members.
#[test]
fn who_has_forgotten_its_log_asks_the_members_before_an_unknown_change_too() {
    let epoch = Ballot { round: 1, node: node(1) };
    let listen = |id| (node(id), Arc::from(""));
    let fewer = Membership::new([1, 2].map(listen).into()).unwrap();
    let mut durable = Durable::default();
    durable.log.entries.append(epoch, Command::Noop);
    durable.log.entries.append(epoch, Command::Members(Arc::new(fewer)));
    (durable.log.promised, durable.log.accepted) = (Some(epoch), Some(epoch));
    durable.recovery.forgotten = [Part::Log].into();
    let options = Options { strong: Some(strong::Options::default()), ..Options::default() };
    let members = Members::new((1..=3).map(node)).unwrap();
    let mut host = Host::new(node(1), members, options, durable, 7);
    let asked = (0..3).flat_map(|_| effects(&mut host, Host::on_tick)).filter_map(|effect| match effect {
        Effect::Send { to, message: Message::Recovery(Memories::Inquire(_)) } => Some(to),
        _ => None,
    });
    assert_eq!(asked.collect::<BTreeSet<_>>(), [2, 3].map(node).into());
    for from in [2, 3] {
        assert!(host.recovery().is_forgotten(Part::Log), "the answer of {from} is needed");
        let holds = Holding { accepted: None, length: 0, committed: 0 };
        let log = Box::new(Log { promised: None, holds, hash: 0, members: None, previous: None });
        let told = InquiryResponse {
            is_salvaged: false,
            retired: Vec::new(),
            part: Part::Log,
            incarnation: 0,
            after: None,
            page: Some(Page::Log(log)),
            learned: None,
            referral: None,
        };
        effects(&mut host, |host, out| host.on_message(of(from, host.generation()), Memories::Told(told).into(), out));
    }
    assert!(!host.recovery().is_forgotten(Part::Log));
}

/// Found by simulation: node 2 appended the removal of 3, and crashed. 1 and 3 replaced that entry, and chose others. Then 1
/// forgot its log, heard from 2 that there are only two members, and asked no further.
#[test]
pub(crate) fn a_third_member_is_asked_until_its_removal_is_chosen() {
    let epoch = Ballot { round: 1, node: node(2) };
    let host = |id, has_removal, committed| {
        let two = Command::Members(Arc::new(Members::new([1, 2].map(node)).unwrap().into()));
        let mut durable = Durable::default();
        durable.log.entries.append(epoch, Command::Noop);
        durable.log.entries.append(epoch, if has_removal { two } else { Command::Noop });
        (durable.log.promised, durable.log.accepted) = (Some(epoch), Some(epoch));
        (durable.log.committed, durable.log.proven) = (committed, id != 1);
        durable.recovery.forgotten.extend((id == 1).then_some(Part::Log));
        let options = Options { strong: Some(strong::Options::default()), ..Options::default() };
        Host::new(node(id), Members::new((1..=3).map(node)).unwrap(), options, durable, 7)
    };
    for (has_itself, other_has) in [(false, false), (false, true), (true, false), (true, true)] {
        for committed in [1, 2] {
            let mut recovering = host(1, has_itself, 1);
            (0..3).for_each(|_| _ = effects(&mut recovering, Host::on_tick));
            let log = host(2, other_has, committed).strong().unwrap().log().tell().unwrap();
            let told = InquiryResponse {
                is_salvaged: false,
                retired: Vec::new(),
                part: Part::Log,
                incarnation: 0,
                after: None,
                page: Some(Page::Log(Box::new(log))),
                learned: None,
                referral: None,
            };
            effects(&mut recovering, |host, out| {
                host.on_message(of(2, host.generation()), Memories::Told(told).into(), out)
            });
            let is_chosen = other_has && committed == 2;
            assert_eq!(
                recovering.recovery().is_forgotten(Part::Log),
                !is_chosen,
                "{has_itself} {other_has} {committed}"
            );
        }
    }
}

/// Both members were wiped while a third node was joining, which has the only copy of the log.
#[test]
fn an_ignored_caller_must_confirm_a_bootstrap() {
    let life = BootId { start: 1, ..BootId::default() };
    let reminder = Message::from(Memories::Remember { life: BootId::default(), progress: 0 });
    let later_incarnation = BTreeMap::from([(node(1), LOST)]);
    let ignored = [
        (prepare(1, 5), BTreeMap::new()),
        (Memories::Progress { batches: 0 }.into(), later_incarnation.clone()),
        (reminder, later_incarnation),
    ];
    for ((message, incarnations), is_unused) in ignored.iter().flat_map(|call| [(call, false), (call, true)]) {
        let (mut host, _) = asking(2, &Part::ALL);
        let identity = Identity { life, incarnations: incarnations.clone(), ..Identity::default() };
        let caller = Sender { identity: Some(Arc::new(identity)), ..of(5, host.generation()) };
        effects(&mut host, |host, out| host.on_message(caller, message.clone(), out));
        (0..100).for_each(|_| _ = effects(&mut host, Host::on_tick));
        abstain(&mut host, 2, true);
        assert!(host.recovery().is_forgotten(Part::Log), "{message:?}");

        let caller = in_life(&host, (5, 0, false));
        effects(&mut host, |host, out| host.on_message(caller, prepare(1, 5), out));
        abstain(&mut host, 5, is_unused);
        assert_eq!(host.recovery().is_forgotten(Part::Log), !is_unused, "{message:?}");
    }
}

/// A peer responds to all inquiries without any state.
fn abstain(host: &mut Host, from: u32, is_unused: bool) {
    for part in Part::ALL {
        let initial = Some(Arc::new(host.members().clone().into()));
        let referral = Some(Box::new(Referral { members: None, initial, is_unused }));
        let incarnation = host.identity().life.incarnation;
        let response = InquiryResponse {
            is_salvaged: false,
            retired: Vec::new(),
            part,
            incarnation,
            after: None,
            page: None,
            learned: None,
            referral,
        };
        let sender = in_life(host, (from, 0, false));
        effects(host, |host, out| host.on_message(sender, Memories::Told(response).into(), out));
    }
}
