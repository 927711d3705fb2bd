//! Refuses to copy data from or to a cluster whose release lacks the methods for it.

use synod::rpc::system::Version;

/// The major and minor number of the oldest release that `backup`, `export` and `import` support.
const OLDEST: (u64, u64) = (0, 6);

/// Checks a node's release. The error says that `outcome` is the result, and what to do.
pub(super) fn check(version: &Version, outcome: &str) -> Result<(), String> {
    let release = &version.synod;
    if major_and_minor(release).is_some_and(|numbers| numbers >= OLDEST) {
        return Ok(());
    }
    let (major, minor) = OLDEST;
    Err(format!(
        "the cluster runs Synod {release}, and this program needs {major}.{minor}.0 or later; {outcome}; use the \
         program of release {release}, or upgrade the cluster"
    ))
}

fn major_and_minor(release: &str) -> Option<(u64, u64)> {
    let mut numbers = release.split('.');
    Some((numbers.next()?.parse().ok()?, numbers.next()?.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn releases_are_compared_as_numbers() {
        let is_supported =
            |release: &str| check(&Version { synod: release.into(), protocol: 1, process: 1 }, "").is_ok();
        for release in ["0.6.0", "0.10.0", "1.0.0-rc.1", env!("CARGO_PKG_VERSION")] {
            assert!(is_supported(release), "{release}");
        }
        for release in ["0.5.9", "0.1.0", "", "7"] {
            assert!(!is_supported(release), "{release}");
        }
    }
}
