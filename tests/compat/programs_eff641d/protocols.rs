//! Drives the protocols without a network.

use std::time::Duration;

use rand_pcg::Pcg64Mcg;
use synod::node::driver::TICK;
use synod::protocol::Out;
use synod::protocol::durable::Durable;
use synod::protocol::log::state::DurableState;
use synod::protocol::log::{self, Log};
use synod::protocol::paxos::{self, Paxos, Proposal};
use synod::protocol::quorum::Members;
use synod::protocol::types::{Ballot, Instance, NodeId, RequestId, Value};

fn propose(id: NodeId, members: Members, peer: NodeId) -> Out {
    let options = paxos::Options {
        ballot_ticks: 50,
        max_pause_ticks: 20,
        learn_ticks: 100,
        max_instances: 1000,
        thrifty: false,
        finish_ticks: None,
        fast: false,
        archive: false,
    };
    let mut paxos = Paxos::new(id, members, options, Durable::default(), Pcg64Mcg::new(1));
    let mut out = Out::default();
    let proposal =
        Proposal { instance: Instance::default(), value: Value::new("<int>5</int>"), impatient: 0, ballot_ticks: None };
    let deadline_ticks = Duration::from_secs(5).div_duration_f64(TICK) as u64;
    paxos.propose(RequestId(1), proposal, deadline_ticks, &mut out);
    let prepare = paxos::Message::Prepare { instance: Instance::default(), ballot: Ballot { round: 2, node: peer } };
    paxos.on_message(peer, prepare, &mut out);
    paxos.on_tick(&mut out);
    out
}

fn campaign(id: NodeId, members: Members, responses: Vec<(NodeId, log::Message)>, out: &mut Out) -> Option<Ballot> {
    let options = log::Options {
        batch_entries: 100,
        batch_bytes: 1 << 20,
        window: 4,
        thrifty: false,
        campaign_ticks: 100,
        resend_ticks: 20,
        idle_ticks: 10,
        newcomer_ticks: 500,
        tail: 1000,
    };
    let mut log = Log::new(id, members, options, DurableState::default());
    log.campaign(out);
    for (from, message) in responses {
        log.on_message(from, message, out);
    }
    log.on_tick(out);
    log.flush(out);
    log.leads()
}
