//! The sender identity that accompanies every message: its boot ID, and the incarnations that it knows.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use super::state::BootId;
use crate::cluster::Cluster;
use crate::types::{Malformed, NodeId, digits};

/// The sender's identity, which accompanies every message: its boot ID, and the incarnations it knows of other nodes.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct Identity {
    /// The sender's boot ID.
    pub life: BootId,
    /// The known incarnations of nodes that have lost state at least once.
    pub incarnations: BTreeMap<NodeId, u64>,
    /// The lab's count of restarts and resets in this generation, encoded as in [`crate::Record::Restart`].
    pub restarts: u64,
    /// The sender's view of its cluster. This field and the following ones are sent separately from the text form.
    pub cluster: Cluster,
    /// Whether the sender's start options name no other node.
    pub lacks_contacts: bool,
    /// How many batches the sender had synced when the message left.
    pub progress: u64,
    /// Whether the sender is a lab node.
    pub is_lab: bool,
    /// Set until the members have accepted the sender's data directory.
    pub directory_check: Option<DirectoryCheck>,
}

/// The mark of a process whose data directory the members have not accepted yet: see `host::directory`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum DirectoryCheck {
    /// The directory has state, but may be an old copy.
    Restart,
    /// The directory is empty, or has lost all its state. The real directory may still exist, for example on a disk
    /// that is not mounted.
    StateLoss,
}

impl fmt::Display for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.life.fmt(f)?;
        self.incarnations.iter().try_for_each(|(node, incarnation)| write!(f, " {node}:{incarnation}"))?;
        if self.restarts > 0 { write!(f, " restarts:{}", self.restarts) } else { Ok(()) }
    }
}

impl FromStr for Identity {
    type Err = Malformed;

    /// Parses `0.3.4711.120 8001:8589934599 restarts:2`.
    fn from_str(text: &str) -> Result<Self, Malformed> {
        let (text, restarts) = text.split_once(" restarts:").unwrap_or((text, "0"));
        let restarts = digits(restarts).ok_or_else(|| Malformed::new(restarts, "a restart count"))?;
        let mut words = text.split(' ');
        let life = words.next().unwrap_or_default().parse()?;
        let known = |word: &str| {
            let (node, incarnation) = word.split_once(':')?;
            Some((node.parse().ok()?, digits(incarnation)?))
        };
        let incarnations: Option<_> = words.map(known).collect();
        let incarnations = incarnations.ok_or_else(|| Malformed::new(text, "a boot ID followed by incarnations"))?;
        Ok(Self { life, incarnations, restarts, ..Self::default() })
    }
}

synod_api::types::encoding::as_text!(Identity);
