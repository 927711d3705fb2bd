//! Encodes the calls of the workload, with their deadlines and request IDs.

use synod_xmlrpc::to_call;

use super::{Client, Role};
use crate::cluster::oracle::CallId;
use crate::cluster::swarm::{MS, SECOND};
use crate::cluster::world::World;
use crate::workload::{Draft, NESTED, Request, Task};

/// Clients move to new keys and locks after this many calls, which bounds the search for a linearization.
const CALLS_PER_NAME: u64 = 60;
/// The deadline of a call that names none.
const DEFAULT_DEADLINE_MS: u64 = 5000;
/// The deepest nesting of a value, counting the innermost level.
const MAX_DEPTH: usize = 64;

impl Request {
    /// The longest that a response may take: two steps with a deadline each, and a wait between them.
    pub(super) const fn response_time(&self) -> u64 {
        (2 * self.deadline_ms + self.wait_ms) * MS + SECOND
    }
}

impl World {
    pub(super) fn request(&mut self, client: usize, task: Task) -> Request {
        self.clients.calls += 1;
        if task == Task::Compact {
            self.clients.compacted = self.oracle.committed().max(1);
        }
        let (number, namespace, logs) = (self.clients.calls, self.clients.namespace, self.logs());
        let (tag, owner) = (format!("value-{number}"), format!("client-{client}"));
        let is_largest = matches!(task, Task::ProbePropose | Task::ProbeLargePut);
        let bytes = if is_largest { self.setup.value_bytes } else { self.dice.scaled(1, self.setup.value_bytes) };
        let value = tag.clone() + &".".repeat(bytes as usize);
        let revisions =
            (self.oracle.ledger.as_ref().map_or(0, |ledger| ledger.committed_before(0)), self.oracle.committed());
        let mut request = match task {
            Task::Overlay => self.overlay_request(&value),
            Task::EventualWrite => self.board_request(&tag),
            Task::MoveMoney => self.transfer_request(client),
            _ => {
                let (dice, client) = (&mut self.dice, &mut self.clients.all[client].state);
                let (owner, series, max_ttl_ms) = (owner.clone(), number / CALLS_PER_NAME, 10_000);
                Draft { dice, client, owner, series, max_ttl_ms, number, namespace, tag, value, revisions }.call(task)
            }
        };

        let (dice, Client { role, state, .. }) = (&mut self.dice, &mut self.clients.all[client]);
        request.deadline_ms = DEFAULT_DEADLINE_MS;
        let options = request.params.as_array_mut().and_then(|params| params.last_mut()?.as_object_mut());
        if let Some(options) = options.filter(|_| request.method != "kv.watch") {
            let (least_ms, rounds) = match role {
                Role::User => (dice.scaled(100, 8000), 4),
                Role::Visitor => (DEFAULT_DEADLINE_MS, 4),
                _ => (2000, 20),
            };
            request.deadline_ms = (least_ms + rounds * self.setup.round() / MS).min(60_000);
            options.insert("deadline_ms".to_owned(), request.deadline_ms.into());
            if request.takes_request_id && !dice.one_in(3) {
                state.sequence += 1;
                options.insert("request".to_owned(), format!("{owner}/{}", state.sequence).into());
                request.id = Some(CallId::Request { client, sequence: state.sequence });
            } else if request.takes_request_id {
                request.id = Some(CallId::Value(number));
            }
        }
        let encoded = match &self.operator.partial_backup {
            Some((_, from)) if task == Task::Backup => to_call(request.method, &(from,), &mut request.body),
            _ => to_call(request.method, &request.params, &mut request.body),
        };
        encoded.expect("the parameters have no nil");
        if task == Task::Nested {
            let (flat, depth) = (format!("<string>{NESTED}</string>"), MAX_DEPTH - self.dice.scaled(1, 15) as usize);
            let nested = "<array><data><value>".repeat(depth) + &flat + &"</value></data></array>".repeat(depth);
            request.body = String::from_utf8_lossy(&request.body).replace(&flat, &nested).into_bytes();
        }
        if logs {
            request.description = format!("{} {:.300}", request.method, request.params.to_string().replace("..", ""));
        }
        request
    }
}
