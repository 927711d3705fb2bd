//! Handles a node that may have lost part of its registers, or whose disk is full.

use std::ops::Bound::{Excluded, Unbounded};
use std::sync::Arc;

use super::memory::Memory;
use super::{Failure, MAX_COUNTER, Out, Phase, Register, Wish, end, weight};
use crate::protocol::recovery::memory::Part;
use crate::protocol::recovery::message::Page;
use crate::protocol::registry::{Losses, Steps};
use crate::protocol::types::NodeId;

impl Losses for Register {
    fn part(&self) -> Option<Part> {
        Some(Part::Register)
    }

    /// The running calls began with timestamps that an earlier life may have used.
    fn set_back(&mut self, _: u64, out: &mut Out) {
        self.with_gap.clear();
        self.abandon(out);
    }

    fn set_forgetful(&mut self, is_forgetful: bool, losses: u64) {
        (self.forgetful, self.renewed) = (is_forgetful, losses > 0);
    }

    fn renewed(&mut self, node: NodeId) {
        for call in self.calls.values_mut() {
            match &mut call.phase {
                Phase::Querying(heard) => _ = heard.remove(&node),
                Phase::Storing(_, stored) => _ = stored.remove(&node),
            }
        }
    }

    fn has_voted(&self) -> bool {
        !self.memory.registers.is_empty()
    }

    fn page(&self, after: Option<&str>) -> Page {
        let from = after.map_or(Unbounded, |after| Excluded(Arc::from(after)));
        let rows = self.memory.registers.range::<Arc<str>, _>((from, Unbounded));
        let (rows, more) = Page::of(rows, |name, held| weight(name, held));
        Page::Held { rows, more }
    }

    fn inherit(&mut self, page: &Page, out: &mut Out) {
        let Page::Held { rows, .. } = page else { return };
        for (name, held) in rows {
            // However far it is above this node's own: the page counts as answered, so a value left out would be lost.
            if held.timestamp.counter <= MAX_COUNTER {
                self.store(name.clone(), held.clone(), out);
            }
        }
    }

    /// From now on this node counts itself in the waiting calls.
    fn recovered(&mut self, _: u64, out: &mut Out) -> bool {
        self.forgetful = false;
        let waiting: Vec<u64> = self.calls.keys().copied().collect();
        for number in waiting {
            let Some(call) = self.calls.get_mut(&number) else { continue };
            if let Phase::Querying(heard) = &mut call.phase {
                heard.insert(self.id, self.memory.registers.get(&call.name).cloned());
                self.proceed(number, out);
            }
        }
        true
    }
}

impl Register {
    /// A save has failed because the disk is full, and the node returns to what it contains, `kept`. Tells the clients
    /// what is known: a value is sent to other nodes only after this node has saved its own copy.
    pub(super) fn end_unsaved(&mut self, kept: &Memory, out: &mut Out) {
        for (_, call) in std::mem::take(&mut self.calls) {
            let may_have_left = match (&call.wish, &call.phase) {
                (Wish::Write(_), Phase::Storing(held, _)) => {
                    kept.registers.get(&call.name).is_some_and(|kept| kept.timestamp >= held.timestamp)
                }
                // The value that a read writes back was written before.
                (Wish::Read, _) | (_, Phase::Querying(_)) => false,
            };
            let (request, failure) = (call.request, if may_have_left { call.failure() } else { Failure::NoRoom });
            end(request, Err(failure), out);
        }
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;
    use rand_pcg::Pcg64Mcg;

    use super::*;
    use crate::protocol::quorum::Members;
    use crate::protocol::register::memory::Held;
    use crate::protocol::register::{Answer, MAX_LEAP, Message, Options, Timestamp};
    use crate::protocol::registry::memory::Memory as _;
    use crate::protocol::registry::{Message as Registry, Protocol, Registered, Start};
    use crate::protocol::types::{RequestId, Value};
    use crate::protocol::{Effect, Event, Message as AnyMessage};

    fn id(number: u32) -> NodeId {
        NodeId::new(number).unwrap()
    }

    /// The answer to the client of a call when the disk is full and contains `kept`.
    fn known(register: &Register, kept: &Memory) -> Failure {
        let mut out = Out::default();
        register.clone().end_unsaved(kept, &mut out);
        match out.drain().collect::<Vec<_>>().pop() {
            Some(Effect::Notify(Event::Done { done, .. })) => done.of::<Register>().unwrap().unwrap_err(),
            effect => panic!("{effect:?}"),
        }
    }

    fn first_of(nodes: u32) -> Register {
        let members = Members::new((1..=nodes).map(id)).unwrap();
        let start = Start { id: id(1), founders: &members, members: &members, recovery: &Default::default() };
        Register::new(start, Options::default(), Memory::default(), Pcg64Mcg::seed_from_u64(1))
    }

    /// Found by reading: the value was left out, and the node then said that the register had none.
    #[test]
    fn a_node_that_recovers_takes_a_value_with_any_counter() {
        for counter in [1, MAX_LEAP + 1, MAX_COUNTER] {
            let held = Held { timestamp: Timestamp { counter, node: id(2) }, value: Value::new("v") };
            let mut register = first_of(3);
            register.inherit(&Page::Held { rows: vec![("r".into(), held.clone())], more: false }, &mut Out::default());
            assert_eq!(register.memory.registers.get("r"), Some(&held));
        }
    }

    /// Found by reading: with a gap for each write, 140,000 writes were more than another node would believe.
    #[test]
    fn each_loss_leaves_one_gap_in_each_register() {
        let mut register = first_of(1);
        let write = |register: &mut Register, name| {
            let counter =
                |register: &Register| register.memory.registers.get(name).map_or(0, |held| held.timestamp.counter);
            let before = counter(register);
            register.write(RequestId(1), name, Value::new("v"), 100, &mut Out::default());
            counter(register) - before > 1
        };
        assert!(!write(&mut register, "a"));
        for losses in 1..3 {
            register.set_back(losses, &mut Out::default());
            register.set_forgetful(false, losses);
            assert_eq!(
                ["a", "a", "b", "a", "b"].map(|name| write(&mut register, name)),
                [true, false, true, false, false]
            );
        }
    }

    #[test]
    fn a_value_is_unwritten_until_it_is_saved_here() {
        let mut register = first_of(3);
        let (mut kept, mut out) = (Memory::default(), Out::default());
        register.write(RequestId(1), "r", Value::new("<int>1</int>"), 100, &mut out);
        assert_eq!(known(&register, &kept), Failure::NoRoom, "no node has heard of the value");
        let asked = out.drain().find_map(|effect| match effect {
            Effect::Send { message: AnyMessage::Registered(Registry::Register(Message::Query(query))), .. } => {
                Some(query.call)
            }
            _ => None,
        });
        let held = Message::Held(Answer { call: asked.unwrap(), held: None });
        register.on_message(id(2), held, &mut out);
        let effects: Vec<_> = out.drain().collect();
        let Some(Effect::Save(record)) = effects.first() else { panic!("{effects:?}") };
        assert!(effects.len() > 1, "and then the others are told");
        assert_eq!(known(&register, &kept), Failure::NoRoom, "they never were");
        kept.apply(Register::saved(record).unwrap());
        let known = known(&register, &kept);
        assert!(matches!(&known, Failure::Unknown { stored, .. } if *stored == [id(1)]), "{known:?}");
    }
}
