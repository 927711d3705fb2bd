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
//! # Crates
//!
//! This crate is a facade: it re-exports the crates of the workspace, and `client/` is the program. Items that are
//! hidden from the documentation are public only for a sibling crate, and may change.
//!
//! | crate | path here | contents | depends on |
//! |---|---|---|---|
//! | `synod-xmlrpc` | [`xmlrpc`] | the XML-RPC codec, a serde data format | |
//! | `synod-history` | [`history`] | histories of client operations, and the linearizability checker | |
//! | `synod-http` | [`rpc::http`] | the HTTP server | |
//! | `synod-protocol` | [`protocol`], [`mutants`] | pure state machines with their RPC methods; deliberate defects | xmlrpc |
//! | `synod-store` | [`store`] | persistent state in SQLite, snapshots, backups, migrations | protocol |
//! | `synod-lab` | [`lab`] | gates, traces, diagrams, explanations | protocol |
//! | `synod-sim` | [`sim`] | the simulator, explorer and museum | history, lab |
//! | `synod-server` | [`server`], [`node`], [`rpc`], [`api`], [`control`], [`formats`], [`guide`] | start-up, driver, transport, web pages | http, store, lab, history |
//! | `synod-grade` | | the grader and the lab kit | lab |
//!
//! `synod-base` has their logging macros and a few shared utilities. Log targets are the paths in this crate.
//!
//! # Invariants
//!
//! - [`protocol`] uses no socket, thread, file, lock, clock or unseeded random number.
//! - Only the driver touches a protocol or the store, and one thread at a time owns the driver; so neither has a lock.
//! - No message that depends on a record leaves the node before the record is synced.
//! - Nothing waits for a peer: what its connection does not take at once waits in a queue that drops its oldest when full.
//! - Input from the wire or a file is never `unwrap`ped, and no memory grows with it beyond a stated bound.
//! - In `synod-server`, imports go one way: `startup` → `web` → `control` → `rpc` → `node`.
//!
//! `tests/tidy.rs` checks the first and the last. The threads of a node are listed in [`node`].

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
