//! Decisions, keys, registers and posts in bulk. Each is written once, with its name as the value.

use serde_json::{Value as Json, json};
use synod::protocol::faults::{NOT_CONFIRMED, NOT_REACHED, UNAVAILABLE, UNKNOWN};

use crate::support::cluster::Cluster;
use crate::support::{wait_for, wait_for_count};

/// The number of decisions or registers in a page of recovery.
pub(super) const PAGE: usize = 256;

/// A file for each of thousands of decisions would take most of a test's time.
pub(super) const JOURNAL: &str = "--decided-format=journal";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Decision,
    Key,
    Register,
    DhtKey,
}

impl Kind {
    /// The kinds that a majority stores.
    pub(super) const ALL: [Self; 3] = [Self::Decision, Self::Key, Self::Register];

    pub(super) fn write_method(self) -> &'static str {
        match self {
            Self::Decision => "propose",
            Self::Key => "kv.put",
            Self::Register => "register.write",
            Self::DhtKey => "dht.set",
        }
    }
}

impl Cluster {
    /// Returns the names that were written.
    pub(super) fn write_many(&self, machine: u32, kind: Kind, count: usize) -> Vec<String> {
        let names: Vec<String> = (0..count).map(|number| format!("bulk{number}")).collect();
        self.call_for_each(machine, &names, |name| (kind.write_method(), json!([name, name])));
        names
    }

    /// Each of these members posts `count` entries, and receives those of the others.
    pub(super) fn post_many(&self, members: &[u32], count: usize) {
        let texts = vec![String::from("post"); count];
        for &machine in members {
            self.call_for_each(machine, &texts, |text| ("board.eventual.post", json!([text])));
        }
        members.iter().for_each(|&it| wait_for_count("posts", members.len() * count, || self.count_posts(it)));
    }

    pub(super) fn count_posts(&self, machine: u32) -> usize {
        self.retry::<Json>(machine, "board.eventual.status", &())["posts"].as_u64().unwrap() as usize
    }

    /// Asserts that each name has its value. A decision must also refuse a second value.
    pub(super) fn assert_kept(&self, machine: u32, kind: Kind, names: &[String]) {
        self.call_for_each(machine, names, |name| match kind {
            Kind::Decision => ("propose", json!(["second", name])),
            Kind::Key => ("kv.get", json!([name])),
            Kind::Register => ("register.read", json!([name])),
            Kind::DhtKey => ("dht.get", json!([name])),
        })
        .into_iter()
        .for_each(|(name, result)| assert_eq!(result["value"], *name, "{kind:?} on machine {machine}"));
    }

    /// Returns each name with the result of its call. Repeats only the calls that find no leader, quorum or owner in time.
    fn call_for_each<'a>(
        &self,
        machine: u32,
        names: &'a [String],
        call: impl Fn(&str) -> (&'static str, Json),
    ) -> Vec<(&'a String, Json)> {
        let mut results = Vec::new();
        for chunk in names.chunks(PAGE) {
            let mut pending: Vec<&String> = chunk.iter().collect();
            wait_for(&format!("{} on machine {machine}", call("").0), || {
                let element = |(method, params): (&str, Json)| json!({ "methodName": method, "params": params, "independent": true });
                let calls: Vec<Json> = pending.iter().map(|name| element(call(name))).collect();
                let responses: Vec<Json> = self.call(machine, "system.multicall", &(calls,)).unwrap();
                assert_eq!(responses.len(), pending.len());
                for (name, mut response) in std::mem::take(&mut pending).into_iter().zip(responses) {
                    let mut timeouts = (UNAVAILABLE.code..=UNKNOWN.code).chain([NOT_REACHED.code, NOT_CONFIRMED.code]);
                    if timeouts.any(|code| response["faultCode"] == code) {
                        pending.push(name);
                    } else {
                        assert!(response.is_array(), "{:?} on machine {machine}: {response}", call(name));
                        results.push((name, response[0].take()));
                    }
                }
                pending.is_empty()
            });
        }
        results
    }
}
