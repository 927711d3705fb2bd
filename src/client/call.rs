//! Calls any method. Its definition determines whether and how it is retried.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use serde::Serialize;
use serde::de::DeserializeOwned;
use synod_api::method::{Entry, Methods, Role};
use synod_api::{
    board, cluster, elections, endpoints, eventual, files, history, kv, locks, outcome, overlay, paxos, queues,
    register, sessions, tpc, txn,
};
use synod_xmlrpc::{Shape, Value, to_exact_value, to_value};

use crate::client::{Caller, millis};
use crate::failover::{ATTEMPT, Effect};
use crate::lock_wait::{self, WAITER_TTL};
use crate::{Client, Error, ErrorKind, Result, value};

/// A call, prepared for retries.
struct Call<'a> {
    method: &'a str,
    effect: Effect,
    /// The parameters before the options, with their names.
    params: Vec<(&'static str, Value)>,
    /// `None` if the client adds no options.
    options: Option<BTreeMap<String, Value>>,
}

impl Client {
    /// Calls any method of the reference, with a tuple of parameters and with failover.
    ///
    /// A write gets a request ID, and is applied exactly once. If its method takes none, as for the eventual board, it is
    /// not retried after a lost response. The client sets the option `deadline_ms`, and shortens the parameter
    /// `timeout_ms` to 2 s.
    ///
    /// ```no_run
    /// #[derive(serde::Deserialize)]
    /// struct Queued {
    ///     id: u64,
    /// }
    /// # let client = synod_client::Client::from_env()?;
    /// let Queued { id } = client.call("queue.put", &("jobs", "resize"))?;
    /// # Ok::<(), synod_client::Error>(())
    /// ```
    ///
    /// # Errors
    /// If the result is not a `T`: [`ErrorKind::WrongType`] for a read, and [`ErrorKind::OutcomeUnknown`] for a write.
    pub fn call<P: Serialize + ?Sized, T: DeserializeOwned>(&self, method: &str, params: &P) -> Result<T> {
        let params = match &mut to_exact_value(params) {
            Ok(Value::Array(params)) => std::mem::take(params),
            _ if matches!(to_value(params), Ok(Value::Nil)) => Vec::new(),
            Ok(_) => return Err(Error::invalid_input("the parameters must be a tuple")),
            Err(error) => return Err(Error::invalid_input(format_args!("cannot encode the parameters: {error}"))),
        };
        let mut call = Call::new(self, method, definition(method), params)?;
        value::deserialize(call.run(self)?).map_err(|error| {
            let kind = if call.effect == Effect::Read { ErrorKind::WrongType } else { ErrorKind::OutcomeUnknown };
            Error::new(kind, format_args!("{method} was executed, but its result has another type: {error}"))
        })
    }
}

/// The prefixes of the writes to keys, files and queues, which take a fencing token.
const FENCED: [&str; 4] = ["kv.", "files.", "queue.put", "service.register"];

/// The definition of a protocol's method; `None` for the methods of the server itself.
#[inline] // Only programs that use it compile the definitions.
fn definition(method: &str) -> Option<&'static Entry> {
    let lists = [
        board::BoardMethods::all,
        cluster::ClusterMethods::all,
        elections::ElectionMethods::all,
        endpoints::EndpointMethods::all,
        eventual::EventualMethods::all,
        files::FileMethods::all,
        history::HistoryMethods::all,
        kv::KvMethods::all,
        locks::LockMethods::all,
        outcome::CallMethods::all,
        overlay::OverlayMethods::all,
        paxos::DecisionMethods::all,
        queues::QueueMethods::all,
        register::RegisterMethods::all,
        sessions::SessionMethods::all,
        tpc::TpcMethods::all,
        txn::TxnMethods::all,
    ];
    lists.into_iter().flat_map(|all| all()).find(|entry| entry.name == method)
}

fn option_names(definition: &Entry) -> Vec<&'static str> {
    let Shape::Tuple(mut parameters) = (definition.shapes)().parameters else { return Vec::new() };
    let Some(Shape::Optional(options)) = parameters.pop() else { return Vec::new() };
    let Shape::Struct(members) = *options else { return Vec::new() };
    members.into_iter().map(|(name, _)| name).collect()
}

/// The value of an omitted parameter. XML-RPC parameters are positional, so all must precede the options.
fn default_of(parameter: &str) -> Option<Value> {
    Some(match parameter {
        "by" => Value::Int(1),
        "wait_ms" | "since" => Value::Int(0),
        "otherwise" => Value::Array(Vec::new()),
        "instance" => Value::String("default".to_owned()),
        "name" => Value::String(String::new()),
        _ => return None,
    })
}

