//! Checks what the linearizability model of keys omits (lifetimes, past values and sizes) against the committed log.

use serde_json::Value as Json;
use synod_protocol::service::Services;
use synod_protocol::service::command::V6;
use synod_protocol::service::kv::expiry::Lifetime;

use super::responses::number;
use crate::check::{Verdict, ensure};
use crate::cluster::coverage::Sometimes;
use crate::cluster::oracle::rule;
use crate::cluster::world::World;
use crate::workload::{LARGE_BYTES, Request, tag};

/// A multicall skips its remaining reads after this many bytes of results.
const MULTICALL_BYTES: usize = 12 << 20;
/// The fault code that a multicall returns for each call that it skips.
const OMITTED: i32 = -32603;

impl World {
    pub(super) fn check_keys(&mut self, Request { method, params, .. }: &Request, result: &Json) -> Verdict {
        let revision = number(&result["counter"]);
        match *method {
            "kv.put" => self.check_put(&params[0], &params[1], &params[2], revision),
            "kv.txn" if result["succeeded"] == true => {
                let put = &params[1][0];
                self.check_put(&put["put"], &put["value"], put, revision)
            }
            "kv.watch" if params[3]["prev"] == true => {
                items(&result["events"]).iter().try_for_each(|event| self.check_previous_revision(event))
            }
            "kv.history" => self.check_changes(&tag(&params[0]), result),
            "kv.list" => {
                let is_inside = params[1]["after"].as_str().is_none_or(|key| key.starts_with(&tag(&params[0])));
                ensure(is_inside, rule::CONFINED, || format!("kv.list {params} finds its cursor"))
            }
            "system.multicall" => self.check_multicall_size_limit(items(result)),
            _ => Ok(()),
        }
    }

    fn state_at(&self, revision: u64) -> Option<&Services> {
        self.oracle.ledger.as_ref()?.state_at(revision)
    }

    fn check_put(&self, key: &Json, value: &Json, options: &Json, revision: u64) -> Verdict {
        let Some(state) = self.state_at(revision) else { return Ok(()) };
        let until = options["ttl_ms"].as_u64().map(|ttl_ms| Lifetime::Until(state.time_ms() + ttl_ms));
        let kept =
            self.state_at(revision - 1).unwrap_or(state).kv_life(&tag(key)).filter(|_| options["keep_ttl"] == true);
        let asked = options["session"].as_u64().map(Lifetime::Session).or(until).or(kept);
        let stored = state.kv_life(&tag(key));
        ensure(asked == stored, rule::LIFETIME, || format!("{key} has {stored:?} at {revision}, not {asked:?}"))?;
        let (usage, bytes) = (state.kv_history_usage(), value.as_str().map_or(0, str::len) as u64);
        let is_counted = state.version() < V6 || usage.is_none_or(|it| it.oldest >= revision || it.bytes >= bytes);
        ensure(is_counted, rule::ACCOUNTED, || format!("{usage:?} after a put of {bytes} bytes at {revision}"))
    }

    fn check_previous_revision(&mut self, event: &Json) -> Verdict {
        let (key, revision) = (tag(&event["key"]), number(&event["counter"]));
        let Some(expected) = self.state_at(revision - 1).map(|state| revision_of(state, &key)) else { return Ok(()) };
        let reported = event.get("previous").map(|previous| number(&previous["counter"]));
        self.reach_if(reported.is_some(), Sometimes::PreviousValue);
        ensure(reported == expected, rule::PAST, || {
            format!("{key} at {revision} replaces {reported:?}, not {expected:?}")
        })
    }

    fn check_changes(&self, key: &str, result: &Json) -> Verdict {
        let reported: Vec<u64> = items(&result["changes"]).iter().map(|change| number(&change["counter"])).collect();
        let (Some(&newest), Some(&last)) = (reported.first(), reported.last()) else { return Ok(()) };
        let oldest = if result["more"] == true { last - 1 } else { number(&result["oldest"]) };
        let at = |revision| self.state_at(revision).map(|state| revision_of(state, key));
        let observed = (oldest + 1..=newest).rev().take_while(|revision| at(revision - 1).is_some());
        let expected: Vec<u64> = observed.filter(|revision| at(*revision) != at(revision - 1)).collect();
        ensure(reported == expected, rule::PAST, || format!("{key} changed at {expected:?}, not at {reported:?}"))
    }

    /// Checks that a multicall skips its last call once the earlier calls, which all read a large value, have exceeded
    /// the limit on result size.
    fn check_multicall_size_limit(&mut self, results: &[Json]) -> Verdict {
        let Some((small, large)) = results.split_last() else { return Ok(()) };
        let read = large.iter().filter(|it| it[0]["found"] == true || it["faultCode"] == OMITTED).count();
        let is_spent = read * LARGE_BYTES > MULTICALL_BYTES;
        self.reach_if(is_spent, Sometimes::BudgetSpent);
        ensure(!is_spent || !small.is_array(), rule::BOUNDED, || format!("a read follows {read} large results"))
    }
}

fn items(array: &Json) -> &[Json] {
    array.as_array().map_or(&[], Vec::as_slice)
}

/// The revision of a key's last write.
fn revision_of(state: &Services, key: &str) -> Option<u64> {
    state.kv_get(key).map(|entry| entry.at.counter)
}
