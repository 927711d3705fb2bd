//! `synod export` and `synod import`: keys, files and posts as JSON lines.
//!
//! An export reads page by page from a live cluster, so unlike a backup it is not a consistent snapshot. An import adds
//! what is missing and is idempotent. It stops at the first key or file that exists with different content, unless
//! `--replace` is given, and deletes nothing else.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{self, BufRead, BufReader, BufWriter, ErrorKind, Write};
use std::path::{Path, PathBuf};

use log::error;
use serde::Serialize;
use synod::api::{FileAnswer, FileRow, Listed, OperationRow, PostRow, ReadOptions, TxnAnswer, Wrote};
use synod::protocol::service::limits::Limits as ServiceLimits;
use synod::protocol::service::txn;
use synod::protocol::types;
use synod::xmlrpc::{Limits, Value, from_fragment, from_json, to_fragment, to_json};

use crate::cluster::caller::Caller;
use crate::cluster::failed::Failed;
use crate::connection::{ConnectArgs, Connection};
use crate::output;
use crate::status::Status;

/// What to export.
#[derive(Clone, Debug, PartialEq, Eq, clap::Args)]
pub(crate) struct ExportArgs {
    /// The cluster; without any address that of the shell on this machine.
    #[command(flatten)]
    pub(crate) connection: ConnectArgs,

    /// Export only keys and files with this prefix, and no posts.
    #[arg(long, value_name = "TEXT")]
    pub(crate) prefix: Option<String>,
}

/// What to import.
#[derive(Clone, Debug, PartialEq, Eq, clap::Args)]
pub(crate) struct ImportArgs {
    /// The cluster; without any address that of the shell on this machine.
    #[command(flatten)]
    pub(crate) connection: ConnectArgs,

    /// Overwrite keys and files that exist with different content, instead of stopping at the first one.
    #[arg(long)]
    pub(crate) replace: bool,

    /// The output of 'synod export'; `-` is stdin.
    #[arg(value_name = "FILE")]
    pub(crate) file: PathBuf,
}

/// What a line holds. Values have the form that calls with JSON have, too.
#[derive(Debug, Clone, PartialEq)]
enum Line {
    Key { key: String, value: Value },
    File { file: String, lines: Vec<String> },
    Post { post: String },
}

impl Line {
    /// Reads a line.
    ///
    /// # Errors
    /// What is wrong with it.
    fn read(text: &str) -> Result<Self, String> {
        // A line is as long as the value or the file in it.
        let limits = Limits { body_bytes: usize::MAX, ..Limits::RESPONSE };
        let line = from_json(text.as_bytes(), &limits).map_err(|error| error.to_string())?;
        let Value::Struct(members) = &line else { return Err("expected a JSON object".to_owned()) };
        let members: Vec<(&str, &Value)> = members.iter().map(|(name, value)| (&**name, value)).collect();
        match members[..] {
            [("key", Value::String(key)), ("value", value)] => Ok(Self::Key { key: key.clone(), value: value.clone() }),
            [("key", Value::String(key)), ("xml", Value::String(xml))] => {
                let value = from_fragment(xml).map_err(|error| format!("invalid XML-RPC value: {error}"))?;
                Ok(Self::Key { key: key.clone(), value })
            }
            [("file", Value::String(file)), ("lines", Value::Array(lines))] => {
                let text = |line: &Value| if let Value::String(line) = line { Some(line.clone()) } else { None };
                let lines: Option<Vec<String>> = lines.iter().map(text).collect();
                Ok(Self::File { file: file.clone(), lines: lines.ok_or("'lines' must be an array of strings")? })
            }
            [("post", Value::String(post))] => Ok(Self::Post { post: post.clone() }),
            _ => Err("expected 'key' and 'value', 'file' and 'lines', or 'post'".to_owned()),
        }
    }
}

/// A line with these members, in the order of their names.
fn json_line<const N: usize>(members: [(&str, Value); N]) -> Vec<u8> {
    to_json(&Value::Struct(members.into_iter().map(|(name, value)| (name.to_owned(), value)).collect()))
}

