//! Tests the log with the textbook Bully election. All invariants must hold while nodes switch election modes during
//! faults. After healing, the node with the highest ID must lead.

use rand::RngExt;
use rand_pcg::Pcg64Mcg;
use synod_protocol::host::Host;
use synod_protocol::recovery::state::Part;
use synod_protocol::types::NodeId;

use super::super::check::{Call, Subject};
use super::*;

/// Switches single nodes at random, mostly to the textbook election.
#[derive(Debug, Clone)]
struct Switcher {
    ends_in_textbook: bool,
}

impl Subject for Switcher {
    fn parts(&self) -> &'static [Part] {
        &[]
    }

    /// All nodes must be healed, because the textbook election makes no progress while a node with a higher ID keeps
    /// failing.
    fn needs_all(&self) -> bool {
        true
    }

    fn next_call(&mut self, members: &[NodeId], rng: &mut Pcg64Mcg) -> Option<(NodeId, Call)> {
        let node = members[rng.random_range(0..members.len())];
        rng.random_ratio(1, 30).then(|| (node, Call::Textbook(rng.random_ratio(7, 8))))
    }

    fn on_heal(&mut self) {}

    fn next_probe(&mut self, core: &[NodeId], rng: &mut Pcg64Mcg) -> Option<(NodeId, Call)> {
        Some((core[rng.random_range(0..core.len())], Call::Textbook(self.ends_in_textbook)))
    }

    fn check_converged(&self, core: &[&Host]) -> Result<(), String> {
        let nodes = || core.iter().filter_map(|host| Some((host.id(), host.strong()?)));
        let (leader, led) = nodes().find(|(_, strong)| strong.log().leads().is_some()).ok_or("no node leads")?;
        for (id, strong) in nodes().filter(|(id, _)| led.log().members().contains(*id)) {
            let (is_textbook, elected) = (strong.bully().is_textbook(), strong.bully().elected());
            if is_textbook != self.ends_in_textbook || elected != Some(leader) || is_textbook && id > leader {
                return Err(format!("{leader} leads, and {id} has elected {elected:?}; textbook mode: {is_textbook}"));
            }
        }
        Ok(())
    }
}

#[test]
#[ignore = "slow"]
fn the_log_is_safe_and_becomes_live_under_the_textbook_election() {
    let seeds = std::env::var("SYNOD_TEST_TEXTBOOK_SEEDS").map_or(40, |seeds| seeds.parse().unwrap());
    let play = |seed: u64| {
        let mut world = World::new(seed, Protocol::Log.options());
        world.is_lab = true;
        world.watch(Box::new(Switcher { ends_in_textbook: !seed.is_multiple_of(4) }));
        finish(&mut world).unwrap_or_else(|violation| panic!("{violation}")).tally
    };
    let mut all = Tally::default();
    (0..seeds).into_par_iter().map(play).collect::<Vec<_>>().into_iter().for_each(|tally| all += tally);
    assert!(all.epochs > 2 * seeds && all.linearized > 10 * seeds && all.hopeless < seeds / 4, "{all:?}");
    assert!([Fault::Loss, Fault::Cut, Fault::Pause, Fault::Crash].into_iter().all(|fault| all.of(fault) > 0));
}
