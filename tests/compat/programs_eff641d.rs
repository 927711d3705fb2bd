//! Programs written for 0.2.0, one for each entry point of the facade. Never edit them to make them compile.
//!
//! Struct literals and matches are complete on purpose: a new field or variant breaks users' programs too.

mod client;
mod codec;
mod embedded_node;
mod history;
mod protocols;
mod simulation;
