//! Access control: authentication, and which clients may call which methods.
//!
//! Every method requires a [`Role`]. A node without credentials listens on loopback only, and grants all roles to its
//! own user and to root. On other nodes a client authenticates with HTTP Basic, which every XML-RPC client can put into the
//! URL, or with a client certificate.
//!
//! The credentials file holds hashed secrets (Argon2id):
//!
//! ```toml
//! [alice]
//! role = "client"
//! secret = "$argon2id$v=19$m=8,t=1,p=1$…"
//! allow = ["kv:app/* read,write", "lock:app read,write"]
//! ```
//!
//! A user with `allow` may use only the names in these [access rules](synod_protocol::acl), and cannot open the web
//! page, which shows everything.
//!
//! The nodes of a cluster authenticate to each other with a shared secret, kept in a separate file. It is long and
//! random, so it needs no slow hash. A node also uses it to call on behalf of a web user who presented a certificate;
//! the called node then grants what its own file grants that user. This gives nodes no new power, since they already
//! write the replicated log.
//!
//! # Security considerations
//!
//! - `synod credentials add` generates secrets of 24 random bytes. They cannot be guessed however fast the hash is, so
//!   it takes about 10 µs. For a human-chosen secret, put a costlier hash into the file: the usual parameters take 20
//!   ms and 19 MiB. The node caches each verified secret in memory, so a client pays for the hash only once.
//! - Clients with a cached secret never wait for a hash. The others wait in a short queue, and an address that keeps
//!   guessing is throttled: see `hashing`.
//! - An unknown name takes as long as a wrong secret: the node checks the secret against another user's hash.
//! - The node compares secrets in constant time and never logs them; `Debug` hides them.
//! - A check that is running while the credentials file is reloaded counts only for the old users, so a replaced secret
//!   never stays valid. Running calls and streams are authorised again before they deliver anything: see
//!   `Access::refresh`.

mod files;
mod hashing;
mod permit;

use std::collections::BTreeMap;
use std::fmt;
use std::net::IpAddr;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use argon2::password_hash::phc::PasswordHash;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use parking_lot::{Mutex, RwLock};
use subtle::ConstantTimeEq;
use synod_api::method::Role;
pub use synod_client::node::basic;
use synod_protocol::acl::Rules;
use xxhash_rust::xxh64::xxh64;

pub use self::files::{AccessError, add, allow, list, make_cluster_secret, remove};
use self::files::{Entries, Entry};
pub use self::hashing::Counts;
use self::hashing::Hashing;
pub(super) use self::permit::Permit;
use super::http::while_blocked;
use crate::methods::Caller;

/// The name under which nodes call each other.
pub const NODE_NAME: &str = "synod-node";
/// The message with which a node without credentials refuses another user of its machine.
pub const OTHER_USER: &str = "forbidden: this node has no credentials, so it serves only its own user and root; nothing \
                              was done; use other ports, or have it started with --credentials or --all-local-users";
/// The prefix of a user's name when a node calls on that user's behalf. It cannot collide with a real user name,
/// because user names cannot contain a slash.
const ON_BEHALF_PREFIX: &str = "synod-node/";
/// The caller name given to Unix socket clients. It cannot collide with a real user name, because user names cannot
/// contain a space.
const LOCAL_NAME: &str = "unix socket";
/// A longer `Authorization` header cannot be valid, and is ignored.
const MAX_HEADER_BYTES: usize = 1024;
const MIN_CLUSTER_SECRET_BYTES: usize = 16;

/// The roles that a caller has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Grant {
    /// All roles: the node has no credentials.
    All,
    /// This role, and the roles that it includes.
    Role(Role),
}

impl Grant {
    /// Whether the caller may call methods that require `role`.
    #[must_use]
    pub(crate) const fn includes(self, role: Role) -> bool {
        match (self, role) {
            (Self::All | Self::Role(Role::Admin), _) => true,
            (Self::Role(Role::Client), role) => matches!(role, Role::Client | Role::Reader),
            (Self::Role(Role::Reader), role) => matches!(role, Role::Reader),
            (Self::Role(Role::Peer), role) => matches!(role, Role::Peer),
        }
    }

