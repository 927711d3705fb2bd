//! The parameters of a simulated run. A trace header records them, so that the simulator can repeat the run.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::trace::Header;

/// A protocol that the simulation can test.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Protocol {
    /// Single-decree Paxos.
    #[default]
    Paxos,
    /// The replicated log with its elections and services.
    Log,
    /// Bully elections, together with the log epochs that they start.
    Bully,
    /// The eventually consistent board.
    Eventual,
    /// The quorum register.
    Register,
    /// The overlays: a distributed hash table, flooding and an index. The name `dht` is an alias for this protocol.
    Overlay,
    /// Two-phase commit.
    Tpc,
}

impl Protocol {
    /// All protocols.
    pub const ALL: [Self; 7] =
        [Self::Paxos, Self::Log, Self::Bully, Self::Eventual, Self::Register, Self::Overlay, Self::Tpc];

    /// The name for `--protocol`.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Paxos => "paxos",
            Self::Log => "log",
            Self::Bully => "bully",
            Self::Eventual => "eventual",
            Self::Register => "register",
            Self::Overlay => "overlay",
            Self::Tpc => "tpc",
        }
    }

    /// The default length of the fault phase in protocol steps: enough for clients to get many responses.
    #[must_use]
    pub const fn steps(self) -> u64 {
        match self {
            Self::Paxos | Self::Eventual | Self::Register | Self::Tpc => 1500,
            Self::Log => 6000,
            Self::Bully => 4000,
            Self::Overlay => 12_000,
        }
    }

    /// Whether this is the default.
    #[allow(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
    pub fn is_default(&self) -> bool {
        *self == Self::default()
    }

    /// The default options.
    #[must_use]
    pub fn options(self) -> Options {
        Options { protocol: self, nodes: None, steps: self.steps(), faults: Filter::default() }
    }
}

impl fmt::Display for Protocol {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for Protocol {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let names: Vec<&str> = Self::ALL.into_iter().map(Self::name).collect();
        Self::ALL
            .into_iter()
            .find(|protocol| protocol.name() == text || (*protocol, text) == (Self::Overlay, "dht"))
            .ok_or_else(|| format!("unknown protocol '{text}'; expected one of {}", names.join(", ")))
    }
}

/// The parameters of a run besides its seed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Options {
    /// The protocol under test: the clients call it, and its invariants are checked. The nodes run only the components
    /// that this protocol needs.
    pub protocol: Protocol,
    /// The number of nodes, at most `sim::MAX_NODES`; if absent, the seed selects 3, 4, 5 or 7.
    pub nodes: Option<u32>,
    /// The length of the fault phase in protocol steps.
    pub steps: u64,
    /// Selects which of the faults that the seed generates are actually injected.
    pub faults: Filter,
}

impl Options {
    /// The options that reproduce this run with its seed; `None` for a run of real nodes.
    #[must_use]
    pub fn of(header: &Header) -> Option<Self> {
        let protocol = header.protocol.as_deref().map_or_else(|| Ok(Protocol::default()), str::parse).ok()?;
        // A header read from a file may list more nodes than the simulator supports. The simulator then uses its
        // maximum.
        let nodes = header.founders.or_else(|| u32::try_from(header.nodes.len()).ok());
        Some(Self { protocol, nodes, steps: header.steps?, faults: header.faults.as_deref()?.parse().ok()? })
    }
}

impl Default for Options {
    fn default() -> Self {
        Protocol::Paxos.options()
    }
}

/// The kinds of faults. Each description ends with the points at which the fault may be injected.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fault {
    /// A message is lost. Each direction of each link has its own loss rate. May affect any message.
    Loss,
    /// A message arrives twice. May affect any message, except those that nodes never send twice
    /// ([`synod_protocol::strong::Message::is_sent_once`]).
    Duplication,
    /// A message is delayed, sometimes for very long. May affect any message.
    Delay,
    /// A message overtakes earlier messages on its link. May affect any message.
    Reorder,
    /// Links are cut, in one of the shapes of `sim::network::Shape`, and are restored after a while. May start at any
    /// tick.
    Cut,
    /// A node is suspended (SIGSTOP) and continues later; its messages wait. May start at any tick of a node.
    Pause,
    /// A node crashes, and loses some of its unsynced records. May happen at any tick of a node, and during any batch.
    Crash,
    /// A crash leaves an incomplete record, which recovery removes. May happen at any crash.
    Tear,
    /// A synced record is corrupted. The node detects this at startup, and recovers the lost state from its peers.
    /// May happen at any crash, if the other nodes can compensate for it.
    Rot,
    /// All or part of the disk is rolled back. May happen at any crash, if the other nodes can compensate for it.
    /// `sim::disk` describes which rollbacks the store detects.
    Stale,
    /// A sync is slow, and inputs that arrive meanwhile join the batch. May affect any batch.
    Sync,
    /// A node's clock stops for a while, or jumps ahead. May happen at any tick of a node.
    Clock,
    /// The lab restarts most of its nodes at once, with a new generation. May happen at any tick.
    Restart,
    /// The disk is lost, and the node restarts with an empty one. May happen at any crash, as long as the node can
    /// still query N - m + 1 other nodes with intact state.
    Wipe,
    /// A disk is full. Either the node runs on its reserved space for a while, or it fails to save a batch, reverts to
    /// its durable state, and is unavailable for a while. May affect any batch that has records to save.
    Full,
    /// Nodes omit their incarnation from messages, so no node notices a disk that was rolled
    /// back. Applies to the whole run. **Disabled unless requested by name**, because Paxos does not survive it.
    Unsaid,
}

