//! Transactions.

use synod_api::calls::WriteOptions;
use synod_api::faults::BAD_OPTION;
use synod_api::txn::{CompareRow, OperationRow, Transact, TxnAnswer};
use synod_api::values::check_size;
use synod_protocol::service::command::Action;
use synod_protocol::service::limits::Limits;
use synod_protocol::service::reply::Reply;
use synod_protocol::service::txn::{Comparison, Operation, Txn};
use synod_xmlrpc::Fault;

use super::plan::{Caller, Method, NodeInfo, Plan};
use super::writes::{fence, plan_command, put_action, reject_expiry};

impl Method for Transact {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, caller: &Caller<'_>) -> Result<Plan<TxnAnswer>, Fault> {
        let mut compare = Vec::with_capacity(self.compare.len());
        self.compare.iter().try_for_each(|row| add_comparisons(row, &mut compare))?;
        let then = operations(&self.then, caller)?;
        let otherwise = operations(self.otherwise.as_deref().unwrap_or_default(), caller)?;
        let txn = Txn { compare, then, otherwise };
        let body = txn.encode();
        reject_expiry(&self.options)?;
        let action = txn.action(&body, fence(&self.options)?);
        if txn.sessions().any(|named| Some(named) != action.session()) {
            return Err(malformed("the puts of a transaction may name only one session"));
        }
        txn.check(&action, &Limits::default()).map_err(|refusal| refusal.fault())?;
        plan_command(&self.options, node_info, caller, action, Reply::txn_result)
    }
}

fn operations<'a>(rows: &'a [OperationRow], caller: &Caller<'a>) -> Result<Vec<Operation<'a>>, Fault> {
    rows.iter().map(|row| operation(row, caller)).collect()
}

fn malformed(what: &str) -> Fault {
    BAD_OPTION.fault(format!("{what}; nothing was done; see system.methodHelp('kv.txn')"))
}

fn add_comparisons<'a>(row: &'a CompareRow, compare: &mut Vec<Comparison<'a>>) -> Result<(), Fault> {
    let CompareRow { key, value, version, exists, lock, token } = row;
    let before = compare.len();
    match (key, lock, token) {
        (Some(key), None, None) => {
            compare.extend(value.as_ref().map(|value| Comparison::Value { key, value: value.as_str() }));
            compare.extend(version.map(|version| Comparison::Version { key, version }));
            compare.extend(exists.map(|exists| Comparison::Exists { key, exists }));
        }
        (None, Some(name), Some(token)) if value.is_none() && version.is_none() && exists.is_none() => {
            compare.push(Comparison::Lock { name, token: *token });
        }
        _ => {}
    }
    if compare.len() == before {
        return Err(malformed("a comparison needs a key and its value, version or exists, or a lock and its token"));
    }
    Ok(())
}

fn operation<'a>(row: &'a OperationRow, caller: &Caller<'a>) -> Result<Operation<'a>, Fault> {
    let OperationRow {
        get,
        put,
        delete,
        delete_prefix,
        incr,
        append,
        post,
        value,
        session,
        ttl_ms,
        keep_ttl,
        by,
        line,
    } = row;
    let lifetime = WriteOptions { session: *session, ttl_ms: *ttl_ms, keep_ttl: *keep_ttl, ..WriteOptions::default() };
    let named = [get, put, delete, delete_prefix, incr, append, post].into_iter().flatten().count();
    let is_one = named == 1
        && value.is_some() == put.is_some()
        && (put.is_some() || reject_expiry(&lifetime).is_ok())
        && line.is_some() == append.is_some()
        && (by.is_none() || incr.is_some());
    let action = match (get, put, delete, incr, append, post) {
        _ if !is_one => None,
        (Some(key), ..) => return Ok(Operation::Get { key }),
        (_, Some(key), ..) => {
            value.as_ref().map(|value| put_action(&lifetime, key, value.as_str(), None, None, caller)).transpose()?
        }
        (_, _, Some(key), ..) => Some(Action::KvDelete { key, fence: None }),
        (_, _, _, Some(key), ..) => Some(Action::KvIncr { key, by: by.unwrap_or(1), fence: None }),
        (.., Some(name), _) => line.as_ref().map(|text| Action::FileAppend { name, text, fence: None }),
        (.., Some(text)) => Some(Action::BoardPost { text }),
        _ => delete_prefix.as_ref().map(|prefix| Action::KvDeletePrefix { prefix, fence: None }),
    };
    value.as_ref().map_or(Ok(()), |value| check_size(value, "nothing was written"))?;
    action.map(Operation::Write).ok_or_else(|| {
        malformed(
            "an operation is one of get, put with value and optionally session, ttl_ms or keep_ttl, delete, \
             delete_prefix, incr with by, append with line, and post",
        )
    })
}
