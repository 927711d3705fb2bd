//! The integration tests that `cargo test` runs: the program as users run it, as processes on loopback.
//!
//! Every test has nodes, ports and directories of its own, so all run at once; nothing of them outlives the test
//! process, not even if that is killed. `slow.rs` indexes the other process tests. What each module asks:
//!
//! - [`races`]: do the four textbook races end as the textbook says, the same way every time, and leave no gate behind?
//! - [`shell`]: what do the shell's commands print, and with which exit code does a script end?
//! - [`services`]: files, board, keys and locks from the shell: is anything lost or done twice when the leader dies?
//! - [`durability`]: does SIGKILL of some or all nodes lose anything that was answered, or use a ballot twice?
//! - [`failures`]: with how many nodes down does the cluster still decide, and what does it say when it cannot?
//! - [`compat`]: do the recorded calls of each release still get the same answers?
//! - [`upgrade`]: does everything that a release has stored open whole, and does a failed migration lose nothing?
//! - [`tidy`]: is what is pure still pure?
//! - [`vocabulary`]: do the docs, help and messages use standard terms?
//!
//! [`support`] holds what they share: ports, nodes, shells, and waiting for what must happen.

#[allow(dead_code, reason = "the slow tests use the rest")]
mod support;

mod compat;
mod durability;
mod failures;
mod races;
mod services;
mod shell;
mod tidy;
mod upgrade;
mod vocabulary;
