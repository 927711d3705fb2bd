//! Synod: a small cluster that agrees, and shows how.
//!
//! Five nodes speak XML-RPC. Each decides named values by Basic Paxos with the others, keeps what it promised in SQLite,
//! and writes what was decided into a text file. Beside that they elect a leader by Bully, and replicate a log that feeds
//! files, a board, keys and locks; and keep a board that asks no other node and registers that ask a quorum. A shell starts them,
//! proposes, breaks them on purpose, and plays the textbook races the same way every time. This page is the architecture;
//! start here. How to use it all is described in the [`guide`].
//!
//! # Bird's-eye view
//!
//! ```text
//!   ServerProxy, shell, curl                      the other nodes
//!            │  HTTP POST                              ▲ │
//!            ▼                                         │ ▼
//!      rpc::http ── a poller and a pool        rpc::peers ── a sender per peer, gates before it
//!            │  a call, decoded by its method          ▲ │
//!            ▼                                         │ │ answers come back as messages
//!      rpc::service ───────────┐       ┌───────────────┘ │
//!                              ▼       │                 ▼
//!                        node::driver: one thread, takes all that waits as one batch
//!                              │  inputs in, effects out
//!                              ▼
//!                        protocol::host ── protocol::paxos, eventual, register, and strong: bully, log, service; pure
//!                              │  Save, Note
//!                              ▼
//!                        store::sqlite ── one synced transaction a batch; then what waited is sent
//! ```
//!
//! A proposal on node 8000, without a competitor: the thread of the call hands it to the driver; Paxos picks ballot
//! `1.8000` and saves its own promise; when that is on disk, Prepare goes to the other four, whose promises come back in
//! the answers of the very calls; with a majority, Accept goes to all; with a majority again the value is chosen, Commit
//! goes out, the client is answered, and five text files say so.
//!
//! A `kv.put` on node 8000 while 8004 leads: the thread of the call makes a command of it; 8000 forwards it to 8004, whose
//! log it enters; at the end of the driver's batch Accept leaves for the followers with all that came together, and then
//! 8004 writes the same to its own disk; with a majority's acceptances it is committed, the services apply it, and their
//! reply goes back to 8000 and the client. The followers hear with the next Accept that it is committed.
//!
//! A `dht.get` needs no leader: 8000 looks into its finger tables, asks who is closer to the key, and that node whom to ask
//! next, until one knows the three owners; it asks those, and the newest version is the answer.
//!
//! # Entry points
//!
//! Read [`protocol`] for the contract of a protocol, then [`protocol::paxos`] beside Lamport's "Paxos Made Simple", and
//! [`protocol::log`] after it, [`protocol::eventual`] for the opposite, and [`protocol::overlay::chord`] for what works
//! without either;
//! [`node::driver`] for how it meets a disk and a network, and [`sim`] for how it meets much worse ones. `client/` is the
//! program: arguments and the shell. The races are in [`control::race`].
//!
//! # Code map
//!
//! | module | what it is |
//! |---|---|
//! | [`protocol`] | the protocols, pure: inputs in, ordered effects out |
//! | [`protocol::service`] | what the replicated log feeds: keys and values, board, files, locks, exactly once |
//! | [`xmlrpc`] | the wire format: a serde data format over quick-xml |
//! | [`rpc`] | the transport: server (HTTP in), peers and client (HTTP out), the method table, faults |
//! | `web` | the stage and the other pages, their forms and live panels; health and metrics |
//! | [`control`] | what shell and page do to a lab: the races, restart, crash and start |
//! | [`store`] | what a node remembers: SQLite, its twin in memory, the decided files; backups |
//! | [`node`] | the driver: batches, each saved before its messages leave; timers |
//! | [`lab`] | gates and links that fail on demand; what happened: its trace, its pictures, its steps with their quiz, its explanations; the quorum x-ray |
//! | [`sim`] | the world in which the same protocols run simulated, by a seed or by hand; the museum of mistakes |
//! | `sync` | the locks, threads and clock of the files that `tests/threads` runs under many schedules |
//! | [`mutants`] | defects put in on purpose, for tests and for the museum, and the proof that each is found |
//! | `record` | only in tests: what must not change while the code does, as golden files |
//! | [`history`] | what clients saw: a recorder, and a checker for linearizability |
//! | [`formats`] | the versions of the stored formats that this build reads and writes |
//! | `compat` | deprecated paths of earlier releases |
//! | [`guide`] | how to use it, chapter by chapter: here, in a terminal and on every node |
//!
//! # Invariants, as absences
//!
//! - Nothing in [`protocol`] or [`protocol::service`] names a socket, a thread, a file, a clock or an unseeded random number.
//! - Nothing but the driver touches a protocol or the store, and one thread at a time has the driver; so neither has a
//!   lock of its own.
//! - Nothing that rests on a record leaves the node before the record is synced.
//! - Nothing waits for a peer: what its connection does not take at once waits in a queue that drops its oldest when full.
//! - Nothing that comes from the wire or from a file is `unwrap`ped, and nothing grows with it beyond a stated bound.
//! - Nothing in [`xmlrpc`] knows of Paxos, and nothing in [`protocol`] knows of XML.
//!
//! - No folder names one that stands on it: `server` → `web` → `control` → `rpc` → `node` → `store`, `lab` → `protocol` → `xmlrpc`, and
//!   `sim` → `history`, `lab`, `protocol`.
//!
//! A test (`tests/tidy.rs`) keeps the first and the last one true. The threads of a node are listed in [`node`].

mod compat;

#[doc(inline)]
pub use synod_protocol::mutants;
#[doc(inline)]
pub use synod_server::{api, control, formats, guide, node, rpc, startup as server};
#[doc(inline)]
pub use {
    synod_history as history, synod_lab as lab, synod_protocol as protocol, synod_sim as sim, synod_store as store,
    synod_xmlrpc as xmlrpc,
};

pub use crate::compat::in_root::*;
