//! What the definitions of RPC methods consist of, from `synod-api`, and the tick that their deadlines are counted in.

use std::time::Duration;

pub use synod_api::method::*;

/// The duration of a tick.
pub const TICK: Duration = Duration::from_millis(10);
