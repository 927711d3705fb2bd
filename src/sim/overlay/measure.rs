//! Measures the overlays at different sizes: routes, messages, balance, and the effect of nodes that join and leave.
//!
//! One seed determines everything: the same seed and size give the same figures. The ring is built like a real one:
//! nodes join through three known nodes each, in waves that double its size, and find their neighbours and fingers by
//! the protocol's own stabilisation. [`Figures::misplaced`] counts those that are wrong at the end.

use std::collections::BTreeSet;

use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};
use rand_pcg::Pcg64Mcg;
use synod_protocol::overlay::chord::Chord;
use synod_protocol::overlay::flood::Flood;
use synod_protocol::overlay::index::Index;
use synod_protocol::overlay::ring::{Point, Ring};
use synod_protocol::overlay::{Call, Options};
use synod_protocol::types::{NodeId, Value};

use super::churn::{self, Churn, MassFailure};
use super::net::{Net, Outcome, id};
use super::run::{CONTACTS, KEYS, Run, name};

/// The duration of a wave that doubles the ring.
const WAVE_TICKS: u64 = 300;
/// The time after the last wave until all fingers are correct.
const SETTLE_TICKS: u64 = 2000;
/// The number of joining nodes for measuring how many copies each join moves.
const NEWCOMERS: u32 = 20;
/// The time allowed for all copies to move after nodes have joined or left.
const NEWCOMERS_TICKS: u64 = 600;
/// The number of initial contacts of a flooding node.
const FLOOD_CONTACTS: usize = 20;

/// Median, 99th percentile and maximum.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Spread {
    /// Half of the values are not above this one.
    pub median: usize,
    /// 99 % of the values are not above this one.
    pub p99: usize,
    /// No value is above this one.
    pub max: usize,
}

impl Spread {
    fn of(mut all: Vec<usize>) -> Self {
        all.sort_unstable();
        let at = |part: usize| all.get((all.len() * part / 100).min(all.len().saturating_sub(1))).copied().unwrap_or(0);
        Self { median: at(50), p99: at(99), max: all.last().copied().unwrap_or(0) }
    }
}

/// The lookups in one overlay.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub struct Lookups {
    /// How many there were.
    pub count: usize,
    /// How many found the key.
    pub found: usize,
    /// The hops of the successful lookups.
    pub hops: Spread,
    /// Messages per lookup, responses included.
    pub messages: f64,
}

/// How evenly the ring is divided: the largest share and the spread, relative to the mean.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub struct Balance {
    /// Virtual nodes per node.
    pub virtual_nodes: u32,
    /// The largest share.
    pub largest: f64,
    /// The standard deviation.
    pub deviation: f64,
}

/// The figures for one size.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Figures {
    /// The number of nodes.
    pub nodes: u32,
    /// Wrong neighbours and fingers after the ring was built.
    pub misplaced: usize,
    /// The hash table's lookups.
    pub chord: Lookups,
    /// Flooding's lookups.
    pub flood: Lookups,
    /// The index's lookups.
    pub index: Lookups,
    /// The average share of all copies that one join moved to the new node.
    pub moved: f64,
    /// The balance with one virtual node, with the default number, and with many.
    pub balance: [Balance; 3],
    /// A fifth of the nodes replaced one after the other.
    pub churn: Churn,
    /// A fifth of the nodes crashed at once.
    pub blow: MassFailure,
    /// The number of protocol messages delivered.
    pub delivered: u64,
}

/// The work for a size, in nodes times ticks; `progress` reports the same unit.
#[must_use]
pub const fn work(nodes: u32) -> u64 {
    let newcomers = 2 * NEWCOMERS_TICKS * batches(nodes) as u64;
    nodes as u64 * (WAVE_TICKS * 2 + SETTLE_TICKS + newcomers + churn::ticks() + 400)
}

/// The number of batches in which nodes join when the moved copies are measured.
const fn batches(nodes: u32) -> u32 {
    match nodes {
        0..40 => NEWCOMERS,
        40..400 => NEWCOMERS / 4,
        _ => 1,
    }
}

