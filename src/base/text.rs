//! The reader for all text that users supply: scripts, TOML, JSON lines, secrets and PEM.
//!
//! It accepts UTF-8, and UTF-16 with a byte order mark, and LF, CRLF or CR line ends. It yields UTF-8 with LF, and keeps
//! the line numbers. Text is either streamed, or read whole up to a size limit.
//!
//! A NUL character is an error. Otherwise UTF-32, and UTF-16 without a mark, would pass for text that is full of NULs.

use std::fs::File;
use std::io::{self, BufRead, BufReader, ErrorKind, Read};
use std::path::Path;

use encoding_rs::{Decoder, DecoderResult, UTF_8};

/// The size limit of configuration files, cluster lists, secrets and PEM files.
pub(crate) const MAX_BYTES: u64 = 16 << 20;
/// The size limit of files that hold data: traces, histories, diagnostic logs and imports.
pub const MAX_DATA_BYTES: u64 = 256 << 20;

/// Reads a whole text file of at most `MAX_BYTES`.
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
#[cfg(test)]
pub(crate) fn read_from(source: impl Read) -> io::Result<String> {
    read_from_up_to(source, MAX_BYTES)
}

/// Like [`read_up_to`], from any source.
///
/// # Errors
/// As for [`read`].
pub fn read_from_up_to(source: impl Read, max_bytes: u64) -> io::Result<String> {
    let mut bytes = Vec::new();
    read_bytes(source, max_bytes, &mut bytes)?;
    String::from_utf8(bytes).map_err(|error| {
        let valid = &error.as_bytes()[..error.utf8_error().valid_up_to()];
        encoding_error(count_line_feeds(valid) + 1, "is not valid UTF-8")
    })
}