    /// Whether the caller may send messages as a node of the cluster.
    #[must_use]
    pub(crate) const fn is_node(self) -> bool {
        matches!(self, Self::All | Self::Role(Role::Peer))
    }
}

/// An authenticated caller.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Principal {
    /// The methods that the caller may call.
    pub grant: Grant,
    /// The caller's name; `None` if the node has no credentials.
    pub name: Option<Arc<str>>,
    /// The names that the caller may use; `None` if it may use all.
    pub rules: Rules,
    /// The caller's address.
    pub from: IpAddr,
    proof: Proof,
}

/// How a caller was authenticated.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Proof {
    /// Without the credentials file: a node, the Unix socket, or any caller of a node without credentials.
    Permanent,
    /// By a certificate for a name in the file.
    Certificate,
    /// The caller sent the secret of an entry in the credentials file. The value is the checksum of that entry's hash.
    Secret(u64),
}

impl Proof {
    fn secret_of(entry: &Entry) -> Self {
        Self::Secret(xxh64(entry.secret.as_bytes(), 0))
    }
}

impl Principal {
    /// A caller whose rights do not come from the credentials file.
    fn with_fixed_rights(grant: Grant, name: Option<&str>, from: IpAddr) -> Self {
        Self { grant, name: name.map(Arc::from), rules: None, from, proof: Proof::Permanent }
    }

    fn from_entry(name: Arc<str>, entry: &Entry, from: IpAddr, proof: Proof) -> Self {
        Self { grant: Grant::Role(entry.role), name: Some(name), rules: entry.allow.clone(), from, proof }
    }

    fn is_revocable(&self) -> bool {
        self.proof != Proof::Permanent
    }

    /// The caller, as methods see it.
    pub(super) fn caller(&self) -> Caller<'_> {
        Caller { name: self.name.as_deref(), rules: self.rules.as_ref() }
    }
}

/// Why authentication failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Denied {
    /// The caller gave no credentials, or wrong ones.
    Unknown,
    /// The caller's certificate is valid, but its name is not in the credentials file.
    NotInFile,
    /// The verification queue is full. The secret was not checked.
    Busy,
    /// The caller's address is throttled for this long after too many wrong secrets. The secret was not checked.
    PutOff(Duration),
}

/// The secret that the cluster's nodes share.
#[derive(Clone)]
pub struct Secret(String);

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret(…)")
    }
}

impl Secret {
    /// Reads a cluster's secret from its file. During a rotation it has several, one per line: a node sends the first,
    /// and accepts all.
    ///
    /// # Errors
    /// The file cannot be read, or the secret in it is too short.
    pub fn read(path: &Path) -> Result<Self, AccessError> {
        let text = synod_base::text::read(path).map_err(|source| AccessError::Io { path: path.to_owned(), source })?;
        let secrets = Vec::from_iter(text.lines().map(str::trim).filter(|line| !line.is_empty()));
        let is_invalid = |secret: &&str| {
            secret.len() < MIN_CLUSTER_SECRET_BYTES || secret.chars().any(|c| c.is_control() || c.is_whitespace())
        };
        if secrets.is_empty() || secrets.iter().any(is_invalid) {
            let what = format!(
                "a cluster secret must be one word of at least {MIN_CLUSTER_SECRET_BYTES} characters; create one with \
                 'synod credentials cluster FILE'"
            );
            return Err(AccessError::Malformed { path: path.to_owned(), what });
        }
        Ok(Self(secrets.join("\n")))
    }

    fn first(&self) -> &str {
        self.0.lines().next().unwrap_or_default()
    }

    fn includes(&self, other: &str) -> bool {
        self.0.lines().any(|secret| secret.as_bytes().ct_eq(other.as_bytes()).into())
    }

    fn equals(&self, other: &str) -> bool {
        self.0.as_bytes().ct_eq(other.as_bytes()).into()
    }

    /// The `Authorization` header that a node sends.
    #[must_use]
    pub fn header(&self) -> String {
        basic(NODE_NAME, self.first())
    }
}

