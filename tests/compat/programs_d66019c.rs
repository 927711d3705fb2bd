//! Programs written for 0.3.0. They use what that release added to the API that `programs_eff641d` covers. Never edit
//! them to make them compile.
//!
//! Struct literals and matches are as complete as 0.3.0 allows. A type that is `#[non_exhaustive]` may gain fields or
//! variants, so its patterns name all those of 0.3.0 and then end with `..` or `_`.

mod cluster_client;
mod cluster_client_traits;
mod embedded_node;
mod node_client;
