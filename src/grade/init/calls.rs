//! Identifies the calls of a recorded proposal by their order and content, not by method names.

use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use synod_xmlrpc::Value;

use super::recording::{Files, Recording, carries};
use super::shape::{self, Location, Purpose, Roles, leaves};
use super::{inform, quoted};
use crate::servers::Stop;
use crate::wire::message::Payload;
use crate::wire::pattern::{Bindings, LISTS, Pattern};
use crate::wire::transcript::{CLIENT, Exchange};
use crate::wire::{from_text, looks_like_failure, mentions, occurrences, to_text};

#[derive(Clone)]
pub(super) struct Sample {
    pub(super) exchange: Arc<Exchange>,
    pub(super) payload: Payload,
}

pub(super) struct Proposal {
    pub(super) value: String,
    /// A client argument that both phases repeat.
    pub(super) instance: Option<Value>,
    pub(super) propose: Sample,
    pub(super) prepare: Sample,
    pub(super) accept: Sample,
    pub(super) commit: Option<Sample>,
    /// The client's later calls whose responses contain the value.
    pub(super) reads: Vec<Sample>,
}

impl Proposal {
    pub(super) fn find(recording: &Recording, value: &str) -> Result<Self, Stop> {
        let sample = |it: &Arc<Exchange>| Some(Sample { exchange: it.clone(), payload: it.request.payload().ok()? });
        let samples: Vec<Sample> = recording.exchanges.iter().filter_map(sample).collect();
        let has_value = |sample: &Sample| carries(&sample.exchange.request, value);
        let start = samples.iter().position(|it| it.exchange.from == CLIENT && has_value(it)).ok_or_else(|| {
            recording.error(&format!("no XML-RPC or JSON call of the client contained {value}; check --value"))
        })?;
        let (propose, later) = (samples[start].clone(), &samples[start + 1..]);
        // The first call of each kind, without the heartbeats that began earlier.
        let mut kinds: Vec<_> = samples[..start].iter().map(|it| it.kind(value)).collect();
        let mut calls = Vec::new();
        for call in later.iter().filter(|it| it.exchange.from == propose.exchange.to) {
            if !kinds.contains(&call.kind(value)) {
                kinds.push(call.kind(value));
                calls.push(call.clone());
            }
        }
        let phases = (1..calls.len()).filter(|at| has_value(&calls[*at])).find_map(|at| {
            let shares_number = |call: &&Sample| !super::ballots::candidates(call, &calls[at], value).is_empty();
            Some((calls[..at].iter().rfind(shares_number)?.clone(), at))
        });
        let (prepare, at) = phases.ok_or_else(|| {
            recording.error(
                "the called server sent no Prepare and Accept with a common ballot; if it has fixed addresses, list them",
            )
        })?;
        let (accept, commit) = (calls[at].clone(), calls[at + 1..].iter().find(|it| has_value(it)).cloned());
        let shows_value = |it: &Sample| it.result().is_some_and(|result| mentions(&result, value));
        let reads = later.iter().filter(|it| it.exchange.from == CLIENT && !has_value(it) && shows_value(it));
        let mut reads: Vec<_> = reads.cloned().collect();
        reads.sort_by_key(|it| later.iter().position(|first| first.kind(value) == it.kind(value)));
        reads.dedup_by(|one, other| one.kind(value) == other.kind(value));
        let is_instance = |leaf: &&Value| {
            // Ignore small numbers, because they are often ballots or server IDs.
            matches!(leaf, Value::String(_) | Value::Int(6..))
                && !mentions(leaf, value)
                && [&prepare, &accept].iter().all(|call| leaves(&call.payload.body).any(|(_, it)| it == *leaf))
        };
        let arguments = leaves(&propose.payload.body).filter(|(at, _)| at != &["jsonrpc"] && at != &["0"]);
        let instance = arguments.map(|(_, leaf)| leaf).find(is_instance).cloned();
        Ok(Self { value: value.to_owned(), instance, propose, prepare, accept, commit, reads })
    }

