//! Bootstrap, membership and recovery on real processes.
//!
//! - [`archive`]: chosen values outlive restarts, downtime, state loss and membership changes.
//! - [`bootstrap`]: a new cluster forms even if nodes are wiped before its first write, and never mixes with another.
//! - [`contacts`]: start options are addresses to contact, never the membership.
//! - [`readmission`]: a node that lost state votes again only when its vote cannot lose an acknowledged write.
//! - [`readiness`]: "ready", "healthy" and "a member" imply that a node has all state.
//! - [`repair`]: state transfer and the repair of corrupt entries complete whenever a majority holds the data.
//! - [`latency`]: slow links and slow disks.
//! - [`replay`]: a repeated HTTP response does not count as a promise.
//! - [`replacement`]: all members are replaced, under load on every kind of state.
//! - [`mistakes`], [`disasters`]: single mistakes of an operator; forced recovery and restores.
//! - [`paths`]: a start with a wrong or missing path is refused or harmless.
//! - [`directories`]: a node's real directory stays usable after a start on an empty directory or an old copy.
//! - [`survivors`]: forced recovery in clusters with learners and joined members.
//! - [`procedures`]: every procedure of the manual keeps every acknowledged write.
//! - [`careless`]: random sequences of operator mistakes.
//!
//! [`writes`] writes and checks data in bulk.

mod archive;
mod bootstrap;
mod careless;
mod contacts;
mod directories;
mod disasters;
mod distance;
mod latency;
mod mistakes;
mod operator;
mod paths;
mod procedures;
mod readiness;
mod readmission;
mod repair;
mod replacement;
mod replay;
mod survivors;
mod writes;