/// Like [`read`], but tolerates bytes that are not UTF-8: PEM ignores its comments, and its reader recognizes DER.
///
/// # Errors
/// The file cannot be read, is too large, or is in an unsupported encoding.
pub fn read_lossy(path: impl AsRef<Path>) -> io::Result<String> {
    let mut bytes = Vec::new();
    match read_bytes(open(path.as_ref(), MAX_BYTES)?, MAX_BYTES, &mut bytes) {
        // DER contains NULs, but its start is enough to recognize it.
        Err(error) if error.kind() == ErrorKind::InvalidData && bytes.first() == Some(&DER_SEQUENCE) => {}
        read => read?,
    }
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

/// Like [`read_up_to`], for a file that a crash may have corrupted. Invalid bytes are replaced, and NULs stay.
///
/// # Errors
/// The file cannot be read, or is too large.
pub fn read_corrupt(path: impl AsRef<Path>, max_bytes: u64) -> io::Result<String> {
    let mut bytes = Vec::new();
    if open(path.as_ref(), max_bytes)?.take(max_bytes.saturating_add(1)).read_to_end(&mut bytes)? as u64 > max_bytes {
        return Err(too_large(max_bytes));
    }
    Ok(UTF_8.decode(&bytes).0.into_owned())
}

/// Decodes a stream lazily, so that a line is available as soon as it has arrived.
///
/// Invalid UTF-8 stays invalid, so that the caller can reject that line and continue. A NUL or invalid UTF-16 ends the
/// stream with [`ErrorKind::InvalidData`].
pub fn stream<R: BufRead>(source: R) -> impl BufRead {
    Stream {
        source,
        // It switches to the encoding of a byte order mark.
        decoder: UTF_8.new_decoder(),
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

/// Appends the decoded input to `bytes`, up to the first error.
fn read_bytes(source: impl Read, max_bytes: u64, bytes: &mut Vec<u8>) -> io::Result<()> {
    let mut source = source.take(max_bytes.saturating_add(1));
    let read = stream(BufReader::new(&mut source)).read_to_end(bytes);
    // The size is checked before the encoding, because the limit may have cut a character in two.
    if read.as_ref().is_err_and(|error| error.kind() == ErrorKind::InvalidData) {
        io::copy(&mut source, &mut io::sink())?;
    }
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
    Ok(())
}

const UTF8_MARK: &[u8] = b"\xef\xbb\xbf";
/// The first byte of a certificate or key in DER.
const DER_SEQUENCE: u8 = 0x30;
/// A byte that no UTF-8 contains. It stands for an invalid sequence.
const NOT_UTF8: u8 = 0xff;
/// The most bytes that are decoded at a time.
const CHUNK_BYTES: usize = 8 << 10;

struct Stream<R> {
    source: R,
    decoder: Decoder,
    /// The last decoded chunk.
    text: Vec<u8>,
    /// How much of `text` the caller has taken.
    consumed: usize,
    /// The line number at the end of `text`.
    line: usize,
    is_after_cr: bool,
    state: State,
}

/// The state of the input after the decoded text.
#[derive(Clone, Copy)]
enum State {
    Open,
    Ended,
    Invalid(&'static str),
}

impl<R: BufRead> Read for Stream<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.fill_buf()?.read(buffer)?;
        self.consume(count);
        Ok(count)
    }
}

impl<R: BufRead> BufRead for Stream<R> {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        while self.consumed == self.text.len() {
            match self.state {
                State::Open => self.decode_chunk()?,
                State::Ended => break,
                State::Invalid(problem) => return Err(encoding_error(self.line, problem)),
            }
        }
        Ok(&self.text[self.consumed..])
    }

    fn consume(&mut self, count: usize) {
        self.consumed = (self.consumed + count).min(self.text.len());
    }
}

impl<R: BufRead> Stream<R> {
    fn decode_chunk(&mut self) -> io::Result<()> {
        let input = self.source.fill_buf()?;
        let is_last = input.is_empty();
        self.text.resize(CHUNK_BYTES, 0);
        let (result, read, written) = self.decoder.decode_to_utf8_without_replacement(input, &mut self.text, is_last);
        self.source.consume(read);
        self.text.truncate(written);
        self.consumed = 0;
        if is_last {
            self.state = State::Ended;
        }
        if let DecoderResult::Malformed(..) = result {
            if self.decoder.encoding() == UTF_8 {
                self.text.push(NOT_UTF8);
            } else {
                self.state = State::Invalid("is not valid UTF-16");
            }
        }
        if let Some(nul) = memchr::memchr(0, &self.text) {
            self.text.truncate(nul);
            self.state = State::Invalid("contains NUL, as UTF-32 and UTF-16 without a byte order mark do");
        }
        if self.is_after_cr || self.text.contains(&b'\r') {
            self.normalize_line_ends();
        }
        self.line += count_line_feeds(&self.text);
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
}

fn count_line_feeds(text: &[u8]) -> usize {
    memchr::memchr_iter(b'\n', text).count()
}

fn encoding_error(line: usize, problem: &str) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, format!("line {line} {problem}; save the file as UTF-8"))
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
            let mut encodings = vec![text.clone().into_bytes()];
            if !mark.is_empty() {
                encodings.extend([utf16(u16::to_le_bytes), utf16(u16::to_be_bytes)]);
            }
            for bytes in encodings {
                for at in 0..bytes.len() {
                    assert_eq!(read_from(bytes[..at].chain(&bytes[at..])).unwrap(), plain, "{bytes:?} at {at}");
                }
            }
        }
        assert_eq!(read_from("\u{feff}a\n\u{feff}b".as_bytes()).unwrap(), "a\nb");
    }

    #[test]
    fn encoding_error_reports_the_line_number() {
        for bytes in [&b"a\r\ncaf\xe9"[..], b"\xff\xfea\0\n\0\x00\xd8a\0", b"\xff\xfea\0\n\0b"] {
            assert!(read_from(bytes).unwrap_err().to_string().starts_with("line 2 is not valid"), "{bytes:?}");
        }
    }

    #[test]
    fn utf32_and_utf16_without_a_mark_yield_no_line() {
        let text = "put a 1\nput b 2\n";
        let mut inputs: Vec<Vec<u8>> = Vec::new();
        for unit in [u16::to_le_bytes, u16::to_be_bytes] {
            inputs.push(text.encode_utf16().flat_map(unit).collect());
        }
        for unit in [u32::to_le_bytes, u32::to_be_bytes] {
            for mark in ["", "\u{feff}"] {
                inputs.push(format!("{mark}{text}").chars().map(u32::from).flat_map(unit).collect());
            }
        }
        let expected = "line 1 contains NUL, as UTF-32 and UTF-16 without a byte order mark do; save the file as UTF-8";
        for bytes in inputs {
            assert_eq!(read_from(&bytes[..]).unwrap_err().to_string(), expected, "{bytes:?}");
            assert_eq!(stream(&bytes[..]).lines().next().unwrap().unwrap_err().to_string(), expected, "{bytes:?}");
        }
    }

    #[test]
    fn invalid_utf8_spoils_only_its_line() {
        for bytes in [&b"\xe4\nb\n\xf0\x9d"[..], b"\xef\xbb\nb\n\xff", b"\xff\nb\n\xef", b"\xef\nb\n\xc3"] {
            for capacity in 1..=bytes.len() {
                let lines = stream(BufReader::with_capacity(capacity, bytes)).lines();
                assert_eq!(Vec::from_iter(lines.map(Result::ok)), [None, Some("b".to_owned()), None], "{bytes:?}");
            }
        }
        for bytes in [&b"\xef"[..], b"\xef\xbb", b"\xfe", b"\xff"] {
            assert!(read_from(bytes).is_err(), "{bytes:?}");
        }
    }

    #[test]
    fn characters_may_span_chunks() {
        let text = "é𝄞a\n".repeat(CHUNK_BYTES) + "𝄞";
        let utf16: Vec<u8> = format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect();
        for bytes in [text.as_bytes(), &utf16] {
            assert_eq!(io::read_to_string(stream(bytes)).unwrap(), text);
        }
    }

    #[test]
    fn input_beyond_the_limit_is_refused() {
        assert_eq!(read_from_up_to(&b"abcd"[..], 4).unwrap(), "abcd");
        for bytes in [&b"abcde"[..], b"\xff\xfea\0b\0"] {
            let error = read_from_up_to(bytes, 4).unwrap_err();
            assert_eq!(error.to_string(), "the file is larger than the limit of 4 bytes");
        }
        let error = read_from(io::repeat(b'a')).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::FileTooLarge);
        assert_eq!(error.to_string(), "the file is larger than the limit of 16 MiB");
    }

    #[test]
    fn a_line_is_available_before_the_stream_ends() {
        for start in [&b"a\n"[..], b"\xff\xfea\0\n\0", b"\xfe\xff\0a\0\r"] {
            let endless = BufReader::new(start.chain(io::repeat(b'b')));
            assert_eq!(stream(endless).lines().next().unwrap().unwrap(), "a");
        }
    }
}
