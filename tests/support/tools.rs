//! Whether the tools that inject faults work on this machine. A test that needs a missing one is skipped, and says so.

use std::env;
use std::process::{Command, Stdio};

/// Whether strace is installed and may trace.
pub(crate) fn has_strace() -> bool {
    let works = runs("strace", &["-f", "-qq", "-o", "/dev/null", "true"]);
    assert!(works || env::var_os("SYNOD_TEST_NEEDS_STRACE").is_none(), "strace is missing, or may not trace");
    works
}

/// Whether a process may mount a private tmpfs.
pub(crate) fn may_mount() -> bool {
    runs("unshare", &["-rm", "mount", "-t", "tmpfs", "tmpfs", "/mnt"])
}

/// Whether this command succeeds.
pub(crate) fn runs(program: &str, args: &[&str]) -> bool {
    let mut command = Command::new(program);
    command.args(args).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    let runs = command.status().is_ok_and(|status| status.success());
    if !runs {
        eprintln!("SKIPPED: '{program} {}' does not work here; install strace and util-linux", args.join(" "));
    }
    runs
}
