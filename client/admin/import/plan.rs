//! Compares an import with the cluster, and finds the writes that it needs. Nothing here writes.

use synod::protocol::service::limits::Limits;
use synod::xmlrpc::Value;

use super::appends::{self, Append};
use super::input::{Input, Key};
use super::multicall::{Call, call_all, key_batches, result};
use super::progress::Progress;
use crate::admin::export::line::encode_value;
use crate::admin::export::lines_of;
use crate::cluster::caller::Caller;
use crate::cluster::failed::Failed;

/// The writes of an import. Keys and files that free space come first, so usage peaks at the start or at the end.
pub(super) struct Plan<'a> {
    pub(super) puts: Vec<Put<'a>>,
    pub(super) files: Vec<FileWrite<'a>>,
    /// The missing items and posts in the order of their writes, each with the index of its step.
    pub(super) appends: Vec<(usize, Append<'a>)>,
    /// The size of the board's existing posts; zero if the input has no posts.
    pub(super) board: Size,
}

/// A count of entries and their size in bytes, as the limits measure them.
#[derive(Clone, Copy, Default)]
pub(super) struct Size {
    pub(super) count: u64,
    pub(super) bytes: u64,
}

impl Size {
    pub(super) const fn add(&mut self, bytes: u64) {
        self.count += 1;
        self.bytes += bytes;
    }
}

/// A planned write of a key whose value in the cluster is missing or different.
pub(super) struct Put<'a> {
    pub(super) key: &'a Key,
    /// The key's current version. The put is conditional on it, so that a concurrent write by another client is not
    /// overwritten.
    pub(super) version: Value,
    /// The size of the existing key and value; `None` if the key does not exist.
    pub(super) old_bytes: Option<u64>,
}

impl Put<'_> {
    pub(super) fn new_bytes(&self) -> u64 {
        (self.key.name.len() + self.key.value.as_str().len()) as u64
    }

    pub(super) fn grows(&self) -> bool {
        self.old_bytes < Some(self.new_bytes())
    }
}

/// A planned write of a file whose lines in the cluster are missing or different.
pub(super) struct FileWrite<'a> {
    pub(super) name: &'a str,
    /// Whether the existing file is deleted first.
    pub(super) replaces: bool,
    pub(super) appends: Vec<String>,
    /// The size of the existing file.
    pub(super) old_bytes: Option<u64>,
    pub(super) new_bytes: u64,
}

/// Reads the cluster's current content to build a [`Plan`].
pub(super) struct Planner<'a> {
    pub(super) caller: &'a mut Caller,
    /// Whether the import overwrites existing keys and files whose content differs.
    pub(super) replaces: bool,
    /// The unit of input positions in messages: line or record.
    pub(super) unit: &'static str,
}

