//! Workloads: pre-encoded requests and the responses expected for them.

use std::collections::VecDeque;
use std::hash::{BuildHasher, RandomState};
use std::time::{SystemTime, UNIX_EPOCH};

use memchr::memmem;
use rand::{RngExt, SeedableRng};
use rand_pcg::Pcg64Mcg;
use serde::Serialize;
use serde::de::DeserializeOwned;
use synod::api::{CompareRow, Consistency, Got, KvLimits, OperationRow, Proposed, ReadOptions, Wrote};
use synod::protocol::service::limits::Limits as ServiceLimits;
use synod::protocol::types;
use synod::xmlrpc::{EncodeError, Fault, Limits, Value, from_response, to_fragment};

use super::args::{LoadArgs, Target, Workload};
use super::failure::Failure;
use super::template::{BLANK, NUMBERS, Template};

/// All runs share their keys, so that they do not fill the cluster. No user has this prefix by chance.
pub(super) const KEY_PREFIX: &str = "bench/.synod/";
/// The benchmark fills at most 1/N of the total size limit for files, to leave space for the cluster's other users.
const SHARE_OF_FILES: u64 = 2;
/// The files per client. The oldest is deleted before another is created.
const FILES_EACH: u64 = 4;
/// The size limits of a multicall that creates the keys before the load.
const FILL_BYTES: usize = 1 << 20;
const FILL_CALLS: usize = 500;
/// The overhead of one call in a multicall, besides its value.
const CALL_BYTES: usize = 250;
/// The `<fault>` tag appears within this many bytes of the start of a reply.
const FAULT_WITHIN: usize = 128;

/// The description of a load, shared by all clients.
pub(super) struct Plan<'a> {
    pub(super) args: &'a LoadArgs,
    /// A unique prefix for the names that this run creates.
    pub(super) run: String,
}

/// One client's request generator.
pub(super) struct Work {
    workload: Workload,
    requests: Vec<Template>,
    /// The number of calls in a request, if it is a multicall.
    multicall: Option<usize>,
    has_random_names: bool,
    keys: u64,
    random: Pcg64Mcg,
    sequence: u64,
    files: Option<Files>,
}

/// The files that one client appends to. They rotate, because both a file's size and the total are limited.
struct Files {
    name: String,
    line: String,
    lines_each: u64,
    /// The number of lines in the newest file.
    lines: u64,
    newest: u64,
    kept: VecDeque<u64>,
}

/// The expected type of a reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Expected {
    /// The acknowledgement of a write.
    Wrote,
    /// A value.
    Got,
    /// A decision.
    Proposed,
    /// The results of a multicall with this many calls.
    Many(usize),
}

/// The outcome of a call.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Verdict {
    /// Operations that succeeded.
    pub(super) done: u64,
    /// Operations that failed or returned an unexpected result.
    pub(super) failed: u64,
    /// The message of the first failure.
    pub(super) why: Option<String>,
}

/// A call in a multicall.
#[derive(Serialize)]
struct OneCall<'a, P> {
    #[serde(rename = "methodName")]
    method: &'static str,
    params: &'a P,
    /// Set in the first call, as the client libraries do.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    independent: bool,
}

/// A filler string of `bytes` letters.
pub(super) fn letters(bytes: usize) -> String {
    ('a'..='z').cycle().take(bytes).collect()
}

fn key() -> String {
    format!("{KEY_PREFIX}{BLANK}")
}

/// A single call, or a multicall with this many copies of it.
fn request<P: Serialize>(multicall: Option<usize>, method: &'static str, params: &P) -> Result<Template, EncodeError> {
    let Some(count) = multicall else { return Template::new(method, params) };
    let calls: Vec<_> = (0..count).map(|at| OneCall { method, params, independent: at == 0 }).collect();
    Template::new("system.multicall", &(calls,))
}

