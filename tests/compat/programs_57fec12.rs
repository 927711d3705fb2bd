//! A program written for 0.5.0. It uses what that release added to `synod-client`, under the rules of `programs_d66019c`.
//! Never edit it to make it compile.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use synod_client::Watch;

// Neither the events nor the listener have more traits than the call needs, so that a new bound is an error.
fn with_listener<E>(watch: Watch<E>, listener: impl Fn(bool) + Send + Sync + 'static) -> Watch<E> {
    watch.on_connection(listener)
}

fn track_connection<E>(watch: Watch<E>, flag: Arc<AtomicBool>) -> Watch<E> {
    watch.on_connection(move |is_connected| flag.store(is_connected, Ordering::Relaxed))
}
