//! `synod import`: writes an export to a running cluster.
//!
//! An import adds what is missing, so it is idempotent. It stops at the first key or file that exists with different
//! content, unless `--replace` is given, and deletes nothing else.

mod input;

use std::collections::{BTreeMap, HashMap};
use std::hash::Hash;
use std::io;
use std::path::{Path, PathBuf};

use input::{Input, Key};
use serde::Serialize;
use synod::api::{OperationRow, TxnAnswer, WriteOptions, Wrote};
use synod::protocol::faults::FaultKind;
use synod::protocol::service::limits::Limits as ServiceLimits;
use synod::protocol::service::txn;
use synod::xmlrpc::Value;
use synod_base::text;

use super::export::line::encoded;
use super::export::{conclude, connect, items, lines_of, posts, unwritten};
use crate::cluster::caller::Caller;
use crate::cluster::failed::{Failed, NO_METHOD};
use crate::connection::ConnectArgs;
use crate::output;
use crate::status::Status;

/// The most keys per call.
const BATCH_KEYS: usize = 500;
/// A batch ends once it has this many bytes of names, texts and encoded values. With XML escapes and one more value it
/// stays within the limits of a call and of a transaction.
const BATCH_BYTES: usize = 512 << 10;

/// What to import.
#[derive(Clone, Debug, PartialEq, Eq, clap::Args)]
pub(crate) struct ImportArgs {
    /// The cluster; without any address that of the shell on this machine.
    #[command(flatten)]
    pub(crate) connection: ConnectArgs,

    /// Overwrite keys and files that exist with different content, instead of stopping at the first one. Of several
    /// lines for one name, the last wins.
    #[arg(long)]
    pub(crate) replace: bool,

    /// The output of 'synod export', 'etcdctl get --prefix "" -w json' or 'consul kv export'; `-` is stdin.
    #[arg(value_name = "FILE")]
    pub(crate) file: PathBuf,
}

pub(crate) fn run(args: &ImportArgs) -> Status {
    conclude(import(args))
}

fn import(ImportArgs { connection, replace, file }: &ImportArgs) -> Result<(), Failed> {
    let stopped = |outcome: &'static str| {
        move |failed: Failed| Failed { text: format!("{}: {}; {outcome}", file.display(), failed.text), ..failed }
    };
    let caller = connect(connection)?;
    let text = if file == Path::new("-") { text::read_from(io::stdin()) } else { text::read(file) };
    let input = text.map_err(|error| Failed::usage(error.to_string())).and_then(|text| Input::parse(&text, *replace));
    let input = input.map_err(stopped("nothing was imported"))?;
    let summary = format!("Imported {} {}s.\n", input.count, input.unit);
    let mut import = Import { caller, replaces: *replace, unit: input.unit };
    import.write(input).map_err(stopped("other entries may have been imported"))?;
    output::write(&summary).map_err(|error| unwritten(&error))
}

/// A call, as `system.multicall` takes it.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Call<P> {
    method_name: &'static str,
    params: P,
}

struct Import {
    caller: Caller,
    /// Whether other content is replaced.
    replaces: bool,
    /// What the numbers in messages count.
    unit: &'static str,
}

impl Import {
    fn write(&mut self, input: Input) -> Result<(), Failed> {
        for batch in batches(input.keys.into_values(), BATCH_KEYS, |key| key.name.len() + key.value.as_str().len()) {
            // After a lost response or a change of leader, some writes fail although the keys have their values.
            self.put(&batch).or_else(|failed| match failed.status {
                Status::Refused => self.put(&batch),
                Status::Unknown => self.put(&batch).map_err(in_doubt),
                _ => Err(failed),
            })?;
        }
        for (file, (number, lines)) in input.files {
            self.write_file(&file, number, &lines)?;
        }
        for (queue, values) in input.queues {
            for value in missing(values, |visit| items(&mut self.caller, &queue, visit))? {
                self.caller.write::<_, Wrote>("queue.put", |options| (&queue, value, options))?;
            }
        }
        let posts = missing(input.posts, |visit| posts(&mut self.caller, visit))?;
        self.append(posts.into_iter().map(|post| OperationRow { post: Some(post), ..OperationRow::default() }))
    }

    /// Puts those of the keys that do not have their values.
    fn put(&mut self, keys: &[Key]) -> Result<(), Failed> {
        let gets: Vec<_> = keys.iter().map(|key| Call { method_name: "kv.get", params: (&key.name,) }).collect();
        let there = self.call_all(&gets)?;
        if keys.len() > 1 && there.iter().any(|answer| matches!(answer, Value::Struct(_))) {
            // Their values may be too long for one response.
            return keys.chunks(1).try_for_each(|key| self.put(key));
        }
        let mut puts = Vec::new();
        for (Key { name, number, value, ttl_ms }, answer) in keys.iter().zip(&there) {
            let found = result(name, answer)?;
            let is_equal = found.get("value").map(|held| encoded(held).is_ok_and(|held| held == *value));
            let expires = found.contains_key("expires_in_ms") || found.contains_key("session");
            match is_equal {
                Some(true) if !self.replaces || !expires && ttl_ms.is_none() => continue,
                Some(false) if !self.replaces => {
                    return Err(self.conflict(*number, &format!("key '{name}' exists with a different value")));
                }
                _ => {}
            }
            // With the version, this does not overwrite what another client writes meanwhile.
            let version = found.get("version").cloned().unwrap_or(Value::Int(0));
            let options = WriteOptions { ttl_ms: *ttl_ms, ..WriteOptions::default() };
            puts.push(Call { method_name: "kv.cas", params: (name, version, value, options) });
        }
        let done = self.call_all(&puts).map_err(in_doubt)?;
        puts.iter().zip(&done).try_for_each(|(put, answer)| result(put.params.0, answer).map(drop))
    }

