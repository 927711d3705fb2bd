//! Probes for optional tools. A test that needs a missing one is skipped, or fails if the variable `CI` is set.

use std::env;
use std::process::{Command, Stdio};

/// Whether strace is installed and may trace.
pub(crate) fn has_strace() -> bool {
    runs("strace", &["-f", "-qq", "-o", "/dev/null", "true"])
}

/// Whether a process may mount a private tmpfs.
pub(crate) fn may_mount() -> bool {
    runs("unshare", &["-rm", "mount", "-t", "tmpfs", "tmpfs", "/mnt"])
}

/// Whether this command succeeds. Panics instead of returning false in CI.
pub(crate) fn runs(program: &str, args: &[&str]) -> bool {
    let mut command = Command::new(program);
    command.args(args).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    let runs = command.status().is_ok_and(|status| status.success());
    if !runs {
        let reason = format!("'{program} {}' does not work here", args.join(" "));
        assert!(env::var_os("CI").is_none(), "{reason}, and no test may be skipped in CI");
        eprintln!("SKIPPED: {reason}");
    }
    runs
}
