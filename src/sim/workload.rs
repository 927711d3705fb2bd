//! The calls that the clients of both simulators make.

use serde_json::{Value as Json, json};
use synod_history::{Held, Op};
use synod_protocol::types::NodeId;

use crate::check::log::calls::{CallId, ChangeKind};
use crate::cluster::{address, node_id};
use crate::dice::Dice;

/// The name of the only queue.
pub(crate) const QUEUE: &str = "l13";
/// The start of the names of locks that the history's model does not cover.
const UNMODELLED: &str = "x";
/// A placeholder that stands for a deeply nested value until the call is encoded. The encoder would reject the real
/// value, because it limits the nesting of the whole call.
pub(crate) const NESTED: &str = "innermost";
/// The size of the value that multicalls read.
pub(crate) const LARGE_BYTES: usize = 16 << 10;

/// A kind of call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Task {
    Put,
    Get,
    Delete,
    Cas,
    Txn,
    /// A transaction with two puts, perhaps of one key.
    DoublePut,
    /// Sets the key limit so low that some puts are refused.
    LimitKeys,
    LimitHistory,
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
    ReadInstance,
    /// Retires some Paxos instances, or proposes or reads in an instance that may already be retired.
    Retire,
    ReadRegister,
    WriteRegister,
    Overlay,
    MoveMoney,
    Oversized,
    /// Writes a register large enough to fill the first page of a recovery's state transfer.
    Ballast,
    ProbePut,
    ProbePropose,
    /// A liveness probe that, like `ProbePropose`, writes a value of the run's maximum size.
    ProbeLargePut,
    Add {
        at: usize,
        is_learner: bool,
    },
    Remove(usize),
    UpdateAddress(usize),
    Transfer(usize),
    Compact,
    Backup,
}

impl Task {
    /// The membership change that this task requests, if any.
    pub(crate) fn change(self) -> Option<(NodeId, ChangeKind)> {
        match self {
            Self::Add { at, is_learner: false } => Some((node_id(at), ChangeKind::Add)),
            Self::Add { at, is_learner: true } => Some((node_id(at), ChangeKind::Learn)),
            Self::Remove(at) => Some((node_id(at), ChangeKind::Remove)),
            _ => None,
        }
    }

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
#[derive(Debug, Clone, Default)]
pub(crate) struct Request {
    pub(crate) method: &'static str,
    /// The last parameter is the struct of options, if the method has any.
    pub(crate) params: Json,
    pub(crate) body: Vec<u8>,
    pub(crate) description: String,
    /// The operation in the history, if a model covers it.
    pub(crate) op: Option<Op>,
    pub(crate) id: Option<CallId>,
    /// The ID and TTL of the session that this call renews.
    pub(crate) session: Option<(u64, u64)>,
    pub(crate) wait_ms: u64,
    pub(crate) deadline_ms: u64,
    pub(crate) takes_request_id: bool,
}

/// The inputs from which one call is generated.
pub(crate) struct Draft<'a> {
    pub(crate) dice: &'a mut Dice,
    pub(crate) client: &'a mut ClientState,
    pub(crate) owner: String,
    pub(crate) number: u64,
    pub(crate) namespace: u64,
    /// Calls of one series use the same keys and locks.
    pub(crate) series: u64,
    pub(crate) max_ttl_ms: u64,
    /// A unique tag; `value` is the tag plus padding. Histories record only the tag.
    pub(crate) tag: String,
    pub(crate) value: String,
    /// The revisions of this cluster so far.
    pub(crate) revisions: (u64, u64),
}

/// A client's state from earlier responses.
#[derive(Debug, Clone, Default)]
pub(crate) struct ClientState {
    /// The sequence number of the client's last request ID.
    pub(crate) sequence: u64,
    /// The last key that the client has read or written, with its value and version.
    pub(crate) seen: Option<(String, String, u64)>,
    /// The ID and TTL of the client's session.
    pub(crate) session: Option<(u64, u64)>,
    /// The name and token of the client's lock.
    pub(crate) lock: Option<(String, u64)>,
    /// The token of the queue item that the client holds.
    pub(crate) item: Option<u64>,
    /// Whether the client may hold a queue item. If so, a dequeue with a request ID would return that item again, which
    /// the queue model forbids.
    pub(crate) may_hold_item: bool,
    pub(crate) watched: Option<u64>,
}