/// The line of a key. JSON cannot tell all values apart, such as bytes and a struct that looks like them: then the value
/// stands there as XML-RPC.
fn line_of_key(key: String, value: &types::Value) -> Vec<u8> {
    if let Ok(value) = from_fragment(value.as_str()) {
        let line = json_line([("key", key.clone().into()), ("value", value.clone())]);
        let again = str::from_utf8(&line).ok().and_then(|line| Line::read(line).ok());
        if again == Some(Line::Key { key: key.clone(), value }) {
            return line;
        }
    }
    json_line([("key", key.into()), ("xml", value.as_str().into())])
}

pub(crate) fn export(args: &ExportArgs) -> Status {
    let mut out = BufWriter::new(output::stdout());
    let exported = connect(&args.connection).and_then(|mut caller| {
        write_all(&mut caller, args.prefix.as_deref(), &mut out)?;
        out.flush().map_err(|error| unwritten(&error))
    });
    conclude(exported)
}

pub(crate) fn import(args: &ImportArgs) -> Status {
    let imported = connect(&args.connection).and_then(|caller| Import::new(caller, args.replace)?.read(&args.file));
    conclude(imported.and_then(|done| output::write(&done).map_err(|error| unwritten(&error))))
}

fn conclude(done: Result<(), Failed>) -> Status {
    let Err(Failed { status, text, .. }) = done else { return Status::Done };
    if status != Status::Done {
        error!("{text}");
    }
    status
}

/// A reader that closed the pipe has had enough, and that is no failure.
fn unwritten(error: &io::Error) -> Failed {
    let status = if error.kind() == ErrorKind::BrokenPipe { Status::Done } else { Status::Unwritten };
    Failed::new(status, format!("cannot write to stdout: {error}"))
}

fn connect(args: &ConnectArgs) -> Result<Caller, Failed> {
    Ok(Caller::new(&Connection::open(args)?)?)
}

/// Writes all; with a prefix only the keys and files whose names begin so.
fn write_all(caller: &mut Caller, prefix: Option<&str>, out: &mut impl Write) -> Result<(), Failed> {
    let mut write = |line: Vec<u8>| {
        let written = out.write_all(&line).and_then(|()| out.write_all(b"\n"));
        written.map_err(|error| unwritten(&error))
    };
    let (start, mut after) = (prefix.unwrap_or_default(), None);
    loop {
        let page: Listed =
            caller.read("kv.list", |options| (start, ReadOptions { after: after.take(), ..options }))?.answer;
        after = page.entries.last().map(|row| row.key.clone());
        page.entries.into_iter().try_for_each(|row| write(line_of_key(row.key, &row.value)))?;
        if !page.more {
            break;
        }
    }
    for FileRow { name, .. } in files(caller)?.into_iter().filter(|row| row.name.starts_with(start)) {
        let lines = lines_of(caller, &name)?;
        let lines: Vec<Value> = lines.into_iter().map(Value::from).collect();
        write(json_line([("file", name.into()), ("lines", lines.into())]))?;
    }
    if prefix.is_some() { Ok(()) } else { posts(caller, |post| write(json_line([("post", post.into())]))) }
}

fn files(caller: &mut Caller) -> Result<Vec<FileRow>, Failed> {
    Ok(caller.read("files.list", |options| (options,))?.answer)
}

fn lines_of(caller: &mut Caller, file: &str) -> Result<Vec<String>, Failed> {
    let FileAnswer { text, lines, .. } = caller.read("files.read", |options| (file, options))?.answer;
    Ok(if lines == 0 { Vec::new() } else { text.split('\n').map(str::to_owned).collect() })
}