impl<'a> Call<'a> {
    fn new(client: &Client, method: &'a str, definition: Option<&Entry>, params: Vec<Value>) -> Result<Self> {
        let (parameters, option_names) = definition.map(|it| (it.parameters, option_names(it))).unwrap_or_default();
        let role = definition.map(|definition| definition.role);
        let effect = match method {
            "propose" => Effect::Proposal,
            "status" | "synod.version" | "synod.faults" | "session.renew" | "session.renew_all" => Effect::Read,
            _ if role == Some(Role::Reader) || method.starts_with("system.") && method != "system.multicall" => {
                Effect::Read
            }
            _ if option_names.contains(&"request") => Effect::Write,
            _ => Effect::Unrepeatable,
        };
        let names = parameters.iter().map(|parameter| parameter.name).chain(std::iter::repeat(""));
        let mut params: Vec<_> = names.zip(params).collect();
        params.iter_mut().for_each(|(name, param)| value::remove_nil(name, param, false));
        if effect == Effect::Unrepeatable || !option_names.contains(&"deadline_ms") {
            return Ok(Self { method, effect, params, options: None });
        }
        for parameter in parameters.iter().skip(params.len()) {
            let value = match parameter.name {
                "options" => Some(Value::Struct(BTreeMap::new())),
                name => default_of(name).filter(|_| parameter.is_optional),
            };
            let missing = || Error::invalid_input(format_args!("{method} needs the parameter {}", parameter.name));
            params.push((parameter.name, value.ok_or_else(missing)?));
        }
        let Some(("options", Value::Struct(ref mut options))) = params.pop() else {
            let count = parameters.len() - 1;
            return Err(Error::invalid_input(format_args!(
                "{method} takes {count} parameters and a struct of options"
            )));
        };
        let is_fenced = role == Some(Role::Client) && FENCED.iter().any(|it| method.starts_with(it));
        if let Some(fence) = client.fence.as_ref().filter(|_| is_fenced && !options.contains_key("token")) {
            options.insert("token".to_owned(), Value::Int(fence.token.cast_signed()));
            options.extend(fence.lock.clone().map(|lock| ("lock".to_owned(), Value::String(lock))));
        }
        Ok(Self { method, effect, params, options: Some(std::mem::take(options)) })
    }

    fn run(&mut self, client: &Client) -> Result<Value> {
        let wait = self.params.iter().enumerate().find_map(|(index, param)| match param {
            ("wait_ms", Value::Int(wait_ms)) => Some((index, u64::try_from(*wait_ms).ok()?)),
            _ => None,
        });
        let is_acquisition = wait.is_some() || self.method == "lock.steal";
        let mut caller = if is_acquisition { client.unique_caller() } else { client.caller() };
        let has_own_id = self.options.as_ref().is_some_and(|options| options.contains_key("request"));
        let Some((index, wait_ms)) = wait.filter(|_| !has_own_id) else { return self.send(&mut caller) };
        // A node responds at each attempt's deadline. The waiter keeps its position by calling again.
        let (wait, began) = (Duration::from_millis(wait_ms), Instant::now());
        let limit = lock_wait::limit(wait, caller.failover().deadline);
        let mut ask = |caller: &mut Caller, queued: Duration, limit: Duration| {
            self.params[index].1 = Value::Int(millis(queued).cast_signed());
            caller.waiting(limit, |caller| self.send(caller))
        };
        let mut is_queued = false;
        let error = loop {
            let left = wait.saturating_sub(began.elapsed());
            match ask(&mut caller, left.min(WAITER_TTL), limit.saturating_sub(began.elapsed())) {
                Ok(result) if is_granted(&result) || left.is_zero() => return Ok(result),
                Ok(_) => is_queued = true,
                Err(error) if error.is_definite() && !is_queued => return Err(error),
                Err(error) => break error,
            }
        };
        // The queue entry could still be granted. A request without a wait removes it, or returns its grant.
        let error = if caller.is_cancelled() { Error::cancelled() } else { error };
        match ask(&mut caller.uncancellable(), Duration::ZERO, limit.saturating_sub(began.elapsed()).min(ATTEMPT)) {
            Ok(result) if is_granted(&result) => Ok(result),
            Err(cause) if error.is_definite() => {
                let why = format_args!(
                    "outcome unknown: the request may still be granted, because leaving the queue failed ({cause})"
                );
                Err(Error::new(ErrorKind::OutcomeUnknown, why))
            }
            _ => Err(error),
        }
    }

    fn send(&self, caller: &mut Caller) -> Result<Value> {
        let mut options = self.options.clone();
        let request = options.as_mut().filter(|_| self.effect == Effect::Write).map(|options| {
            options
                .entry("request".to_owned())
                .or_insert_with(|| Value::String(caller.failover().next_request()))
                .clone()
        });
        let params = |deadline_ms: u32| {
            let params = self.params.iter().map(|param| match param {
                ("timeout_ms", Value::Int(ms)) => Value::Int((*ms).min(deadline_ms.into())),
                (_, value) => value.clone(),
            });
            let options = options.clone().map(|mut options| {
                options.insert("deadline_ms".to_owned(), Value::Int(deadline_ms.into()));
                Value::Struct(options)
            });
            params.chain(options).collect::<Vec<Value>>()
        };
        let result = caller.run(|failover, wait| failover.call(self.method, params, self.effect, ATTEMPT, wait));
        result.map_err(|error| match &request {
            Some(Value::String(request)) => error.with_request_id(request.clone()),
            _ => error,
        })
    }
}

fn is_granted(result: &Value) -> bool {
    matches!(result, Value::Struct(members) if members.get("granted") == Some(&Value::Boolean(true)))
}
