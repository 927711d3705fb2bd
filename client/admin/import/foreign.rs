//! Converts records exported from etcd and Consul. Both encode values in base64; etcd also encodes keys in base64.

use std::collections::BTreeSet;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use log::warn;
use serde::Deserialize;
use serde_json::Value as Json;

use super::format::Format;
use super::json;
use crate::admin::export::line::{Line, encode_value, list_names};
use crate::admin::export::report_left_out;
use crate::value::from_bytes;

const ETCD_MEMBERS: &[&str] = &["key", "value", "create_revision", "mod_revision", "version", "lease"];
const CONSUL_MEMBERS: &[&str] = &["key", "value", "flags", "namespace", "partition"];
/// The maximum number of ignored members to report.
const MAX_IGNORED: usize = 8;

#[derive(Deserialize)]
struct Record {
    key: String,
    /// etcd omits an empty value.
    value: Option<String>,
    lease: Option<Json>,
    flags: Option<Json>,
}

/// Converts records, and counts the data that is not imported.
pub(super) struct Converter {
    format: Format,
    /// Whether the user passed `--format`. If so, input that looks doubtful is accepted.
    is_format_given: bool,
    has_values: bool,
    records: usize,
    leased: usize,
    flagged: usize,
    ignored: BTreeSet<String>,
}

impl Converter {
    pub(super) const fn new(format: Format, is_format_given: bool) -> Self {
        let ignored = BTreeSet::new();
        Self { format, is_format_given, has_values: false, records: 0, leased: 0, flagged: 0, ignored }
    }

    /// Converts a record to a key; `None` if the key is attached to a lease.
    pub(super) fn convert(&mut self, record: &str) -> Result<Option<Line>, String> {
        if !record.starts_with('{') {
            return Err("expected a JSON object".to_owned());
        }
        let (known, option) = match self.format {
            Format::Etcd => (ETCD_MEMBERS, "--format etcd"),
            _ => (CONSUL_MEMBERS, "--format consul"),
        };
        for (name, _) in json::members(record).filter(|(name, _)| !known.contains(&name.as_str())) {
            if !self.is_format_given {
                return Err(format!("{} is unexpected; remove it, or pass {option} to ignore it", list_names([name])));
            }
            if self.ignored.len() < MAX_IGNORED {
                self.ignored.insert(name);
            }
        }
        let Record { mut key, value, lease, flags } =
            serde_json::from_str(record).map_err(|error| json::reason(&error))?;
        self.records += 1;
        self.has_values |= value.is_some();
        self.flagged += usize::from(is_nonzero("flags", flags)?);
        if is_nonzero("lease", lease)? {
            self.leased += 1;
            return Ok(None);
        }
        let decode = |member: &str, text: &str| {
            STANDARD.decode(text).map_err(|error| format!("'{member}' is invalid base64: {error}"))
        };
        if self.format == Format::Etcd {
            key =
                String::from_utf8(decode("key", &key)?).map_err(|_| "the key is not valid UTF-8; remove the record")?;
        }
        let value = encode_value(&from_bytes(decode("value", &value.unwrap_or_default())?))?;
        Ok(Some(Line::Key { key, value, ttl_ms: None }))
    }

    /// Refuses a list of keys without values, and reports what was left out.
    pub(super) fn finish(self) -> Result<(), String> {
        if self.records > 0 && !self.has_values {
            let (cause, option) = match self.format {
                Format::Etcd => ("; run etcdctl without --keys-only", "--format etcd"),
                _ => ("; export the keys with 'consul kv export'", "--format consul"),
            };
            let what = format!("no record of this {} export has a value", self.format);
            if !self.is_format_given {
                return Err(format!("{what}{cause}, or pass {option} if all values are empty"));
            }
            warn!("{what}, so all keys are imported with empty values");
        }
        for (what, count) in
            [("keys that end with an etcd lease", self.leased), ("Consul's flags of keys", self.flagged)]
        {
            if count > 0 {
                report_left_out(&format!("{what} ({count})"));
            }
        }
        if !self.ignored.is_empty() {
            report_left_out(&list_names(self.ignored));
        }
        Ok(())
    }
}

/// Whether a 64-bit number is present and not 0. etcd's gateway writes it as a string, and some JSON tools as a double.
fn is_nonzero(member: &str, number: Option<Json>) -> Result<bool, String> {
    let Some(number) = number else { return Ok(false) };
    let in_string = || Some(number.as_str()?.parse::<i128>().ok()? != 0);
    number.as_f64().map(|number| number != 0.0).or_else(in_string).ok_or_else(|| format!("'{member}' must be a number"))
}