/// The credentials that a node accepts.
#[derive(Debug)]
pub struct Access {
    /// The credentials file.
    file: Option<PathBuf>,
    /// The version of the file that was last read, whether or not it was valid.
    version: Mutex<Option<FileVersion>>,
    users: RwLock<Arc<Users>>,
    cluster: Option<Secret>,
    hashing: Hashing,
}

/// A file's inode and the time of its last change, in seconds and nanoseconds.
type FileVersion = (u64, i64, i64);

fn version_of(path: &Path) -> Option<FileVersion> {
    path.metadata().ok().map(|file| (file.ino(), file.ctime(), file.ctime_nsec()))
}

/// The users of a credentials file, with a cache of verified secrets.
#[derive(Debug, Default)]
struct Users {
    entries: Entries,
    /// The verified secrets, by user. The lock is held only for a lookup.
    verified: RwLock<BTreeMap<String, Secret>>,
}

impl Users {
    /// Reads the users from a file.
    ///
    /// # Errors
    /// The file cannot be read, or an entry in it is invalid.
    fn read(path: &Path) -> Result<Self, AccessError> {
        Ok(Self { entries: files::read_entries(path)?, verified: RwLock::default() })
    }

    /// Picks the entry whose hash is checked when the user name is unknown. A given name always gets the same entry, so
    /// that response times do not reveal that the name is unknown. `None` if there are no users.
    fn decoy_for(&self, name: &str) -> Option<&Entry> {
        let count = u64::try_from(self.entries.len()).ok()?;
        let at = xxh64(name.as_bytes(), 0).checked_rem(count)?;
        self.entries.values().nth(usize::try_from(at).ok()?)
    }
}

impl Access {
    /// Grants every caller all roles.
    #[must_use]
    pub fn open() -> Self {
        Self::of(None, Users::default(), None)
    }

    fn of(file: Option<PathBuf>, users: Users, cluster: Option<Secret>) -> Self {
        Self {
            file,
            version: Mutex::default(),
            users: RwLock::new(Arc::new(users)),
            cluster,
            hashing: Hashing::default(),
        }
    }

    /// Reads the credentials file, if there is one, and adds the cluster's secret.
    ///
    /// # Errors
    /// The file cannot be read, an entry in it is invalid, or it has none.
    pub fn load(credentials: Option<&Path>, cluster: Option<Secret>) -> Result<Self, AccessError> {
        let version = Mutex::new(credentials.and_then(version_of));
        let users = match credentials {
            Some(path) => Some(Users::read(path)?).filter(|users| !users.entries.is_empty()).ok_or_else(|| {
                let what = "contains no users; add one with 'synod credentials add NAME'".to_owned();
                AccessError::Malformed { path: path.to_owned(), what }
            })?,
            None if cluster.is_none() => return Ok(Self::open()),
            None => Users::default(),
        };
        Ok(Self { version, ..Self::of(credentials.map(Path::to_owned), users, cluster) })
    }

    /// Whether the credentials file has changed since it was last read.
    #[must_use]
    pub fn is_outdated(&self) -> bool {
        self.file.as_deref().and_then(version_of) != *self.version.lock()
    }

    /// Reloads the credentials file, and returns the number of users in it. From now on, only those users are accepted.
    /// The cluster secret stays the same. Without a credentials file this does nothing, and returns `None`.
    ///
    /// # Errors
    /// The file cannot be read, or an entry in it is invalid. The previous users then stay valid.
    pub fn reload(&self) -> Result<Option<usize>, AccessError> {
        let Some(file) = &self.file else { return Ok(None) };
        let (version, new) = (version_of(file), Users::read(file));
        // A file that could not be read stays outdated, because the cause may pass.
        if !matches!(new, Err(AccessError::Io { .. })) {
            *self.version.lock() = version;
        }
        let new = new?;
        let count = new.entries.len();
        let mut users = self.users.write();
        for (name, secret) in &*users.verified.read() {
            let hash = |users: &Users| users.entries.get(name).map(|entry| entry.secret.clone());
            // Keep the cached secret of a user whose hash is unchanged.
            if hash(&new) == hash(&users) {
                new.verified.write().insert(name.clone(), secret.clone());
            }
        }
        *users = Arc::new(new);
        Ok(Some(count))
    }

