//! The clients of an interactive run, which write and read one key.

use rand::SeedableRng;
use rand_pcg::Pcg64Mcg;
use synod_protocol::service::Services;
use synod_protocol::types::{NodeId, Value};

use super::{Client, ClientOperation, Clients, key_name};
use crate::check::{Call, MANUAL_TICKS};
use crate::manual::Request;

const KEY: u64 = 0;

/// The value of that key.
pub(crate) fn written(services: &Services) -> Option<Value> {
    services.kv_get(&key_name(KEY)).map(|entry| entry.value)
}

impl Clients {
    /// A client that waits for nothing makes the call, and does not repeat it.
    pub(in crate::check::log) fn call_for(&mut self, node: NodeId, request: &Request) -> Option<Call> {
        let client_op = match request {
            Request::Elect => return Some(Call::Elect),
            Request::Read => ClientOperation::Get { key: KEY },
            Request::Write => {
                self.next_value += 1;
                ClientOperation::Put { key: KEY, value: self.next_value, token: None }
            }
            _ => return None,
        };
        self.ticks += 1;
        let at = self.clients.iter().position(|client| client.open.is_none()).unwrap_or(self.clients.len());
        if at == self.clients.len() {
            self.clients.push(Client { name: format!("c{at}"), ..Client::default() });
        }
        self.begin(at, client_op, node, &mut Pcg64Mcg::seed_from_u64(0));
        self.clients[at].open.as_ref().map(|open| open.call(MANUAL_TICKS))
    }
}
