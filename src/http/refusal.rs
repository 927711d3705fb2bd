//! Refusals of requests.

/// Why the server does not pass a request to the service. The server sends this to the client, and closes the
/// connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Refusal {
    pub(super) status: u16,
    /// What the client did, in a few words.
    pub(super) why: &'static str,
}

impl Refusal {
    pub(super) fn new(status: u16, why: &'static str) -> Self {
        Self { status, why }
    }
}
