//! Detects text files that were saved with a byte order mark, or in UTF-16.

use std::fs::{self, File};
use std::io::Read;
use std::path::Path;

/// What to say of a file that [`is_utf16`].
pub(crate) const UTF16: &str = "the file is encoded in UTF-16; save it as UTF-8 without a byte order mark";

const MARKED: &str = "the file starts with a byte order mark; save it as UTF-8 without one";

/// What a file is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    /// A byte order mark does no harm: the reader drops it.
    Toml,
    /// The first item would be overlooked behind a mark. A comment may well be.
    Pem,
    /// A mark would be taken for a part of the secret.
    Secret,
}

/// Whether text that begins so is in UTF-16: by its mark, or because half of a first ASCII character is zero.
pub(crate) fn is_utf16(bytes: &[u8]) -> bool {
    matches!(bytes, [0xff, 0xfe, ..] | [0xfe, 0xff, ..] | [0, 1..=0x7f, ..] | [1..=0x7f, 0, ..])
}

pub(crate) fn check_file(file: &Path, kind: Kind) -> Result<(), String> {
    fault_of(file, kind).map_or(Ok(()), |what| Err(format!("{}: {what}", file.display())))
}

/// What is wrong with how a file begins, before it is given to its reader. Everything else, also that it cannot be
/// read, is for the reader to say.
pub(crate) fn fault_of(path: &Path, kind: Kind) -> Option<&'static str> {
    // What is taken from a pipe is gone, and to open one may wait for ever.
    if !fs::metadata(path).is_ok_and(|found| found.is_file()) {
        return None;
    }
    let mut start = Vec::new();
    File::open(path).and_then(|file| file.take(16).read_to_end(&mut start)).ok()?;
    fault_in(&start, kind)
}

fn fault_in(start: &[u8], kind: Kind) -> Option<&'static str> {
    if is_utf16(start) {
        return Some(UTF16);
    }
    let text = start.strip_prefix(b"\xef\xbb\xbf")?;
    let is_wrong = match kind {
        Kind::Toml => false,
        Kind::Pem => text.starts_with(b"-----BEGIN"),
        Kind::Secret => true,
    };
    is_wrong.then_some(MARKED)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn marks_are_told_where_they_do_harm() {
        let (marked, commented) = (b"\xef\xbb\xbf-----BEGIN X", b"\xef\xbb\xbf# whose it is");
        for (start, faults) in [
            (&marked[..], [None, Some(MARKED), Some(MARKED)]),
            (commented, [None, None, Some(MARKED)]),
            (b"\xff\xfe-\0", [Some(UTF16); 3]),
            (b"\xfe\xff\0-", [Some(UTF16); 3]),
            (b"-\0-\0", [Some(UTF16); 3]),
            (b"\0-\0-", [Some(UTF16); 3]),
            (b"-----BEGIN X", [None; 3]),
            // DER, and nothing.
            (b"\x30\x82\x01\x02", [None; 3]),
            (b"", [None; 3]),
        ] {
            assert_eq!([Kind::Toml, Kind::Pem, Kind::Secret].map(|kind| fault_in(start, kind)), faults, "{start:?}");
        }
    }
}
