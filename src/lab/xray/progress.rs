//! The verdict on which members can make progress, for `status`, `leader` and the page.

use serde::Serialize;

use super::{Cluster, Protocol, Reach};
use crate::explain::list;

/// Up to this many members, all combinations of crashes are examined. Beyond, the result is a lower bound, which is
/// exact unless a partition is partial.
const MAX_EXACT: usize = 12;

/// The verdict.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Progress {
    /// The voting members that exchange messages with a majority of voters. Only these can lead.
    pub able: Vec<u32>,
    /// The other voting members that are up.
    pub unable: Vec<u32>,
    /// How many more members may crash, whichever they are; `None` if no member is able.
    pub spare: Option<usize>,
    /// The verdict as a sentence without its full stop.
    pub text: String,
}

impl Cluster {
    /// Whether enough nodes are up for a quorum.
    #[must_use]
    pub fn progress(&self) -> Progress {
        let votes = |node: u32| self.up.get(&node).is_some_and(|up| up.abstains.is_empty());
        let voters = self.members.iter().copied().filter(|&node| votes(node));
        let mut reaches = Vec::from_iter(voters.filter_map(|node| self.reach(Protocol::Log, node)));
        reaches.iter_mut().for_each(|reach| reach.voters.retain(|&node| votes(node)));
        let [able, unable] = [true, false]
            .map(|is_able| Vec::from_iter(reaches.iter().filter(|it| it.is_quorum() == is_able).map(|it| it.node)));

        let up = self.members.iter().filter(|node| self.up.contains_key(node)).count();
        let (total, majority, spare) = (self.members.len(), self.members.len() / 2 + 1, spare(&reaches));
        let mut text = format!("{up} of {total} nodes are up");
        text.extend((reaches.len() < up).then(|| format!(", {} of them not voting", up - reaches.len())));
        text += &match spare {
            None if reaches.len() < majority => format!("; a quorum needs {majority}"),
            None => format!(", but none can reach a majority of {majority}"),
            Some(spare) if unable.is_empty() => format!("; {spare} more may fail"),
            Some(spare) => format!(", but {} cannot reach a majority; {spare} more may fail", list(&unable)),
        };
        Progress { able, unable, spare, text }
    }
}

fn spare(reaches: &[Reach]) -> Option<usize> {
    if reaches.len() > MAX_EXACT {
        let survivors = |crashes| reaches.iter().filter(|reach| reach.voters.len() >= reach.needs + crashes).count();
        return (0..).take_while(|&crashes| survivors(crashes) > crashes).last();
    }
    // A set of nodes is a bit mask over `reaches`.
    let mask = |of: &Reach| reaches.iter().rfold(0_u32, |mask, it| mask << 1 | u32::from(of.voters.contains(&it.node)));
    let masks = Vec::from_iter(reaches.iter().map(mask));
    let survives = |at: usize, crashed: u32| {
        crashed >> at & 1 == 0 && (masks[at] & !crashed).count_ones() as usize >= reaches[at].needs
    };
    let fatal = (0..1 << reaches.len()).filter(|&crashed| !(0..reaches.len()).any(|at| survives(at, crashed)));
    (fatal.map(u32::count_ones).min()? as usize).checked_sub(1)
}

#[cfg(test)]
mod tests {
    use super::super::Node;
    use super::*;

    fn cluster(size: u32, is_linked: fn(u32, u32) -> bool) -> Cluster {
        let pairs = (0..size).flat_map(|from| (0..size).map(move |to| (from, to)));
        Cluster {
            founders: (0..size).collect(),
            members: (0..size).collect(),
            up: (0..size).map(|node| (node, Node::default())).collect(),
            cut: pairs.filter(|&(from, to)| from != to && !is_linked(from, to)).collect(),
        }
    }

    #[test]
    fn only_members_that_reach_each_other_count() {
        for (cluster, verdict) in [
            (cluster(5, |_, _| true), "; 2 more may fail"),
            (cluster(5, |a, b| a / 2 == b / 2), ", but none can reach a majority of 3"),
            (cluster(5, |a, b| a / 3 == b / 3), ", but 3 and 4 cannot reach a majority; 0 more may fail"),
            (cluster(5, |from, _| from != 4), ", but 4 cannot reach a majority; 1 more may fail"),
            (cluster(5, |a, b| a * b == 0), ", but 1, 2, 3 and 4 cannot reach a majority; 0 more may fail"),
            (cluster(5, |a, b| [1, 4].contains(&a.abs_diff(b))), "; 1 more may fail"),
            (cluster(63, |a, b| a.max(b) != 62), ", but 62 cannot reach a majority; 30 more may fail"),
        ] {
            assert_eq!(cluster.progress().text, format!("{0} of {0} nodes are up{verdict}", cluster.members.len()));
        }
    }

    #[test]
    fn only_voting_members_count() {
        let mut cluster = cluster(3, |_, _| true);
        cluster.up.entry(0).or_default().abstains.insert(Protocol::Paxos);
        assert_eq!(cluster.progress().text, "3 of 3 nodes are up, 1 of them not voting; 0 more may fail");
        cluster.up.remove(&1);
        assert_eq!(cluster.progress().text, "2 of 3 nodes are up, 1 of them not voting; a quorum needs 2");
    }
}
