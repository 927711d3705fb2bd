//! Checks each response against the ledger and true time, and records it in the history.

use serde_json::Value as Json;
use synod_history::{Answer, Change, Event, Op, Post, Row};
use synod_protocol::faults::{
    COMPARE, DISK_FULL, EXISTS, FAULTS, FENCED, FORGOTTEN, KEY_TOO_LONG, MEMBER, NO_MEMBER, NO_SESSION, NOT_FOUND,
    NOT_HOLDER, TOO_LARGE, UNAVAILABLE,
};
use synod_xmlrpc::{Fault, Limits, from_response};

use super::{Client, Pending, Role};
use crate::check::{BrokenInvariant, Verdict, ensure};
use crate::cluster::coverage::Sometimes;
use crate::cluster::oracle::{CallId, rule};
use crate::cluster::swarm::MS;
use crate::cluster::world::{Step, World, node_id};
use crate::workload::{Request, Task, tag};

/// The largest gap that a node leaves in a register's timestamps after it has lost state.
const TIMESTAMP_GAP: u64 = 1 << 24;
/// While the log is smaller than this many bytes, the key history cannot have dropped any revision.
const HISTORY_BYTES: usize = 8 << 20;

/// How a call ends in the history.
enum CallEnd {
    Returned(Answer, Option<u64>),
    NoEffect,
    Unknown,
}

impl World {
    pub(super) fn on_response(&mut self, client: usize, body: Option<&[u8]>, turns: u32) -> Step {
        let Some(mut pending) = self.clients.all[client].pending.take() else { return Ok(()) };
        if pending.task == Task::Backup {
            let chunk = body.map(decode).transpose()?.and_then(Result::ok);
            let has_more = chunk.map(|chunk| self.save_chunk(chunk, pending.committed)).transpose()?;
            self.clients.all[client].tasks.extend((has_more == Some(true)).then_some(Task::Backup));
            self.end_call(client, has_more.is_some());
            return Ok(());
        }
        let response: Option<Result<Json, Fault>> = body.map(decode).transpose()?;
        self.log(|_| match &response {
            Some(Ok(result)) => format!("client {client}: {:.300}", result.to_string().replace("..", "")),
            Some(Err(fault)) => format!("client {client}: {fault}"),
            None => format!("client {client}: no response"),
        });
        if let Some(response) = response.as_ref().filter(|_| pending.task == Task::Oversized) {
            self.reach(Sometimes::OverLimit);
            let is_refused =
                response.as_ref().is_err_and(|fault| [TOO_LARGE.code, KEY_TOO_LONG.code].contains(&fault.code));
            ensure(is_refused, rule::LIMITS, || format!("the response is {:.300}", format!("{response:?}")))?;
        }
        let is_definite = |fault: &Fault| FAULTS.iter().any(|kind| kind.code == fault.code && kind.definite);
        let is_unavailable =
            |fault: &Fault| [UNAVAILABLE, NO_MEMBER, DISK_FULL].iter().any(|kind| kind.code == fault.code);
        if let Some(response) = response.as_ref().filter(|it| it.as_ref().err().is_none_or(is_definite)) {
            self.on_unreplicated(&pending.request, pending.at, response.as_ref().ok())?;
        }
        if let Some(Err(fault)) = &response {
            self.check_membership_fault(&pending, fault)?;
        }
        let outcome = match &response {
            Some(Ok(result)) => self.on_result(client, &pending, result)?,
            Some(Err(fault)) if is_definite(fault) && !is_unavailable(fault) => {
                self.on_refusal(client, &pending, fault, turns)?
            }
            failure => {
                let is_refused = failure.iter().any(|failure| failure.as_ref().is_err_and(is_unavailable));
                pending.is_in_doubt |= pending.arrived.is_some() && !is_refused;
                if pending.retries_left > 0 && self.clients.all[client].role == Role::User && self.is_fault_phase() {
                    self.clients.all[client].node = None;
                    self.attempt(client, Pending { retries_left: pending.retries_left - 1, ..pending });
                    return Ok(());
                }
                self.reach_if(pending.is_in_doubt, Sometimes::Indefinite);
                let (committed, refused) =
                    (self.oracle.final_position().counter, pending.request.id.filter(|_| !pending.is_in_doubt));
                refused.map_or(Ok(()), |id| self.oracle.calls.refuse(id, committed))?;
                if pending.is_in_doubt { CallEnd::Unknown } else { CallEnd::NoEffect }
            }
        };
        let (process, time_ns, reason) = (client as u64, self.now * 1000, String::new());
        self.clients.history.extend(pending.request.op.as_ref().map(|_| match outcome {
            CallEnd::Returned(answer, revision) => Event::Return { process, time_ns, answer, revision },
            CallEnd::NoEffect => Event::Fail { process, time_ns, reason },
            CallEnd::Unknown => Event::Unknown { process, time_ns, reason },
        }));
        let has_succeeded = matches!(response, Some(Ok(_)));
        self.end_call(client, has_succeeded);
        match pending.task {
            Task::Remove(at) if has_succeeded => self.decommission(at, pending.at),
            _ => Ok(()),
        }
    }

