//! `cas`: sets a key only if it has the given version; version 0 means that the key must not exist.

use crate::repl::command::{Definition, Kind};

pub(crate) const COMMAND: Definition = Definition {
    usage: "cas <key> <version> <v>",
    summary: "set a key if its version matches",
    help: "\
Compare-and-set: writes the value only if the key still has the given version.
Version 0 means that the key must not exist. If another client wrote first, the
command fails and reports the current version. This prevents lost updates when
two clients read, modify and write the same key. It has the options of 'put'.

Examples:
  cas color 0 blue
  cas color 1 green",
    parse: |words| super::put::parse(words, true),
    complete: |typed| typed.known_with_space(1, Kind::Key),
    takes_node: true,
    ..Definition::COMMON
};
