//! Two-phase commit on processes that are killed: golden scripts of shell commands and their output.
//!
//! The scripts are in `tests/data/scripts/tpc`. A line after `>` goes to the shell; the others are commands of
//! [`Script`]. `UPDATE_GOLDENFILES=1 cargo test --test slow two_phase_commit` rewrites the outputs; review the diff.

use std::collections::BTreeMap;
use std::error::Error;
use std::fs;
use std::path::Path;
use std::thread::{self, JoinHandle};

use goldenscript::{Command, Context};
use serde_json::json;
use synod::api::{MembersAnswer, Wrote};
use synod::protocol::tpc::methods::Lost;
use synod::protocol::tpc::{Done, Pending};
use synod::rpc::client::{CallError, Client};

use crate::support::nodes::{
    Nodes, SYNOD, TIMEOUT, address_of, fault, local_contact, serve_command, spawn_node, wait_until_settled,
};
use crate::support::ports::Ports;
use crate::support::shell::Shell;
use crate::support::{until, wait_for};

/// The ports that the nodes have in a script.
const PORTS: [u16; 3] = [8000, 8001, 8002];

struct Script {
    nodes: Nodes,
    is_up: [bool; 3],
    /// A client that waits for the end of its transfer.
    client: Option<JoinHandle<Result<Done, CallError>>>,
}

impl Script {
    fn new() -> Self {
        Self { nodes: Nodes::lab(3), is_up: [true; 3], client: None }
    }

    fn up(&self) -> impl Iterator<Item = usize> {
        self.nodes.all().filter(|&node| self.is_up[node])
    }

    /// The shell's output for a line. Tables lose their frames and alignment, which depend on the ports' lengths.
    fn shell(&self, line: &str) -> String {
        let node = self.up().next().expect("a node is up");
        let ran = Shell::connect(self.nodes.ports.at(node)).commands([remap(line, &PORTS, &self.nodes.ports.all())]);
        let output = self.in_script(&(ran.stdout + &ran.stderr));
        let lines = output.lines().filter(|line| !line.starts_with(['┌', '╞', '└']));
        lines.map(|line| line.split_whitespace().collect::<Vec<_>>().join(" ") + "\n").collect()
    }

    fn command(&mut self, name: &str, words: &[&str]) -> Result<String, Box<dyn Error>> {
        let node = |port: &str| PORTS.iter().position(|known| known.to_string() == port).ok_or("there is no such node");
        match (name, words) {
            ("crash", [port]) => {
                self.nodes.kill(node(port)?);
                self.is_up[node(port)?] = false;
            }
            ("start", [port]) => {
                self.nodes.start(node(port)?);
                self.is_up[node(port)?] = true;
            }
            // A client calls 8000, with a deadline of one minute.
            ("transfer", [amount, "from", from, "on", payer, "to", to, "on", payee]) => {
                let [payer, payee] = [node(payer)?, node(payee)?].map(|node| self.nodes.ports.at(node));
                let (client, amount) = (self.nodes.client(0).clone(), amount.parse::<u32>()?);
                let (from, to) = ((*from).to_owned(), (*to).to_owned());
                let options = json!({ "deadline_ms": 60_000 });
                self.client = Some(thread::spawn(move || {
                    client.call("tpc.transfer", &(amount, from, payer, to, payee, options))
                }));
            }
            // That client's result.
            ("answer", []) => {
                let answer = self.client.take().ok_or("no client waits")?.join().expect("a client");
                return Ok(match answer {
                    Ok(done) if done.silent.is_empty() => self.in_script(&format!("{} is committed\n", done.id)),
                    Ok(done) => return Err(format!("{:?} have not acknowledged it", done.silent).into()),
                    Err(CallError::Fault(fault)) => self.in_script(&format!("{}\n", fault.string)),
                    Err(_) => "nothing: its connection has ended\n".to_owned(),
                });
            }
            // Waits until a node is blocked only on `other`, such as a participant that has voted and awaits the
            // coordinator.
            ("waits", [port, "for", other]) => {
                let (node, other) = (node(port)?, self.nodes.ports.at(node(other)?));
                let is_other = |pending: &Pending| pending.waits_for.number() == u32::from(other);
                wait_for("a wait", || {
                    let pending = self.pending(node);
                    !pending.is_empty() && pending.iter().all(is_other)
                });
            }
            // Waits until an account has this balance.
            ("holds", [account, "on", port, balance]) => {
                let (node, balance) = (node(port)?, balance.parse::<i64>()?);
                let accounts = || self.nodes.call::<BTreeMap<String, i64>>(node, "tpc.accounts", &());
                wait_for("a balance", || accounts().get(*account) == Some(&balance));
            }
            // Waits until no node waits for another one.
            ("ended", []) => wait_for("the end", || self.up().all(|node| self.pending(node).is_empty())),
            _ => return Err("there is no such command".into()),
        }
        Ok(String::new())
    }

