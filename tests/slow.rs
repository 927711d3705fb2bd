//! The process tests that `cargo test` neither builds nor runs. `tests/slow` runs all of them, and
//! `cargo test --test slow NAME` some. The rules of `main.rs` apply. What each module asks:
//!
//! - [`races`]: does each race send exactly the textbook's messages, reset only its instance, and match the guide?
//! - [`shell_startup`]: does the shell start no more than it needs, refuse options that do not hold, and name a line that fails?
//! - [`limits`]: do all nodes keep to the limits that the cluster sets, and say when they are nearly reached?
//! - [`decisions`]: are instances listed, read, limited and retired, and decided over slow links?
//! - [`call_costs`]: is every parameter limited, and does a node survive any one call within a memory cap?
//! - [`locks`]: who holds a lock, and for how long: equal names, signals, processes behind processes, waiters that die.
//! - [`readback`]: can every accepted value, and state at its limits, be read through every interface?
//! - [`recipes`]: locks that several hold, queues and elections: who is too late, and is an item ever lost or done twice?
//! - [`expiry`]: does what a silent client leaves end on all nodes, and does a session outlive the leader?
//! - [`members`]: nodes join and leave under load: is anything lost that was answered, and who belongs to the cluster?
//! - [`identity`]: does a client notice another cluster at the same address, and end its locks and watches?
//! - [`recovery`]: bootstrap, contacts, readmission, repair, slow links and disks, and the replacement of every member.
//! - [`host_names`]: by which host names may a node be called, before and after it joins?
//! - [`operators`]: do commands, files, pipes, backups and clients behave as in other coordination stores?
//! - [`output`]: output that cannot be written: who hears of it, and is a secret that was never shown in a file?
//! - [`watch_cursors`]: is a position of another history refused, be it before a restart or of another cluster?
//! - [`replicated_log`]: election, log and services while leaders are killed, sleep or are cut off, and disks are damaged.
//! - [`overlays`]: does a hash table keep its keys while nodes leave, die and join? What do flooding and an index find?
//! - [`shell_sessions`]: whose nodes are they? Shells that share nodes, ports that are taken, signals, directories in use.
//! - [`links`]: cuts, delays and losses by hand: who still hears whom, what is decided on which side, and does it end?
//! - [`histories`]: does some order explain what clients saw while nodes were killed? And what does `synod check` say?
//! - [`wire`]: values, faults, arities, guests and batches, called from Rust.
//! - [`clients`]: the forms that stock clients write, and the types that old ones cannot read.
//! - [`json`]: is each answer the same with JSON, what does a node say to hostile JSON, and is the description whole?
//! - [`access`]: who may call what; credentials, the cluster's secret, and a cluster that decides over TLS.
//! - [`addresses`]: which cluster is meant, by options, variables and the context file; is one living address enough?
//! - [`certificates`]: does what `synod certs` makes work, and does a node read it again without losing a connection?
//! - [`deployment`]: with and without TLS: SIGTERM under load, slow links, large values, and new secrets and CAs.
//! - [`directories`]: where do nodes keep their state by default, who can read it, and what if none can be kept there?
//! - [`doctor`]: does the doctor find what was broken, and is nothing that users wrote in a report?
//! - [`diagnostic_log`]: does a node in production say who leads, who is lost and what is slow, and is a shell's node quiet?
//! - [`generations`]: does a message from before a restart act after it?
//! - [`restarts`]: does `restart` keep keys, files and locks, and can any shell crash and start a node?
//! - [`python`]: does Python's stock client see the same?
//! - [`simulate`]: what does `synod sim` print, and does what it found show itself again?
//! - [`explore`]: the simulation by hand: undo, searches and files; does each mistake of the museum do its harm?
//! - [`lessons`]: the unscripted race, the glossary in the shell, and who gets the tour and the explorer.
//! - [`http_server`]: hostile bytes, few descriptors and a stop under load, met by a real node.
//! - [`trace_commands`]: is what happened kept, joined in causal order, drawn, explained and saved?
//! - [`pictures`]: are recorded runs drawn and explained as before, and is every sentence about a random run true?
//! - [`fuzz`]: the codec against whatever comes; replays a corpus, then bends it at random.
//! - [`backup`]: does a backup under load hold one moment, what does a new cluster make of it, and who may join that?
//! - [`bench`]: is what the benchmark counts really there, and does it find what a lost leader loses?
//! - [`scenarios`]: does each story about Bully, the boards, the log, quorums and locks end as it must?
//! - [`xray`]: which nodes could decide, and which crash would end that?
//! - [`web`]: the page without scripts: its forms, its live events, who may not use them; health and metrics.
//! - [`leaderless`]: the eventual board on both sides of a cut, quorum registers, logical clocks, and the shell about them.
//! - [`transactions`]: does a client see a part of one while leaders are lost, and is the past as it was?
//! - [`two_phase_commit`]: two-phase commit when a participant or the coordinator is killed, as the shell shows it.
//! - [`packaging`]: does the dashboard name metrics that there are, and does the service manager hear of a node?
//! - [`grade_class`]: does the grader bound and stop a group's processes, report in each format, and judge the other labs?
//! - [`grade_paxos`]: does the grader pass correct Paxos servers of every style, and fail each wrong one for its defect?
//! - [`grade_styles`]: does the grader reach servers over every transport, name each defect once, and infer lab files?
//! - [`grade_verdicts`]: does the grader name the defects that a submission has, and no others?
//! - [`guarantees`]: do expiry, request IDs, restores, watches and history keep their rules?
//! - [`stalls`]: can a reader of the database stall a node, and is a cluster that cannot commit still ready?
//! - [`terminal`]: can users' text control a terminal, or break out of a suggested command?
//! - [`shell_input`]: is any line misread silently, and is anything run that Ctrl-C has cut short?
//! - [`imports`]: is each format of an import recognised or refused, and is a refused import without effect?
//! - [`cluster_lists`]: does a cluster run from the node lists of course projects?
//! - [`rust_client`]: does the Rust client apply each write once through failovers, and keep its locks and sessions?

#[allow(dead_code, reason = "the quick tests use the rest")]
mod support;

mod races {
    mod exact;
    mod resets;
    mod walks;
}

mod access;
mod addresses;
mod backup;
mod bench;
mod call_costs;
mod certificates;
mod clients;
mod cluster_lists;
mod decisions;
mod deployment;
mod diagnostic_log;
mod directories;
mod doctor;
mod expiry;
mod explore;
mod fuzz;
mod generations;
mod grade_class;
mod grade_paxos;
mod grade_styles;
mod grade_verdicts;
mod guarantees;
mod histories;
mod host_names;
#[cfg(target_os = "linux")]
mod http_server;
mod identity;
mod imports;
mod json;
mod leaderless;
mod lessons;
mod limits;
mod links;
mod locks;
mod members;
mod operators;
mod output;
mod overlays;
mod packaging;
mod pictures;
mod python;
mod readback;
mod recipes;
mod recovery;
mod replicated_log;
mod restarts;
mod rust_client;
mod scenarios;
mod shell_input;
mod shell_sessions;
mod shell_startup;
mod simulate;
mod stalls;
mod terminal;
mod trace_commands;
mod transactions;
mod two_phase_commit;
mod watch_cursors;
mod web;
mod wire;
mod xray;
