//! Programs that use the public API of `synod-client`, as of the last release. The test passes if they compile, so edit
//! one only for a break that has its upgrade step in the changelog.
//!
//! Struct literals and matches are as complete as the API allows. A type that is `#[non_exhaustive]` may gain fields or
//! variants, so its patterns end with `..` or `_`.

#![allow(dead_code, reason = "the programs are compiled, and never run")]

mod batches;
mod calls;
mod traits;
mod watches;
