//! `accounts` and `transfer`: two-phase commit.

use std::collections::BTreeMap;

use serde_json::json;
use synod::protocol::tpc::{Done, Pending};
use synod::rpc::client::CallError;

use crate::repl::command::{Command, Definition, Ended, Failed, Lab, Port, Status, one_line, word_of};

pub(crate) const ACCOUNTS: Definition = Definition {
    usage: "accounts [open <name> <n> on <port>]",
    summary: "the money on each node",
    forms: &[
        ("accounts", "show what each node holds"),
        ("accounts open <account> <balance> on <port>", "open an account on a node"),
    ],
    help: "\
Each account is on one node alone, and 'transfer' moves money between them. A
transfer that waits is shown with the node that it waits for, and why.

Examples:
  accounts open A 100 on 8001
  accounts open B 0 on 8002
  accounts",
    parse: |words| {
        if words.is_at_end() {
            return Ok(Command::new("accounts", (), accounts));
        }
        words.keyword(&["open"])?;
        let (name, balance) = (words.text("account's name")?, words.number("balance")?);
        words.keyword(&["on"])?;
        let port = words.port("port")?;
        Ok(Command::new(format!("accounts open {} {balance} on {port}", word_of(&name)), (name, balance, port), open))
    },
    complete: |typed| typed.first(&["open "]),
    ..Definition::COMMON
};

pub(crate) const TRANSFER: Definition = Definition {
    usage: "transfer <n> from <a> on <port> ...",
    summary: "move money between two nodes",
    help: "\
  transfer <n> from <name> on <port> to <name> on <port> [by <port>]

Two-phase commit: the node that is named behind 'by', or the one that pays,
coordinates. It asks both nodes whether they can do their part; each that can
locks its account, saves that, and votes yes. When both have, the coordinator
saves that the transfer commits, and tells them. If one says no, or does not
answer in time, nothing is moved on either.

Watch for: a node that has voted may not end the transfer by itself. Type
'hold tpc.prepare 8000 -> 8002', transfer by 8000 from another shell, and crash
8000: 'accounts' shows 8001 locked until 8000 is back. Two-phase commit blocks
where Paxos goes on.

Examples:
  transfer 20 from A on 8001 to B on 8002
  transfer 20 from A on 8001 to B on 8002 by 8000",
    parse: |words| {
        let amount = words.number("amount")?;
        let mut side = |keyword| {
            words.keyword(&[keyword])?;
            let account = words.text("account's name")?;
            words.keyword(&["on"])?;
            Ok((account, words.port("port")?))
        };
        let (from, to) = (side("from")?, side("to")?);
        let by = if words.takes("by") { Some(words.port("port")?) } else { None };
        let mut spelling =
            format!("transfer {amount} from {} on {} to {} on {}", word_of(&from.0), from.1, word_of(&to.0), to.1);
        if let Some(by) = by {
            spelling.push_str(&format!(" by {by}"));
        }
        Ok(Command::new(spelling, (amount, from, to, by), transfer).beginning_a_run())
    },
    ..Definition::COMMON
};

fn open(lab: &mut Lab, (name, balance, port): &(String, u64, Port)) -> Ended {
    let answer = lab.wait().call::<_, i64>((*port, &lab.member(*port)?.service), "tpc.open", &(name, balance));
    let balance = answer.map_err(|error| Failed::of(*port, &error))?;
    lab.console.put_all(json!({ "node": port.number(), "balance": balance }));
    lab.console.say_good(format!("Account {} is open on node {port} and holds {balance}.", one_line(name)));
    Ok(Status::Done)
}

type Side = (String, Port);

fn transfer(lab: &mut Lab, (amount, from, to, by): &(u64, Side, Side, Option<Port>)) -> Ended {
    let coordinator = by.unwrap_or(from.1);
    let parameters = (amount, &from.0, from.1.number(), &to.0, to.1.number());
    let answer =
        lab.wait().call::<_, Done>((coordinator, &lab.member(coordinator)?.service), "tpc.transfer", &parameters);
    let Done { id, silent } = answer.map_err(|error| Failed::of(coordinator, &error))?;
    let silent: Vec<String> = silent.iter().map(ToString::to_string).collect();
    lab.console.put_all(json!({ "node": coordinator.number(), "id": id, "silent": silent }));
    lab.console.say_good(format!("Transaction {id} is committed: {amount} moved from {} to {}.", from.0, to.0));
    if !silent.is_empty() {
        lab.console.say_bad(format!("{} has yet to hear of that, and will be told.", silent.join(", ")));
    }
    Ok(Status::Done)
}

fn accounts(lab: &mut Lab, (): &()) -> Ended {
    let answers = lab.ask_all(|member| {
        let accounts = member.quick.call::<_, BTreeMap<String, i64>>("tpc.accounts", &())?;
        Ok::<_, CallError>((accounts, member.quick.call::<_, Vec<Pending>>("tpc.status", &())?))
    });
    let (mut worst, mut rows, mut waits, mut nodes) = (Status::Done, Vec::new(), Vec::new(), Vec::new());
    for (port, answer) in answers {
        match answer {
            Ok((accounts, pending)) => {
                nodes.push(json!({ "node": port.number(), "accounts": accounts, "pending": pending }));
                let cells = |(name, balance): (String, i64)| [port.to_string(), one_line(&name), balance.to_string()];
                rows.extend(accounts.into_iter().map(cells));
                waits.extend(pending.into_iter().map(|pending| format!("{} waits: {}.", pending.id, pending.why)));
            }
            Err(CallError::Unreachable(_)) => lab.console.say_bad(format!("Node {port} is down.")),
            Err(error) => worst = worst.max(lab.fail(&Failed::of(port, &error))),
        }
    }
    lab.console.put("nodes", json!(nodes));
    let none = "There are no accounts; 'accounts open A 100 on 8001' opens one.";
    lab.console.table(["node", "account", "balance"], &[0, 2], rows, none);
    waits.into_iter().for_each(|wait| lab.console.say_bad(wait));
    Ok(worst)
}
