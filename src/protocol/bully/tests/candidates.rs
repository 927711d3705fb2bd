//! Nodes that cannot become coordinator must not block an election.

use rand::SeedableRng;
use rand_pcg::Pcg64Mcg;

use super::super::{Election, Message, Options, Rank};
use super::adapter::BullyCluster;
use crate::Out;
use crate::log::state::DurableState;
use crate::strong::{self, Replica};
use crate::testing::{members, node};

/// The highest node starts one election after another, and receives no response.
#[test]
pub(crate) fn a_candidate_that_never_wins_does_not_block_the_others() {
    let (others, highest) = ([node(8000), node(8001)], node(8002));
    let mut cluster = BullyCluster::create(3, Options::default(), 0);
    others.into_iter().for_each(|id| cluster.start(id));
    for number in 1..=3 * Options::default().coordinator_ticks {
        let election = Election { rank: Rank { epoch: None, counter: 0, id: highest }, number, forced: false };
        for id in others {
            cluster.step(id, |bully, out| bully.on_message(highest, Message::Election(election), out));
        }
        cluster.run(1);
    }
    let coordinators = others.map(|id| cluster.coordinator(id).map(|epoch| epoch.node));
    assert_eq!(coordinators, [Some(node(8001)); 2], "{}", cluster.output);
}

#[test]
pub(crate) fn node_is_eligible_only_if_its_durable_state_is_complete() {
    for proven in [true, false] {
        let (durable, rng) = (DurableState { proven, ..DurableState::default() }, Pcg64Mcg::seed_from_u64(1));
        let mut strong = Replica::new(node(8000), members(1), strong::Options::default(), durable, rng);
        strong.on_tick(&mut Out::default());
        assert_eq!(strong.bully().status().eligible, proven);
    }
}