/// Measures one size; reports the progress in nodes times ticks.
pub fn measure(nodes: u32, seed: u64, progress: &(dyn Fn(u64) + Sync)) -> Figures {
    let mut figures = Figures { nodes, balance: [1, 0, 32].map(|points| balance(nodes, points)), ..Figures::default() };
    let mut others = figures.clone();
    rayon::join(
        || ring(&mut figures, seed, progress),
        || {
            flood(&mut others, seed, progress);
            index(&mut others, seed, progress);
        },
    );
    let delivered = figures.delivered + others.delivered;
    Figures { flood: others.flood, index: others.index, delivered, ..figures }
}

fn balance(nodes: u32, virtual_nodes: u32) -> Balance {
    let virtual_nodes = if virtual_nodes == 0 { Options::default().chord.virtual_nodes } else { virtual_nodes };
    let mut ring = Ring::default();
    (1..=nodes).for_each(|node| ring.add(id(node), virtual_nodes));
    let shares: Vec<f64> = ring.shares().into_values().map(|share| share * f64::from(nodes)).collect();
    let variance = shares.iter().map(|share| (share - 1.0).powi(2)).sum::<f64>() / f64::from(nodes);
    Balance { virtual_nodes, largest: shares.into_iter().fold(0.0, f64::max), deviation: variance.sqrt() }
}

fn value() -> Value {
    Value::new("<int>5</int>")
}

fn lookups(outcomes: &[Outcome], messages: f64) -> Lookups {
    let found = || outcomes.iter().flatten().filter(|answer| answer.value.is_some());
    let hops = Spread::of(found().map(|answer| answer.hops.len() - 1).collect());
    Lookups { count: outcomes.len(), found: found().count(), hops, messages }
}

fn ring(figures: &mut Figures, seed: u64, progress: &(dyn Fn(u64) + Sync)) {
    let net: Net<Chord> = Net::new(Options::default(), seed);
    let mut run = Run { net, rng: Pcg64Mcg::seed_from_u64(seed ^ 1), progress };
    run.grow(figures.nodes);
    run.ticks(SETTLE_TICKS);
    figures.misplaced = run.misplaced();
    let up = run.up_nodes();
    let sets = (0..KEYS).map(|number| Call::Set { key: name(number), value: value() });
    run.all(sets, &up);
    // Subtract the messages that a get exchanges with all owners for their versions; they are not part of routing.
    let outcomes = run.look_up(0..KEYS);
    let replicas = Options::default().chord.replicas.min(figures.nodes as usize);
    let messages: usize = outcomes.iter().flatten().map(|answer| answer.messages - 2 * replicas).sum();
    figures.chord = lookups(&outcomes, messages as f64 / outcomes.len() as f64);
    figures.moved = run.measure_moved_share(figures.nodes);
    // Uses the same ring twice: one copy has its nodes replaced, the other one loses them at once.
    let (mut other, before) = (run.clone(), run.net.delivered);
    (figures.churn, figures.blow) = rayon::join(|| run.churn(figures.nodes), || other.lose_at_once(figures.nodes));
    figures.delivered = run.net.delivered + other.net.delivered - before;
}

impl Run<'_, Chord> {
    /// Doubles the ring until it has this many nodes.
    fn grow(&mut self, nodes: u32) {
        self.net.add(Vec::new());
        self.ticks(60);
        let mut count = 1;
        while count < nodes {
            let wave = count.min(nodes - count);
            let mut joined = self.up_nodes();
            for _ in 0..wave {
                let contacts = joined.partial_shuffle(&mut self.rng, CONTACTS).0.to_vec();
                self.net.add(contacts);
            }
            count += wave;
            self.ticks(WAVE_TICKS);
        }
    }

    /// Counts the neighbours and fingers that differ from those computed with a sorted map.
    fn misplaced(&self) -> usize {
        let mut ring = Ring::default();
        self.joined().into_iter().for_each(|node| ring.add(node, Options::default().chord.virtual_nodes));
        let tables = || self.net.running().flat_map(|(id, node)| node.virtuals().iter().map(move |table| (id, table)));
        let mut misplaced = 0;
        for (id, table) in tables() {
            // A ring with a single point has no successor or predecessor.
            let next = ring.after(table.at).filter(|next| next.at != table.at);
            misplaced += usize::from(table.successors.first().copied() != next);
            let is_before = |(point, _): (Point, u64)| ring.after(point.at) == Some(Point { at: table.at, node: id });
            misplaced += usize::from(table.predecessor.is_some() != next.is_some());
            misplaced += usize::from(table.predecessor.is_some_and(|before| !is_before(before)));
            let is_right =
                |(exponent, point): &(u32, Point)| ring.after(table.start(*exponent).plus(u64::MAX)) == Some(*point);
            misplaced += table.fingers.iter().filter(|finger| !is_right(finger)).count();
        }
        misplaced
    }

    /// Measures the share of all copies that moves to a joining node. Nodes join in small batches and leave again, so
    /// the ring's size stays nearly constant.
    fn measure_moved_share(&mut self, nodes: u32) -> f64 {
        let mut held = 0;
        for _ in 0..batches(nodes) {
            let newcomers: Vec<NodeId> = (0..NEWCOMERS / batches(nodes)).map(|_| self.join()).collect();
            self.ticks(NEWCOMERS_TICKS);
            for &node in &newcomers {
                held += self.net.node(node).map_or(0, |node| node.items().len());
                let request = self.net.name();
                self.net.step(node, |node, out| node.leave(request, NEWCOMERS_TICKS, out));
            }
            self.ticks(NEWCOMERS_TICKS);
            newcomers.into_iter().for_each(|node| self.net.crash(node));
        }
        let all = KEYS as usize * Options::default().chord.replicas;
        held as f64 / all as f64 / f64::from(NEWCOMERS)
    }
}

