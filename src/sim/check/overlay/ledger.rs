//! Records what clients requested, and what all nodes held, persisted and sent.

use std::collections::{BTreeMap, BTreeSet};

use synod_protocol::overlay::{DurableState, Item, Namespace, Overlay, Record, Version};

use super::{
    Key, KeyCall, Message, NodeId, NodeIdentity, Origin, OverlayKind, Stamp, Value, Verdict, chord, ensure, flood,
    index, rule,
};
use crate::check::shown;

/// A key of an overlay in a generation; each generation is checked separately.
type ItemKey = (u64, Namespace, Key);

/// The history of all overlay requests, stored versions and messages in a run.
#[derive(Debug, Clone, Default)]
pub(super) struct Ledger {
    origins: BTreeMap<Value, Origin>,
    /// The keys that a client asked to remove.
    removals: BTreeSet<(u64, OverlayKind, Key)>,
    /// Every version that a disk stored or a node sent.
    versions: BTreeMap<(ItemKey, Stamp), Option<Value>>,
    /// For each value in the hash table, the lowest stamp with which any node has sent it.
    first: BTreeMap<Value, Stamp>,
    /// Values that a node has decided to hold.
    held: BTreeSet<Value>,
    /// The hash table's copies that each node holds in its current boot.
    copies: BTreeMap<(u64, NodeId, Key), Stamp>,
    /// The newest version of each key that each disk ever stored.
    saved: BTreeMap<(ItemKey, NodeId), Stamp>,
    /// The entries of the index, as stored on its disk.
    entries: BTreeMap<(u64, Key), Stamp>,
    /// All index entries that ever existed.
    entered: BTreeSet<(u64, Key, Stamp)>,
    /// The index entry that each message asked its receiver to store or delete, by receiver and message ID.
    asked: BTreeMap<(NodeId, u64), (Key, Stamp)>,
    /// Like `asked`, but for deletions in the flooding overlay. Setting the key again cancels a pending deletion. The
    /// node does not know all versions, so its new version may have a lower stamp than the deleted one.
    deletes: BTreeMap<(NodeId, u64), (Key, Stamp)>,
}

const fn overlay_kind(shelf: Namespace) -> OverlayKind {
    match shelf {
        Namespace::Dht => OverlayKind::Dht,
        Namespace::Flood => OverlayKind::Flood,
        Namespace::Index | Namespace::Directory => OverlayKind::Index,
    }
}

const fn namespace(which: OverlayKind) -> Namespace {
    match which {
        OverlayKind::Dht => Namespace::Dht,
        OverlayKind::Flood => Namespace::Flood,
        OverlayKind::Index => Namespace::Index,
    }
}

impl Ledger {
    pub(super) fn origin(&self, value: &Value) -> Option<&Origin> {
        self.origins.get(value)
    }

    /// Whether any node has decided to store this value.
    pub(super) fn is_held(&self, value: &Value) -> bool {
        self.held.contains(value)
    }

    /// The call that set the value has failed definitely.
    pub(super) fn on_refusal(&mut self, value: &Value) {
        if let Some(origin) = self.origins.get_mut(value) {
            origin.refused = true;
        }
    }

    /// How many disks have stored this value of a hash table's key, or a newer one.
    pub(super) fn durable_copies(&self, generation: u64, key: &Key, value: &Value) -> usize {
        let item_key = (generation, Namespace::Dht, key.clone());
        let Some(first) = self.first.get(value) else { return 0 };
        self.saved.iter().filter(|((saved, _), newest)| *saved == item_key && *newest >= first).count()
    }

    /// Whether a node's disk has ever stored this value.
    pub(super) fn has_saved(&self, generation: u64, of: OverlayKind, node: NodeId, value: &Value) -> bool {
        let Some(origin) = self.origins.get(value) else { return false };
        let item_key = (generation, namespace(of), origin.key.clone());
        let own = |(stamp, held): &(Stamp, &Option<Value>)| stamp.node == node && held.as_ref() == Some(value);
        let Some((stamp, _)) = self.stamps(&item_key).find(own) else { return false };
        self.saved.get(&(item_key, node)).is_some_and(|saved| *saved >= stamp)
    }