    /// Whether every caller has all roles.
    #[must_use]
    pub(crate) fn is_open(&self) -> bool {
        self.cluster.is_none() && self.file.is_none()
    }

    /// Authenticates a client by its `Authorization` header, or else by the name in its certificate.
    ///
    /// # Errors
    /// The header is missing or wrong, or its secret cannot be checked now.
    pub fn check(
        &self,
        authorization: Option<&str>,
        certified: Option<&str>,
        from: IpAddr,
    ) -> Result<Principal, Denied> {
        if self.is_open() {
            return Ok(Principal::with_fixed_rights(Grant::All, None, from));
        }
        if let (None, Some(name)) = (authorization, certified) {
            return self.certified_user(name, from);
        }
        let (name, secret) = authorization.and_then(credentials).ok_or(Denied::Unknown)?;
        if let Some(user) = name.strip_prefix(ON_BEHALF_PREFIX) {
            return self.node(&secret).and_then(|_| self.certified_user(user, from));
        }
        if name == NODE_NAME {
            return Ok(Principal::with_fixed_rights(Grant::Role(self.node(&secret)?), Some(NODE_NAME), from));
        }
        self.caller(&name, &secret, from)
    }

    /// Like [`Self::check`], but returns `None` instead of computing a hash or rejecting the client.
    pub(crate) fn known(
        &self,
        authorization: Option<&str>,
        certified: Option<&str>,
        from: IpAddr,
    ) -> Option<Principal> {
        let Some((name, secret)) = authorization.and_then(credentials) else {
            return self.check(authorization, certified, from).ok();
        };
        let users = self.users.read();
        let entry = users.entries.get(&name)?;
        let is_verified = users.verified.read().get(&name).is_some_and(|known| known.equals(&secret));
        is_verified.then(|| Principal::from_entry(name.into(), entry, from, Proof::secret_of(entry)))
    }

    /// Looks up the current role and rules of a caller that authenticated earlier. Returns `None` if a reload has
    /// removed the user, or has replaced the secret that the caller used.
    #[must_use]
    pub(crate) fn refresh(&self, known: &Principal) -> Option<Principal> {
        if !known.is_revocable() {
            return Some(known.clone());
        }
        let (name, users) = (known.name.as_ref()?, self.users.read());
        let is_valid = |entry: &&Entry| known.proof == Proof::Certificate || known.proof == Proof::secret_of(entry);
        let entry = users.entries.get(&**name).filter(is_valid)?;
        Some(Principal::from_entry(Arc::clone(name), entry, known.from, known.proof))
    }

    /// Looks up a user that was authenticated by a certificate, here or on the calling node.
    fn certified_user(&self, name: &str, from: IpAddr) -> Result<Principal, Denied> {
        let users = self.users.read();
        // A certificate must not grant the node identity. Only the cluster secret authenticates a node.
        let entry = users.entries.get(name).filter(|_| name != NODE_NAME).ok_or(Denied::NotInFile)?;
        Ok(Principal::from_entry(Arc::from(name), entry, from, Proof::Certificate))
    }

    /// The `Authorization` header for calling another node on behalf of a user who presented a certificate.
    #[must_use]
    pub(crate) fn header_for(&self, user: &str) -> Option<String> {
        self.cluster.as_ref().map(|secret| basic(&format!("{ON_BEHALF_PREFIX}{user}"), secret.first()))
    }

    /// The principal of a client on the node's Unix socket. The socket's file mode controls who can connect.
    #[must_use]
    pub fn local(&self, from: IpAddr) -> Principal {
        if self.is_open() {
            return Principal::with_fixed_rights(Grant::All, None, from);
        }
        Principal::with_fixed_rights(Grant::Role(Role::Admin), Some(LOCAL_NAME), from)
    }

