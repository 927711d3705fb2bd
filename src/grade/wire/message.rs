//! Requests and responses as bytes, and their conversion to and from values.

use std::collections::BTreeMap;
use std::fmt;

use percent_encoding::percent_decode_str;
use serde::Deserialize;
use synod_xmlrpc::{self as xmlrpc, Fault, Limits, Value};

use super::pattern::{Bindings, Reply, Signature};
use super::transport::Transport;
use super::{excerpt, show, show_reply, to_text};

pub(crate) const DEFAULT_PATH: &str = "/RPC2";

pub(super) type Headers = Vec<(String, String)>;

/// A request. Its body is neither framed nor compressed. Only HTTP has a method, a path and headers.
#[derive(Clone, Debug, Default)]
pub(crate) struct Request {
    pub(crate) transport: Transport,
    pub(crate) method: String,
    pub(crate) path: String,
    pub(crate) headers: Headers,
    pub(crate) body: Vec<u8>,
    /// Whether the server may send no response. Over raw TCP the sender then shuts down its write half, so that the
    /// server closes the connection.
    pub(crate) may_be_one_way: bool,
}

/// A response, like a [`Request`]. Without HTTP its status is 200.
#[derive(Clone, Debug)]
pub(crate) struct Response {
    pub(crate) transport: Transport,
    pub(crate) status: u16,
    pub(crate) headers: Headers,
    pub(crate) body: Vec<u8>,
}

/// The content of a request, in one form for all transports.
#[derive(Clone, Debug, Default)]
pub(crate) struct Payload {
    /// `POST /path`, for JSON over HTTP.
    pub(crate) route: Option<String>,
    /// A procedure call is `[method, [arguments], {}]`, as in Python's `(name, args, kwargs)`.
    pub(crate) body: Value,
}

/// The keys of a lab file that define how the grader calls a server.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct Endpoint {
    pub(crate) transport: Transport,
    pub(crate) path: Option<String>,
}

impl Endpoint {
    pub(crate) fn validate(&self) -> Result<(), String> {
        match &self.path {
            Some(path) if !path.starts_with('/') || path.contains(char::is_whitespace) => {
                Err("path must begin with / and contain no spaces, such as \"/RPC2\"".to_owned())
            }
            _ => Ok(()),
        }
    }

    /// Builds a request from a signature and its bindings.
    pub(crate) fn request(&self, call: &Signature, known: &Bindings) -> Result<Request, String> {
        let payload = call.build(known).ok_or_else(|| {
            let names = known.keys().copied().collect::<Vec<_>>().join(", ");
            format!("the grader calls {call}, so each argument must be a constant or one of {names}")
        })?;
        self.encode(&payload).ok_or_else(|| {
            format!(
                "the grader calls {call}, which transport = \"{}\" cannot send: XML-RPC needs method(arguments) without \
                 nil, and only \"json-http\" has routes",
                self.transport
            )
        })
    }

    pub(crate) fn encode(&self, payload: &Payload) -> Option<Request> {
        let (transport, path) = (self.transport, self.path.as_deref());
        let json = || xmlrpc::to_json(&payload.body);
        let request = match (transport, &payload.route) {
            (Transport::XmlRpc, None) => {
                let ((method, arguments), mut body) = (payload.as_call()?, Vec::new());
                xmlrpc::to_call(method, &arguments, &mut body).ok()?;
                Request::http("POST", path.unwrap_or(DEFAULT_PATH), "text/xml", body)
            }
            (Transport::JsonHttp, route) => {
                let route = route.as_ref().and_then(|route| route.split_once(' '));
                let (method, path) = route.unwrap_or_else(|| ("POST", path.unwrap_or("/")));
                let body = if payload.body == Value::Nil { Vec::new() } else { json() };
                Request::http(method, path, "application/json", body)
            }
            (_, Some(_)) => return None,
            (Transport::Multiprocessing, None) => {
                Request { body: [b"{\"value\":", &json()[..], b"}"].concat(), ..Request::default() }
            }
            (_, None) => Request { body: json(), ..Request::default() },
        };
        Some(Request { transport, ..request })
    }
}

impl Request {
    pub(crate) fn http(method: &str, path: &str, content_type: &str, body: Vec<u8>) -> Self {
        let headers = vec![("Content-Type".to_owned(), content_type.to_owned())];
        Self { method: method.to_owned(), path: path.to_owned(), headers, body, ..Self::default() }
    }

    pub(crate) fn payload(&self) -> Result<Payload, String> {
        let xml = || {
            let text = xmlrpc::text(&self.body, &Limits::default())?;
            let call = xmlrpc::Call::parse(&text, &Limits::default())?;
            let method = call.method().to_owned();
            call.params().map(|arguments| Payload::call(&method, arguments))
        };
        match self.transport {
            Transport::XmlRpc => xml().map_err(|error| error.to_string()),
            Transport::JsonHttp => {
                let route = format!("{} {}", self.method, percent_decode_str(&self.path).decode_utf8_lossy());
                Ok(Payload { route: Some(route), body: json(&self.body)? })
            }
            Transport::Multiprocessing => {
                Ok(Payload { route: None, body: read_adapter_message(&self.body)?.map_err(|fault| fault.string)? })
            }
            _ => Ok(Payload { route: None, body: json(&self.body)? }),
        }
    }

