//! The credentials file, with users and their hashed secrets, and the cluster secret file.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, fchown};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use argon2::password_hash::phc::PasswordHash;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde::{Deserialize, Serialize};
use synod_api::method::Role;
use synod_protocol::acl::{Rule, Rules};

use super::super::http::OF_SERVER;
use super::{NODE_NAME, hashing};

const SECRET_BYTES: usize = 24;

/// Why credentials cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum AccessError {
    /// The file cannot be read or written.
    #[error("{path}: {source}")]
    Io {
        /// The file.
        path: PathBuf,
        /// The system's error.
        source: io::Error,
    },
    /// Changing the file would have changed its owner or group.
    #[error("{path}: cannot preserve the owner and group: {source}; nothing was changed")]
    Owner {
        /// The file.
        path: PathBuf,
        /// The system's error.
        source: io::Error,
    },
    /// The user already exists in the credentials file.
    #[error("{path}: user {name} already exists; pass --replace to replace the secret; nothing was changed")]
    Exists {
        /// The file.
        path: PathBuf,
        /// The user's name.
        name: String,
    },
    /// The secret or the confirmation could not be written to standard output, so nothing was done.
    #[error("cannot write to stdout: {0}; nothing was changed")]
    Untold(io::Error),
    /// The content of the file is invalid.
    #[error("{path}: {what}")]
    Malformed {
        /// The file.
        path: PathBuf,
        /// A description of the error.
        what: String,
    },
}

/// One entry of the credentials file.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Entry {
    pub(super) role: Role,
    /// An Argon2 hash in PHC form.
    pub(super) secret: String,
    /// The user's access rules. If absent, all names are allowed; if empty, none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) allow: Rules,
}

impl Entry {
    /// Why the role and the rules are incompatible, if they are.
    fn role_conflict(&self, name: &str) -> Option<String> {
        let rules = self.allow.as_deref()?;
        match self.role {
            Role::Admin => Some(format!("{name} has the role admin, which is unrestricted and takes no access rules")),
            Role::Reader if rules.iter().any(Rule::writes) => {
                Some(format!("{name} has the role reader, so its access rules can only allow 'read'"))
            }
            _ => None,
        }
    }
}

pub(super) type Entries = BTreeMap<String, Entry>;

/// Adds a user to a credentials file, with the role `client` by default. `rules` restrict the names that it may use.
///
/// With `replaces`, an existing user gets a new secret, and keeps its role and rules unless new ones are given;
/// becoming an admin clears the rules. `tell` must show the secret to the operator, since it is stored nowhere else; if
/// `tell` fails, the file does not change.
///
/// # Errors
/// The name is invalid or in the file already, the role takes no such rules, the file cannot be read or written, or
/// `tell` fails.
pub fn add(
    path: &Path,
    name: &str,
    role: Option<Role>,
    rules: Option<Vec<Rule>>,
    replaces: bool,
    tell: impl FnOnce(&str) -> io::Result<()>,
) -> Result<(), AccessError> {
    let word = name.strip_prefix(OF_SERVER).unwrap_or(name);
    let is_name = !word.is_empty() && word.bytes().all(|b| b.is_ascii_alphanumeric() || b"-_.".contains(&b));
    if !is_name || name == NODE_NAME {
        let what = format!("invalid user name '{}': use letters, digits, '-', '_' and '.'", name.escape_debug());
        return Err(AccessError::Malformed { path: path.to_owned(), what });
    }
    let file = AtomicFile::open(path)?;
    let mut entries = if file.target.exists() { read_entries(path)? } else { Entries::new() };
    let old = entries.get(name);
    if !replaces && old.is_some() {
        return Err(AccessError::Exists { path: path.to_owned(), name: name.to_owned() });
    }
    let (old_role, old_rules) = old.map(|old| (old.role, old.allow.clone())).unzip();
    let old_rules = old_rules.flatten().filter(|_| role != Some(Role::Admin));
    let secret = random_secret()?;
    let entry = Entry {
        role: role.or(old_role).unwrap_or(Role::Client),
        secret: hash(&secret)?,
        allow: rules.map(Arc::from).or(old_rules),
    };
    if let Some(what) = entry.role_conflict(name) {
        return Err(AccessError::Malformed { path: path.to_owned(), what: format!("{what}; nothing was changed") });
    }
    entries.insert(name.to_owned(), entry);
    file.replace(&entries, || tell(&secret))
}