    fn on_result(&mut self, client: usize, pending: &Pending, result: &Json) -> Result<CallEnd, BrokenInvariant> {
        let (Request { method, params, op, id, .. }, mut session) = (&pending.request, pending.request.session);
        self.reach_if(pending.is_in_doubt, Sometimes::Retried);
        self.reach_if(
            *method == "kv.txn" && matches!(pending.task, Task::Ephemeral | Task::Session),
            Sometimes::EphemeralTxn,
        );
        self.check_keys(&pending.request, result)?;
        if let Some(change) = pending.task.change() {
            self.check_change(change, number(&result["counter"]), result["knows"] == true)?;
        }
        let Client { state, acknowledged, .. } = &mut self.clients.all[client];
        if let Some(CallId::Request { sequence, .. }) = id {
            acknowledged.push(*sequence);
        }
        let text = |value: &Json| value.as_str().unwrap_or_default().to_owned();
        let token = (result["granted"] == true).then(|| number(&result["token"]));
        match *method {
            "kv.put" if op.is_some() => {
                state.seen = Some((text(&params[0]), text(&params[1]), number(&result["version"])))
            }
            "kv.get" => self.check_read(pending, result)?,
            "decided" if result["decided"] == false => {
                self.oracle.instances.check_undecided(&text(&params[0]), pending.sent)?
            }
            "kv.watch" if pending.task == Task::Watch => state.watched = Some(number(&result["next"])),
            "lock.acquire" => state.lock = token.map(|token| (text(&params[0]), token)),
            "queue.take" => state.item = token,
            "queue.ack" if pending.request.is_retryable() => state.may_hold_item = false,
            "session.open" => {
                session = Some((number(&result["id"]), number(&params[0])));
                state.session = session;
            }
            "synod.outcome" => {
                let sequence = text(&params[0]).rsplit('/').next().and_then(|digits| digits.parse().ok()).unwrap_or(0);
                let is_true = match result["applied"] == true {
                    true => self.oracle.calls.is_committed(CallId::Request { client, sequence }),
                    false => !acknowledged.contains(&sequence),
                };
                ensure(is_true, rule::ANSWER, || format!("the outcome of {} is given as {result}", params[0]))?;
            }
            "register.write" => {
                let counter: Option<u64> = text(&result["timestamp"]).split('.').next().and_then(|it| it.parse().ok());
                let most = self.clients.calls + self.oracle.allowed_gaps(&params[0].to_string()) * TIMESTAMP_GAP;
                ensure(counter.is_some_and(|it| it <= most), rule::TIMESTAMPS, || format!("{result} exceeds {most}"))?;
            }
            _ if pending.task == Task::EventualWrite => self.on_board_write(pending.at, result),
            _ => {}
        }
        if let (Some((id, ttl_ms)), Some(ledger)) = (session, &mut self.oracle.ledger) {
            ledger.check_session_lasts(id, pending.sent + ttl_ms * MS)?;
        }
        // A lock call that was not granted may still have taken effect: the caller may be queued, or its lease may have
        // ended before the response.
        let may_be_granted = pending.request.wait_ms > 0 || pending.sent + number(&params[2]) * MS <= self.now;
        Ok(match op {
            _ if result["granted"] == false && may_be_granted => CallEnd::Unknown,
            Some(op) if result["more"] != true => {
                let revision = match op {
                    Op::ListKeys { at, .. } => at.or_else(|| result.get("revision").map(number)),
                    Op::Put { .. } | Op::Cas { .. } | Op::Remove { .. } | Op::Txn { .. } => {
                        result.get("counter").map(number)
                    }
                    _ => None,
                };
                CallEnd::Returned(answer(op, result), revision)
            }
            _ => CallEnd::NoEffect,
        })
    }

