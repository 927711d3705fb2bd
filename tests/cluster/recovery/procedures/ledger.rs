//! A client that keeps writing decisions, keys and registers, and records which writes were acknowledged.

use std::sync::Arc;
use std::thread;
use std::time::Duration;

use parking_lot::Mutex;
use serde::de::IgnoredAny;
use serde_json::json;
use synod::rpc::client::Client;

use crate::cluster::recovery::writes::Kind;
use crate::support::load::Load;
use crate::support::wait_for_count;

/// Limits the rate of writes, and of calls to stopped machines. No check depends on it.
const PACE: Duration = Duration::from_millis(20);

/// The acknowledged writes. Once started, its client adds more until the ledger is dropped.
#[derive(Default)]
pub(super) struct Ledger {
    /// In order of acknowledgement. Locked during each call, so that no acknowledgement is ever missing.
    pub(super) acknowledged: Arc<Mutex<Vec<(Kind, String)>>>,
    load: Option<Load>,
}

impl Ledger {
    /// Calls all machines in turn, whether they are members or not.
    pub(super) fn start(&mut self, machines: Vec<Client>) {
        let shared = self.acknowledged.clone();
        self.load = Some(Load::start([machines], move |machines, stop| {
            let turns = Kind::ALL.into_iter().flat_map(|kind| machines.iter().map(move |client| (kind, client)));
            for (number, (kind, client)) in turns.cycle().enumerate() {
                thread::sleep(PACE);
                if stop.is_requested() {
                    return;
                }
                let (mut acknowledged, name) = (shared.lock(), format!("load{number}"));
                let params = json!([name, name, { "deadline_ms": 500 }]);
                if client.call::<_, IgnoredAny>(kind.write_method(), &params).is_ok() {
                    acknowledged.push((kind, name));
                }
            }
        }));
    }

    pub(super) fn names(&self, kind: Kind) -> Vec<String> {
        self.acknowledged.lock().iter().filter(|write| write.0 == kind).map(|write| write.1.clone()).collect()
    }

    /// Waits for another acknowledged write of each kind.
    pub(super) fn wait_for_progress(&self) {
        let before = self.acknowledged.lock().len();
        wait_for_count("writes of every kind", Kind::ALL.len(), || {
            let acknowledged = self.acknowledged.lock();
            Kind::ALL.into_iter().filter(|&kind| acknowledged[before..].iter().any(|write| write.0 == kind)).count()
        });
    }
}