/// Adds access rules to a user that already has some, and calls `tell`. The secret stays the same.
///
/// # Errors
/// The user does not exist or has no rules, its role takes no such rules, the file cannot be read or written, or `tell`
/// fails; then the file does not change.
pub fn allow(
    path: &Path,
    name: &str,
    rules: Vec<Rule>,
    tell: impl FnOnce() -> io::Result<()>,
) -> Result<(), AccessError> {
    let file = AtomicFile::open(path)?;
    let mut entries = read_entries(path)?;
    let wrong = |what: &str| {
        let what = format!("{what}; nothing was changed");
        AccessError::Malformed { path: path.to_owned(), what }
    };
    let entry = entries.get_mut(name).ok_or_else(|| wrong(&format!("user {name} not found")))?;
    let Some(old) = &entry.allow else {
        return Err(wrong(&format!(
            "{name} has no access rules and may use all names; adding a rule would revoke the rest"
        )));
    };
    let new: Vec<Rule> = rules.into_iter().filter(|rule| !old.contains(rule)).collect();
    entry.allow = Some(old.iter().cloned().chain(new).collect());
    if let Some(what) = entry.role_conflict(name) {
        return Err(wrong(&what));
    }
    file.replace(&entries, tell)
}

/// Removes a user from a credentials file, and calls `tell`. If there is no such user, returns `false` without calling
/// `tell` or writing the file.
///
/// # Errors
/// The file cannot be read or written, or `tell` fails; then the file does not change.
pub fn remove(path: &Path, name: &str, tell: impl FnOnce() -> io::Result<()>) -> Result<bool, AccessError> {
    let file = AtomicFile::open(path)?;
    let mut entries = read_entries(path)?;
    if entries.remove(name).is_none() {
        return Ok(false);
    }
    file.replace(&entries, tell)?;
    Ok(true)
}

/// The users in a credentials file, with their roles and rules.
///
/// # Errors
/// The file cannot be read.
pub fn list(path: &Path) -> Result<Vec<(String, Role, Rules)>, AccessError> {
    Ok(read_entries(path)?.into_iter().map(|(name, entry)| (name, entry.role, entry.allow)).collect())
}

/// Writes a new cluster secret to a new file, and calls `tell`. If `tell` fails, it removes the file.
///
/// # Errors
/// The file already exists, it cannot be written, or `tell` fails.
pub fn make_cluster_secret(path: &Path, tell: impl FnOnce() -> io::Result<()>) -> Result<(), AccessError> {
    let secret = random_secret()?;
    let io = |source| AccessError::Io { path: path.to_owned(), source };
    let path = &target_of(path).map_err(io)?;
    let mut file = open_private(path, true).map_err(io)?;
    let written = file.write_all(format!("{secret}\n").as_bytes()).and_then(|()| file.sync_all()).map_err(io);
    let reported = written.and_then(|()| tell().map_err(AccessError::Untold));
    if reported.is_err() {
        // Remove the file, because the operator does not know that it exists.
        _ = fs::remove_file(path);
    }
    reported
}

pub(super) fn read_entries(path: &Path) -> Result<Entries, AccessError> {
    let text = synod_base::text::read(path).map_err(|source| AccessError::Io { path: path.to_owned(), source })?;
    let malformed = |what: String| AccessError::Malformed { path: path.to_owned(), what };
    let entries: Entries = toml::from_str(&text).map_err(|error| malformed(error.to_string()))?;
    for (name, entry) in &entries {
        PasswordHash::new(&entry.secret)
            .map_err(|error| malformed(format!("invalid secret hash for {name}: {error}")))?;
        if entry.role == Role::Peer {
            return Err(malformed(format!("{name} has the role peer, which is reserved for the cluster secret")));
        }
        if let Some(what) = entry.role_conflict(name) {
            return Err(malformed(what));
        }
    }
    Ok(entries)
}

/// A file that is replaced atomically: the new content is written to a temporary file in the same directory, which is
/// then renamed. If `path` is a symbolic link, its target is replaced. The file keeps its mode, owner and group.
///
/// This value holds a lock until it is dropped, so concurrent writers that use this type cannot lose each other's
/// changes.
struct AtomicFile {
    path: PathBuf,
    target: PathBuf,
    /// The locked directory.
    _lock: Option<File>,
}

impl AtomicFile {
    fn open(path: &Path) -> Result<Self, AccessError> {
        let io = |source| AccessError::Io { path: path.to_owned(), source };
        let target = target_of(path).map_err(io)?;
        if fs::metadata(&target).is_ok_and(|found| !found.is_file()) {
            return Err(AccessError::Malformed { path: path.to_owned(), what: "not a regular file".to_owned() });
        }
        let directory =
            target.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or_else(|| Path::new("."));
        let lock = File::open(directory).and_then(|directory| directory.lock().map(|()| directory));
        let lock = match lock {
            Ok(lock) => Some(lock),
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Err(io(error)),
            Err(error) => {
                // Continue without the lock. Some file systems do not support locks, and some directories are writable
                // but cannot be opened for reading.
                log::warn!("cannot lock {} against concurrent writers: {error}", directory.display());
                None
            }
        };
        Ok(Self { path: path.to_owned(), target, _lock: lock })
    }