impl Fault {
    /// All faults in the order of their indices.
    pub const ALL: [Self; Self::COUNT] = [
        Self::Loss,
        Self::Duplication,
        Self::Delay,
        Self::Reorder,
        Self::Cut,
        Self::Pause,
        Self::Crash,
        Self::Tear,
        Self::Rot,
        Self::Stale,
        Self::Sync,
        Self::Clock,
        Self::Restart,
        Self::Wipe,
        Self::Full,
        Self::Unsaid,
    ];
    /// The number of fault kinds.
    pub const COUNT: usize = 16;

    /// The name for `--faults`.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Loss => "loss",
            Self::Duplication => "duplication",
            Self::Delay => "delay",
            Self::Reorder => "reorder",
            Self::Cut => "cut",
            Self::Pause => "pause",
            Self::Crash => "crash",
            Self::Tear => "tear",
            Self::Rot => "rot",
            Self::Stale => "stale",
            Self::Sync => "sync",
            Self::Clock => "clock",
            Self::Restart => "restart",
            Self::Wipe => "wipe",
            Self::Full => "full",
            Self::Unsaid => "unsaid",
        }
    }

    /// The index in [`Self::ALL`].
    #[must_use]
    pub const fn index(self) -> usize {
        self as usize
    }
}

/// Selects which faults are injected. The occurrences of each kind of fault are numbered from 0 in each run, and only
/// those in the range `from..to` take effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Filter([(u32, u32); Fault::COUNT]);

impl Filter {
    /// The range of all occurrences.
    pub const ANY: (u32, u32) = (0, u32::MAX);

    /// No faults.
    pub const NONE: Self = Self([(0, 0); Fault::COUNT]);

    /// The enabled occurrences of a fault.
    #[must_use]
    pub const fn window(&self, fault: Fault) -> (u32, u32) {
        self.0[fault.index()]
    }

    /// The same filter with another range for one fault.
    #[must_use]
    pub const fn with(mut self, fault: Fault, window: (u32, u32)) -> Self {
        self.0[fault.index()] = window;
        self
    }

    /// Whether this occurrence of a fault is enabled.
    #[must_use]
    pub const fn lets(&self, fault: Fault, number: u32) -> bool {
        let (from, to) = self.0[fault.index()];
        from <= number && number < to
    }
}

impl Default for Filter {
    /// All faults that the protocols must survive.
    fn default() -> Self {
        Self([Self::ANY; Fault::COUNT]).with(Fault::Unsaid, (0, 0))
    }
}

impl fmt::Display for Filter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if *self == Self::default() {
            return f.write_str("all");
        }
        let words = Vec::from_iter(Fault::ALL.into_iter().filter_map(|fault| match self.window(fault) {
            (from, to) if from >= to => None,
            Self::ANY => Some(fault.name().to_owned()),
            (from, u32::MAX) => Some(format!("{}={from}..", fault.name())),
            (from, to) => Some(format!("{}={from}..{to}", fault.name())),
        }));
        if words.is_empty() { f.write_str("none") } else { f.write_str(&words.join(",")) }
    }
}

impl FromStr for Filter {
    type Err = String;

    /// Parses `all`, `none`, or names separated by commas; `crash=2..3` enables only the third crash.
    fn from_str(text: &str) -> Result<Self, String> {
        let mut filter = Self::NONE;
        for word in text.split(',') {
            let (name, window) = word.split_once('=').map_or((word, None), |(name, window)| (name, Some(window)));
            if window.is_none() && matches!(name, "all" | "none") {
                filter = if name == "all" { Self::default() } else { Self::NONE };
                continue;
            }
            let fault = Fault::ALL.into_iter().find(|fault| fault.name() == name).ok_or_else(|| {
                format!("unknown fault '{name}'; expected one of all, none, {}", Fault::ALL.map(Fault::name).join(", "))
            })?;
            let window = window.map_or(Some(Self::ANY), |window| {
                let (from, to) = window.split_once("..")?;
                Some((from.parse().ok()?, if to.is_empty() { u32::MAX } else { to.parse().ok()? }))
            });
            let window = window.ok_or_else(|| {
                format!("invalid range in '{word}'; for example, {name}=2..3 enables only the third occurrence")
            })?;
            filter = filter.with(fault, window);
        }
        Ok(filter)
    }
}

impl TryFrom<String> for Filter {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse()
    }
}

impl From<Filter> for String {
    fn from(filter: Filter) -> Self {
        filter.to_string()
    }
}
