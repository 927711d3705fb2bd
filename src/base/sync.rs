//! What the files that hand work from thread to thread take from outside: locks, threads, the clock and sockets.
//!
//! `tests/threads` includes these files beside a `crate::sync` of its own, and so runs them under many schedules.

pub use std::net::TcpStream;
pub use std::sync::atomic::AtomicBool;
pub use std::time::Instant;
pub use std::{thread, thread_local};

pub use parking_lot::{Condvar, Mutex, MutexGuard};

/// Whether a race is planted here at present: literally `false`, except in `tests/threads`, which must find it.
#[macro_export]
macro_rules! race {
    ($name:ident) => {
        false
    };
}
pub use race;
