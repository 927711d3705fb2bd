//! Records requests with their responses, for the handshake and for `synod grade init`.

use std::sync::{Arc, OnceLock};
use std::{fmt, io};

use parking_lot::Mutex;

use super::message::{Request, Response};
use super::pattern::Reply;

/// Limits the recording of servers that make calls without end.
const MAX_BYTES: usize = 16 << 20;
const MAX_SHOWN: usize = 10;

/// The sender's number in a call from a client.
pub(crate) const CLIENT: usize = 0;

pub(crate) struct Exchange {
    pub(crate) from: usize,
    pub(crate) to: usize,
    pub(crate) request: Request,
    /// Whether a client was waiting for a response when this request was sent.
    pub(crate) has_waiting_client: bool,
    /// Empty while the request is pending.
    pub(crate) result: OnceLock<Result<Response, String>>,
}

/// The exchanges in the order of their requests, and how many more bytes may be recorded.
#[derive(Default)]
pub(crate) struct Transcript(Mutex<(Vec<Arc<Exchange>>, usize)>);

impl Transcript {
    /// Discards the earlier exchanges.
    pub(crate) fn start(&self) {
        *self.0.lock() = (Vec::new(), MAX_BYTES);
    }

    pub(crate) fn exchanges(&self) -> Vec<Arc<Exchange>> {
        self.0.lock().0.clone()
    }

    /// Records a request and the result of `send`, if recording has started.
    pub(crate) fn record(
        &self,
        (from, to): (usize, usize),
        request: &Request,
        send: impl FnOnce() -> io::Result<Response>,
    ) -> Option<Response> {
        if !self.reserve(size_of::<Exchange>() + request.path.len() + request.body.len()) {
            return send().ok();
        }
        let has_waiting_client = self.0.lock().0.iter().any(|it| it.from == CLIENT && it.result.get().is_none());
        let exchange =
            Arc::new(Exchange { from, to, has_waiting_client, request: request.clone(), result: OnceLock::new() });
        self.0.lock().0.push(exchange.clone());
        let result = send().map_err(|error| match error.kind() {
            io::ErrorKind::UnexpectedEof => "the connection was closed".to_owned(),
            _ => error.to_string(),
        });
        self.reserve(result.as_ref().map_or(0, |response| response.body.len()));
        exchange.result.get_or_init(|| result).clone().ok()
    }

    fn reserve(&self, bytes: usize) -> bool {
        let (_, free) = &mut *self.0.lock();
        *free = free.saturating_sub(bytes);
        *free > 0
    }

    /// The first exchange of each kind, for a report.
    pub(crate) fn summary(&self) -> Vec<String> {
        let mut kinds = std::collections::BTreeSet::new();
        let is_new = |it: &&Arc<Exchange>| kinds.insert(it.to_string().replace(char::is_numeric, ""));
        self.exchanges().iter().filter(is_new).take(MAX_SHOWN).map(ToString::to_string).collect()
    }
}

impl Exchange {
    pub(crate) fn response(&self) -> Option<&Response> {
        self.result.get()?.as_ref().ok()
    }

    pub(crate) fn reply(&self) -> Option<Reply> {
        self.response()?.reply()
    }
}

impl fmt::Display for Exchange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { from, to, request, result, .. } = self;
        let sender = if *from == CLIENT { "client".to_owned() } else { format!("server {from}") };
        let result = match result.get() {
            Some(Ok(response)) => response.to_string(),
            Some(Err(error)) => format!("no valid response: {error}"),
            None => "no response".to_owned(),
        };
        write!(f, "{sender} → server {to}: {request}\n{sender} ← server {to}: {result}")
    }
}
