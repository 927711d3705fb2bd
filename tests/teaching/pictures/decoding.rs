//! The decoder and the layout agree with what the protocols record in simulated runs.

use std::collections::{BTreeMap, BTreeSet};

use synod::lab::diagram::{Picture, Scope};
use synod::lab::trace::{Detail, Event, Family, Kind, Name, Stance, Trace, Update};
use synod::sim;

fn runs(seeds: u64) -> impl Iterator<Item = Trace> {
    let run = |protocol: sim::Protocol, seed| sim::traced(seed, sim::Options { steps: 800, ..protocol.options() }).1;
    // The overlays have long runs, and no note to decode.
    sim::Protocol::ALL
        .into_iter()
        .filter(|&protocol| protocol != sim::Protocol::Overlay)
        .flat_map(move |protocol| (0..seeds).map(move |seed| run(protocol, seed)))
}

/// Whether the decoded note matches the message's full text, which the simulator writes independently of the note.
fn is_decoded(event: &Event) -> bool {
    let has = |text: &str| event.text.contains(text);
    match (event.name(), event.detail()) {
        (_, Detail::Stance(Stance::HasLeader)) => event.ballot().is_some(),
        (_, Detail::Stance(stance)) => has("yields") == (stance == Stance::Yields),
        (_, Detail::LogPromise { votes }) => votes != has("no vote"),
        (_, Detail::LogAccept { begins_epoch }) => begins_epoch == has("began with"),
        (_, Detail::Forwarded(id)) => has(&format!("({id}")),
        (_, Detail::Update(Update::Delete)) => has("text: None"),
        (_, Detail::Update(Update::Post(text) | Update::Modify(text))) => has(&format!("Some({text:?})")),
        (_, Detail::Timestamp((clock, _))) => has(&format!("counter: {clock},")),
        (_, Detail::TpcVote { refusal, .. }) => refusal.is_none() == has("refusal: None"),
        (_, Detail::Transition(it)) => it.cause.is_some() || ["", "textbook"].contains(&event.remark()),
        (Name::RegisterHeld, Detail::None) => event.about.value.is_none(),
        (Name::Answered | Name::LogForward | Name::LogAnswer | Name::EventualSpread, Detail::None) => false,
        (Name::RegisterStore | Name::RegisterStored | Name::RegisterHolds, Detail::None) => false,
        (_, Detail::None) => !matches!(event.family(), Family::Role | Family::Tpc),
        _ => true,
    }
}

#[test]
fn the_notes_of_every_protocol_decode() {
    let mut details = BTreeSet::new();
    for event in runs(4).flat_map(|trace| trace.events) {
        assert!(is_decoded(&event), "{:?} from {event:?}", event.detail());
        details.insert(format!("{:?}", event.detail()));
    }
    let expected = "Transition,is_overruled: true,is_overruled: false,Yields,TakesOver,votes: true,begins_epoch: true,\
                    Forwarded,Post,Modify,Delete,Timestamp,refusal: Some,refusal: None";
    for part in expected.split(',') {
        assert!(details.iter().any(|detail| detail.contains(part)), "no run has {part}");
    }
    assert!(Name::ALL.iter().all(|&name| Name::of(name.as_str()) == name));
}

#[test]
fn shared_rows_keep_the_order_of_each_nodes_receipts_and_roles() {
    for mut trace in runs(2) {
        trace.events.truncate(2000);
        let mut last = BTreeMap::new();
        for at in Picture::of(&trace, Scope::All, usize::MAX).rows.into_iter().flat_map(|row| row.events) {
            let event = &trace.events[at];
            if event.kind == Kind::Receive || event.family() == Family::Role {
                assert!(last.insert(event.node, at) < Some(at), "{:?}: {event:?}", trace.header);
            }
        }
    }
}
