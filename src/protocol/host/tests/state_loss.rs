//! A node's responses, and the votes that it counts, when another node has lost its state.

use std::assert_matches;
use std::collections::{BTreeMap, BTreeSet};

use super::*;
use crate::log::entries::{Command, Entries};
use crate::log::members::Membership;
use crate::log::{self, LogSummary};
use crate::recovery::message::{Inquiry, InquiryResponse, Log, Message as Recovery, Page};
use crate::recovery::state::{BootId, Corruption, DurableState, Part, PeerState, Record as Saved};
use crate::recovery::{Identity, StartContext};

/// The incarnation of a node that has lost its state once.
const LOST: u64 = 1 << 32;

/// Sends a recovery message from node 2, which has lost its state, to a node with this state; returns the response.
fn response_to(recovery: DurableState, message: Recovery) -> Option<Recovery> {
    let life = BootId { incarnation: LOST, start: 1, ..BootId::default() };
    let heard = [(node(2), PeerState { life, progress: 0 })].into();
    let durable = Durable { recovery: DurableState { heard, ..recovery }, ..Durable::default() };
    let mut host = Host::new(node(1), first_nodes(3), Options::default(), durable, 7);
    let identity = Some(Arc::new(Identity { life, ..Identity::default() }));
    let sender = Sender { identity, ..sent_by(2, host.generation()) };
    let (_, Message::Recovery(response)) = sent(receive(&mut host, sender, message)).next()? else { return None };
    Some(response)
}

#[test]
pub(crate) fn recovering_node_does_not_send_state_that_it_has_lost() {
    for forgotten in [false, true] {
        let mut state = DurableState::default();
        state.forgotten.extend(forgotten.then_some(Part::Single));
        let inquiry = Inquiry { part: Part::Single, incarnation: LOST, after: None, learn: None, is_forced: false };
        match response_to(state, Recovery::Inquire(inquiry)) {
            Some(Recovery::Told(response)) => assert_eq!(response.page.is_none(), forgotten),
            other => panic!("{other:?}"),
        }
    }
}

/// If a corrupt node reported itself as empty, it and a new node would both conclude that the cluster is new.
#[test]
pub(crate) fn corrupt_node_does_not_report_itself_empty() {
    for is_corrupt in [false, true] {
        let corruption = Corruption { table: "promises".to_owned(), what: "all".to_owned(), at: String::new() };
        let damages = is_corrupt.then_some(corruption).into_iter().collect();
        let response = response_to(DurableState { damages, ..DurableState::empty() }, Recovery::Blank);
        assert_matches!(response, Some(Recovery::Memory { blank, .. }) if blank != is_corrupt);
    }
}

/// The empty disk may have replaced a disk that held votes, so the node must recover before it votes.
#[test]
fn corrupt_empty_node_votes_in_no_protocol() {
    let corruption = Corruption { table: "node".to_owned(), what: "a row".to_owned(), at: String::new() };
    let parts = [None].into_iter().chain(Part::ALL.map(Some));
    for (forgotten, joins) in parts.flat_map(|part| [(part, false), (part, true)]) {
        let (forgotten, damages) = (forgotten.into_iter().collect(), vec![corruption.clone()]);
        let recovery = DurableState { forgotten, damages, ..DurableState::empty() };
        let mut durable = Durable { recovery, ..Durable::default() };
        let context = StartContext { joins, ..StartContext::default() };
        durable.begin(context).iter().for_each(|record| durable.apply(record));
        let host = Host::new(node(1), first_nodes(3), Options::default(), durable, 7);
        assert_eq!(Part::ALL.map(|part| host.recovery().is_lost(part)), Part::ALL.map(|_| true));
    }
}

