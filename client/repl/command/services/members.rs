//! `members`: lists or changes the cluster's membership.

use std::thread;
use std::time::{Duration, Instant};

use serde::Serialize;
use serde_json::json;
use synod::api::{AddOptions, MembersAnswer, StrongStatus, Version, Wrote};
use synod::protocol::types::NodeId;

use crate::cluster::Member;
use crate::cluster::unreplicated::{has_keys_to_move, immovable_data, is_not_reached, is_unsupported, move_keys};
use crate::repl::command::{
    Arguments, Command, Definition, Ended, Failed, Lab, Port, Status, UsageError, and, word_of,
};

/// How long a change waits for the handoff of single values and registers to the new members.
const HANDOFF_WAIT: Duration = Duration::from_secs(10);
const POLL: Duration = Duration::from_millis(20);

pub(crate) const COMMAND: Definition = Definition {
    usage: "members [add|learn|remove|... <node>]",
    summary: "list or change the cluster's members",
    forms: &[
        ("members", "list the members and learners"),
        ("members add <node> [host:port]", "add a voting member"),
        ("members learn <node> [host:port]", "add a learner (non-voting member)"),
        ("members promote <node>", "promote a learner to voting member"),
        ("members remove <node>", "remove a node, even if it is down"),
        ("members remove <node> --discard", "remove it without moving its own data"),
        ("members update <node> <host:port>", "change the address of a member"),
    ],
    help: "\
Membership changes one node at a time, through the replicated log. If this
shell started the cluster, it starts an added node on this machine, and stops
it on removal. Otherwise, start the joining node first:

  synod serve --id 8005 --listen 127.0.0.1:8005 --join \\
      --member 8000=127.0.0.1:8000

The node counts towards quorums only after the leader has brought it up to
date. The default address is 127.0.0.1, with the node ID as the port. A removed
leader steps down once its removal is committed. Paxos instances ('set') and
registers are handed off to the new members; the command waits up to 10 seconds
for that. A removed initial member keeps running, because 'restart --all'
restores it.

Before a running node is removed, its 'flood' and 'index' keys move to another
member. Its accounts cannot move, so a node that has any is not removed, and
neither is the node that runs the index. With --discard, or if the node is
down, the cluster gives that data up; it stays in the node's directory.

A learner replicates the log and serves reads, but does not vote: no write
waits for it, and its failure does not affect availability.

Watch for: a change that would leave no live majority is refused. In a cluster
of two, a member that is down cannot be removed, because both must commit that.

Examples:
  members add 8005
  members learn 8006
  members remove 8000",
    parse: |words| parse(words).map(Command::beginning_a_run),
    complete: |typed| match typed.words {
        [_] => typed.first(&["add ", "learn ", "promote ", "remove ", "update "]),
        [_, verb] if verb.is("promote") || verb.is("remove") || verb.is("update") => typed.any_port(),
        _ => Vec::new(),
    },
    ..Definition::COMMON
};

fn parse(words: &mut Arguments<'_>) -> Result<Command, UsageError> {
    if words.is_at_end() {
        return Ok(Command::new("members", (), list));
    }
    let verb = words.keyword(&["add", "learn", "promote", "remove", "update"])?;
    let node = words.port("node")?;
    match verb {
        "promote" => return Ok(Command::new(format!("members promote {node}"), node, promote)),
        "remove" => {
            let discards = words.option("--discard");
            let typed = and(discards.then_some("--discard"));
            return Ok(Command::new(format!("members remove {node}{typed}"), (node, discards), remove));
        }
        "update" => {
            let address = words.text("address")?;
            return Ok(Command::new(format!("members update {node} {}", word_of(&address)), (node, address), update));
        }
        _ => {}
    }
    let address = words.optional_text("address")?;
    let typed = and(address.as_deref().map(word_of));
    let run = if verb == "add" { add } else { learn };
    Ok(Command::new(format!("members {verb} {node}{typed}"), (node, address), run))
}

