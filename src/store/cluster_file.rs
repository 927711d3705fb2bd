//! The file `cluster`: the cluster's identity and acceptors, as known to this node.
//!
//! It is replaced atomically, before the transaction of its batch. The last line is the CRC-32 of the preceding lines:
//!
//! ```text
//! synod cluster 1
//! cluster 00c0ffee00c0ffee 1,2,3 17 1,2,4
//! generation 1
//! address 1 10.0.0.1:8000
//! crc 5d41402a
//! ```

use std::fmt::Write as _;
use std::fs;
use std::io::ErrorKind;
use std::path::Path;

use synod_protocol::cluster::{Issued, Stored};
use synod_protocol::durable::Durable;
use synod_protocol::log::entries::Command;
use synod_protocol::service::command::V7;

use super::StoreError;
use super::files::{io_error, replace};

pub(super) const FILE: &str = "cluster";
/// The newest version of the format. It adds `issued` to the line `cluster`. A file without that has version 1, which
/// the last release reads.
pub const VERSION: u32 = 2;

/// Reads the file, which may be missing; `None` if it is corrupt.
///
/// # Errors
/// The file cannot be read.
pub fn read(dir: &Path) -> Result<Option<Stored>, StoreError> {
    let file = dir.join(FILE);
    match fs::read(&file) {
        Ok(bytes) => Ok(str::from_utf8(&bytes).ok().and_then(decode)),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(Some(Stored::default())),
        Err(error) => Err(io_error(&file)(error)),
    }
}

/// Whether the file is missing although the log shows that this node has written it.
pub(super) fn is_lost(dir: &Path, durable: &Durable) -> bool {
    let log = &durable.log;
    let identifies = |slot| log.entries.get(slot).is_some_and(|entry| matches!(entry.command, Command::Identify(_)));
    !dir.join(FILE).exists()
        && durable.recovery.life.start > 0
        && (log.snapshot.as_ref().is_some_and(|snapshot| snapshot.state.version() >= V7)
            || (log.entries.base() + 1..=log.length()).any(identifies))
}

pub(super) fn write(dir: &Path, stored: &Stored) -> Result<(), StoreError> {
    replace(dir, FILE, &encode(stored))
}

fn encode(Stored { cluster, generation, addresses }: &Stored) -> String {
    let version = if cluster.issued == Issued::default() { 1 } else { VERSION };
    let mut text = format!("synod cluster {version}\ncluster {cluster}\ngeneration {generation}\n");
    for (node, address) in addresses.iter().filter(|(_, address)| !address.contains(['\n', '\r'])) {
        _ = writeln!(text, "address {node} {address}");
    }
    format!("{text}crc {:08x}\n", crc32fast::hash(text.as_bytes()))
}

fn decode(text: &str) -> Option<Stored> {
    let (body, crc) = text.split_at(text.rfind("crc ")?);
    if crc != format!("crc {:08x}\n", crc32fast::hash(body.as_bytes())) {
        return None;
    }
    let mut stored = Stored::default();
    let lines = (1..=VERSION).find_map(|version| body.strip_prefix(&format!("synod cluster {version}\n")))?;
    for line in lines.lines() {
        match line.split_once(' ').unwrap_or((line, "")) {
            ("cluster", cluster) => stored.cluster = cluster.parse().ok()?,
            ("generation", generation) => stored.generation = generation.parse().ok()?,
            // Files of 0.6.0 may have this line, which no longer means anything.
            ("used", "") => {}
            ("address", rest) => {
                let (node, address) = rest.split_once(' ')?;
                stored.addresses.insert(node.parse().ok()?, address.into());
            }
            _ => return None,
        }
    }
    Some(stored)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_flipped_bit_in_the_cluster_file_is_detected() {
        let (cluster, addresses) =
            ("00c0ffee00c0ffee 1,2 17 1,4 1,2 issued:3,9".parse().unwrap(), [("1".parse().unwrap(), "a:1".into())]);
        let stored = Stored { cluster, generation: 3, addresses: addresses.into() };
        let dir = tempfile::tempdir().unwrap();
        assert_eq!(read(dir.path()).unwrap(), Some(Stored::default()));
        write(dir.path(), &stored).unwrap();
        assert_eq!(read(dir.path()).unwrap().as_ref(), Some(&stored));
        let bytes = encode(&stored).into_bytes();
        for bit in 0..8 * bytes.len() {
            let mut flipped = bytes.clone();
            flipped[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(str::from_utf8(&flipped).ok().and_then(decode), None, "bit {bit}");
        }
    }
}
