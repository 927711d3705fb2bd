//! Every public Rust path of a release still resolves: modules, items, variants, public fields and associated items.
//! The frozen programs in `programs_COMMIT` also check signatures and struct literals. The test passes if it compiles.
//!
//! `generate_paths.py COMMIT` writes the file of a release. `paths_2ffe049_omitted.txt` lists the paths that fa7ad32
//! removed without an equivalent.

#![allow(dead_code, deprecated, non_snake_case, unused_imports, clippy::all, reason = "code that never runs")]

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

mod release_2ffe049 {
    // Some inherent methods of this release are now methods of these traits.
    use synod::protocol::registry::memory::Memory as _;
    use synod::protocol::registry::{Protocol as _, Steps as _};

    use super::*;

    include!("paths_2ffe049.rs");

    fn open_http_server(listener: std::net::TcpListener) {
        _ = synod::rpc::door::Door::open(listener, any(), any());
    }
}

mod release_fa7ad32 {
    use super::*;

    include!("paths_fa7ad32.rs");
}

mod release_eff641d {
    use super::*;

    include!("paths_eff641d.rs");
}

mod release_d66019c {
    use super::*;

    include!("paths_d66019c.rs");
}
