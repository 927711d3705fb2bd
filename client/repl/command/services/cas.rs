//! `cas`: sets a key only if it has the given version; version 0 means that the key must not exist.

use super::put_key;
use crate::repl::command::{Command, Definition, Kind, word_of};

pub(crate) const COMMAND: Definition = Definition {
    usage: "cas <key> <version> <v>",
    summary: "set a key if its version matches",
    help: "\
Compare-and-set: writes the value only if the key still has the given version.
Version 0 means that the key must not exist. If another client wrote first, the
command fails and reports the current version. This prevents lost updates when
two clients read, modify and write the same key.

Examples:
  cas color 0 blue
  cas color 1 green",
    parse: |words| {
        let (key, version, value) = (words.text("key")?, words.number("version")?, words.rest_of_line("value")?);
        let spelling = format!("cas {} {version} {value}", word_of(&key));
        let cas = Command::new(spelling, (key, version, value), |lab, (key, version, value)| {
            put_key(lab, key, Some(*version), value)
        });
        Ok(cas.beginning_a_run())
    },
    complete: |typed| typed.known_and_more(1, Kind::Key),
    ..Definition::COMMON
};
