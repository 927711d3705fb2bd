//! Settings for glibc's allocator, which reads them only when a process starts.

use std::env;
use std::os::unix::process::CommandExt;
use std::process::Command;

use log::debug;

use crate::process::this_program;

const SETTINGS: [(&str, &str); 3] = [
    // Limit the arenas, because threads free blocks that other threads have allocated. With more arenas, the allocator
    // would keep a third more memory than is in use.
    ("MALLOC_ARENA_MAX", "2"),
    // By default both thresholds grow with the largest block that was freed, and large buffers then stay in the heap.
    ("MALLOC_MMAP_THRESHOLD_", "262144"),
    ("MALLOC_TRIM_THRESHOLD_", "4194304"),
];

/// Re-executes the program with any allocator settings that are missing from the environment.
pub(super) fn configure() {
    let missing: Vec<_> = SETTINGS.into_iter().filter(|(name, _)| env::var_os(name).is_none()).collect();
    if !cfg!(target_os = "linux") || missing.is_empty() {
        return;
    }
    let again = |program| Command::new(program).args(env::args_os().skip(1)).envs(missing).exec();
    let error = this_program().map_or_else(|error| error, again);
    debug!("running with the allocator's defaults: {error}");
}
