//! JSON calls: `POST /v1/<method>` with an array of positional parameters or an object of named ones.
//!
//! Only the encoding differs from XML-RPC. The parameters are converted to the untyped values that `system.multicall`
//! also uses, and the response is the XML-RPC response converted to JSON, so results and faults are the same either
//! way.

use std::mem;

use synod_xmlrpc::{self as xmlrpc, Fault, I8, Limits, Value};
use tiny_http::StatusCode;

use super::cluster_id;
use super::http::{DeferredReply, Reply, Request};
use super::methods::Method;
use super::problem::{problem, with_status};

/// The path prefix of JSON calls.
pub(super) const PATH: &str = "/v1/";
/// The path of the OpenAPI document.
pub(crate) const OPENAPI: &str = "/v1/openapi.json";
/// The result members that hold a client's value, whose type must be preserved. In all other members, a double without
/// a fraction stands for an integer that the node generated.
const STORED: [&str; 3] = ["value", "accepted_value", "address"];

/// The method name in a path. The method may not exist.
pub(crate) fn method_of(path: &str) -> Option<&str> {
    path.strip_prefix(PATH)
}

/// Refuses a call whose content type is not JSON. This blocks cross-site requests, because a browser sends JSON to
/// another origin only after a CORS preflight. A call without a body needs no content type. The `Origin` check protects
/// such calls, as it does XML-RPC calls.
pub(super) fn check_content_type(request: &Request<'_>) -> Option<Reply> {
    let Some(media) = request.headers.value("Content-Type") else {
        return (!request.body.is_empty()).then(unsupported_media_type);
    };
    let media = media.split(';').next().unwrap_or_default();
    (!media.trim().eq_ignore_ascii_case("application/json")).then(unsupported_media_type)
}

fn unsupported_media_type() -> Reply {
    early_refusal(415, "a call needs the header Content-Type: application/json; nothing was done")
}

/// The reply to a call that is refused before parsing.
pub(crate) fn early_refusal(status: u16, why: &str) -> Reply {
    with_status(status, &Fault { code: -32600, string: why.to_owned() })
}

/// Parses the parameters of a call into positional order. An empty body has none.
pub(super) fn parameters(method: &Method, body: &[u8], limits: &Limits) -> Result<Vec<Value>, Fault> {
    if body.trim_ascii().is_empty() {
        return Ok(Vec::new());
    }
    match &mut xmlrpc::from_json(body, limits)? {
        Value::Array(values) => Ok(mem::take(values)),
        Value::Struct(named) => {
            let invalid = |what: String| {
                let string = format!("{what}: {}({})", method.name, method.usage);
                Fault { code: -32602, string }
            };
            let mut values = Vec::new();
            let slots =
                method.parameters.iter().flat_map(|parameter| parameter.names().map(move |name| (parameter, name)));
            for (parameter, name) in slots {
                match named.remove(name) {
                    None if !parameter.is_optional => {
                        return Err(invalid(format!("missing parameter '{name}'")));
                    }
                    // An optional parameter that is nil counts as missing.
                    value => values.push(value.unwrap_or_default()),
                }
            }
            match named.keys().next() {
                None => Ok(values),
                Some(name) => Err(invalid(format!("unknown parameter '{}'", name.escape_debug()))),
            }
        }
        _ => Err(Fault {
            code: -32600,
            string: "expected an array of positional parameters or an object of named ones".to_owned(),
        }),
    }
}

/// Defers the reply to a request, which is converted to JSON when it is sent.
pub(super) fn defer(request: &Request<'_>, i8: I8) -> (DeferredReply, Reply) {
    let (deferred, placeholder) = request.defer();
    (deferred.rewritten_by(converter(i8)), placeholder)
}

/// Returns the function that converts an XML-RPC reply to JSON. If the reply was encoded without `<i8>`, even clients'
/// stored integers may appear as doubles, so no member keeps its exact type.
pub(super) fn converter(i8: I8) -> fn(Reply) -> Reply {
    if i8 == I8::Nowhere { |reply| to_json(reply, &[]) } else { |reply| to_json(reply, &STORED) }
}

/// Converts an XML-RPC reply to JSON. The `preserved` members keep their exact types.
fn to_json(reply: Reply, preserved: &[&str]) -> Reply {
    if reply.status != StatusCode(200) {
        return reply;
    }
    // The node's own output needs no size limit.
    let limits = Limits { body_bytes: usize::MAX, ..Limits::RESPONSE };
    let json = match xmlrpc::from_response::<Value>(&reply.body, &limits) {
        Ok(Ok(value)) => Reply::new(200_u16, "application/json", xmlrpc::to_json_preserving(&value, preserved)),
        Ok(Err(fault)) => problem(&fault),
        Err(error) => problem(&Fault { code: -32603, string: format!("cannot encode the result: {error}") }),
    };
    cluster_id::with_id(json, reply.header(cluster_id::HEADER))
}
