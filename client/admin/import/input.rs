//! Parses a whole import, and checks what can be checked without the cluster.

use std::collections::BTreeMap;
use std::rc::Rc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use synod::protocol::types::Value;

use super::foreign::Converter;
use super::format::{Format, recognize};
use super::json;
use crate::admin::export::line::{Line, truncate};
use crate::admin::export::marks::{self, Marks};
use crate::cluster::failed::Failed;

#[cfg(test)]
mod tests;

/// The size limit of a record's text. Every valid record is below it. The limit is needed because parsing a record
/// takes many times its size in memory.
const MAX_RECORD_BYTES: usize = 16 << 20;

/// The default limit of the number of entries. It keeps an import of small entries below 1 GB of memory.
pub(super) const MAX_ENTRIES: usize = 1_000_000;

/// The data to import. Each key and file keeps the number of its line or record, for messages.
#[derive(Debug)]
pub(super) struct Input {
    pub(super) format: Format,
    /// The unit of input positions in messages: line or record.
    pub(super) unit: &'static str,
    pub(super) count: usize,
    pub(super) keys: BTreeMap<Rc<str>, Key>,
    pub(super) files: BTreeMap<String, (usize, Vec<String>)>,
    pub(super) queues: BTreeMap<String, Vec<Value>>,
    pub(super) posts: Vec<String>,
}

/// A key to write.
#[derive(Debug)]
pub(super) struct Key {
    pub(super) name: Rc<str>,
    /// The number of its line or record.
    pub(super) number: usize,
    pub(super) value: Value,
    pub(super) ttl_ms: Option<u64>,
}

impl Input {
    /// Parses the input. With `replaces`, the last of several lines for a key or file wins; otherwise they must agree.
    pub(super) fn parse(text: &str, given: Option<Format>, replaces: bool, max_entries: usize) -> Result<Self, Failed> {
        let (format, records) = recognize(text, given).map_err(Failed::usage)?;
        if given.is_none() && records.iter().next().is_none() {
            return Err(Failed::usage(
                "the input has no records; check the command that wrote it, or pass --format to accept an empty export",
            ));
        }
        let unit = records.unit();
        let (keys, files, queues, posts) = Default::default();
        let mut input = Self { format, unit, count: 0, keys, files, queues, posts };
        let (mut converter, mut entries) = (Converter::new(format, given.is_some()), 0);
        let mut marks = Marks::default();
        for record in records.iter() {
            let (number, record) = record.map_err(Failed::usage)?;
            if record.len() > MAX_RECORD_BYTES {
                let why = format!("its {} bytes of JSON are more than any value or file can have", record.len());
                return Err(Failed::refused(format!(
                    "{unit} {number}: {}{why}; split it, or remove it",
                    subject(format, record)
                )));
            }
            if format == Format::Synod && is_mark(record) {
                marks.add(record).map_err(|why| Failed::usage(format!("{unit} {number}: {why}")))?;
                continue;
            }
            let line = if format == Format::Synod { Line::read(record).map(Some) } else { converter.convert(record) };
            let invalid = |why| {
                Failed::usage(format!(
                    "{unit} {number}: invalid export {unit} of {format}: {}{why}",
                    subject(format, record)
                ))
            };
            if let Some(line) = line.map_err(invalid)? {
                entries += if let Line::File { lines, .. } = &line { lines.len().max(1) } else { 1 };
                if entries > max_entries {
                    return Err(Failed::usage(format!(
                        "{unit} {number}: the input exceeds the limit of {max_entries} entries; export it in parts \
                         with --prefix, or raise --max-entries, which needs more memory"
                    )));
                }
                input.add(number, record, line, replaces)?;
            }
        }
        marks.check().map_err(Failed::usage)?;
        converter.finish().map_err(Failed::usage)?;
        Ok(input)
    }

    fn add(&mut self, number: usize, record: &str, line: Line, replaces: bool) -> Result<(), Failed> {
        let unit = self.unit;
        line.check().map_err(|why| Failed::refused(format!("{unit} {number}: {why}")))?;
        self.count += 1;
        let mut contradicted = None;
        match line {
            Line::Key { key, value, ttl_ms } => {
                let name = Rc::<str>::from(key);
                let earlier = self.keys.insert(Rc::clone(&name), Key { name, number, value: value.clone(), ttl_ms });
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
                "{}{unit} {number} has the same name as {unit} {earlier}, with different content; use --replace to keep \
                 the later one",
                subject(self.format, record)
            ))),
            None => Ok(()),
        }
    }
}

/// The search for the name saves parsing the members of every record.
fn is_mark(record: &str) -> bool {
    record.contains(marks::MEMBER) && json::members(record).any(|(name, _)| name == marks::MEMBER)
}

/// Names a record's key, queue or file for a message, as in `key 'a': `; empty if it has no readable name.
fn subject(format: Format, record: &str) -> String {
    let named = json::members(record).find(|(kind, _)| matches!(&**kind, "key" | "queue" | "file"));
    let subject = named.and_then(|(kind, name)| {
        let name: String = serde_json::from_str(name).ok()?;
        let decoded = STANDARD.decode(&name).ok().filter(|_| format == Format::Etcd);
        let name = String::from_utf8_lossy(decoded.as_deref().unwrap_or(name.as_bytes()));
        Some(format!("{kind} '{}': ", truncate(&name)))
    });
    subject.unwrap_or_default()
}
