//! Follows the connection of a watch.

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