    fn stamps(&self, item_key: &ItemKey) -> impl Iterator<Item = (Stamp, &Option<Value>)> {
        let first = (item_key.clone(), Stamp { counter: 0, node: NodeId::GUEST });
        let rows = self.versions.range(first..).take_while(|((of, _), _)| *of == *item_key);
        rows.map(|((_, stamp), value)| (*stamp, value)).collect::<Vec<_>>().into_iter()
    }

    /// The newest version of a key that any disk has stored; `None` if there is none.
    pub(super) fn newest(&self, generation: u64, of: OverlayKind, key: &Key) -> Option<(Stamp, Option<&Value>)> {
        let item_key = (generation, namespace(of), key.clone());
        let of_it = self.saved.iter().filter(|((saved, _), _)| *saved == item_key);
        let stamp = of_it.map(|(_, stamp)| *stamp).max()?;
        Some((stamp, self.versions.get(&(item_key, stamp)).and_then(Option::as_ref)))
    }

    /// All keys of which any disk has stored a version.
    pub(super) fn keys(&self, generation: u64, of: OverlayKind) -> BTreeSet<Key> {
        let of_it = self.saved.keys().filter(|((at, on, _), _)| *at == generation && *on == namespace(of));
        of_it.map(|((_, _, key), _)| key.clone()).collect()
    }

    /// Whether any client asked to remove this key.
    pub(super) fn may_be_removed(&self, generation: u64, of: OverlayKind, key: &Key) -> bool {
        self.removals.contains(&(generation, of, key.clone()))
    }

    /// The index's entry of a key.
    pub(super) fn entry(&self, generation: u64, key: &Key) -> Option<Stamp> {
        self.entries.get(&(generation, key.clone())).copied()
    }

    /// The values that an index entry may resolve to: the version that it names, and later versions on the same node.
    pub(super) fn entered_values(&self, generation: u64, key: &Key, entry: Stamp) -> BTreeSet<&Value> {
        let from = ((generation, Namespace::Index, key.clone()), Stamp { counter: entry.counter, node: NodeId::GUEST });
        let rows = self.versions.range(from.clone()..).take_while(|((of, _), _)| *of == from.0);
        rows.filter(|((_, stamp), _)| stamp.node == entry.node).filter_map(|(_, value)| value.as_ref()).collect()
    }

    /// A client's call reaches a node.
    pub(super) fn on_request(&mut self, generation: u64, which: OverlayKind, call: &KeyCall) {
        let key = call.key().clone();
        match call {
            KeyCall::Set { value, .. } => {
                let origin = Origin { which, key, generation, refused: false };
                self.origins.insert(value.clone(), origin);
            }
            KeyCall::Remove { .. } => _ = self.removals.insert((generation, which, key)),
            KeyCall::Get { .. } => {}
        }
    }

    /// A node has decided to store this record.
    pub(super) fn on_effect(&mut self, who: NodeIdentity, record: &Record) -> Verdict {
        match record {
            Record::Hold { shelf: Namespace::Directory, .. } => Ok(()),
            Record::Hold { shelf, item } => self.record_held_item(who, *shelf, item),
            Record::Release { shelf: Namespace::Dht, key } => {
                self.copies.remove(&(who.generation, who.node, key.clone()));
                Ok(())
            }
            Record::Release { .. } | Record::Membership { .. } | Record::Reserve { .. } => Ok(()),
        }
    }

