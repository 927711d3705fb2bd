//! Deprecated paths of earlier releases. The facade's `src/compat.rs` explains the technique.

pub(crate) mod in_disk {
    #[doc(hidden)]
    #[deprecated(since = "0.2.0", note = "use `synod::sim::disk::DiskFaultEffects`")]
    pub type Harmed = crate::disk::DiskFaultEffects;
}

pub(crate) mod in_overlay_churn {
    #[doc(hidden)]
    #[deprecated(since = "0.2.0", note = "use `synod::sim::overlay::churn::MassFailure`")]
    pub type Blow = crate::overlay::churn::MassFailure;
}