    /// Whether an `Authorization` header has the cluster secret.
    pub(crate) fn is_of_node(&self, authorization: &str) -> bool {
        let has_secret = |secret: &str| self.cluster.as_ref().is_some_and(|cluster| cluster.includes(secret));
        credentials(authorization).is_some_and(|(name, secret)| name == NODE_NAME && has_secret(&secret))
    }

    /// The authentication statistics.
    #[must_use]
    pub(crate) fn counts(&self) -> Counts {
        self.hashing.counts()
    }

    fn node(&self, secret: &str) -> Result<Role, Denied> {
        if self.cluster.as_ref().is_some_and(|cluster| cluster.includes(secret)) {
            return Ok(Role::Peer);
        }
        self.hashing.count_wrong_secret();
        Err(Denied::Unknown)
    }

    fn caller(&self, name: &str, secret: &str, from: IpAddr) -> Result<Principal, Denied> {
        let users = Arc::clone(&self.users.read());
        let entry = users.entries.get(name);
        let is_verified = users.verified.read().get(name).is_some_and(|known| known.equals(secret));
        if !is_verified {
            let Some(compared) = entry.or_else(|| users.decoy_for(name)) else {
                self.hashing.count_wrong_secret();
                return Err(Denied::Unknown);
            };
            let text = &compared.secret;
            let hash = PasswordHash::new(text).map_err(|_| Denied::Unknown)?;
            let verify = |memory: &mut Vec<_>| hashing::is_hash_of(&hash, secret, memory) && entry.is_some();
            // Calls with the same key share one verification. The key includes the stored hash, so that a call cannot
            // reuse a verification against a secret that has since been replaced.
            let key = format!("{name}\n{text}");
            while_blocked(|| self.hashing.check(from, &key, secret, verify))?;
            users.verified.write().insert(name.to_owned(), Secret(secret.to_owned()));
        }
        entry
            .map(|entry| Principal::from_entry(Arc::from(name), entry, from, Proof::secret_of(entry)))
            .ok_or(Denied::Unknown)
    }
}

