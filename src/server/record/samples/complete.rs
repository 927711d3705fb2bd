//! Checks that every message has a sample.

use std::collections::BTreeSet;

use synod_protocol::overlay::Message as Overlay;
use synod_protocol::overlay::chord::Message as Dht;
use synod_protocol::overlay::flood::Message as Flood;
use synod_protocol::overlay::index::Message as Index;
use synod_protocol::registry::Message as Registered;

use super::*;

/// Defines the list of message kinds, and a function that classifies a message.
macro_rules! kinds {
    ($($kind:pat),+ $(,)?) => {
        const KINDS: &[&str] = &[$(stringify!($kind)),+];

        fn kind(message: &Message) -> &'static str {
            match message {
                $($kind => stringify!($kind),)+
                // Messages of registered protocols need no sample here. Each such protocol tests its messages in its
                // own directory.
                Message::Registered(_) => "a message of the registry's protocols",
            }
        }
    };
}

// This list must name every kind of message, or it does not compile. After adding a new kind here, add a sample for it
// too.
kinds! {
    Message::Paxos(Paxos::Prepare { .. }),
    Message::Paxos(Paxos::Promise { .. }),
    Message::Paxos(Paxos::Accept { .. }),
    Message::Paxos(Paxos::Accepted { .. }),
    Message::Paxos(Paxos::Reject { .. }),
    Message::Paxos(Paxos::Commit { .. }),
    Message::Paxos(Paxos::Committed { .. }),
    Message::Paxos(Paxos::Learn(_)),
    Message::Paxos(Paxos::Learned(_)),
    Message::Paxos(Paxos::Batch(_) | Paxos::Offer { .. } | Paxos::Vote { .. } | Paxos::Chosen { .. }
        | Paxos::Query { .. } | Paxos::Report { .. } | Paxos::Retired { .. }),
    Message::Log(Log::Prepare { .. }),
    Message::Log(Log::Promise { .. }),
    Message::Log(Log::Reject { .. }),
    Message::Log(Log::Accept { .. }),
    Message::Log(Log::Accepted { .. }),
    Message::Log(Log::Fetch { .. }),
    Message::Log(Log::Fetched { piece: Piece::Entries { .. }, .. }),
    Message::Log(Log::Fetched { piece: Piece::Rows { .. }, .. }),
    Message::Log(Log::Confirm { .. }),
    Message::Log(Log::Confirmed { .. }),
    Message::Log(Log::Lead { .. }),
    Message::Bully(Bully::Election(_)),
    Message::Bully(Bully::Answer(_)),
    Message::Bully(Bully::Coordinator(_)),
    Message::Bully(Bully::Heartbeat(_)),
    Message::Bully(Bully::Resign(_)),
    Message::Bully(Bully::Textbook(_)),
    Message::Strong(Call::Forward { .. }),
    Message::Strong(Call::Change { change: Change::Add { .. }, .. }),
    Message::Strong(Call::Change { change: Change::Learn { .. }, .. }),
    Message::Strong(Call::Change { change: Change::Remove { .. }, .. }),
    Message::Strong(Call::Unchanged { why: ChangeRefusal::Member, .. }),
    Message::Strong(Call::Unchanged { why: ChangeRefusal::AddressTaken, .. }),
    Message::Strong(Call::Unchanged { why: ChangeRefusal::NoMember, .. }),
    Message::Strong(Call::Unchanged { why: ChangeRefusal::Last, .. }),
    Message::Strong(Call::Unchanged { why: ChangeRefusal::Full, .. }),
    Message::Strong(Call::Unchanged { why: ChangeRefusal::Busy, .. }),
    Message::Strong(Call::Unchanged { why: ChangeRefusal::Silent, .. }),
    Message::Strong(Call::Unchanged { why: ChangeRefusal::NoMajority, .. }),
    Message::Strong(Call::Change { change: Change::Update { .. }, .. }),
    Message::Strong(Call::Answer { .. }),
    Message::Strong(Call::AskRead { .. }),
    Message::Strong(Call::Transfer { .. }),
    Message::Strong(Call::Copied { .. }),
    Message::Strong(Call::Renew { .. }),
    Message::Strong(Call::ReadAt { .. }),
    Message::Registered(Registered::Eventual(Eventual::Spread(_))),
    Message::Registered(Registered::Eventual(Eventual::Have(_))),
    Message::Registered(Registered::Eventual(Eventual::Ask(_))),
    Message::Registered(Registered::Eventual(Eventual::Tell(_))),
    Message::Registered(Registered::Register(Register::Query(_))),
    Message::Registered(Registered::Register(Register::Held(_))),
    Message::Registered(Registered::Register(Register::Store(_))),
    Message::Registered(Registered::Register(Register::Stored(_))),
    Message::Registered(Registered::Overlay(Overlay::Dht(Dht::Find { .. }))),
    Message::Registered(Registered::Overlay(Overlay::Dht(Dht::Next { .. }))),
    Message::Registered(Registered::Overlay(Overlay::Dht(Dht::Found { .. }))),
    Message::Registered(Registered::Overlay(Overlay::Dht(Dht::Outside { .. }))),
    Message::Registered(Registered::Overlay(Overlay::Dht(Dht::Stabilise { .. }))),
    Message::Registered(Registered::Overlay(Overlay::Dht(Dht::Neighbours { .. }))),
    Message::Registered(Registered::Overlay(Overlay::Dht(Dht::Leaving {}))),
    Message::Registered(Registered::Overlay(Overlay::Dht(Dht::Fetch { .. }))),
    Message::Registered(Registered::Overlay(Overlay::Dht(Dht::Held { .. }))),
    Message::Registered(Registered::Overlay(Overlay::Dht(Dht::Copies { .. }))),
    Message::Registered(Registered::Overlay(Overlay::Dht(Dht::Copied { .. }))),
    Message::Registered(Registered::Overlay(Overlay::Dht(Dht::Compare { .. }))),
    Message::Registered(Registered::Overlay(Overlay::Dht(Dht::Holding { .. }))),
    Message::Registered(Registered::Overlay(Overlay::Dht(Dht::Want { .. }))),
    Message::Registered(Registered::Overlay(Overlay::Flood(Flood::Hello {}))),
    Message::Registered(Registered::Overlay(Overlay::Flood(Flood::Welcome { .. }))),
    Message::Registered(Registered::Overlay(Overlay::Flood(Flood::Query { .. }))),
    Message::Registered(Registered::Overlay(Overlay::Flood(Flood::Hit { .. }))),
    Message::Registered(Registered::Overlay(Overlay::Flood(Flood::Forget { .. }))),
    Message::Registered(Registered::Overlay(Overlay::Flood(Flood::Forgot { .. }))),
    Message::Registered(Registered::Overlay(Overlay::Index(Index::Ask { .. }))),
    Message::Registered(Registered::Overlay(Overlay::Index(Index::Holder { .. }))),
    Message::Registered(Registered::Overlay(Overlay::Index(Index::Enter { .. }))),
    Message::Registered(Registered::Overlay(Overlay::Index(Index::Strike { .. }))),
    Message::Registered(Registered::Overlay(Overlay::Index(Index::Entered { .. }))),
    Message::Registered(Registered::Overlay(Overlay::Index(Index::Fetch { .. }))),
    Message::Registered(Registered::Overlay(Overlay::Index(Index::Claim { .. }))),
    Message::Registered(Registered::Overlay(Overlay::Index(Index::Held { .. }))),
    Message::Registered(Registered::Overlay(Overlay::Index(Index::Drop { .. }))),
    Message::Recovery(Recovery::Blank),
    Message::Recovery(Recovery::Memory { .. }),
    Message::Recovery(Recovery::Remember { .. }),
    Message::Recovery(Recovery::Progress { .. }),
    Message::Recovery(Recovery::Probe { .. }),
    Message::Recovery(Recovery::Present { .. }),
    Message::Recovery(Recovery::Refused { .. }),
    Message::Recovery(Recovery::Compare { .. }),
    Message::Recovery(Recovery::Compared { .. }),
    Message::Recovery(Recovery::Inquire(_)),
    Message::Recovery(Recovery::Told(InquiryResponse { page: Some(Page::Single { .. }), .. })),
    Message::Recovery(Recovery::Told(InquiryResponse { page: Some(Page::Held { .. }), .. })),
    Message::Recovery(Recovery::Told(InquiryResponse { page: Some(Page::Keys { .. }), .. })),
    Message::Recovery(Recovery::Told(InquiryResponse { page: Some(Page::Log(_)), .. })),
    Message::Recovery(Recovery::Told(InquiryResponse { page: Some(Page::Nothing), .. })),
    Message::Recovery(Recovery::Told(InquiryResponse { page: None, .. })),
    Message::Elsewhere,
}

#[test]
fn every_message_has_a_sample() {
    let responses = paxos_responses().into_iter().map(|(_, response)| response);
    // `Elsewhere` has no sample because it is never sent. A node derives it from a response that reports a later
    // generation.
    let all = paxos().into_iter().chain(responses).chain(others()).chain([Message::Elsewhere]);
    let known: BTreeSet<&str> = all.map(|message| kind(&message)).collect();
    let missing: Vec<&&str> = KINDS.iter().filter(|kind| !known.contains(*kind)).collect();
    assert!(missing.is_empty(), "{missing:#?}");
}