    fn conflict(&self, number: usize, what: &str) -> Failed {
        Failed::refused(format!("{} {number}: {what}; use --replace to overwrite it", self.unit))
    }

    fn call_all<P: Serialize>(&mut self, calls: &[Call<P>]) -> Result<Vec<Value>, Failed> {
        if calls.is_empty() { Ok(Vec::new()) } else { Ok(self.caller.ask("system.multicall", &(calls,))?.answer) }
    }

    /// Writes the lines that a file lacks.
    fn write_file(&mut self, file: &str, number: usize, lines: &[String]) -> Result<(), Failed> {
        let mut there = lines_of(&mut self.caller, file)?;
        if there.take_if(|there| !lines.starts_with(there)).is_some() {
            if !self.replaces {
                return Err(self.conflict(number, &format!("file '{file}' exists with different content")));
            }
            self.caller.write::<_, Wrote>("files.delete", |options| (file, options))?;
        }
        if there.is_none() {
            self.caller.write::<_, Wrote>("files.create", |options| (file, options))?;
        }
        let missing = &lines[there.map_or(0, |there| there.len())..];
        let counted: u64 = lines.iter().map(|line| line.len() as u64 + ServiceLimits::LINE).sum();
        let appends = if counted > ServiceLimits::default().file_bytes { joined(missing) } else { missing.to_vec() };
        self.append(appends.into_iter().map(|line| OperationRow {
            append: Some(file.to_owned()),
            line: Some(line),
            ..OperationRow::default()
        }))
    }

    /// Writes posts or lines in transactions: in order, exactly once, and with few disk syncs.
    fn append(&mut self, operations: impl Iterator<Item = OperationRow>) -> Result<(), Failed> {
        let bytes =
            |row: &OperationRow| [&row.append, &row.line, &row.post].into_iter().flatten().map(String::len).sum();
        let none: &[OperationRow] = &[];
        for batch in batches(operations, txn::MOST, bytes) {
            match self.caller.write::<_, TxnAnswer>("kv.txn", |options| (none, &batch, none, options)) {
                // The first release has no transactions.
                Err(failed) if failed.code == Some(NO_METHOD) => {
                    batch.iter().try_for_each(|row| self.write_one(row))?
                }
                written => _ = written?,
            }
        }
        Ok(())
    }

    fn write_one(&mut self, OperationRow { append, line, post, .. }: &OperationRow) -> Result<(), Failed> {
        let _: Wrote = match post {
            Some(post) => self.caller.write("board.strong.post", |options| (post, options))?.answer,
            None => self.caller.write("files.append", |options| (append, line, options))?.answer,
        };
        Ok(())
    }
}

/// Splits rows into batches of at most `most` rows, which end once they have [`BATCH_BYTES`].
fn batches<T>(mut rows: impl Iterator<Item = T>, most: usize, bytes: fn(&T) -> usize) -> impl Iterator<Item = Vec<T>> {
    std::iter::from_fn(move || {
        let (mut batch, mut size) = (Vec::new(), 0);
        while batch.len() < most
            && size < BATCH_BYTES
            && let Some(row) = rows.next()
        {
            size += bytes(&row);
            batch.push(row);
        }
        (!batch.is_empty()).then_some(batch)
    })
}

/// The wanted posts or items that `list` does not find; equal ones are counted. Without any it lists nothing, so a user
/// needs access only to what the input contains.
fn missing<T: Eq + Hash>(
    mut wanted: Vec<T>,
    list: impl FnOnce(&mut dyn FnMut(T) -> Result<(), Failed>) -> Result<(), Failed>,
) -> Result<Vec<T>, Failed> {
    let mut there: HashMap<T, u64> = HashMap::new();
    if !wanted.is_empty() {
        list(&mut |found| {
            *there.entry(found).or_default() += 1;
            Ok(())
        })?;
    }
    wanted.retain(|row| match there.get_mut(row) {
        Some(count @ 1..) => {
            *count -= 1;
            false
        }
        _ => true,
    });
    Ok(wanted)
}

/// The same text in as few appends as possible. Each append counts towards the limit of a file, so a file whose appends
/// contained line breaks may not fit line by line.
fn joined(lines: &[String]) -> Vec<String> {
    let most = ServiceLimits::default().text_bytes;
    let mut appends: Vec<String> = Vec::new();
    for line in lines {
        match appends.last_mut() {
            Some(last) if last.len() + line.len() < most => last.extend(["\n", line]),
            _ => appends.push(line.clone()),
        }
    }
    appends
}

/// The result of one call of many about a key. It is in an array, and a fault is not.
fn result<'a>(key: &str, answer: &'a Value) -> Result<&'a BTreeMap<String, Value>, Failed> {
    let fault = match answer {
        Value::Array(result) => match result.first() {
            Some(Value::Struct(members)) => return Ok(members),
            _ => None,
        },
        Value::Struct(fault) => Some(fault),
        _ => None,
    };
    Err(match fault.and_then(|fault| fault.get("faultCode").zip(fault.get("faultString"))) {
        Some((Value::Int(code), Value::String(why))) => {
            let kind = i32::try_from(*code).ok().and_then(FaultKind::of_code);
            let status = if kind.is_some_and(|kind| !kind.definite) { Status::Unknown } else { Status::Refused };
            Failed::new(status, format!("key '{key}': {why}"))
        }
        _ => Failed::new(Status::Unknown, format!("key '{key}': unexpected response from the node")),
    })
}

/// The cluster became unavailable after writes were sent to it.
fn in_doubt(failed: Failed) -> Failed {
    match failed.status {
        Status::Unavailable => Failed::new(Status::Unknown, "outcome unknown: no node responds; repeat the import"),
        _ => failed,
    }
}