/// The name and the secret in an `Authorization` header of HTTP Basic.
fn credentials(header: &str) -> Option<(String, String)> {
    let (scheme, encoded) = header.split_once(' ').filter(|_| header.len() <= MAX_HEADER_BYTES)?;
    if !scheme.eq_ignore_ascii_case("basic") {
        return None;
    }
    let decoded = String::from_utf8(STANDARD.decode(encoded.trim()).ok()?).ok()?;
    decoded.split_once(':').map(|(name, secret)| (name.to_owned(), secret.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    const HERE: IpAddr = IpAddr::V4(std::net::Ipv4Addr::LOCALHOST);

    pub(super) fn add_user(path: &Path, name: &str, role: Role) -> Result<String, AccessError> {
        let mut shown = String::new();
        add(path, name, Some(role), None, false, |secret| {
            shown = secret.to_owned();
            Ok(())
        })
        .map(|()| shown)
    }

    #[test]
    fn grants_follow_the_role_hierarchy() {
        use Role::{Admin, Client, Peer, Reader};
        for (grant, may, may_not) in [
            (Grant::All, &[Peer, Reader, Client, Admin][..], &[][..]),
            (Grant::Role(Admin), &[Peer, Reader, Client, Admin], &[]),
            (Grant::Role(Client), &[Reader, Client], &[Peer, Admin]),
            (Grant::Role(Reader), &[Reader], &[Peer, Client, Admin]),
            (Grant::Role(Peer), &[Peer], &[Reader, Client, Admin]),
        ] {
            assert!(may.iter().all(|&role| grant.includes(role)) && may_not.iter().all(|&role| !grant.includes(role)));
        }
        assert!(Grant::Role(Peer).is_node() && !Grant::Role(Admin).is_node());
    }

    #[test]
    fn only_the_correct_secret_authenticates() {
        let dir = tempfile::TempDir::new().unwrap();
        let (file, cluster) = (dir.path().join("credentials.toml"), dir.path().join("cluster.secret"));
        let secret = add_user(&file, "alice", Role::Client).unwrap();
        make_cluster_secret(&cluster, || Ok(())).unwrap();
        assert!(make_cluster_secret(&cluster, || Ok(())).is_err(), "an existing secret is not replaced");
        let shared = Secret::read(&cluster).unwrap();
        let access = Access::load(Some(&file), Some(shared.clone())).unwrap();
        let check = |header: &str| access.check(Some(header), None, HERE).map(|known| known.grant);
        let Principal { grant, name, rules, from, .. } =
            access.check(Some(&basic("alice", &secret)), None, HERE).unwrap();
        assert_eq!((grant, name, rules, from), (Grant::Role(Role::Client), Some("alice".into()), None, HERE));
        assert_eq!(check(&basic("alice", &secret)), Ok(Grant::Role(Role::Client)), "the second time from memory");
        assert_eq!(check(&basic("alice", &secret).replace("Basic", "bAsIc")), Ok(Grant::Role(Role::Client)));
        assert_eq!(check(&shared.header()), Ok(Grant::Role(Role::Peer)));
        for wrong in [
            basic("alice", "x"),
            basic("bob", &secret),
            basic(NODE_NAME, "x"),
            basic("alice", ""),
            format!("Bearer {secret}"),
            "Basic".to_owned(),
            "Basic !!!".to_owned(),
            format!("Basic {}", STANDARD.encode("no colon")),
            format!("Basic {}", "A".repeat(5000)),
        ] {
            assert_eq!(check(&wrong), Err(Denied::Unknown), "{wrong}");
        }
        assert_eq!(access.check(None, None, HERE), Err(Denied::Unknown));
        assert_eq!(Access::open().check(None, None, HERE), Ok(Principal::with_fixed_rights(Grant::All, None, HERE)));
        let text = format!("{access:?} {shared:?}");
        assert!(!text.contains(&secret) && !text.contains(&shared.0), "a secret must not be logged");
    }

    #[test]
    fn certificate_authenticates_user_unless_a_secret_is_sent() {
        let dir = tempfile::TempDir::new().unwrap();
        let file = dir.path().join("credentials.toml");
        let alice = add_user(&file, "alice", Role::Client).unwrap();
        add_user(&file, "root", Role::Admin).unwrap();
        let text = fs::read_to_string(&file).unwrap();
        fs::write(&file, text.replace("[root]", "[synod-node]") + &text[text.find("[root]").unwrap()..]).unwrap();
        let access = Access::load(Some(&file), None).unwrap();
        let role = |header: Option<&str>, certified: &str| {
            access.check(header, Some(certified), HERE).map(|known| (known.grant, known.name.unwrap().to_string()))
        };
        let client = Ok((Grant::Role(Role::Client), "alice".to_owned()));
        assert_eq!(role(None, "alice"), client);
        assert_eq!(role(None, "root"), Ok((Grant::Role(Role::Admin), "root".to_owned())));
        assert_eq!([role(None, "bob"), role(None, NODE_NAME), role(None, "")], [const { Err(Denied::NotInFile) }; 3]);
        assert_eq!(role(Some(&basic("alice", &alice)), "root"), client, "the secret counts");
        assert_eq!(role(Some(&basic("alice", "x")), "root"), Err(Denied::Unknown));
    }

    #[test]
    fn cluster_secret_lets_a_node_call_on_behalf_of_a_user() {
        let dir = tempfile::TempDir::new().unwrap();
        let (file, cluster) = (dir.path().join("credentials.toml"), dir.path().join("cluster.secret"));
        let secret = add_user(&file, "alice", Role::Reader).unwrap();
        make_cluster_secret(&cluster, || Ok(())).unwrap();
        let access = Access::load(Some(&file), Some(Secret::read(&cluster).unwrap())).unwrap();
        let grant = |header: &str| access.check(Some(header), None, HERE).map(|known| (known.grant, known.name));
        let header = |user: &str| access.header_for(user).unwrap();
        assert_eq!(grant(&header("alice")), Ok((Grant::Role(Role::Reader), Some("alice".into()))));
        assert_eq!([grant(&header("bob")), grant(&header(NODE_NAME))], [const { Err(Denied::NotInFile) }; 2]);
        assert_eq!(grant(&basic("synod-node/alice", &secret)), Err(Denied::Unknown), "users cannot");
        assert_eq!(Access::load(Some(&file), None).unwrap().header_for("alice"), None);
    }

    #[test]
    fn reload_applies_changes_and_rejects_invalid_files() {
        let dir = tempfile::TempDir::new().unwrap();
        let (file, cluster) = (dir.path().join("credentials.toml"), dir.path().join("cluster.secret"));
        let [alice, bob] = ["alice", "bob"].map(|name| add_user(&file, name, Role::Client).unwrap());
        make_cluster_secret(&cluster, || Ok(())).unwrap();
        let shared = Secret::read(&cluster).unwrap();
        let access = Access::load(Some(&file), Some(shared.clone())).unwrap();
        let is_served = |name: &str, secret: &str| access.check(Some(&basic(name, secret)), None, HERE).is_ok();
        assert!(is_served("alice", &alice) && is_served("bob", &bob));
        let hashes = access.counts().hashes;

        remove(&file, "bob", || Ok(())).unwrap();
        let carol = add_user(&file, "carol", Role::Admin).unwrap();
        assert!(is_served("bob", &bob), "not before the file is read again");
        assert_eq!(access.reload().unwrap(), Some(2));
        assert!(is_served("alice", &alice) && access.check(Some(&shared.header()), None, HERE).is_ok());
        assert_eq!(access.counts().hashes, hashes, "alice is still known");
        assert!(is_served("carol", &carol) && !is_served("bob", &bob));

        // The same name with another secret.
        remove(&file, "alice", || Ok(())).unwrap();
        let new = add_user(&file, "alice", Role::Client).unwrap();
        assert_eq!(access.reload().unwrap(), Some(2));
        assert!(is_served("alice", &new) && !is_served("alice", &alice));

        for broken in ["x", "[alice]\nrole = \"king\"\nsecret = \"x\""] {
            fs::write(&file, broken).unwrap();
            assert!(access.reload().is_err(), "{broken}");
            assert!(is_served("alice", &new) && is_served("carol", &carol) && !access.is_open());
        }
        fs::write(&file, "").unwrap();
        assert_eq!(access.reload().unwrap(), Some(0));
        assert!(!is_served("alice", &new) && !access.is_open(), "the last user was removed");
        assert_eq!(Access::open().reload().unwrap(), None);
    }

    /// Cached users and peers are authenticated even while a hash is being computed, and even from a throttled address.
    #[test]
    fn cached_users_and_peers_never_wait_for_a_hash() {
        let dir = tempfile::TempDir::new().unwrap();
        let (file, cluster) = (dir.path().join("credentials.toml"), dir.path().join("cluster.secret"));
        let secret = add_user(&file, "alice", Role::Client).unwrap();
        make_cluster_secret(&cluster, || Ok(())).unwrap();
        let shared = Secret::read(&cluster).unwrap();
        let access = Access::load(Some(&file), Some(shared.clone())).unwrap();
        let role = |header: &str| access.check(Some(header), None, HERE).map(|known| known.grant);
        let served = || {
            assert_eq!(role(&basic("alice", &secret)), Ok(Grant::Role(Role::Client)));
            assert_eq!(role(&shared.header()), Ok(Grant::Role(Role::Peer)));
        };
        served();
        // The user and the peer authenticate inside the hash callback, so they would deadlock if they waited for the
        // hash.
        let meanwhile = access.hashing.check(HERE, "alice", "a guess", |_| {
            served();
            false
        });
        assert_eq!(meanwhile, Err(Denied::Unknown));
        let is_put_off = |denied| matches!(denied, Err(Denied::PutOff(_)));
        let guess = || access.hashing.check(HERE, "alice", "another guess", |_| false);
        while !is_put_off(guess()) {}
        let hashes = access.counts().hashes;
        served();
        assert_eq!(access.counts().hashes, hashes);
    }
}
