//! Groups operations into objects, which are checked independently.
//!
//! Each key is an object of its own, until a transaction uses several: no order of a single key shows that a
//! transaction took effect atomically. So all keys that transactions connect, directly or through others, are one
//! object. Keys that end with a session are one object with it, because they end at the same moment.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use super::{Kind, Object, Op, Operation};

/// The operations of each object, in their order.
pub(super) fn by_object(operations: Vec<Operation>) -> BTreeMap<Object, Vec<Operation>> {
    let connected = connected(&operations);
    let mut objects: BTreeMap<Object, Vec<Operation>> = BTreeMap::new();
    for operation in operations {
        let names = names(&operation.op);
        let group = connected.iter().find(|group| names.iter().any(|name| group.contains(&**name)));
        let object = group.map_or_else(|| operation.op.object(), |group| object_of(group.iter().map(String::as_str)));
        objects.entry(object).or_default().push(operation);
    }
    objects
}

/// The keys of an operation, and its session.
pub(super) fn names(op: &Op) -> Vec<Cow<'_, str>> {
    let session = op.session().map(|id| Cow::Owned(format!("session {id}")));
    op.keys().into_iter().map(Cow::Borrowed).chain(session).collect()
}

/// The object that these keys and sessions are together.
pub(super) fn object_of<'a>(keys: impl Iterator<Item = &'a str>) -> Object {
    Object { kind: Kind::Keys, name: keys.collect::<Vec<_>>().join(", ") }
}

/// The keys and sessions that are connected, in groups that have none in common.
fn connected(operations: &[Operation]) -> Vec<BTreeSet<String>> {
    let mut groups: Vec<BTreeSet<String>> = Vec::new();
    let connects = |op: &Op| matches!(op, Op::Txn { .. }) || op.session().is_some();
    for operation in operations.iter().filter(|operation| connects(&operation.op)) {
        let mut group: BTreeSet<String> = names(&operation.op).into_iter().map(Cow::into_owned).collect();
        if groups.iter().any(|other| group.is_subset(other)) {
            continue;
        }
        groups.retain(|other| {
            let is_apart = other.is_disjoint(&group);
            if !is_apart {
                group.extend(other.iter().cloned());
            }
            is_apart
        });
        groups.push(group);
    }
    groups
}

/// The same operations with the end of each session by its time, which no client asks for: it may come at any time after the
/// session was opened, or never.
pub(super) fn with_ends(operations: &[Operation]) -> Cow<'_, [Operation]> {
    if !operations.iter().any(|operation| matches!(operation.op, Op::OpenSession { .. })) {
        return Cow::Borrowed(operations);
    }
    let mut all = Vec::with_capacity(2 * operations.len());
    for operation in operations {
        all.push(operation.clone());
        if let Op::OpenSession { session: Some(session), .. } = &operation.op {
            let op = Op::EndSession { session: session.clone() };
            all.push(Operation { op, returned: None, revision: None, ..operation.clone() });
        }
    }
    Cow::Owned(all)
}
