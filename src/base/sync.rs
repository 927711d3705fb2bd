//! The locks, threads, clock and sockets used by the modules that pass work between threads.
//!
//! `tests/threads` compiles those modules against its own `crate::sync`, to run them under many thread schedules.

pub use std::net::TcpStream;
pub use std::sync::atomic::AtomicBool;
pub use std::time::Instant;
pub use std::{thread, thread_local};

pub use parking_lot::{Condvar, Mutex, MutexGuard};

/// Whether the named deliberate race condition is enabled. Always `false` here. `tests/threads` defines its own
/// version, to check that its tests detect each race.
#[macro_export]
macro_rules! race {
    ($name:ident) => {
        false
    };
}
pub use race;
