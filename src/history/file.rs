//! Reads histories from JSON lines.

use std::io::{self, BufRead, Read as _};

use serde::Deserialize;

use super::{Builder, Event, EventError, History};

/// The version in the first line.
pub const VERSION: u64 = 1;

/// The first line of a file.
pub(super) fn first_line() -> String {
    format!("{{\"type\":\"history\",\"version\":{VERSION}}}")
}

/// The maximum length of a line. It exceeds the size of any valid event, and bounds memory use.
const MAX_LINE_BYTES: u64 = 16 << 20;

/// Why a file is not a valid history. Lines are counted from 1.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    /// The file could not be read.
    #[error("cannot read line {line}: {error}")]
    Io {
        /// The line that was being read.
        line: usize,
        /// The cause.
        #[source]
        error: io::Error,
    },
    /// The first line is not that of a history.
    #[error("line 1: not a history: the first line must be {}", first_line())]
    NotAHistory,
    /// The file has another version.
    #[error("line 1: unsupported history version {0}; expected version {VERSION}")]
    Version(u64),
    /// A line cannot be parsed as an event.
    #[error("line {line}: not an event: {error}")]
    Malformed {
        /// The line.
        line: usize,
        /// The cause.
        #[source]
        error: serde_json::Error,
    },
    /// A line is longer than any event.
    #[error("line {line}: longer than {} MiB", MAX_LINE_BYTES >> 20)]
    TooLong {
        /// The line.
        line: usize,
    },
    /// An event contradicts those before it.
    #[error("line {line}: {error}")]
    Event {
        /// The line.
        line: usize,
        /// The cause.
        #[source]
        error: EventError,
    },
}

#[derive(Deserialize)]
struct FirstLine {
    #[serde(rename = "type")]
    kind: String,
    version: u64,
}

impl History {
    /// Reads a history from JSON lines; the [module](super) describes the format. Empty lines are ignored.
    ///
    /// The whole history is held in memory, so the caller must limit the size of untrusted input.
    ///
    /// # Errors
    /// The first invalid line, and what is wrong with it.
    pub fn read(lines: impl BufRead) -> Result<Self, ReadError> {
        let mut lines = synod_base::text::stream(lines);
        let mut builder = Builder::default();
        let mut bytes = Vec::new();
        let (mut line, mut has_header) = (0, false);
        loop {
            line += 1;
            bytes.clear();
            let length = lines.by_ref().take(MAX_LINE_BYTES).read_until(b'\n', &mut bytes);
            let length = length.map_err(|error| ReadError::Io { line, error })?;
            if length as u64 == MAX_LINE_BYTES {
                return Err(ReadError::TooLong { line });
            }
            if length > 0 && bytes.trim_ascii().is_empty() {
                continue;
            }
            if !has_header {
                let first: FirstLine = serde_json::from_slice(&bytes).map_err(|_| ReadError::NotAHistory)?;
                match first.version {
                    _ if first.kind != "history" => return Err(ReadError::NotAHistory),
                    VERSION => has_header = true,
                    other => return Err(ReadError::Version(other)),
                }
            } else if length == 0 {
                return Ok(builder.finish());
            } else {
                let event: Event =
                    serde_json::from_slice(&bytes).map_err(|error| ReadError::Malformed { line, error })?;
                builder.take(event).map_err(|error| ReadError::Event { line, error })?;
            }
        }
    }
}
