//! The snapshot file format: rows in chunks, each with a chained hash of its content and of all earlier chunks.
//!
//! A chunk begins with its length (4 bytes) and this hash (8 bytes), both little-endian. A reader that knows the length
//! of the file and its last hash therefore detects any changed byte.

use std::convert::Infallible;
use std::io::{self, ErrorKind, Read, Write};

use serde::Serialize;
use xxhash_rust::xxh3::Xxh3Default;

/// A chunk is written once it has reached this size, so it exceeds the size by at most one row.
const CHUNK_BYTES: usize = 64 << 10;
const HEAD_BYTES: usize = 12;

/// An offset in a file, with the hash of all preceding bytes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct FilePosition {
    /// The offset.
    pub end: u64,
    /// The hash of the last chunk before the offset.
    pub hash: u64,
}

/// Collects rows, and writes them in chunks.
pub(super) struct ChunkWriter<'a> {
    rows: Vec<u8>,
    file_position: FilePosition,
    to: &'a mut dyn Write,
}

impl<'a> ChunkWriter<'a> {
    pub(super) fn after(file_position: FilePosition, to: &'a mut dyn Write) -> Self {
        Self { rows: Vec::new(), file_position, to }
    }

    pub(super) fn add(&mut self, tag: u8, row: &impl Serialize) -> io::Result<()> {
        self.add_with(tag, |rows| encode(row, rows))
    }

    /// Adds the row that `encode` appends.
    pub(super) fn add_with(&mut self, tag: u8, encode: impl FnOnce(&mut Vec<u8>)) -> io::Result<()> {
        self.rows.push(tag);
        encode(&mut self.rows);
        if self.rows.len() >= CHUNK_BYTES { self.write() } else { Ok(()) }
    }

    fn write(&mut self) -> io::Result<()> {
        self.file_position = write(&self.rows, self.file_position, self.to)?;
        self.rows.clear();
        Ok(())
    }

    /// Writes the buffered rows, and returns the end position.
    pub(super) fn finish(mut self) -> io::Result<FilePosition> {
        self.write()?;
        Ok(self.file_position)
    }
}

/// Writes rows as one chunk, and returns the position after it.
pub fn write(rows: &[u8], after: FilePosition, to: &mut dyn Write) -> io::Result<FilePosition> {
    // The length always fits into 32 bits, because each row comes from a request, and requests are limited to far less
    // than 4 GiB.
    let length = u32::try_from(rows.len()).map_err(|_| ErrorKind::InvalidInput)?;
    let hash = chain_hash(after.hash, rows);
    to.write_all(&[&length.to_le_bytes()[..], &hash.to_le_bytes()].concat())?;
    to.write_all(rows)?;
    Ok(FilePosition { end: after.end + (HEAD_BYTES + rows.len()) as u64, hash })
}

/// Reads the rows between two positions, chunk by chunk.
///
/// # Errors
/// `UnexpectedEof` or `InvalidData` if the file is truncated or corrupt; the message names the chunk.
pub fn read(
    mut from: impl Read,
    mut now: FilePosition,
    end: FilePosition,
    mut take: impl FnMut(&[u8]) -> io::Result<()>,
) -> io::Result<()> {
    let mut rows = Vec::new();
    while now.end < end.end {
        let next = read_chunk(&mut from, now, &mut rows).and_then(|next| take(&rows).map(|()| next));
        now =
            next.map_err(|error| io::Error::new(error.kind(), format!("in the chunk at byte {}: {error}", now.end)))?;
    }
    if now == end { Ok(()) } else { Err(corrupt("the last chunk does not match the expected length and hash")) }
}

/// Reads the chunk at a position into `rows`, and returns the position after it.
pub fn read_chunk(from: &mut impl Read, now: FilePosition, rows: &mut Vec<u8>) -> io::Result<FilePosition> {
    let (mut length, mut hash) = ([0; 4], [0; 8]);
    from.read_exact(&mut length)?;
    from.read_exact(&mut hash)?;
    rows.clear();
    // The vector grows only with the bytes read, so a corrupt length cannot cause a huge allocation.
    let length = u64::from(u32::from_le_bytes(length));
    from.take(length).read_to_end(rows)?;
    let hash = u64::from_le_bytes(hash);
    if rows.len() as u64 != length {
        return Err(corrupt("truncated, or its length is corrupt"));
    }
    if hash != chain_hash(now.hash, rows) {
        return Err(corrupt("checksum mismatch"));
    }
    Ok(FilePosition { end: now.end + (HEAD_BYTES + rows.len()) as u64, hash })
}

fn corrupt(what: &str) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, what)
}

fn chain_hash(previous: u64, rows: &[u8]) -> u64 {
    let mut hasher = Xxh3Default::new();
    hasher.update(&previous.to_le_bytes());
    hasher.update(rows);
    hasher.digest()
}

/// Appends a value's postcard form. This cannot fail for the plain types of the state.
pub(super) fn encode(value: &(impl Serialize + ?Sized), out: &mut Vec<u8>) {
    _ = postcard::serialize_with_flavor(value, VecSink(out));
}

/// Appends postcard's output to a vector.
struct VecSink<'a>(&'a mut Vec<u8>);

impl postcard::ser_flavors::Flavor for VecSink<'_> {
    type Output = ();
    type PushError = Infallible;
    type FinalizeError = Infallible;

    fn try_push(&mut self, byte: u8) -> Result<(), Infallible> {
        self.0.push(byte);
        Ok(())
    }

    fn try_extend(&mut self, bytes: &[u8]) -> Result<(), Infallible> {
        self.0.extend_from_slice(bytes);
        Ok(())
    }

    fn finalize(self) -> Result<(), Infallible> {
        Ok(())
    }
}
