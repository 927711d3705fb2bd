//! Release numbers, and the oldest release that this one works with.

use std::fmt;
use std::str::FromStr;

use crate::types::Malformed;

/// How to upgrade a cluster that runs a release before [`Release::OLDEST_SUPPORTED`].
pub const UPGRADE_PROCEDURE: &str =
    "stop all nodes, replace the binary on each, and start them again (see 'synod help upgrading')";

/// The number of a release, such as `0.7.0`. Later releases compare greater.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Release([u32; 3]);

impl Release {
    /// The release of this program.
    pub const CURRENT: Self = Self([
        number(env!("CARGO_PKG_VERSION_MAJOR")),
        number(env!("CARGO_PKG_VERSION_MINOR")),
        number(env!("CARGO_PKG_VERSION_PATCH")),
    ]);

    /// The oldest release that may run in one cluster with this one: the last release.
    pub const OLDEST_SUPPORTED: Self = Self([0, 6, 0]);

    /// The release with these numbers.
    #[must_use]
    pub const fn new(major: u32, minor: u32, patch: u32) -> Self {
        Self([major, minor, patch])
    }

    /// Whether nodes of this release may run beside this program.
    #[must_use]
    pub fn is_supported(self) -> bool {
        self >= Self::OLDEST_SUPPORTED
    }
}

const fn number(digits: &str) -> u32 {
    match u32::from_str_radix(digits, 10) {
        Ok(number) => number,
        Err(_) => panic!("Cargo's version numbers are decimal"),
    }
}

impl fmt::Display for Release {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [major, minor, patch] = self.0;
        write!(f, "{major}.{minor}.{patch}")
    }
}

impl FromStr for Release {
    type Err = Malformed;

    /// Parses `1.2.3`, and ignores a suffix such as `-rc.1`.
    fn from_str(text: &str) -> Result<Self, Malformed> {
        let mut numbers = text.split(['-', '+']).next().unwrap_or_default().split('.').map(str::parse);
        match (numbers.next(), numbers.next(), numbers.next(), numbers.next()) {
            (Some(Ok(major)), Some(Ok(minor)), Some(Ok(patch)), None) => Ok(Self([major, minor, patch])),
            _ => Err(Malformed::new(text, "a release number, such as 0.7.0")),
        }
    }
}

crate::types::encoding::as_text!(Release);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn releases_compare_by_their_numbers() {
        let releases = ["0.5.9", "0.6.0", "0.6.1-rc.1", "0.10.0", "1.0.0"].map(|text| text.parse::<Release>().unwrap());
        assert!(releases.is_sorted());
        assert_eq!(releases.map(Release::is_supported), [false, true, true, true, true]);
        assert_eq!(Release::CURRENT.to_string(), env!("CARGO_PKG_VERSION"));
        for text in ["", "0.6", "0.6.0.1", "0.6.x", "0.6.99999999999"] {
            assert!(text.parse::<Release>().is_err(), "{text}");
        }
    }
}
