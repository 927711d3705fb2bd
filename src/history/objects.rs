//! Groups operations into objects, which are checked independently.
//!
//! By default each key is a separate object. But checking keys separately cannot show that a transaction took effect
//! atomically. So all keys that transactions link, directly or indirectly, form one object. Likewise a session and its
//! ephemeral keys form one object, because they end at the same moment.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::mem;

use super::{Kind, Object, Op, Operation};

/// The operations of each object, in their order.
pub(super) fn by_object(operations: Vec<Operation>) -> BTreeMap<Object, Vec<Operation>> {
    let Groups { members, group_of } = Groups::of(&operations);
    let mut grouped: BTreeMap<usize, Vec<Operation>> = BTreeMap::new();
    let mut objects: BTreeMap<Object, Vec<Operation>> = BTreeMap::new();
    for operation in operations {
        let group = names(&operation.op).first().and_then(|name| group_of.get(&**name)).copied();
        match group {
            Some(group) => grouped.entry(group).or_default().push(operation),
            None => objects.entry(operation.op.object()).or_default().push(operation),
        }
    }
    for (group, operations) in grouped {
        // Two groups of keys can get the same object name if a key contains the separator.
        let all = objects.entry(object_of(members[group].iter().map(String::as_str))).or_default();
        all.extend(operations);
        all.sort_by_key(|operation| operation.invoked);
    }
    objects
}

/// The keys of an operation, and its session.
pub(super) fn names(op: &Op) -> Vec<Cow<'_, str>> {
    let session = op.session().map(|id| Cow::Owned(format!("session {id}")));
    op.keys().into_iter().map(Cow::Borrowed).chain(session).collect()
}

/// The object that consists of these keys and sessions.
pub(super) fn object_of<'a>(keys: impl Iterator<Item = &'a str>) -> Object {
    Object { kind: Kind::Keys, name: keys.collect::<Vec<_>>().join(", ") }
}

/// The connected components of keys and sessions.
#[derive(Default)]
struct Groups {
    /// The keys and sessions of each group; empty for a group that was merged into another one.
    members: Vec<BTreeSet<String>>,
    group_of: HashMap<String, usize>,
}

impl Groups {
    fn of(operations: &[Operation]) -> Self {
        let mut groups = Self::default();
        let connects = |op: &Op| matches!(op, Op::Txn { .. }) || op.session().is_some();
        for operation in operations.iter().filter(|operation| connects(&operation.op)) {
            let mut joined = None;
            for name in names(&operation.op) {
                let group = groups.find_or_add(&name);
                joined = Some(joined.map_or(group, |other| groups.merge(group, other)));
            }
        }
        groups
    }

    fn find_or_add(&mut self, name: &str) -> usize {
        *self.group_of.entry(name.to_owned()).or_insert_with(|| {
            self.members.push(BTreeSet::from([name.to_owned()]));
            self.members.len() - 1
        })
    }

    /// Moves the smaller group into the larger one, so that a name moves O(log n) times, and returns the larger one.
    fn merge(&mut self, one: usize, other: usize) -> usize {
        let (from, to) = if self.members[one].len() < self.members[other].len() { (one, other) } else { (other, one) };
        if from != to {
            for name in mem::take(&mut self.members[from]) {
                self.group_of.insert(name.clone(), to);
                self.members[to].insert(name);
            }
        }
        to
    }
}

/// Adds each session's expiry as an operation of unknown outcome: it may take effect at any time after the session was
/// opened, or never.
pub(super) fn with_expiries(operations: &[Operation]) -> Cow<'_, [Operation]> {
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
