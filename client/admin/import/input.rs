//! Parses and checks a whole import before anything is written: an export of Synod, etcd or Consul.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::Deserialize;
use serde::de::IgnoredAny;
use synod::protocol::types::Value;

use crate::admin::export::line::{Line, encoded};
use crate::admin::export::report_left_out;
use crate::cluster::failed::Failed;
use crate::value::from_bytes;

/// The data to import. Each key and file keeps the number of its line or record, for messages.
#[derive(Default)]
pub(super) struct Input {
    /// What the numbers count.
    pub(super) unit: &'static str,
    pub(super) count: usize,
    pub(super) keys: BTreeMap<String, Key>,
    pub(super) files: BTreeMap<String, (usize, Vec<String>)>,
    pub(super) queues: BTreeMap<String, Vec<Value>>,
    pub(super) posts: Vec<String>,
}

/// A key to write.
pub(super) struct Key {
    pub(super) name: String,
    /// Its line or record.
    pub(super) number: usize,
    pub(super) value: Value,
    pub(super) ttl_ms: Option<u64>,
}

/// The output of `etcdctl get --prefix "" -w json`.
#[derive(Deserialize)]
struct Etcd {
    #[serde(default)]
    kvs: Vec<Foreign>,
    #[serde(default)]
    more: bool,
}

/// A key of etcd or Consul. Both encode the value in base64, and etcd the key too.
#[derive(Deserialize)]
struct Foreign {
    key: String,
    value: Option<String>,
    #[serde(default)]
    lease: i64,
    #[serde(default)]
    flags: u64,
}

impl Input {
    /// With `replaces`, the last of several lines for a key or file wins; otherwise they must agree.
    pub(super) fn parse(text: &str, replaces: bool) -> Result<Self, Failed> {
        let first = serde_json::Deserializer::from_str(text).into_iter::<BTreeMap<String, IgnoredAny>>().next();
        let is_etcd =
            matches!(first, Some(Ok(members)) if members.contains_key("header") || members.contains_key("kvs"));
        let invalid =
            |error| Failed::usage(format!("invalid export of {}: {error}", if is_etcd { "etcd" } else { "Consul" }));
        if is_etcd {
            let Etcd { kvs, more } = serde_json::from_str(text).map_err(invalid)?;
            if more {
                return Err(Failed::usage("etcd has more keys than this output; run etcdctl without --limit"));
            }
            Self::of_foreign(kvs, true, replaces)
        } else if text.trim_start().starts_with('[') {
            Self::of_foreign(serde_json::from_str(text).map_err(invalid)?, false, replaces)
        } else {
            let mut input = Self { unit: "line", ..Self::default() };
            for (number, line) in (1..).zip(text.lines()).filter(|(_, line)| !line.trim().is_empty()) {
                input.add(number, Line::read(line), replaces)?;
            }
            Ok(input)
        }
    }

    fn of_foreign(rows: Vec<Foreign>, has_encoded_keys: bool, replaces: bool) -> Result<Self, Failed> {
        let decode = |text: &str| STANDARD.decode(text).map_err(|error| format!("invalid base64: {error}"));
        let line = |Foreign { mut key, value, .. }| {
            if has_encoded_keys {
                key = String::from_utf8(decode(&key)?).map_err(|_| "the key is not valid UTF-8")?;
            }
            Ok(Line::Key { key, value: encoded(&from_bytes(decode(&value.unwrap_or_default())?))?, ttl_ms: None })
        };
        let leased = rows.iter().filter(|row| row.lease != 0).count();
        let flagged = rows.iter().filter(|row| row.flags != 0).count();
        let mut input = Self { unit: "record", ..Self::default() };
        for (number, row) in (1..).zip(rows).filter(|(_, row)| row.lease == 0) {
            input.add(number, line(row), replaces)?;
        }
        for (what, count) in [("keys that end with an etcd lease", leased), ("Consul's flags of keys", flagged)] {
            if count > 0 {
                report_left_out(&format!("{what} ({count})"));
            }
        }
        Ok(input)
    }

    fn add(&mut self, number: usize, line: Result<Line, String>, replaces: bool) -> Result<(), Failed> {
        let unit = self.unit;
        let line = line.map_err(|why| Failed::usage(format!("{unit} {number}: invalid export {unit}: {why}")))?;
        line.check().map_err(|why| Failed::refused(format!("{unit} {number}: {why}")))?;
        self.count += 1;
        let mut contradicted = None;
        match line {
            Line::Key { key, value, ttl_ms } => {
                let earlier = self.keys.insert(key.clone(), Key { name: key, number, value: value.clone(), ttl_ms });
                contradicted = earlier.filter(|earlier| earlier.value != value).map(|earlier| earlier.number);
            }
            Line::File { file, lines } => {
                let earlier = self.files.get(&file).filter(|(_, earlier)| !lines.starts_with(earlier));
                contradicted = earlier.map(|(number, _)| *number);
                self.files.insert(file, (number, lines));
            }
            Line::Item { queue, value } => self.queues.entry(queue).or_default().push(value),
            Line::Post { post } => self.posts.push(post),
        }
        match contradicted.filter(|_| !replaces) {
            Some(earlier) => Err(Failed::refused(format!(
                "{unit} {number} has the same name as {unit} {earlier}, with different content; use --replace to keep the later one"
            ))),
            None => Ok(()),
        }
    }
}
