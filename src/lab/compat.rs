//! Deprecated paths of earlier releases. The facade's `src/compat.rs` explains the technique.

use crate::scenario::Options;
use crate::trace::Header;

#[doc(hidden)]
impl Header {
    #[deprecated(since = "0.2.0", note = "use `synod::sim::Options::of`")]
    pub fn options(&self) -> Option<Options> {
        Options::of(self)
    }
}
