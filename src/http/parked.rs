//! Waiting connections, indexed by deadline and by eviction order.

use std::collections::{BTreeSet, HashMap};
use std::net::IpAddr;

use crate::sync::Instant;

/// A connection's position in the eviction order: the lowest is evicted first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum EvictionRank {
    /// The server half-closed the connection at this time, and waits for the client to close it.
    Ended(Instant),
    /// The connection has been idle, or in a long poll, since this time. During a transfer, this is the time until
    /// which the client kept up the minimum rate, so slower clients are evicted first.
    Idle(Instant),
}

/// The deadline and eviction data of a parked connection.
#[derive(Clone, Copy, Debug)]
pub(super) struct ParkInfo {
    /// The time at which the connection resumes even without an event.
    pub(super) due: Instant,
    /// `None` if the connection is never evicted.
    pub(super) rank: Option<EvictionRank>,
    /// The client's address; `None` for loopback, which many clients share.
    pub(super) address: Option<IpAddr>,
    /// When a client's large, unfinished body last made progress.
    pub(super) upload_paused: Option<Instant>,
}

/// The parked connections, by ID.
pub(super) struct Parked<C> {
    connections: HashMap<u64, (C, ParkInfo)>,
    due: BTreeSet<(Instant, u64)>,
    /// The connections with an unfinished upload, by the time of its last progress.
    uploads: BTreeSet<(Instant, u64)>,
    /// The evictable connections, by address.
    ranks: HashMap<Option<IpAddr>, BTreeSet<(EvictionRank, u64)>>,
}

impl<C> Default for Parked<C> {
    fn default() -> Self {
        Self { connections: HashMap::new(), due: BTreeSet::new(), uploads: BTreeSet::new(), ranks: HashMap::new() }
    }
}

impl<C> Parked<C> {
    pub(super) fn insert(&mut self, id: u64, connection: C, park_info: ParkInfo) {
        self.due.insert((park_info.due, id));
        self.uploads.extend(park_info.upload_paused.map(|since| (since, id)));
        if let Some(rank) = park_info.rank {
            self.ranks.entry(park_info.address).or_default().insert((rank, id));
        }
        self.connections.insert(id, (connection, park_info));
    }

    pub(super) fn get(&self, id: u64) -> Option<&C> {
        self.connections.get(&id).map(|(connection, _)| connection)
    }

    pub(super) fn remove(&mut self, id: u64) -> Option<C> {
        let (connection, park_info) = self.connections.remove(&id)?;
        self.due.remove(&(park_info.due, id));
        if let Some(since) = park_info.upload_paused {
            self.uploads.remove(&(since, id));
        }
        if let Some(rank) = park_info.rank
            && let Some(ranks) = self.ranks.get_mut(&park_info.address)
        {
            ranks.remove(&(rank, id));
            if ranks.is_empty() {
                self.ranks.remove(&park_info.address);
            }
        }
        Some(connection)
    }

    pub(super) fn ids(&self) -> Vec<u64> {
        self.connections.keys().copied().collect()
    }

    /// The earliest deadline, and its connection's ID.
    pub(super) fn next_due(&self) -> Option<(Instant, u64)> {
        self.due.first().copied()
    }

    /// The connection whose upload has been paused longest.
    pub(super) fn longest_paused_upload(&self) -> Option<u64> {
        self.uploads.first().map(|(_, id)| *id)
    }

    /// Chooses the next connection to evict. It finds the IP address with the most evictable connections, and returns
    /// that address's lowest-ranked connection. Each loopback client counts as a separate address. `only` restricts the
    /// choice to one address.
    pub(super) fn eviction_candidate(&self, only: Option<IpAddr>) -> Option<u64> {
        if only.is_some() {
            return self.ranks.get(&only)?.first().map(|(_, id)| *id);
        }
        let share = |address: &Option<IpAddr>, count: usize| if address.is_none() { 1 } else { count };
        let firsts = self.ranks.iter().filter_map(|(address, ranks)| {
            let (rank, id) = ranks.first()?;
            Some((std::cmp::Reverse(share(address, ranks.len())), *rank, *id))
        });
        firsts.min().map(|(_, _, id)| id)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    /// Parks the connections, and returns their IDs in eviction order. Each connection is given as the last byte of its
    /// address (0 for loopback) and its rank.
    fn eviction_order(connections: &[(u8, EvictionRank)]) -> Vec<u64> {
        let mut parked = Parked::default();
        for (id, (address, rank)) in (0..).zip(connections) {
            let address = (*address > 0).then(|| IpAddr::from([10, 0, 0, *address]));
            parked.insert(id, (), ParkInfo { due: Instant::now(), rank: Some(*rank), address, upload_paused: None });
        }
        let mut gone = Vec::new();
        while let Some(id) = parked.eviction_candidate(None) {
            parked.remove(id).unwrap();
            gone.push(id);
        }
        assert!(parked.next_due().is_none() && parked.ranks.is_empty() && parked.ids().is_empty());
        gone
    }

    #[test]
    fn eviction_order_is_half_closed_then_longest_idle() {
        let start = Instant::now();
        let at = |s| start + Duration::from_secs(s);
        let ranks = [
            EvictionRank::Idle(at(9)),
            EvictionRank::Idle(at(3)),
            EvictionRank::Ended(at(10)),
            EvictionRank::Idle(at(5)),
        ];
        assert_eq!(eviction_order(&ranks.map(|rank| (0, rank))), [2, 1, 3, 0]);
    }

    #[test]
    fn address_with_the_most_connections_is_evicted_first() {
        let start = Instant::now();
        let idle = |s| EvictionRank::Idle(start + Duration::from_secs(s));
        let of_one = [(1, idle(5)), (1, idle(6)), (1, idle(7))];
        let others = [(2, idle(1)), (0, idle(2)), (0, idle(3))];
        assert_eq!(eviction_order(&[of_one, others].concat()), [0, 1, 3, 4, 5, 2]);
    }

    #[test]
    fn eviction_can_be_limited_to_one_address() {
        let (mut parked, now) = (Parked::default(), Instant::now());
        let one = Some(IpAddr::from([10, 0, 0, 1]));
        parked.insert(
            7,
            (),
            ParkInfo { due: now, rank: Some(EvictionRank::Idle(now)), address: None, upload_paused: None },
        );
        assert_eq!(parked.eviction_candidate(one), None);
        parked.insert(
            8,
            (),
            ParkInfo { due: now, rank: Some(EvictionRank::Idle(now)), address: one, upload_paused: None },
        );
        parked.insert(9, (), ParkInfo { due: now, rank: None, address: one, upload_paused: None });
        assert_eq!(parked.eviction_candidate(one), Some(8));
    }
}
