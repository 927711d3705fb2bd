//! Reads the input of an import to its end, up to a size limit.

use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::path::Path;
use std::sync::Arc;

use signal_hook::consts::SIGINT;
use synod_base::text;

/// How many leading bytes are read to recognize a binary file.
const HEAD_BYTES: u64 = 32;

/// Binary files that may be mistaken for an export: the offset of a signature, the signature, and a message.
const SIGNATURES: [(usize, &[u8], &str); 4] = [
    (
        0,
        b"\x1f\x8b",
        "the input is compressed with gzip; pipe it through 'gunzip', or use 'synod restore' for a backup",
    ),
    (0, b"synodBK", "the input is a Synod backup, not an export; use 'synod restore'"),
    (0, b"REDIS00", "the input is a Redis dump, which cannot be imported; convert it to lines with 'key' and 'value'"),
    (
        16,
        b"\xed\xda\x0c\xed",
        "the input is an etcd snapshot; restore it, and import the output of 'etcdctl get --prefix \"\" -w json'",
    ),
];

/// Reads a file, or stdin for `-`. Ctrl-C ends the process, so a killed producer's partial output is not imported.
pub(super) fn read(path: &Path, max_mib: u32) -> Result<String, String> {
    // The first process of a container ignores a signal that has no handler.
    if rustix::process::getpid().is_init() {
        _ = signal_hook::flag::register_conditional_shutdown(SIGINT, 128 + SIGINT, Arc::new(true.into()));
    }
    let max_bytes = u64::from(max_mib) << 20;
    let read = if path == Path::new("-") {
        read_text(io::stdin(), max_bytes)
    } else {
        File::open(path).and_then(|file| {
            if file.metadata()?.len() > max_bytes {
                Err(ErrorKind::FileTooLarge.into())
            } else {
                read_text(file, max_bytes)
            }
        })
    };
    // Shrink the buffer, because reading may have reserved twice the size of the text.
    let read = read.map(|text| String::from(text.into_boxed_str()));
    read.map_err(|error| match error.kind() {
        ErrorKind::FileTooLarge => format!(
            "the input is larger than the limit of {max_mib} MiB; export it in parts with --prefix, or raise --max-mib \
             if it fits in memory several times"
        ),
        _ => error.to_string(),
    })
}

fn read_text(mut source: impl Read, max_bytes: u64) -> io::Result<String> {
    let mut head = Vec::new();
    source.by_ref().take(HEAD_BYTES).read_to_end(&mut head)?;
    for (offset, signature, message) in SIGNATURES {
        if head.get(offset..).is_some_and(|bytes| bytes.starts_with(signature)) {
            return Err(io::Error::other(message));
        }
    }
    // If the first read already reached the end of the input, do not read again: a terminal reports the end only once.
    let rest = source.take(if (head.len() as u64) < HEAD_BYTES { 0 } else { u64::MAX });
    text::read_from_up_to(head.as_slice().chain(rest), max_bytes).map_err(|error| {
        let first =
            head.iter().find(|byte| !matches!(byte, 0 | 0xef | 0xbb | 0xbf | 0xfe | 0xff | b'\t'..=b'\r' | b' '));
        if error.kind() == ErrorKind::InvalidData && !matches!(first, Some(b'{' | b'[')) {
            io::Error::other(
                "the input is binary data, not an export; 'synod put KEY --from FILE' stores it as a value",
            )
        } else {
            error
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn binary_input_error_names_the_file_type() {
        for (bytes, expected) in [
            (&b"\x1f\x8b\x08\0"[..], "the input is compressed with gzip"),
            (b"synodBK\x01", "the input is a Synod backup"),
            (b"REDIS0011\xfa", "the input is a Redis dump"),
            (b"\0\0\0\0\0\0\0\0\x04\0\0\0\0\0\0\0\xed\xda\x0c\xed\x02", "the input is an etcd snapshot"),
            (b"\x89PNG\r\n", "the input is binary data"),
            (b"{\"post\": \"\"}\n{\"post\": \"caf\xe9\"}", "line 2 is not valid UTF-8"),
        ] {
            let error = read_text(bytes, 100).unwrap_err().to_string();
            assert!(error.starts_with(expected), "{error}");
        }
    }
}
