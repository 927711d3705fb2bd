//! Checks that a plan fits the cluster's limits, given what the cluster holds already.

use log::warn;
use synod::api::{FileRow, LimitsAnswer};
use synod::protocol::faults::FORBIDDEN;
use synod::protocol::service::limits::Limits;

use super::appends::Append;
use super::plan::{FileWrite, Plan, Put, Size};
use crate::admin::export::export_queues;
use crate::admin::export::line::Line;
use crate::cluster::caller::Caller;
use crate::cluster::failed::Failed;

/// Refuses a plan that would exceed a limit. `unit` is the unit of input positions in messages.
pub(super) fn check(caller: &mut Caller, plan: &Plan<'_>, unit: &str) -> Result<(), Failed> {
    if !plan.puts.is_empty() {
        check_keys(caller, &plan.puts, unit)?;
    }
    if !plan.files.is_empty() {
        check_files(caller, &plan.files)?;
    }
    let limits = Limits::default();
    let (mut items, mut posts) = (Vec::new(), Vec::new());
    for (_, append) in &plan.appends {
        match append {
            Append::Item { queue, value } => items.push((None, (queue.len() + value.as_str().len()) as u64)),
            Append::Posts(batch) => posts.extend(batch.iter().map(|post| (None, post.len() as u64))),
        }
    }
    if !items.is_empty() {
        let mut used = Size::default();
        let listed = export_queues(caller, "", None, &mut |line| {
            if let Line::Item { queue, value } = line {
                used.add((queue.len() + value.as_str().len()) as u64);
            }
            Ok(())
        });
        unless_forbidden("queues", listed)?;
        check_fixed("queue items", usage(used, items.into_iter()), limits.items, limits.items_bytes)?;
    }
    check_fixed("posts", usage(plan.board, posts.into_iter()), limits.posts, limits.board_bytes)
}

fn check_keys(caller: &mut Caller, puts: &[Put<'_>], unit: &str) -> Result<(), Failed> {
    let LimitsAnswer { limits, used, .. } = caller.read("kv.limits", |options| (options,))?.answer;
    let raise = |name: &str, needed: u64| format!("an administrator can raise it with 'synod limits {name} {needed}'");
    if let Some(key) = puts.iter().map(|put| put.key).max_by_key(|key| key.value.as_str().len())
        && let bytes = key.value.as_str().len() as u64
        && bytes > limits.value_bytes
    {
        let (number, name, most, remedy) = (key.number, &key.name, limits.value_bytes, raise("value", bytes));
        return Err(Failed::refused(format!(
            "{unit} {number}: the value of key '{name}' encodes to {bytes} bytes, and the cluster's limit is {most}; \
             {remedy}"
        )));
    }
    let used = Size { count: used.keys, bytes: used.bytes };
    let total = usage(used, puts.iter().map(|put| (put.old_bytes, put.new_bytes())));
    // The current usage may already exceed a limit. In that case the import is refused only if it increases the usage.
    if total.count > used.count {
        check_total("keys", total.count, limits.keys, &raise("keys", total.count))?;
    }
    if puts.iter().any(Put::grows) {
        check_total("bytes of keys and values", total.bytes, limits.bytes, &raise("bytes", total.bytes))?;
    }
    Ok(())
}

fn check_files(caller: &mut Caller, files: &[FileWrite<'_>]) -> Result<(), Failed> {
    let listed = caller.read::<_, Vec<FileRow>>("files.list", |options| (options,)).map(|listed| listed.answer);
    let mut used = Size::default();
    for row in unless_forbidden("files", listed)? {
        used.add(row.bytes + row.lines * Limits::LINE);
    }
    let (total, limits) = (usage(used, files.iter().map(|file| (file.old_bytes, file.new_bytes))), Limits::default());
    check_fixed("files", total, limits.files, limits.files_bytes)
}

/// Computes the usage after `writes`. Each write is a pair: the size of the entry that it replaces, if any, and the new
/// size.
fn usage(mut used: Size, writes: impl Iterator<Item = (Option<u64>, u64)>) -> Size {
    for (old_bytes, new_bytes) in writes {
        used.count += u64::from(old_bytes.is_none());
        used.bytes = used.bytes.saturating_sub(old_bytes.unwrap_or(0)) + new_bytes;
    }
    used
}

fn check_fixed(what: &str, total: Size, most: u64, most_bytes: u64) -> Result<(), Failed> {
    let remedy = format!("it is fixed, so import fewer {what}, or remove some from the cluster");
    check_total(what, total.count, most, &remedy)?;
    check_total(&format!("bytes of {what}"), total.bytes, most_bytes, &remedy)
}

fn check_total(what: &str, total: u64, most: u64, remedy: &str) -> Result<(), Failed> {
    if total > most {
        return Err(Failed::refused(format!(
            "the cluster would have {total} {what}, and its limit is {most}; {remedy}"
        )));
    }
    Ok(())
}

/// Treats a forbidden listing as empty, so that a user with restricted access can import. The limit check then counts
/// only the input.
fn unless_forbidden<T: Default>(what: &str, listed: Result<T, Failed>) -> Result<T, Failed> {
    match listed {
        Err(failed) if failed.is(FORBIDDEN) => {
            warn!("cannot check in advance how much space other {what} use, because this user may not list them");
            Ok(T::default())
        }
        listed => listed,
    }
}
