//! `synod credentials`: makes and removes what callers and nodes are known by.

use std::path::{Path, PathBuf};

use clap::{Subcommand, ValueEnum};
use log::error;
use synod::protocol::acl::{Rule, Rules};
use synod::protocol::method::Role;
use synod::rpc::access::{self, AccessError};

use crate::encoding::{self, Kind};
use crate::output;
use crate::status::Status;

/// What can be done about credentials.
#[derive(Debug, Subcommand)]
pub(crate) enum CredentialsAction {
    /// Add a caller; prints its secret, which stands nowhere else.
    Add {
        /// The caller's name: letters, digits, '-', '_' and '.'. 'node:NAME' is who shows the certificate of a server
        /// with that name.
        name: String,
        /// What it may do [default: client].
        #[arg(long, value_enum)]
        role: Option<RoleArg>,
        /// Let it use only these names, as in 'kv:app/* read,write'; may be given several times. There are kv, files,
        /// lock, board, instance, register, dht, flood and index.
        #[arg(long, value_name = "RULE")]
        allow: Vec<Rule>,
        /// Give a caller who is in the file already a new secret. It keeps its role and its rules, unless --role or --allow
        /// says otherwise.
        #[arg(long)]
        replace: bool,
        /// The credentials file.
        #[arg(long, default_value = "credentials.toml")]
        file: PathBuf,
    },
    /// Remove a caller.
    Remove {
        /// The caller's name.
        name: String,
        /// The credentials file.
        #[arg(long, default_value = "credentials.toml")]
        file: PathBuf,
    },
    /// Let a caller who may use only some names use further ones; its secret stays the same.
    Allow {
        /// The caller's name.
        name: String,
        /// Such as 'kv:app/* read,write' or 'files:log read'.
        #[arg(value_name = "RULE", required = true)]
        rules: Vec<Rule>,
        /// The credentials file.
        #[arg(long, default_value = "credentials.toml")]
        file: PathBuf,
    },
    /// List the callers with their roles, and with the names that they may use if that is not all.
    List {
        /// The credentials file.
        #[arg(long, default_value = "credentials.toml")]
        file: PathBuf,
    },
    /// Make the secret by which the nodes of a cluster know each other.
    Cluster {
        /// The file to make; copy it to every node.
        #[arg(default_value = "cluster.secret")]
        file: PathBuf,
    },
}

/// The roles that callers can have.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum RoleArg {
    /// Call what changes nothing.
    Reader,
    /// Propose, write and ask.
    Client,
    /// Everything.
    Admin,
}

pub(crate) fn run(action: &CredentialsAction) -> Status {
    match try_run(action) {
        Ok(status) => status,
        Err(AccessError::Untold(error)) => output::failed(&error, "; nothing was changed"),
        Err(error) => {
            error!("{error}");
            Status::Refused
        }
    }
}

/// Whether a credentials file, if it is there, is text as its reader knows it.
fn check(file: &Path) -> Result<(), AccessError> {
    let malformed = |what: &str| AccessError::Malformed { path: file.to_owned(), what: what.to_owned() };
    encoding::fault_of(file, Kind::Toml).map_or(Ok(()), |what| Err(malformed(what)))
}

/// A caller as a line of the list. Names of callers may have capital letters, and so may those in rules.
fn row((name, role, rules): (String, Role, Rules)) -> String {
    let role = format!("{role:?}").to_lowercase();
    let rules = rules.map_or_else(String::new, |rules| {
        let rules: Vec<String> = rules.iter().map(ToString::to_string).collect();
        format!("  {}", if rules.is_empty() { "no names".to_owned() } else { rules.join("; ") })
    });
    format!("{name}  {role}{rules}\n")
}

fn try_run(action: &CredentialsAction) -> Result<Status, AccessError> {
    match action {
        CredentialsAction::Add { name, role, allow, replace, file } => {
            check(file)?;
            let role = role.map(|role| match role {
                RoleArg::Reader => Role::Reader,
                RoleArg::Client => Role::Client,
                RoleArg::Admin => Role::Admin,
            });
            let tell = |secret: &str| {
                let file = file.display();
                // A pipe without a reader will not do here: the secret stands nowhere else.
                output::write_strictly(&format!(
                    "{secret}\n{name} is in {file} now; only the hash of the secret is. The nodes read it when they \
                     start, and when they get a SIGHUP; then call http://{name}:{secret}@HOST:PORT, or https:// where they \
                     speak TLS.\n"
                ))
            };
            let rules = Some(allow.clone()).filter(|rules| !rules.is_empty());
            access::add(file, name, role, rules, *replace, tell)?;
            Ok(Status::Done)
        }
        CredentialsAction::Allow { name, rules, file } => {
            check(file)?;
            let tell = || {
                let file = file.display();
                output::write(&format!(
                    "{name} has these rules in {file} now. The nodes read it when they start, and when they get a \
                     SIGHUP.\n"
                ))
            };
            access::allow(file, name, rules.clone(), tell)?;
            Ok(Status::Done)
        }
        CredentialsAction::Remove { name, file } => {
            check(file)?;
            let tell = || output::write(&format!("{name} is no longer in {}.\n", file.display()));
            if access::remove(file, name, tell)? {
                return Ok(Status::Done);
            }
            let text = format!("{name} was not in {}.\n", file.display());
            output::write(&text).map_err(AccessError::Untold).map(|()| Status::Refused)
        }
        CredentialsAction::List { file } => {
            check(file)?;
            let text: String = access::list(file)?.into_iter().map(row).collect();
            output::write(&text).map_err(AccessError::Untold).map(|()| Status::Done)
        }
        CredentialsAction::Cluster { file } => {
            let tell = || output::write(&format!("{} holds a new secret; copy it to every node.\n", file.display()));
            access::make_cluster_secret(file, tell)?;
            Ok(Status::Done)
        }
    }
}

pub(crate) const EXAMPLES: &str = "\
Example, a cluster that other machines may call:
  synod credentials cluster cluster.secret
  synod credentials add alice --role client
  synod credentials add app --allow 'kv:app/* read,write' --allow 'lock:app read,write'
  synod serve --id 1 --cluster cluster.toml --credentials credentials.toml --cluster-secret cluster.secret
and from Python
  ServerProxy('http://alice:SECRET@10.0.0.1:7001').propose(5)";
