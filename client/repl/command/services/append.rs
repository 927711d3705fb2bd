//! `append`: appends a line to a file.

use super::change_file;
use crate::repl::command::values::in_quotes;
use crate::repl::command::{Command, Definition, Kind, word_of};

pub(crate) const COMMAND: Definition = Definition {
    usage: "append <file> <text>",
    summary: "append a line to a file",
    help: "\
The text is the rest of the line as typed, or one quoted string.

Examples:
  append file.txt Lorem ipsum dolor sit amet
  append file.txt \"  with spaces around it  \"",
    parse: |words| {
        let (name, line) = (words.text("file name")?, words.rest_as_text("line")?);
        let spelling = format!("append {} {}", word_of(&name), word_of(&line));
        let append = Command::new(spelling, (name, line), |lab, (name, line)| {
            let status = change_file(lab, "files.append", |options| (name, line, options))?;
            // In the node's message, an escaped line feed looks like a backslash and an `n`.
            if line.contains(char::is_control) {
                lab.console.say(format!("The text is {}.", in_quotes(line)));
            }
            Ok(status)
        });
        Ok(append.beginning_a_run())
    },
    complete: |typed| typed.known_with_space(1, Kind::File),
    takes_node: true,
    ..Definition::COMMON
};
