//! Passes the read access that an operator has granted on to new derived files, which the umask would make private.

use std::fs::{File, Metadata, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt, fchown};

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
    pub(super) fn extend_to(self, file: &File) {
        let mut granted = self.mode & (GROUP_READS | OTHERS_READ);
        if granted == 0 {
            return;
        }
        let Ok(found) = file.metadata() else { return };
        if found.gid() != self.group && fchown(file, None, Some(self.group)).is_err() {
            granted &= !GROUP_READS;
        }
        _ = file.set_permissions(Permissions::from_mode(found.mode() | granted));
    }
}
