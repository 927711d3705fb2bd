//! `synod export`: keys, files, queue items and posts as JSON lines.
//!
//! An export reads page by page from a live cluster, so unlike a backup it is not a consistent snapshot. It reports on
//! stderr what it leaves out.

pub(super) mod line;

use std::io::{self, BufWriter, ErrorKind, Write};

use line::Line;
use log::error;
use synod::api::{FileAnswer, FileRow, KeyRow, Listed, ListedItems, ListedQueues, PostRow, ReadOptions};
use synod::protocol::faults::{FORBIDDEN, NOT_FOUND};
use synod::protocol::types::Value;

use super::release;
use crate::cluster::caller::Caller;
use crate::cluster::failed::Failed;
use crate::connection::{ConnectArgs, Connection};
use crate::output;
use crate::status::Status;

/// The number of board posts to read per call.
const PAGE_POSTS: u32 = 1000;

const NEVER_EXPORTED: &str = "locks, sessions, limits, key history, Paxos instances, registers and the eventual board, \
                              which are never exported ('synod backup' saves the whole state)";

/// What to export.
#[derive(Clone, Debug, PartialEq, Eq, clap::Args)]
pub(crate) struct ExportArgs {
    /// The cluster; without any address that of the shell on this machine.
    #[command(flatten)]
    pub(crate) connection: ConnectArgs,

    /// Export only keys, files and queues with this prefix, and no posts.
    #[arg(long, value_name = "TEXT")]
    pub(crate) prefix: Option<String>,
}

pub(crate) fn run(args: &ExportArgs) -> Status {
    conclude(
        connect(&args.connection, "nothing was exported")
            .and_then(|mut caller| export(&mut caller, args.prefix.as_deref())),
    )
}

pub(super) fn conclude(done: Result<(), Failed>) -> Status {
    let Err(Failed { status, text, .. }) = done else { return Status::Done };
    if status != Status::Done {
        error!("{text}");
    }
    status
}

/// Converts a write error on stdout. A closed pipe is not a failure.
pub(super) fn stdout_error(error: &io::Error) -> Failed {
    let status = if error.kind() == ErrorKind::BrokenPipe { Status::Done } else { Status::Unwritten };
    Failed::new(status, format!("cannot write to stdout: {error}"))
}

/// Connects to a cluster of a supported release. The error for another release names the `outcome`.
pub(super) fn connect(args: &ConnectArgs, outcome: &str) -> Result<Caller, Failed> {
    let mut caller = Caller::new(&Connection::open(args)?)?;
    let version = caller.ask("synod.version", &())?.answer;
    release::check(&version, outcome).map_err(Failed::refused)?;
    Ok(caller)
}

/// Reports data that is not copied.
pub(super) fn report_left_out(what: &str) {
    _ = writeln!(output::stderr(), "left out: {what}");
}

type Sink<'a> = dyn FnMut(Line) -> Result<(), Failed> + 'a;

fn export(caller: &mut Caller, prefix: Option<&str>) -> Result<(), Failed> {
    let mut out = BufWriter::new(output::stdout());
    let write: &mut Sink<'_> = &mut |line| {
        out.write_all(&line.to_json()).and_then(|()| out.write_all(b"\n")).map_err(|error| stdout_error(&error))
    };
    // Access rules may limit a user to a key prefix, and forbid all other data.
    let if_allowed = |what: &str, exported: Result<(), Failed>| match exported {
        Err(failed) if failed.is(FORBIDDEN) => {
            report_left_out(&format!("{what}, because this user may not list them"));
            Ok(())
        }
        exported => exported,
    };
    let start = prefix.unwrap_or_default();
    export_keys(caller, start, write)?;
    if_allowed("files", export_files(caller, start, write))?;
    if_allowed("queues", export_queues(caller, start, write))?;
    if prefix.is_none() {
        if_allowed("posts", posts(caller, |post| write(Line::Post { post })))?;
    }
    out.flush().map_err(|error| stdout_error(&error))?;
    if prefix.is_none() {
        report_left_out(NEVER_EXPORTED);
    }
    Ok(())
}

