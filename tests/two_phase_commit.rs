//! Two-phase commit on processes that are killed: scripts of what is typed in the shell, and what it says then.
//!
//! The scripts stand in `tests/scripts/tpc`. A line behind `>` goes to the shell; the others are commands of [`Script`].
//! `UPDATE_GOLDENFILES=1 cargo test --test slow two_phase_commit` writes the outputs anew; review the diff.

use std::collections::BTreeMap;
use std::error::Error;
use std::path::Path;
use std::thread::{self, JoinHandle};

use goldenscript::{Command, Context};
use serde_json::json;
use synod::protocol::tpc::{Done, Pending};
use synod::rpc::client::CallError;

use crate::support::nodes::Nodes;
use crate::support::shell::Shell;
use crate::support::until_so;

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

    /// What the shell says to a line. Tables come without frames and alignment, which hang on the length of the ports.
    fn shell(&self, line: &str) -> String {
        let node = self.up().next().expect("a node is up");
        let ran = Shell::connect(self.nodes.ports.at(node)).commands([renamed(line, &PORTS, &self.nodes.ports.all())]);
        let said = self.in_script(&(ran.stdout + &ran.stderr));
        let lines = said.lines().filter(|line| !line.starts_with(['┌', '╞', '└']));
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
            // A client asks 8000, and has a minute.
            ("transfer", [amount, "from", from, "on", payer, "to", to, "on", payee]) => {
                let [payer, payee] = [node(payer)?, node(payee)?].map(|node| self.nodes.ports.at(node));
                let (client, amount) = (self.nodes.client(0).clone(), amount.parse::<u32>()?);
                let (from, to) = ((*from).to_owned(), (*to).to_owned());
                let options = json!({ "deadline_ms": 60_000 });
                self.client = Some(thread::spawn(move || {
                    client.call("tpc.transfer", &(amount, from, payer, to, payee, options))
                }));
            }
            // What that client hears.
            ("answer", []) => {
                let answer = self.client.take().ok_or("no client waits")?.join().expect("a client");
                return Ok(match answer {
                    Ok(done) if done.silent.is_empty() => self.in_script(&format!("{} is committed\n", done.id)),
                    Ok(done) => return Err(format!("{:?} have not acknowledged it", done.silent).into()),
                    Err(CallError::Fault(fault)) => self.in_script(&format!("{}\n", fault.string)),
                    Err(_) => "nothing: its connection has ended\n".to_owned(),
                });
            }
            // Waits until a node waits for that other one alone: a participant that has voted for the coordinator, say.
            ("waits", [port, "for", other]) => {
                let (node, other) = (node(port)?, self.nodes.ports.at(node(other)?));
                let is_other = |pending: &Pending| pending.waits_for.number() == u32::from(other);
                until_so("a wait", || {
                    let pending = self.pending(node);
                    !pending.is_empty() && pending.iter().all(is_other)
                });
            }
            // Waits until an account holds so much.
            ("holds", [account, "on", port, balance]) => {
                let (node, balance) = (node(port)?, balance.parse::<i64>()?);
                let accounts = || self.nodes.call::<BTreeMap<String, i64>>(node, "tpc.accounts", &());
                until_so("a balance", || accounts().get(*account) == Some(&balance));
            }
            // Waits until no node waits for another one.
            ("ended", []) => until_so("the end", || self.up().all(|node| self.pending(node).is_empty())),
            _ => return Err("there is no such command".into()),
        }
        Ok(String::new())
    }

    /// The text with the ports of the script.
    fn in_script(&self, text: &str) -> String {
        renamed(text, &self.nodes.ports.all(), &PORTS)
    }

    fn pending(&self, node: usize) -> Vec<Pending> {
        self.nodes.call(node, "tpc.status", &())
    }
}

/// The text with other ports. A port is a whole number: it may be part of a longer one by chance.
fn renamed(text: &str, from: &[u16], to: &[u16]) -> String {
    let is_other = |c: char| !c.is_ascii_digit();
    let pieces = text.split_inclusive(is_other).map(|piece| {
        let number = piece.trim_end_matches(is_other);
        let known = from.iter().position(|port| port.to_string() == number);
        known.map_or_else(|| piece.to_owned(), |node| piece.replace(number, &to[node].to_string()))
    });
    pieces.collect()
}

impl goldenscript::Runner for Script {
    type Command = Command;

    fn run(&mut self, command: &Command, _: &Context) -> Result<String, Box<dyn Error>> {
        // What stands behind `>` is a name with spaces.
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
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/scripts/tpc").join(name);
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
