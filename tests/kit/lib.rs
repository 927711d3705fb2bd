//! Test support that the crates of the workspace share.

mod golden;

use std::path::Path;

pub use golden::{golden, golden_tables};

/// The root of the repository.
#[must_use]
pub fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2).expect("this crate is in tests/kit")
}
