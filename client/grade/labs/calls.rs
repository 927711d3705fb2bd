//! The XML-RPC calls that a scripted lab's file specifies.

use std::fmt;

use serde::Deserialize;
use synod_xmlrpc::Value;

use super::script::{Message, Run};
use crate::servers::Stop;
use crate::wire::http::{Request, Response};
use crate::wire::pattern::{Bindings, MethodPattern, Pattern, Signature};
use crate::wire::{decode, default_path, encode, show, show_reply};

/// A call that the grader makes as a client, and the form of a positive answer.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Query {
    call: Signature,
    yes: Pattern,
    #[serde(default = "default_path")]
    path: String,
}

impl Query {
    /// The call, with `value` for the argument of that name if it has one.
    pub(super) fn request(&self, value: i64) -> Result<Request, Stop> {
        let Signature { method, params } = &self.call;
        let params = params.build(&[("value", Value::Int(value))].into());
        params
            .and_then(|params| encode(&self.path, method, &params))
            .ok_or_else(|| Stop::Setup(format!("cannot call {method}: each argument must be a constant or 'value'")))
    }

    /// The `value` of a positive answer as text; empty if the pattern has none.
    pub(super) fn read(&self, response: Option<&Response>) -> Option<String> {
        Some(match self.yes.read(&decode(response?)?, Bindings::new())?.get("value") {
            Some(Value::String(text)) => text.clone(),
            other => other.map(show).unwrap_or_default(),
        })
    }
}

/// A kind of message between servers: a regular expression for the method's name, or for the whole [`Message::label`].
#[derive(Clone, Deserialize)]
#[serde(try_from = "String")]
pub(super) struct MessageFilter(String, MethodPattern);

impl MessageFilter {
    pub(super) fn matches(&self, Message { label, .. }: &Message) -> bool {
        let Self(_, MethodPattern(regex)) = self;
        regex.is_match(label) || label.split_once('(').is_some_and(|(name, _)| regex.is_match(name))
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

/// What a server did with a request, to follow "server 2".
pub(super) fn describe(response: Option<&Response>) -> String {
    match response.map(|response| (decode(response), response.status)) {
        Some((Some(reply), _)) => format!("returned {}", show_reply(Some(&reply))),
        Some((None, status)) => format!("returned HTTP status {status}"),
        None => "did not respond".to_owned(),
    }
}
