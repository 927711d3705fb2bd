//! Why a node takes no operation of a client.

use super::state::Stamp;

/// Why an operation was refused; nothing has changed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// The entry does not exist on this node, or was deleted.
    #[error("there is no entry {id} on the eventual board of this node")]
    Unknown {
        /// The id.
        id: Stamp,
    },
    /// The text is too long.
    #[error("the text has {bytes} bytes, and may have {most}")]
    TooLarge {
        /// Its length.
        bytes: usize,
        /// The greatest length allowed.
        most: usize,
    },
    /// The board is full.
    #[error("the eventual board of this node is full: it holds {entries} entries with {bytes} bytes")]
    Full {
        /// The number of entries, including deleted ones that some member does not know to be deleted.
        entries: usize,
        /// The total size of the texts.
        bytes: usize,
    },
    /// This node has heard of operations of its own that it does not remember.
    #[error("this node has lost some of its memory of the eventual board, and must be told it by another node first")]
    Forgetful,
    /// This node has joined, and no other node has sent it the board yet.
    #[error("this node has just joined the cluster, and must be told the eventual board by another member first")]
    Newcomer,
    /// This node has no memory of the board: it is new or has lost its memory, and cannot tell which.
    #[error(
        "the memory of this node is new or was lost, and other members must tell it first what is on the eventual board"
    )]
    Blank,
    /// The same, and there is no other member to ask.
    #[error(
        "the memory of this node is new or was damaged, and there is no other member to tell it what was on the eventual \
         board; if this stays so, 'synod recover' gives that up"
    )]
    Alone,
    /// This node is no member of the cluster.
    #[error("this node is no member of the cluster, so it has no part in the eventual board")]
    NoMember,
    /// The clocks are exhausted.
    #[error("the logical clock of this node has been driven to its end")]
    Spent,
}