/// Simulates a partial rollback: the disk page with the epochs is stale, but the page with the entries is current.
#[test]
pub(crate) fn startup_detects_accepted_epoch_older_than_log_entries() {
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

/// A lab restart must not end a recovery: the node still does not know what it sent in this generation before it lost
/// its state. An intact node, however, must accept posts at once, or a lab would not work right after a restart.
#[test]
fn recovering_node_stays_recovering_after_a_lab_restart() {
    for forgotten in [BTreeSet::new(), [Part::Board].into()] {
        let recovery = DurableState { forgotten: forgotten.clone(), ..DurableState::default() };
        let durable = Durable { generation: 2, followed: true, recovery, ..Durable::default() };
        let options = Options { lab: true, registry: registry::Options::all(), ..Options::default() };
        let mut host = Host::new(node(1), first_nodes(3), options, durable, 7);
        effects(&mut host, Host::restart);
        assert_eq!((host.generation(), host.protocol::<Eventual>().unwrap().is_newcomer()), (3, !forgotten.is_empty()));
    }
}

/// A restored cluster reuses the node IDs of the old cluster. If the old boot IDs were kept, a restored node would
/// appear to be rolled back, and would discard its state.
#[test]
fn entering_another_generation_clears_peer_boot_ids() {
    let id = |nonce| BootId { start: 1, nonce, ..BootId::default() };
    let mut durable = Durable::empty();
    durable.apply(&Record::Recovery(Saved::Hear { node: node(2), heard: PeerState { life: id(1), progress: 9 } }));
    let begin = durable.begin_in(7).unwrap();
    begin.iter().for_each(|record| durable.apply(record));
    let mut host = Host::new(node(1), first_nodes(3), Options::default(), durable, 7);
    let sender = Sender { identity: Some(Arc::new(Identity { life: id(2), ..Identity::default() })), ..sent_by(2, 7) };
    let done = receive(&mut host, sender, Message::Elsewhere);
    assert_matches!(done[..], [Effect::Save(_)]);

    let mut durable = Durable::default();
    durable.apply(&Record::Promise { instance: Instance::default(), ballot: ballot(4, 1) });
    assert_eq!(durable.begin_in(7), None, "it has promised something");
}

/// A promise from before a state loss does not count, because the recovered state may lack it.
#[test]
pub(crate) fn promises_from_before_a_state_loss_do_not_count() {
    check_promise_is_voided(&[(2, LOST, false)]);
}

#[test]
pub(crate) fn state_loss_reported_by_a_third_node_voids_promises() {
    check_promise_is_voided(&[(4, 0, true)]);
}

/// A rolled-back node may have saved anything, and none of its votes counts.
#[test]
fn a_stale_sender_relays_no_state_loss() {
    let mut host = Host::new(node(1), first_nodes(5), Options::default(), Durable::default(), 7);
    for sender in [(5, LOST, false), (5, 0, true)] {
        let sender = sender_in(&host, sender);
        receive(&mut host, sender, Message::Elsewhere);
    }
    assert_eq!(host.identity().incarnations, [(node(5), LOST)].into());
}

/// The sender of a message, in an incarnation; `knows_loss` is whether it knows that node 2 has lost its state.
fn sender_in(host: &Host, (from, incarnation, knows_loss): (u32, u64, bool)) -> Sender {
    let incarnations = knows_loss.then_some((node(2), LOST)).into_iter().collect::<BTreeMap<_, _>>();
    let life = BootId { incarnation, start: 1, ..BootId::default() };
    let identity = Some(Arc::new(Identity { life, incarnations, ..Identity::default() }));
    Sender { identity, ..sent_by(from, host.generation()) }
}

/// Node 2 promises, and messages from `witnesses` then reveal its state loss. Checks that the promise no longer counts.
fn check_promise_is_voided(witnesses: &[(u32, u64, bool)]) {
    let mut host = Host::new(node(1), first_nodes(5), Options::default(), Durable::default(), 7);
    let ask = proposal(Instance::default(), "red");
    let mut sent = run_with_loopback(&mut host, |host, out| _ = host.ask(RequestId(1), ask, 1000, out));
    let ballot = sent.iter().find_map(|message| match message {
        Message::Paxos(paxos::Message::Prepare { ballot, .. }) => Some(*ballot),
        _ => None,
    });
    let promise = paxos::Message::Promise { instance: Instance::default(), ballot: ballot.unwrap(), accepted: None };
    let promise = Message::from(promise);
    let mut accepts = |sender, message: &Message| {
        let sender = sender_in(&host, sender);
        sent = run_with_loopback(&mut host, |host, out| host.on_message(sender, message.clone(), out));
        sent.iter().any(|message| matches!(message, Message::Paxos(paxos::Message::Accept { .. })))
    };
    assert!(!accepts((2, 0, false), &promise), "two of five");
    for sender in witnesses {
        assert!(!accepts(*sender, &Message::Elsewhere));
    }
    assert!(!accepts((3, 0, true), &promise), "two again: the second node has lost its promise");
    assert!(accepts((4, 0, true), &promise));
}

/// Node 1 in a cluster of `nodes`, after it has sent inquiries about these lost parts of its state; and its disk.
fn inquiring_host(nodes: u32, parts: &[Part]) -> (Host, Durable) {
    let mut durable = Durable::default();
    durable.recovery.forgotten.extend(parts);
    durable.log.proven = !parts.contains(&Part::Log);
    let mut host = host_with_log(1, nodes, durable.clone());
    effects(&mut host, Host::on_tick);
    (host, durable)
}

/// Node 2 responds, and then loses its state, including its record of node 1's new incarnation. So its response must
/// not count. Otherwise node 2's next vote could form a majority with a vote that node 1 has lost, and that no response
/// contains.
#[test]
pub(crate) fn responses_from_before_a_state_loss_do_not_count() {
    let pages = [(Part::Single, Page::Single { rows: Vec::new(), more: false }), (Part::Log, log_page(None, 0, 0))];
    for (part, page) in pages {
        let (mut host, _) = inquiring_host(5, &[part]);
        let response = Recovery::Told(first_page(part, Some(page)));
        for (sender, is_enough) in
            [((2, 0, false), false), ((3, 0, true), false), ((4, 0, true), false), ((2, LOST, false), true)]
        {
            let sender = sender_in(&host, sender);
            receive(&mut host, sender, response.clone());
            assert_eq!(host.recovery().is_lost(part), !is_enough, "{part}");
            effects(&mut host, Host::on_tick);
        }
    }
}

/// The node learns that it may have accepted five entries, and then a save fails on its full disk. If the leader later
/// sends only the first entry, the node must still not vote.
#[test]
pub(crate) fn log_recovery_inquires_again_after_a_full_disk() {
    let epoch = Ballot { round: 1, node: node(2) };
    let mut chain = Entries::default();
    (0..5).for_each(|_| chain.append(epoch, Command::Noop));
    let page = Some(log_page(Some(epoch), 5, chain.last_hash()));
    let response = Message::from(Recovery::Told(first_page(Part::Log, page)));
    let accept = |count| {
        let (began, entries) =
            (Some(log::EpochStart { accepted: None, length: 0, start: 1 }), chain.page(0, count, 99));
        Message::Log(log::Message::Accept { epoch, began, after: 0, hash: 0, entries, committed: 0 })
    };
    let deliver = |host: &mut Host, from, message: Message| receive(host, sent_by(from, 1), message);
    let votes = |host: &Host| host.strong().unwrap().log().votes();

    let (mut host, mut durable) = inquiring_host(3, &[Part::Log]);
    for effect in [2, 3].into_iter().flat_map(|from| deliver(&mut host, from, response.clone())) {
        if let Effect::Save(record) = effect {
            durable.apply(&record);
        }
    }
    assert!(durable.recovery.forgotten.is_empty());
    effects(&mut host, |host, out| _ = host.on_disk_full(durable, out));
    host.set_disk_low(false);
    deliver(&mut host, 2, accept(1));
    assert!(!votes(&host));

    effects(&mut host, Host::on_tick);
    [2, 3].into_iter().for_each(|from| _ = deliver(&mut host, from, response.clone()));
    deliver(&mut host, 2, accept(5));
    assert!(votes(&host));
}

/// Runs an action, delivers the node's messages to itself, and returns all its messages.
fn run_with_loopback(host: &mut Host, input: impl FnOnce(&mut Host, &mut Out)) -> Vec<Message> {
    let (mut all, mut next) = (Vec::new(), effects(host, input));
    while !next.is_empty() {
        for (to, message) in sent(std::mem::take(&mut next)) {
            next.extend((to == node(1)).then(|| receive(host, sent_by(1, 1), message.clone())).into_iter().flatten());
            all.push(message);
        }
    }
    all
}

/// A leader appends a membership change, sends it to no peer, and loses its log. Its recovery must also query the
/// members from before that change, because its vote has counted in their quorums.
#[test]
fn log_recovery_ignores_the_nodes_own_membership_entry() {
    let epoch = Ballot { round: 1, node: node(1) };
    let listen = |id| (node(id), Arc::from(""));
    let fewer = Membership::new([1, 2].map(listen).into()).unwrap();
    let mut durable = Durable::default();
    durable.log.entries.append(epoch, Command::Noop);
    durable.log.entries.append(epoch, Command::Members(Arc::new(fewer)));
    (durable.log.promised, durable.log.accepted) = (Some(epoch), Some(epoch));
    durable.recovery.forgotten = [Part::Log].into();
    let mut host = host_with_log(1, 3, durable);
    let messages = sent((0..3).flat_map(|_| effects(&mut host, Host::on_tick)).collect());
    let inquiries = messages.filter(|(_, message)| matches!(message, Message::Recovery(Recovery::Inquire(_))));
    assert_eq!(inquiries.map(|(to, _)| to).collect::<BTreeSet<_>>(), [2, 3].map(node).into());
    for from in [2, 3] {
        assert!(host.recovery().is_lost(Part::Log), "the response of {from} is needed");
        receive(&mut host, sent_by(from, 1), Recovery::Told(first_page(Part::Log, Some(log_page(None, 0, 0)))));
    }
    assert!(!host.recovery().is_lost(Part::Log));
}

/// Node 2 appends the removal of node 3, and crashes. Nodes 1 and 3 overwrite that entry, and commit further entries.
/// Then node 1 loses its log. It must query node 3 too, although node 2 reports only two members.
#[test]
pub(crate) fn removed_member_is_queried_until_its_removal_is_chosen() {
    let epoch = Ballot { round: 1, node: node(2) };
    let host = |id, has_removal, committed| {
        let two = Command::Members(Arc::new(Members::new([1, 2].map(node)).unwrap().into()));
        let mut durable = Durable::default();
        durable.log.entries.append(epoch, Command::Noop);
        durable.log.entries.append(epoch, if has_removal { two } else { Command::Noop });
        (durable.log.promised, durable.log.accepted) = (Some(epoch), Some(epoch));
        (durable.log.committed, durable.log.proven) = (committed, id != 1);
        durable.recovery.forgotten.extend((id == 1).then_some(Part::Log));
        host_with_log(id, 3, durable)
    };
    for (has_itself, other_has) in [(false, false), (false, true), (true, false), (true, true)] {
        for committed in [1, 2] {
            let mut recovering = host(1, has_itself, 1);
            (0..3).for_each(|_| _ = effects(&mut recovering, Host::on_tick));
            let log = host(2, other_has, committed).strong().unwrap().log().report().unwrap();
            let response = first_page(Part::Log, Some(Page::Log(Box::new(log))));
            receive(&mut recovering, sent_by(2, 1), Recovery::Told(response));
            let (is_chosen, is_lost) = (other_has && committed == 2, recovering.recovery().is_lost(Part::Log));
            assert_eq!(is_lost, !is_chosen, "{has_itself} {other_has} {committed}");
        }
    }
}

fn log_page(epoch: Option<Ballot>, length: u64, hash: u64) -> Page {
    let holds = LogSummary { accepted: epoch, length, committed: 0 };
    Page::Log(Box::new(Log { promised: epoch, holds, hash, members: None, previous: None }))
}

/// An intact node's response to the first inquiry of incarnation 0.
fn first_page(part: Part, page: Option<Page>) -> InquiryResponse {
    let (after, learned, referral, retired) = Default::default();
    InquiryResponse {
        part,
        incarnation: 0,
        after,
        page,
        learned,
        referral,
        is_salvaged: false,
        retired,
        is_new_to_board: false,
        is_directory_check: false,
        seen: Vec::new(),
    }
}
