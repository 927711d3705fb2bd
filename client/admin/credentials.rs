//! `synod credentials`: manages users, their access rules, and the cluster secret.

use std::path::PathBuf;

use clap::{Subcommand, ValueEnum};
use log::error;
use synod::protocol::acl::{Rule, Rules};
use synod::protocol::method::Role;
use synod::rpc::access::{self, AccessError};

use crate::output;
use crate::status::Status;

/// What can be done about credentials.
#[derive(Debug, Subcommand)]
pub(crate) enum CredentialsAction {
    /// Add a user and print its secret, which is not stored anywhere.
    Add {
        /// The user name: letters, digits, '-', '_' and '.'. 'node:NAME' matches a client that presents a node
        /// certificate with that name.
        name: String,
        /// The user's role [default: client].
        #[arg(long, value_enum)]
        role: Option<RoleArg>,
        /// Restrict the user with an access rule, such as 'kv:app/* read,write'; repeatable. Namespaces: kv, files,
        /// lock, board, instance, register, dht, flood and index.
        #[arg(long, value_name = "RULE")]
        allow: Vec<Rule>,
        /// Issue a new secret to an existing user. Its role and access rules are kept unless --role or --allow is
        /// given.
        #[arg(long)]
        replace: bool,
        /// The credentials file.
        #[arg(long, default_value = "credentials.toml")]
        file: PathBuf,
    },
    /// Remove a user.
    Remove {
        /// The user name.
        name: String,
        /// The credentials file.
        #[arg(long, default_value = "credentials.toml")]
        file: PathBuf,
    },
    /// Add access rules to a restricted user; its secret does not change.
    Allow {
        /// The user name.
        name: String,
        /// An access rule, such as 'kv:app/* read,write' or 'files:log read'.
        #[arg(value_name = "RULE", required = true)]
        rules: Vec<Rule>,
        /// The credentials file.
        #[arg(long, default_value = "credentials.toml")]
        file: PathBuf,
    },
    /// List users with their roles and access rules.
    List {
        /// The credentials file.
        #[arg(long, default_value = "credentials.toml")]
        file: PathBuf,
    },
    /// Create the cluster secret, with which nodes authenticate each other.
    Cluster {
        /// The file to create; copy it to every node.
        #[arg(default_value = "cluster.secret")]
        file: PathBuf,
    },
}

/// The roles that callers can have.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum RoleArg {
    /// Read-only methods.
    Reader,
    /// Read, write and propose.
    Client,
    /// All methods.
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

/// Formats a user as a line of the user list. User names and the names in access rules may contain capital letters.
fn row((name, role, rules): (String, Role, Rules)) -> String {
    let role = format!("{role:?}").to_lowercase();
    let rules = rules.map_or_else(String::new, |rules| {
        let rules: Vec<String> = rules.iter().map(ToString::to_string).collect();
        format!("  {}", if rules.is_empty() { "no access".to_owned() } else { rules.join("; ") })
    });
    format!("{name}  {role}{rules}\n")
}

fn try_run(action: &CredentialsAction) -> Result<Status, AccessError> {
    match action {
        CredentialsAction::Add { name, role, allow, replace, file } => {
            let role = role.map(|role| match role {
                RoleArg::Reader => Role::Reader,
                RoleArg::Client => Role::Client,
                RoleArg::Admin => Role::Admin,
            });
            let print = |secret: &str| {
                let file = file.display();
                // A closed stdout is an error here, because the printed secret is stored nowhere and would be lost.
                output::write_strictly(&format!(
                    "{secret}\nAdded {name} to {file}, which stores only a hash of the secret. A node notices the \
                     change within seconds; then connect to http://{name}:{secret}@HOST:PORT (https:// with TLS).\n"
                ))
            };
            let rules = Some(allow.clone()).filter(|rules| !rules.is_empty());
            access::add(file, name, role, rules, *replace, print)?;
            Ok(Status::Done)
        }
        CredentialsAction::Allow { name, rules, file } => {
            let print = || {
                let file = file.display();
                output::write(&format!(
                    "Added the access rules for {name} to {file}. A node notices the change within seconds.\n"
                ))
            };
            access::allow(file, name, rules.clone(), print)?;
            Ok(Status::Done)
        }
        CredentialsAction::Remove { name, file } => {
            let print = || output::write(&format!("Removed {name} from {}.\n", file.display()));
            if access::remove(file, name, print)? {
                return Ok(Status::Done);
            }
            let text = format!("User {name} not found in {}.\n", file.display());
            output::write(&text).map_err(AccessError::Untold).map(|()| Status::Refused)
        }
        CredentialsAction::List { file } => {
            let text: String = access::list(file)?.into_iter().map(row).collect();
            output::write(&text).map_err(AccessError::Untold).map(|()| Status::Done)
        }
        CredentialsAction::Cluster { file } => {
            let print = || {
                output::write(&format!("Wrote a new cluster secret to {}; copy it to every node.\n", file.display()))
            };
            access::make_cluster_secret(file, print)?;
            Ok(Status::Done)
        }
    }
}

pub(crate) const EXAMPLES: &str = "\
Example for a cluster with remote clients:
  synod credentials cluster cluster.secret
  synod credentials add alice --role client
  synod credentials add app --allow 'kv:app/* read,write' --allow 'lock:app read,write'
  synod serve --id 1 --cluster cluster.toml --credentials credentials.toml --cluster-secret cluster.secret \\
      --tls-cert node.pem --tls-key node.key --tls-ca ca.pem
and from Python, with SSL_CERT_FILE=ca.pem
  ServerProxy('https://alice:SECRET@10.0.0.1:7001').propose(5)";
