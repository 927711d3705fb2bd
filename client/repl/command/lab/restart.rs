//! `restart`: resets the Paxos instances, or wipes the nodes.

use synod::control::{self, Scope};

use crate::repl::command::{Command, Definition, Ended, Failed, Lab, Port, Status, UsageError, and};

pub(crate) const COMMAND: Definition = Definition {
    usage: "restart [--all]",
    summary: "reset the Paxos state of all nodes",
    forms: &[
        ("restart", "reset the Paxos state; keep keys and files"),
        ("restart --all [--yes]", "also delete keys, files, boards and locks"),
    ],
    help: "\
Every node discards its promises and its accepted and learned values, so that
you can try another run. A production cluster must never do this: if an
acceptor loses a promise, two different values can be chosen.

                                  lab.reset  restart  restart --all
  the instance 'default'          deleted    deleted  deleted
  the other Paxos instances       kept       deleted  deleted
  link faults and holds           kept       cleared  cleared
  the leader                      kept       elected  elected
  keys, files, boards, locks,
  sessions, queues, registers,
  accounts and overlays' keys     kept       kept     deleted
  added and removed members       kept       kept     as at first

Each race begins with the method lab.reset. In a terminal, --all prompts for
confirmation, unless you add --yes. Fencing tokens and the IDs of queue items
keep counting, so that a former holder's token stays invalid. Unless a majority
responds with an intact log, the last numbers are unknown, so counting skips
a billion.

A call that is waiting to change something deleted fails with fault 103, so it
cannot act on the next run. Other calls continue. A node that is down is reset
before 'start' returns. A paused node is reset soon after it resumes, but keeps
its link faults and holds, and may then handle the calls that were sent to it.

Examples:
  restart
  restart --all",
    parse: |words| {
        if let Some(port) = words.peek().and_then(|word| word.raw.parse().ok()).and_then(Port::new) {
            return Err(UsageError::new(
                "'restart' resets the Paxos state of all nodes, and takes no port",
                format!("did you mean 'start {port}'? It starts the node after 'crash {port}'"),
            ));
        }
        if !words.takes("--all") {
            return Ok(Command::new("restart", Scope::Agreement, restart).beginning_a_run());
        }
        let has_yes = words.takes("--yes");
        Ok(Command::new(format!("restart --all{}", and(has_yes.then_some("--yes"))), has_yes, wipe).beginning_a_run())
    },
    complete: |typed| typed.first(&["--all"]),
    ..Definition::COMMON
};

fn wipe(lab: &mut Lab, &has_yes: &bool) -> Ended {
    if !has_yes && lab.declines("Delete all keys, files, boards and locks of this lab?") {
        return Err(Failed::refused(
            "nothing was deleted; 'restart' without --all keeps keys, files, boards and locks",
        ));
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
