//! The pattern of a whole call.

use std::fmt;

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Deserialize;
use synod_xmlrpc::Value;

use super::{Bindings, LISTS, Parser, Pattern, Template};
use crate::wire::message::Payload;

/// `accept(ballot, value)`, `{type: 'accept', n: ballot}` or `POST /accept {n: ballot}`.
#[derive(Clone, Debug, Deserialize)]
#[serde(try_from = "String")]
pub(crate) struct Signature {
    /// The method, or else the whole signature.
    pub(crate) name: String,
    text: String,
    /// The HTTP method and path, as in [`Payload`].
    route: Option<Template>,
    body: Pattern,
}

impl Signature {
    /// Whether a call is of this kind. Its arguments may still have the wrong form.
    pub(crate) fn selects(&self, call: &Payload) -> bool {
        let has_constants = self.body.has_constants_of(Some(&call.body));
        self.bind_route(call).is_some()
            && has_constants.unwrap_or_else(|| self.route.is_some() || self.bind(call).is_some())
    }

    pub(crate) fn bind(&self, call: &Payload) -> Option<Bindings> {
        self.body.bind(&call.body, self.bind_route(call)?)
    }

    fn bind_route(&self, call: &Payload) -> Option<Bindings> {
        let Some(route) = &self.route else { return Some(Bindings::new()) };
        route.bind(call.route.as_ref()?, Bindings::new())
    }

    pub(crate) fn build(&self, known: &Bindings) -> Option<Payload> {
        let route = match &self.route {
            Some(route) => Some(route.build(known, |text| utf8_percent_encode(&text, NON_ALPHANUMERIC).to_string())?),
            None => None,
        };
        let body = if matches!(self.body, Pattern::Any) { Value::Nil } else { self.body.build(known)? };
        Some(Payload { route, body })
    }

    pub(crate) fn has(&self, name: &str) -> bool {
        self.body.has(name) || self.route.as_ref().is_some_and(|route| route.has(name))
    }

    /// Whether the call gives a server the addresses of the others.
    pub(crate) fn passes_peers(&self) -> bool {
        LISTS.iter().any(|list| self.has(list))
    }

    pub(crate) fn passes_constant(&self) -> bool {
        self.body.has_literal()
    }
}

impl TryFrom<String> for Signature {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        let text = text.trim().to_owned();
        let is_verb = |word: &str| word.chars().all(|letter| letter.is_ascii_uppercase());
        if let Some((verb, rest)) = text.split_once(" /").filter(|(verb, _)| is_verb(verb)) {
            let (path, body) = rest.split_once(char::is_whitespace).unwrap_or((rest, "_"));
            let (name, body) = (format!("{verb} /{path}"), Parser::whole(body, Parser::pattern)?);
            return Ok(Self { route: Some(name.parse()?), name, body, text });
        }
        if text.starts_with(['{', '[', '\'', '"']) {
            return Ok(Self { name: text.clone(), route: None, body: Parser::whole(&text, Parser::pattern)?, text });
        }
        let (method, arguments) = Parser::whole(&text, Parser::call)?;
        let parts = vec![Pattern::Literal(method.into()), Pattern::Array(arguments), Pattern::Struct(Vec::new())];
        Ok(Self { name: method.to_owned(), route: None, body: Pattern::Array(parts), text })
    }
}

impl fmt::Display for Signature {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}
