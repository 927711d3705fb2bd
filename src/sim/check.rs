//! Checks a run: for each protocol there is a [`Subject`], which acts as its clients and checks its invariants.
//!
//! The world reports every event to every subject, through the hooks below; a subject that returns [`BrokenInvariant`]
//! ends the run. A subject has a global view: all messages, all disks, and every boot of every node.

/// Names the invariants that hold after every step, and lists them in `ALL`.
macro_rules! rules {
    ($($name:ident = $words:literal;)*) => {
        $(pub(crate) const $name: &str = $words;)*
        pub(crate) const ALL: &[&str] = &[$($name),*];
    };
}

pub(super) mod bully;
pub(super) mod eventual;
pub(super) mod log;
pub(super) mod overlay;
pub(super) mod paxos;
pub(super) mod register;
#[cfg(test)]
mod tests;
pub(super) mod tpc;
pub(super) mod view;

use std::fmt;
use std::ops::{Deref, DerefMut};
use std::sync::Arc;

use rand_pcg::Pcg64Mcg;
use synod_history::{self as history, History, check_alone};
use synod_protocol::ask::ClientRequest;
use synod_protocol::durable::Durable;
use synod_protocol::host::{Host, Sender};
use synod_protocol::recovery::state::Part;
use synod_protocol::service::command::Command;
use synod_protocol::types::{Instance, NodeId, RequestId};
use synod_protocol::{self as protocol, Effect, Event, Message, Record, registry, strong};

use super::disk::DiskFaultEffects;
use super::manual::Request;
use super::report::Tally;

/// A violated invariant.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct BrokenInvariant {
    /// The invariant's name. It contains no details of the run, so violations can be compared by name.
    pub(super) rule: String,
    /// The node that violated it, and how.
    pub(super) what: String,
}

/// A pseudo-invariant. It ends a run without a violation when a fault occurs that the guarantees do not cover.
pub(super) const UNDETECTABLE: &str = "no fault is undetectable";

/// The result of a hook.
pub(super) type Verdict = Result<(), BrokenInvariant>;

/// Checks a condition; `what` is called only if it fails.
pub(super) fn ensure(holds: bool, rule: &str, what: impl FnOnce() -> String) -> Verdict {
    #[cfg(test)]
    tests::mark_evaluated(rule);
    if holds { Ok(()) } else { Err(BrokenInvariant { rule: rule.to_owned(), what: what() }) }
}

/// Formats a ballot or a value for messages.
pub(super) fn shown(what: Option<impl ToString>) -> String {
    what.map_or_else(|| "nothing".to_owned(), |what| what.to_string())
}

/// The deadline of a call in an interactive run, in ticks.
const MANUAL_TICKS: u64 = 200;

/// The budget for checking the history of a key or a register, in model steps.
pub(super) const BUDGET: u64 = 40_000;

/// Checks at the end of a run that what clients saw is linearizable; `rule` is that invariant.
fn is_linearizable(seen: Vec<history::Event>, rule: &str, tally: &mut Tally) -> Verdict {
    let history = match History::from_events(seen) {
        Ok(history) => history,
        Err((at, error)) => return ensure(false, rule, || format!("event {at}: {error}")),
    };
    let report = check_alone(&history, BUDGET);
    let undecided = report.undecided().count() as u64;
    tally.undecided += undecided;
    if undecided == 0 {
        tally.linearized += history.count() as u64;
    }
    let witness = report.witnesses().next();
    ensure(witness.is_none(), rule, || shown(witness))
}

/// A client's call at a node.
#[derive(Debug, Clone)]
pub(super) enum Call {
    /// A call that involves other nodes, with a deadline in ticks.
    Ask { request: RequestId, ask: ClientRequest, deadline_ticks: u64 },
    /// Reads the node's state of an instance.
    Tell(Instance),
    /// Starts an election, even if there is a coordinator.
    Elect,
    /// Switches a lab node to the textbook election, or back.
    Textbook(bool),
    /// Transfers leadership to a node.
    Transfer(NodeId),
    /// An operation on the node's eventual board.
    Board(BoardCall),
    /// Opens an account on the node.
    Open { account: Arc<str>, balance: i64 },
}

/// A client's operation on an eventual board. `pick` selects one of the entries that the node shows.
#[derive(Debug, Clone)]
pub(super) enum BoardCall {
    /// Adds a post.
    Post { text: String },
    /// Replaces the text of an entry.
    Modify { pick: u64, text: String },
    /// Deletes an entry.
    Delete { pick: u64 },
}