    /// Generates the lab file's `propose` key. `chosen` locates the chosen value in the response, and `failures` are
    /// the responses to proposals that could not succeed.
    pub(super) fn propose_key<'a>(
        &self,
        recording: &Recording,
        chosen: Option<(Location, String)>,
        failures: impl Iterator<Item = &'a Value>,
    ) -> String {
        let (call, result) =
            (quoted(&self.client_call(&self.propose, recording)), self.propose.result().unwrap_or_default());
        if self.propose.exchange.reply().is_some_and(|reply| looks_like_failure(&reply)) {
            inform(
                "warning: the proposal succeeded, but its response reads as a failure; check `yes` of the key `propose`",
            );
            return format!("propose = {{ call = {call}, yes = \"true\" }}");
        }
        let differences: Vec<_> =
            failures.filter_map(|failure| Some((failure, self.failure_marker(&result, failure)?))).collect();
        let own = differences.first().and_then(|(_, (at, _))| leaves(&result).find(|(known, _)| known == at));
        let own = own.filter(|(_, leaf)| !mentions(leaf, &self.value));
        let mut roles = own.map_or_else(|| self.markers(&result), |(at, leaf)| [(at, shape::marker(leaf))].into());
        // A sentence that only echoes the value still marks a success.
        let echo =
            shape::find_word(&result, &self.value, "_", Purpose::Match).into_iter().filter(|(_, role)| role != "_");
        roles.extend(if chosen.is_some() { Vec::from_iter(chosen) } else { echo.collect() });
        let yes = quoted(&shape::write(&result, &roles, Purpose::Match));
        let no = differences.into_iter().map(|(failure, role)| shape::write(failure, &[role].into(), Purpose::Match));
        let mut no: Vec<_> = no.collect();
        no.dedup();
        let no = if no.is_empty() { String::new() } else { format!(", no = {}", quoted(&no.join(" | "))) };
        format!("propose = {{ call = {call}, yes = {yes}{no} }}")
    }

    pub(super) fn commit_key(&self) -> Option<String> {
        self.commit.as_ref().map(|commit| format!("commit = {}", quoted(&self.peer_call(commit, Roles::new()))))
    }

    /// Infers the lab file's `read` key from the line that the last Paxos phase added to a server's file.
    pub(super) fn file_key(&self, recording: &Recording) -> Option<String> {
        let last = &self.commit.as_ref().unwrap_or(&self.accept).exchange;
        let (before, node) = (self.lines(&recording.files_before(last)), last.to);
        let mut added = self.lines(&recording.files(node));
        added.retain(|line| !before.contains(line));
        // Rank a file last if it already held the value before the last phase: such a file stores acceptor state.
        let is_state = |file: &String| before.iter().any(|(known, _)| known == file);
        let (file, line) = added.into_iter().min_by_key(|(file, line)| (is_state(file), line.len()))?;
        let servers = &recording.cluster.servers;
        let names = ["{port}", "{id}", "{index}"].into_iter();
        let mut general = names.filter_map(|name| Some(file.replace(&servers.expand(node, name).ok()?, name)));
        let is_everywhere = |file: &String| {
            servers.nodes().iter().all(|&at| servers.expand(at, file).is_ok_and(|it| servers.dir(at).join(it).exists()))
        };
        let file = self.with_instance(&general.find(is_everywhere).unwrap_or_else(|| file.clone()));
        Some(format!("read = {{ file = {}, line = {} }}", quoted(&file), quoted(&line)))
    }

    /// A file name and a regular expression for each occurrence of the value. The expression matches the preceding word
    /// and the following character.
    fn lines(&self, files: &Files) -> Vec<(String, String)> {
        let mut found = Vec::new();
        for (path, line) in files.iter().flat_map(|(path, text)| text.lines().map(move |line| (path, line.trim_end())))
        {
            for word in encodings(&self.value) {
                for at in occurrences(line, &word) {
                    let before = self.with_instance(&line[..at]);
                    let is_word = |letter: char| letter.is_alphanumeric() || letter == '_';
                    let skipped = before.trim_end_matches(|letter| !is_word(letter)).trim_end_matches(is_word).len();
                    let skipped = before.find("{instance}").map_or(skipped, |at| at.min(skipped));
                    let label = shape::without_numbers(&regex::escape(&before[skipped..]), r"\d+");
                    let label = label.replace(r"\{instance\}", "{instance}");
                    let next = line[at + word.len()..].chars().next().map(|sign| regex::escape(&sign.to_string()));
                    let (start, end) = (if skipped == 0 { "^" } else { r"\b" }, next.as_deref().unwrap_or("$"));
                    found.push((path.display().to_string(), format!(r"{start}{label}(\S+?){end}")));
                }
            }
        }
        found
    }

    fn with_instance(&self, text: &str) -> String {
        let replaced = |instance| shape::template(text, &to_text(instance), "instance", Purpose::Build);
        self.instance.as_ref().map_or_else(|| text.to_owned(), replaced)
    }

    /// The signature with which the grader repeats a client's call.
    pub(super) fn client_call(&self, sample: &Sample, recording: &Recording) -> String {
        let names = recording.cluster.servers.names(sample.exchange.to);
        let lists = shape::parts(&sample.payload.body).into_iter();
        let lists = lists.filter_map(|(at, part)| Some((at, server_list(part, &names)?))).collect();
        self.call(sample, lists, Purpose::Build)
    }

    pub(super) fn is_accept(&self, exchange: &Arc<Exchange>) -> bool {
        let sample = exchange.request.payload().map(|payload| Sample { exchange: exchange.clone(), payload });
        exchange.from != CLIENT && sample.is_ok_and(|it| it.kind(&self.value) == self.accept.kind(&self.value))
    }

    /// The field that marks a failure, with a pattern that the success response does not match.
    fn failure_marker(&self, success: &Value, failure: &Value) -> Option<(Location, String)> {
        let role = |(at, leaf): (Location, &Value)| {
            let pattern = match leaf {
                Value::String(text) if mentions(leaf, &self.value) => {
                    format!("text({})", shape::quote(&shape::template(text, &self.value, "_", Purpose::Match)))
                }
                Value::String(_) | Value::Boolean(_) | Value::Nil => shape::marker(leaf),
                Value::Int(-1..=1) if at.is_empty() => shape::marker(leaf),
                _ => return None,
            };
            let is_shared = shape::get(success, &at).is_some_and(|part| shape::matches(&pattern, part));
            (!is_shared).then(|| (shape::is_unlikely_marker(&at, leaf), pattern.len(), at, pattern))
        };
        leaves(failure).filter_map(role).min().map(|(.., at, pattern)| (at, pattern))
    }

    /// The field that most likely marks a response as positive: a boolean, a status, or else the shortest string.
    pub(super) fn markers(&self, result: &Value) -> Roles {
        let rank = |leaf: &Value| match leaf {
            Value::Boolean(flag) => Some((false, usize::from(!flag))),
            Value::String(text) if text.contains(char::is_alphabetic) && !mentions(leaf, &self.value) => {
                (self.instance.as_ref() != Some(leaf)).then_some((text.contains(char::is_numeric), 2 + text.len()))
            }
            _ => None,
        };
        let ranked = leaves(result).filter_map(|(at, leaf)| {
            Some(((shape::is_unlikely_marker(&at, leaf), rank(leaf)?), at, shape::marker(leaf)))
        });
        ranked.min().map(|(_, at, marker)| (at, marker)).into_iter().collect()
    }

    /// The signature of a call between servers, with additional `roles`.
    pub(super) fn peer_call(&self, sample: &Sample, roles: Roles) -> String {
        let [prepare, accept] = [&self.prepare, &self.accept].map(|call| Roles::from_iter(call.tags(&self.value)));
        // The method tag is present in both phases, and differs between them.
        let differs = |at: &Location| prepare.get(at).zip(accept.get(at)).is_some_and(|(one, other)| one != other);
        let own = sample.tags(&self.value).into_iter().filter(|(at, _)| differs(at));
        self.call(sample, own.chain(roles).collect(), Purpose::Match)
    }

    fn call(&self, Sample { payload, .. }: &Sample, further: Roles, purpose: Purpose) -> String {
        let mut roles = shape::find_word(&payload.body, &self.value, "value", purpose);
        for (at, leaf) in leaves(&payload.body) {
            if self.instance.as_ref() == Some(leaf) {
                roles.insert(at, if matches!(leaf, Value::Int(_)) { "slot" } else { "instance" }.to_owned());
            } else if to_text(leaf) == self.value && *leaf != from_text(&self.value) {
                // A number encoded as a string.
                roles.insert(at, "text('{value}')".to_owned());
            }
        }
        roles.extend(further);
        let route = payload
            .route
            .as_ref()
            .map(|it| shape::template(&self.with_instance(it), &self.value, "value", Purpose::Build));
        shape::write_call(&Payload { route, body: payload.body.clone() }, &roles, purpose)
    }
}

