//! Traces are reproducible, complete, and in causal order.

use std::collections::{BTreeMap, BTreeSet};

use super::super::trace::{Event, Kind, Trace};
use super::*;

#[test]
fn trace_is_reproducible_from_its_header() {
    for seed in [3, 44, 555] {
        let options = Options { faults: "all,crash=1..4".parse().unwrap(), ..Options::default() };
        let (report, trace) = traced(seed, options);
        let mut lines = Vec::new();
        trace.write(&mut lines).unwrap();
        let read = Trace::read(&String::from_utf8(lines).unwrap()).unwrap();
        assert_eq!(read, trace);
        let (again, retraced) = traced(read.header.seed.unwrap(), Options::of(&read.header).unwrap());
        assert_eq!(retraced, trace);
        assert_eq!(again, report);
        // Recording a trace does not change the run.
        assert_eq!(run(seed, options), report);
    }
}

#[test]
fn vector_clocks_respect_causality() {
    let (_, trace) = traced(44, Options::default());
    let mut sent: BTreeMap<String, &Event> = BTreeMap::new();
    let mut last: BTreeMap<u32, &Event> = BTreeMap::new();
    let mut received = 0;
    let precedes = |one: &Event, other: &Event| {
        one.clock != other.clock && one.clock.iter().zip(&other.clock).all(|(one, other)| one <= other)
    };
    for event in &trace.events {
        let Some(node) = event.node else { continue };
        if let Some(before) = last.insert(node, event) {
            assert!(precedes(before, event), "{before:?} {event:?}");
        }
        match (event.kind, event.message.clone()) {
            (Kind::Send, Some(id)) => assert!(sent.insert(id, event).is_none()),
            (Kind::Receive, Some(id)) => {
                received += 1;
                assert!(precedes(sent[&id], event), "{event:?}");
                assert_eq!(sent[&id].name, event.name);
            }
            _ => {}
        }
    }
    assert!(received > 100);
}

#[test]
fn fault_phase_traces_cover_expected_event_kinds() {
    let mut kinds = BTreeSet::new();
    for seed in 0..60 {
        let (_, trace) = traced(seed, Options::default());
        kinds.extend(trace.events.iter().map(|event| format!("{:?}", event.kind)));
    }
    let all = "Call Clock Crash Cut Double Lose Mend Note Pause Phase Quarantine Receive Restart Resume Save Send Start \
               Sync Tell";
    assert_eq!(kinds.into_iter().collect::<Vec<_>>().join(" "), all);
}

#[test]
fn malformed_traces_are_rejected() {
    for (text, says) in [
        ("", "empty"),
        ("{}", "line 1"),
        (r#"{"synod_trace":1,"seed":1,"nodes":[],"steps":1,"faults":"all"}"#, "version 1"),
        ("{\"synod_trace\":2,\"nodes\":[1]}\n{\"step\":1}", "line 2"),
        (
            "{\"synod_trace\":2,\"nodes\":[1]}\n{\"clock\":[1,2],\"kind\":\"save\",\"text\":\"\"}",
            "2 entries for 1 nodes",
        ),
    ] {
        let error = Trace::read(text).unwrap_err();
        assert!(error.contains(says), "{text}: {error}");
    }
    // A trace with an unknown fault name can still be read for a diagram, but gives no options for rerunning it.
    let odd = Trace::read(r#"{"synod_trace":2,"seed":1,"nodes":[],"steps":1,"faults":"fire"}"#).unwrap();
    assert_eq!(Options::of(&odd.header), None);
}
