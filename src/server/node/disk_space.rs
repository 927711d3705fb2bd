//! Free disk space in a node's data directory.

use std::io;
use std::path::Path;

use rustix::fs::statvfs;

/// A disk counts as nearly full if it has fewer free bytes than this, or if less than a tenth of its capacity is free.
const LOW_BYTES: u64 = 1_000_000_000;

/// The free space on the disk with a node's state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FreeSpace {
    /// The bytes available to the node.
    pub free: u64,
    /// The disk's capacity in bytes.
    pub size: u64,
}

impl FreeSpace {
    /// The free space on the disk with this directory.
    ///
    /// # Errors
    /// `statvfs` fails.
    pub fn on_disk_of(dir: &Path) -> io::Result<Self> {
        let disk = statvfs(dir)?;
        let bytes = |blocks: u64| blocks.saturating_mul(disk.f_frsize);
        Ok(Self { free: bytes(disk.f_bavail), size: bytes(disk.f_blocks) })
    }

    /// A warning with the remaining space, if the disk is nearly full.
    #[must_use]
    pub fn alarm(self) -> Option<String> {
        let Self { free, size } = self;
        let gigabytes = |bytes: u64| bytes as f64 / 1e9;
        (free < LOW_BYTES || free < size / 10)
            .then(|| format!("{:.1} GB of {:.1} GB free on its disk", gigabytes(free), gigabytes(size)))
    }
}
