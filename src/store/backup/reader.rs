//! Reads and checks a backup of any version, from a file, a pipe or stdin.

use std::fs::File;
use std::io::{self, BufRead, BufReader, ErrorKind, Read};
use std::path::Path;

use flate2::bufread::MultiGzDecoder;
use jiff::Timestamp;
use synod_protocol::leaderless::{Row, Supplement};
use synod_protocol::service::Services;
use synod_protocol::service::chunks::{self, FilePosition};
use synod_protocol::service::decode;
use synod_protocol::service::reply::Position;
use synod_protocol::service::snapshot::{Builder, RestoreError};
use synod_protocol::unreplicated;
use xxhash_rust::xxh3::xxh3_64;

use super::{
    BackupError, Contents, HEAD, Head, LEADERLESS, MAGIC, STATE, STDIO, StoredHead, UNREPLICATED, VERSION, io_error,
};

/// A callback that receives the kind and the content of each chunk.
type Visitor<'a> = dyn FnMut(u8, &[u8]) -> io::Result<()> + 'a;

/// Returns a backup's metadata. Verifies its checksums, but does not load the state.
///
/// # Errors
/// The file is not a complete backup.
pub fn look(path: &Path) -> Result<Head, BackupError> {
    scan(path, &mut |_, _| Ok(()))
}

/// Like [`read_contents`], but returns only the state machine.
///
/// # Errors
/// The file is not a backup, or is corrupt.
pub fn read(path: &Path) -> Result<(Head, Services), BackupError> {
    read_contents(path).map(|contents| (contents.head, contents.state))
}

/// Reads a backup, and checks all of it.
///
/// # Errors
/// The file is not a backup, or is corrupt.
pub fn read_contents(path: &Path) -> Result<Contents, BackupError> {
    read_all(path).map(|(contents, _)| contents)
}

pub(super) fn read_all(path: &Path) -> Result<(Contents, Supplement), BackupError> {
    let (mut builder, mut leaderless, mut supplement) = (Builder::default(), Vec::new(), Supplement::default());
    // A chunk is decoded only if its checksum matches, so a version that is unknown here is no corruption.
    let (mut is_newer, mut parts) = (false, Vec::new());
    let head = scan(path, &mut |kind, rows| match kind {
        STATE => builder.add(rows).inspect_err(|error| is_newer = *error == RestoreError::Version).map_err(bad_data),
        UNREPLICATED => {
            parts.push(unreplicated::decode(rows).ok_or_else(|| bad_data("malformed keys or accounts"))?);
            Ok(())
        }
        _ => {
            let (rows, Supplement { times, retired }): (Vec<Row>, _) = Supplement::decode(rows).map_err(bad_data)?;
            leaderless.extend(rows);
            supplement.times.extend(times);
            supplement.retired.extend(retired);
            Ok(())
        }
    });
    let head = head.map_err(|error| if is_newer { BackupError::Newer(path.to_owned()) } else { error })?;
    let corrupt = |what: String| BackupError::Damaged { file: path.to_owned(), what };
    let state = builder.finish().map_err(|error| match error {
        RestoreError::Version => BackupError::Newer(path.to_owned()),
        error => corrupt(error.to_string()),
    })?;
    if state.applied() != head.at || state.is_part() {
        return Err(corrupt(format!("the state at entry {} does not match the header", state.applied())));
    }
    Ok((Contents { head, state, leaderless, unreplicated: parts }, supplement))
}

