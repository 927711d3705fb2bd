//! The calls that a scripted lab's file specifies.

use std::fmt;

use serde::Deserialize;
use synod_xmlrpc::Value;

use super::script::{Message, Run, ScriptResult, fits};
use crate::servers::{Mismatch, Stop};
use crate::wire::message::{Endpoint, Request, Response};
use crate::wire::pattern::{Bindings, MethodPattern, Pattern, Signature};
use crate::wire::{sample_bindings, to_text};

/// A call that the grader makes as a client, and the form of a positive response.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Query {
    pub(super) call: Signature,
    yes: Pattern,
    /// Overrides the lab's path.
    path: Option<String>,
}

impl Query {
    pub(super) fn validate(&self, endpoint: &Endpoint) -> Result<(), String> {
        self.build(endpoint, sample_bindings(), 0).map(drop)
    }

    /// Requires that `yes` binds `value`, for a call whose result the rules depend on.
    pub(super) fn require_value(&self, key: &str) -> Result<(), String> {
        if self.yes.has("value") { Ok(()) } else { Err(format!("{key}.yes must contain the name value")) }
    }

    /// The call to a server, with `value` for the argument of that name if it has one.
    pub(super) fn request(&self, run: &Run, node: usize, value: i64) -> Result<Request, Stop> {
        self.build(&run.endpoint, run.cluster.servers.names(node), value).map_err(Stop::Setup)
    }

    fn build(&self, endpoint: &Endpoint, mut names: Bindings, value: i64) -> Result<Request, String> {
        let endpoint = Endpoint { path: self.path.clone().or_else(|| endpoint.path.clone()), ..*endpoint };
        names.insert("value", Value::Int(value));
        endpoint.validate().and_then(|()| endpoint.request(&self.call, &names))
    }

    /// The `value` of a positive response as text; empty if the pattern has none.
    pub(super) fn read(&self, response: Option<&Response>) -> Option<String> {
        Some(self.yes.read(&response?.reply()?, Bindings::new())?.get("value").map(to_text).unwrap_or_default())
    }

    /// For a handshake: makes the call, which the lab file defines as `key`, and requires a positive response.
    pub(super) fn probe(&self, run: &mut Run, key: &'static str, node: usize, value: i64) -> ScriptResult<String> {
        let request = self.request(run, node, value)?;
        let response = run.request(node, request.clone())?;
        _ = Mismatch::check_transport(node, &request, response.as_ref())?;
        let (found, outcome) = (self.read(response.as_ref()), describe(response.as_ref()));
        fits(found.is_some(), key, format!("For {request}, server {node} {outcome}, which does not match `yes`."))?;
        Ok(found.unwrap_or_default())
    }
}

/// A kind of message between servers: a regular expression for the method's name, or for the whole [`Message::label`].
#[derive(Clone, Deserialize)]
#[serde(try_from = "String")]
pub(super) struct MessageFilter(String, MethodPattern);

impl MessageFilter {
    pub(super) fn matches(&self, Message { label, names, .. }: &Message) -> bool {
        let Self(_, MethodPattern(regex)) = self;
        regex.is_match(label) || names.iter().any(|name| regex.is_match(name))
    }

    /// For a handshake: requires that a server has sent such a message, if the grader can see that.
    pub(super) fn probe(&self, run: &Run, key: &'static str) -> ScriptResult {
        let is_seen = !run.cluster.has_proxies() || self.sent(run).next().is_some();
        fits(is_seen, key, format!("No call between the servers matches {self}."))
    }

    /// The messages of this kind so far.
    pub(super) fn sent<'a>(&self, run: &'a Run) -> impl Iterator<Item = &'a Message> {
        run.messages.iter().filter(|message| self.matches(message))
    }
}

impl TryFrom<String> for MessageFilter {
    type Error = regex::Error;

    fn try_from(text: String) -> Result<Self, regex::Error> {
        Ok(Self(text.clone(), text.try_into()?))
    }
}

impl fmt::Display for MessageFilter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "'{}'", self.0)
    }
}

/// Describes a server's response, as the rest of a sentence that begins with "server 2".
pub(super) fn describe(response: Option<&Response>) -> String {
    response.map_or_else(|| "did not respond".to_owned(), |response| format!("returned {response}"))
}