fn list(lab: &mut Lab, (): &()) -> Ended {
    let found = lab.caller.read::<_, MembersAnswer>("cluster.members", |options| (options,))?.answer;
    lab.console.put_all(json!({ "members": found.members, "learners": found.learners, "changing": found.changing }));
    let rows = found.members.iter().map(|member| [member.node.to_string(), member.address.clone()]);
    lab.console.table(["node", "address"], &[], rows, "There are no members.");
    if !found.learners.is_empty() {
        let rows = found.learners.iter().map(|learner| [learner.node.to_string(), learner.address.clone()]);
        lab.console.table(["learner", "address"], &[], rows, "");
    }
    if found.changing {
        lab.console.say("The last membership change is not committed yet.");
    }
    Ok(Status::Done)
}

fn add(lab: &mut Lab, node: &(Port, Option<String>)) -> Ended {
    join(lab, node, AddOptions::default())
}

fn learn(lab: &mut Lab, node: &(Port, Option<String>)) -> Ended {
    join(lab, node, AddOptions { learner: Some(true), ..AddOptions::default() })
}

fn promote(lab: &mut Lab, node: &Port) -> Ended {
    change(lab, "cluster.promote", &(node.number(),))
}

fn update(lab: &mut Lab, (node, address): &(Port, String)) -> Ended {
    // The member whose address has changed may be the leader. The other nodes cannot forward a call to it yet, because
    // they know only its old address.
    let (moved, params) = (lab.cluster.member_at(*node, address), (node.number(), address));
    let leads = moved
        .quick
        .call("bully.status", &())
        .is_ok_and(|log: StrongStatus| log.leader.is_some_and(|leader| Port::new(leader.number()) == Some(*node)));
    // Repeating this change is harmless.
    match leads.then(|| moved.client.call("cluster.update", &params)) {
        Some(Ok(wrote)) => report(lab, wrote),
        _ => change(lab, "cluster.update", &params),
    }
}

/// The default address is 127.0.0.1, with the node's ID as the port.
fn join(lab: &mut Lab, (node, address): &(Port, Option<String>), options: AddOptions) -> Ended {
    let local = format!("127.0.0.1:{node}");
    let address = address.as_ref().unwrap_or(&local);
    let started = lab.cluster.start_joining(*node, address)?;
    if started {
        lab.console.say(format!("Started joining node {node}."));
    }
    let params = (node.number(), address, options);
    let status = change(lab, "cluster.add", &params).unwrap_or_else(|failed| lab.fail(&failed));
    // A node that may still become a member keeps running.
    if started && !matches!(status, Status::Done | Status::Unknown) {
        lab.cluster.stop_joining(*node);
        lab.console.say(format!("Stopped node {node}."));
    }
    Ok(status)
}

fn remove(lab: &mut Lab, (node, discards): &(Port, bool)) -> Ended {
    let (mut is_down, is_member) = (false, lab.cluster.ports().contains(node));
    if !discards && is_member {
        is_down = !hand_over(lab, *node).map_err(|why| {
            Failed::refused(format!(
                "{why}; the membership was not changed; 'members remove {node} --discard' gives up what only that \
                 node has"
            ))
        })?;
    }
    let wrote = match lab.ask_one_with(|member| &member.client, None, "cluster.remove", &(node.number(),)) {
        Ok(removed) => removed.answer,
        // A leader that removes itself may be replaced before its response arrives.
        Err(failed) if failed.status == Status::Unknown && is_member => confirm_removal(lab, *node).ok_or(failed)?,
        Err(failed) => return Err(failed),
    };
    let status = report(lab, wrote)?;
    if status == Status::Done && is_down {
        lab.console.tell("The node did not respond, so its accounts and its 'flood' and 'index' keys were not moved.");
    }
    if status == Status::Done && lab.cluster.is_joining(*node) {
        lab.cluster.stop_joining(*node);
        lab.console.say(format!("Stopped node {node}; its data directory is kept."));
    }
    if status == Status::Done && lab.cluster.is_own() && lab.cluster.initial_members().contains(node) {
        lab.console.tell("The node was not stopped: it is an initial member, and 'restart --all' restores it.");
    }
    Ok(status)
}

