//! The clients' contract. Each scenario is written once, and runs the Rust client, the Python client and the shell.
//!
//! | rule | scenarios |
//! |---|---|
//! | Two callers never hold one grant of a lock, and a holder learns when it has lost its lock. | [`grants`] |
//! | A paused holder writes nothing once the next holder has begun. | [`pauses`] |
//! | A wait lasts through outages until the user's deadline, reports them, and can be cancelled. | [`waits`] |
//! | Threads and guards share what is known of the nodes. Every call ends. | [`failover`] |
//! | The member list stays current, and a node that cannot serve is skipped. | [`members`] |
//! | A retry keeps its request ID. An error is definite if and only if no node can have executed the call. | [`outcomes`] |
//! | On connecting, an address that resets or refuses is retried. | [`members`] |
//! | Calls that share a request stay independent. | [`multicalls`] |
//! | A batch has the effect of a loop. | [`batches`] |
//! | Errors are as documented. | [`errors`] |
//!
//! [`campaign`] checks what programs see under random faults. [`programs`] puts the clients behind one interface, and
//! [`network`] records and drops their messages.

mod batches;
mod campaign;
mod errors;
mod failover;
mod grants;
mod members;
mod multicalls;
mod network;
mod outcomes;
mod pauses;
mod programs;
mod setup;
mod waits;
