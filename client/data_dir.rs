//! Chooses and creates data directories, and restricts them to their owner.

use std::env;
use std::fmt::Display;
use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};

use log::warn;
use rustix::fs::{Access, Mode, access};
use rustix::process::umask;
use synod::store::journal;
use synod_client::environment::lab::{LOCAL_DATA, default_data};

/// A data directory, and how it was chosen.
#[derive(Debug)]
pub(crate) struct DataDir {
    path: PathBuf,
    /// A notice that explains why `./data` is used or ignored. Set only if `./data` holds state and is not the default
    /// directory.
    notice: Option<String>,
}

impl DataDir {
    /// The directory that an option names.
    pub(crate) fn named(path: &Path) -> Self {
        Self { path: path.to_owned(), notice: None }
    }

    /// The default parent directory of these nodes: [`default_data`], or `./data` if their state exists only there.
    pub(crate) fn of_nodes(ids: &[impl Display]) -> Self {
        let (default, local) = (default_data(), Path::new(LOCAL_DATA));
        let has_state = |dir: &Path| ids.iter().any(|id| is_node_dir(&dir.join(id.to_string())));
        if !has_state(local) || fs::canonicalize(local).ok() == fs::canonicalize(&default).ok() {
            return Self::named(&default);
        }
        let shown = default.display();
        let (path, notice) = if has_state(&default) {
            (&*default, format!("using the state in {shown} and ignoring that in ./data; override with --data"))
        } else {
            (local, format!("using the state in ./data, because the default directory {shown} has none"))
        };
        Self { path: path.to_owned(), notice: Some(notice) }
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// Logs the notice and returns the path.
    pub(crate) fn log_choice(self) -> PathBuf {
        if let Some(notice) = self.notice {
            warn!("{notice}");
        }
        self.path
    }
}

/// Whether a node has run in this directory. A directory with a seal but no database also counts, because its node must
/// detect that it has lost state.
pub(crate) fn is_node_dir(dir: &Path) -> bool {
    ["node.db", "seal"].iter().any(|name| dir.join(name).is_file())
}

/// Sets the umask, so that new directories have mode 0700 and new files 0600.
pub(crate) fn keep_private() {
    umask(Mode::RWXG | Mode::RWXO);
}

/// Creates or empties a file for stored values, which only its owner may read.
pub(crate) fn create_private(path: &Path) -> io::Result<File> {
    let file = File::options().write(true).create(true).truncate(true).mode(0o600).open(path)?;
    // `mode` applies only to a new file. Devices, pipes and the files of other users cannot be changed.
    if file.metadata()?.is_file() {
        _ = file.set_permissions(Permissions::from_mode(0o600));
    }
    Ok(file)
}

/// Creates a state directory if needed, checks that it is writable, and restricts it to its owner. `option` is the
/// option that errors suggest for choosing another directory.
pub(crate) fn make(dir: &Path, option: &str) -> io::Result<()> {
    let made = synod::store::create_directory(dir);
    let made = made.and_then(|()| access(dir, Access::WRITE_OK | Access::EXEC_OK).map_err(io::Error::from));
    made.map_err(|error| {
        let is_sandboxed = error.kind() == io::ErrorKind::ReadOnlyFilesystem && env::var_os("INVOCATION_ID").is_some();
        let or = if is_sandboxed { ", or add it to the unit's ReadWritePaths= with 'systemctl edit'" } else { "" };
        let text = format!("cannot use directory {}: {error}; choose another with {option}{or}", dir.display());
        io::Error::new(error.kind(), text)
    })?;
    if dir.join("node.db").exists() {
        restrict_to_owner(dir);
    }
    Ok(())
}

/// The name prefixes of a node's files. A user may keep other files in the same directory.
const OWN_FILES: [&str; 14] = [
    "node.",
    "votes",
    "state-",
    DECIDED,
    "seal",
    "reserve",
    "lock",
    "founders",
    "cluster",
    "mode",
    "origin",
    "quarantine-",
    "set-aside-",
    "before-upgrade",
];
const DECIDED: &str = "decided";
/// The sticky bit, which marks a shared directory such as `/tmp`. Its mode is never changed.
const STICKY: u32 = 0o1000;
const OTHERS: u32 = 0o077;
const OTHERS_WRITE: u32 = 0o022;
const WORLD: u32 = 0o007;

/// Removes group and other permissions from a node's directory and files; earlier releases left these permissions set.
/// Logs at most one line. The node runs even if some permissions cannot be changed.
///
/// Access that the operator has granted to the decided files stays, and so does the path to them.
fn restrict_to_owner(dir: &Path) {
    let decided = dir.join(DECIDED);
    let allows = |path: &Path, bits: u32| fs::metadata(path).is_ok_and(|found| found.permissions().mode() & bits != 0);
    // The releases that left everything readable had no journal.
    let is_left_open = allows(&dir.join("node.db"), WORLD) && !decided.join(journal::MARKER).exists();
    let is_granted = allows(&decided, OTHERS) && !is_left_open;
    let is_own = |path: &PathBuf| {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        OWN_FILES.iter().any(|own| name.starts_with(own))
            && !name.ends_with(".toml")
            && !(is_granted && *path == decided)
    };
    let files = fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path()).filter(is_own);
    let (mut is_changed, mut failures) = (false, Vec::new());
    for path in [dir.to_owned()].into_iter().chain(files) {
        // Symbolic links are skipped because they may point anywhere, and sockets because their mode is configured
        // separately.
        let Ok(metadata) = fs::symlink_metadata(&path) else { continue };
        let mode = metadata.permissions().mode();
        let forbidden = if is_granted && path == dir { OTHERS_WRITE } else { OTHERS };
        if !(metadata.is_dir() || metadata.is_file()) || mode & forbidden == 0 {
            continue;
        }
        let changed = match mode & STICKY {
            0 => fs::set_permissions(&path, Permissions::from_mode(mode & !forbidden)),
            _ => Err(io::Error::other("shared directory with the sticky bit")),
        };
        match changed {
            Ok(()) => is_changed = true,
            Err(error) => failures.push(format!("{} ({error})", path.display())),
        }
    }
    if !failures.is_empty() {
        let paths = failures.join(", ");
        warn!(
            "cannot restrict access to {paths}, so other users can read it; use a directory owned by the node's user"
        );
    } else if is_changed {
        warn!("{} or files in it were accessible to other users; restricted them to the owner", dir.display());
    }
}