impl Request {
    pub(crate) fn plain(method: &'static str, params: Json) -> Self {
        Self { method, params, ..Self::default() }
    }

    /// A call that goes through the log.
    fn write(method: &'static str, params: Json) -> Self {
        Self { takes_request_id: true, ..Self::plain(method, params) }
    }

    fn with_model_op(self, op: impl Into<Option<Op>>) -> Self {
        Self { op: op.into(), ..self }
    }

    pub(crate) const fn is_retryable(&self) -> bool {
        matches!(self.id, Some(CallId::Request { .. }))
    }
}

/// Strips the padding from a value. Corrupt padding is kept, so that the comparison fails.
pub(crate) fn tag(value: &Json) -> String {
    value.as_str().unwrap_or_default().trim_end_matches('.').to_owned()
}

impl Draft<'_> {
    pub(crate) fn call(mut self, task: Task) -> Request {
        let (key, tag, value) = (self.name("k"), self.tag.clone(), self.value.clone());
        let register = format!("r{}", self.series / 4);
        match task {
            Task::Put => Request::write("kv.put", json!([key, value, {}])).with_model_op(Op::Put { key, value: tag }),
            Task::Get => Request::plain("kv.get", json!([key, {}])).with_model_op(Op::Get { key }),
            Task::Delete => Request::write("kv.delete", json!([key, {}])).with_model_op(Op::Remove { key }),
            Task::Cas => {
                let (key, version) = self.client.seen.take().map_or((key, 0), |(key, _, version)| (key, version));
                Request::write("kv.cas", json!([key, version, value, {}])).with_model_op(Op::Cas {
                    key,
                    version,
                    value: tag,
                })
            }
            Task::Txn => self.transaction(),
            Task::DoublePut => self.double_put(key),
            Task::LimitKeys => Request::write("kv.set_limits", json!([{"keys": self.dice.between(1, 4)}, {}])),
            Task::LimitHistory => {
                Request::write("kv.set_limits", json!([{"history_bytes": self.dice.between(0, 6) * 1000 + 1}, {}]))
            }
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
                Request::plain("kv.list", json!([prefix, options])).with_model_op(Op::ListKeys { prefix, at })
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
                Request::plain("board.strong.list", json!([{}])).with_model_op(self.if_empty(Op::List))
            }
            Task::Board => Request::write("board.strong.post", json!([tag, {}]))
                .with_model_op(self.if_empty(Op::Post { text: tag })),
            Task::Propose | Task::ProbePropose => {
                // Mostly the newest instance, for contention; sometimes an old one, whose value must have survived.
                let newest = self.number / 8;
                let contended = if self.dice.one_in(3) { self.dice.between(0, newest) } else { newest };
                let instance = if task == Task::Propose { format!("i{contended}") } else { tag.clone() };
                Request::plain("propose", json!([value, instance, {}]))
                    .with_model_op(Op::Propose { instance, value: tag })
            }
            Task::ReadInstance => {
                let (instance, wait_ms) =
                    (format!("i{}", (self.number / 8).saturating_sub(self.dice.between(0, 2))), self.wait_ms());
                Request { wait_ms, ..Request::plain("decided", json!([instance, {"wait_ms": wait_ms}])) }
                    .with_model_op(Op::Decided { instance })
            }
            Task::Retire => {
                let prefix = format!("job{}/", self.dice.between(self.series.saturating_sub(1), self.series));
                let instance = format!("{prefix}{}", self.dice.between(0, 3));
                match self.dice.between(0, 5) {
                    0 => Request::plain("retire", json!([prefix, {}])),
                    1 => Request::plain("decided", json!([instance, {"read": "linearizable"}])),
                    _ => Request::plain("propose", json!([value, instance, {}])),
                }
            }
            Task::ProbeLargePut => Request::write("kv.put", json!(["probe", value, {}])),
            Task::ReadRegister => {
                Request::plain("register.read", json!([register, {}])).with_model_op(Op::ReadRegister { key: register })
            }
            Task::WriteRegister => Request::plain("register.write", json!([register, value, {}]))
                .with_model_op(Op::WriteRegister { key: register, value: tag }),
            Task::Overlay | Task::MoveMoney | Task::EventualWrite => unreachable!("these calls are not drafted"),
            Task::Oversized => self.oversized(),
            Task::Ballast => Request::plain("register.write", json!(["ballast", ".".repeat(512 << 10), {}])),
            Task::ProbePut => Request::write("kv.put", json!(["probe", tag, {}])),
            Task::Add { at, is_learner } => {
                Request::plain("cluster.add", json!([node_id(at), address(node_id(at)), {"learner": is_learner}]))
            }
            Task::Remove(at) => Request::plain("cluster.remove", json!([node_id(at), {}])),
            Task::UpdateAddress(at) => Request::plain("cluster.update", json!([node_id(at), address(node_id(at)), {}])),
            Task::Transfer(at) => Request::plain("cluster.transfer", json!([node_id(at), {}])),
            Task::Compact => Request::write("kv.compact", json!([self.revisions.1.max(1), {}])),
            Task::Backup => Request::plain("cluster.backup", json!([])),
        }
    }

    fn prefix(&self, kind: &str) -> String {
        format!("{kind}{}-{}-", self.namespace, self.series)
    }

    fn name(&mut self, kind: &str) -> String {
        self.prefix(kind) + self.dice.pick(&["a", "b"])
    }

    /// Returns `op` only if the cluster began empty. The board and the queue have fixed names, so old data would break
    /// their models.
    fn if_empty(&self, op: Op) -> Option<Op> {
        (self.namespace == 0).then_some(op)
    }

    fn past_revision(&mut self) -> u64 {
        let (first, last) = self.revisions;
        (last + 1).saturating_sub(self.dice.scaled(1, 100)).max(first).max(1)
    }

    fn ttl_ms(&mut self) -> u64 {
        self.dice.scaled(50, self.max_ttl_ms)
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
        Request::write("kv.txn", params).with_model_op(Op::Txn {
            compare: vec![held],
            then: vec![Op::Put { key: key.clone(), value }, Op::Remove { key: other.clone() }],
            otherwise: vec![Op::Get { key }, Op::Get { key: other }],
        })
    }

    fn double_put(&mut self, key: String) -> Request {
        let puts = [(key, self.tag.clone()), (self.name("k"), format!("{}+", self.tag))];
        let mut operations: Vec<Json> = puts.iter().map(|(key, value)| json!({"put": key, "value": value})).collect();
        // Incrementing a string is refused, and then the puts must have no effect.
        operations.extend(self.dice.one_in(4).then(|| json!({"incr": puts[0].0})));
        let then = puts.map(|(key, value)| Op::Put { key, value }).into();
        Request::write("kv.txn", json!([[], operations, [], {}])).with_model_op(Op::Txn {
            compare: Vec::new(),
            then,
            otherwise: Vec::new(),
        })
    }

    fn watch(&mut self, is_quiet: bool) -> Request {
        let prefix = if is_quiet { "quiet".to_owned() } else { format!("k{}-", self.namespace) };
        let since = self.client.watched.take_if(|_| !is_quiet).unwrap_or(self.revisions.1);
        let wait_ms = self.dice.scaled(10, 2000);
        let params = json!([prefix, since, wait_ms, {"prev": self.dice.one_in(2)}]);
        let request = Request { wait_ms, ..Request::plain("kv.watch", params) };
        request.with_model_op(Op::Watch { prefixes: vec![prefix], since })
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
                .with_model_op(is_modelled.then_some(Op::Renew { name, owner, token, ttl_ms })),
            _ => {
                self.client.lock = None;
                Request::write("lock.release", json!([name, owner, token, {}]))
                    .with_model_op(is_modelled.then_some(Op::Release { name, owner, token }))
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
            .with_model_op((kind != UNMODELLED).then_some(Op::Acquire { name, owner, ttl_ms, shared, holders }))
    }

    fn queue(&mut self) -> Request {
        let (name, ttl_ms, wait_ms) = (QUEUE.to_owned(), self.ttl_ms(), self.wait_ms());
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
        request.with_model_op(self.if_empty(op))
    }

    fn file(&mut self) -> Request {
        let name = self.prefix("file");
        match self.dice.between(0, 7) {
            0 => Request::write("files.delete", json!([name, {}])).with_model_op(Op::DeleteFile { name }),
            1 | 2 => Request::write("files.create", json!([name, {}])).with_model_op(Op::Create { name }),
            3 | 4 => Request::plain("files.read", json!([name, {}])).with_model_op(Op::ReadFile { name }),
            _ => Request::write("files.append", json!([name, self.tag, {}]))
                .with_model_op(Op::Append { name, text: format!("{}\n", self.tag) }),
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
