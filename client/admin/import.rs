//! `synod import`: writes an export to a running cluster.
//!
//! An import adds what is missing, so it can be repeated, and it deletes nothing except with `--replace`. It reads its
//! whole input ([`source`]), parses it ([`mod@format`], [`input`]), compares it with the cluster ([`plan`]) and checks
//! the [`limits`] before its first write. It is not atomic: a failure or another client can still stop it halfway.

mod appends;
mod foreign;
mod format;
mod input;
mod json;
mod limits;
mod multicall;
mod plan;
mod progress;
mod source;

use std::path::PathBuf;

use appends::Append;
use format::Format;
use input::Input;
use log::warn;
use multicall::{Call, batches, call_all, key_batches, result};
use plan::{FileWrite, Plan, Planner, Put};
use progress::Progress;
use synod::api::{OperationRow, TxnAnswer, WriteOptions, Wrote};
use synod::protocol::service::txn;
use synod_api::release::Release;
use synod_base::text;

use super::export::{conclude, connect, stdout_error};
use crate::cluster::caller::Caller;
use crate::cluster::failed::Failed;
use crate::connection::ConnectArgs;
use crate::output;
use crate::status::Status;

/// What to import.
#[derive(Clone, Debug, PartialEq, Eq, clap::Args)]
pub(crate) struct ImportArgs {
    /// The cluster; without any address that of the shell on this machine.
    #[command(flatten)]
    pub(crate) connection: ConnectArgs,

    /// Overwrite keys and files that exist with different content, instead of refusing the import. Of several lines
    /// for one name, the last wins.
    #[arg(long)]
    pub(crate) replace: bool,

    /// The format of the input. Without it, the format is detected, and empty or ambiguous input is refused.
    #[arg(long, value_enum)]
    pub(crate) format: Option<Format>,

    /// Refuse a larger input. An import is held in memory, where it takes several times its size.
    #[arg(long, value_name = "MIB", default_value_t = (text::MAX_DATA_BYTES >> 20) as u32)]
    pub(crate) max_mib: u32,

    /// Refuse an input with more keys, lines of files, queue items and posts. Each takes up to 400 bytes of memory
    /// beside its content.
    #[arg(long, value_name = "N", default_value_t = input::MAX_ENTRIES)]
    pub(crate) max_entries: usize,

    /// The output of 'synod export', 'etcdctl get --prefix "" -w json' or 'consul kv export'; `-` is stdin.
    #[arg(value_name = "FILE")]
    pub(crate) file: PathBuf,
}

pub(crate) fn run(args: &ImportArgs) -> Status {
    conclude(import(args))
}

fn import(ImportArgs { connection, replace, format, max_mib, max_entries, file }: &ImportArgs) -> Result<(), Failed> {
    let stopped = |outcome: &'static str| {
        move |failed: Failed| Failed { text: format!("{}: {}; {outcome}", file.display(), failed.text), ..failed }
    };
    let untouched = stopped("nothing was imported");
    let text = source::read(file, *max_mib).map_err(Failed::usage);
    let input = text.and_then(|text| Input::parse(&text, *format, *replace, *max_entries)).map_err(untouched)?;
    let (mut caller, unit) = (connect(connection, Release::OLDEST_SUPPORTED, "nothing was imported")?, input.unit);
    let progress = Progress::of(&input, &mut caller).map_err(untouched)?;
    let plan = Planner { caller: &mut caller, replaces: *replace, unit }.plan(&input, &progress).map_err(untouched)?;
    limits::check(&mut caller, &plan, unit).map_err(untouched)?;
    let mut writer = Writer { caller, progress, replaces: *replace, unit };
    writer.write(plan).map_err(stopped("other entries may have been imported"))?;
    if input.count == 0 {
        warn!("{}: the input has nothing to import", file.display());
    }
    let summary = format!("Format: {} export.\nImported {} {unit}s.\n", input.format, input.count);
    output::write(&summary).map_err(|error| stdout_error(&error))
}

/// Carries out a [`Plan`].
struct Writer {
    caller: Caller,
    progress: Progress,
    /// Whether the import overwrites existing keys and files whose content differs.
    replaces: bool,
    /// The unit of input positions in messages: line or record.
    unit: &'static str,
}

