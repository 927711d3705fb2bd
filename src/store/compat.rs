//! Deprecated paths of earlier releases. The facade's `src/compat.rs` explains the technique.

pub(crate) mod in_memory {
    #[doc(hidden)]
    #[deprecated(since = "0.2.0", note = "use `synod::store::memory::MemoryStore`")]
    pub type Memory = crate::memory::MemoryStore;
}

pub(crate) mod in_recover {
    #[doc(hidden)]
    #[deprecated(since = "0.2.0", note = "use `synod::store::recover::Preview`")]
    pub type Outlook = crate::recover::Preview;
}
