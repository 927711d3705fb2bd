//! The calls that clients make.

use serde_json::{Value as Json, json};
use synod_history::{Held, Op};
use synod_xmlrpc::to_call;

use super::{Client, Role};
use crate::check::log::operation::{QUEUE, lock_name};
use crate::cluster::machine::address;
use crate::cluster::oracle::CallId;
use crate::cluster::swarm::{Dice, MS, SECOND};
use crate::cluster::world::{World, node_id};

/// Clients move to new keys and locks after this many calls, which bounds the search for a linearization.
const CALLS_PER_NAME: u64 = 60;
/// The start of the names of locks that the history's model does not cover.
const UNMODELLED: &str = "x";
/// The deadline of a call that names none.
const DEFAULT_DEADLINE_MS: u64 = 5000;
/// The most levels of a value, including the innermost.
const MAX_DEPTH: usize = 64;
/// Stands for a nested value until its call is encoded, because the encoder limits the nesting of the whole call.
const NESTED: &str = "innermost";
/// The size of the value that multicalls read.
pub(super) const LARGE_BYTES: usize = 16 << 10;

/// A kind of call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Task {
    Put,
    Get,
    Delete,
    Cas,
    Txn,
    LocalGet,
    List,
    Changes,
    Nested,
    Multicall,
    Watch,
    QuietWatch,
    Outcome,
    Ephemeral,
    Session,
    Lock,
    Queue,
    File,
    Board,
    EventualWrite,
    Propose,
    ReadRegister,
    WriteRegister,
    Overlay,
    MoveMoney,
    Oversized,
    /// Writes a register that fills the first page of a recovery.
    Ballast,
    ProbePut,
    ProbePropose,
    Add {
        at: usize,
        is_learner: bool,
    },
    Remove(usize),
    Transfer(usize),
    Compact,
    Backup,
}

impl Task {
    pub(crate) const WORKLOAD: [Self; 26] = [
        Self::Put,
        Self::Delete,
        Self::Cas,
        Self::LocalGet,
        Self::List,
        Self::Changes,
        Self::Nested,
        Self::Multicall,
        Self::Watch,
        Self::QuietWatch,
        Self::Outcome,
        Self::Ephemeral,
        Self::Session,
        Self::Lock,
        Self::Lock,
        Self::Queue,
        Self::File,
        Self::Board,
        Self::EventualWrite,
        Self::Propose,
        Self::Propose,
        Self::ReadRegister,
        Self::WriteRegister,
        Self::Overlay,
        Self::MoveMoney,
        Self::Oversized,
    ];
}

/// A call, and what is needed to check its response.
#[derive(Default)]
pub(super) struct Request {
    pub(super) method: &'static str,
    /// The last parameter is the struct of options, if the method has any.
    pub(super) params: Json,
    pub(super) body: Vec<u8>,
    pub(super) description: String,
    /// The operation in the history, if a model covers it.
    pub(super) op: Option<Op>,
    pub(super) id: Option<CallId>,
    /// The ID and TTL of the session that it renews.
    pub(super) session: Option<(u64, u64)>,
    pub(super) wait_ms: u64,
    deadline_ms: u64,
    takes_request_id: bool,
}

/// The ingredients of one call.
struct Draft<'a> {
    dice: &'a mut Dice,
    client: &'a mut Client,
    owner: String,
    number: u64,
    namespace: u64,
    /// A unique tag, and the value that begins with it. Histories have only the tag.
    tag: String,
    value: String,
    /// The revisions of this cluster so far.
    revisions: (u64, u64),
}

impl Request {
    pub(super) fn plain(method: &'static str, params: Json) -> Self {
        Self { method, params, ..Self::default() }
    }

    /// A call that goes through the log.
    fn write(method: &'static str, params: Json) -> Self {
        Self { takes_request_id: true, ..Self::plain(method, params) }
    }

    fn modelled(self, op: impl Into<Option<Op>>) -> Self {
        Self { op: op.into(), ..self }
    }

