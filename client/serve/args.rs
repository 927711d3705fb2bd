//! The arguments of `synod serve`.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::str::FromStr;

use synod::rpc::client::UNIX;
use synod::server::DecidedFormat;

use super::cluster_file::{ID_OF_ZERO, Listed, members_in};
use synod_client::environment::address::{to_address, to_listen_address, to_number};

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum FormatArg {
    Files,
    Journal,
    Auto,
    #[value(name = "journal-1")]
    Journal1,
    #[value(name = "journal-2")]
    Journal2,
}

impl From<FormatArg> for DecidedFormat {
    fn from(format: FormatArg) -> Self {
        match format {
            FormatArg::Files => Self::Files,
            FormatArg::Journal => Self::Journal,
            FormatArg::Auto => Self::Auto,
            FormatArg::Journal1 => Self::Journal1,
            FormatArg::Journal2 => Self::Journal2,
        }
    }
}

/// One node.
#[derive(Clone, Debug, PartialEq, Eq, clap::Args)]
pub(crate) struct ServeArgs {
    /// This node's ID; in a local cluster, its port. The number 0 of a five-column --cluster list runs as node 1000.
    #[arg(long, value_name = "N")]
    pub(crate) id: u32,

    /// The listen address; port 0 picks a free port [default: this node's member address]. unix:PATH adds a Unix
    /// socket: anyone who can open it is an administrator, without credentials.
    #[arg(long, value_name = "HOST:PORT")]
    pub(crate) listen: Vec<ListenArg>,

    /// Permissions of the Unix socket; 660 also admits the group [default: 600, owner only].
    #[arg(long, value_name = "MODE", value_parser = to_mode)]
    pub(crate) unix_mode: Option<u32>,

    /// A node to contact; repeatable. At the first start of a new cluster, list all its initial members,
    /// this node included. Later any of the initial or current members will do: the list does not change the
    /// membership.
    #[arg(long = "member", value_name = "ID=HOST:PORT", required_unless_present = "cluster")]
    pub(crate) members: Vec<MemberArg>,

    /// With an empty directory, refuse 'synod init', and wait for 'members add' in the cluster of the --member
    /// contacts. Once the node is a member, it may start with or without this.
    #[arg(long)]
    pub(crate) join: bool,

    /// Like --join, but only if the contacts do not include this node's ID. For nodes that all get the same options, such
    /// as the pods of a StatefulSet.
    #[arg(long, conflicts_with = "new")]
    pub(crate) join_if_unlisted: bool,

    /// Create a cluster at once, with the --member list as its initial members; an error if a production node's
    /// directory has state. Without this, an empty node waits until the members readmit it, or for 'synod init'.
    #[arg(long, conflicts_with = "join")]
    pub(crate) new: bool,

    /// The generation of a restored cluster, as printed by 'synod restore'. Optional: an empty node adopts that of
    /// its peers. Rejected if the data directory holds another generation.
    #[arg(long, value_name = "N", conflicts_with = "new", value_parser = clap::value_parser!(u64).range(1..=u64::from(u32::MAX)))]
    pub(crate) generation: Option<u64>,

    /// Keep the seal in this directory, ideally on another disk, so that a rollback of the whole data directory is
    /// detected at startup.
    #[arg(long, value_name = "DIR")]
    pub(crate) seal: Option<PathBuf>,

    /// A file that lists the nodes to contact, instead of --listen and --member: TOML, or lines of NUMBER IP
    /// SERVER_PORT LEADER_PORT CLIENT_PORT, of which the client port is used.
    #[arg(long, value_name = "FILE.toml")]
    pub(crate) cluster: Option<PathBuf>,

    /// The data directory [default: a directory named after the ID, in the shell's default location].
    #[arg(long, value_name = "DIR")]
    pub(crate) data: Option<PathBuf>,

    /// Write the diagnostic log to this file instead of stderr; SIGUSR1 reopens it, for logrotate.
    #[arg(long, value_name = "FILE")]
    pub(crate) log: Option<PathBuf>,

    /// Run as a lab node: allow restart, gates and fault injection.
    #[arg(long)]
    pub(crate) lab: bool,

