//! The names of the invariants: the log's invariants, and those that only the whole-node simulator checks.

pub(crate) use crate::check::log::rule::*;

pub(crate) const ONE_VALUE: &str = "all nodes learn the same value of an instance";
pub(crate) const RETIRED: &str = "a node neither votes nor learns in an instance that it has retired";
pub(crate) const SALVAGED: &str = "a flipped bit costs only the entries next to it";
pub(crate) const RESUMES: &str = "a repair keeps what it has received across elections";
pub(crate) const STORE: &str = "the store opens and writes unless its disk fails";
pub(crate) const COMPLETE: &str = "a revision is reported as compacted only if the call needs compacted changes";
pub(crate) const TIMESTAMPS: &str = "a register's timestamps skip at most once per start of a node";
pub(crate) const RESPONDS: &str = "every call gets a well-formed response by its deadline";
pub(crate) const LIMITS: &str = "a call beyond a limit is refused as too large";
pub(crate) const OVERLAY: &str = "an overlay returns only values that were set for the key without a definite fault";
pub(crate) const ATOMIC: &str = "a transfer changes both accounts or neither, as its response reports";
pub(crate) const BACKUP: &str = "a backup is the state at a revision that includes all acknowledged writes";
pub(crate) const LIVE: &str = "a majority with enough intact members makes progress";
pub(crate) const LIFETIME: &str = "a key has the TTL or session that its put has named";
pub(crate) const PAST: &str = "watches and key history report every change, with the value that it replaced";
pub(crate) const ACCOUNTED: &str = "the size of the key history includes all its values";
pub(crate) const CONFINED: &str = "a listing does not depend on keys outside its prefix";
pub(crate) const BOUNDED: &str = "a multicall stops reading at its limit";
pub(crate) const LAST_WRITER: &str = "the eventual board keeps an acknowledged write until a later one replaces it";
pub(crate) const ONE_PROCESS: &str = "a member is the process at its address";
pub(crate) const FORCED: &str = "a forced recovery gives one working cluster with a new ID";
pub(crate) const HARMLESS_START: &str =
    "a start that has not passed its directory check invalidates no other directory";
pub(crate) const NO_OLD_SOURCE: &str = "no node relies on a directory that a reachable member knows to be rolled back";
pub(crate) const LISTENS: &str = "a node that finds itself alone first listens for former peers";
pub(crate) const ONE_CLUSTER: &str = "only an operator creates a cluster";
pub(crate) const TRUE_ROLLBACK: &str = "no peer reports an intact directory as rolled back";
pub(crate) const NO_FALSE_ALARM: &str = "nodes with one history report no divergence";
pub(crate) const READY: &str = "a node that reports its state has the log, the instances and the registers";
pub(crate) const JOINS: &str = "a node becomes a member only after it has had all state";
pub(crate) const TRUE_FAULT: &str = "a definite fault is true of a state that was committed during the call";
pub(crate) const LEADER_CALLS: &str = "a member that can call a majority serves, even if nobody can call it";
pub(crate) const HEALTHY: &str = "if every member completes a linearizable read, every member completes a write";
pub(crate) const CALLABLE: &str = "a majority whose members can call each other serves, under a leader that stays";
pub(crate) const COPIES_KEPT: &str = "a ready member has the eventual board and its share of the hash table";
pub(crate) const POSTS_KEPT: &str = "a post on an intact member stays until a client deletes it";
