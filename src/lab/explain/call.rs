//! Pairs a client's request with its response, and a write with its earlier attempts.

pub use crate::trace::call::{Request, Response};
use crate::trace::{Event, Kind};

/// One attempt of a call, at one node.
#[derive(Debug, Clone)]
pub(super) struct Call {
    pub(super) node: u32,
    pub(super) request: Request,
    pub(super) response: Option<Response>,
    /// The trace index of the request.
    pub(super) start: usize,
    /// The trace index of the response, or else of the last event before the node's crash or the end of the trace.
    pub(super) end: usize,
}

impl Call {
    /// The call that begins with the event at `start`, after the earlier attempts of the same write.
    pub(super) fn attempts(events: &[Event], start: usize) -> Vec<Self> {
        let Some(last) = Request::of(&events[start]) else { return Vec::new() };
        let attempt = |(at, event): (usize, &Event)| {
            let request =
                Request::of(event).filter(|it| at == start || it.write.is_some() && it.write == last.write)?;
            let mut call = Self { node: event.node?, request, response: None, start: at, end: at };
            let has_ended = |it: &Event| it.node == event.node && matches!(it.kind, Kind::Crash | Kind::Start);
            while let Some(next) = events.get(call.end + 1).filter(|it| call.response.is_none() && !has_ended(it)) {
                call.end += 1;
                call.response = Response::of(next).filter(|it| next.node == event.node && it.id == call.request.id);
            }
            Some(call)
        };
        events[..=start].iter().enumerate().filter_map(attempt).collect()
    }

    /// The attempt that determines the outcome. A refusal does not settle an earlier attempt that is in doubt, unless
    /// it comes from the state machine.
    pub(super) fn decisive(attempts: &[Self]) -> Option<&Self> {
        let is_settled =
            |call: &&Self| call.response.as_ref().is_some_and(|it| it.members.is_none()) && !call.is_open();
        attempts
            .iter()
            .find(is_settled)
            .or_else(|| attempts.iter().find(|call| call.is_open()))
            .or_else(|| attempts.last())
    }

    /// Whether the client does not know the outcome.
    pub(super) fn is_open(&self) -> bool {
        self.response.as_ref().is_none_or(Response::is_indefinite)
    }

    pub(super) fn is_refused(&self) -> bool {
        !self.is_open() && self.response.as_ref().is_some_and(|response| response.fault.is_some())
    }

    /// The events of the called node, from the request to the response.
    pub(super) fn own<'a>(&self, events: &'a [Event]) -> impl DoubleEndedIterator<Item = &'a Event> {
        events[self.start..=self.end].iter().filter(|event| event.node == Some(self.node))
    }

    /// The call and its outcome, in one sentence.
    pub(super) fn summary(&self) -> String {
        let outcome = match &self.response {
            None => "no response is recorded".to_owned(),
            Some(response) if response.is_indefinite() => "its outcome is unknown".to_owned(),
            Some(Response { fault: Some(_), cause, .. }) => format!("it was refused ({cause})"),
            Some(Response { granted: Some(true), .. }) => "the lock was granted".to_owned(),
            Some(Response { granted: Some(false), .. }) => "the lock was not granted".to_owned(),
            Some(_) => "the call completed".to_owned(),
        };
        format!("A client called {} on {}, and {outcome}.", self.request.name(), self.node)
    }
}
