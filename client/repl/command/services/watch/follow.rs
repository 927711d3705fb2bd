//! Follows the changes under a prefix, across nodes, compactions and restarts.

use std::time::Duration;

use synod::api::{Consistency, EventRow, Listed, ReadOptions, Watched};
use synod::protocol::faults::{FORGOTTEN, OTHER_HISTORY};

use super::Timer;
use crate::cluster::caller::Caller;
use crate::repl::command::{Answered, Failed, one_line};

/// The progress of a watch.
pub(super) struct Follow {
    pub(super) caller: Caller,
    /// Calls are retried until it runs out. A background watch has none, because it reports outages and retries itself.
    timer: Option<Timer>,
    pub(super) prefix: String,
    /// The watch cursor. A node with a different history rejects it.
    pub(super) since: String,
}

/// The result of one poll.
pub(super) enum PollResult {
    Events(Vec<EventRow>),
    /// Some changes were compacted, and the watch resumes at the current revision.
    Gap,
    /// The cluster's history was replaced, and the watch resumes at its beginning.
    Restarted,
}

impl Follow {
    pub(super) fn begin(
        caller: Caller,
        prefix: &str,
        since: Option<u64>,
        timer: Option<Timer>,
    ) -> Result<Self, Failed> {
        let mut follow = Self { caller, timer, prefix: prefix.to_owned(), since: String::new() };
        let Some(since) = since else {
            follow.since = follow.revision()?.to_string();
            return Ok(follow);
        };
        // An explicit start revision that has been compacted is an error, instead of a gap to skip.
        follow.since = since.to_string();
        follow.call(|caller| caller.ask::<_, Watched>("kv.watch", &(prefix, since.to_string(), 0)))?;
        Ok(follow)
    }

    /// Returns the current revision. First a linearizable read brings the node up to date, so that the watch reports no
    /// earlier write as new. Then a local read returns the node's applied revision.
    pub(super) fn revision(&mut self) -> Result<u64, Failed> {
        let prefix = &self.prefix.clone();
        let one = |options| ReadOptions { limit: Some(1), ..options };
        let _: Answered<Listed> = self.call(|caller| caller.read("kv.list", |options| (prefix, one(options))))?;
        let local = |options| ReadOptions { read: Some(Consistency::Local), ..one(options) };
        let listed: Answered<Listed> =
            self.call(|caller| caller.read("kv.list", |options| (prefix, local(options))))?;
        Ok(listed.answer.freshness.applied.unwrap_or(0))
    }

    /// Waits up to `wait` for changes.
    pub(super) fn next(&mut self, wait: Duration) -> Result<PollResult, Failed> {
        self.call(Caller::find_current_node)?;
        let wait_ms = u32::try_from(wait.as_millis()).unwrap_or(u32::MAX);
        let params = (self.prefix.clone(), self.since.clone(), wait_ms);
        match self.call(|caller| caller.ask::<_, Watched>("kv.watch", &params)) {
            Ok(Answered { answer, .. }) => {
                self.since = answer.position.unwrap_or_else(|| answer.next.to_string());
                Ok(PollResult::Events(answer.events))
            }
            Err(failed) if failed.is(FORGOTTEN) => {
                self.since = self.revision()?.to_string();
                Ok(PollResult::Gap)
            }
            Err(failed) if failed.is(OTHER_HISTORY) => {
                self.since = "0".to_owned();
                Ok(PollResult::Restarted)
            }
            Err(failed) => Err(failed),
        }
    }

    fn call<T>(&mut self, call: impl FnOnce(&mut Caller) -> T) -> T {
        match self.timer {
            Some(timer) => self.caller.waiting(timer.limit(), call),
            None => call(&mut self.caller),
        }
    }

    pub(super) fn restart_notice(&self) -> String {
        format!(
            "watch '{}': the cluster was reset and changes may have been missed; resuming from the beginning",
            one_line(&self.prefix)
        )
    }

    pub(super) fn gap_notice(&self) -> String {
        format!("watch '{}': missed some compacted changes; resuming from the current revision", one_line(&self.prefix))
    }
}
