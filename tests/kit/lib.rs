//! Test support that the crates of the workspace share.

mod golden;
pub mod scripts;

use std::path::Path;

pub use golden::{golden, golden_tables};

/// The root of the repository.
#[must_use]
pub fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2).expect("this crate is in tests/kit")
}
