//! The releases that the current version must stay compatible with.

use std::env;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use super::nodes::SYNOD;
use super::process::Ran;

/// The commits of the releases, oldest first.
pub(crate) fn releases() -> impl Iterator<Item = &'static str> {
    include_str!("../releases.txt").lines()
}

/// The binary to upgrade from: `SYNOD_TEST_EARLIER`, or else the newest release, which is built unless it is cached.
pub(crate) fn earlier_binary() -> PathBuf {
    let binary = env::var_os("SYNOD_TEST_EARLIER").map_or_else(|| binary_of(releases().last().unwrap()), PathBuf::from);
    assert_ne!(version(&binary), version(Path::new(SYNOD)), "{} is not an earlier release", binary.display());
    binary
}

/// The binary of a release, which is built unless it is cached.
pub(crate) fn binary_of(commit: &str) -> PathBuf {
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/upgrade/build");
    // A build can exceed the timeout of `Ran`.
    let output = Command::new(script).arg(commit).stderr(Stdio::inherit()).output().unwrap();
    assert!(output.status.success(), "cannot build {commit}; set SYNOD_TEST_EARLIER to its binary");
    String::from_utf8(output.stdout).unwrap().trim_end().into()
}

fn version(binary: &Path) -> String {
    Ran::run(Command::new(binary).arg("--version"), "").success().concat()
}
