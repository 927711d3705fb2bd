//! Compile-time configuration.

/// Whether this build is for tests only. It then has every mutant, and sizes so small that short runs exceed them.
pub(crate) const TESTING: bool = cfg!(any(test, feature = "testing"));
