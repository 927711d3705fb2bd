//! Parameter and result types of the RPC methods, for Rust programs that call a node. Each type is defined next to its
//! method, which documents its members.

pub use synod_api::board::{BoardRow, BoardWatched, PostRow};
pub use synod_api::calls::{AnyWrote, Consistency, Freshness, ReadOptions, WriteOptions, Wrote};
pub use synod_api::cluster::{AddOptions, BackupChunk, ChangeOptions, Member, MembersAnswer, StrongStatus};
pub use synod_api::elections::LeaderAnswer;
pub use synod_api::endpoints::{EndpointRow, ListedEndpoints};
pub use synod_api::eventual::{BoardStatus, ChangeRow, Changes, EntryRow, ListOptions};
pub use synod_api::files::{FileAnswer, FileRow, History};
pub use synod_api::history::{HistoryRow, KeyHistory, KeyOptions, Revision};
pub use synod_api::kv::{
    EventRow, Got, KeyRow, LimitsAnswer, LimitsChange, Listed, PreviousRow, WatchOptions, Watched,
};
pub use synod_api::locks::{LockAnswer, LockOptions, LockRow};
pub use synod_api::method::AnswerOptions;
pub use synod_api::outcome::OutcomeAnswer;
pub use synod_api::overlay::{FingerRow, KeyAnswer, OverlayOptions, OwnRow, PointRow, RingAnswer};
pub use synod_api::pages::{PageStart, all_rows, each_row};
pub use synod_api::paxos::{
    Decided, DecidedOptions, DecisionOptions, DecisionRow, ListedDecisions, ProposeOptions, Proposed, Whose,
};
pub use synod_api::queues::{ItemRow, ListedItems, ListedQueues, QueueRow};
pub use synod_api::register::{Quorum, ReadAnswer, RegisterOptions, Written};
pub use synod_api::sessions::{ListedSessions, Renewed, RenewedAll, SessionRow};
pub use synod_api::txn::{CompareRow, OperationRow, TxnAnswer, TxnResult};
pub use synod_protocol::host::Problem;
pub use synod_protocol::paxos::limit::{ByteUsage, InstanceUsage};
pub use synod_protocol::service::kv::limits::{KvLimits, KvLimitsChange, KvUsage, KvUsed};

pub use crate::rpc::backup::LeaderlessChunk;
pub use crate::rpc::lab::{
    Cleared, GateRow, Healed, Held, LinkGroup, LinkRow, MAX_EVENTS, NextRow, Released, Switched, TracePage,
};
pub use crate::rpc::node::{ClockRow, InstanceRow, ProcessState, RestartOptions, Restarted, Status};
pub use crate::rpc::system::{FaultRow, Version};
pub use crate::rpc::unreplicated::UnreplicatedChunk;