#[cfg(test)]
mod tests {
    use tempfile::TempDir;

    use super::*;

    #[test]
    fn permissions_from_earlier_releases_are_restricted() {
        let dir = TempDir::new().unwrap();
        let path = |name: &str| dir.path().join(name);
        let set = |name: &str, mode: u32| fs::set_permissions(path(name), Permissions::from_mode(mode)).unwrap();
        let mode = |name: &str| fs::metadata(path(name)).unwrap().permissions().mode() & 0o7777;
        let names = ["node.db", "node.db-wal", "node.log", "state-7", "cluster", "cluster.toml", "notes"];
        fs::create_dir(path("decided")).unwrap();
        names.iter().for_each(|name| {
            fs::write(path(name), "").unwrap();
            set(name, 0o644);
        });
        set("decided", 0o755);
        set("", 0o1777);
        make(dir.path(), "--data").unwrap();
        assert_eq!((mode(""), mode("node.db")), (0o1777, 0o600), "a directory for all users stays one");
        set("", 0o2755);
        set("node.db", 0o644);
        make(dir.path(), "--data").unwrap();
        assert_eq!((mode(""), mode("decided"), mode("notes")), (0o2700, 0o700, 0o644));
        assert_eq!(mode("cluster.toml"), 0o644, "the user's own");
        names[..5].iter().for_each(|name| assert_eq!(mode(name), 0o600, "{name}"));
        // A directory that no node has used keeps its mode.
        fs::remove_file(path("node.db")).unwrap();
        set("", 0o755);
        make(dir.path(), "--data").unwrap();
        assert_eq!(mode(""), 0o755);
    }
}
