//! Logging macros whose targets do not depend on how the code is divided into crates.
//!
//! Users filter by target (`RUST_LOG=synod::protocol::paxos=debug`), so a target is the module's path in the facade
//! `synod`, not its path in the crate that defines it.

#[doc(hidden)]
pub use log;

/// Prefixes of module paths and their replacements. The first match applies.
const PREFIXES: &[(&str, &str)] = &[
    ("synod_server::startup", "synod::server"),
    ("synod_server", "synod"),
    ("synod_http", "synod::rpc::http"),
    ("synod_", "synod::"),
];

/// The log target of a module.
#[must_use]
pub fn target(module_path: &str) -> String {
    let replace = |(prefix, new): &(&str, &str)| module_path.strip_prefix(prefix).map(|rest| format!("{new}{rest}"));
    PREFIXES.iter().find_map(replace).unwrap_or_else(|| module_path.to_owned())
}

#[doc(hidden)]
#[macro_export]
macro_rules! log {
    ($level:ident, target: $target:expr, $($argument:tt)+) => {
        $crate::logging::log::log!(target: $target, $crate::logging::log::Level::$level, $($argument)+)
    };
    ($level:ident, $($argument:tt)+) => {{
        static TARGET: ::std::sync::LazyLock<String> =
            ::std::sync::LazyLock::new(|| $crate::logging::target(module_path!()));
        $crate::log!($level, target: TARGET.as_str(), $($argument)+)
    }};
}

/// Like [`log::error!`], with the target that [`target`] gives the calling module.
#[macro_export]
macro_rules! error {
    ($($argument:tt)+) => { $crate::log!(Error, $($argument)+) };
}

/// Like [`log::warn!`], with the target that [`target`] gives the calling module.
#[macro_export]
macro_rules! warn {
    ($($argument:tt)+) => { $crate::log!(Warn, $($argument)+) };
}

/// Like [`log::info!`], with the target that [`target`] gives the calling module.
#[macro_export]
macro_rules! info {
    ($($argument:tt)+) => { $crate::log!(Info, $($argument)+) };
}

/// Like [`log::debug!`], with the target that [`target`] gives the calling module.
#[macro_export]
macro_rules! debug {
    ($($argument:tt)+) => { $crate::log!(Debug, $($argument)+) };
}

/// Like [`log::trace!`], with the target that [`target`] gives the calling module.
#[macro_export]
macro_rules! trace {
    ($($argument:tt)+) => { $crate::log!(Trace, $($argument)+) };
}

#[cfg(test)]
mod tests {
    #[test]
    fn log_targets_use_the_module_paths_of_the_synod_crate() {
        for (module, target) in [
            ("synod_protocol", "synod::protocol"),
            ("synod_protocol::log::repair", "synod::protocol::log::repair"),
            ("synod_http::connection", "synod::rpc::http::connection"),
            ("synod_server::node::reports", "synod::node::reports"),
            ("synod_server::startup::local", "synod::server::local"),
            ("synod::serve", "synod::serve"),
        ] {
            assert_eq!(super::target(module), target);
        }
    }
}