impl fmt::Display for Call {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Ask { request, ask, deadline_ticks } => {
                write!(f, "call {}, within {deadline_ticks} ticks: ", request.0)?;
                let ClientRequest::Command { command, .. } = ask else { return write!(f, "{ask:?}") };
                match Command::decode(command) {
                    Ok(Command { request: Some(key), action, .. }) => {
                        write!(f, "{action:?} as {}/{}", key.client, key.sequence)
                    }
                    Ok(command) => write!(f, "{:?}", command.action),
                    Err(error) => write!(f, "{error}"),
                }
            }
            Self::Tell(instance) => write!(f, "Tell({instance:?})"),
            Self::Elect => f.write_str("elect"),
            Self::Textbook(on) => f.write_str(if *on { "elect textbook" } else { "elect default" }),
            Self::Transfer(node) => write!(f, "transfer to {node}"),
            Self::Open { account, balance } => write!(f, "open account {account} with {balance}"),
            Self::Board(call) => write!(f, "{call:?}"),
        }
    }
}

/// A node, with its boot number, generation and incarnation.
#[derive(Debug, Clone, Copy)]
pub(super) struct NodeIdentity {
    pub(super) node: NodeId,
    /// The number of the node's starts.
    pub(super) starts: u64,
    /// The generation at the reported step.
    pub(super) generation: u64,
    /// The node's incarnation at the reported step. It may be outdated: a node can lose its state while a message waits
    /// for a disk sync.
    pub(super) incarnation: u64,
}

/// The subjects of a world.
#[derive(Debug, Clone)]
pub(super) struct Subjects {
    all: Vec<Box<dyn Subject>>,
    /// Whether the run continues after a violation, without further checks.
    keep_going: bool,
    /// The first violation of a run that continues after violations.
    pub(super) broken: Option<BrokenInvariant>,
}

impl Subjects {
    pub(super) const fn new(all: Vec<Box<dyn Subject>>) -> Self {
        Self { all, keep_going: false, broken: None }
    }

    /// Switches to an interactive run, which continues after a violation to show its consequences.
    pub(super) fn take_over(&mut self) {
        self.keep_going = true;
        self.all.iter_mut().for_each(|subject| subject.take_over());
    }

    /// Calls a hook of each subject.
    pub(super) fn check(&mut self, mut hook: impl FnMut(&mut dyn Subject) -> Verdict) -> Verdict {
        if self.broken.is_none() {
            match self.all.iter_mut().try_for_each(|subject| hook(&mut **subject)) {
                Err(broken) if self.keep_going => self.broken = Some(broken),
                verdict => return verdict,
            }
        }
        Ok(())
    }
}

impl Deref for Subjects {
    type Target = Vec<Box<dyn Subject>>;

    fn deref(&self) -> &Self::Target {
        &self.all
    }
}

impl DerefMut for Subjects {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.all
    }
}

/// Lets a world be copied with its subjects.
pub(super) trait BoxedClone {
    fn boxed_clone(&self) -> Box<dyn Subject>;
}

impl<S: Subject + Clone + 'static> BoxedClone for S {
    fn boxed_clone(&self) -> Box<dyn Subject> {
        Box::new(self.clone())
    }
}

impl Clone for Box<dyn Subject> {
    fn clone(&self) -> Self {
        (**self).boxed_clone()
    }
}

/// A protocol under test.
pub(super) trait Subject: fmt::Debug + BoxedClone + Send + Sync {
    /// The true time has advanced.
    fn set_time(&mut self, _now_ms: u64) {}

    /// The options for the election, the log and the services; `None` if the nodes do not run these protocols.
    fn replicated(&self) -> Option<strong::Options> {
        None
    }

    /// The options for the protocols in the registry. A node runs a protocol only if its options are set.
    fn registry(&self) -> registry::Options {
        registry::Options::default()
    }

    /// Whether the protocols use notifications that a peer's process has exited.
    fn detects_exits(&self) -> bool {
        self.replicated().is_some()
    }

    /// Whether the nodes start as a new cluster; otherwise they probe each other to find out.
    fn is_new(&self) -> bool {
        true
    }

    /// Whether progress needs every node, so that all must be healed at once.
    fn needs_all(&self) -> bool {
        false
    }

    /// The parts of a node's persistent state that its disk may lose.
    fn parts(&self) -> &'static [Part];