    /// An additional host name that clients may use, such as a load balancer's; repeatable. Forms are also
    /// accepted from https://NAME, for a proxy that terminates TLS.
    #[arg(long = "host", value_name = "NAME")]
    pub(crate) hosts: Vec<String>,

    /// Do not record events for 'trace', 'diagram' and 'explain'; 'trace on' enables recording later.
    #[arg(long)]
    pub(crate) no_trace: bool,

    /// Do not write decided/INSTANCE.txt for each chosen value; the next start without this option writes them all.
    #[arg(long, conflicts_with = "lab")]
    pub(crate) no_decided_files: bool,

    /// How a production node writes chosen values: 'files' (one per instance), 'journal' (one line each in
    /// decided/journal.log), or 'auto' (the journal in a new directory). By default a directory keeps its format, and a
    /// new one gets files. 'journal-1' writes strings as they are; 'journal-2', the default for a new journal, quotes
    /// those that resemble another type.
    #[arg(long, value_name = "HOW", value_enum, hide_possible_values = true)]
    pub(crate) decided_format: Option<FormatArg>,

    /// The credentials file, from 'synod credentials add'. Required to listen on a non-loopback address. The node
    /// reloads it when it changes.
    #[arg(long, value_name = "FILE", requires = "cluster_secret")]
    pub(crate) credentials: Option<PathBuf>,

    /// The file with the cluster secret, from 'synod credentials cluster'; identical on all nodes.
    #[arg(long, value_name = "FILE")]
    pub(crate) cluster_secret: Option<PathBuf>,

    /// Without credentials, serve every user of this machine, and not only this node's user and root.
    #[arg(long, conflicts_with = "cluster_secret")]
    pub(crate) all_local_users: bool,

    /// Listen on a non-loopback address without TLS, although secrets then cross the network as clear text.
    #[arg(long)]
    pub(crate) trusted_network: bool,

    /// This node's certificate chain (PEM); the node then accepts only TLS connections.
    #[arg(long, value_name = "FILE", requires = "tls_key", requires = "tls_ca")]
    pub(crate) tls_cert: Option<PathBuf>,

    /// The certificate's private key (PEM).
    #[arg(long, value_name = "FILE", requires = "tls_cert")]
    pub(crate) tls_key: Option<PathBuf>,

    /// The CA certificates (PEM) that verify peers; the node connects to its peers with TLS.
    #[arg(long, value_name = "FILE", requires = "tls_cert")]
    pub(crate) tls_ca: Option<PathBuf>,

    /// The CA certificates (PEM) that verify client certificates. Such a client needs no secret: it is the user named
    /// in its certificate, with the role and access rules from the credentials file. Reloaded on SIGHUP.
    #[arg(long, value_name = "FILE", requires = "tls_cert", requires = "credentials")]
    pub(crate) tls_clients: Option<PathBuf>,

    /// Create a Unix socket here for 'synod reload', which acts like SIGHUP and reports the result.
    #[arg(long, value_name = "PATH")]
    pub(crate) reload_socket: Option<PathBuf>,

    /// Serve /metrics without authentication.
    #[arg(long)]
    pub(crate) open_metrics: bool,

    /// Stop when stdin reaches its end, so that a node never outlives the shell that started it.
    #[arg(long, hide = true)]
    pub(crate) until_stdin_closes: bool,

    /// Stdout is a socket to the process that started the lab, which kills and starts nodes on request.
    #[arg(long, hide = true)]
    pub(crate) parent_on_stdout: bool,
}

impl ServeArgs {
    /// The ID under which this node runs.
    pub(crate) const fn node_id(&self) -> u32 {
        if self.id == 0 { ID_OF_ZERO } else { self.id }
    }

    /// The members in the cluster file, if there is one. Refuses `--id 0` unless the file lists that member.
    pub(crate) fn listed_members(&self) -> Result<Listed, String> {
        let listed = self.cluster.as_deref().map(members_in).transpose()?.unwrap_or_default();
        if self.id == 0 && !listed.members.keys().any(|id| id.number() == ID_OF_ZERO) {
            return Err("--id 0 needs a five-column --cluster list with the number 0; other IDs start at 1".to_owned());
        }
        Ok(listed)
    }

