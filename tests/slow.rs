//! The process tests that `cargo test` neither builds nor runs. `tests/slow` runs them, and
//! `cargo test --test slow NAME` those that match. The rules of `main.rs` apply.

#[allow(dead_code, reason = "the quick tests use the rest")]
mod support;

mod conformance;
mod python;

/// Single-decree Paxos: the textbook races, crashes, restarts and cut links.
mod paxos {
    mod decisions;
    mod generations;
    mod links;
    mod restarts;
    mod votes;
    mod races {
        mod exact;
        mod resets;
        mod walks;
    }
}

/// The replicated log, membership changes, identity and recovery.
mod cluster {
    mod host_names;
    mod identity;
    mod members;
    mod overload;
    mod proxies;
    mod recovery;
    pub(crate) mod replicated_log;
    mod stalls;
}

/// Keys, files, boards, locks, queues, transactions, registers and overlays.
mod services {
    mod copies;
    mod expiry;
    mod guarantees;
    mod issued;
    mod leaderless;
    mod limits;
    mod locks;
    mod overlays;
    mod pages;
    mod readback;
    mod recipes;
    mod transactions;
    mod two_phase_commit;
    mod unreplicated;
    mod watch_cursors;
}

/// The REPL: commands, input, output and shared sessions.
mod shell {
    mod input;
    mod output;
    mod production_directories;
    mod proposer;
    mod sessions;
    mod startup;
    mod suites;
    mod terminal;
    #[cfg(target_os = "linux")]
    mod users;
}

/// XML-RPC, JSON, HTTP, the web page and the Rust client.
mod api {
    mod call_costs;
    mod clients;
    mod declarations;
    mod fuzz;
    #[cfg(target_os = "linux")]
    mod http_server;
    mod json;
    mod multicalls;
    mod rust_client;
    mod values;
    mod web;
    mod wire;
}

/// Security, configuration, backups, diagnostics and packaging.
mod admin {
    pub(crate) mod access;
    mod addresses;
    pub(crate) mod backup;
    mod bench;
    pub(crate) mod certificates;
    mod cluster_lists;
    mod diagnostic_log;
    mod directories;
    mod doctor;
    mod idle;
    mod imports;
    mod old_node;
    mod operators;
    mod packaging;
    mod production;
    mod releases;
}

/// Traces, diagrams, lessons, the simulator and the history checker.
mod teaching {
    mod explore;
    pub(crate) mod histories;
    mod lessons;
    mod pictures;
    mod record;
    pub(crate) mod scenarios;
    mod screen;
    mod simulate;
    mod student;
    pub(crate) mod trace_commands;
    mod xray;
}

/// `synod grade` on the submissions in `data/grade`.
mod grade {
    mod classes;
    mod paxos;
    mod styles;
    mod verdicts;
}