    /// Checks that a read returns committed state that is no older than the call, or than its staleness bound.
    fn check_read(&self, pending: &Pending, result: &Json) -> Verdict {
        let (Some(ledger), params) = (&self.oracle.ledger, &pending.request.params) else { return Ok(()) };
        let (oldest, rule) = match params[1]["max_behind_ms"].as_u64() {
            // Clocks drift by a thousandth, and count whole milliseconds.
            Some(ms) => (ledger.committed_before(pending.sent.saturating_sub(ms * (MS + 1) + MS)), rule::TOO_OLD),
            None if params[1]["read"] == "local" && result["found"] != true => return Ok(()),
            None if params[1]["read"] == "local" => (0, rule::STALE),
            None => (pending.committed, rule::STALE),
        };
        let (key, written) = (tag(&params[0]), (result["found"] == true).then(|| number(&result["counter"])));
        let is_current = ledger.states_from(oldest).any(|state| state.kv_get(&key).map(|it| it.at.counter) == written);
        ensure(is_current, rule, || {
            format!("node {} returns {key} as written at {written:?}, after index {oldest}", node_id(pending.at))
        })
    }

    /// Checks a fault that states whether the node named in the call is a member. [`Self::on_refusal`] and the history
    /// check the faults that rest on other state.
    fn check_membership_fault(&self, pending: &Pending, fault: &Fault) -> Verdict {
        let (Task::Add { at, .. } | Task::Remove(at) | Task::Transfer(at)) = pending.task else { return Ok(()) };
        // With the same code, the node that was called may report that it has no leader because it is no member.
        let denies = fault.code == NO_MEMBER.code && !fault.string.contains("so it has no leader");
        let is_true_of = |(is_member, is_learner): (bool, bool)| match pending.task {
            Task::Add { is_learner: learns, .. } => fault.code != MEMBER.code || is_member || learns && is_learner,
            Task::Remove(_) => !denies || !is_member && !is_learner,
            _ => !denies || !is_member,
        };
        let is_true = match &self.oracle.ledger {
            Some(ledger) => ledger.roles_from(node_id(at), pending.committed).any(is_true_of),
            None => is_true_of((self.oracle.initial.contains(node_id(at)), false)),
        };
        ensure(is_true, rule::TRUE_FAULT, || format!("after index {}: {fault}", pending.committed))
    }

    /// Handles a definite fault, which the node returned because of its state or the call's parameters.
    fn on_refusal(
        &mut self,
        client: usize,
        pending: &Pending,
        fault: &Fault,
        turns: u32,
    ) -> Result<CallEnd, BrokenInvariant> {
        let code = fault.code;
        self.reach_if(code == FENCED.code, Sometimes::Fenced);
        if let Some((id, _)) = self.clients.all[client].state.session.take_if(|_| code == NO_SESSION.code) {
            let state = self.oracle.ledger.as_ref().and_then(|ledger| ledger.state_at(self.oracle.committed()));
            let is_open =
                state.is_some_and(|state| state.sessions_list(id - 1, 1).entries.iter().any(|it| it.id == id));
            ensure(!is_open, rule::ANSWER, || format!("session {id} is open, but: {fault}"))?;
        }
        if code == FORGOTTEN.code {
            self.reach(Sometimes::WatchCompacted);
            let is_large = self.oracle.ledger.as_ref().is_some_and(|ledger| ledger.size().1 > HISTORY_BYTES);
            let from = &pending.request.params[1];
            let may_be_compacted = number(from.get("at").unwrap_or(from)) < self.clients.compacted
                || self.clients.namespace > 0
                || is_large;
            let loads = self.oracle.nodes[pending.at].loads;
            let has_followed =
                pending.arrived.is_some_and(|then| then.loads == loads && then.applied >= pending.committed);
            let has_missed_nothing = pending.task == Task::QuietWatch && turns > 1 && has_followed;
            ensure(may_be_compacted && !has_missed_nothing, rule::COMPLETE, || {
                format!(
                    "{} {} at node {}: {fault}",
                    pending.request.method,
                    pending.request.params,
                    node_id(pending.at)
                )
            })?;
        }
        let version =
            fault.string.split_once("has version ").and_then(|(_, rest)| rest.split(',').next()?.parse().ok());
        let conflict = Answer::Conflict { version: version.unwrap_or(0) };
        let answers =
            [(COMPARE, conflict), (NOT_FOUND, Answer::Absent), (EXISTS, Answer::Exists), (NOT_HOLDER, Answer::NotHeld)];
        Ok(match answers.into_iter().find(|(kind, _)| kind.code == code) {
            Some((_, answer)) => CallEnd::Returned(answer, None),
            None if pending.is_in_doubt => CallEnd::Unknown,
            None => CallEnd::NoEffect,
        })
    }
}