    fn record_held_item(&mut self, who: NodeIdentity, shelf: Namespace, Item { key, version }: &Item) -> Verdict {
        if shelf == Namespace::Flood {
            self.deletes.retain(|(node, _), (of, _)| *node != who.node || of != key);
        }
        let about = || format!("{} holds {version:?} of '{key}' ({})", who.node, shelf.name());
        if let Some(value) = &version.value {
            self.held.insert(value.clone());
            let origin = self.origins.get(value);
            let fits = origin.is_some_and(|origin| {
                (origin.generation, origin.which) == (who.generation, overlay_kind(shelf)) && origin.key == *key
            });
            ensure(fits, rule::WRITTEN, about)?;
            ensure(!origin.is_some_and(|origin| origin.refused), rule::DEFINITE, about)?;
        }
        if shelf == Namespace::Dht {
            let before = self.copies.insert((who.generation, who.node, key.clone()), version.stamp);
            ensure(before < Some(version.stamp), rule::NEWER, || {
                let [new, old] = [Some(version.stamp), before]
                    .map(|stamp| shown(stamp.map(|it| format!("{}.{}", it.counter, it.node))));
                format!("{} replaces version {old} of '{}' with {new}", who.node, key.as_str())
            })?;
        }
        Ok(())
    }

    /// Checks that a stamp identifies one version, once that version is saved or sent.
    fn check_version(&mut self, node: NodeId, item_key: ItemKey, version: &Version) -> Verdict {
        let key = item_key.2.clone();
        let before = self.versions.entry((item_key, version.stamp)).or_insert_with(|| version.value.clone());
        ensure(*before == version.value, rule::ONE_VALUE, || {
            format!("{node} has {version:?} of '{key}', but another node has {before:?}")
        })
    }

    /// The record has become durable.
    pub(super) fn on_save(&mut self, generation: u64, node: NodeId, record: &Record) -> Verdict {
        match record {
            Record::Hold { shelf: Namespace::Directory, item } => {
                let stamp = item.version.stamp;
                self.entries.insert((generation, item.key.clone()), stamp);
                self.entered.insert((generation, item.key.clone(), stamp));
            }
            Record::Release { shelf: Namespace::Directory, key } => _ = self.entries.remove(&(generation, key.clone())),
            Record::Hold { shelf, item } => {
                self.check_version(node, (generation, *shelf, item.key.clone()), &item.version)?;
                let newest =
                    self.saved.entry(((generation, *shelf, item.key.clone()), node)).or_insert(item.version.stamp);
                *newest = item.version.stamp.max(*newest);
            }
            Record::Release { .. } | Record::Membership { .. } | Record::Reserve { .. } => {}
        }
        Ok(())
    }

    /// A message reaches a node.
    pub(super) fn on_receive(&mut self, who: NodeIdentity, message: &Message) {
        match message {
            Message::Dht(chord::Message::Copies { id: Some(id), items }) => {
                for Item { key, version } in items {
                    if let Some(value) = &version.value {
                        let first = self.first.entry(value.clone()).or_insert(version.stamp);
                        *first = version.stamp.min(*first);
                    }
                    self.asked.insert((who.node, *id), (key.clone(), version.stamp));
                }
            }
            Message::Flood(flood::Message::Forget { id, key, upto }) => {
                self.deletes.insert((who.node, *id), (key.clone(), *upto));
            }
            Message::Index(index::Message::Strike { id, key, entry }) => {
                self.asked.insert((who.node, *id), (key.clone(), *entry));
            }
            _ => {}
        }
    }

