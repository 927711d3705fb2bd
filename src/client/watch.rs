//! A blocking iterator over the changes of keys or posts, by long polling.

use std::collections::VecDeque;
use std::fmt;
use std::time::{Duration, Instant};

use serde::Serialize;
use synod_api::method::Definition;

use crate::client::{Caller, millis};
use crate::failover::Effect;
use crate::{Client, ErrorKind, Result, lock_wait};

/// The duration of a long poll, within the response timeout. Meanwhile probes detect a node that is cut off.
const POLL: Duration = Duration::from_secs(5);

/// Returns the events after a position, and the next position. Without events it waits for the given time.
type Poll<E> = dyn FnMut(&mut Caller, &str, Duration) -> Result<(VecDeque<Result<E>>, String)> + Send;

/// A blocking iterator over changes. It yields each change exactly once and in order, and waits through failovers and
/// outages.
///
/// Iteration can continue after [`ErrorKind::WrongType`], which replaces one event whose value could not be decoded, and
/// after [`ErrorKind::Unavailable`], which reports failing TLS handshakes. Any other error, such as
/// [`ErrorKind::HistoryLost`] or [`ErrorKind::Cancelled`], ends it.
#[must_use = "a watch makes no call until it is iterated"]
pub struct Watch<E> {
    caller: Caller,
    poll: Box<Poll<E>>,
    /// The cursor, or the error that has ended the watch.
    position: Result<String>,
    events: VecDeque<Result<E>>,
}

impl<E> Watch<E> {
    pub(crate) fn new(
        client: &Client,
        revision: u64,
        poll: impl FnMut(&mut Caller, &str, Duration) -> Result<(VecDeque<Result<E>>, String)> + Send + 'static,
    ) -> Self {
        Self {
            caller: client.unique_caller(),
            poll: Box::new(poll),
            position: Ok(revision.to_string()),
            events: VecDeque::new(),
        }
    }

    /// Calls `listener` with `false` when the watch has lost the cluster, and with `true` when it is back. It runs on the
    /// thread that waits for the next change. An ordinary failover is not reported.
    pub fn on_connection(mut self, listener: impl Fn(bool) + Send + Sync + 'static) -> Self {
        self.caller.failover().outage.listener = Some(Box::new(listener));
        self
    }

    /// Returns the next change; `None` if there is none within `timeout`.
    ///
    /// # Errors
    /// [`ErrorKind::Unavailable`] if an outage lasts beyond the timeout, by 2 s at most. The watch can then continue. A
    /// watch that has ended returns its error again.
    pub fn next_timeout(&mut self, timeout: Duration) -> Result<Option<E>> {
        let (began, limit) = (Instant::now(), lock_wait::limit(timeout, self.caller.failover().deadline));
        while self.events.is_empty() {
            let position = self.position.clone()?;
            let polled = self.caller.waiting(limit.saturating_sub(began.elapsed()), |caller| {
                caller.find_current_node()?;
                (self.poll)(caller, &position, timeout.saturating_sub(began.elapsed()))
            });
            match polled {
                Ok((events, next)) => (self.events, self.position) = (events, Ok(next)),
                Err(error) if error.kind() == ErrorKind::Unavailable => return Err(error),
                Err(error) => {
                    self.position = Err(error.clone());
                    return Err(error);
                }
            }
            if !self.events.is_empty() {
                self.caller.failover().outage.end();
            } else if began.elapsed() >= timeout {
                break;
            }
        }
        self.events.pop_front().transpose()
    }
}

impl<E> Iterator for Watch<E> {
    type Item = Result<E>;

    fn next(&mut self) -> Option<Result<E>> {
        self.position.as_ref().ok()?;
        self.next_timeout(Duration::MAX).transpose()
    }
}

impl Caller {
    /// Makes one long poll of at most `wait`. `params` receives the time that is left of it, in ms.
    pub(crate) fn poll<M: Definition, P: Serialize>(
        &mut self,
        wait: Duration,
        params: impl Fn(u64) -> P,
    ) -> Result<M::Answer> {
        let began = Instant::now();
        self.call::<M, P>(Effect::Read, |_| params(millis(wait.min(POLL).saturating_sub(began.elapsed()))))
    }
}

impl<E> fmt::Debug for Watch<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Watch").field("position", &self.position).finish_non_exhaustive()
    }
}