fn export_keys(caller: &mut Caller, prefix: &str, write: &mut Sink<'_>) -> Result<(), Failed> {
    let (mut after, mut of_sessions) = (None, 0);
    loop {
        let page: Listed =
            caller.read("kv.list", |options| (prefix, ReadOptions { after: after.clone(), ..options }))?.answer;
        after = page.entries.last().map(|row| row.key.clone());
        for KeyRow { key, value, session, expires_in_ms, .. } in page.entries {
            match session {
                Some(_) => of_sessions += 1,
                None => write(Line::Key { key, value, ttl_ms: expires_in_ms.map(|ms| ms.max(1)) })?,
            }
        }
        if !page.more {
            break;
        }
    }
    if of_sessions > 0 {
        report_left_out(&format!("keys that end with a session ({of_sessions})"));
    }
    Ok(())
}

fn export_files(caller: &mut Caller, prefix: &str, write: &mut Sink<'_>) -> Result<(), Failed> {
    let files: Vec<FileRow> = caller.read("files.list", |options| (options,))?.answer;
    for FileRow { name: file, .. } in files.into_iter().filter(|row| row.name.starts_with(prefix)) {
        if let Some(lines) = lines_of(caller, &file)? {
            write(Line::File { file, lines })?;
        }
    }
    Ok(())
}

pub(super) fn export_queues(caller: &mut Caller, prefix: &str, write: &mut Sink<'_>) -> Result<(), Failed> {
    let mut after = None;
    loop {
        let page: ListedQueues =
            caller.read("queue.names", |options| (ReadOptions { after: after.clone(), ..options },))?.answer;
        for queue in page.entries.iter().filter(|queue| queue.name.starts_with(prefix)) {
            items(caller, &queue.name, |value| write(Line::Item { queue: queue.name.clone(), value }))?;
        }
        if !page.more {
            return Ok(());
        }
        after = page.entries.last().map(|queue| queue.name.clone());
    }
}

/// The lines of a file, which may contain line feeds; `None` if it does not exist.
pub(super) fn lines_of(caller: &mut Caller, file: &str) -> Result<Option<Vec<String>>, Failed> {
    let FileAnswer { text, lines, .. } = match caller.read("files.read", |options| (file, options)) {
        Err(failed) if failed.is(NOT_FOUND) => return Ok(None),
        read => read?.answer,
    };
    let split: Vec<String> = if lines == 0 { Vec::new() } else { text.split('\n').map(str::to_owned).collect() };
    if split.len() as u64 == lines {
        return Ok(Some(split));
    }
    match caller.read("files.lines", |options| (file, options)) {
        Err(failed) if failed.is(NOT_FOUND) => Ok(None),
        read => Ok(Some(read?.answer)),
    }
}

/// Visits the items of a queue, leased or not, in order.
pub(super) fn items(
    caller: &mut Caller,
    queue: &str,
    mut take: impl FnMut(Value) -> Result<(), Failed>,
) -> Result<(), Failed> {
    let mut after = None;
    loop {
        let page: ListedItems =
            caller.read("queue.list", |options| (queue, ReadOptions { after: after.clone(), ..options }))?.answer;
        after = page.entries.last().map(|item| item.id.to_string());
        page.entries.into_iter().try_for_each(|item| take(item.value))?;
        if !page.more {
            return Ok(());
        }
    }
}

/// Visits the posts of the replicated board, in order.
pub(super) fn posts(caller: &mut Caller, mut take: impl FnMut(String) -> Result<(), Failed>) -> Result<(), Failed> {
    let mut after: Option<String> = None;
    loop {
        let params = |options| (ReadOptions { after: after.clone(), limit: Some(PAGE_POSTS), ..options },);
        let page: Vec<PostRow> = caller.read("board.strong.list", params)?.answer;
        let Some(last) = page.last() else { return Ok(()) };
        after = Some(last.id.to_string());
        page.into_iter().try_for_each(|row| take(row.text))?;
    }
}
