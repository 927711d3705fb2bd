//! Test support that the crates of the workspace share.

mod golden;
pub mod scripts;
mod size;

use std::fs;
use std::path::Path;

pub use golden::{golden, golden_tables};
pub use size::sample_or_full;

/// The root of the repository.
#[must_use]
pub fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2).expect("this crate is in tests/kit")
}

/// The files below a directory of the repository, as sorted paths from its root. Symbolic links are not followed.
fn files_below(directory: &str) -> Vec<String> {
    let mut files = Vec::new();
    for entry in fs::read_dir(root().join(directory)).unwrap().map(Result::unwrap) {
        let path = format!("{directory}/{}", entry.file_name().to_string_lossy());
        match entry.file_type().unwrap() {
            kind if kind.is_dir() => files.extend(files_below(&path)),
            kind if kind.is_file() => files.push(path),
            _ => {}
        }
    }
    files.sort();
    files
}

/// The Markdown files that users read, as paths from the root of the repository.
#[must_use]
pub fn markdown_files() -> Vec<String> {
    let others = ["README.md", "CHANGELOG.md", "data/README.md", "client/python/README.md", "src/grade/kit/handout.md"];
    files_below("docs").into_iter().filter(|file| file.ends_with(".md")).chain(others.map(str::to_owned)).collect()
}
