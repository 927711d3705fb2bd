//! The clients of an interactive run, which write and read one key, and post on the strong board.

use rand::{RngExt, SeedableRng};
use rand_pcg::Pcg64Mcg;
use synod_history::Op;
use synod_protocol::ask::ClientRequest;
use synod_protocol::service::Services;
use synod_protocol::service::command::{Action, Command, RequestKey};
use synod_protocol::types::{NodeId, Value};

use super::{Client, Clients};
use crate::check::{Call, MANUAL_TICKS};
use crate::manual::Request;
use crate::workload;

const KEY: &str = "k0";

/// The value of the one key that interactive clients write.
pub(crate) fn written(services: &Services) -> Option<Value> {
    services.kv_get(KEY).map(|entry| entry.value)
}

impl Clients {
    /// Builds the call for an interactive request and assigns it to an idle client. The call is never retried.
    pub(in crate::check::log) fn call_for(&mut self, node: NodeId, request: &Request) -> Option<Call> {
        let op = match request {
            Request::Elect => return Some(Call::Elect),
            Request::Read => Op::Get { key: KEY.to_owned() },
            Request::Write => {
                self.next_value += 1;
                Op::Put { key: KEY.to_owned(), value: format!("v{}", self.next_value) }
            }
            Request::Post(text) => Op::Post { text: text.clone() },
            _ => return None,
        };
        self.ticks += 1;
        let at = self.clients.iter().position(|client| client.open.is_none()).unwrap_or(self.clients.len());
        if at == self.clients.len() {
            self.clients.push(Client { name: format!("c{at}"), ..Client::default() });
        }
        let Client { name, state, .. } = &mut self.clients[at];
        state.sequence += 1;
        let action = match &op {
            Op::Put { key, value } => Some(Action::KvPut { key, value, fence: None }),
            Op::Post { text } => Some(Action::BoardPost { text }),
            _ => None,
        };
        let ask = if let Some(action) = action {
            // Do not change how the command is built: saved runs replay only with the same bytes.
            let keyed = Pcg64Mcg::seed_from_u64(0).random_range(0..100) < self.keyed;
            let request = keyed.then_some(RequestKey { client: name, sequence: state.sequence });
            ClientRequest::Command {
                command: Command { request, time_ms: 0, author: node.number(), action }.encode(),
                keyed,
            }
        } else {
            ClientRequest::Read
        };
        // Leave posts out of the history: its model needs unique texts, and an interactive user may repeat one.
        let op = Some(op).filter(|op| !matches!(op, Op::Post { .. }));
        Some(self.begin(at, workload::Request { op, ..Default::default() }, ask, node, MANUAL_TICKS))
    }
}
