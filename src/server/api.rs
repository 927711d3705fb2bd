//! Parameter and result types of the RPC methods, for Rust programs that call a node. Each type is defined next to its
//! method, which documents its members.

pub use synod_protocol::eventual::methods::{BoardStatus, ChangeRow, Changes, EntryRow, ListOptions};
pub use synod_protocol::host::Problem;
pub use synod_protocol::method::AnswerOptions;
pub use synod_protocol::overlay::methods::{FingerRow, KeyAnswer, OverlayOptions, OwnRow, PointRow, RingAnswer};
pub use synod_protocol::paxos::limit::{ByteUsage, InstanceUsage};
pub use synod_protocol::paxos::methods::{
    Decided, DecidedOptions, DecisionOptions, DecisionRow, ListedDecisions, ProposeOptions, Proposed, Whose,
};
pub use synod_protocol::register::methods::{Quorum, ReadAnswer, RegisterOptions, Written};
pub use synod_protocol::service::board::methods::{BoardRow, BoardWatched, PostRow};
pub use synod_protocol::service::calls::{AnyWrote, Consistency, Freshness, ReadOptions, WriteOptions};
pub use synod_protocol::service::elections::LeaderAnswer;
pub use synod_protocol::service::endpoints::{EndpointRow, ListedEndpoints};
pub use synod_protocol::service::files::methods::{FileAnswer, FileRow, History};
pub use synod_protocol::service::kv::history::methods::{HistoryRow, KeyHistory, KeyOptions, Revision};
pub use synod_protocol::service::kv::limits::{KvLimits, KvLimitsChange, KvUsage, KvUsed};
pub use synod_protocol::service::kv::methods::{
    EventRow, Got, KeyRow, LimitsAnswer, LimitsChange, Listed, PreviousRow, WatchOptions, Watched,
};
pub use synod_protocol::service::locks::methods::{LockAnswer, LockOptions, LockRow};
pub use synod_protocol::service::outcome::OutcomeAnswer;
pub use synod_protocol::service::queues::methods::{ItemRow, ListedItems, ListedQueues, QueueRow};
pub use synod_protocol::service::reply::Wrote;
pub use synod_protocol::service::sessions::methods::{ListedSessions, Renewed, RenewedAll, SessionRow};
pub use synod_protocol::service::txn::methods::{CompareRow, OperationRow, TxnAnswer, TxnResult};
pub use synod_protocol::strong::backup::BackupChunk;
pub use synod_protocol::strong::methods::{AddOptions, ChangeOptions, Member, MembersAnswer};
pub use synod_protocol::strong::status::StrongStatus;

pub use crate::compat::in_api::*;
pub use crate::rpc::backup::LeaderlessChunk;
pub use crate::rpc::lab::{
    Cleared, GateRow, Healed, Held, LinkGroup, LinkRow, MAX_EVENTS, NextRow, Released, Switched, TracePage,
};
pub use crate::rpc::node::{ClockRow, InstanceRow, ProcessState, RestartOptions, Restarted, Status};
pub use crate::rpc::system::{FaultRow, Version};