    /// Writes the file, if `tell` succeeds.
    fn replace(&self, entries: &Entries, tell: impl FnOnce() -> io::Result<()>) -> Result<(), AccessError> {
        let io = |source| AccessError::Io { path: self.path.clone(), source };
        let text = toml::to_string(entries)
            .map_err(|error| AccessError::Malformed { path: self.path.clone(), what: error.to_string() })?;
        let mut name = self.target.file_name().unwrap_or_default().to_owned();
        name.push(format!(".new-{}", std::process::id()));
        let temporary = self.target.with_file_name(name);
        let replaced = self.write(&temporary, &text).and_then(|()| {
            // Call `tell` before the rename, so that the old file stays in effect if `tell` fails.
            tell().map_err(AccessError::Untold)?;
            match fs::rename(&temporary, &self.target) {
                // A rename cannot replace a file that is itself a mount point, as is common in containers. Overwrite
                // such a file in place.
                Err(error) if error.kind() == io::ErrorKind::ResourceBusy => {
                    fs::copy(&temporary, &self.target).and_then(|_| fs::remove_file(&temporary)).map_err(io)
                }
                renamed => renamed.map_err(io),
            }
        });
        if replaced.is_err() {
            _ = fs::remove_file(&temporary);
        }
        replaced
    }

