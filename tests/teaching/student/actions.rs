//! The commands that the student chooses from.

use rand::RngExt;
use rand::seq::{IndexedRandom, SliceRandom};
use rand_pcg::Pcg64Mcg;
use synod::control::scenario::SCENARIOS;

use super::notes::Notes;

#[derive(Debug, Clone, PartialEq)]
pub(super) enum Action {
    Crash(u16),
    Start(u16),
    Partition(Vec<Vec<u16>>),
    Cut(u16, u16),
    Heal,
    Elect(u16),
    Textbook(bool),
    Propose(u16),
    Race(&'static str, u16, u16),
    Post(u16),
    EventualPost(u16),
    /// Uses a lock, register or file with a new name. The string names the page's view that shows such an object.
    Use(&'static str, u16),
    Scenario(&'static str),
    Restart,
}

impl Action {
    pub(super) fn random(rng: &mut Pcg64Mcg, notes: &Notes) -> Self {
        let (mut all, mut up) = (notes.nodes.clone(), notes.up());
        let highest = up[up.len() - 1];
        all.shuffle(rng);
        up.shuffle(rng);
        let down = all.iter().copied().find(|node| notes.down.contains(node));
        // The highest node usually leads.
        let victim = if rng.random() { highest } else { up[0] };
        loop {
            return match (rng.random_range(0..39), down) {
                (0..4, _) if up.len() > 1 => Self::Crash(victim),
                (4..13, Some(node)) => Self::Start(node),
                (4..6, None) => Self::Elect(up[0]),
                (6..9, None) => Self::Crash(highest),
                (13..16, _) => {
                    Self::Partition(all.chunks(rng.random_range(all.len() / 2..all.len())).map(Vec::from).collect())
                }
                // The textbook's election guarantees no leader under a partial partition.
                (16, _) if !notes.is_textbook => Self::Cut(all[0], all[1]),
                (17..20, _) if !notes.cut.is_empty() => Self::Heal,
                (20..23, _) => Self::Elect(victim),
                (23, _) if notes.cut.is_empty() => Self::Textbook(!notes.is_textbook),
                (24..26, _) => Self::Propose(up[0]),
                (26, _) if up.len() > 1 => {
                    Self::Race(["A_wins", "B_wins", "BB_wins", "race"].choose(rng).unwrap(), up[0], up[1])
                }
                (27..29, _) => Self::Post(up[0]),
                (29..31, _) => Self::EventualPost(victim),
                (31, _) => Self::Scenario(SCENARIOS.choose(rng).unwrap().name),
                (32, _) => Self::Restart,
                (33.., _) if notes.is_clean() && notes.able().contains(&up[0]) => {
                    Self::Use(["mutex", "quorum", "log"].choose(rng).unwrap(), up[0])
                }
                _ => continue,
            };
        }
    }

    /// The command. `text` is a value that was never used.
    pub(super) fn line(&self, text: &str) -> String {
        match self {
            Self::Crash(node) => format!("crash {node}"),
            Self::Start(node) => format!("start {node}"),
            Self::Partition(sides) => {
                let side = |side: &Vec<u16>| Vec::from_iter(side.iter().map(u16::to_string)).join(",");
                format!("partition {}", Vec::from_iter(sides.iter().map(side)).join(" | "))
            }
            Self::Cut(from, to) => format!("cut {from} -> {to}"),
            Self::Heal => "heal".to_owned(),
            Self::Elect(node) => format!("elect {node}"),
            Self::Textbook(on) => format!("elect {}", if *on { "textbook" } else { "default" }),
            Self::Propose(node) => format!("set value {text} on {node}"),
            Self::Race(case, a, b) => format!("{case} {a} {b} {text}a {text}b"),
            Self::Post(node) => format!("board post {text} on {node}"),
            Self::EventualPost(node) => format!("board eventual post {text} on {node}"),
            Self::Use("mutex", node) => format!("lock {text} in-{text} 3600 on {node}"),
            Self::Use("quorum", node) => format!("register write {text} 'in-{text}' on {node}"),
            Self::Use(_, node) => format!("append {text} 'in-{text}' on {node}"),
            Self::Scenario(name) => format!("scenario {name}"),
            Self::Restart => "restart".to_owned(),
        }
    }

    /// Notes the effects that do not depend on the command's output.
    pub(super) fn note(&self, text: &str, notes: &mut Notes) {
        match self {
            Self::Crash(node) => _ = notes.down.insert(*node),
            Self::Start(node) => _ = notes.down.remove(node),
            Self::Partition(sides) => {
                let side = |node: u16| sides.iter().position(|side| side.contains(&node));
                let links = notes.nodes.iter().flat_map(|&from| notes.nodes.iter().map(move |&to| (from, to)));
                notes.cut = links.filter(|&(from, to)| side(from) != side(to)).collect();
            }
            Self::Cut(from, to) => _ = notes.cut.insert((*from, *to)),
            Self::Heal => notes.cut.clear(),
            Self::Restart => (notes.cut, notes.chosen) = Default::default(),
            Self::Scenario(_) => (notes.cut, notes.down) = Default::default(),
            Self::Textbook(on) => notes.is_textbook = *on,
            Self::EventualPost(node) => _ = notes.eventual.insert(text.to_owned(), [*node].into()),
            Self::Elect(_) | Self::Propose(_) | Self::Race(..) | Self::Post(_) | Self::Use(..) => {}
        }
        notes.spread();
    }
}