/// Checks by a linearizable read that a former member is gone. The result has a revision from after its removal.
fn confirm_removal(lab: &Lab, node: Port) -> Option<Wrote> {
    let read = lab.ask_one::<_, MembersAnswer>(None, "cluster.members", &()).ok()?;
    if read.answer.changing || read.answer.members.iter().any(|member| member.node == node.node()) {
        return None;
    }
    let log: StrongStatus = lab.ask_one(Some(read.node), "bully.status", &()).ok()?.answer;
    let message = Some(format!("{node} was removed from the cluster."));
    Some(Wrote { epoch: log.epoch?.round, counter: log.applied, message, ..Wrote::default() })
}

/// Moves the data that only this member has to another one. Returns `false` if the member is down.
fn hand_over(lab: &Lab, leaver: Port) -> Result<bool, String> {
    let responds = |member: &&Member| member.quick.call::<_, Version>("synod.version", &()).is_ok();
    let others = lab.cluster.candidates(None).filter(|(port, _)| *port != leaver);
    let heir = others.map(|(_, member)| member).find(responds);
    // The shell may reach only one node, which can forward the reads.
    let itself = lab.cluster.member(leaver).filter(responds);
    let Some(via) = itself.or(heir).map(|member| &member.client) else { return Ok(false) };

    let node = leaver.node();
    let unreadable = |error| format!("cannot check which data only node {leaver} has: {error}");
    let check = |found: Option<&str>| found.map_or(Ok(()), |what| Err(format!("node {leaver} {what}")));
    match immovable_data(via, node) {
        Err(error) if itself.is_none() && (is_not_reached(&error) || is_unsupported(&error)) => return Ok(false),
        found => check(found.map_err(unreadable)?)?,
    }
    if has_keys_to_move(via, node).map_err(unreadable)? {
        let heir =
            heir.ok_or_else(|| format!("node {leaver} has keys to move, and the shell reaches no other member"))?;
        let members: Vec<NodeId> = lab.cluster.ports().into_iter().map(Port::node).collect();
        move_keys(&heir.client, node, &members)
            .map_err(|why| format!("cannot move the keys of node {leaver}: {why}"))?;
        // The move takes a while, and the node has kept serving.
        check(immovable_data(via, node).map_err(unreadable)?)?;
    }
    Ok(true)
}

/// Calls the first reachable node. There is no retry at another node, because the change might have been applied.
fn change(lab: &mut Lab, method: &str, params: &impl Serialize) -> Ended {
    let wrote: Wrote = lab.ask_one_with(|member| &member.client, None, method, params)?.answer;
    report(lab, wrote)
}

fn report(lab: &mut Lab, wrote: Wrote) -> Ended {
    lab.console.put_all(json!({ "epoch": wrote.epoch, "counter": wrote.counter }));
    if let Some(warning) = &wrote.warning {
        lab.console.put("warning", json!(warning));
    }
    // The message ends with the warning.
    lab.console.say_good(wrote.message.unwrap_or_default());
    lab.cluster.expect(wrote.counter);
    wait_for_handoff(lab)?;
    Ok(Status::Done)
}

/// Polls the membership until the set of acceptors matches it. Only then may a removed node be stopped.
fn wait_for_handoff(lab: &mut Lab) -> Result<(), Failed> {
    let deadline = Instant::now() + HANDOFF_WAIT;
    lab.follow_members()?;
    while lab.cluster.is_in_handoff() {
        if Instant::now() >= deadline || lab.is_interrupted() {
            lab.console
                .say_bad("The handoff of Paxos instances and registers is incomplete; keep removed nodes running.");
            break;
        }
        thread::sleep(POLL);
        lab.follow_members()?;
    }
    Ok(())
}
