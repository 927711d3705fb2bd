//! `create`: creates an empty file.

use super::change_file;
use crate::repl::command::{Command, Definition};

pub(crate) const COMMAND: Definition = Definition {
    usage: "create <file>",
    summary: "create an empty file",
    help: "\
Files are replicated on all nodes, and any node accepts the command. It is
applied exactly once, even if a node crashes and the shell retries at another.
Quote a name that contains spaces.

Examples:
  create file.txt
  create \"two words.txt\"",
    parse: |words| {
        let create =
            words.only_text("file name", |lab, name| change_file(lab, "files.create", |options| (name, options)));
        create.map(Command::beginning_a_run)
    },
    takes_node: true,
    ..Definition::COMMON
};
