//! Request IDs that a node generates for calls without one, so that a waiting caller can be identified.
//!
//! An ID is `NODE-waits-PROCESS-SLOT/SEQUENCE`. Every client name stays in the replicated table of requests, so later
//! calls reuse the slots. A slot has one user at a time and its sequence number only grows, so no ID occurs twice.

use std::collections::BTreeMap;

use synod_api::types::NodeId;

/// The pool of one node's request ID slots. The component that runs the plans owns the pool.
#[derive(Debug, Default)]
pub(crate) struct Slots {
    /// The free slots, each with its last sequence number.
    free: BTreeMap<u64, u64>,
    /// The highest slot number ever used.
    highest: u64,
}

/// A request ID slot that a call is using. Dropping the value returns the slot to the pool.
pub struct Slot {
    number: u64,
    sequence: u64,
    /// The callback that returns the slot to the pool; `None` if the slot must never be reused.
    release: Option<Box<dyn FnOnce(FreeSlot) + Send>>,
}

/// A dropped slot, to be passed to [`Slots::release`].
#[derive(Debug)]
pub(crate) struct FreeSlot {
    number: u64,
    sequence: u64,
}

impl Slots {
    /// Takes the lowest free slot. When it is dropped, `release` must pass it to [`Slots::release`].
    pub(crate) fn take(&mut self, release: Box<dyn FnOnce(FreeSlot) + Send>) -> Slot {
        let (number, sequence) = self.free.pop_first().unwrap_or_else(|| {
            self.highest += 1;
            (self.highest, 0)
        });
        Slot { number, sequence, release: Some(release) }
    }

    /// Makes a slot available to later calls.
    pub(crate) fn release(&mut self, slot: FreeSlot) {
        self.free.insert(slot.number, slot.sequence);
    }
}

impl Slot {
    /// The next request ID in this slot, for this process of a node.
    pub(crate) fn next_id(&mut self, node: NodeId, process: u64) -> String {
        self.sequence += 1;
        format!("{node}-waits-{process:016x}-{}/{}", self.number, self.sequence)
    }

    /// Prevents the slot from being reused, because the cluster may still record the slot's client name as the holder
    /// of a lock.
    pub(crate) fn retire(mut self) {
        self.release = None;
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        if let Some(release) = self.release.take() {
            release(FreeSlot { number: self.number, sequence: self.sequence });
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::{Sender, channel};

    use super::*;

    fn take(slots: &mut Slots, released: &Sender<FreeSlot>) -> Slot {
        let released = released.clone();
        slots.take(Box::new(move |slot| _ = released.send(slot)))
    }

    #[test]
    fn released_slots_are_reused_and_ids_never_repeat() {
        let (mut slots, (released, freed)) = (Slots::default(), channel());
        let node = NodeId::new(8000).unwrap();
        let (mut first, mut second) = (take(&mut slots, &released), take(&mut slots, &released));
        assert_eq!(first.next_id(node, 0xab), "8000-waits-00000000000000ab-1/1");
        assert_eq!(first.next_id(node, 0xab), "8000-waits-00000000000000ab-1/2");
        assert_eq!(second.next_id(node, 0xab), "8000-waits-00000000000000ab-2/1");
        drop(first);
        second.retire();
        freed.try_iter().for_each(|slot| slots.release(slot));
        let (mut reused, mut new) = (take(&mut slots, &released), take(&mut slots, &released));
        assert_eq!(reused.next_id(node, 0xab), "8000-waits-00000000000000ab-1/3");
        assert_eq!(new.next_id(node, 0xab), "8000-waits-00000000000000ab-3/1", "slot 2 is retired");
    }
}
