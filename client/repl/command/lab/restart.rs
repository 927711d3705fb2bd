//! `restart`: lets the agreement begin anew, or wipes the nodes.

use std::io::{self, IsTerminal};

use synod::control::{self, Scope};

use crate::repl::command::{Command, Definition, Ended, Failed, Lab, Status, and};

pub(crate) const COMMAND: Definition = Definition {
    usage: "restart [--all]",
    summary: "let the agreement begin anew",
    forms: &[
        ("restart", "let the agreement begin anew; keys and files stay"),
        ("restart --all [--yes]", "also delete keys, files, boards and locks"),
    ],
    help: "\
Every node forgets what it promised, accepted and decided, so that you can try
something else. Broken links and held messages end, and the nodes elect their
leader anew. A node that is down does the same when it is started. A real
cluster must never do this: forgetting a promise is how two different values
get chosen.

Keys, files, boards, locks and members stay. With --all nothing stays; in a
terminal the shell asks first, unless --yes follows.

Examples:
  restart
  restart --all",
    parse: |words| {
        if !words.takes("--all") {
            return Ok(Command::new("restart", Scope::Agreement, restart).beginning_a_run());
        }
        let is_sure = words.takes("--yes");
        Ok(Command::new(format!("restart --all{}", and(is_sure.then_some("--yes"))), is_sure, wipe).beginning_a_run())
    },
    complete: |typed| typed.first(&["--all"]),
    ..Definition::COMMON
};

fn wipe(lab: &mut Lab, &is_sure: &bool) -> Ended {
    if !is_sure && lab.can_ask() && io::stdin().is_terminal() && io::stdout().is_terminal() {
        let answer = lab.ask("Delete all keys, files, boards and locks of this lab? [y/N] ").unwrap_or_default();
        if !["y", "yes"].contains(&answer.to_lowercase().as_str()) {
            return Err(Failed::refused("nothing was deleted; 'restart' alone keeps keys, files, boards and locks"));
        }
    }
    restart(lab, &Scope::All)
}

fn restart(lab: &mut Lab, &scope: &Scope) -> Ended {
    let lines = control::restart(&lab.cluster, scope);
    if scope == Scope::All {
        lab.watches.restart();
    }
    if let Some((sum, nodes)) = lines?.split_last() {
        nodes.iter().for_each(|line| lab.console.say(line));
        lab.follow_members()?;
        lab.console.say_good(sum);
    }
    Ok(Status::Done)
}
