//! The reader for all text that users supply: scripts, TOML, JSON lines, secrets and PEM.
//!
//! It accepts UTF-8 and UTF-16, with or without a byte order mark, and LF, CRLF or CR line ends. It yields UTF-8 with LF,
//! and keeps the line numbers.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Cursor, ErrorKind, Read};
use std::path::Path;

/// Reads a whole text file.
///
/// # Errors
/// The file cannot be read, or a line, which the error names, is not text.
pub fn read(path: impl AsRef<Path>) -> io::Result<String> {
    read_from(File::open(path)?)
}

/// Like [`read`], from any source.
///
/// # Errors
/// The same.
pub fn read_from(source: impl Read) -> io::Result<String> {
    String::from_utf8(read_bytes(source)?).map_err(|error| {
        let valid = &error.as_bytes()[..error.utf8_error().valid_up_to()];
        invalid_after(valid, "UTF-8")
    })
}

/// Like [`read`], but tolerates bytes that are not UTF-8: PEM ignores its comments, and its reader recognizes DER.
///
/// # Errors
/// The file cannot be read.
pub fn read_lossy(path: impl AsRef<Path>) -> io::Result<String> {
    Ok(String::from_utf8_lossy(&read_bytes(File::open(path)?)?).into_owned())
}

fn read_bytes(source: impl Read) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    stream(BufReader::new(source)).read_to_end(&mut bytes)?;
    // Concatenated files, such as a certificate chain, have a mark at the start of each.
    let lines = bytes.split_inclusive(|byte| *byte == b'\n');
    Ok(lines.map(|line| line.strip_prefix(UTF8_MARK).unwrap_or(line)).collect::<Vec<_>>().concat())
}

/// Decodes a stream lazily, so that a line of UTF-8 is available as soon as it has arrived. The caller validates UTF-8.
pub fn stream<R: BufRead>(source: R) -> impl BufRead {
    BufReader::new(Decoder { source, start: None, is_after_cr: false })
}

const UTF8_MARK: &[u8] = b"\xef\xbb\xbf";

struct Decoder<R> {
    source: R,
    /// What was read to detect the encoding, as UTF-8.
    start: Option<Cursor<Vec<u8>>>,
    is_after_cr: bool,
}

impl<R: Read> Read for Decoder<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let start = match &mut self.start {
            Some(start) => start,
            None => self.start.insert(Cursor::new(decode_start(&mut self.source)?)),
        };
        loop {
            let (count, mut kept) = (start.by_ref().chain(&mut self.source).read(buffer)?, 0);
            for at in 0..count {
                let byte = buffer[at];
                if !(byte == b'\n' && self.is_after_cr) {
                    buffer[kept] = if byte == b'\r' { b'\n' } else { byte };
                    kept += 1;
                }
                self.is_after_cr = byte == b'\r';
            }
            if kept > 0 || count == 0 {
                return Ok(kept);
            }
        }
    }
}

/// Reads the first bytes of UTF-8, or all of UTF-16, and drops a byte order mark. UTF-16 without one is recognized by an
/// ASCII character at its start.
fn decode_start(source: &mut impl Read) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    source.take(2).read_to_end(&mut bytes)?;
    let unit = match bytes[..] {
        [0xff, 0xfe] | [1..=0x7f, 0] => u16::from_le_bytes,
        [0xfe, 0xff] | [0, 1..=0x7f] => u16::from_be_bytes,
        [0xef, 0xbb] => {
            source.take(1).read_to_end(&mut bytes)?;
            return Ok(if bytes == UTF8_MARK { Vec::new() } else { bytes });
        }
        _ => return Ok(bytes),
    };
    source.read_to_end(&mut bytes)?;
    let (units, rest) = bytes.as_chunks();
    let mut text = String::new();
    for decoded in char::decode_utf16(units.iter().copied().map(unit)) {
        // UTF-32 decodes to a NUL after each ASCII character.
        text.push(decoded.ok().filter(|c| *c != '\0').ok_or_else(|| invalid_after(text.as_bytes(), "UTF-16"))?);
    }
    if !rest.is_empty() {
        return Err(invalid_after(text.as_bytes(), "UTF-16"));
    }
    Ok(text.trim_start_matches('\u{feff}').into())
}

fn invalid_after(valid: &[u8], encoding: &str) -> io::Error {
    let line = valid.split(|byte| *byte == b'\n').count();
    io::Error::new(ErrorKind::InvalidData, format!("line {line} is not valid {encoding}; save the file as UTF-8"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_form_gives_the_same_text_however_it_is_split() {
        let plain = "a é\n\n𝄞\n";
        for (mark, end) in ["", "\u{feff}"].into_iter().flat_map(|mark| ["\n", "\r\n", "\r"].map(|end| (mark, end))) {
            let text = format!("{mark}{}", plain.replace('\n', end));
            let utf16 = |bytes: fn(u16) -> [u8; 2]| text.encode_utf16().flat_map(bytes).collect::<Vec<u8>>();
            for bytes in [text.clone().into_bytes(), utf16(u16::to_le_bytes), utf16(u16::to_be_bytes)] {
                for at in 0..bytes.len() {
                    assert_eq!(read_from(bytes[..at].chain(&bytes[at..])).unwrap(), plain, "{bytes:?} at {at}");
                }
            }
        }
        assert_eq!(read_from("\u{feff}a\n\u{feff}b".as_bytes()).unwrap(), "a\nb");
    }

    #[test]
    fn an_error_names_its_line() {
        for bytes in [&b"a\r\ncaf\xe9"[..], b"a\0\n\0\x00\xd8a\0", b"a\0\n\0b"] {
            assert!(read_from(bytes).unwrap_err().to_string().starts_with("line 2 is not valid"), "{bytes:?}");
        }
    }
}
