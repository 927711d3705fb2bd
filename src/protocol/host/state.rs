//! The states of a node, as in `synod::guide::membership`.

use super::Host;
use crate::eventual::Eventual;
use crate::recovery::state::Part;

/// Only a voting node counts towards quorums.
///
/// | from | to | when |
/// |---|---|---|
/// | `Empty` | `Voting` | `--new`, or `synod init` finds all contacts empty and with the same list (bootstrap) |
/// | `Empty` | `Recovering` | `--join`, corruption at startup, or a peer has state or has seen this node before |
/// | `Empty` | `Recovering` | enough peers to readmit it have bootstrapped more than 3 s ago |
/// | `Voting` | `Recovering` | corruption at startup, or a peer has seen a later state of it |
/// | `Voting` | `Repairing` | log entries are corrupt at startup |
/// | `Recovering` | `Voting` | it is readmitted |
/// | `Repairing` | `Voting` | it has fetched the entries from any peers |
/// | `Repairing` | `Recovering` | no reachable node has the entries, and enough members respond to readmit it |
///
/// The state is that of the node's log, which determines the members. The other parts of the persistent state are
/// readmitted one by one, and only once the log votes. A sole member counts as recovering while it listens for former
/// peers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum State {
    /// The disk is empty. The node waits for a sign of its cluster, or for an operator to create one.
    Empty,
    /// The node may have lost promises or acceptances.
    Recovering,
    /// The log's promise and length are intact, but some entries are corrupt.
    Repairing,
    Voting,
}

impl Host {
    /// The node's current state. It is computed from the persistent state of the recovery protocol and the log, and is
    /// not stored itself.
    pub(super) fn state(&self) -> State {
        match self.log() {
            Some(log) if log.votes() => State::Voting,
            _ if self.recovery.is_blank() => State::Empty,
            Some(log) if log.durable().proven && !log.durable().gaps.is_empty() => State::Repairing,
            None if self.recovery.durable().forgotten.is_empty() => State::Voting,
            _ => State::Recovering,
        }
    }
}

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; a real node skips it.

impl Host {
    /// Whether this node *has its state*: the log, the Paxos instances and the registers. Only then does it count
    /// towards fault tolerance, so readiness, the addition of a member, the doctor and the alerts all depend on this.
    ///
    /// The eventual board and the overlays have no quorums: see [`Host::has_copies`].
    #[must_use]
    pub fn has_state(&self) -> bool {
        mutant!(ReadyWithLogAlone => return self.state() == State::Voting);
        self.state() == State::Voting && self.recovery.durable().has_acceptor_state()
    }

    /// Whether this node has the eventual board and its share of the hash table. A ready member needs them, because an
    /// operator may then wipe another node. A non-member holds neither.
    #[must_use]
    pub fn has_copies(&self) -> bool {
        mutant!(ReadyWithoutBoard => return !self.recovery.is_lost(Part::Overlay));
        let is_live = |peer| self.strong.as_ref().is_none_or(|strong| strong.bully().is_responsive(peer));
        !self.current_members().contains(self.id)
            || !self.recovery.is_lost(Part::Overlay)
                && self.protocol::<Eventual>().is_none_or(|it| it.has_board(is_live))
    }
}
