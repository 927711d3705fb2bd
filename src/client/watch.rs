//! A blocking iterator over the changes of keys or posts, by long polling.

use std::collections::VecDeque;
use std::fmt;

use crate::client::Caller;
use crate::{Client, ErrorKind, Result};

/// The duration of a long poll, in milliseconds. A partitioned node reports no changes, so this also bounds how long
/// such a node can delay the watch.
const POLL_MS: u32 = 1000;

/// Returns the events after a position, and the next position.
type Poll<E> = dyn FnMut(&mut Caller, &str, u32) -> Result<(VecDeque<Result<E>>, String)> + Send;

/// A blocking iterator over changes. It yields each change exactly once and in order, even across failovers.
///
/// Iteration can continue after [`ErrorKind::Unavailable`]. It can also continue after [`ErrorKind::WrongType`], which
/// replaces one event whose value could not be decoded. Any other error, such as [`ErrorKind::HistoryLost`], ends the
/// iteration.
#[must_use = "a watch makes no call until it is iterated"]
pub struct Watch<E> {
    caller: Caller,
    poll: Box<Poll<E>>,
    /// `None` once the watch has ended.
    position: Option<String>,
    events: VecDeque<Result<E>>,
}

impl<E> Watch<E> {
    pub(crate) fn new(
        client: &Client,
        revision: u64,
        poll: impl FnMut(&mut Caller, &str, u32) -> Result<(VecDeque<Result<E>>, String)> + Send + 'static,
    ) -> Self {
        Self {
            caller: client.caller(),
            poll: Box::new(poll),
            position: Some(revision.to_string()),
            events: VecDeque::new(),
        }
    }

    fn poll(&mut self, position: &str) -> Result<(VecDeque<Result<E>>, String)> {
        self.caller.find_current_node()?;
        (self.poll)(&mut self.caller, position, POLL_MS)
    }
}

impl<E> Iterator for Watch<E> {
    type Item = Result<E>;

    fn next(&mut self) -> Option<Result<E>> {
        while self.events.is_empty() {
            let position = self.position.take()?;
            match self.poll(&position) {
                Ok((events, next)) => (self.events, self.position) = (events, Some(next)),
                Err(error) => {
                    self.position = (error.kind() == ErrorKind::Unavailable).then_some(position);
                    return Some(Err(error));
                }
            }
        }
        self.events.pop_front()
    }
}

impl<E> fmt::Debug for Watch<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Watch").field("position", &self.position).finish_non_exhaustive()
    }
}
