//! Deprecated paths of earlier releases. The facade's `src/compat.rs` explains the technique.

use crate::{DeferredReply, Reply, Request};

pub(crate) mod in_root {
    #[doc(hidden)]
    pub use crate::ServerCertificate as Certified;
}

#[doc(hidden)]
impl DeferredReply {
    #[deprecated(since = "0.2.0", note = "use `send`")]
    pub fn keep(self, reply: Reply) {
        self.send(reply);
    }
}

#[doc(hidden)]
impl Reply {
    #[deprecated(since = "0.2.0", note = "use `header`")]
    pub fn has_header(&self, name: &str) -> bool {
        self.header(name).is_some()
    }
}

#[doc(hidden)]
impl Request<'_> {
    #[deprecated(since = "0.2.0", note = "use `defer`")]
    pub fn promise(&self) -> Option<(DeferredReply, Reply)> {
        Some(self.defer())
    }
}
