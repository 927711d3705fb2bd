//! `cas`: sets a key if it still has a version; 0 if it must not exist.

use super::put_key;
use crate::repl::command::{Command, Definition, Kind, word_of};

pub(crate) const COMMAND: Definition = Definition {
    usage: "cas <key> <version> <v>",
    summary: "set a key unless it has changed",
    help: "\
Compare and set: the key gets the value only if it still has the version;
version 0 says that it must not exist. If another program was quicker, the
command is refused and names the version that the key has now. So two programs
that both read, change and write cannot overwrite each other.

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
