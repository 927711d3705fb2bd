//! Passes the read access that an operator has granted on to new derived files, which the umask would make private.

use std::fs::{File, Metadata, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt, PermissionsExt, fchown};
use std::path::Path;

use log::warn;

const GROUP_READS: u32 = 0o040;
const OTHERS_READ: u32 = 0o004;

/// Who may read a file or a directory, besides its owner.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Grant {
    pub(super) mode: u32,
    pub(super) group: u32,
}

impl Grant {
    pub(super) fn of(metadata: &Metadata) -> Self {
        Self { mode: metadata.mode(), group: metadata.gid() }
    }

    /// Lets the same users read a file, as far as this process may. It removes no access, such as that of a default ACL.
    ///
    /// # Errors
    /// Some access could not be granted. Only a member of a group may give a file to it, and not under the systemd unit;
    /// a directory with the set-group-ID bit does that for any process.
    pub(super) fn extend_to(self, file: &File) -> io::Result<()> {
        let mut granted = self.mode & (GROUP_READS | OTHERS_READ);
        if granted == 0 {
            return Ok(());
        }
        let found = file.metadata()?;
        let given = if found.gid() == self.group { Ok(()) } else { fchown(file, None, Some(self.group)) };
        if given.is_err() {
            granted &= !GROUP_READS;
        }
        file.set_permissions(Permissions::from_mode(found.mode() | granted))?;
        // If all users may read the file, its group does not matter.
        if granted & OTHERS_READ == 0 { given } else { Ok(()) }
    }
}

/// Logs that a new file in `dir` lacks the granted access.
pub(super) fn warn_of_failure(dir: &Path, error: &io::Error) {
    warn!(
        "cannot pass the granted read access on to a new file in {}: {error}; grant it again, with the set-group-ID bit \
         on the directory (see 'synod help storage')",
        dir.display()
    );
}
