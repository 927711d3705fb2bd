//! Deprecated paths of earlier releases. The facade's `src/compat.rs` explains the technique.

use crate::Op;

#[doc(hidden)]
impl Op {
    #[deprecated(since = "0.2.0", note = "use `texts`")]
    pub fn text(&self) -> Option<&str> {
        self.texts().first().copied()
    }
}
