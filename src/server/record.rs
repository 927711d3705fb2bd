//! Golden files in `tests/data/record/` that pin the external behaviour, one per interface.
//!
//! | file | content |
//! |---|---|
//! | `messages.xml`, `answers.xml` | requests and responses between nodes, byte for byte |
//! | `odd_messages.txt` | which unusual messages are rejected, and which are accepted |
//! | `methods.txt` | the methods and the faults, as `system.*` and `synod.faults` report them |
//! | `node_5.sql` | a node's database (`src/store/tests/record.rs`) |
//! | `kills.txt`, `known_bugs.txt` | seeds that kill each mutant (`tests/refresh`) |
//! | `help.txt` | the program's help (`client/record.rs`) |
//!
//! The README and the guide are golden files too, where a table repeats definitions: between `<!-- made from PATH -->`
//! and `<!-- end -->`. `tables` generates the library's tables, `client/record.rs` the program's.
//!
//! The tests use the transport only through [`crate::rpc::exchange`], and name messages only in [`samples`]. A
//! refactoring adapts these two and leaves the files unchanged.
//!
//! After an intended change, this command regenerates all files in a few minutes. Without `-- --include-ignored` it
//! takes seconds and skips the two simulation files:
//!
//! ```text
//! UPDATE_GOLDENFILES=1 cargo test --lib --bins record:: -- --include-ignored
//! ```
//!
//! Then review `git diff`. Other releases talk to this one, and nodes keep their databases across upgrades: a change to
//! the first three files or to the database needs a good reason and an upgrade path.

mod messages;
mod methods;
mod odd;
pub(crate) mod samples;
mod tables;
