//! The integration tests that `cargo test` runs: the program as users run it, as processes on loopback.
//!
//! Each test has its own nodes, ports and directories, so all run in parallel. No node outlives the test process, even if
//! that is killed. `slow.rs` has the other tests of each subject, and `data/` the fixtures and golden files.

#[allow(dead_code, reason = "the slow tests use the rest")]
mod support;

mod compat;
mod upgrade;

/// Single-decree Paxos: the textbook races, crashes, restarts and cut links.
mod paxos {
    mod durability;
    mod failures;
    mod races;
}

/// Keys, files, boards, locks, queues, transactions, registers and overlays.
mod services {
    mod commands;
}

/// The REPL: commands, input, output and shared sessions.
mod shell {
    mod commands;
}

/// Rules for the source tree: purity and layering.
mod source {
    mod tidy;
}
