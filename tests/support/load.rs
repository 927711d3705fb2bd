//! Clients that keep calling a cluster while a test injects faults. Each test supplies the calls and their checks.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};

/// Client threads that each return a `T`. Dropping the load stops them, so that none reaches a later test's ports.
pub(crate) struct Load<T = ()> {
    stop: Stop,
    clients: Vec<JoinHandle<T>>,
}

/// The flag that a client polls between its calls.
#[derive(Clone, Default)]
pub(crate) struct Stop(Arc<AtomicBool>);

impl Stop {
    pub(crate) fn is_requested(&self) -> bool {
        self.0.load(Ordering::SeqCst)
    }

    fn request(&self) {
        self.0.store(true, Ordering::SeqCst);
    }
}

impl<T: Send + 'static> Load<T> {
    /// Runs `client` once for each input, each time in a new thread.
    pub(crate) fn start<I: Send + 'static>(
        inputs: impl IntoIterator<Item = I>,
        client: impl FnOnce(I, &Stop) -> T + Clone + Send + 'static,
    ) -> Self {
        let stop = Stop::default();
        let spawn = |input| {
            let (client, stop) = (client.clone(), stop.clone());
            thread::spawn(move || client(input, &stop))
        };
        Self { clients: inputs.into_iter().map(spawn).collect(), stop }
    }

    /// Stops the clients, and returns their results in the order of the inputs. Panics if a client did.
    pub(crate) fn end(mut self) -> Vec<T> {
        self.stop.request();
        self.clients.drain(..).map(|client| client.join().unwrap()).collect()
    }
}

impl<T> Drop for Load<T> {
    fn drop(&mut self) {
        self.stop.request();
        self.clients.drain(..).for_each(|client| _ = client.join());
    }
}

/// Sets a stop flag when dropped, for scoped threads that borrow from their test.
pub(crate) struct StopOnDrop<'a>(pub(crate) &'a AtomicBool);

impl Drop for StopOnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}
