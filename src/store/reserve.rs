//! The disk space reserve: a preallocated file that the store deletes when the disk is full.
//!
//! The records that a node must persist to keep running (a promise, a commit index, a new epoch) are small compared
//! with client writes. With the freed space the node keeps running, but rejects client writes. The store recreates the
//! file once there is space for one and a half times its size; with less, the disk would soon be full again.
//!
//! *Caveat*: the reserve is a separate file, so it does not help against a limit on file size.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use log::warn;
use rand::{Rng, SeedableRng};
use rand_pcg::Pcg64Mcg;
use rustix::fs::{FallocateFlags, fallocate};
use rustix::io::{Errno, retry_on_intr};

/// The size of the reserve: the possible growth of the WAL and the database until the next checkpoint.
pub const BYTES: u64 = 8 << 20;
const CHUNK: usize = 1 << 16;

/// The reserve file.
#[derive(Debug)]
pub(super) struct Reserve {
    path: PathBuf,
    is_held: bool,
}

impl Reserve {
    /// Opens the reserve, or creates it if there is space. If the disk is otherwise full, releases it at once.
    pub(super) fn open(dir: &Path) -> Self {
        let path = dir.join("reserve");
        let is_held = fs::metadata(&path).is_ok_and(|file| file.len() == BYTES);
        let mut reserve = Self { path, is_held };
        if is_held && reserve.probe(0).is_some() {
            reserve.release();
        } else {
            reserve.create();
        }
        reserve
    }

    pub(super) const fn is_held(&self) -> bool {
        self.is_held
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Deletes the reserve; `false` if there was none.
    pub(super) fn release(&mut self) -> bool {
        std::mem::take(&mut self.is_held) && fs::remove_file(&self.path).is_ok()
    }

    /// Creates the reserve if there is none; `false` if that fails, most likely because the disk is full.
    pub(super) fn create(&mut self) -> bool {
        if let Err(error) = self.write() {
            _ = fs::remove_file(&self.path);
            if !is_out_of_space(&error) {
                warn!("{}: {error}", self.path.display());
            }
            return false;
        }
        self.is_held = true;
        true
    }

    fn write(&self) -> io::Result<()> {
        if self.is_held {
            return Ok(());
        }
        const WANTED: u64 = BYTES + BYTES / 2;
        let mut file = File::create(&self.path)?;
        let allocated = retry_on_intr(|| fallocate(&file, FallocateFlags::empty(), 0, WANTED));
        match allocated {
            // `NOTSUP` and `OPNOTSUPP` are different codes on macOS.
            Err(errno) if [Errno::NOTSUP, Errno::OPNOTSUPP, Errno::NOSYS].contains(&errno) => {
                // Random bytes, because some file systems store zeros without using space.
                let mut chunk = vec![0; CHUNK];
                Pcg64Mcg::seed_from_u64(0).fill_bytes(&mut chunk);
                (0..WANTED / CHUNK as u64).try_for_each(|_| file.write_all(&chunk))?;
            }
            allocated => allocated?,
        }
        file.set_len(BYTES)
    }

    /// Tests whether the disk is full, by writing to a temporary file at offset `length`. Returns the error only if it
    /// is an out-of-space error.
    pub(super) fn probe(&self, length: u64) -> Option<io::Error> {
        let path = self.path.with_extension("probe");
        let probed = File::create(&path).and_then(|file| file.write_all_at(&[1; CHUNK], length));
        _ = fs::remove_file(&path);
        probed.err().filter(is_out_of_space)
    }
}

/// Whether an error means that a disk, a quota or a limit is exhausted, and nothing is broken.
pub(super) fn is_out_of_space(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded | ErrorKind::FileTooLarge)
}

#[cfg(test)]
mod tests {
    use tempfile::TempDir;

    use super::*;

    #[test]
    fn reserve_is_created_released_and_recreated() {
        let dir = TempDir::new().unwrap();
        let length = || fs::metadata(dir.path().join("reserve")).map(|file| file.len()).ok();
        let mut reserve = Reserve::open(dir.path());
        assert!(reserve.is_held());
        assert_eq!(length(), Some(BYTES));
        assert!(reserve.release());
        assert_eq!((length(), reserve.is_held()), (None, false));
        assert!(!reserve.release(), "it is gone");
        // A partly written file does not count as a reserve.
        fs::write(dir.path().join("reserve"), "x").unwrap();
        assert!(Reserve::open(dir.path()).is_held());
        assert_eq!(length(), Some(BYTES));
    }

    #[test]
    fn probe_succeeds_on_a_disk_with_free_space() {
        let dir = TempDir::new().unwrap();
        let reserve = Reserve::open(dir.path());
        assert!(reserve.probe(1 << 30).is_none());
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1, "the probe is gone");
    }

    #[test]
    fn only_full_disks_and_quotas_are_out_of_space() {
        for (errno, is_one) in [
            (Errno::NOSPC, true),
            (Errno::DQUOT, true),
            (Errno::FBIG, true),
            (Errno::IO, false),
            (Errno::ACCESS, false),
        ] {
            let error = io::Error::from(errno);
            assert_eq!(is_out_of_space(&error), is_one, "{error}");
        }
    }
}