impl Writer {
    fn write(&mut self, plan: Plan<'_>) -> Result<(), Failed> {
        // The calls of a batch may be applied in any order. So puts that free space are batched separately from puts
        // that use more space.
        for puts in plan.puts.chunk_by(|one, next| one.grows() == next.grows()) {
            for batch in key_batches(puts.iter(), |put| put.key) {
                // After a lost response or a change of leader, a put may report failure although it was applied. So
                // compare the keys again and repeat only the missing puts.
                self.put(&batch).or_else(|failed| match failed.status {
                    Status::Refused => self.put_again(&batch),
                    Status::Unknown => self.put_again(&batch).map_err(mark_indefinite),
                    _ => Err(failed),
                })?;
            }
        }
        for file in plan.files {
            self.write_file(file)?;
        }
        for (step, append) in plan.appends {
            self.append(step, append).map_err(advise_repeating)?;
        }
        Ok(())
    }

    fn append(&mut self, step: usize, append: Append<'_>) -> Result<(), Failed> {
        let identify = self.progress.next_request(step);
        match append {
            Append::Item { queue, value } => {
                self.caller.write::<_, Wrote>("queue.put", |options| (queue, value, identify(options))).map(drop)
            }
            Append::Posts(posts) => {
                let row = |post: &String| OperationRow { post: Some(post.clone()), ..OperationRow::default() };
                let rows: Vec<OperationRow> = posts.into_iter().map(row).collect();
                self.caller.write::<_, TxnAnswer>("kv.txn", |options| (NONE, &rows, NONE, identify(options))).map(drop)
            }
        }
    }

    fn put(&mut self, puts: &[&Put<'_>]) -> Result<(), Failed> {
        let mut calls = Vec::new();
        for Put { key, version, .. } in puts {
            let options = WriteOptions { ttl_ms: key.ttl_ms, ..WriteOptions::default() };
            calls.push(Call { method_name: "kv.cas", params: (&*key.name, version, &key.value, options) });
        }
        let answers = call_all(&mut self.caller, &calls).map_err(mark_indefinite)?;
        puts.iter().zip(&answers).try_for_each(|(put, answer)| result(&put.key.name, answer).map(drop))
    }

    /// Compares the keys with the cluster again, and repeats the puts whose values are still missing.
    fn put_again(&mut self, puts: &[&Put<'_>]) -> Result<(), Failed> {
        let keys: Vec<_> = puts.iter().map(|put| put.key).collect();
        let puts = Planner { caller: &mut self.caller, replaces: self.replaces, unit: self.unit }.puts(&keys)?;
        self.put(&puts.iter().collect::<Vec<_>>())
    }

    fn write_file(
        &mut self,
        FileWrite { name, replaces, appends, old_bytes, .. }: FileWrite<'_>,
    ) -> Result<(), Failed> {
        if replaces {
            self.caller.write::<_, Wrote>("files.delete", |options| (name, options))?;
        }
        if replaces || old_bytes.is_none() {
            self.caller.write::<_, Wrote>("files.create", |options| (name, options))?;
        }
        // Transactions write the lines in order, exactly once, and with few disk syncs.
        for lines in batches(appends.into_iter(), txn::MOST, |line| name.len() + line.len()) {
            let row =
                |line| OperationRow { append: Some(name.to_owned()), line: Some(line), ..OperationRow::default() };
            let rows: Vec<OperationRow> = lines.into_iter().map(row).collect();
            self.caller.write::<_, TxnAnswer>("kv.txn", |options| (NONE, &rows, NONE, options))?;
        }
        Ok(())
    }
}

/// The comparisons, and the alternative operations, of an unconditional transaction.
const NONE: &[OperationRow] = &[];

/// Replaces the advice to look up an indefinite write, because the next run of the import does that itself.
fn advise_repeating(failed: Failed) -> Failed {
    match failed.status {
        Status::Unknown => {
            Failed { text: "outcome unknown: a write got no response; repeat the import".into(), ..failed }
        }
        _ => failed,
    }
}

/// Makes the outcome indefinite if the cluster became unavailable after writes were sent.
fn mark_indefinite(failed: Failed) -> Failed {
    match failed.status {
        Status::Unavailable => Failed::new(Status::Unknown, "outcome unknown: no node responds; repeat the import"),
        _ => failed,
    }
}
