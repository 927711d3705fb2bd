//! The locks, threads, clock and sockets used by the modules that pass work between threads.
//!
//! `tests/threads` compiles those modules against its own `crate::sync`, to run them under many thread schedules.

pub use std::net::TcpStream;
pub use std::sync::atomic::AtomicBool;
pub use std::time::Instant;
pub use std::{thread, thread_local};

pub use parking_lot::{Condvar, Mutex, MutexGuard};

/// Whether a deliberate race is enabled here: literally `false`, except in `tests/threads`, which must find it.
#[macro_export]
macro_rules! race {
    ($name:ident) => {
        false
    };
}
pub use race;
