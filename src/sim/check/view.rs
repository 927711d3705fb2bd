//! A summary of a node's state, by which checkers notice changes.

use std::fmt;

use synod_protocol::host::Host;
use synod_protocol::recovery::state::Part;
use synod_protocol::strong::Replica;
use synod_protocol::types::Ballot;

/// A node's stage of recovery.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Health {
    /// The node has no state, and has found no sign of a cluster.
    #[default]
    Empty,
    /// The node has lost state, and waits for recovery responses.
    Recovering,
    /// The node fetches the log that the recovery responses named.
    Restoring,
    /// The log has corrupt entries.
    Gaps,
    Voting,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct View {
    pub(crate) health: Health,
    pub(crate) is_acceptor_intact: bool,
    /// What the node reports in its status and its readiness probe.
    pub(crate) has_state: bool,
    pub(crate) incarnation: u64,
    pub(crate) promised: Option<Ballot>,
    /// The accepted epoch, and the length of the log on disk.
    pub(crate) rank: (Option<Ballot>, u64),
    pub(crate) committed: u64,
    pub(crate) applied: u64,
    pub(crate) snapshot: u64,
    pub(crate) leads: Option<Ballot>,
    pub(crate) campaigns: Option<Ballot>,
    pub(crate) is_member: bool,
    pub(crate) is_fetching: bool,
    pub(crate) has_partial_repair: bool,
    pub(crate) is_changing: bool,
    pub(crate) is_in_handoff: bool,
    pub(crate) has_responses: bool,
}

pub(crate) const fn replicated(host: &Host) -> &Replica {
    host.strong().expect("the node runs the replicated log")
}

impl View {
    pub(crate) fn of(host: &Host) -> Self {
        let (log, recovery) = (replicated(host).log(), host.recovery());
        let durable = log.durable();
        let health = match () {
            () if recovery.is_blank() => Health::Empty,
            () if recovery.is_lost(Part::Log) => Health::Recovering,
            () if !durable.proven => Health::Restoring,
            () if !durable.gaps.is_empty() => Health::Gaps,
            () => Health::Voting,
        };
        Self {
            health,
            is_acceptor_intact: !recovery.is_lost(Part::Single) && !recovery.is_lost(Part::Register),
            has_state: host.has_state(),
            incarnation: host.identity().life.incarnation,
            promised: durable.promised,
            rank: (durable.accepted, log.handed_out()),
            committed: durable.committed,
            applied: replicated(host).applied(),
            snapshot: durable.snapshot.as_ref().map_or(0, |snapshot| snapshot.slot),
            leads: log.leads(),
            campaigns: log.campaigns(),
            is_member: replicated(host).is_member(),
            is_fetching: log.is_fetching(),
            has_partial_repair: log.has_partial_repair(),
            is_changing: durable.is_changing(),
            is_in_handoff: host.acceptors().previous.is_some(),
            has_responses: recovery.logs().next().is_some(),
        }
    }

    fn flags(&self) -> [(bool, &'static str); 8] {
        [
            (self.leads.is_some(), "leader"),
            (self.campaigns.is_some(), "candidate"),
            (!self.is_member, "not a member"),
            (self.is_fetching, "fetching"),
            (self.is_changing, "changing members"),
            (self.is_in_handoff, "in a handoff"),
            (self.has_responses, "has responses"),
            (!self.is_acceptor_intact, "acceptor recovering"),
        ]
    }

    /// The node's role and recovery flags as a bit set, for measuring state coverage.
    pub(crate) fn class(&self) -> u16 {
        self.flags().iter().fold(self.health as u16, |class, (is_set, _)| class << 1 | u16::from(*is_set))
    }
}

impl fmt::Display for View {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { health, incarnation, promised, rank: (accepted, length), committed, snapshot, .. } = self;
        let [promised, accepted] = [promised, accepted].map(|epoch| crate::check::shown(*epoch));
        write!(f, "{health:?}, incarnation {incarnation:x}, promised {promised}, accepted {accepted}, ")?;
        write!(f, "length {length}, committed {committed}, snapshot {snapshot}")?;
        self.flags().iter().filter(|(is_set, _)| *is_set).try_for_each(|(_, name)| write!(f, ", {name}"))
    }
}
