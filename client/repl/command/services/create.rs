//! `create`: makes an empty file.

use super::change_file;
use crate::repl::command::{Command, Definition};

pub(crate) const COMMAND: Definition = Definition {
    usage: "create <file>",
    summary: "make an empty file",
    help: "\
Files are kept by all nodes, and every node has the same ones. Any node takes
the command; it is done once, even if a node dies on the way and another one
has to be asked. A name with spaces needs quotes.

Examples:
  create file.txt
  create \"two words.txt\"",
    parse: |words| {
        let create =
            words.only_text("file's name", |lab, name| change_file(lab, "files.create", |options| (name, options)));
        create.map(Command::beginning_a_run)
    },
    ..Definition::COMMON
};
