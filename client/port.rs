//! The port by which the shell identifies a node.

use std::fmt;

use synod::protocol::types::NodeId;

/// The port of a node, which is also its id: 1 to 65535.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Port(u32);

impl Port {
    /// `None` if `number` is out of range.
    pub(crate) fn new(number: u32) -> Option<Self> {
        (1..=u32::from(u16::MAX)).contains(&number).then_some(Self(number))
    }

    /// The id of the node that listens there.
    pub(crate) fn node(self) -> NodeId {
        NodeId::new(self.0).expect("every port is a node id")
    }

    /// The plain number, as node ids are written on the wire.
    pub(crate) fn number(self) -> u32 {
        self.0
    }
}

impl fmt::Display for Port {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// The ports as a comma-separated list.
pub(crate) fn listed(ports: &[Port]) -> String {
    ports.iter().map(Port::to_string).collect::<Vec<_>>().join(", ")
}