/// A transaction of two comparisons and two puts. The comparisons hold, because all keys exist.
fn transaction(value: &str) -> Result<Template, EncodeError> {
    let fragment = to_fragment(&Value::String(value.to_owned()))?;
    let compare = CompareRow { key: Some(key()), exists: Some(true), ..CompareRow::default() };
    let value = Some(types::Value::new(&fragment));
    let put = OperationRow { put: Some(key()), value, ..OperationRow::default() };
    Template::new("kv.txn", &([&compare, &compare], [&put, &put]))
}

impl Plan<'_> {
    pub(super) fn value(&self) -> String {
        letters(self.args.value_bytes as usize)
    }

    /// Refuses a load that exceeds the cluster's limits on keys and values.
    pub(super) fn check(&self, limits: KvLimits) -> Result<(), Failure> {
        if matches!(self.args.workload, Workload::Propose | Workload::Append) {
            return Ok(());
        }
        let (keys, value) = (u64::from(self.args.keys), to_fragment(&Value::String(self.value()))?.len() as u64);
        let bytes = keys * (key().len() as u64 + value);
        for (name, what, expected, most) in [
            ("value", "bytes per value (--value-bytes)", value, limits.value_bytes),
            ("keys", "keys (--keys)", keys, limits.keys),
            ("bytes", "bytes of keys and values (--keys, --value-bytes)", bytes, limits.bytes),
        ] {
            if expected > most {
                return Err(Failure::Usage(format!(
                    "{expected} {what} exceed the cluster's limit of {most}; use less, or raise the limit with \
                     'limits {name} {expected}' in the shell"
                )));
            }
        }
        Ok(())
    }

    /// Checks that the requested number of competing proposers fits the other options and a cluster of `nodes` nodes.
    pub(super) fn check_contenders(&self, nodes: usize) -> Result<(), Failure> {
        let Some(contenders) = self.args.contenders else { return Ok(()) };
        let needed = if self.args.workload != Workload::Propose {
            "--workload propose".to_owned()
        } else if self.args.at != Target::Any {
            "--at any".to_owned()
        } else if self.args.value_bytes == 0 {
            "--value-bytes of at least 1, so that the values differ".to_owned()
        } else if !self.args.clients.is_multiple_of(contenders) {
            format!("a multiple of {contenders} as --clients")
        } else if nodes < contenders as usize {
            format!("at least {contenders} nodes, but the cluster has {nodes}")
        } else {
            return Ok(());
        };
        Err(Failure::Usage(format!("--contenders {contenders} needs {needed}")))
    }

    /// The multicall that creates keys before the load, and its number of puts; `None` if the workload needs no keys.
    pub(super) fn fill(&self) -> Result<Option<(Template, usize)>, EncodeError> {
        if !matches!(self.args.workload, Workload::Get | Workload::GetLocal | Workload::Mixed | Workload::Txn) {
            return Ok(None);
        }
        let value = self.value();
        let count = (FILL_BYTES / (value.len() + CALL_BYTES)).clamp(1, FILL_CALLS).min(self.args.keys as usize);
        Ok(Some((request(Some(count), "kv.put", &(key(), value))?, count)))
    }

    /// The request generator of one client.
    pub(super) fn work(&self, client: usize) -> Result<Work, EncodeError> {
        let (value, key) = (self.value(), key());
        let (workload, calls) = (self.args.workload, self.args.calls_per_request() as usize);
        let multicall = (calls > 1 || workload == Workload::Multicall).then_some(calls);
        let has_random_names = self.args.random_names && workload == Workload::Propose;
        let put = || request(multicall, "kv.put", &(&key, &value));
        let get = || request(multicall, "kv.get", &(&key,));
        let (requests, files) = match workload {
            Workload::Put | Workload::Multicall => (vec![put()?], None),
            Workload::Get => (vec![get()?], None),
            Workload::GetLocal => {
                let options = ReadOptions { read: Some(Consistency::Local), ..ReadOptions::default() };
                (vec![request(multicall, "kv.get", &(&key, options))?], None)
            }
            Workload::Mixed => (vec![put()?, get()?], None),
            Workload::Propose => {
                let (group, rank) = (client / self.args.group_size(), client % self.args.group_size());
                // Each contender's value starts at another letter.
                let value = &letters(rank + value.len())[rank..];
                // Random names omit the run's prefix, so that they fall between those of earlier runs.
                let name = if has_random_names { BLANK.repeat(3) } else { format!("{}-{group}-{BLANK}", self.run) };
                (vec![request(multicall, "propose", &(value, format!("bench-{name}")))?], None)
            }
            Workload::Append => (Vec::new(), Some(Files::new(self, client))),
            Workload::Txn => (vec![transaction(&value)?], None),
        };
        // Every run has the same sequence of keys, but needs new instances.
        let (keys, seed) = if has_random_names {
            (NUMBERS, RandomState::new().hash_one(client))
        } else {
            (self.args.keys.into(), client as u64)
        };
        let random = Pcg64Mcg::seed_from_u64(seed);
        Ok(Work { workload, requests, multicall, has_random_names, keys, random, sequence: 0, files })
    }
}