fn posts(caller: &mut Caller, mut take: impl FnMut(String) -> Result<(), Failed>) -> Result<(), Failed> {
    let mut after: Option<String> = None;
    loop {
        let params = |options| (ReadOptions { after: after.take(), limit: Some(PAGE_POSTS), ..options },);
        let page: Vec<PostRow> = caller.read("board.strong.list", params)?.answer;
        let Some(last) = page.last() else { return Ok(()) };
        after = Some(last.id.to_string());
        page.into_iter().try_for_each(|row| take(row.text))?;
    }
}

/// A call, as `system.multicall` takes it.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Call<P> {
    method_name: &'static str,
    params: P,
}

/// The posts per read.
const PAGE_POSTS: u32 = 1000;
/// The most keys per call.
const BATCH_KEYS: usize = 500;
/// A batch ends once it has this many bytes of names, texts and encoded values. With XML escapes and one more value it
/// stays within the limits of a call and of a transaction.
const BATCH_BYTES: usize = 512 << 10;
/// The fault of a node that lacks a method.
const NO_METHOD: i32 = -32601;

struct Import {
    caller: Caller,
    /// Whether other content is replaced.
    replaces: bool,
    /// The files that are there.
    files: BTreeSet<String>,
    /// How often each post was there and not yet in the input.
    posts: BTreeMap<String, u64>,
    /// Keys that are still to be put, and their size.
    batch: Vec<(String, types::Value)>,
    bytes: usize,
    /// Posts and appends that are still to be written, and the size of their texts.
    appends: Vec<OperationRow>,
    append_bytes: usize,
}

impl Import {
    fn new(mut caller: Caller, replaces: bool) -> Result<Self, Failed> {
        let files = files(&mut caller)?.into_iter().map(|row| row.name).collect();
        let mut there: BTreeMap<String, u64> = BTreeMap::new();
        posts(&mut caller, |post| {
            *there.entry(post).or_default() += 1;
            Ok(())
        })?;
        Ok(Self {
            caller,
            replaces,
            files,
            posts: there,
            batch: Vec::new(),
            bytes: 0,
            appends: Vec::new(),
            append_bytes: 0,
        })
    }

    /// Imports a file, and returns the summary.
    fn read(mut self, path: &Path) -> Result<String, Failed> {
        let cannot = |error: io::Error| Failed::usage(format!("{}: {error}", path.display()));
        let from: Box<dyn BufRead> = if path == Path::new("-") {
            Box::new(io::stdin().lock())
        } else {
            Box::new(BufReader::new(File::open(path).map_err(cannot)?))
        };
        let stopped = |count: u64, failed: Failed| {
            let text = format!(
                "{}, stopped at line {count}: {}; earlier lines may have been imported",
                path.display(),
                failed.text
            );
            Failed { text, ..failed }
        };
        let mut count = 0;
        for line in from.lines() {
            count += 1;
            self.take(&line.map_err(cannot)?).map_err(|failed| stopped(count, failed))?;
        }
        self.put_batch().and_then(|()| self.write_appends()).map_err(|failed| stopped(count, failed))?;
        Ok(format!("Imported {count} lines.\n"))
    }

    fn take(&mut self, text: &str) -> Result<(), Failed> {
        let line = Line::read(text);
        let line = line.map_err(|why| Failed::usage(format!("invalid export line: {why}")))?;
        let (key, value) = match line {
            Line::Key { key, value } => (key, value),
            Line::File { file, lines } => return self.write_file(&file, &lines),
            Line::Post { post } => return self.post(post),
        };
        let value = encoded(&key, &value)?;
        self.bytes += key.len() + value.as_str().len();
        self.batch.push((key, value));
        if self.batch.len() >= BATCH_KEYS || self.bytes >= BATCH_BYTES { self.put_batch() } else { Ok(()) }
    }

    fn put_batch(&mut self) -> Result<(), Failed> {
        self.bytes = 0;
        let batch = std::mem::take(&mut self.batch);
        self.put(batch)
    }