impl Sample {
    pub(super) fn result(&self) -> Option<Value> {
        self.exchange.reply()?.ok()
    }

    /// The top-level words of the message, one of which is the method tag.
    fn tags(&self, value: &str) -> Vec<(Location, String)> {
        let is_word = |leaf: &Value| {
            matches!(leaf, Value::String(text) if text.starts_with(char::is_alphabetic) && !text.contains(':'))
                && !mentions(leaf, value)
        };
        let words = leaves(&self.payload.body).filter(|(at, leaf)| at.len() == 1 && is_word(leaf));
        words.map(|(at, leaf)| (at, shape::quote(&to_text(leaf)))).collect()
    }

    fn kind(&self, value: &str) -> impl PartialEq + use<> {
        (self.payload.route.clone(), self.tags(value), carries(&self.exchange.request, value))
    }
}

/// The encodings in which a file may contain the value.
pub(super) fn encodings(value: &str) -> [String; 2] {
    [value.to_owned(), STANDARD.encode(value)]
}

/// The pattern of an array with one element for each server, or each other server.
fn server_list(part: &Value, names: &Bindings) -> Option<String> {
    let Value::Array(elements) = part else { return None };
    LISTS.into_iter().find_map(|list| {
        let Value::Array(servers) = &names[list] else { return None };
        let (element, server) = (elements.last()?, servers.last()?);
        let own = |name: &str| shape::get(server, &[name.to_owned()]);
        let port = to_text(own("port")?);
        let role =
            |leaf: &Value| match ["port", "address", "id", "index"].into_iter().find(|name| own(name) == Some(leaf)) {
                Some(name) => Some(name.to_owned()),
                None => mentions(leaf, &port)
                    .then(|| format!("text({})", shape::quote(&to_text(leaf).replace(&port, "{port}")))),
            };
        let roles = leaves(element).filter_map(|(at, leaf)| Some((at, role(leaf)?))).collect();
        let text = format!("{list}({})", shape::write(element, &roles, Purpose::Build));
        (Pattern::try_from(text.clone()).ok()?.build(names)? == *part).then_some(text)
    })
}
