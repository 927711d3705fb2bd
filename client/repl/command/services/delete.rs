//! `delete`: deletes a file.

use super::change_file;
use crate::repl::command::{Command, Definition, Kind};

pub(crate) const COMMAND: Definition = Definition {
    usage: "delete <file>",
    summary: "delete a file",
    help: "\
Example:
  delete file.txt",
    parse: |words| {
        let delete =
            words.only_text("file name", |lab, name| change_file(lab, "files.delete", |options| (name, options)));
        delete.map(Command::beginning_a_run)
    },
    complete: |typed| typed.known(1, Kind::File),
    takes_node: true,
    ..Definition::COMMON
};
