//! What a method declares about its execution. The server derives its checks and its scheduling from this, and keeps no
//! list of method names.

use serde::Serialize;

/// The clause `where` of a method's definition. Nothing in it has a default.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Behavior {
    /// The state that the method reads or writes.
    pub uses: &'static [State],
    /// How its calls run in a multicall.
    pub batch: Batch,
    /// How long a call takes.
    pub runs: Runs,
    /// Whether its result may be cut.
    pub result: Extent,
}

/// A part of a node's state.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum State {
    /// What describes the process itself. It belongs to no cluster, and needs no database.
    Process,
    /// The faults, restarts and traces of a lab.
    Lab,
    /// The list of members. It can be changed even if the logs have diverged, because that may be the remedy.
    Members,
    /// The services on the replicated log.
    Log,
    /// The Paxos instances.
    Instances,
    /// The quorum registers.
    Registers,
    /// The eventual board, the overlays and the accounts.
    Leaderless,
    /// A copy of the other listed parts, which a node can give even after its database was deleted.
    Backup,
}

/// How the calls of a method run in a multicall that must keep its order.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Batch {
    /// The call is complete once its log entry is applied, so it shares a batch with all such calls.
    Append,
    /// Calls share a batch if each concerns another name.
    ByName,
    /// Calls share a batch, because the node keeps their order or they cannot affect each other.
    Shared,
    /// The call runs alone.
    Alone,
    /// The call takes effect without the driver, so it starts only after all earlier calls have ended.
    Immediate,
    /// Like `Immediate`, for a call that injects a fault which a restart clears.
    Fault,
    /// The call restarts or resets the lab, and runs alone.
    Restart,
}

/// How long a call takes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Runs {
    /// Like `Bounded`, for a frequent call that starts without blocking. The HTTP server's poller may start it.
    Quick,
    /// The call ends once its work is done, or at its deadline.
    Bounded,
    /// The call waits up to `wait_ms` for its outcome. It ends if its caller disconnects.
    Waits,
    /// The call waits up to `timeout_ms` for a change. It ends if its caller disconnects, and a full server may end it
    /// early.
    Polls,
}

/// Whether a result may be cut, and how it says so.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Extent {
    /// The result is never cut.
    Whole,
    /// A result that was cut has the member `more`. In an array, the last element has it.
    Page,
    /// The result is a part of a sequence, and names the position that it has reached.
    Cursor,
}

impl Behavior {
    /// For the messages between nodes, which the protocols screen themselves.
    pub const MESSAGE: Self = Self { uses: &[], batch: Batch::Shared, runs: Runs::Bounded, result: Extent::Whole };

    /// Whether the method uses any of these parts.
    #[must_use]
    pub fn uses_any(&self, states: &[State]) -> bool {
        self.uses.iter().any(|state| states.contains(state))
    }
}
