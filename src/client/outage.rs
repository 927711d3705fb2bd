//! Reports when the cluster becomes unavailable during a waiting call, such as a watch, and when it is available again.

use std::fmt;
use std::time::{Duration, Instant};

use log::warn;

/// Attempts must keep failing for this long, so that an ordinary failover is not reported.
const THRESHOLD: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(crate) struct Outage {
    /// The first failed attempt since the last response.
    since: Option<Instant>,
    is_reported: bool,
    /// Receives whether the cluster is available.
    pub(crate) listener: Option<Box<dyn Fn(bool) + Send + Sync>>,
}

impl Outage {
    pub(crate) fn on_failure(&mut self) {
        if self.since.get_or_insert_with(Instant::now).elapsed() >= THRESHOLD {
            self.begin();
        }
    }

    pub(crate) fn on_response(&mut self, method: &str) {
        self.since = None;
        // A node without a majority still responds to long polls, so such a response does not end the outage.
        if self.is_reported && !method.ends_with(".watch") && !method.ends_with(".observe") {
            self.end();
        }
    }

    fn begin(&mut self) {
        if !std::mem::replace(&mut self.is_reported, true) {
            warn!("the cluster is unavailable; still waiting");
            self.listener.iter().for_each(|listener| listener(false));
        }
    }

    pub(crate) fn end(&mut self) {
        if std::mem::take(&mut self.is_reported) {
            warn!("the cluster is available again");
            self.listener.iter().for_each(|listener| listener(true));
        }
    }
}

impl fmt::Debug for Outage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Outage").field("since", &self.since).finish_non_exhaustive()
    }
}