    /// Whether these nodes must make progress once they are healed. That requires a majority of the current members.
    fn must_progress(&self, _core: &[NodeId]) -> bool {
        true
    }

    /// Whether `node`, which is down, could recover from its peers after losing its state.
    fn may_lose_state(&self, _node: NodeId) -> bool {
        true
    }

    /// Whether the cluster survives the loss of the disk of `node`, which is down. `hosts` are the running nodes.
    fn may_lose_disk(&self, _node: NodeId, _hosts: &[&Host]) -> bool {
        true
    }

    /// A node starts with `disk` after a disk fault.
    fn on_loss(&mut self, _node: NodeId, _disk: &Durable, _harmed: DiskFaultEffects) {}

    /// Returns the client call for this tick of the fault phase, if any, and the node to call. The call must depend
    /// only on `rng`, so that removing faults from a run does not change the calls.
    fn next_call(&mut self, members: &[NodeId], rng: &mut Pcg64Mcg) -> Option<(NodeId, Call)>;

    /// Faults have ended for a majority; from now on `next_probe` generates the calls.
    fn on_heal(&mut self);

    /// Returns the client call for this tick of the liveness phase, if any. These calls test that the healed nodes make
    /// progress.
    fn next_probe(&mut self, core: &[NodeId], rng: &mut Pcg64Mcg) -> Option<(NodeId, Call)>;

    /// Whether these nodes have made all the required progress; the error describes what is missing.
    fn check_converged(&self, core: &[&Host]) -> Result<(), String>;

    /// Called when a client's call cannot be delivered because the node is down.
    fn call_undeliverable(&mut self, _call: &Call) {}

    /// A call reaches a node.
    fn on_call(&mut self, _who: NodeIdentity, _call: &Call) {}

    /// A message reaches a node, which has not processed it yet.
    fn on_receive(&mut self, _who: NodeIdentity, _sender: Sender, _message: &Message) {}

    /// A step has produced this effect, which is not carried out yet.
    fn on_effect(&mut self, _who: NodeIdentity, _host: &Host, _effect: &Effect) -> Verdict {
        Ok(())
    }

    /// A node has taken a step.
    fn on_step(&mut self, _who: NodeIdentity, _host: &Host) -> Verdict {
        Ok(())
    }

    /// A node is idle: it has no effects waiting for a disk sync.
    fn on_idle(&mut self, _who: NodeIdentity, _host: &Host) -> Verdict {
        Ok(())
    }

    /// Records of a node have become durable, each with its generation.
    fn on_save(&mut self, _node: NodeId, _records: &[(u64, Record)]) -> Verdict {
        Ok(())
    }

    /// A message leaves a node for another, or reaches the node itself after a delay; `disk` is the durable state.
    fn on_send(&mut self, _who: NodeIdentity, _message: &Message, _disk: &Durable) -> Verdict {
        Ok(())
    }

    /// The node reports an event to its driver; `disk` is the durable state.
    fn on_event(&mut self, _who: NodeIdentity, _event: &Event, _disk: &Durable) -> Verdict {
        Ok(())
    }

    /// A client gets the answer to its call.
    fn on_answer(
        &mut self,
        _who: NodeIdentity,
        _instance: &Instance,
        _known: Option<&protocol::durable::InstanceState>,
        _disk: &Durable,
    ) -> Verdict {
        Ok(())
    }

    /// A node has crashed; unsynced data may be lost.
    fn on_crash(&mut self, _node: NodeId) {}

    /// A node has restarted from its disk.
    fn on_restart(&mut self, _who: NodeIdentity, _host: &Host) -> Verdict {
        Ok(())
    }

    /// The run has ended.
    fn on_run_end(&mut self) -> Verdict {
        Ok(())
    }

    /// The names of the invariants that are checked after every step.
    fn rules(&self) -> &'static [&'static str] {
        &[]
    }

    /// The call for a request in an interactive run; `None` if the protocol has no such request.
    fn call_for(&mut self, _node: NodeId, _request: &Request) -> Option<Call> {
        None
    }

    /// Before an interactive run starts: makes [`Subject::registry`] return the default options instead of the seed's.
    fn use_defaults(&mut self) {}

    /// The run becomes interactive, so liveness is no longer checked.
    fn take_over(&mut self) {}

    /// Adds the subject's counts at the end of a run.
    fn count(&self, _tally: &mut Tally) {}
}
