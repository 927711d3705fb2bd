//! The simulated network: a link in each direction between any two nodes, and the shapes of partitions.

use super::faults::FaultRng;

/// The shape of a partition. Positions refer to a random order of the nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Shape {
    /// The first node cannot reach the second; the other direction works.
    OneWay,
    /// The first node is cut off in both directions.
    Isolated,
    /// The first node receives nothing.
    Deaf,
    /// The first node reaches no other node.
    Mute,
    /// Two groups; the second has a majority.
    Halves,
    /// Two groups that share one node, which reaches all.
    Bridge,
    /// A ring: each node reaches only its two neighbours. With five or more nodes, every node reaches a different
    /// majority.
    Ring,
    /// A line: each node reaches only its neighbours.
    Chain,
    /// All nodes reach only the first node, so only the first node reaches a majority.
    QuorumLoss,
}

impl Shape {
    /// All shapes.
    pub(crate) const ALL: [Self; 9] = [
        Self::OneWay,
        Self::Isolated,
        Self::Deaf,
        Self::Mute,
        Self::Halves,
        Self::Bridge,
        Self::Ring,
        Self::Chain,
        Self::QuorumLoss,
    ];

    /// Whether it cuts the link between two positions in a cluster of this size.
    #[must_use]
    pub(crate) const fn cuts(self, size: usize, from: usize, to: usize) -> bool {
        let (low, high) = if from < to { (from, to) } else { (to, from) };
        let middle = size / 2;
        match self {
            Self::OneWay => from == 0 && to == 1,
            Self::Isolated => low == 0,
            Self::Deaf => to == 0,
            Self::Mute => from == 0,
            Self::Halves => low < middle && high >= middle,
            Self::Bridge => low < middle && high > middle,
            Self::Ring => high - low != 1 && high - low != size - 1,
            Self::Chain => high - low != 1,
            Self::QuorumLoss => low != 0,
        }
    }
}

/// A cut: a shape, and the node at each position.
#[derive(Debug, Clone)]
pub(super) struct Cut {
    pub(super) shape: Shape,
    /// The nodes by position.
    pub(super) order: Vec<usize>,
}

impl Cut {
    pub(super) fn draw(size: usize, fault_rng: &mut FaultRng) -> Self {
        // The cast is lossless: the value is below the number of shapes.
        let shape = Shape::ALL[fault_rng.within(0..=Shape::ALL.len() as u64 - 1) as usize];
        let mut order: Vec<usize> = (0..size).collect();
        for at in (1..size).rev() {
            order.swap(at, fault_rng.within(0..=at as u64) as usize);
        }
        Self { shape, order }
    }

    /// The links that it cuts, as sender and receiver.
    pub(super) fn links(&self) -> impl Iterator<Item = (usize, usize)> + '_ {
        let size = self.order.len();
        let pairs = (0..size).flat_map(move |from| (0..size).map(move |to| (from, to)));
        pairs
            .filter(move |&(from, to)| from != to && self.shape.cuts(size, from, to))
            .map(|(from, to)| (self.order[from], self.order[to]))
    }
}

/// All links, in each direction.
#[derive(Debug, Clone)]
pub(super) struct Network {
    size: usize,
    links: Vec<Link>,
}

#[derive(Debug, Clone, Default)]
pub(super) struct Link {
    /// The link's message loss rate, per thousand.
    pub(super) loss: u32,
    /// The number of active cuts that include this link.
    cuts: u32,
    /// The arrival time of the last message that was sent in order.
    pub(super) last_due: u64,
}

impl Network {
    /// Intact links, each with its own loss rate.
    pub(super) fn new(size: usize, mut loss: impl FnMut() -> u32) -> Self {
        let links = (0..size * size).map(|_| Link { loss: loss(), ..Link::default() }).collect();
        Self { size, links }
    }

    pub(super) fn link(&mut self, from: usize, to: usize) -> &mut Link {
        &mut self.links[from * self.size + to]
    }

    pub(super) fn is_cut(&self, from: usize, to: usize) -> bool {
        self.links[from * self.size + to].cuts > 0
    }

    /// Applies a cut; returns whether it cut any link.
    pub(super) fn cut(&mut self, cut: &Cut) -> bool {
        let mut any = false;
        for (from, to) in cut.links() {
            self.link(from, to).cuts += 1;
            any = true;
        }
        any
    }

    /// Cuts both directions of one link.
    pub(super) fn cut_between(&mut self, one: usize, other: usize) {
        self.link(one, other).cuts += 1;
        self.link(other, one).cuts += 1;
    }

    pub(super) fn heal(&mut self, cut: &Cut) {
        for (from, to) in cut.links() {
            let link = self.link(from, to);
            link.cuts = link.cuts.saturating_sub(1);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Which of five nodes still reach each other in both directions.
    fn connected_pairs(shape: Shape) -> String {
        let row = |from: usize| -> String {
            (0..5).map(|to| if from != to && shape.cuts(5, from, to) { '.' } else { 'x' }).collect()
        };
        (0..5).map(row).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn partition_shapes_cut_expected_links() {
        for (shape, expected) in [
            (Shape::OneWay, "x.xxx xxxxx xxxxx xxxxx xxxxx"),
            (Shape::Isolated, "x.... .xxxx .xxxx .xxxx .xxxx"),
            (Shape::Deaf, "xxxxx .xxxx .xxxx .xxxx .xxxx"),
            (Shape::Mute, "x.... xxxxx xxxxx xxxxx xxxxx"),
            (Shape::Halves, "xx... xx... ..xxx ..xxx ..xxx"),
            (Shape::Bridge, "xxx.. xxx.. xxxxx ..xxx ..xxx"),
            (Shape::Ring, "xx..x xxx.. .xxx. ..xxx x..xx"),
            (Shape::Chain, "xx... xxx.. .xxx. ..xxx ...xx"),
            (Shape::QuorumLoss, "xxxxx xx... x.x.. x..x. x...x"),
        ] {
            assert_eq!(connected_pairs(shape), expected, "{shape:?}");
        }
    }

    #[test]
    fn overlapping_cuts_heal_independently() {
        let mut network = Network::new(5, || 0);
        let order = vec![4, 3, 2, 1, 0];
        let [deaf, isolated] = [Shape::Deaf, Shape::Isolated].map(|shape| Cut { shape, order: order.clone() });
        assert!(network.cut(&deaf) && network.cut(&isolated));
        assert!(network.is_cut(0, 4) && network.is_cut(4, 0) && !network.is_cut(0, 1));
        network.heal(&isolated);
        assert!(network.is_cut(0, 4) && !network.is_cut(4, 0));
        network.heal(&deaf);
        assert!(!network.is_cut(0, 4));
        let alone = Cut { shape: Shape::Isolated, order: vec![0] };
        assert!(!Network::new(1, || 0).cut(&alone));
    }
}