    /// A request to the same endpoint, with other content.
    pub(crate) fn with_payload(&self, payload: &Payload) -> Option<Self> {
        let request = Endpoint { transport: self.transport, path: Some(self.path.clone()) }.encode(payload)?;
        if self.transport == Transport::Multiprocessing {
            // Send the old body along, so that the adapter can give the new content the same Python types.
            let body = [b"{\"like\":", &self.body[..], b",", &request.body[1..]].concat();
            return Some(Self { body, ..request });
        }
        Some(Self { headers: self.headers.clone(), ..request })
    }
}

impl Response {
    /// A response with status 200 and an XML body.
    pub(crate) fn xml(body: Vec<u8>) -> Self {
        let headers = vec![("Content-Type".to_owned(), "text/xml".to_owned())];
        Self { transport: Transport::XmlRpc, status: 200, headers, body }
    }

    /// The result `false`.
    pub(crate) fn negative(transport: Transport) -> Self {
        let mut body = Vec::new();
        match transport {
            Transport::XmlRpc => _ = xmlrpc::to_response_with_nil(&false, &mut body),
            Transport::Multiprocessing => body.extend(b"{\"value\":false}"),
            _ => body.extend(b"false"),
        }
        Self { transport, status: 200, headers: Vec::new(), body }
    }

    /// The result of the call. JSON servers also respond with plain text, such as `OK`, and fail with an HTTP status.
    pub(crate) fn reply(&self) -> Option<Reply> {
        match self.transport {
            Transport::XmlRpc => xmlrpc::from_response(&self.body, &Limits::default()).ok(),
            Transport::Multiprocessing => read_adapter_message(&self.body).ok(),
            _ if self.status >= 400 => {
                let string = format!("HTTP status {}: {}", self.status, excerpt(&self.body));
                Some(Err(Fault { code: self.status.into(), string }))
            }
            _ => {
                let text = || str::from_utf8(&self.body).ok().map(str::trim);
                let is_plain = |text: &&str| !text.starts_with(['{', '[', '<', '\0']) && !text.starts_with("HTTP/");
                json(&self.body).ok().or_else(|| text().filter(is_plain).map(Value::from)).map(Ok)
            }
        }
    }
}

impl Payload {
    pub(crate) fn call(method: &str, arguments: Vec<Value>) -> Self {
        Self { route: None, body: vec![method.into(), arguments.into(), Value::Struct(BTreeMap::new())].into() }
    }

    /// The method and the arguments of a procedure call.
    pub(crate) fn as_call(&self) -> Option<(&str, &[Value])> {
        let Value::Array(parts) = &self.body else { return None };
        let [Value::String(method), Value::Array(arguments), Value::Struct(named)] = &parts[..] else { return None };
        named.is_empty().then_some((method, arguments))
    }

    /// The strings that may be the method name: the path segments, and the top-level strings of the body.
    pub(crate) fn names(&self) -> Vec<&str> {
        let top: Vec<&Value> = match &self.body {
            Value::Array(items) => items.iter().take(1).collect(),
            Value::Struct(members) => members.values().collect(),
            scalar => vec![scalar],
        };
        let strings = top.into_iter().filter_map(|it| if let Value::String(text) = it { Some(&**text) } else { None });
        self.route.iter().flat_map(|route| route.split(['/', '?']).skip(1)).chain(strings).collect()
    }
}

/// An empty body is nil.
fn json(body: &[u8]) -> Result<Value, String> {
    if body.trim_ascii().is_empty() {
        return Ok(Value::Nil);
    }
    xmlrpc::from_json(body, &Limits::default()).map_err(|error| error.to_string())
}

/// Reads a message of the Python adapter. Its member `pickle` is only for the receiving server.
fn read_adapter_message(body: &[u8]) -> Result<Reply, String> {
    let Value::Struct(members) = &mut json(body)? else { return Err("expected an object".to_owned()) };
    let fault = members.get("fault").map(|fault| Err(Fault { code: 1, string: to_text(fault) }));
    fault.or_else(|| members.remove("value").map(Ok)).ok_or_else(|| "expected the member 'value'".to_owned())
}

impl fmt::Display for Payload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (&self.route, self.as_call()) {
            (Some(route), _) if self.body == Value::Nil => f.write_str(route),
            (Some(route), _) => write!(f, "{route} {}", show(&self.body)),
            (None, Some((method, arguments))) => {
                write!(f, "{method}({})", arguments.iter().map(show).collect::<Vec<_>>().join(", "))
            }
            (None, None) => f.write_str(&show(&self.body)),
        }
    }
}

impl fmt::Display for Request {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.payload() {
            Ok(payload) => payload.fmt(f),
            Err(_) if self.transport.is_http() => write!(f, "{} {}", self.method, self.path),
            Err(_) => write!(f, "{:?}", excerpt(&self.body)),
        }
    }
}

impl fmt::Display for Response {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.reply() {
            Some(reply) => f.write_str(&show_reply(Some(&reply))),
            None if self.transport.is_http() => write!(f, "HTTP status {}: {:?}", self.status, excerpt(&self.body)),
            None => write!(f, "{:?}", excerpt(&self.body)),
        }
    }
}
