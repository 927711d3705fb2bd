//! Deprecated paths of earlier releases, forwarded to their present equivalents.
//!
//! Every crate of the workspace that had such paths has a module like this one. Each `in_*` module holds the former items of one module, which re-exports them with a glob. Nothing else in the
//! crate may use this module. `tests/compat/paths.rs` names every path; the upgrade notes list the removed ones.
//!
//! The compiler ignores `#[deprecated]` on a `pub use`, so structs are type aliases, constants are copies and functions
//! are wrappers; all inherit the deprecation of their module. Enums and traits are plain re-exports and give no
//! warning, because variants cannot be imported through an alias and traits have no aliases.
//!
//! Two kinds of old paths cannot be defined here:
//!
//! - If a module still imports an item that it used to define, that import would shadow the glob. It is `pub` instead.
//! - Methods that moved to a trait of [`crate::protocol::registry`] need that trait in scope. A deprecated inherent
//!   method would shadow the trait's, and make current callers warn.

/// Defines an alias for each of these structs of the module `new`.
macro_rules! aliases {
    ($($name:ident $(<$parameter:tt>)?),*) => {
        $(pub type $name $(<$parameter>)? = new::$name $(<$parameter>)?;)*
    };
}

pub(crate) mod in_root {
    #[doc(hidden)]
    #[deprecated(since = "0.2.0", note = "use `synod::protocol::service`")]
    pub mod service {
        use crate::protocol::service as new;
        pub use crate::protocol::service::snapshot::RestoreError;

        aliases!(Services);

        pub mod board {
            use crate::protocol::service::board as new;
            pub use crate::protocol::service::board::BoardChange;

            aliases!(BoardEvent, Post);
        }

        pub mod command {
            use crate::protocol::service::command as new;
            pub use crate::protocol::service::command::{Action, Malformed};

            aliases!(Command<'a>, Fence<'a>, RequestKey<'a>);
            pub const VERSION: u8 = new::VERSION;

            pub fn stamp(bytes: &mut [u8], time_ms: u64) {
                new::stamp(bytes, time_ms);
            }
        }

        pub mod files {
            use crate::protocol::service::files as new;
            pub use crate::protocol::service::files::FileChange;

            aliases!(FileEvent, FileInfo, FileText);
        }

        pub mod journal {
            use crate::protocol::service::journal as new;

            aliases!(Watched<E>);
        }

        pub mod kv {
            use crate::protocol::service::kv as new;
            pub use crate::protocol::service::kv::KvChange;

            aliases!(KvEntry, KvEvent, Page<T>);
        }

        pub mod limits {
            use crate::protocol::service::limits as new;

            aliases!(Limits);
        }

        pub mod locks {
            use crate::protocol::service::locks as new;

            aliases!(LockInfo);
        }

        pub mod reply {
            use crate::protocol::service::reply as new;
            pub use crate::protocol::service::reply::{
                LockStatus as Standing, Notice, Outcome, Refusal, Reply, Resource,
            };

            aliases!(Position);
        }

        pub mod sessions {}
    }
}