    /// Puts those of the keys that do not have these values.
    fn put(&mut self, keys: Vec<(String, types::Value)>) -> Result<(), Failed> {
        let gets: Vec<_> = keys.iter().map(|(key, _)| Call { method_name: "kv.get", params: (key,) }).collect();
        let there = self.call_all(&gets)?;
        if keys.len() > 1 && there.iter().any(|answer| matches!(answer, Value::Struct(_))) {
            // What they hold may be too long for one answer.
            return keys.into_iter().try_for_each(|key| self.put(vec![key]));
        }
        let mut puts = Vec::new();
        for ((key, value), answer) in keys.into_iter().zip(&there) {
            let found = result(&key, answer)?;
            let held = found.get("value").map(|held| encoded(&key, held)).transpose()?;
            if held.as_ref() == Some(&value) {
                continue;
            }
            if held.is_some() && !self.replaces {
                return Err(Failed::refused(format!(
                    "key '{key}' exists with a different value; use --replace to overwrite it"
                )));
            }
            // With the version, this does not overwrite what another client writes meanwhile.
            let version = found.get("version").cloned().unwrap_or(Value::Int(0));
            puts.push(Call { method_name: "kv.cas", params: (key, version, value) });
        }
        let done = self.call_all(&puts)?;
        puts.iter().zip(&done).try_for_each(|(put, answer)| result(&put.params.0, answer).map(|_| ()))
    }

    fn call_all<P: Serialize>(&mut self, calls: &[Call<P>]) -> Result<Vec<Value>, Failed> {
        if calls.is_empty() { Ok(Vec::new()) } else { Ok(self.caller.ask("system.multicall", &(calls,))?.answer) }
    }

    /// Writes the lines that a file lacks.
    fn write_file(&mut self, file: &str, lines: &[String]) -> Result<(), Failed> {
        let caller = &mut self.caller;
        let mut is_there = !self.files.insert(file.to_owned());
        let there = if is_there { lines_of(caller, file)? } else { Vec::new() };
        let missing = match lines.strip_prefix(&there[..]) {
            Some(missing) => missing,
            None if self.replaces => {
                let _: Wrote = caller.write("files.delete", |options| (file, options))?.answer;
                is_there = false;
                lines
            }
            None => {
                return Err(Failed::refused(format!(
                    "file '{file}' exists with different content; use --replace to overwrite it"
                )));
            }
        };
        if !is_there {
            let _: Wrote = caller.write("files.create", |options| (file, options))?.answer;
        }
        let counted: u64 = lines.iter().map(|line| line.len() as u64 + ServiceLimits::LINE).sum();
        let appends = if counted > ServiceLimits::default().file_bytes { joined(missing) } else { missing.to_vec() };
        for line in appends {
            let bytes = file.len() + line.len();
            self.append(OperationRow { append: Some(file.to_owned()), line: Some(line), ..Default::default() }, bytes)?;
        }
        // A later line of the input may read this file.
        self.write_appends()
    }

    /// Adds a post, unless it exists.
    fn post(&mut self, post: String) -> Result<(), Failed> {
        if let Some(count) = self.posts.get_mut(&post).filter(|count| **count > 0) {
            *count -= 1;
            return Ok(());
        }
        let bytes = post.len();
        self.append(OperationRow { post: Some(post), ..Default::default() }, bytes)
    }

    fn append(&mut self, operation: OperationRow, bytes: usize) -> Result<(), Failed> {
        self.appends.push(operation);
        self.append_bytes += bytes;
        if self.appends.len() >= txn::MOST || self.append_bytes >= BATCH_BYTES { self.write_appends() } else { Ok(()) }
    }

    /// Writes the pending posts and appends in one transaction: in order, exactly once, and with one disk sync.
    fn write_appends(&mut self) -> Result<(), Failed> {
        self.append_bytes = 0;
        let appends = std::mem::take(&mut self.appends);
        if appends.is_empty() {
            return Ok(());
        }
        let none: &[OperationRow] = &[];
        match self.caller.write::<_, TxnAnswer>("kv.txn", |options| (none, &appends, none, options)) {
            // The first release has no transactions.
            Err(failed) if failed.code == Some(NO_METHOD) => appends.iter().try_for_each(|row| self.write_one(row)),
            written => written.map(drop),
        }
    }

