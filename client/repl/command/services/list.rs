//! `list`: lists keys and values.

use serde_json::json;
use synod::api::{KeyOptions, KeyRow, Listed, Revision};

use crate::repl::command::{
    Answered, Arguments, Command, Definition, Ended, Kind, Lab, Notation, Status, UsageError, and, one_line, word_of,
};
use crate::value::with_value;

pub(crate) const COMMAND: Definition = Definition {
    usage: "list [prefix] [at <revision>] ...",
    summary: "list keys and values",
    help: "\
Lists all keys, or those with the prefix. These options can follow the prefix
(which may be \"\"), in any order:

  at <revision>  list the keys as of this revision
  from <key>     start at this key
  until <key>    stop before this key
  newest         sort by last write, newest first
  keys           omit the values
  count          print only the number of keys
  --delimiter /  list one level: show a/b/c and a/b/d under a/ as a/b/

Examples:
  list
  list limits/
  list --delimiter /
  list \"\" at 17
  list \"\" from m until n newest",
    parse,
    complete: |typed| typed.known(1, Kind::Key),
    takes_node: true,
    ..Definition::COMMON
};

/// The prefix and the options.
type Query = (String, KeyOptions);

fn parse(words: &mut Arguments<'_>) -> Result<Command, UsageError> {
    let (mut prefix, mut options, mut spelling) = (None, KeyOptions::default(), String::new());
    while !words.is_at_end() {
        if words.option("--delimiter") {
            let delimiter = options.delimiter.insert(words.text("delimiter")?);
            spelling.push_str(&format!(" --delimiter {}", word_of(delimiter)));
            continue;
        }
        if prefix.is_none() {
            words.check_role("prefix", |word| {
                let is_keyword = ["newest", "keys", "count"].contains(&word);
                is_keyword.then(|| ("an option follows the prefix", format!("\"\" {word}")))
            });
            prefix = Some(words.text("prefix")?);
            continue;
        }
        let keyword = words.keyword(&["at", "from", "until", "newest", "keys", "count"])?;
        let value = match keyword {
            "at" => {
                let counter = words.number("revision")?;
                options.at = Some(Revision::At(counter));
                Some(counter.to_string())
            }
            "from" => Some(word_of(options.from.insert(words.text("key")?)).to_string()),
            "until" => Some(word_of(options.until.insert(words.text("key")?)).to_string()),
            "newest" => {
                options.newest = Some(true);
                None
            }
            "keys" => {
                options.keys = Some(true);
                None
            }
            _ => {
                options.count = Some(true);
                None
            }
        };
        spelling.push_str(&format!(" {keyword}{}", and(value)));
    }
    let prefix = prefix.unwrap_or_default();
    let typed = Some(&prefix).filter(|prefix| !prefix.is_empty() || !spelling.is_empty()).map(|prefix| word_of(prefix));
    Ok(Command::new(format!("list{}{spelling}", and(typed)), (prefix, options), list))
}

fn list(lab: &mut Lab, (prefix, wanted): &Query) -> Ended {
    // All pages are read at the revision of the first.
    let first = wanted.at.or(Some(Revision::Now));
    // A page has entries or keys.
    let (mut entries, mut keys, mut at): (Vec<KeyRow>, Vec<String>, _) = (Vec::new(), Vec::new(), first);
    let mut prefixes: Vec<String> = Vec::new();
    loop {
        let after = entries.last().map(|entry| &entry.key).or_else(|| keys.last()).max(prefixes.last()).cloned();
        let page: Answered<Listed> = lab.caller.read("kv.list", |options| {
            (prefix, KeyOptions { deadline_ms: options.deadline_ms, after: after.clone(), at, ..wanted.clone() })
        })?;
        if let Some(count) = page.answer.count {
            lab.console.put("count", json!(count));
            lab.console.say(count.to_string());
            return Ok(Status::Done);
        }
        at = page.answer.revision.map(Revision::At);
        entries.extend(page.answer.entries);
        keys.extend(page.answer.keys.into_iter().flatten());
        prefixes.extend(page.answer.prefixes.into_iter().flatten());
        if !page.answer.more {
            break;
        }
    }
    let none = match prefix.as_str() {
        "" => "There are no keys.".to_owned(),
        prefix => format!("There are no keys with the prefix '{}'.", one_line(prefix)),
    };
    if wanted.delimiter.is_some() {
        lab.console.put("prefixes", json!(prefixes));
    }
    if wanted.keys.is_some() {
        lab.console.put("keys", json!(keys));
        lab.console.table(["key"], &[], prefixes.iter().chain(&keys).map(|key| [one_line(key)]), &none);
        return Ok(Status::Done);
    }
    let as_json = |entry: &KeyRow| with_value(json!({ "key": entry.key, "version": entry.version }), &entry.value);
    lab.console.put("entries", entries.iter().map(as_json).collect());
    let notation = Notation::of(entries.iter().map(|entry| &entry.value));
    let rows =
        entries.iter().map(|entry| [one_line(&entry.key), notation.cell(&entry.value), entry.version.to_string()]);
    let levels = prefixes.iter().map(|prefix| [one_line(prefix), String::new(), String::new()]);
    lab.console.table(["key", "value", "version"], &[2], levels.chain(rows), &none);
    Ok(Status::Done)
}