    fn write(&self, temporary: &Path, text: &str) -> Result<(), AccessError> {
        let io = |source| AccessError::Io { path: self.path.clone(), source };
        let mut file = open_private(temporary, false).map_err(io)?;
        file.write_all(text.as_bytes()).map_err(io)?;
        match fs::metadata(&self.target) {
            Ok(old) => {
                let new = file.metadata().map_err(io)?;
                if (old.uid(), old.gid()) != (new.uid(), new.gid()) {
                    fchown(&file, Some(old.uid()), Some(old.gid()))
                        .map_err(|source| AccessError::Owner { path: self.path.clone(), source })?;
                }
                // Set the mode after the owner, because changing the owner may clear mode bits.
                file.set_permissions(old.permissions()).map_err(io)?;
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => return Err(io(error)),
        }
        file.sync_all().map_err(io)
    }
}

/// The file that a path leads to through symbolic links, even if it does not exist yet.
fn target_of(path: &Path) -> io::Result<PathBuf> {
    const MAX_LINKS: usize = 40;
    let mut target = path.to_owned();
    for _ in 0..MAX_LINKS {
        match fs::read_link(&target) {
            // A relative link starts at the directory of the link.
            Ok(next) => target = target.parent().map_or_else(|| next.clone(), |parent| parent.join(&next)),
            Err(_) => return Ok(target),
        }
    }
    Err(io::Error::other("too many symbolic links"))
}

/// Opens a file that only its owner can read.
fn open_private(path: &Path, must_be_new: bool) -> io::Result<File> {
    File::options().write(true).create(true).create_new(must_be_new).truncate(!must_be_new).mode(0o600).open(path)
}

pub(super) fn random_secret() -> Result<String, AccessError> {
    let mut bytes = [0; SECRET_BYTES];
    getrandom::fill(&mut bytes).map_err(|error| AccessError::Io {
        path: PathBuf::from("the system's random number generator"),
        source: io::Error::other(error.to_string()),
    })?;
    Ok(URL_SAFE_NO_PAD.encode(bytes))
}

/// Hashes a secret for the credentials file.
pub(super) fn hash(secret: &str) -> Result<String, AccessError> {
    hashing::hash(secret)
        .map_err(|error| AccessError::Malformed { path: PathBuf::from("argon2"), what: error.to_string() })
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::super::tests::add_user;
    use super::super::{Access, Secret};
    use super::*;

    #[test]
    fn adding_access_rules_requires_a_user_that_already_has_rules() {
        let dir = tempfile::TempDir::new().unwrap();
        let file = dir.path().join("credentials.toml");
        let rules = |texts: &[&str]| -> Vec<Rule> { texts.iter().map(|text| text.parse().unwrap()).collect() };
        let allow = |name: &str, texts: &[&str]| allow(&file, name, rules(texts), || Ok(()));
        let first = Some(rules(&["kv:app/* read,write"]));
        add(&file, "ann", None, first.clone(), false, |_| Ok(())).unwrap();
        add_user(&file, "bob", Role::Client).unwrap();
        add(&file, "eve", Some(Role::Reader), Some(Vec::new()), false, |_| Ok(())).unwrap();
        let hashes = || read_entries(&file).unwrap().into_values().map(|entry| entry.secret).collect::<Vec<_>>();
        let before = hashes();
        allow("ann", &["files:log read", "kv:app/* read,write"]).unwrap();
        let found = list(&file).unwrap()[0].2.clone().unwrap();
        assert_eq!(*found, *rules(&["kv:app/* read,write", "files:log read"]), "each once");
        assert_eq!(hashes(), before, "the secrets stay");
        for (name, rule) in [("bob", "kv:x read"), ("eve", "kv:x read,write"), ("nobody", "kv:x read")] {
            let error = allow(name, &[rule]).unwrap_err().to_string();
            assert!(error.contains(name) && error.contains("nothing was changed"), "{error}");
        }
        assert!(add(&file, "root", Some(Role::Admin), first, false, |_| Ok(())).is_err());
        assert_eq!(list(&file).unwrap().len(), 3);
    }

    #[test]
    fn replacing_a_secret_keeps_role_and_rules() {
        use Role::{Admin, Client, Reader};
        let dir = tempfile::TempDir::new().unwrap();
        let file = dir.path().join("credentials.toml");
        let rules = |text: &str| Some(vec![text.parse::<Rule>().unwrap()]);
        let (app, log) = (rules("kv:app/* read"), rules("files:log read"));
        add(&file, "ann", Some(Reader), app.clone(), false, |_| Ok(())).unwrap();
        for (role, given, expected_role, expected) in [
            (None, None, Reader, &app),
            (Some(Client), None, Client, &app),
            (None, log.clone(), Client, &log),
            (Some(Admin), None, Admin, &None),
            (None, None, Admin, &None),
        ] {
            let before = read_entries(&file).unwrap()["ann"].secret.clone();
            add(&file, "ann", role, given, true, |_| Ok(())).unwrap();
            let [(_, found_role, found)] = &list(&file).unwrap()[..] else { panic!("there is one caller") };
            assert_eq!((*found_role, found.as_deref()), (expected_role, expected.as_deref()));
            assert_ne!(read_entries(&file).unwrap()["ann"].secret, before);
        }
    }

    #[test]
    fn credential_files_are_owner_only_and_invalid_entries_are_rejected() {
        use std::os::unix::fs::PermissionsExt;
        let dir = tempfile::TempDir::new().unwrap();
        let file = dir.path().join("credentials.toml");
        add_user(&file, "alice", Role::Admin).unwrap();
        assert_eq!(fs::metadata(&file).unwrap().permissions().mode() & 0o777, 0o600);
        let before = fs::read(&file).unwrap();
        assert_matches!(add_user(&file, "alice", Role::Client), Err(AccessError::Exists { .. }));
        assert_eq!(fs::read(&file).unwrap(), before);
        assert_eq!(list(&file).unwrap(), [("alice".to_owned(), Role::Admin, None)]);
        add(&file, "alice", Some(Role::Client), None, true, |_| Ok(())).unwrap();
        assert_eq!(list(&file).unwrap(), [("alice".to_owned(), Role::Client, None)]);
        assert!(remove(&file, "alice", || Ok(())).unwrap() && !remove(&file, "alice", || Ok(())).unwrap());
        for name in ["", "a:b", "a b", NODE_NAME, "é"] {
            assert!(add_user(&file, name, Role::Client).is_err(), "{name}");
        }
        for text in [
            "[a]\nrole = \"client\"",
            "[a]\nrole = \"peer\"\nsecret = \"x\"",
            "[a]\nrole = \"client\"\nsecret = \"x\"",
            "x",
        ] {
            fs::write(&file, text).unwrap();
            assert!(Access::load(Some(&file), None).is_err(), "{text}");
        }
        let hash = hash("x").unwrap();
        for (rest, is_good) in [
            ("role = \"reader\"\nallow = []", true),
            ("role = \"reader\"\nallow = [\"kv:* read\"]", true),
            ("role = \"reader\"\nallow = [\"kv:* read,write\"]", false),
            ("role = \"client\"\nallow = [\"kv:* all\"]", false),
            ("role = \"admin\"\nallow = [\"kv:* read\"]", false),
        ] {
            fs::write(&file, format!("[a]\nsecret = \"{hash}\"\n{rest}")).unwrap();
            assert_eq!(Access::load(Some(&file), None).is_ok(), is_good, "{rest}");
        }
        fs::write(&file, "").unwrap();
        assert!(Access::load(Some(&file), None).is_err(), "an empty file must not open the node to all");
        let short = dir.path().join("short");
        fs::write(&short, "too short").unwrap();
        assert!(Secret::read(&short).is_err() && Secret::read(&dir.path().join("none")).is_err());
    }
}
