//! Infers the ballot field and the response patterns of both Paxos phases, by experiments on a fresh acceptor.
//!
//! Any number that occurs in both Prepare and Accept is a candidate. A candidate is the ballot if the acceptor reports
//! it in a later promise. If promises report nothing, a candidate is the ballot if the acceptor rejects a lower number.
//! If two candidates qualify, they are the round and the node ID.

use std::fmt;

use synod_xmlrpc::Value;

use super::calls::{Proposal, Sample};
use super::quoted;
use super::recording::{Recording, unless_crashed};
use super::shape::{self, Location, Purpose, Roles, leaves, matches};
use crate::servers::Stop;
use crate::wire::message::Request;
use crate::wire::pattern::Reply;
use crate::wire::{mentions, show, to_text};

/// Offsets that are added to a candidate, so that it cannot coincide with another number. The small offset is for
/// server IDs, which may be limited to one digit.
const OFFSETS: [i64; 2] = [700, 5];
/// An offset that puts a candidate below any initial promise.
const BELOW_ALL: i64 = -1_000_000;
/// The maximum number of fields to test as the ballot; each test restarts the servers.
const MAX_CANDIDATES: usize = 12;

/// A message field that may be the ballot.
#[derive(Clone)]
pub(super) struct Candidate {
    offset: i64,
    value: Value,
    in_prepare: Location,
    in_accept: Location,
}

pub(super) struct Inferred {
    /// The lab file lines for `prepare`, `accept` and `ballots`.
    pub(super) keys: [String; 3],
    /// The ballot, or its round.
    pub(super) ballot: Candidate,
}

/// The responses of an acceptor to calls in which the candidate varies.
struct Votes {
    ballot: Candidate,
    empty_promise: Value,
    acceptance: Value,
    full_promise: Value,
    /// The location of the accepted candidate in the second promise.
    in_promise: Option<Location>,
    low_prepare: Option<Reply>,
    low_accept: Option<Reply>,
}

pub(super) fn infer(recording: &mut Recording, proposal: &Proposal) -> Result<Inferred, Stop> {
    let mut found = identify(recording, proposal)?;
    let names: &[&str] = match &mut found[..] {
        [] => return Err(recording.error("a new server did not respond to the recorded Prepare and Accept")),
        [_] => &["ballot"],
        [round, node, ..] => {
            if !is_major_part(recording, proposal, round, node)? {
                std::mem::swap(round, node);
            }
            &["round", "node"]
        }
    };
    let roles = |prefix: &str, location: fn(&Votes) -> Option<&Location>| -> Roles {
        let role = |(votes, name)| Some((location(votes)?.clone(), format!("{prefix}{name}")));
        found.iter().zip(names).filter_map(role).collect()
    };
    let (votes, mut report) = (&found[0], roles("accepted_", |votes| votes.in_promise.as_ref()));
    report.extend(shape::find_word(&votes.full_promise, &proposal.value, "accepted_value", Purpose::Match));
    let promises =
        |low: Option<&Reply>| responses(proposal, [&votes.full_promise, &votes.empty_promise], report.clone(), low);
    let mut prepared = promises(votes.low_prepare.as_ref());
    if prepared.no.is_none() {
        let rejections = first_rejections(recording, proposal, &votes.ballot)?;
        prepared = rejections.iter().map(|low| promises(Some(low))).find(|it| it.no.is_some()).unwrap_or(prepared);
    }
    // Some acceptors only return the highest ballot that they have promised.
    let accepted = add_to(&votes.ballot.value, votes.ballot.offset);
    let echo = shape::parts(&votes.acceptance).into_iter().find(|(_, part)| Some(*part) == accepted.as_ref());
    let echo = echo.filter(|_| proposal.markers(&votes.acceptance).is_empty()).map(|(at, _)| (at, names[0].to_owned()));
    let acceptances =
        responses(proposal, [&votes.acceptance; 2], echo.into_iter().collect(), votes.low_accept.as_ref());
    let order = match &votes.ballot.value {
        Value::Double(_) => "float",
        number if names.len() == 1 && to_text(number).parse::<i64>().is_ok() => "int",
        _ => "pair",
    };
    let prepare = proposal.peer_call(&proposal.prepare, roles("", |votes| Some(&votes.ballot.in_prepare)));
    let accept = proposal.peer_call(&proposal.accept, roles("", |votes| Some(&votes.ballot.in_accept)));
    let keys = [
        format!("prepare = {{ call = {}, {prepared} }}", quoted(&prepare)),
        format!("accept = {{ call = {}, {acceptances} }}", quoted(&accept)),
        format!("ballots = \"{order}\""),
    ];
    Ok(Inferred { keys, ballot: votes.ballot.clone() })
}