fn scan(path: &Path, visit: &mut Visitor<'_>) -> Result<Head, BackupError> {
    let failed = |error: io::Error| match error.kind() {
        ErrorKind::UnexpectedEof | ErrorKind::InvalidData | ErrorKind::InvalidInput => {
            BackupError::Damaged { file: path.to_owned(), what: error.to_string() }
        }
        _ => io_error(path)(error),
    };
    let (mut source, mut start) = (open(path).map_err(io_error(path))?, Vec::new());
    source.by_ref().take(MAGIC.len() as u64 + 1).read_to_end(&mut start).map_err(failed)?;
    let head = match start.strip_prefix(&MAGIC) {
        Some([1]) => scan_version_1(start, &mut source, visit),
        Some([2..=VERSION]) => scan_chunks(FilePosition { end: start.len() as u64, hash: 0 }, &mut source, visit),
        _ => return Err(BackupError::Foreign(path.to_owned())),
    };
    let head = head.map_err(failed)?;
    match source.read(&mut [0]).map_err(failed)? {
        0 => Ok(head),
        _ => Err(failed(bad_data(format!("unexpected data after its {} bytes", head.bytes)))),
    }
}

fn open(path: &Path) -> io::Result<Box<dyn Read>> {
    let source: Box<dyn Read> =
        if path == Path::new(STDIO) { Box::new(io::stdin()) } else { Box::new(File::open(path)?) };
    let mut source = BufReader::with_capacity(1 << 20, source);
    // Detect gzip by its two magic bytes, or by the first byte alone if a pipe has delivered only that byte so far.
    let is_gzip = matches!(source.fill_buf()?, [0x1f] | [0x1f, 0x8b, ..]);
    Ok(if is_gzip { Box::new(MultiGzDecoder::new(source)) } else { Box::new(source) })
}

fn scan_chunks(mut position: FilePosition, source: &mut impl Read, visit: &mut Visitor<'_>) -> io::Result<Head> {
    let mut chunk = Vec::new();
    loop {
        let start = position.end;
        let located = |error: io::Error| match error.kind() {
            ErrorKind::UnexpectedEof => bad_data(format!("truncated after byte {start}")),
            kind => io::Error::new(kind, format!("in the chunk at byte {start}: {error}")),
        };
        position = chunks::read_chunk(source, position, &mut chunk).map_err(located)?;
        match chunk.split_first() {
            Some((&kind @ (STATE | LEADERLESS | UNREPLICATED), rows)) => visit(kind, rows).map_err(located)?,
            Some((&HEAD, stored)) => {
                let (stored, rest) = decode::take(stored).map_err(bad_data)?;
                let (missing_members, lacks_accounts) =
                    if rest.is_empty() { (None, false) } else { decode::take(rest).map_err(bad_data)?.0 };
                return Ok(Head { missing_members, lacks_accounts, ..head(stored, position.end)? });
            }
            _ => return Err(located(bad_data("unknown content"))),
        }
    }
}

fn scan_version_1(mut header: Vec<u8>, source: &mut impl Read, visit: &mut Visitor<'_>) -> io::Result<Head> {
    const HEADER_BYTES: usize = 64;
    source.take((HEADER_BYTES - header.len()) as u64).read_to_end(&mut header)?;
    let numbers: Vec<u64> = header.as_chunks().0.iter().copied().map(u64::from_le_bytes).collect();
    match numbers[..] {
        [_, generation, epoch, counter, time, end, hash, sum] if xxh3_64(&header[..HEADER_BYTES - 8]) == sum => {
            let start = FilePosition { end: HEADER_BYTES as u64, hash: 0 };
            chunks::read(source, start, FilePosition { end, hash }, |rows| visit(STATE, rows))?;
            head((generation, Position { epoch, counter }, time.cast_signed(), false, false), end)
        }
        _ => Err(bad_data("checksum mismatch in the header (the first 64 bytes)")),
    }
}

fn head((generation, at, time, has_leaderless, may_be_stale): StoredHead, bytes: u64) -> io::Result<Head> {
    Ok(Head {
        generation,
        at,
        time: Timestamp::from_second(time).map_err(bad_data)?,
        has_leaderless,
        may_be_stale,
        missing_members: None,
        lacks_accounts: false,
        bytes,
    })
}

fn bad_data(what: impl ToString) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, what.to_string())
}
