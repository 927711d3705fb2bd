//! Refuses to copy data from or to a cluster whose release lacks the methods for it.

use synod::rpc::system::Version;
use synod_api::release::Release;

/// Checks a node's release. The error says that `outcome` is the result, and what to do.
pub(super) fn check(version: &Version, outcome: &str) -> Result<(), String> {
    let release = &version.synod;
    if release.parse().is_ok_and(Release::is_supported) {
        return Ok(());
    }
    let oldest = Release::OLDEST_SUPPORTED;
    Err(format!(
        "the cluster runs Synod {release}, and this program needs {oldest} or later; {outcome}; use the \
         program of release {release}, or upgrade the cluster"
    ))
}
