//! What each RPC method of the protocols does: its checks and its plan. `synod-api` has the definitions, in modules of
//! the same names, and [`rpc`](crate::rpc) runs the plans and has the node's own methods.
//!
//! ```text
//! impl Method for Put {
//!     type Node = NodeInfo;
//!
//!     fn start(self, node: &NodeInfo, caller: &Caller<'_>) -> Result<Plan<Wrote>, Fault> { … }
//! }
//! ```
//!
//! Like the protocols, these modules are pure, so the simulator runs them too.

mod board;
mod cluster;
mod cursor;
mod elections;
mod endpoints;
mod eventual;
mod files;
mod history;
mod init;
mod kv;
mod locks;
mod outcome;
mod overlay;
mod pages;
mod paxos;
mod plan;
mod queues;
mod reads;
mod register;
mod sessions;
pub(crate) mod slots;
mod tpc;
mod txn;
pub(crate) mod writes;

pub(crate) use plan::disk_full;
pub use plan::{Caller, Method, NodeInfo, Plan, Runner, Topic, Watcher};
use synod_api::method::{Definition, Handler};
use synod_xmlrpc::Fault;

/// Handles a call of any method: checks its limits, and passes its plan to a runner.
pub struct Starter<'a, N, R> {
    /// The data about the node that the method needs.
    pub node: &'a N,
    /// The caller.
    pub caller: &'a Caller<'a>,
    /// What runs the method's plan.
    pub runner: R,
}

impl<M: Method, R: Runner> Handler<M, R::Started> for Starter<'_, M::Node, R> {
    fn handle(self, call: M) -> R::Started {
        let checked = call.check().and_then(|()| check_options(&call));
        self.runner.run(checked.and_then(|()| call.start(self.node, self.caller)))
    }
}

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; a real node skips it.

/// Options have limits too.
fn check_options(call: &impl Definition) -> Result<(), Fault> {
    synod_protocol::mutant!(OptionsUnlimited => return Ok(()));
    call.check_options()
}