    /// Replaces the real ports by the script's.
    fn in_script(&self, text: &str) -> String {
        remap(text, &self.nodes.ports.all(), &PORTS)
    }

    fn pending(&self, node: usize) -> Vec<Pending> {
        self.nodes.call(node, "tpc.status", &())
    }
}

/// Replaces ports in a string. Only whole numbers match, because a longer number may contain a port by chance.
fn remap(text: &str, from: &[u16], to: &[u16]) -> String {
    let is_other = |c: char| !c.is_ascii_digit();
    let chunks = text.split_inclusive(is_other).map(|chunk| {
        let number = chunk.trim_end_matches(is_other);
        let known = from.iter().position(|port| port.to_string() == number);
        known.map_or_else(|| chunk.to_owned(), |node| chunk.replace(number, &to[node].to_string()))
    });
    chunks.collect()
}

impl goldenscript::Runner for Script {
    type Command = Command;

    fn run(&mut self, command: &Command, _: &Context) -> Result<String, Box<dyn Error>> {
        // The text after `>` is parsed as a command name with spaces.
        if command.args.is_empty() && command.name.contains(' ') || command.name == "accounts" {
            return Ok(self.shell(&command.name));
        }
        let mut arguments = command.consume_args();
        let words: Vec<&str> = std::iter::from_fn(|| arguments.next_pos()).collect();
        self.command(&command.name, &words)
    }
}

#[track_caller]
fn play(name: &str) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/scripts/tpc").join(name);
    goldenscript::run(&mut Script::new(), path).unwrap();
}

#[test]
fn a_participant_crashes() {
    play("a_participant_crashes");
}

#[test]
fn the_coordinator_crashes() {
    play("the_coordinator_crashes");
}

/// Opens account A with a balance of 100 on every node.
fn with_accounts(nodes: Nodes) -> Nodes {
    wait_until_settled(&nodes.ports.all());
    nodes.all().for_each(|node| _ = nodes.call::<i64>(node, "tpc.open", &("A", 100)));
    nodes
}

fn pay(coordinator: &Client, payer: u16, payee: u16) -> Result<Done, CallError> {
    coordinator.call("tpc.transfer", &(20, "A", payer, "A", payee, json!({ "deadline_ms": 60_000 })))
}

/// Starts a node that has lost state, and waits until it has recovered.
fn recover(nodes: &mut Nodes, node: usize) {
    nodes.start(node);
    wait_for("the loss to be reported", || nodes.call::<Lost>(node, "tpc.lost", &()).state_lost);
    wait_until_settled(&nodes.ports.all());
}

