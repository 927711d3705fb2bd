//! `cut`: cuts links.

use super::{Change, complete_link_set, link_set};
use crate::repl::command::{Command, Definition};

pub(crate) const COMMAND: Definition = Definition {
    usage: "cut <ports> -> <ports>",
    summary: "cut links, in one direction or both",
    help: "\
Messages from the first nodes to the second are lost, including responses. The
opposite direction still works; use <-> to cut both. 'all' means all other
nodes.

Watch for: a node that can receive but not send, or the reverse, must not
disrupt the others.

Examples:
  cut 8000 -> 8001
  cut 8000 <-> 8001,8002
  cut all -> 8004",
    parse: |words| {
        let link_set = link_set(words)?;
        let cut = Command::new(format!("cut {link_set}"), link_set, |lab, link_set| {
            link_set.change(lab, Change::Cut, "is cut")
        });
        Ok(cut.beginning_a_run())
    },
    complete: |typed| complete_link_set(typed, 1),
    ..Definition::COMMON
};
