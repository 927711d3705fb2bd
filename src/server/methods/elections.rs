//! Elections among clients, on top of locks.

use synod_api::calls::Wrote;
use synod_api::elections::{Campaign, Leader, LeaderAnswer, Observe, Resign};
use synod_api::locks::{LockAnswer, Release};
use synod_protocol::ask::ClientRequest;
use synod_protocol::service::locks::Share;
use synod_protocol::strong::Replica;
use synod_xmlrpc::Fault;

use super::locks::waiting::{LockRequest, held_for_ms};
use super::plan::{Caller, Method, NodeInfo, Plan, Topic, deadline, timeout};
use super::reads::{after_read, read, watch_log};

impl Method for Campaign {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, caller: &Caller<'_>) -> Result<Plan<LockAnswer>, Fault> {
        let Self { name, candidate: owner, ttl_ms, wait_ms, options } = self;
        LockRequest { name, owner, ttl_ms, share: Share::Alone }.take(wait_ms, options, node_info, caller)
    }
}

impl Method for Resign {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, caller: &Caller<'_>) -> Result<Plan<Wrote>, Fault> {
        let Self { name, candidate: owner, token, options } = self;
        Release { name, owner, token, options }.start(node_info, caller)
    }
}

fn leader_of(strong: &Replica, name: &str) -> LeaderAnswer {
    let lock = strong.services().lock_holder(name);
    lock.map_or_else(LeaderAnswer::default, |lock| LeaderAnswer {
        leader: Some(lock.owner.to_string()),
        token: Some(lock.token),
        led_for_ms: held_for_ms(strong, &lock),
    })
}

impl Method for Leader {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, _: &Caller<'_>) -> Result<Plan<LeaderAnswer>, Fault> {
        let Self { name, options } = self;
        read(options, node_info, move |strong, _| Ok(leader_of(strong, &name)))
    }
}

impl Method for Observe {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, _: &Caller<'_>) -> Result<Plan<LeaderAnswer>, Fault> {
        let Self { name, token, timeout_ms } = self;
        let (node_info, for_ticks, topic) = (*node_info, timeout(timeout_ms)?, Topic::Lock(name.clone()));
        let check = move |strong: &Replica, last: bool| {
            let answer = leader_of(strong, &name);
            (last || answer.token.unwrap_or(0) != token).then(|| Plan::Answer(Ok(answer)))
        };
        // Starts with a linearizable read, so that this node's state is at least as recent as any leader that the
        // caller has seen.
        Ok(after_read(node_info, ClientRequest::Read, deadline(None)?, "nothing was read", move |_| {
            Ok(watch_log(topic, for_ticks, check))
        }))
    }
}
