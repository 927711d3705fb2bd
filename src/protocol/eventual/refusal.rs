//! Reasons for rejecting a client operation.

use super::state::Stamp;

/// Why an operation was refused; nothing has changed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// The entry does not exist on this node, or was deleted.
    #[error("no entry {id} on this node's eventual board")]
    Unknown {
        /// The id.
        id: Stamp,
    },
    /// The text is too long.
    #[error("the text has {bytes} bytes; the limit is {most}")]
    TooLarge {
        /// The length of the text.
        bytes: usize,
        /// The maximum length.
        most: usize,
    },
    /// The board is full.
    #[error("this node's eventual board is full: {entries} entries, {bytes} bytes")]
    Full {
        /// The number of entries, tombstones included.
        entries: usize,
        /// The total size of the texts.
        bytes: usize,
    },
    /// This node has lost some of its own operations, and has not yet recovered them from its peers.
    #[error("this node has lost eventual board state and must first recover it from another node")]
    Forgetful,
    /// This node has joined, and no other node has sent it the board yet.
    #[error("this node has just joined the cluster and must first receive the eventual board from another member")]
    Newcomer,
    /// This node has no board state. It is either new or has lost its state, and it cannot tell which.
    #[error("this node is new or has lost state, and must first receive the eventual board from other members")]
    Blank,
    /// Like [`Self::Blank`], but there is no other member to recover from.
    #[error(
        "this node's state is new or corrupt, and there is no other member to recover the eventual board from; \
         'synod doctor' prints what to do"
    )]
    Alone,
    /// This node is not a member of the cluster.
    #[error("this node is not a cluster member, so it does not replicate the eventual board")]
    NoMember,
    /// The logical clock has reached its maximum, so no new stamp can be issued.
    #[error("this node's logical clock is exhausted")]
    Spent,
}
