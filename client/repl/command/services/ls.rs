//! `ls`: lists the files.

use serde_json::json;
use synod::api::FileRow;

use crate::repl::command::{Command, Definition, Ended, Kind, Lab, Status, and, one_line, word_of};

pub(crate) const COMMAND: Definition = Definition {
    usage: "ls [prefix]",
    summary: "list the files",
    help: "\
Lists all files, or those whose names start with the prefix.

Examples:
  ls
  ls notes/",
    parse: |words| {
        let prefix = words.optional_text("prefix")?;
        Ok(Command::new(format!("ls{}", and(prefix.as_deref().map(word_of))), prefix.unwrap_or_default(), ls))
    },
    complete: |typed| typed.known(1, Kind::File),
    takes_node: true,
    ..Definition::COMMON
};

fn ls(lab: &mut Lab, prefix: &String) -> Ended {
    let mut files = lab.caller.read::<_, Vec<FileRow>>("files.list", |options| (options,))?.answer;
    files.retain(|file| file.name.starts_with(prefix));
    lab.console.put("files", json!(files));
    let rows = files
        .iter()
        .map(|file| [one_line(&file.name), file.lines.to_string(), file.bytes.to_string(), file.counter.to_string()]);
    let none = match prefix.as_str() {
        "" => "There are no files.".to_owned(),
        prefix => format!("There are no files with the prefix '{}'.", one_line(prefix)),
    };
    lab.console.table(["file", "lines", "bytes", "revision"], &[1, 2], rows, &none);
    Ok(Status::Done)
}