/// Tests each candidate field, and returns the responses for those most likely to be part of the ballot.
fn identify(recording: &mut Recording, proposal: &Proposal) -> Result<Vec<Votes>, Stop> {
    let (mut reported, mut compared, mut first) = (Vec::<Votes>::new(), Vec::new(), None);
    let all = candidates(&proposal.prepare, &proposal.accept, &proposal.value);
    for candidate in all.iter().flat_map(|it| OFFSETS.map(|offset| Candidate { offset, ..it.clone() })) {
        let overlaps = |Votes { ballot, .. }: &Votes| {
            candidate.in_prepare.starts_with(&ballot.in_prepare) || candidate.in_accept.starts_with(&ballot.in_accept)
        };
        if reported.iter().any(overlaps) || proposal.instance.as_ref() == Some(&candidate.value) {
            continue;
        }
        let is_compared = compared.iter().any(overlaps);
        match unless_crashed(experiment(recording, proposal, candidate))? {
            Some(votes) if votes.in_promise.is_some() => reported.push(votes),
            Some(votes) if votes.rejects_lower() && !is_compared => compared.push(votes),
            votes => first = first.or(votes),
        }
    }
    Ok([reported, compared].into_iter().find(|found| !found.is_empty()).unwrap_or_else(|| Vec::from_iter(first)))
}

impl Votes {
    fn rejects_lower(&self) -> bool {
        // Ignore multi-digit numbers, which may echo the candidate; flags have only one digit.
        let form = |value: &Value| -> Vec<_> {
            let is_candidate = |leaf: &Value| to_text(leaf).matches(char::is_numeric).count() > 1;
            leaves(value).filter(|(_, leaf)| !is_candidate(leaf)).map(|(at, leaf)| (at, leaf.clone())).collect()
        };
        let differs = |low: &Option<Reply>, vote| !matches!(low, Some(Ok(low)) if form(low) == form(vote));
        self.ballot.offset == OFFSETS[0]
            && (differs(&self.low_accept, &self.acceptance) || differs(&self.low_prepare, &self.full_promise))
    }
}

/// The responses of a fresh acceptor whose first Prepare has a low ballot. It must be the first Prepare, because some
/// acceptors never clear their success flag, and so appear to reject no later Prepare.
fn first_rejections(recording: &mut Recording, proposal: &Proposal, ballot: &Candidate) -> Result<Vec<Reply>, Stop> {
    let mut rejections = Vec::new();
    for (accepted, prepared) in [(Some(ballot.offset + 1), ballot.offset), (None, BELOW_ALL)] {
        recording.cluster.recreate()?;
        let mut run = || {
            accepted.map(|by| replay(recording, proposal, &proposal.accept, &ballot.in_accept, by)).transpose()?;
            replay(recording, proposal, &proposal.prepare, &ballot.in_prepare, prepared)
        };
        rejections.extend(unless_crashed(run())?.filter(Result::is_ok));
    }
    Ok(rejections)
}

