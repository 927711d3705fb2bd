//! Runs the golden scripts in `tests/data/scripts/two_phase_commit`.

use std::fmt::Write as _;

use synod_testkit::scripts::{Args, Fallible, Interpreter, key, pos, rest, word};

use super::TpcCluster;
use crate::testing::cluster::node;
use crate::tpc::Pending;

synod_testkit::scripts! { TpcCluster::with_nodes(3), "two_phase_commit":
    coordinator_crashes_after_the_decision
    coordinator_crashes_before_the_decision
    late_messages
    participant_crashes
    transfer
}

impl Interpreter for TpcCluster {
    fn command(&mut self, name: &str, args: &mut Args<'_>) -> Fallible<String> {
        match name {
            // open 8001 A 100
            "open" => {
                let (id, account, balance) = (pos(args)?, word(args)?, pos(args)?);
                self.step(id, |tpc, out| tpc.open(account, balance, out)).ok_or("the node is down")??;
            }
            // transfer 20 from A on 8001 to B on 8002 [deadline=500]; 8000 coordinates
            "transfer" => {
                let (deadline, words) = (key(args, "deadline")?.unwrap_or(500), rest::<String>(args)?);
                let [amount, _, from, _, payer, _, to, _, payee] = &words[..] else { return Err("nine words".into()) };
                let ask = super::transfer(amount.parse()?, (payer.parse()?, from), (payee.parse()?, to));
                self.ask(node(8000), ask, deadline);
            }
            // Delivers copies of the held messages.
            "copy" => self.in_flight.extend(self.held.iter().cloned()),
            "accounts" => {
                for (id, node) in &self.nodes {
                    for (account, balance) in &node.durable().accounts {
                        writeln!(self.output, "{account} on {id} holds {balance}")?;
                    }
                }
            }
            // status: the pending transactions
            "status" => {
                for (id, node) in &self.nodes {
                    for Pending { id: transaction, waits_for, why, .. } in node.pending() {
                        writeln!(self.output, "{id}: {transaction} waits for {waits_for}: {why}")?;
                    }
                }
            }
            // outcome 1.8000: the transaction's outcome as each node knows it
            "outcome" => {
                let transaction = pos(args)?;
                for (id, node) in &self.nodes {
                    writeln!(self.output, "{id}: {:?}", node.outcome(transaction))?;
                }
            }
            _ => self.common_command(name, args)?,
        }
        self.deliver_due();
        Ok(std::mem::take(&mut self.output))
    }
}
