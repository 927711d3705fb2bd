//! Bootstrap, membership and recovery on real processes.
//!
//! - [`archive`]: chosen values outlive restarts, downtime, state loss and membership changes.
//! - [`bootstrap`]: a new cluster forms whatever is emptied before its first write, and keeps apart from other clusters.
//! - [`contacts`]: start options are addresses to contact, never the membership.
//! - [`readmission`]: a node that lost state votes again only when no acknowledged write can be lost by that.
//! - [`repair`]: state transfer and the repair of corrupt entries complete whenever a majority holds the data.
//! - [`latency`]: slow links and slow disks.
//! - [`replay`]: a repeated HTTP response does not count as a promise.
//! - [`replacement`]: all members are replaced, under load on every kind of state.
//! - [`mistakes`], [`disasters`]: single mistakes of an operator; forced recovery and restores.
//! - [`careless`]: generated sequences of them.
//!
//! [`proxy`] intercepts the calls between nodes.

mod archive;
mod bootstrap;
mod careless;
mod contacts;
mod disasters;
mod latency;
mod mistakes;
mod operator;
mod proxy;
mod readmission;
mod repair;
mod replacement;
mod replay;
