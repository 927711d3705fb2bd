//! The first and the last line of an export. They show an import whether the export is complete.
//!
//! Only their numbers are compared. So an export may be filtered, sorted or appended to another, and an input without
//! marks, such as an export before version 3, is accepted.

use serde::Deserialize;

/// The version of the export format.
const VERSION: u32 = synod::formats::EXPORT;

/// The member that only a mark has.
pub(crate) const MEMBER: &str = "synod_export";

/// The last line.
pub(super) const END: &str = r#"{"synod_export":"end"}"#;

/// The first line.
pub(super) fn header() -> String {
    format!(r#"{{"synod_export":"begin","version":{VERSION}}}"#)
}

#[derive(Deserialize)]
#[serde(tag = "synod_export", rename_all = "lowercase")]
enum Mark {
    Begin { version: u32 },
    End,
}

/// Counts the marks of an input.
#[derive(Default)]
pub(crate) struct Marks {
    headers: usize,
    ends: usize,
}

impl Marks {
    /// Counts a record that has [`MEMBER`].
    pub(crate) fn add(&mut self, record: &str) -> Result<(), String> {
        match serde_json::from_str(record) {
            Ok(Mark::Begin { version }) if version > VERSION => {
                return Err(format!(
                    "the export has version {version}, and this program reads up to {VERSION}; use a later release"
                ));
            }
            Ok(Mark::Begin { .. }) => self.headers += 1,
            Ok(Mark::End) => self.ends += 1,
            Err(_) => return Err(format!("expected {} or {END}", header())),
        }
        Ok(())
    }

    /// Refuses an input in which an export has begun and not ended.
    pub(crate) fn check(&self) -> Result<(), String> {
        if self.headers > self.ends {
            return Err(format!(
                "the export is incomplete: its last line, {END}, is missing; export again, or delete its first line to \
                 import this part"
            ));
        }
        Ok(())
    }
}