/// The client's response if the other servers have promised a much higher ballot, and the proposer gives up.
pub(super) fn outbid_response(
    recording: &mut Recording,
    proposal: &Proposal,
    ballot: &Candidate,
) -> Result<Option<Value>, Stop> {
    recording.cluster.recreate()?;
    let (proposer, nodes) = (proposal.propose.exchange.to, recording.cluster.servers.nodes());
    let mut run = || {
        for &node in nodes.iter().filter(|&&node| node != proposer) {
            raise_field(&proposal.prepare, &ballot.in_prepare, ballot.offset)
                .map(|it| recording.call(node, it))
                .transpose()?;
        }
        recording.cluster.network.transcript.start();
        let reply = recording.call(proposer, proposal.propose.exchange.request.clone())?;
        let has_given_up = !recording.cluster.network.transcript.exchanges().iter().any(|it| proposal.is_accept(it));
        Ok(reply.and_then(Result::ok).filter(|_| has_given_up))
    };
    unless_crashed(run())
}

/// The fields that Prepare and Accept share, likeliest first: pairs before their elements, then fields at the same
/// location in both calls.
pub(super) fn candidates(prepare: &Sample, accept: &Sample, proposed: &str) -> Vec<Candidate> {
    let mut all = Vec::new();
    for (in_prepare, value) in shape::parts(&prepare.payload.body) {
        if add_to(value, 0).is_some() && !mentions(value, proposed) {
            let equal = shape::parts(&accept.payload.body).into_iter().filter(|(_, part)| *part == value);
            all.extend(equal.map(|(in_accept, _)| Candidate {
                offset: 0,
                value: value.clone(),
                in_prepare: in_prepare.clone(),
                in_accept,
            }));
        }
    }
    all.sort_by_key(|it| (!matches!(it.value, Value::Array(_)), it.in_prepare != it.in_accept));
    all.truncate(MAX_CANDIDATES);
    all
}

fn experiment(recording: &mut Recording, proposal: &Proposal, ballot: Candidate) -> Result<Option<Votes>, Stop> {
    recording.cluster.recreate()?;
    let (prepare, accept) = ((&proposal.prepare, &ballot.in_prepare), (&proposal.accept, &ballot.in_accept));
    let mut send = |(sample, location), by: i64| replay(recording, proposal, sample, location, ballot.offset + by);
    let votes = [send(prepare, 0)?, send(accept, 0)?, send(prepare, 2)?];
    let [Some(Ok(empty_promise)), Some(Ok(acceptance)), Some(Ok(full_promise))] = votes else { return Ok(None) };
    let accepted = add_to(&ballot.value, ballot.offset);
    let reported = shape::parts(&full_promise).into_iter().find(|(_, part)| Some(*part) == accepted.as_ref());
    let in_promise = reported.filter(|_| mentions(&full_promise, &proposal.value)).map(|(at, _)| at);
    let (low_accept, low_prepare) = (send(accept, 1)?, send(prepare, 1)?);
    Ok(Some(Votes { ballot, empty_promise, acceptance, full_promise, in_promise, low_prepare, low_accept }))
}

/// Whether a ballot with a higher first part is accepted after a promise with a higher second part.
fn is_major_part(recording: &mut Recording, proposal: &Proposal, first: &Votes, second: &Votes) -> Result<bool, Stop> {
    recording.cluster.recreate()?;
    replay(recording, proposal, &proposal.prepare, &second.ballot.in_prepare, second.ballot.offset)?;
    let promise = replay(recording, proposal, &proposal.prepare, &first.ballot.in_prepare, first.ballot.offset)?;
    let acceptance = replay(recording, proposal, &proposal.accept, &first.ballot.in_accept, first.ballot.offset)?;
    Ok([promise, acceptance] == [&first.empty_promise, &first.acceptance].map(|vote| Some(Ok(vote.clone()))))
}

/// Resends a recorded call with one field increased.
fn replay(
    recording: &mut Recording,
    proposal: &Proposal,
    sample: &Sample,
    part: &Location,
    by: i64,
) -> Result<Option<Reply>, Stop> {
    raise_field(sample, part, by).map_or(Ok(None), |request| recording.call(proposal.prepare.exchange.to, request))
}