/// Decodes a response. A negative fault code is a violation: it reports a malformed call or an internal error.
fn decode<T: serde::de::DeserializeOwned>(body: &[u8]) -> Result<Result<T, Fault>, BrokenInvariant> {
    let what = match from_response(body, &Limits::RESPONSE) {
        Ok(Err(fault)) if fault.code < 0 => fault.to_string(),
        Err(error) => error.to_string(),
        Ok(response) => return Ok(response),
    };
    Err(BrokenInvariant { rule: rule::RESPONDS.to_owned(), what })
}

/// Reads a JSON number as `u64`, via `f64` because XML-RPC sends large numbers as doubles.
pub(super) fn number(value: &Json) -> u64 {
    value.as_f64().unwrap_or_default() as u64
}

fn answer(op: &Op, result: &Json) -> Answer {
    let list = |list: &'_ Json| list.as_array().cloned().unwrap_or_default().into_iter();
    let row =
        |it: &Json| Row { key: tag(&it["key"]), value: it.get("value").map(tag), version: number(&it["version"]) };
    let (version, token) = (result.get("version").map(number), number(&result["token"]));
    match op {
        Op::Decided { .. } if result["decided"] == false => Answer::Undecided,
        Op::Propose { .. } | Op::Decided { .. } => Answer::Chosen { value: tag(&result["value"]) },
        Op::Get { .. } | Op::ReadRegister { .. } => {
            result.get("value").map_or(Answer::Absent, |value| Answer::Found { value: tag(value), version })
        }
        Op::Put { .. } | Op::Cas { .. } => Answer::Written { version: version.unwrap_or(0) },
        Op::Remove { .. } => version.map_or(Answer::Absent, |_| Answer::Done),
        Op::Txn { then, otherwise, .. } => {
            let succeeded = result["succeeded"] == true;
            let results = if succeeded { then } else { otherwise }.iter().zip(list(&result["results"]));
            Answer::Transacted { succeeded, results: results.map(|(op, result)| answer(op, &result)).collect() }
        }
        Op::ListKeys { .. } => Answer::Keys { keys: list(&result["entries"]).map(|it| row(&it)).collect() },
        Op::Watch { .. } => {
            let changes = list(&result["events"]).map(|it| Change { revision: number(&it["counter"]), row: row(&it) });
            Answer::Changed { changes: changes.collect(), next: number(&result["next"]) }
        }
        Op::ReadFile { .. } => {
            Answer::Content { text: tag(&result["text"]).lines().flat_map(|line| [line, "\n"]).collect() }
        }
        Op::Acquire { .. } | Op::Take { .. } if result["granted"] != true => Answer::Busy,
        Op::Acquire { .. } => Answer::Granted { token },
        Op::Take { .. } => Answer::Taken {
            item: Post { id: result["item"]["id"].to_string(), text: tag(&result["item"]["value"]) },
            token,
        },
        Op::Enqueue { .. } | Op::Post { .. } => Answer::Posted { id: result["id"].to_string() },
        Op::List => Answer::Listed {
            posts: list(result).map(|it| Post { id: it["id"].to_string(), text: tag(&it["text"]) }).collect(),
        },
        _ => Answer::Done,
    }
}