    /// Checks an outgoing message. `held` is the sender's durable state, or `None` if its disk belongs to another
    /// generation by now.
    pub(super) fn on_send(&mut self, who: NodeIdentity, message: &Message, held: Option<&DurableState>) -> Verdict {
        if let Message::Dht(chord::Message::Copies { items, .. }) = message {
            items.iter().try_for_each(|Item { key, version }| {
                self.check_version(who.node, (who.generation, Namespace::Dht, key.clone()), version)
            })?;
        }
        let about = || format!("{} sends {message:?}", who.node);
        let saved = |shelf: Namespace, key: &Key| self.saved.get(&((who.generation, shelf, key.clone()), who.node));
        match message {
            Message::Dht(chord::Message::Copied { id, kept: true }) => {
                let Some((key, stamp)) = self.asked.get(&(who.node, *id)) else { return Ok(()) };
                ensure(saved(Namespace::Dht, key) >= Some(stamp), rule::SAVED_FIRST, about)
            }
            Message::Flood(flood::Message::Forgot { id }) => {
                let (Some((key, upto)), Some(held)) = (self.deletes.get(&(who.node, *id)), held) else {
                    return Ok(());
                };
                let left = held.flood.version(key).map(|version| version.stamp);
                ensure(left.is_none_or(|left| left > *upto), rule::SAVED_FIRST, about)
            }
            Message::Index(index::Message::Enter { key, serial, .. }) => {
                let is_saved = saved(Namespace::Index, key).is_some_and(|newest| newest.counter >= *serial);
                ensure(is_saved, rule::SAVED_FIRST, about)
            }
            Message::Index(index::Message::Entered { id, done: true, serial }) => {
                let made = self.entered.iter().any(|(at, _, entry)| *at == who.generation && entry.counter == *serial);
                ensure(made, rule::SAVED_FIRST, about)?;
                let (Some((key, entry)), Some(held)) = (self.asked.get(&(who.node, *id)), held) else { return Ok(()) };
                let there = held.directory.version(key).is_some_and(|version| version.stamp == *entry);
                ensure(!there, rule::SAVED_FIRST, about)
            }
            _ => Ok(()),
        }
    }

    pub(super) fn on_crash(&mut self, node: NodeId) {
        self.copies.retain(|(_, holder, _), _| *holder != node);
    }

    pub(super) fn on_restart(&mut self, who: NodeIdentity, overlay: &Overlay) {
        for (key, version) in overlay.chord().items().iter() {
            self.copies.insert((who.generation, who.node, key.clone()), version.stamp);
        }
    }
}

#[cfg(test)]
mod tests {
    use synod_protocol::registry::state::Persistent as _;

    use super::*;

    /// A client sets a key again while the deletion of the old value still waits for a disk sync. The new value must
    /// survive that deletion.
    #[test]
    fn new_copy_survives_deletion_of_old_one() {
        let node = |number| NodeId::new(number).unwrap();
        let (who, key) =
            (NodeIdentity { node: node(1), starts: 1, generation: 1, incarnation: 0 }, Key::new("a").unwrap());
        let of = |counter, text| Item {
            key: key.clone(),
            version: Version { stamp: Stamp { counter, node: node(1) }, value: Some(Value::new(text)) },
        };
        let (old, new) = (of(3, "<int>1</int>"), of(4, "<int>2</int>"));
        let mut ledger = Ledger::default();
        for Item { version, .. } in [&old, &new] {
            let value = version.value.clone().unwrap();
            ledger.on_request(1, OverlayKind::Flood, &KeyCall::Set { key: key.clone(), value });
        }
        let hold = |item: &Item| Record::Hold { shelf: Namespace::Flood, item: item.clone() };
        let mut durable = DurableState::default();
        ledger.on_effect(who, &hold(&old)).unwrap();
        durable.apply(&hold(&old));
        let upto = Stamp { counter: 9, node: node(2) };
        ledger.on_receive(who, &Message::Flood(flood::Message::Forget { id: 7, key: key.clone(), upto }));
        let forgot = Message::Flood(flood::Message::Forgot { id: 7 });
        assert!(ledger.on_send(who, &forgot, Some(&durable)).is_err(), "the old copy is there");
        durable.apply(&Record::Release { shelf: Namespace::Flood, key: key.clone() });
        assert!(ledger.on_send(who, &forgot, Some(&durable)).is_ok());
        ledger.on_effect(who, &hold(&new)).unwrap();
        durable.apply(&hold(&new));
        assert!(ledger.on_send(who, &forgot, Some(&durable)).is_ok(), "it was set again");
    }
}
