//! Repeats a client's proposal with a distinctive value.
//!
//! The grader identifies the Paxos calls by tracing the proposed value, so the value must not resemble a ballot, a
//! server number or a keyword. If a client has such a value hard-coded, the grader replaces each occurrence in the
//! client's call in turn.

use synod_xmlrpc::{Limits, Value, from_json};

use super::calls::Proposal;
use super::recording::{Recording, carries, unless_crashed};
use super::shape;
use crate::servers::Stop;
use crate::wire::message::{Payload, Request};
use crate::wire::pattern::Encoding;
use crate::wire::transcript::CLIENT;
use crate::wire::{from_text, occurrences, to_text};

/// The maximum number of substitutions to try; each restarts the servers.
const MAX_ATTEMPTS: usize = 8;

/// The string to trace through the recording: the value itself, or the last element of an array or a struct.
pub(super) fn word_in(value: &str) -> String {
    let parsed = from_json(value.as_bytes(), &Limits::default()).ok().filter(|_| value.starts_with(['[', '{']));
    parsed.and_then(|parsed| Some(to_text(shape::leaves(&parsed).last()?.1))).unwrap_or_else(|| value.to_owned())
}

pub(super) fn find_proposal(recording: &mut Recording) -> Result<Proposal, Stop> {
    let original = recording.value.clone();
    let as_recorded = Proposal::find(recording, &original);
    if original == "apple" || original == "4711" {
        return as_recorded;
    }
    let substitute = if original.parse::<f64>().is_ok() { "4711" } else { "apple" };
    let of_client = recording.exchanges.iter().filter(|exchange| exchange.from == CLIENT);
    let calls: Vec<_> = of_client.map(|exchange| (exchange.to, exchange.request.clone())).collect();
    let attempts = calls.iter().enumerate().flat_map(|(at, (_, request))| {
        variants(request, &original, substitute).into_iter().map(move |variant| (at, variant))
    });
    let mut doubtful = None;
    for (at, variant) in attempts.take(MAX_ATTEMPTS) {
        let mut changed = calls.clone();
        changed[at].1 = variant;
        match redo(recording, substitute, changed.clone())? {
            // The replaced string may be the instance name rather than the value, because both phases repeat the
            // instance name too.
            Some(proposal) if carries(&proposal.prepare.exchange.request, substitute) => {
                _ = doubtful.get_or_insert(changed)
            }
            Some(proposal) => return Ok(proposal),
            None => {}
        }
    }
    // The servers may accept only values of the client's own form.
    let (value, calls) = doubtful.map_or((&*original, calls), |changed| (substitute, changed));
    redo(recording, value, calls)?.map_or(as_recorded, Ok)
}

fn redo(recording: &mut Recording, value: &str, calls: Vec<(usize, Request)>) -> Result<Option<Proposal>, Stop> {
    unless_crashed(recording.redo(value, calls).map(|()| Proposal::find(recording, value).ok()))
}

/// The variants of the request with one occurrence of `old` replaced, last occurrence first.
pub(super) fn variants(request: &Request, old: &str, new: &str) -> Vec<Request> {
    let Ok(Payload { route, body }) = request.payload() else { return Vec::new() };
    let in_routes = route.iter().flat_map(|route| text_variants(route, old, new));
    let in_routes = in_routes.map(|route| Payload { route: Some(route), body: body.clone() });
    let in_bodies = value_variants(&body, old, new).into_iter().map(|body| Payload { route: route.clone(), body });
    in_routes.chain(in_bodies).rev().filter_map(|payload| request.with_payload(&payload)).collect()
}

fn value_variants(value: &Value, old: &str, new: &str) -> Vec<Value> {
    let mut variants = Vec::new();
    for (at, leaf) in shape::leaves(value) {
        for replacement in leaf_variants(leaf, old, new) {
            let mut variant = value.clone();
            shape::get_mut(&mut variant, &at).into_iter().for_each(|part| *part = replacement.clone());
            variants.push(variant);
        }
    }
    variants
}

fn leaf_variants(leaf: &Value, old: &str, new: &str) -> Vec<Value> {
    let plain = match leaf {
        Value::String(text) => text_variants(text, old, new).into_iter().map(Value::String).collect(),
        _ => Vec::from_iter(to_text(leaf).eq_ignore_ascii_case(old).then(|| from_text(new))),
    };
    if !plain.is_empty() {
        return plain;
    }
    let encoded = |encoding: Encoding| {
        let variants = encoding.decode(leaf).map(|inner| value_variants(&inner, old, new)).unwrap_or_default();
        variants.into_iter().filter_map(move |inner| encoding.encode(&inner))
    };
    [Encoding::Base64, Encoding::Bytes].into_iter().flat_map(encoded).collect()
}

fn text_variants(text: &str, old: &str, new: &str) -> Vec<String> {
    occurrences(text, old).map(|at| [&text[..at], new, &text[at + old.len()..]].concat()).collect()
}
