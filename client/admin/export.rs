//! `synod export`: keys, files, queue items and posts as JSON lines.
//!
//! An export reads one revision, whose state a node keeps for it, or fails. Only a complete export has its end mark. It
//! reports on stderr what it leaves out.

pub(super) mod line;
pub(super) mod marks;

use std::io::{self, BufWriter, ErrorKind, Write};

use line::Line;
use log::error;
use synod::api::{
    FileAnswer, FileRow, ItemRow, KeyOptions, KeyRow, Listed, ListedItems, ListedQueues, PageStart, PostRow,
    ReadOptions, Revision, each_row,
};
use synod::protocol::faults::{FORBIDDEN, NOT_FOUND};
use synod_api::release::Release;

use super::release;
use crate::cluster::caller::Caller;
use crate::cluster::failed::Failed;
use crate::connection::{ConnectArgs, Connection};
use crate::output;
use crate::status::Status;

/// The first release whose nodes keep a state for an export.
const OLDEST_RELEASE: Release = Release::new(0, 7, 0);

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
        connect(&args.connection, OLDEST_RELEASE, "nothing was exported")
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

/// Connects to a cluster of the release `oldest` or a later one. The error for another release names the `outcome`.
pub(super) fn connect(args: &ConnectArgs, oldest: Release, outcome: &str) -> Result<Caller, Failed> {
    let mut caller = Caller::new(&Connection::open(args)?)?;
    let version = caller.ask("synod.version", &())?.answer;
    release::check(&version, oldest, outcome).map_err(Failed::refused)?;
    Ok(caller)
}

/// Reports data that is not copied.
pub(super) fn report_left_out(what: &str) {
    _ = writeln!(output::stderr(), "left out: {what}");
}

type Sink<'a> = dyn FnMut(Line) -> Result<(), Failed> + 'a;

fn export(caller: &mut Caller, prefix: Option<&str>) -> Result<(), Failed> {
    let (start, mut out) = (prefix.unwrap_or_default(), BufWriter::new(output::stdout()));
    let at = Some(keep_state(caller, start)?);
    let mut write_line =
        |line: &[u8]| out.write_all(line).and_then(|()| out.write_all(b"\n")).map_err(|error| stdout_error(&error));
    write_line(marks::header().as_bytes())?;
    let write: &mut Sink<'_> = &mut |line| write_line(&line.to_json());
    export_keys(caller, start, at, write)?;
    if_allowed("files", export_files(caller, start, at, write))?;
    if_allowed("queues", export_queues(caller, start, at, write))?;
    if prefix.is_none() {
        if_allowed("posts", posts(caller, at, |post| write(Line::Post { post: post.text })))?;
    }
    write_line(marks::END.as_bytes())?;
    out.flush().map_err(|error| stdout_error(&error))?;
    if prefix.is_none() {
        report_left_out(NEVER_EXPORTED);
    }
    Ok(())
}

/// Makes a node keep its current state, and returns the revision. All later calls go to that node.
fn keep_state(caller: &mut Caller, prefix: &str) -> Result<u64, Failed> {
    let one_key =
        |options| KeyOptions { limit: Some(1), keys: Some(true), ..key_options(&PageStart::default(), options) };
    let page = caller.read::<_, Listed>("kv.list", |options| (prefix, one_key(options)))?;
    caller.pin(Some(page.node))?;
    page.answer.revision.ok_or_else(|| Failed::refused("the node named no revision; nothing was exported"))
}

fn key_options(start: &PageStart, options: ReadOptions) -> KeyOptions {
    let (after, at) = (start.after.clone(), start.at.map(Revision::At));
    KeyOptions { deadline_ms: options.deadline_ms, after, at, snapshot: Some(true), ..KeyOptions::default() }
}