    /// The address that `--listen` names.
    pub(crate) fn address(&self) -> Option<&String> {
        self.listen
            .iter()
            .find_map(|listen| if let ListenArg::Address(address) = listen { Some(address) } else { None })
    }

    /// The Unix socket that `--listen` names.
    pub(crate) fn socket(&self) -> Option<&Path> {
        self.listen.iter().find_map(|listen| if let ListenArg::Socket(path) = listen { Some(&**path) } else { None })
    }

    /// Refuses a member that is given twice.
    pub(crate) fn check_members(&self) -> Result<(), String> {
        let mut ids = BTreeSet::new();
        match self.members.iter().find(|member| !ids.insert(member.id)) {
            Some(member) => Err(format!("member {} is listed twice", member.id)),
            None => Ok(()),
        }
    }

    /// Refuses listen options that would be ignored.
    pub(crate) fn check_listen(&self) -> Result<(), String> {
        if self.listen.len() > usize::from(self.address().is_some()) + usize::from(self.socket().is_some()) {
            return Err(
                "--listen takes one address and one Unix socket; 0.0.0.0:PORT listens on all interfaces".to_owned()
            );
        }
        if self.unix_mode.is_some() && self.socket().is_none() {
            return Err("--unix-mode requires a Unix socket; add --listen unix:PATH".to_owned());
        }
        Ok(())
    }
}

/// Where a node listens.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ListenArg {
    /// `HOST:PORT`.
    Address(String),
    /// `unix:PATH`.
    Socket(PathBuf),
}

impl FromStr for ListenArg {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        // A host may be called unix.
        match text.trim().strip_prefix(UNIX).filter(|path| to_number(path).is_none()) {
            Some("") => Err("missing socket path; expected e.g. unix:/run/synod/synod.sock".to_owned()),
            Some(path) => Ok(Self::Socket(path.into())),
            None => to_listen_address(text).map(Self::Address),
        }
    }
}

/// The mode of a file, as `chmod` takes it.
fn to_mode(text: &str) -> Result<u32, String> {
    let mode = u32::from_str_radix(text, 8).ok().filter(|mode| !text.starts_with('+') && *mode <= 0o777);
    mode.ok_or_else(|| "expected an octal mode up to 777, such as 660".to_owned())
}

/// A member of the cluster, as `8001=127.0.0.1:8001`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct MemberArg {
    /// Its id, from 1.
    pub(crate) id: u32,
    /// Its address, `HOST:PORT`.
    pub(crate) address: String,
}

impl FromStr for MemberArg {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (id, address) = text.split_once('=').ok_or("expected ID=HOST:PORT, e.g. 8001=127.0.0.1:8001")?;
        let id = to_number(id)
            .filter(|&id| id > 0)
            .ok_or_else(|| format!("the ID must be a number from 1 to {}, not '{id}'", u32::MAX))?;
        Ok(Self { id, address: to_address(address)? })
    }
}

pub(crate) const EXAMPLES: &str = "\
Examples:
  synod serve --id 8000 --listen 127.0.0.1:8000 \\
      --member 8000=127.0.0.1:8000 --member 8001=127.0.0.1:8001 --member 8002=127.0.0.1:8002
  synod serve --id 8001 --cluster cluster.toml --data /var/lib/synod
      (then, once, when all members of a new cluster run: synod init --connect 127.0.0.1:8000)
  synod serve --id 8005 --listen 127.0.0.1:8005 --join --member 8000=127.0.0.1:8000
      (then, at a member: cluster.add(8005, '127.0.0.1:8005'), or in its shell: members add 8005)";

/// The arguments of `synod up`.
#[derive(Debug, clap::Args)]
pub(crate) struct UpArgs {
    #[command(flatten)]
    pub(crate) local: crate::cluster::args::LocalArgs,

    /// Return once the lab is ready, and leave it running. The last word of the output is the ID of the process to kill.
    #[arg(long)]
    pub(crate) detach: bool,
}

pub(crate) const UP_EXAMPLES: &str = "\
Examples:
  synod up
  synod up --nodes 3 --base-port 9000 --data /tmp/synod
  synod up --base-port 0 --detach";
