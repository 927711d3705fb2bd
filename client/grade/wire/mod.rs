//! HTTP, XML-RPC and the proxies between the servers. Nothing here depends on the protocol being graded.

pub(crate) mod http;
pub(crate) mod pattern;
pub(crate) mod proxy;

use synod_xmlrpc::{self as xmlrpc, Limits, Value};

use self::http::{Request, Response};
use self::pattern::Reply;

pub(crate) fn default_path() -> String {
    "/RPC2".to_owned()
}

/// An XML-RPC call with an array of parameters; `None` if it cannot be written.
pub(crate) fn encode(path: &str, method: &str, params: &Value) -> Option<Request> {
    let mut body = Vec::new();
    xmlrpc::to_call(method, params, &mut body).ok()?;
    Some(Request::new("POST", path, "text/xml", body))
}

/// `None` if the response is no XML-RPC.
pub(crate) fn decode(response: &Response) -> Option<Reply> {
    xmlrpc::from_response(&response.body, &Limits::default()).ok()
}

/// A value as JSON, for people and for comparisons; a long one is cut.
pub(crate) fn show(value: &Value) -> String {
    String::from_utf8_lossy(&xmlrpc::to_json(value)).trim_end().chars().take(200).collect()
}

/// What a server answered, for people.
pub(crate) fn show_reply(reply: Option<&Reply>) -> String {
    match reply {
        Some(Ok(value)) => show(value),
        Some(Err(fault)) => format!("the fault {}", show(&fault.string.as_str().into())),
        None => "no valid XML-RPC response".to_owned(),
    }
}