/// Access rules may limit a user to a key prefix, and forbid all other data.
fn if_allowed(what: &str, exported: Result<(), Failed>) -> Result<(), Failed> {
    match exported {
        Err(failed) if failed.is(FORBIDDEN) => {
            report_left_out(&format!("{what}, because this user may not list them"));
            Ok(())
        }
        exported => exported,
    }
}

fn export_keys(caller: &mut Caller, prefix: &str, at: Option<u64>, write: &mut Sink<'_>) -> Result<(), Failed> {
    let mut of_sessions = 0;
    let read = |start: &PageStart| {
        caller.read::<_, Listed>("kv.list", |options| (prefix, key_options(start, options))).map(|page| page.answer)
    };
    each_row(at, read, |KeyRow { key, value, session, expires_in_ms, .. }| {
        if session.is_some() {
            of_sessions += 1;
            return Ok(());
        }
        write(Line::Key { key, value, ttl_ms: expires_in_ms.map(|ms| ms.max(1)) })
    })?;
    if of_sessions > 0 {
        report_left_out(&format!("keys that end with a session ({of_sessions})"));
    }
    Ok(())
}

fn export_files(caller: &mut Caller, prefix: &str, at: Option<u64>, write: &mut Sink<'_>) -> Result<(), Failed> {
    let files: Vec<FileRow> = caller.read("files.list", |options| (ReadOptions { at, ..options },))?.answer;
    for FileRow { name: file, .. } in files.into_iter().filter(|row| row.name.starts_with(prefix)) {
        if let Some(lines) = lines_of(caller, &file, at)? {
            write(Line::File { file, lines })?;
        }
    }
    Ok(())
}

pub(super) fn export_queues(
    caller: &mut Caller,
    prefix: &str,
    at: Option<u64>,
    write: &mut Sink<'_>,
) -> Result<(), Failed> {
    let mut queues = Vec::new();
    let read = |start: &PageStart| {
        caller.read::<_, ListedQueues>("queue.names", |options| (start.options(options),)).map(|page| page.answer)
    };
    each_row(at, read, |queue| {
        queues.extend(queue.name.starts_with(prefix).then_some(queue.name));
        Ok(())
    })?;
    for queue in queues {
        items(caller, &queue, at, |item| write(Line::Item { queue: queue.clone(), value: item.value }))?;
    }
    Ok(())
}

/// The lines of a file, which may contain line feeds; `None` if it does not exist.
pub(super) fn lines_of(caller: &mut Caller, file: &str, at: Option<u64>) -> Result<Option<Vec<String>>, Failed> {
    let params = |options| (file, ReadOptions { at, ..options });
    let FileAnswer { text, lines, .. } = match caller.read("files.read", params) {
        Err(failed) if failed.is(NOT_FOUND) => return Ok(None),
        read => read?.answer,
    };
    let split: Vec<String> = if lines == 0 { Vec::new() } else { text.split('\n').map(str::to_owned).collect() };
    if split.len() as u64 == lines {
        return Ok(Some(split));
    }
    match caller.read("files.lines", params) {
        Err(failed) if failed.is(NOT_FOUND) => Ok(None),
        read => Ok(Some(read?.answer)),
    }
}

/// Visits the items of a queue, leased or not, in order.
pub(super) fn items(
    caller: &mut Caller,
    queue: &str,
    at: Option<u64>,
    take: impl FnMut(ItemRow) -> Result<(), Failed>,
) -> Result<(), Failed> {
    let read = |start: &PageStart| {
        caller.read::<_, ListedItems>("queue.list", |options| (queue, start.options(options))).map(|page| page.answer)
    };
    each_row(at, read, take)
}

/// Visits the posts of the replicated board, in order.
pub(super) fn posts(
    caller: &mut Caller,
    at: Option<u64>,
    take: impl FnMut(PostRow) -> Result<(), Failed>,
) -> Result<(), Failed> {
    let read = |start: &PageStart| {
        caller.read::<_, Vec<PostRow>>("board.strong.list", |options| (start.options(options),)).map(|page| page.answer)
    };
    each_row(at, read, take)
}