impl Files {
    fn new(plan: &Plan<'_>, client: usize) -> Self {
        let limits = ServiceLimits::default();
        let filler = plan.args.value_bytes as usize;
        let line = match filler.checked_sub(BLANK.len()) {
            Some(filler) => format!("{BLANK}{}", letters(filler)),
            None => letters(filler),
        };
        let share = limits.files_bytes / SHARE_OF_FILES / u64::from(plan.args.clients);
        let file = limits.file_bytes.min(share / FILES_EACH);
        let lines_each = (file / (line.len() as u64 + ServiceLimits::LINE)).max(1);
        let name = format!("bench-{}-{client}", plan.run);
        Self { name, line, lines_each, lines: 0, newest: 0, kept: VecDeque::new() }
    }

    fn file(&self, number: u64) -> String {
        format!("{}-{number}", self.name)
    }
}

impl Work {
    /// All request templates, so that the caller can set their target address.
    pub(super) fn requests(&mut self) -> &mut [Template] {
        &mut self.requests
    }

    /// Returns the call that rotates the files, if rotation is due. This call is not measured. Rotation stays due until
    /// [`Self::maintenance_done`] is called.
    pub(super) fn maintenance(&mut self) -> Result<Option<Template>, EncodeError> {
        let Some(files) = &self.files else { return Ok(None) };
        if !files.kept.is_empty() && files.lines < files.lines_each {
            return Ok(None);
        }
        match files.kept.front() {
            Some(&oldest) if files.kept.len() as u64 >= FILES_EACH => {
                Template::new("files.delete", &(files.file(oldest),)).map(Some)
            }
            _ => Template::new("files.create", &(files.file(files.newest + 1),)).map(Some),
        }
    }

    /// Records that the maintenance call was made. The requests may have changed, and must be addressed again.
    pub(super) fn maintenance_done(&mut self) -> Result<(), EncodeError> {
        let Some(files) = &mut self.files else { return Ok(()) };
        if files.kept.len() as u64 >= FILES_EACH {
            files.kept.pop_front();
            return Ok(());
        }
        files.newest += 1;
        files.lines = 0;
        files.kept.push_back(files.newest);
        self.requests = vec![Template::new("files.append", &(files.file(files.newest), &files.line))?];
        Ok(())
    }

    /// Fills in the next request.
    pub(super) fn next(&mut self) -> (&Template, Expected) {
        let first = self.sequence + 1;
        self.sequence += if self.workload == Workload::Propose { self.multicall.unwrap_or(1) as u64 } else { 1 };
        let at = match self.workload {
            Workload::Mixed => usize::from(self.random.random::<bool>()),
            _ => 0,
        };
        let request = &mut self.requests[at];
        match self.workload {
            Workload::Propose if !self.has_random_names => {
                (0..request.blanks()).for_each(|blank| request.set(blank, first + blank as u64));
            }
            Workload::Append => {
                request.set_all(self.sequence);
                if let Some(files) = &mut self.files {
                    files.lines += 1;
                }
            }
            _ => (0..request.blanks()).for_each(|blank| request.set(blank, self.random.random_range(0..self.keys))),
        }
        let expected = match (self.workload, at) {
            (Workload::Get | Workload::GetLocal, _) | (Workload::Mixed, 1) => Expected::Got,
            (Workload::Propose, _) => Expected::Proposed,
            _ => Expected::Wrote,
        };
        (request, self.multicall.map_or(expected, Expected::Many))
    }

