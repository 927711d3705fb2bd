//! Every public Rust path of a release still resolves: modules, items, variants, public fields and associated items.
//! The frozen programs in `programs_COMMIT` also check signatures and struct literals. The test passes if it compiles.
//!
//! `generate_paths.py COMMIT` adds the new paths of a release to `released_paths.rs`.

#![allow(dead_code, deprecated, non_snake_case, unused_imports, clippy::all, reason = "code that never runs")]

mod programs_57fec12;
mod programs_5aef14b;
mod programs_d66019c;
mod programs_eff641d;

// The types and traits of other crates that occur in bounds.
use std::borrow::Cow;
use std::io::{BufRead, Read, Write};
use std::path::PathBuf;

use serde::de::{DeserializeOwned, DeserializeSeed};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use tiny_http::StatusCode;

/// A value of any type, for code that is only type-checked.
fn any<T>() -> T {
    unreachable!()
}

include!("released_paths.rs");

/// A function of 2ffe049 whose argument has become generic.
fn open_http_server(listener: std::net::TcpListener) {
    _ = synod::rpc::door::Door::open(listener, any(), any());
}
