//! The reader for all text that users supply: scripts, TOML, JSON lines, secrets and PEM.
//!
//! It accepts UTF-8 and UTF-16, with or without a byte order mark, and LF, CRLF or CR line ends. It yields UTF-8 with LF,
//! and keeps the line numbers. Text is either streamed, or read whole up to a size limit.

use std::fs::File;
use std::io::{self, BufRead, BufReader, ErrorKind, Read};
use std::path::Path;

/// The size limit of configuration files, cluster lists, secrets and PEM files.
pub const MAX_BYTES: u64 = 16 << 20;
/// The size limit of files that hold data: traces, histories, diagnostic logs and imports.
pub const MAX_DATA_BYTES: u64 = 256 << 20;

/// Reads a whole text file of at most [`MAX_BYTES`].
///
/// # Errors
/// The file cannot be read, it is too large ([`ErrorKind::FileTooLarge`]), or a line, which the error names, is not text.
pub fn read(path: impl AsRef<Path>) -> io::Result<String> {
    read_up_to(path, MAX_BYTES)
}

/// Like [`read`], with another size limit.
///
/// # Errors
/// As for [`read`].
pub fn read_up_to(path: impl AsRef<Path>, max_bytes: u64) -> io::Result<String> {
    read_from_up_to(open(path.as_ref(), max_bytes)?, max_bytes)
}

/// Like [`read`], from any source.
///
/// # Errors
/// As for [`read`].
pub fn read_from(source: impl Read) -> io::Result<String> {
    read_from_up_to(source, MAX_BYTES)
}

/// Like [`read_from`], with another size limit.
///
/// # Errors
/// As for [`read`].
pub fn read_from_up_to(source: impl Read, max_bytes: u64) -> io::Result<String> {
    String::from_utf8(read_bytes(source, max_bytes)?).map_err(|error| {
        let valid = &error.as_bytes()[..error.utf8_error().valid_up_to()];
        encoding_error(count_line_feeds(valid) + 1, "UTF-8")
    })
}

/// Like [`read`], but tolerates bytes that are not UTF-8: PEM ignores its comments, and its reader recognizes DER.
///
/// # Errors
/// The file cannot be read, or is too large.
pub fn read_lossy(path: impl AsRef<Path>) -> io::Result<String> {
    Ok(String::from_utf8_lossy(&read_bytes(open(path.as_ref(), MAX_BYTES)?, MAX_BYTES)?).into_owned())
}

/// Decodes a stream lazily, so that a line is available as soon as it has arrived. The caller validates UTF-8.
pub fn stream<R: BufRead>(source: R) -> impl BufRead {
    Decoder {
        source,
        encoding: None,
        raw: Vec::new(),
        text: Vec::new(),
        consumed: 0,
        line: 1,
        is_after_cr: false,
        state: State::Open,
    }
}

/// Opens a file, and refuses it without reading if it exceeds `max_bytes`. Pipes and devices report no size, so
/// [`read_bytes`] enforces the limit again.
fn open(path: &Path, max_bytes: u64) -> io::Result<File> {
    let file = File::open(path)?;
    if file.metadata().is_ok_and(|metadata| metadata.len() > max_bytes) { Err(too_large(max_bytes)) } else { Ok(file) }
}

fn read_bytes(source: impl Read, max_bytes: u64) -> io::Result<Vec<u8>> {
    let (mut source, mut bytes) = (source.take(max_bytes.saturating_add(1)), Vec::new());
    let read = stream(BufReader::new(&mut source)).read_to_end(&mut bytes);
    // The size is checked before the encoding, because the limit may have cut a character in two.
    if source.limit() == 0 {
        return Err(too_large(max_bytes));
    }
    read?;
    // Remove a byte order mark from the start of any line. Concatenated files, such as a certificate chain, can contain
    // several.
    let (mut from, mut to) = (0, 0);
    while from < bytes.len() {
        let rest = &bytes[from..];
        let start = from + if rest.starts_with(UTF8_MARK) { UTF8_MARK.len() } else { 0 };
        from += rest.iter().position(|byte| *byte == b'\n').map_or(rest.len(), |at| at + 1);
        bytes.copy_within(start..from, to);
        to += from - start;
    }
    bytes.truncate(to);
    Ok(bytes)
}

const UTF8_MARK: &[u8] = b"\xef\xbb\xbf";
/// The most bytes that are decoded at a time.
const CHUNK_BYTES: usize = 8 << 10;

struct Decoder<R> {
    source: R,
    /// Unknown until the first bytes have arrived.
    encoding: Option<Encoding>,
    /// Bytes that were read but not decoded yet.
    raw: Vec<u8>,
    /// The last decoded chunk.
    text: Vec<u8>,
    /// How much of `text` the caller has taken.
    consumed: usize,
    /// The line number at the end of `text`. It is needed only for UTF-16 error messages.
    line: usize,
    is_after_cr: bool,
    state: State,
}

#[derive(Clone, Copy)]
enum Encoding {
    Utf8,
    /// UTF-16, with the decoder of a code unit in its byte order.
    Utf16(fn([u8; 2]) -> u16),
}

/// The state of the input after the decoded text.
#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Open,
    Ended,
    InvalidUtf16,
}

impl<R: BufRead> Read for Decoder<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.fill_buf()?.read(buffer)?;
        self.consume(count);
        Ok(count)
    }
}

