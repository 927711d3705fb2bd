//! Distributes the overlays' keys and the accounts of a backup over the members of a new cluster.
//!
//! A node that is a member again gets its own data back. The data of the other nodes goes to the new members, in the order
//! of their IDs. The result depends only on the backup and the members, so each machine may restore its own directory.

use std::collections::{BTreeMap, BTreeSet};

use super::accounts::Balances;
use super::{KeyCopy, Part};
use crate::Record;
use crate::overlay::ring::Ring;
use crate::overlay::{self, Item, Key, Namespace, Stamp, Version, chord};
use crate::registry::Registered as _;
use crate::tpc::{self, Tpc};
use crate::types::{NodeId, Value};

/// The counter in the stamp of every restored key. The old cluster's versions no longer matter.
const FIRST_COUNTER: u64 = 1;

/// What a restore stores.
#[derive(Debug, Default)]
pub struct Distribution {
    /// The records of each member.
    pub records: BTreeMap<NodeId, Vec<Record>>,
    /// One sentence for each node whose accounts have moved, and for each account that was renamed.
    pub notes: Vec<String>,
}

/// The live value of each key of one overlay, and the old node that held it.
pub type LiveKeys<'a> = BTreeMap<&'a str, (u32, &'a str)>;

/// The keys of the hash table, of flooding or of the index that have a value.
#[must_use]
pub fn live_keys(parts: &[Part], namespace: Namespace) -> LiveKeys<'_> {
    // A copy that the index does not list is an orphan, unless the index itself is missing from the backup.
    let listed: BTreeSet<&str> = copies_in(parts, Namespace::Directory).map(|(_, entry)| &*entry.key).collect();
    let mut newest: BTreeMap<&str, (u32, &KeyCopy)> = BTreeMap::new();
    for (node, copy) in copies_in(parts, namespace) {
        let is_orphan = namespace == Namespace::Index && !listed.is_empty() && !listed.contains(&*copy.key);
        if !is_orphan && newest.get(&*copy.key).is_none_or(|(_, known)| known.stamp < copy.stamp) {
            newest.insert(&copy.key, (node, copy));
        }
    }
    newest.into_iter().filter_map(|(key, (node, copy))| Some((key, (node, copy.value.as_deref()?)))).collect()
}

fn copies_in(parts: &[Part], wanted: Namespace) -> impl Iterator<Item = (u32, &KeyCopy)> {
    parts.iter().flat_map(move |part| {
        let (node, copies) = match part {
            Part::Keys { node, namespace, copies } if *namespace == wanted => (*node, &copies[..]),
            _ => (0, &[][..]),
        };
        copies.iter().map(move |copy| (node, copy))
    })
}

/// Distributes the parts. Returns `None` if a key is invalid, or there are no members.
#[must_use]
pub fn distribute(parts: &[Part], members: &BTreeSet<NodeId>) -> Option<Distribution> {
    let (first, mut distribution) = (*members.first()?, Distribution::default());
    let heirs = heirs(parts, members);
    distribution.open_accounts(parts, &heirs);

    let (options, mut ring) = (chord::Options::default(), Ring::default());
    members.iter().for_each(|member| ring.add(*member, options.virtual_nodes));
    for (key, (_, value)) in live_keys(parts, Namespace::Dht) {
        let key = Key::new(key)?;
        for owner in ring.owners(key.position(), options.replicas) {
            distribution.hold(owner, Namespace::Dht, &key, first, Some(value));
        }
    }
    for (key, (node, value)) in live_keys(parts, Namespace::Flood) {
        distribution.hold(heirs[&node], Namespace::Flood, &Key::new(key)?, heirs[&node], Some(value));
    }
    for (key, (node, value)) in live_keys(parts, Namespace::Index) {
        let (key, holder) = (Key::new(key)?, heirs[&node]);
        distribution.hold(holder, Namespace::Index, &key, holder, Some(value));
        // The index is on the initial member with the lowest ID.
        distribution.hold(first, Namespace::Directory, &key, holder, None);
    }
    if parts.iter().any(|part| matches!(part, Part::Keys { .. })) {
        let reserve = |(shelf, _)| overlay::Record::Reserve { shelf, upto: FIRST_COUNTER }.into();
        for member in members {
            distribution.records.entry(*member).or_default().extend(Namespace::ALL.map(reserve));
        }
    }
    Some(distribution)
}

/// The member that gets the data of each old node. There must be at least one member.
fn heirs(parts: &[Part], members: &BTreeSet<NodeId>) -> BTreeMap<u32, NodeId> {
    let old: BTreeSet<u32> =
        parts.iter().map(|(Part::Balances { node, .. } | Part::Keys { node, .. })| *node).collect();
    let unclaimed = members.iter().filter(|member| !old.contains(&member.number()));
    let (mut others, mut heirs) = (unclaimed.chain(members.iter().cycle()), BTreeMap::new());
    for &node in &old {
        let heir = members.iter().find(|member| member.number() == node).or_else(|| others.next());
        heirs.extend(heir.map(|heir| (node, *heir)));
    }
    heirs
}

impl Distribution {
    fn hold(&mut self, member: NodeId, shelf: Namespace, key: &Key, author: NodeId, value: Option<&str>) {
        let version = Version { stamp: Stamp { counter: FIRST_COUNTER, node: author }, value: value.map(Value::new) };
        let record = overlay::Record::Hold { shelf, item: Item { key: key.clone(), version } };
        self.records.entry(member).or_default().push(record.into());
    }

    /// A member's own accounts keep their names. A moved account whose name is taken gets its old node as a suffix.
    fn open_accounts(&mut self, parts: &[Part], heirs: &BTreeMap<u32, NodeId>) {
        let mut sources: Vec<(u32, &Balances)> = Vec::new();
        for part in parts {
            if let Part::Balances { node, balances } = part {
                sources.push((*node, balances));
            }
        }
        sources.sort_by_key(|(node, _)| (heirs[node].number() != *node, *node));

        let mut states: BTreeMap<NodeId, tpc::state::DurableState> = BTreeMap::new();
        for (node, balances) in sources {
            let heir = heirs[&node];
            if heir.number() != node {
                self.notes.push(format!("The accounts of node {node} are on node {heir}."));
            }
            let state = states.entry(heir).or_default();
            for (account, &balance) in balances {
                let mut name = account.clone();
                while state.accounts.contains_key(&*name) {
                    name = format!("{name}.{node}");
                }
                if name != *account {
                    self.notes.push(format!("Its account {account:?} is named {name:?} there."));
                }
                let change = state.apply(&tpc::state::Record::Opened { account: name.into(), balance });
                self.records.entry(heir).or_default().push(Tpc::to_save(change));
            }
        }
    }
}