fn raise_field(sample: &Sample, part: &Location, by: i64) -> Option<Request> {
    let mut payload = sample.payload.clone();
    if let Some(part) = shape::get_mut(&mut payload.body, part) {
        *part = add_to(part, by).unwrap_or_default();
    }
    sample.exchange.request.with_payload(&payload)
}

/// Adds `by` to the leading number of a possible ballot.
fn add_to(value: &Value, by: i64) -> Option<Value> {
    match value {
        Value::Int(number) => number.checked_add(by).map(Value::Int),
        // Add in decimal, so that 1.1 becomes exactly 701.1.
        Value::Double(number) => to_text(&add_to(&number.to_string().into(), by)?).parse().ok().map(Value::Double),
        Value::String(text) => {
            let rest = text.trim_start_matches(|letter: char| letter.is_ascii_digit());
            Some(format!("{}{rest}", text[..text.len() - rest.len()].parse::<i64>().ok()?.checked_add(by)?).into())
        }
        Value::Array(pair) => {
            let [round @ Value::Int(_), node] = &pair[..] else { return None };
            Some(vec![add_to(round, by)?, node.clone()].into())
        }
        _ => None,
    }
}

/// Derives the `yes` and `no` patterns from two positive responses and the response to a low ballot. `roles` refers to
/// the first response.
fn responses(proposal: &Proposal, [full, empty]: [&Value; 2], roles: Roles, low: Option<&Reply>) -> Responses {
    let marker_at = |value, at: &Location| shape::get(value, at).map(shape::marker);
    let differs = |(at, leaf): &(Location, &Value)| {
        let own = Some(shape::marker(leaf));
        matches!(leaf, Value::Boolean(_) | Value::String(_) | Value::Int(-1..=1 | 200))
            && !roles.keys().any(|role| at.starts_with(role))
            && marker_at(empty, at) == own
            && matches!(low, Some(Ok(low)) if marker_at(low, at) != own)
    };
    let marker = leaves(full).filter(differs).min_by_key(|(at, leaf)| {
        (shape::is_unlikely_marker(at, leaf), matches!(leaf, Value::Int(_)), to_text(leaf).len())
    });
    let mut markers = marker.map_or_else(|| proposal.markers(full), |(at, leaf)| [(at, shape::marker(leaf))].into());
    markers.retain(|at, marker| marker_at(empty, at).as_ref() == Some(marker));

    let mut yes = shape::write(full, &markers.clone().into_iter().chain(roles).collect(), Purpose::Match);
    if !matches(&yes, empty) {
        let markers = if markers.is_empty() { proposal.markers(empty) } else { markers.clone() };
        yes += &format!(" | {}", shape::write(empty, &markers, Purpose::Match));
    }
    let no = match low {
        Some(Err(_)) => Some("fault".to_owned()),
        Some(Ok(low)) => {
            let own: Roles =
                markers.into_keys().filter_map(|at| marker_at(low, &at).map(|marker| (at, marker))).collect();
            let no = shape::write(low, &if own.is_empty() { proposal.markers(low) } else { own }, Purpose::Match);
            // If no field marks success, a rejection may be a bare number, or may have a member that positive responses
            // lack.
            let other = match low {
                Value::Int(..=0) => Some(show(low)),
                Value::Struct(members) => {
                    let name = members.keys().find(|name| shape::get(full, &[(*name).clone()]).is_none());
                    name.map(|name| format!("{{{}: _}}", shape::quote(name)))
                }
                _ => None,
            };
            [no].into_iter().chain(other).find(|no| !matches(no, full) && !matches(no, empty))
        }
        None => None,
    };
    Responses { yes, no }
}

struct Responses {
    yes: String,
    no: Option<String>,
}

impl fmt::Display for Responses {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "yes = {}", quoted(&self.yes))?;
        self.no.iter().try_for_each(|no| write!(f, ", no = {}", quoted(no)))
    }
}