impl<R: BufRead> BufRead for Decoder<R> {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        while self.consumed == self.text.len() {
            match self.state {
                State::Open => self.decode_chunk()?,
                State::Ended => break,
                State::InvalidUtf16 => return Err(encoding_error(self.line, "UTF-16")),
            }
        }
        Ok(&self.text[self.consumed..])
    }

    fn consume(&mut self, count: usize) {
        self.consumed = (self.consumed + count).min(self.text.len());
    }
}

impl<R: BufRead> Decoder<R> {
    fn decode_chunk(&mut self) -> io::Result<()> {
        let chunk = self.source.fill_buf()?;
        let count = chunk.len().min(CHUNK_BYTES);
        self.raw.extend_from_slice(&chunk[..count]);
        self.source.consume(count);
        if count == 0 {
            self.state = State::Ended;
        }
        if self.encoding.is_none() {
            self.detect_encoding();
        }
        self.text.clear();
        self.consumed = 0;
        match self.encoding {
            None => {}
            Some(Encoding::Utf8) => self.text.append(&mut self.raw),
            Some(Encoding::Utf16(unit)) => self.decode_utf16(unit),
        }
        if self.is_after_cr || self.text.contains(&b'\r') {
            self.normalize_line_ends();
        }
        if let Some(Encoding::Utf16(_)) = self.encoding {
            self.line += count_line_feeds(&self.text);
        }
        Ok(())
    }

    fn normalize_line_ends(&mut self) {
        self.text.retain_mut(|byte| {
            let is_kept = !(*byte == b'\n' && self.is_after_cr);
            self.is_after_cr = *byte == b'\r';
            if self.is_after_cr {
                *byte = b'\n';
            }
            is_kept
        });
    }

    /// Detects the encoding, and drops the byte order mark. UTF-16 without a mark is recognized if its first character
    /// is ASCII.
    fn detect_encoding(&mut self) {
        let (little, big) = (Encoding::Utf16(u16::from_le_bytes), Encoding::Utf16(u16::from_be_bytes));
        let (encoding, mark_bytes) = match self.raw[..] {
            [_] | [0xef, 0xbb] if self.state == State::Open => return,
            [0xef, 0xbb, 0xbf, ..] => (Encoding::Utf8, UTF8_MARK.len()),
            [0xff, 0xfe, ..] => (little, 2),
            [0xfe, 0xff, ..] => (big, 2),
            [1..=0x7f, 0, ..] => (little, 0),
            [0, 1..=0x7f, ..] => (big, 0),
            _ => (Encoding::Utf8, 0),
        };
        self.raw.drain(..mark_bytes);
        self.encoding = Some(encoding);
    }

    /// Decodes the complete characters in `raw`, up to the first invalid one.
    fn decode_utf16(&mut self, unit: fn([u8; 2]) -> u16) {
        let units = match self.raw.as_chunks::<2>().0 {
            // Keep a trailing high surrogate for later, because the second half of its pair is in the next chunk.
            [complete @ .., last] if (0xd800..0xdc00).contains(&unit(*last)) => complete,
            units => units,
        };
        let decoded_bytes = units.len() * 2;
        for decoded in char::decode_utf16(units.iter().copied().map(unit)) {
            // Reject NUL too. It indicates UTF-32, which decodes as UTF-16 with a NUL after each ASCII character.
            let Some(character) = decoded.ok().filter(|character| *character != '\0') else {
                self.state = State::InvalidUtf16;
                return;
            };
            self.text.extend_from_slice(character.encode_utf8(&mut [0; 4]).as_bytes());
        }
        self.raw.drain(..decoded_bytes);
        if self.state == State::Ended && !self.raw.is_empty() {
            self.state = State::InvalidUtf16;
        }
    }
}

fn count_line_feeds(text: &[u8]) -> usize {
    text.split(|byte| *byte == b'\n').count() - 1
}

fn encoding_error(line: usize, encoding: &str) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, format!("line {line} is not valid {encoding}; save the file as UTF-8"))
}

fn too_large(max_bytes: u64) -> io::Error {
    let limit = match max_bytes >> 20 {
        mebibytes if mebibytes << 20 == max_bytes => format!("{mebibytes} MiB"),
        _ => format!("{max_bytes} bytes"),
    };
    io::Error::new(ErrorKind::FileTooLarge, format!("the file is larger than the limit of {limit}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_encodings_and_line_ends_decode_alike_for_any_read_size() {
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
    fn encoding_error_reports_the_line_number() {
        for bytes in [&b"a\r\ncaf\xe9"[..], b"a\0\n\0\x00\xd8a\0", b"a\0\n\0b"] {
            assert!(read_from(bytes).unwrap_err().to_string().starts_with("line 2 is not valid"), "{bytes:?}");
        }
    }

    #[test]
    fn input_beyond_the_limit_is_refused() {
        assert_eq!(read_from_up_to(&b"abcd"[..], 4).unwrap(), "abcd");
        for bytes in [&b"abcde"[..], b"a\0b\0c\0"] {
            let error = read_from_up_to(bytes, 4).unwrap_err();
            assert_eq!(error.to_string(), "the file is larger than the limit of 4 bytes");
        }
        let error = read_from(io::repeat(b'a')).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::FileTooLarge);
        assert_eq!(error.to_string(), "the file is larger than the limit of 16 MiB");
    }

    #[test]
    fn a_line_is_available_before_the_stream_ends() {
        for start in [&b"a\n"[..], b"a\0\n\0", b"\xfe\xff\0a\0\r"] {
            let endless = BufReader::new(start.chain(io::repeat(b'b')));
            assert_eq!(stream(endless).lines().next().unwrap().unwrap(), "a");
        }
    }
}
