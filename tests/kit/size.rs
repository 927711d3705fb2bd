//! The size of the tests that repeat a check: a sample by default, and the full size if `SYNOD_TEST_FULL` is set.

/// Picks a number of runs, or another measure of a test's size.
///
/// Add a test that calls this to the profile `sampled` in `.config/nextest.toml`, or CI never runs it at full size.
#[must_use]
pub fn sample_or_full<T>(sample: T, full: T) -> T {
    if std::env::var_os("SYNOD_TEST_FULL").is_some() { full } else { sample }
}
