//! The integration tests: the program as its users meet it, as processes on loopback.
//!
//! Every test has nodes, ports and directories of its own, so all run at once; nothing of them outlives the test
//! process, not even if that is killed. `cargo test` runs the first group of modules below; `tests/slow` adds the
//! others with the feature `slow-tests`. What each module asks:
//!
//! - [`races`]: do the four textbook races end as the textbook says, the same way every time, and leave no gate behind?
//! - [`shell`]: what do the shell's commands print, and with which exit code does a script end?
//! - [`shell_startup`]: does the shell start no more than it needs, refuse options that do not hold, and name a line that fails?
//! - [`services`]: files, board, keys and locks from the shell: is anything lost or done twice when the leader dies?
//! - [`limits`]: do all nodes keep to the limits that the cluster sets, and say when they are nearly reached?
//! - [`decisions`]: are decided instances listed by prefix and in bounded pages, by calls and from the shell?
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
//! - [`durability`]: does SIGKILL of some or all nodes lose anything that was answered, or use a ballot twice?
//! - [`failures`]: with how many nodes down does the cluster still decide, and what does it say when it cannot?
//! - [`links`]: cuts, delays and losses by hand: who still hears whom, what is decided on which side, and does it end?
//! - [`histories`]: does some order explain what clients saw while nodes were killed? And what does `synod check` say?
//! - [`wire`]: values, faults, arities, guests and batches, called from Rust.
//! - [`clients`]: the forms that stock clients write, and the types that old ones cannot read.
//! - [`json`]: is each answer the same with JSON, what does a node say to hostile JSON, and is the description whole?
//! - [`access`]: who may call what; credentials, the cluster's secret, and a cluster that decides over TLS.
//! - [`addresses`]: which cluster is meant, by options, variables and the context file; is one living address enough?
//! - [`certificates`]: does what `synod certs` makes work, and does a node read it again without losing a connection?
//! - [`directories`]: where do nodes keep their state by default, who can read it, and what if none can be kept there?
//! - [`doctor`]: does the doctor find what was broken, and is nothing that users wrote in a report?
//! - [`diagnostic_log`]: does a node in service say who leads, who is lost and what is slow, and is a shell's node quiet?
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
//! - [`xray`]: which nodes could decide, and which crash would end that?
//! - [`web`]: the page without scripts: its forms, its live events, who may not use them; health and metrics.
//! - [`leaderless`]: the eventual board on both sides of a cut, quorum registers, logical clocks, and the shell about them.
//! - [`transactions`]: does a client see a part of one while leaders are lost, and is the past as it was?
//! - [`two_phase_commit`]: two-phase commit when a participant or the coordinator is killed, as the shell shows it.
//! - [`packaging`]: does the dashboard name metrics that there are, and does the service manager hear of a node?
//! - [`grade_class`]: does the grader bound and stop a group's processes, report in each format, and judge the other labs?
//! - [`grade_paxos`]: does the grader pass correct Paxos servers of every style, and fail each wrong one for its defect?
//! - [`grade_styles`]: does the grader reach servers over every transport, name each defect once, and infer lab files?
//! - [`guarantees`]: do expiry, request IDs, restores, watches and history keep their rules?
//! - [`stalls`]: can a reader of the database stall a node, and is a cluster that cannot commit still ready?
//! - [`terminal`]: can users' text control a terminal, or break out of a suggested command?
//! - [`compat`]: do the recorded calls of each release still get the same answers?
//! - [`upgrade`]: does everything that a release has stored open whole, and does a failed migration lose nothing?
//! - [`tidy`]: is what is pure still pure?
//! - [`vocabulary`]: do the docs, help and messages use standard terms?
//!
//! [`support`] holds what they share: ports, nodes, shells, and waiting for what must happen.

#[cfg_attr(not(feature = "slow-tests"), allow(dead_code, reason = "the slow tests use the rest"))]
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

#[cfg(feature = "slow-tests")]
mod access;
#[cfg(feature = "slow-tests")]
mod addresses;
#[cfg(feature = "slow-tests")]
mod backup;
#[cfg(feature = "slow-tests")]
mod bench;
#[cfg(feature = "slow-tests")]
mod call_costs;
#[cfg(feature = "slow-tests")]
mod certificates;
#[cfg(feature = "slow-tests")]
mod clients;
#[cfg(feature = "slow-tests")]
mod decisions;
#[cfg(feature = "slow-tests")]
mod diagnostic_log;
#[cfg(feature = "slow-tests")]
mod directories;
#[cfg(feature = "slow-tests")]
mod doctor;
#[cfg(feature = "slow-tests")]
mod expiry;
#[cfg(feature = "slow-tests")]
mod explore;
#[cfg(feature = "slow-tests")]
mod fuzz;
#[cfg(feature = "slow-tests")]
mod generations;
#[cfg(feature = "slow-tests")]
mod grade_class;
#[cfg(feature = "slow-tests")]
mod grade_paxos;
#[cfg(feature = "slow-tests")]
mod grade_styles;
#[cfg(feature = "slow-tests")]
mod guarantees;
#[cfg(feature = "slow-tests")]
mod histories;
#[cfg(feature = "slow-tests")]
mod host_names;
#[cfg(all(feature = "slow-tests", target_os = "linux"))]
mod http_server;
#[cfg(feature = "slow-tests")]
mod identity;
#[cfg(feature = "slow-tests")]
mod json;
#[cfg(feature = "slow-tests")]
mod leaderless;
#[cfg(feature = "slow-tests")]
mod lessons;
#[cfg(feature = "slow-tests")]
mod limits;
#[cfg(feature = "slow-tests")]
mod links;
#[cfg(feature = "slow-tests")]
mod locks;
#[cfg(feature = "slow-tests")]
mod members;
#[cfg(feature = "slow-tests")]
mod operators;
#[cfg(feature = "slow-tests")]
mod output;
#[cfg(feature = "slow-tests")]
mod overlays;
#[cfg(feature = "slow-tests")]
mod packaging;
#[cfg(feature = "slow-tests")]
mod pictures;
#[cfg(feature = "slow-tests")]
mod python;
#[cfg(feature = "slow-tests")]
mod readback;
#[cfg(feature = "slow-tests")]
mod recipes;
#[cfg(feature = "slow-tests")]
mod recovery;
#[cfg(feature = "slow-tests")]
mod replicated_log;
#[cfg(feature = "slow-tests")]
mod restarts;
#[cfg(feature = "slow-tests")]
mod shell_sessions;
#[cfg(feature = "slow-tests")]
mod shell_startup;
#[cfg(feature = "slow-tests")]
mod simulate;
#[cfg(feature = "slow-tests")]
mod stalls;
#[cfg(feature = "slow-tests")]
mod terminal;
#[cfg(feature = "slow-tests")]
mod trace_commands;
#[cfg(feature = "slow-tests")]
mod transactions;
#[cfg(feature = "slow-tests")]
mod two_phase_commit;
#[cfg(feature = "slow-tests")]
mod watch_cursors;
#[cfg(feature = "slow-tests")]
mod web;
#[cfg(feature = "slow-tests")]
mod wire;
#[cfg(feature = "slow-tests")]
mod xray;