    /// Skips a request that could not be sent, so that contenders stay in the same instance.
    pub(super) const fn skip(&mut self) {
        self.sequence += 1;
    }

    /// Whether the sequence number has reached the largest that fits a placeholder.
    pub(super) const fn is_exhausted(&self) -> bool {
        self.sequence >= NUMBERS - 1
    }
}

impl Expected {
    /// Checks a reply. It is fully decoded only if it may contain a fault, or if `whole` is set.
    pub(super) fn check(self, body: &[u8], whole: bool) -> Verdict {
        let suspicious = match self {
            Self::Many(_) => memmem::find(body, b"fault").is_some(),
            _ => memmem::find(&body[..body.len().min(FAULT_WITHIN)], b"<fault>").is_some(),
        };
        if !suspicious && !whole {
            return Verdict { done: self.operations(), ..Verdict::default() };
        }
        match self {
            Self::Wrote => self.check_one(body, |wrote: &Wrote| wrote.counter > 0),
            Self::Got => self.check_one(body, |got: &Got| got.found),
            Self::Proposed => self.check_one(body, |_: &Proposed| true),
            Self::Many(count) => self.check_many(body, count),
        }
    }

    const fn operations(self) -> u64 {
        match self {
            Self::Many(count) => count as u64,
            _ => 1,
        }
    }

    fn check_one<T: DeserializeOwned>(self, body: &[u8], good: impl FnOnce(&T) -> bool) -> Verdict {
        match from_response(body, &Limits::default()) {
            Ok(Ok(answer)) if good(&answer) => Verdict { done: 1, ..Verdict::default() },
            Ok(Ok(_)) => Verdict::failed(1, "unexpected response".to_owned()),
            Ok(Err(fault)) => Verdict::failed(self.operations(), fault.to_string()),
            Err(error) => Verdict::failed(self.operations(), error.to_string()),
        }
    }

    fn check_many(self, body: &[u8], count: usize) -> Verdict {
        let results: Vec<Value> = match from_response(body, &Limits::default()) {
            Ok(Ok(results)) => results,
            Ok(Err(fault)) => return Verdict::failed(self.operations(), fault.to_string()),
            Err(error) => return Verdict::failed(self.operations(), error.to_string()),
        };
        let done = results.iter().filter(|result| matches!(result, Value::Array(items) if items.len() == 1)).count();
        let why = results.iter().find_map(|result| match result {
            Value::Struct(members) => match (members.get("faultCode"), members.get("faultString")) {
                (Some(&Value::Int(code)), Some(Value::String(string))) => {
                    let code = i32::try_from(code).unwrap_or_default();
                    Some(Fault { code, string: string.clone() }.to_string())
                }
                _ => None,
            },
            _ => None,
        });
        let failed = count.saturating_sub(done) as u64;
        let why = why.or_else(|| (failed > 0).then(|| format!("{} results for {count} calls", results.len())));
        Verdict { done: done.min(count) as u64, failed, why }
    }
}

impl Verdict {
    pub(super) const fn failed(failed: u64, why: String) -> Self {
        Self { done: 0, failed, why: Some(why) }
    }
}

/// The decision in a response to `propose`; `None` for a fault or a malformed response.
pub(super) fn decision(body: &[u8]) -> Option<Proposed> {
    from_response(body, &Limits::default()).ok()?.ok()
}

/// An error if the contenders for one instance got different chosen values.
pub(super) fn disagreement(decisions: &[Proposed]) -> Option<Verdict> {
    let (first, others) = decisions.split_first()?;
    let other = others.iter().find(|other| other.value != first.value)?;
    let why = format!(
        "different values were chosen in instance '{}', in ballots {} and {}",
        first.instance, first.ballot, other.ballot
    );
    Some(Verdict::failed(1, why))
}

/// Generates a run name that differs from those of earlier runs on the same cluster.
pub(super) fn run_name() -> String {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    format!("{:x}", since.as_micros())
}