    fn write_one(&mut self, OperationRow { append, line, post, .. }: &OperationRow) -> Result<(), Failed> {
        let _: Wrote = match post {
            Some(post) => self.caller.write("board.strong.post", |options| (post, options))?.answer,
            None => self.caller.write("files.append", |options| (append, line, options))?.answer,
        };
        Ok(())
    }
}

/// A key's value in its stored form, in which it does not count towards the depth of a call.
fn encoded(key: &str, value: &Value) -> Result<types::Value, Failed> {
    let fragment = to_fragment(value).map_err(|error| Failed::usage(format!("key '{key}': {error}")))?;
    Ok(types::Value::new(&fragment))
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
    let why = match answer {
        Value::Array(result) => match result.first() {
            Some(Value::Struct(members)) => return Ok(members),
            _ => None,
        },
        Value::Struct(fault) => fault.get("faultString"),
        _ => None,
    };
    let why = if let Some(Value::String(why)) = why { why.as_str() } else { "unexpected response from the node" };
    Err(Failed::refused(format!("key '{key}': {why}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_keep_every_value() {
        let of = |fragment: &str| {
            let text = String::from_utf8(line_of_key("k".to_owned(), &types::Value::new(fragment))).unwrap();
            let value = from_fragment(fragment).unwrap();
            assert_eq!(Line::read(&text), Ok(Line::Key { key: "k".to_owned(), value }), "{text}");
            text
        };
        for (fragment, value) in [
            ("<int>5</int>", "5"),
            ("<double>5.0</double>", "5.0"),
            ("<string>5 &lt; ü</string>", r#""5 < ü""#),
            ("<base64>AAEC/w==</base64>", r#"{"base64":"AAEC/w=="}"#),
            ("<dateTime.iso8601>20261120T09:44:00</dateTime.iso8601>", r#"{"dateTime.iso8601":"20261120T09:44:00"}"#),
        ] {
            assert_eq!(of(fragment), format!(r#"{{"key":"k","value":{value}}}"#));
        }
        let bytes = "<struct><member><name>base64</name><value><string>AAEC</string></value></member></struct>";
        for odd in [bytes, "<double>1000000000000.0</double>"] {
            assert_eq!(of(odd), format!(r#"{{"key":"k","xml":"{odd}"}}"#));
        }
    }

    #[test]
    fn earlier_exports_are_read_and_mistakes_are_told() {
        let key = |value: Value| Line::Key { key: "k".to_owned(), value };
        for (text, line) in [
            (r#"{"key":"k","xml":"<base64>AAEC/w==</base64>"}"#, key(Value::Base64(vec![0, 1, 2, 255]))),
            (r#"{"key":"k","value":1000000000000.0}"#, key(1e12.into())),
            (r#"{"file":"f","lines":["a",""]}"#, Line::File { file: "f".into(), lines: vec!["a".into(), "".into()] }),
            (r#"{"post":"p"}"#, Line::Post { post: "p".into() }),
        ] {
            assert_eq!(Line::read(text), Ok(line));
        }
        for (wrong, why) in [
            (r#"{"key":"k"}"#, "expected 'key' and 'value'"),
            (r#"{"key":"k","value":5,"xml":"5"}"#, "expected 'key' and 'value'"),
            (r#"{"file":"f"}"#, "expected 'key' and 'value'"),
            (r#"{"file":"f","lines":[5]}"#, "array of strings"),
            (r#"{"key":"k","value":{"base64":"?"}}"#, "invalid base64"),
            (r#"{"key":"k","xml":"<a/>"}"#, "invalid XML-RPC value"),
            ("5", "expected a JSON object"),
            ("{", "invalid JSON"),
        ] {
            let error = Line::read(wrong).unwrap_err();
            assert!(error.contains(why), "{wrong}: {error}");
        }
    }
}