impl Planner<'_> {
    pub(super) fn plan<'a>(&mut self, input: &'a Input, progress: &Progress) -> Result<Plan<'a>, Failed> {
        let (mut puts, mut files) = (Vec::new(), Vec::new());
        for batch in key_batches(input.keys.values(), |key| *key) {
            puts.extend(self.puts(&batch)?);
        }
        puts.sort_by_key(Put::grows);
        for (name, (number, lines)) in &input.files {
            files.extend(self.file_write(name, *number, lines)?);
        }
        files.sort_by_key(|file| file.old_bytes < Some(file.new_bytes));
        let (appends, board) = appends::missing(self.caller, input, progress)?;
        Ok(Plan { puts, files, appends, board })
    }

    /// The writes for one batch of keys.
    pub(super) fn puts<'a>(&mut self, keys: &[&'a Key]) -> Result<Vec<Put<'a>>, Failed> {
        let gets: Vec<_> = keys.iter().map(|key| Call { method_name: "kv.get", params: (&*key.name,) }).collect();
        let answers = call_all(self.caller, &gets)?;
        let mut puts = Vec::new();
        if keys.len() > 1 && answers.iter().any(|answer| matches!(answer, Value::Struct(_))) {
            // Read the keys one at a time, because their values together may be too long for one response.
            for key in keys.chunks(1) {
                puts.extend(self.puts(key)?);
            }
            return Ok(puts);
        }
        for (&key, answer) in keys.iter().zip(&answers) {
            let found = result(&key.name, answer)?;
            let old = found.get("value").map(|old| encode_value(old).ok());
            let expires = found.contains_key("expires_in_ms") || found.contains_key("session");
            match old.as_ref().map(|old| old.as_ref() == Some(&key.value)) {
                Some(true) if !self.replaces || !expires && key.ttl_ms.is_none() => continue,
                Some(false) if !self.replaces => {
                    return Err(self.conflict(key.number, &format!("key '{}' exists with a different value", key.name)));
                }
                _ => {}
            }
            let old_bytes = old.map(|old| (key.name.len() + old.map_or(0, |old| old.as_str().len())) as u64);
            puts.push(Put { key, version: found.get("version").cloned().unwrap_or(Value::Int(0)), old_bytes });
        }
        Ok(puts)
    }

    fn file_write<'a>(
        &mut self,
        name: &'a str,
        number: usize,
        lines: &[String],
    ) -> Result<Option<FileWrite<'a>>, Failed> {
        let old = lines_of(self.caller, name, None)?;
        let old_bytes = old.as_deref().map(file_bytes);
        let present = match &old {
            None => Some(0),
            Some(old) if lines.starts_with(old) => Some(old.len()),
            Some(_) if self.replaces => None,
            Some(old) => {
                let conflict = || self.conflict(number, &format!("file '{name}' exists with different content"));
                Some(lines_with_text_of(old, lines).ok_or_else(conflict)?)
            }
        };
        if old.is_some() && present == Some(lines.len()) {
            return Ok(None);
        }
        let (kept_bytes, missing) = (present.and(old_bytes).unwrap_or(0), &lines[present.unwrap_or(0)..]);
        let most = Limits::default().file_bytes;
        let appends = if kept_bytes + file_bytes(missing) > most { merge_lines(missing) } else { missing.to_vec() };
        let new_bytes = kept_bytes + file_bytes(&appends);
        if new_bytes > most {
            return Err(Failed::refused(format!(
                "{} {number}: file '{name}' would have {new_bytes} bytes, and the fixed limit is {most}; split it into \
                 several files",
                self.unit
            )));
        }
        if appends.len() < missing.len() {
            log::warn!("file '{name}' does not fit line by line, so its lines are joined; its text stays the same");
        }
        Ok(Some(FileWrite { name, replaces: present.is_none(), appends, old_bytes, new_bytes }))
    }

    fn conflict(&self, number: usize, what: &str) -> Failed {
        Failed::refused(format!("{} {number}: {what}; use --replace to overwrite it", self.unit))
    }
}

fn file_bytes(lines: &[String]) -> u64 {
    lines.iter().map(|line| line.len() as u64 + Limits::LINE).sum()
}

/// Returns how many leading `lines` together have the same text as `old`; `None` if no prefix matches. Line boundaries
/// may differ, because exports of earlier releases split lines at line feeds.
fn lines_with_text_of(old: &[String], lines: &[String]) -> Option<usize> {
    let text = old.join("\n") + "\n";
    let mut rest = text.as_str();
    for (count, line) in (1..).zip(lines) {
        rest = rest.strip_prefix(line.as_str())?.strip_prefix('\n')?;
        if rest.is_empty() {
            return Some(count);
        }
    }
    None
}

/// Joins lines, so that the same text needs as few appends as possible. Each append counts towards a file's size limit,
/// so a file that an earlier version exported may not fit line by line.
fn merge_lines(lines: &[String]) -> Vec<String> {
    let most = Limits::default().text_bytes;
    let mut appends: Vec<String> = Vec::new();
    for line in lines {
        match appends.last_mut() {
            Some(last) if last.len() + line.len() < most => last.extend(["\n", line]),
            _ => appends.push(line.clone()),
        }
    }
    appends
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_comparison_ignores_where_lines_are_split() {
        let owned = |lines: &[&str]| lines.iter().map(ToString::to_string).collect::<Vec<_>>();
        for (old, lines, expected) in [
            (&["a\nb"][..], &["a", "b", "c"][..], Some(2)),
            (&["a", "b", ""], &["a\nb\n"], Some(1)),
            (&["a"], &["a\nb"], None),
            (&["a"], &["ab"], None),
            (&["a", ""], &["a"], None),
            (&[""], &[], None),
        ] {
            assert_eq!(lines_with_text_of(&owned(old), &owned(lines)), expected, "{old:?} {lines:?}");
        }
    }
}
