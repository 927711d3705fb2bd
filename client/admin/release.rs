//! Refuses to copy data from or to a cluster whose release lacks the methods for it.

use synod::rpc::system::Version;
use synod_api::release::Release;

/// Checks that a node's release is at least `oldest`. The error says that `outcome` is the result, and what to do.
pub(super) fn check(version: &Version, oldest: Release, outcome: &str) -> Result<(), String> {
    let release = &version.synod;
    if release.parse().is_ok_and(|release: Release| release >= oldest) {
        return Ok(());
    }
    Err(format!(
        "the cluster runs Synod {release}, and this command needs {oldest} or later; {outcome}; use the \
         program of release {release}, or upgrade the cluster"
    ))
}
