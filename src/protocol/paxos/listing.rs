//! The learned decisions in name order, for the method `decisions`.

use std::ops::{Bound, RangeBounds};

use super::Paxos;
use super::message::Known;

impl Paxos {
    /// The instances whose chosen value this node has learned, in name order from `first` on. A decision may not be
    /// durable yet: call [`Paxos::tell`] before reporting it to a client.
    pub fn decisions_from(&self, first: Bound<&str>) -> impl Iterator<Item = Known> + '_ {
        let names = (first, Bound::Unbounded);
        let start = self.instances.keys().find(|instance| RangeBounds::<str>::contains(&names, instance.as_str()));
        start.into_iter().flat_map(|start| self.instances.range(start..)).filter_map(|(instance, state)| {
            let (ballot, value) = state.decided.clone()?;
            Some(Known { instance: instance.clone(), ballot, value })
        })
    }
}