fn flood(figures: &mut Figures, seed: u64, progress: &(dyn Fn(u64) + Sync)) {
    let nodes = figures.nodes;
    let net: Net<Flood> = Net::new(Options::default(), seed);
    let mut run = Run { net, rng: Pcg64Mcg::seed_from_u64(seed ^ 2), progress };
    for node in 1..=nodes {
        let known: BTreeSet<u32> =
            (0..FLOOD_CONTACTS).map(|_| run.rng.random_range(1..=nodes)).filter(|&other| other != node).collect();
        run.net.add(known.into_iter().map(id).collect());
    }
    run.ticks(250);
    // A query reaches every node, so a few queries are enough.
    let keys = (200_000 / nodes).clamp(20, 200);
    let up = run.up_nodes();
    run.all((0..keys).map(|number| Call::Set { key: name(number), value: value() }), &up);
    let before = run.net.asked;
    let outcomes = run.look_up(0..keys);
    figures.flood = lookups(&outcomes, (run.net.asked - before) as f64 / f64::from(keys));
    figures.delivered += run.net.delivered;
}

fn index(figures: &mut Figures, seed: u64, progress: &(dyn Fn(u64) + Sync)) {
    let net: Net<Index> = Net::new(Options::default(), seed);
    let mut run = Run { net, rng: Pcg64Mcg::seed_from_u64(seed ^ 3), progress };
    (0..figures.nodes).for_each(|_| _ = run.net.add(Vec::new()));
    let up = run.up_nodes();
    run.all((0..200).map(|number| Call::Set { key: name(number), value: value() }), &up);
    let before = run.net.asked;
    let outcomes = run.look_up(0..200);
    figures.index = lookups(&outcomes, (run.net.asked - before) as f64 / 200.0);
    figures.delivered += run.net.delivered;
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The performance targets set for ten thousand nodes also hold for sixty, and the same seed gives the same
    /// figures.
    #[test]
    #[ignore = "slow"]
    fn overlay_targets_hold_for_sixty_nodes() {
        let figures = measure(60, 1, &|_| {});
        assert_eq!((figures.misplaced, figures.chord.found), (0, figures.chord.count));
        let bound = 0.5 * f64::from(60).log2() + 1.0;
        assert!(figures.chord.hops.median as f64 <= bound, "{:?}", figures.chord);
        assert_eq!((figures.churn.lost, figures.churn.gone), (0, 12), "{:?}", figures.churn);
        assert_eq!(figures.churn.without_copy, 0, "{:?}", figures.churn);
        assert_eq!(figures.blow.found_later + figures.blow.without_copy, KEYS as usize, "{:?}", figures.blow);
        assert!(figures.moved > 0.25 / 60.0 && figures.moved < 2.0 / 60.0, "{}", figures.moved);
        assert_eq!(figures.flood.found, figures.flood.count);
        assert!(figures.flood.messages > 60.0, "{:?}", figures.flood);
        assert_eq!((figures.index.found, figures.index.hops.max), (200, 2));
        assert_eq!(measure(60, 1, &|_| {}), figures);
        assert_ne!(measure(60, 2, &|_| {}), figures);
    }
}
