//! Reserves disk space and inodes for the database: decided files and the journal may not use them up.

use std::fs;
use std::io::{self, ErrorKind};
use std::path::Path;

use log::warn;
use rustix::fs::statvfs;

/// The reserve is the disk's size divided by this, clamped to the bounds below.
const SHARE: u64 = 20;
const BYTES: (u64, u64) = (32 << 20, 512 << 20);
const INODES: (u64, u64) = (128, 8192);

/// The size and free space of a disk.
#[derive(Debug, Clone, Copy)]
pub struct Headroom {
    bytes: u64,
    free_bytes: u64,
    /// All inodes; 0 if the file system has no fixed number.
    pub inodes: u64,
    /// The inodes that are free.
    pub free_inodes: u64,
}

impl Headroom {
    /// Measures the file system of a directory.
    pub fn of(dir: &Path) -> io::Result<Self> {
        let disk = statvfs(dir)?;
        let [bytes, free_bytes] = [disk.f_blocks, disk.f_bavail].map(|blocks| blocks.saturating_mul(disk.f_frsize));
        Ok(Self { bytes, free_bytes, inodes: disk.f_files, free_inodes: disk.f_favail })
    }

    /// Fails if only the reserve would be left after writing this many files and bytes.
    pub fn check(self, files: u64, bytes: usize) -> io::Result<()> {
        let reserve = |total: u64, (min, max)| (total / SHARE).clamp(min, max);
        let what = if self.inodes > 0 && files > 0 && self.free_inodes < reserve(self.inodes, INODES) + files {
            "inodes"
        } else if self.bytes > 0 && self.free_bytes < reserve(self.bytes, BYTES) + bytes as u64 {
            "bytes"
        } else {
            return Ok(());
        };
        Err(io::Error::new(ErrorKind::StorageFull, format!("the remaining {what} are reserved for the database")))
    }
}

/// Deletes some decided files if the disk has too few free inodes for the database's own files. The deleted files are
/// written again when there is space.
pub(super) fn reclaim_inodes(data: &Path) {
    if !Headroom::of(data).is_ok_and(|disk| disk.inodes > 0 && disk.free_inodes < INODES.0 / 4) {
        return;
    }
    let files = fs::read_dir(data.join("decided")).into_iter().flatten().flatten().map(|entry| entry.path());
    let files = files.filter(|file| file.extension().is_some_and(|it| it == "txt") && !file.ends_with("default.txt"));
    let deleted = files.take(INODES.0 as usize).filter(|file| fs::remove_file(file).is_ok()).count();
    warn!(
        "{}: the disk is out of inodes; deleted {deleted} decided files, whose values stay in node.db",
        data.display()
    );
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn write_is_refused_if_it_would_use_reserved_bytes_or_inodes() {
        let disk = Headroom { bytes: 20 << 30, free_bytes: (512 << 20) + 100, inodes: 1000, free_inodes: 129 };
        assert!(disk.check(1, 100).is_ok());
        assert!(disk.check(1, 101).unwrap_err().to_string().contains("bytes"));
        assert!(disk.check(2, 100).unwrap_err().to_string().contains("inodes"));
        assert!(Headroom { inodes: 0, free_inodes: 0, ..disk }.check(2, 100).is_ok());
    }
}
