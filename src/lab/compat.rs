//! Deprecated paths of earlier releases. The facade's `src/compat.rs` explains the technique.

use crate::scenario::Options;
use crate::trace::Header;

pub(crate) mod in_diagram {
    #[doc(hidden)]
    pub use crate::diagram::Delivery as Fate;
}

pub(crate) mod in_gates {
    #[doc(hidden)]
    #[deprecated(since = "0.2.0", note = "use `synod::lab::gates::GateStatus`")]
    pub type Standing = crate::gates::GateStatus;
}

pub(crate) mod in_links {
    #[doc(hidden)]
    pub use crate::links::FaultAction as Fate;

    #[doc(hidden)]
    #[deprecated(since = "0.2.0", note = "use `synod::lab::links::LinkStatus`")]
    pub type Standing = crate::links::LinkStatus;
}

pub(crate) mod in_trace {
    #[doc(hidden)]
    #[deprecated(since = "0.2.0", note = "use `synod::lab::trace::description`")]
    pub mod about {
        pub use crate::trace::description::*;

        pub type About = Description;
    }
}

#[doc(hidden)]
impl Header {
    #[deprecated(since = "0.2.0", note = "use `synod::sim::Options::of`")]
    pub fn options(&self) -> Option<Options> {
        Options::of(self)
    }
}