    pub(super) const fn is_retryable(&self) -> bool {
        matches!(self.id, Some(CallId::Request { .. }))
    }

    /// A call may have two steps with a deadline each, and a wait between them.
    pub(super) const fn response_time(&self) -> u64 {
        (2 * self.deadline_ms + self.wait_ms) * MS + SECOND
    }
}

/// The tag of a value. Anything but intact padding stays, and fails the comparison.
pub(super) fn tag(value: &Json) -> String {
    value.as_str().unwrap_or_default().trim_end_matches('.').to_owned()
}

impl World {
    pub(super) fn request(&mut self, client: usize, task: Task) -> Request {
        self.clients.calls += 1;
        if task == Task::Compact {
            self.clients.compacted = self.oracle.committed().max(1);
        }
        let (number, namespace, logs) = (self.clients.calls, self.clients.namespace, self.logs());
        let (tag, owner) = (format!("value-{number}"), format!("client-{client}"));
        let value = tag.clone() + &".".repeat(self.dice.scaled(1, self.setup.value_bytes) as usize);
        let revisions =
            (self.oracle.ledger.as_ref().map_or(0, |ledger| ledger.committed_before(0)), self.oracle.committed());
        let mut request = match task {
            Task::Overlay => self.overlay_request(&value),
            Task::EventualWrite => self.board_request(&tag),
            Task::MoveMoney => self.transfer_request(client),
            _ => {
                let (dice, client) = (&mut self.dice, &mut self.clients.all[client]);
                Draft { dice, client, owner: owner.clone(), number, namespace, tag, value, revisions }.call(task)
            }
        };

        let (dice, state) = (&mut self.dice, &mut self.clients.all[client]);
        request.deadline_ms = DEFAULT_DEADLINE_MS;
        let options = request.params.as_array_mut().and_then(|params| params.last_mut()?.as_object_mut());
        if let Some(options) = options.filter(|_| request.method != "kv.watch") {
            let (least_ms, rounds) = match state.role {
                Role::User => (dice.scaled(100, 8000), 4),
                Role::Visitor => (DEFAULT_DEADLINE_MS, 4),
                _ => (2000, 20),
            };
            request.deadline_ms = least_ms + rounds * self.setup.round() / MS;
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

impl Draft<'_> {
    fn call(mut self, task: Task) -> Request {
        let (key, tag, value) = (self.name("k"), self.tag.clone(), self.value.clone());
        let register = format!("r{}", self.number / (4 * CALLS_PER_NAME));
        match task {
            Task::Put => Request::write("kv.put", json!([key, value, {}])).modelled(Op::Put { key, value: tag }),
            Task::Get => Request::plain("kv.get", json!([key, {}])).modelled(Op::Get { key }),
            Task::Delete => Request::write("kv.delete", json!([key, {}])).modelled(Op::Remove { key }),
            Task::Cas => {
                let (key, version) = self.client.seen.take().map_or((key, 0), |(key, _, version)| (key, version));
                Request::write("kv.cas", json!([key, version, value, {}])).modelled(Op::Cas {
                    key,
                    version,
                    value: tag,
                })
            }
            Task::Txn => self.transaction(),
            Task::LocalGet if self.dice.one_in(4) => Request::plain("kv.get", json!([key, {"read": "local"}])),
            Task::LocalGet => {
                Request::plain("kv.get", json!([key, {"read": "local", "max_behind_ms": self.dice.scaled(1, 5000)}]))
            }
            Task::List if self.dice.one_in(4) => {
                Request::plain("kv.list", json!([self.name("k"), {"newest": true, "after": key}]))
            }
            Task::List => {
                let (prefix, at) = (self.prefix("k"), self.dice.one_in(2).then(|| self.past_revision()));
                let options = json!({"at": at.map_or_else(|| json!("now"), Json::from)});
                Request::plain("kv.list", json!([prefix, options])).modelled(Op::ListKeys { prefix, at })
            }
            Task::Changes => Request::plain("kv.history", json!([key, {"limit": self.dice.scaled(1, 100)}])),
            Task::Nested => self.nested(),
            Task::Multicall => self.multicall(),
            Task::Watch | Task::QuietWatch => self.watch(task == Task::QuietWatch),
            Task::Outcome => {
                let sequence = (self.client.sequence + 1).saturating_sub(self.dice.between(0, 3)).max(1);
                Request::plain("synod.outcome", json!([format!("{}/{sequence}", self.owner), {}]))
            }
            Task::Ephemeral => match (self.dice.between(0, 9), self.ephemeral_key()) {
                (0, key) => Request::write("kv.delete_prefix", json!([key[..=self.dice.index(2)], {}])),
                (1 | 2, key) => Request::write("kv.put", json!([key, tag, {"keep_ttl": true}])),
                _ => self.ephemeral(None),
            },
            Task::Session => self.session(),
            Task::Lock => self.lock(),
            Task::Queue => self.queue(),
            Task::File => self.file(),
            Task::Board if self.dice.one_in(2) => {
                Request::plain("board.strong.list", json!([{}])).modelled(self.if_empty(Op::List))
            }
            Task::Board => {
                Request::write("board.strong.post", json!([tag, {}])).modelled(self.if_empty(Op::Post { text: tag }))
            }
            Task::Propose | Task::ProbePropose => {
                // Mostly the newest instance, for contention; sometimes an old one, whose value must have survived.
                let newest = self.number / 8;
                let contended = if self.dice.one_in(3) { self.dice.between(0, newest) } else { newest };
                let instance = if task == Task::Propose { format!("i{contended}") } else { tag.clone() };
                Request::plain("propose", json!([value, instance, {}])).modelled(Op::Propose { instance, value: tag })
            }
            Task::ReadRegister => {
                Request::plain("register.read", json!([register, {}])).modelled(Op::ReadRegister { key: register })
            }
            Task::WriteRegister => Request::plain("register.write", json!([register, value, {}]))
                .modelled(Op::WriteRegister { key: register, value: tag }),
            Task::Overlay | Task::MoveMoney | Task::EventualWrite => unreachable!("these calls are not drafted"),
            Task::Oversized => self.oversized(),
            Task::Ballast => Request::plain("register.write", json!(["ballast", ".".repeat(512 << 10), {}])),
            Task::ProbePut => Request::write("kv.put", json!(["probe", tag, {}])),
            Task::Add { at, is_learner } => {
                Request::plain("cluster.add", json!([node_id(at), address(node_id(at)), {"learner": is_learner}]))
            }
            Task::Remove(at) => Request::plain("cluster.remove", json!([node_id(at), {}])),
            Task::Transfer(at) => Request::plain("cluster.transfer", json!([node_id(at), {}])),
            Task::Compact => Request::write("kv.compact", json!([self.revisions.1.max(1), {}])),
            Task::Backup => Request::plain("cluster.backup", json!([])),
        }
    }

    fn prefix(&self, kind: &str) -> String {
        format!("{kind}{}-{}-", self.namespace, self.number / CALLS_PER_NAME)
    }

    fn name(&mut self, kind: &str) -> String {
        self.prefix(kind) + self.dice.pick(&["a", "b"])
    }

    /// The board and the queue have fixed names, so their models fit only a cluster that began empty.
    fn if_empty(&self, op: Op) -> Option<Op> {
        (self.namespace == 0).then_some(op)
    }

    fn past_revision(&mut self) -> u64 {
        let (first, last) = self.revisions;
        (last + 1).saturating_sub(self.dice.scaled(1, 100)).max(first).max(1)
    }

    fn ttl_ms(&mut self) -> u64 {
        self.dice.scaled(50, 10_000)
    }

    fn wait_ms(&mut self) -> u64 {
        if self.dice.one_in(2) { self.dice.scaled(20, 2000) } else { 0 }
    }

    fn transaction(&mut self) -> Request {
        let prefix = self.prefix("k");
        let (key, other) = self.dice.pick(&[("a", "b"), ("b", "a")]);
        let (key, other) = (prefix.clone() + key, prefix.clone() + other);
        let seen = self.client.seen.take().filter(|(key, value, _)| key.starts_with(&prefix) && value.len() < 10_000);
        let (compare, held) = match seen {
            Some((key, value, _)) => {
                (json!({"key": key, "value": value}), Held { key, value: Some(tag(&value.into())) })
            }
            None => (json!({"key": key, "exists": false}), Held { key: key.clone(), value: None }),
        };
        let (put, value) = (json!({"put": key, "value": self.value}), self.tag.clone());
        let params = json!([[compare], [put, {"delete": other}], [{"get": key}, {"get": other}], {}]);
        Request::write("kv.txn", params).modelled(Op::Txn {
            compare: vec![held],
            then: vec![Op::Put { key: key.clone(), value }, Op::Remove { key: other.clone() }],
            otherwise: vec![Op::Get { key }, Op::Get { key: other }],
        })
    }

    fn watch(&mut self, is_quiet: bool) -> Request {
        let prefix = if is_quiet { "quiet".to_owned() } else { format!("k{}-", self.namespace) };
        let since = self.client.watched.take_if(|_| !is_quiet).unwrap_or(self.revisions.1);
        let wait_ms = self.dice.scaled(10, 2000);
        let params = json!([prefix, since, wait_ms, {"prev": self.dice.one_in(2)}]);
        let request = Request { wait_ms, ..Request::plain("kv.watch", params) };
        request.modelled(Op::Watch { prefixes: vec![prefix], since })
    }

    fn ephemeral_key(&mut self) -> String {
        format!("e{}", self.dice.between(0, 5))
    }

    /// Writes a key that ends with a session or a TTL, by itself or in a transaction.
    fn ephemeral(&mut self, session: Option<(u64, u64)>) -> Request {
        let key = self.ephemeral_key();
        let mut lifetime = session.map_or_else(|| json!({"ttl_ms": self.ttl_ms()}), |(id, _)| json!({"session": id}));
        if self.dice.one_in(2) {
            return Request { session, ..Request::write("kv.put", json!([key, self.tag, lifetime])) };
        }
        (lifetime["put"], lifetime["value"]) = (json!(key), json!(self.tag));
        Request { session, ..Request::write("kv.txn", json!([[], [lifetime], [], {}])) }
    }

    fn session(&mut self) -> Request {
        let session @ Some((id, _)) = self.client.session else {
            return Request::write("session.open", json!([self.ttl_ms().max(100), self.tag, {}]));
        };
        match self.dice.between(0, 9) {
            0 => Request::write("session.close", json!([id, {}])),
            1 | 2 => {
                let (name, wait_ms) = (format!("{UNMODELLED}-session"), self.wait_ms());
                let params = json!([name, self.owner, 0, wait_ms, {"session": id}]);
                Request { session, wait_ms, ..Request::write("lock.acquire", params) }
            }
            3..=5 => self.ephemeral(session),
            _ => Request { session, ..Request::plain("session.renew", json!([id, {}])) },
        }
    }

    fn lock(&mut self) -> Request {
        let (owner, ttl_ms) = (self.owner.clone(), self.ttl_ms());
        let Some((name, token)) = self.client.lock.clone().filter(|_| !self.dice.one_in(8)) else {
            return self.acquire(ttl_ms);
        };
        let is_modelled = !name.starts_with(UNMODELLED);
        match self.dice.between(0, 3) {
            0 => Request::write("kv.put", json!(["fenced", self.tag, {"lock": name, "token": token}])),
            1 => Request::write("lock.renew", json!([name, owner, token, ttl_ms, {}]))
                .modelled(is_modelled.then_some(Op::Renew { name, owner, token, ttl_ms })),
            _ => {
                self.client.lock = None;
                Request::write("lock.release", json!([name, owner, token, {}]))
                    .modelled(is_modelled.then_some(Op::Release { name, owner, token }))
            }
        }
    }

    fn acquire(&mut self, ttl_ms: u64) -> Request {
        let (kind, options) = match self.dice.between(0, 7) {
            0 => (UNMODELLED, json!({"together": 2})),
            1 => ("semaphore", json!({"holders": 2})),
            2 => ("lock", json!({"shared": true})),
            _ => ("lock", json!({})),
        };
        let (name, owner, wait_ms) = (self.prefix(kind), self.owner.clone(), self.wait_ms());
        let (shared, holders) = (options["shared"] == true, options["holders"].as_u64());
        Request { wait_ms, ..Request::write("lock.acquire", json!([name, owner, ttl_ms, wait_ms, options])) }
            .modelled((kind != UNMODELLED).then_some(Op::Acquire { name, owner, ttl_ms, shared, holders }))
    }

    fn queue(&mut self) -> Request {
        let (name, ttl_ms, wait_ms) = (lock_name(QUEUE), self.ttl_ms(), self.wait_ms());
        let (request, op) = match self.client.item.take() {
            Some(token) => (Request::write("queue.ack", json!([name, token, {}])), Op::Acknowledge { name, token }),
            None if self.dice.one_in(2) => (
                Request::write("queue.put", json!([name, self.tag, {}])),
                Op::Enqueue { name, value: self.tag.clone() },
            ),
            None => {
                let params = json!([name, self.owner, ttl_ms, wait_ms, {}]);
                let takes_request_id = !std::mem::replace(&mut self.client.may_hold_item, true);
                (
                    Request { wait_ms, takes_request_id, ..Request::plain("queue.take", params) },
                    Op::Take { name, ttl_ms },
                )
            }
        };
        request.modelled(self.if_empty(op))
    }

    fn file(&mut self) -> Request {
        let name = self.prefix("file");
        match self.dice.between(0, 7) {
            0 => Request::write("files.delete", json!([name, {}])).modelled(Op::DeleteFile { name }),
            1 | 2 => Request::write("files.create", json!([name, {}])).modelled(Op::Create { name }),
            3 | 4 => Request::plain("files.read", json!([name, {}])).modelled(Op::ReadFile { name }),
            _ => Request::write("files.append", json!([name, self.tag, {}]))
                .modelled(Op::Append { name, text: format!("{}\n", self.tag) }),
        }
    }

    /// Writes or reads a value near the limit on nesting.
    fn nested(&mut self) -> Request {
        let value = NESTED;
        match self.dice.between(0, 4) {
            0 => Request::write("kv.put", json!(["nested", value, {}])),
            1 => Request::write("kv.txn", json!([[], [{"put": "nested", "value": value}], [], {}])),
            2 => Request::plain("kv.list", json!(["nested", {}])),
            3 => Request::plain("register.write", json!(["nested", value, {}])),
            _ => Request::plain("propose", json!([value, self.tag, {}])),
        }
    }

    /// Writes a large value, or reads it many times and then a missing key.
    fn multicall(&mut self) -> Request {
        if self.dice.one_in(5) {
            return Request::write("kv.put", json!(["large", self.tag.clone() + &".".repeat(LARGE_BYTES), {}]));
        }
        let keys = std::iter::repeat_n("large", if self.dice.one_in(8) { 999 } else { self.dice.index(4) });
        let get = |key| json!({"methodName": "kv.get", "params": [key, {"read": "local"}]});
        Request::plain("system.multicall", json!([keys.chain(["missing"]).map(get).collect::<Json>()]))
    }

    /// A put in which one string exceeds its limit, by any amount that fits into a request.
    fn oversized(&mut self) -> Request {
        let mut params = json!(["oversized", "", {"lock": "lock", "token": 1}]);
        let (path, limit) =
            self.dice.pick(&[("/0", 1024), ("/0", 1024), ("/1", 1 << 20), ("/2/lock", 255), ("/2/lock", 255)]);
        let bytes = if self.dice.one_in(4) { self.dice.between(limit + 1, 4_190_000) } else { limit + 1 };
        params.pointer_mut(path).into_iter().for_each(|text| *text = ".".repeat(bytes as usize).into());
        Request::plain("kv.put", params)
    }
}
