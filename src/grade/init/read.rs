//! Finds where a server exposes the chosen value: in a read response, in a file, and in a proposal response.
//!
//! After an undisturbed proposal, the accepted and the chosen value are equal, so two experiments tell them apart. A
//! server that has only accepted the value must not show it. A server that has only received the Commit should show it.

use std::time::Duration;

use synod_xmlrpc::Value;

use super::calls::{Proposal, Sample};
use super::recording::{Recording, unless_crashed};
use super::shape::{self, Location, Purpose, Roles};
use super::{inform, quoted, substitution};
use crate::engine::Driver;
use crate::labs::paxos::dialect::denotes;
use crate::servers::Stop;
use crate::wire::message::Request;
use crate::wire::pattern::{Bindings, Pattern};
use crate::wire::transcript::Exchange;
use crate::wire::{from_text, mentions, show};

/// How long a server may take to apply a call to which it has responded.
const PAUSE: Duration = Duration::from_millis(100);
/// The maximum number of client calls to test as the read call; each test costs two restarts.
const MAX_CALLS: usize = 4;

/// Infers the `read` key: a client call, or else a line in a file.
pub(super) fn infer(recording: &mut Recording, proposal: &Proposal) -> Result<Option<String>, Stop> {
    let (file, mut fallback) = (proposal.file_key(recording), None);
    for read in proposal.reads.iter().take(MAX_CALLS) {
        let call = quoted(&proposal.client_call(read, recording));
        let key = |yes: &String| format!("read = {{ call = {call}, yes = {} }}", quoted(yes));
        let mut candidates = patterns(proposal, &read.result().unwrap_or_default());
        let Some(commit) = &proposal.commit else { return Ok(candidates.first().map(key)) };
        fallback = fallback.or_else(|| candidates.first().map(key));
        let accepted = read_after(recording, &[&proposal.prepare, &proposal.accept], read)?;
        let committed = read_after(recording, &[commit], read)?;
        let shows =
            |yes: &str, result: &Option<Value>| result.as_ref().is_some_and(|it| captures(yes, it, &proposal.value));
        candidates.retain(|yes| !shows(yes, &accepted));
        if let Some(yes) = candidates.iter().min_by_key(|yes| !shows(yes, &committed)) {
            return Ok(Some(key(yes)));
        }
    }
    if file.is_none() && fallback.is_some() {
        inform("warning: the client's read also shows a value that only one server has accepted; check the key `read`");
    }
    Ok(file.or(fallback))
}

/// The field of the proposal response that holds the chosen value, as opposed to an echo of the client's value.
pub(super) fn chosen_in_response(
    recording: &mut Recording,
    proposal: &Proposal,
) -> Result<Option<(Location, String)>, Stop> {
    let Exchange { to, request, .. } = &*proposal.propose.exchange;
    let result = proposal.propose.result().unwrap_or_default();
    let other = if matches!(from_text(&proposal.value), Value::Int(_)) { "5822" } else { "banana" };
    let (roles, second) =
        (value_roles(&result, &proposal.value), substitution::variants(request, &proposal.value, other));
    let (Some(second), false) = (second.first(), roles.is_empty()) else { return Ok(roles.into_iter().next()) };
    recording.cluster.recreate()?;
    let reply = unless_crashed(recording.call(*to, request.clone()).and_then(|_| recording.call(*to, second.clone())))?;
    let later = reply.and_then(Result::ok).unwrap_or_default();
    let shows = |role: &(Location, String), value| {
        captures(&shape::write(&result, &[role.clone()].into(), Purpose::Match), &later, value)
    };
    Ok(roles.iter().filter(|role| !shows(role, other)).min_by_key(|role| !shows(role, &proposal.value)).cloned())
}

/// The response to `read` from a fresh server that has received only these calls.
fn read_after(recording: &mut Recording, calls: &[&Sample], read: &Sample) -> Result<Option<Value>, Stop> {
    recording.cluster.recreate()?;
    let node = read.exchange.to;
    let mut experiment = || {
        for call in calls {
            recording.call(node, Request { may_be_one_way: true, ..call.exchange.request.clone() })?;
        }
        recording.wait(PAUSE, |_| false)?;
        recording.call(node, read.exchange.request.clone())
    };
    Ok(unless_crashed(experiment())?.and_then(Result::ok))
}

/// Each occurrence of the value in a response, with each marker that may accompany it; the likeliest first.
fn patterns(proposal: &Proposal, result: &Value) -> Vec<String> {
    let others = shape::leaves(result).filter(|(_, leaf)| !mentions(leaf, &proposal.value));
    let others = others.map(|(at, leaf)| Roles::from([(at, shape::marker(leaf))]));
    let markers: Vec<_> = [proposal.markers(result), Roles::new()].into_iter().chain(others).collect();
    let values = value_roles(result, &proposal.value);
    let write = |marker: &Roles, value: &(_, String)| {
        shape::write(result, &marker.clone().into_iter().chain([value.clone()]).collect(), Purpose::Match)
    };
    markers.iter().flat_map(|marker| values.iter().map(|value| write(marker, value))).collect()
}

/// A location and pattern for each occurrence of the value, including multiple occurrences in one string.
fn value_roles(result: &Value, value: &str) -> Vec<(Location, String)> {
    const NAME: &str = "{value}";
    let mut roles = Vec::new();
    for (at, role) in shape::word_roles(result, value, "value", Purpose::Match) {
        let only = |(offset, _): (usize, _)| {
            let [before, after] = [&role[..offset], &role[offset + NAME.len()..]].map(|it| it.replace(NAME, "{_}"));
            format!("{before}{NAME}{after}")
        };
        let patterns =
            if role.contains(NAME) { role.match_indices(NAME).map(only).collect() } else { vec![role.clone()] };
        roles.extend(patterns.into_iter().map(|pattern| (at.clone(), pattern)));
    }
    roles
}

fn captures(pattern: &str, result: &Value, value: &str) -> bool {
    let names = Pattern::try_from(pattern.to_owned()).ok().and_then(|pattern| pattern.bind(result, Bindings::new()));
    names.is_some_and(|names| names.get("value").is_some_and(|found| denotes(found, &show(&from_text(value)))))
}
