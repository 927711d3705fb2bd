//! `accounts` and `transfer`: two-phase commit.

use std::collections::BTreeMap;

use serde_json::json;
use synod::protocol::tpc::methods::Lost;
use synod::protocol::tpc::{Done, Pending};
use synod::rpc::client::CallError;

use crate::repl::command::{Command, Definition, Ended, Failed, Lab, Port, Status, one_line, word_of};

pub(crate) const ACCOUNTS: Definition = Definition {
    usage: "accounts [open <name> <n> on <port>]",
    summary: "list or open accounts",
    forms: &[
        ("accounts", "show the balances on each node"),
        ("accounts open <account> <balance> on <port>", "open an account on a node"),
    ],
    help: "\
Each account is stored on a single node, and 'transfer' moves money between
accounts. A blocked transfer is shown with the node it is waiting for, and why.

Examples:
  accounts open A 100 on 8001
  accounts open B 0 on 8002
  accounts",
    parse: |words| {
        if words.is_at_end() {
            return Ok(Command::new("accounts", (), accounts));
        }
        words.keyword(&["open"])?;
        let (name, balance) = (words.text("account name")?, words.number("balance")?);
        words.keyword(&["on"])?;
        let port = words.port("port")?;
        Ok(Command::new(format!("accounts open {} {balance} on {port}", word_of(&name)), (name, balance, port), open))
    },
    complete: |typed| typed.first(&["open "]),
    ..Definition::COMMON
};

pub(crate) const TRANSFER: Definition = Definition {
    usage: "transfer <n> from <a> on <port> ...",
    summary: "move money with two-phase commit",
    help: "\
  transfer <n> from <name> on <port> to <name> on <port> [by <port>]

Two-phase commit. The coordinator is the node after 'by', or else the paying
node. It sends a prepare request to both participants. Each one that can commit
locks its account, persists that, and votes yes. If both vote yes, the
coordinator persists the commit decision and notifies them. If one votes no or
times out, the transfer aborts on both.

Watch for: a participant that has voted yes cannot commit or abort on its own.
Type 'hold tpc.prepare 8000 -> 8002', transfer by 8000 from another shell, and
crash 8000: 'accounts' shows 8001 locked until 8000 is back. Two-phase commit
blocks where Paxos makes progress.

Examples:
  transfer 20 from A on 8001 to B on 8002
  transfer 20 from A on 8001 to B on 8002 by 8000",
    parse: |words| {
        let amount = words.number("amount")?;
        let mut side = |keyword| {
            words.keyword(&[keyword])?;
            let account = words.text("account name")?;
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
    lab.console.say_good(format!("Account {} is open on node {port} with balance {balance}.", one_line(name)));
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
        lab.console.say_bad(format!("Not yet acknowledged by {}; the coordinator will retry.", silent.join(", ")));
    }
    Ok(Status::Done)
}

fn accounts(lab: &mut Lab, (): &()) -> Ended {
    let answers = lab.ask_all(|member| {
        let accounts = member.quick.call::<_, BTreeMap<String, i64>>("tpc.accounts", &())?;
        let lost = member.quick.call::<_, Lost>("tpc.lost", &())?;
        Ok::<_, CallError>((accounts, member.quick.call::<_, Vec<Pending>>("tpc.status", &())?, lost))
    });
    let (mut worst, mut rows, mut notes, mut nodes) = (Status::Done, Vec::new(), Vec::new(), Vec::new());
    for (port, answer) in answers {
        match answer {
            Ok((accounts, pending, lost)) => {
                let mut node = json!({ "node": port.number(), "accounts": accounts, "pending": pending });
                if lost.state_lost {
                    node["lost"] = json!(lost.accounts);
                    notes.push(format!("Node {port} lost its state, including any accounts that it held then."));
                }
                notes.extend(lost.accounts.iter().map(|(name, balance)| {
                    format!("Account {} on {port} was lost; its last known balance is {balance}.", one_line(name))
                }));
                nodes.push(node);
                let cells = |(name, balance): (String, i64)| [port.to_string(), one_line(&name), balance.to_string()];
                rows.extend(accounts.into_iter().map(cells));
                notes.extend(pending.into_iter().map(|pending| format!("{} is waiting: {}.", pending.id, pending.why)));
            }
            Err(CallError::Unreachable(_)) => lab.console.say_bad(format!("Node {port} is down.")),
            Err(error) => worst = worst.max(lab.fail(&Failed::of(port, &error))),
        }
    }
    lab.console.put("nodes", json!(nodes));
    let none = "There are no accounts; 'accounts open A 100 on 8001' opens one.";
    lab.console.table(["node", "account", "balance"], &[0, 2], rows, none);
    notes.into_iter().for_each(|note| lab.console.say_bad(note));
    Ok(worst)
}