#[test]
fn transfers_work_after_a_wipe() {
    let mut nodes = with_accounts(Nodes::lab(3));
    let [wiped, payer, payee] = [0, 1, 2].map(|node| nodes.ports.at(node));
    nodes.hold(0, "tpc.prepare", [2]);
    let client = nodes.client(0).clone();
    let call = thread::spawn(move || pay(&client, payer, payee));
    let orphan = until("a vote", || nodes.call::<Vec<Pending>>(1, "tpc.status", &()).pop()).id;
    nodes.kill(0);
    call.join().unwrap().unwrap_err();
    let refused = fault(nodes.client(1).call::<_, bool>("tpc.resolve", &(orphan, false)));
    assert!(refused.string.contains("may still know"), "{refused}");

    fs::remove_dir_all(nodes.data_of(0)).unwrap();
    recover(&mut nodes, 0);
    wait_for("an orphan", || nodes.call::<Vec<Pending>>(1, "tpc.status", &())[0].why.contains("tpc.resolve"));
    nodes.call::<bool>(1, "tpc.resolve", &(orphan, false));
    assert_eq!(nodes.call::<String>(0, "tpc.outcome", &(orphan,)), "unknown");
    nodes.call::<i64>(0, "tpc.open", &("A", 0));
    assert_ne!(pay(nodes.client(0), payer, wiped).unwrap().id, orphan);
    assert_eq!([0, 1].map(|node| nodes.call::<i64>(node, "tpc.balance", &("A",))), [20, 80]);
}

#[test]
fn a_rollback_closes_and_reports_stale_accounts() {
    let mut nodes = with_accounts(Nodes::production(3));
    let (payer, payee, copy) = (nodes.ports.at(0), nodes.ports.at(1), nodes.data().join("copy"));
    nodes.kill(0);
    assert!(std::process::Command::new("cp").arg("-R").arg(nodes.data_of(0)).arg(&copy).status().unwrap().success());
    // A silent member prolongs the payer's directory check, during which the payee does not save the payer's boot ID.
    // The payment must wait for the end of that directory check, or the payee could not notice the rollback below.
    nodes.process(2).signal("STOP");
    nodes.start(0);
    let before = pay(nodes.client(0), payer, payee).unwrap();
    nodes.kill(0);
    nodes.process(2).signal("CONT");
    fs::remove_dir_all(nodes.data_of(0)).unwrap();
    fs::rename(copy, nodes.data_of(0)).unwrap();
    recover(&mut nodes, 0);

    let ran = Shell::connect(payee).commands(["accounts"]);
    let output = ran.stdout + &ran.stderr;
    assert!(output.contains(&format!("A on {payer} was lost; its last known balance is 100")), "{output}");
    assert!(fault(pay(nodes.client(1), payer, payee)).string.contains("does not exist"));
    nodes.call::<i64>(0, "tpc.open", &("A", 80));
    assert_ne!(pay(nodes.client(0), payer, payee).unwrap().id, before.id);
    nodes.kill(0);
    nodes.start(0);
    assert_eq!([0, 1].map(|node| nodes.call::<i64>(node, "tpc.balance", &("A",))), [60, 140]);
}

#[test]
fn transfers_work_after_a_member_is_replaced() {
    let (nodes, spare) = (with_accounts(Nodes::production(3)), Ports::take(1));
    let (kept, removed, added) = (nodes.ports.at(0), nodes.ports.at(2), spare.at(0));
    let mut serve = serve_command(SYNOD, added.into(), &nodes.data().join("added"), [local_contact(kept)]);
    let _added = spawn_node(serve.args(["--join", "--listen", &address_of(added)]), &nodes.data().join("added.log"));
    let size = || nodes.client(0).call::<_, MembersAnswer>("cluster.members", &()).ok().map(|it| it.members.len());
    wait_for("the addition", || {
        _ = nodes.client(0).call::<_, Wrote>("cluster.add", &(added, address_of(added)));
        size() == Some(4)
    });
    wait_for("the removal", || {
        _ = nodes.client(0).call::<_, Wrote>("cluster.remove", &(removed,));
        size() == Some(3)
    });

    let client = Client::new(&address_of(added), TIMEOUT);
    client.call::<_, i64>("tpc.open", &("A", 0)).unwrap();
    until("a transfer by the new member", || pay(&client, kept, added).ok());
    assert_eq!(client.call::<_, i64>("tpc.balance", &("A",)).unwrap(), 20);
    assert!(!client.call::<_, Lost>("tpc.lost", &()).unwrap().state_lost);
    wait_for("a refusal", || pay(&client, removed, added).is_err_and(|error| error.to_string().contains("removed")));
}
