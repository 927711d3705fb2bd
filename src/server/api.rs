//! What methods take and return: the structs of the interface, for programs that call a node from Rust. Each is defined beside its
//! method, which says what its members mean.

pub use crate::compat::in_api::*;
pub use crate::protocol::eventual::methods::{BoardStatus, ChangeRow, Changes, EntryRow, ListOptions};
pub use crate::protocol::method::AnswerOptions;
pub use crate::protocol::overlay::methods::{FingerRow, KeyAnswer, OverlayOptions, OwnRow, PointRow, RingAnswer};
pub use crate::protocol::paxos::methods::{Decided, ProposeOptions, Proposed, Whose};
pub use crate::protocol::register::methods::{Quorum, ReadAnswer, RegisterOptions, Written};
pub use crate::protocol::service::board::methods::{BoardRow, BoardWatched, PostRow};
pub use crate::protocol::service::calls::{AnyWrote, Consistency, Freshness, ReadOptions, WriteOptions};
pub use crate::protocol::service::elections::LeaderAnswer;
pub use crate::protocol::service::endpoints::{EndpointRow, ListedEndpoints};
pub use crate::protocol::service::files::methods::{FileAnswer, FileRow, History};
pub use crate::protocol::service::kv::history::methods::{HistoryRow, KeyHistory, KeyOptions, Revision};
pub use crate::protocol::service::kv::limits::{KvLimits, KvLimitsChange, KvUsage, KvUsed};
pub use crate::protocol::service::kv::methods::{
    EventRow, Got, KeyRow, LimitsAnswer, LimitsChange, Listed, PreviousRow, WatchOptions, Watched,
};
pub use crate::protocol::service::locks::methods::{LockAnswer, LockOptions, LockRow};
pub use crate::protocol::service::outcome::OutcomeAnswer;
pub use crate::protocol::service::queues::methods::{ItemRow, ListedItems, ListedQueues, QueueRow};
pub use crate::protocol::service::reply::Wrote;
pub use crate::protocol::service::sessions::methods::{ListedSessions, Renewed, RenewedAll, SessionRow};
pub use crate::protocol::service::txn::methods::{CompareRow, OperationRow, TxnAnswer, TxnResult};
pub use crate::protocol::strong::backup::BackupChunk;
pub use crate::protocol::strong::methods::{AddOptions, ChangeOptions, Member, MembersAnswer};
pub use crate::protocol::strong::status::StrongStatus;
pub use crate::rpc::lab::{
    Cleared, GateRow, Healed, Held, LinkGroup, LinkRow, MAX_EVENTS, NextRow, Released, Switched, TracePage,
};
pub use crate::rpc::node::{ClockRow, InstanceRow, ProcessState, RestartOptions, Restarted, Status};
pub use crate::rpc::system::{FaultRow, Version};
