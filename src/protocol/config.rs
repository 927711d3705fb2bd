//! Compile-time configuration.

/// Whether this build is for tests only. A test build includes every mutant, and uses size limits so small that short
/// runs reach them.
pub(crate) const TESTING: bool = cfg!(any(test, feature = "testing"));
