//! Deprecated paths of earlier releases. The facade's `src/compat.rs` explains the technique.

use crate::Op;

pub(crate) mod in_root {
    #[doc(hidden)]
    #[deprecated(since = "0.2.0", note = "use `synod::history::ObjectReport`")]
    pub type Trial = crate::ObjectReport;
}

#[doc(hidden)]
impl Op {
    #[deprecated(since = "0.2.0", note = "use `texts`")]
    pub fn text(&self) -> Option<&str> {
        self.texts().first().copied()
    }
}
