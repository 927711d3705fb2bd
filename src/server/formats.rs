//! The versions of the stored formats that this build reads and writes.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use synod_protocol::service::command;
use {synod_history as history, synod_lab as lab, synod_store as store};

/// The version of the export format.
pub const EXPORT: u32 = 3;

/// The supported versions of one format.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Versions {
    /// The oldest version that is read. All later ones up to `writes` are read too.
    pub reads_from: u32,
    /// The newest version that is written.
    pub writes: u32,
}

/// All formats by name.
#[must_use]
pub fn all() -> BTreeMap<String, Versions> {
    let formats = [
        ("backup", 1, store::backup::VERSION.into()),
        ("cluster", 1, store::cluster_file::VERSION),
        ("commands", 1, command::VERSION.into()),
        ("database", store::OLDEST_FORMAT as u32, store::FORMAT_WITH_VOTES as u32),
        ("explorer_run", 1, 1),
        ("export", 1, EXPORT),
        ("history", 1, history::VERSION as u32),
        ("journal", 1, store::journal::Format::Exact as u32),
        ("seal", 1, 3),
        // Version 1 stores a snapshot as a single blob in the database. Version 2 stores it as a file of rows.
        ("snapshot", 1, 2),
        ("trace", 2, lab::trace::VERSION),
        ("votes", 1, store::VOTE_FILE_VERSION),
    ];
    formats.into_iter().map(|(name, reads_from, writes)| (name.to_owned(), Versions { reads_from, writes })).collect()
}
