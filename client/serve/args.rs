//! What one node takes: `synod serve`.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::str::FromStr;

use synod::rpc::client::UNIX;

use crate::address::{to_address, to_listen_address, to_number};

/// One node.
#[derive(Clone, Debug, PartialEq, Eq, clap::Args)]
pub(crate) struct ServeArgs {
    /// The id of this node; in a local cluster it is its port.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) id: u32,

    /// Where this node listens; port 0 takes any free port [default: its address among the members]. unix:PATH adds a
    /// Unix socket for programs on this machine: who may open the file is an administrator, without any credentials.
    #[arg(long, value_name = "HOST:PORT")]
    pub(crate) listen: Vec<ListenArg>,

    /// The mode of the Unix socket [default: 600, for the user of this process only]; 660 is for its group, too.
    #[arg(long, value_name = "MODE", value_parser = to_mode)]
    pub(crate) unix_mode: Option<u32>,

    /// A node to contact; may be given several times. At the first start of a new cluster, list all its initial members,
    /// this node included. Later any of the initial or present members will do: the list does not change the membership.
    #[arg(long = "member", value_name = "ID=HOST:PORT", required_unless_present = "cluster")]
    pub(crate) members: Vec<MemberArg>,

    /// With an empty directory, never bootstrap a cluster: wait for 'members add' in the cluster that --member leads to.
    /// Once the node is a member, it may start with or without this.
    #[arg(long)]
    pub(crate) join: bool,

    /// With an empty directory, bootstrap a new cluster at once, with the --member list as its initial members. Without
    /// this, an empty node votes only when all its contacts report that they are empty, too, or when the members have
    /// readmitted it. Give it at the first start only: on a member that lost its disk it starts a second cluster.
    #[arg(long, conflicts_with = "join")]
    pub(crate) new: bool,

    /// The generation of a restored cluster, as 'synod restore' says it: for a node that joins that cluster, or comes
    /// back to it with an empty disk. Refused if the directory holds another one.
    #[arg(long, value_name = "N", conflicts_with = "new", value_parser = clap::value_parser!(u64).range(1..=u64::from(u32::MAX)))]
    pub(crate) generation: Option<u64>,

    /// Keep the seal, which shows whether the state is what was written, in this directory, on another disk perhaps:
    /// then a state directory that was set back as a whole is noticed at the start.
    #[arg(long, value_name = "DIR")]
    pub(crate) seal: Option<PathBuf>,

    /// A file that lists the nodes to contact, instead of --listen and --member.
    #[arg(long, value_name = "FILE.toml")]
    pub(crate) cluster: Option<PathBuf>,

    /// Where this node keeps its state [default: a directory named after its id, where those of a shell are].
    #[arg(long, value_name = "DIR")]
    pub(crate) data: Option<PathBuf>,

    /// Write the log to this file, and not to stderr; a SIGUSR1 has it opened again, as logrotate needs it.
    #[arg(long, value_name = "FILE")]
    pub(crate) log: Option<PathBuf>,

    /// Allow what only a lab may do: restart, gates and faults.
    #[arg(long)]
    pub(crate) lab: bool,

    /// A further name by which clients may call this node, such as that of a load balancer; may be given several times.
    #[arg(long = "host", value_name = "NAME")]
    pub(crate) hosts: Vec<String>,

    /// Do not keep the last events for 'trace', 'diagram' and 'explain'; 'trace on' starts it later.
    #[arg(long)]
    pub(crate) no_trace: bool,

    /// Who may call this node, and what: made by 'synod credentials add'. Needed to listen beyond 127.0.0.1.
    #[arg(long, value_name = "FILE", requires = "cluster_secret")]
    pub(crate) credentials: Option<PathBuf>,

    /// The secret by which the nodes know each other: made by 'synod credentials cluster', the same for all.
    #[arg(long, value_name = "FILE")]
    pub(crate) cluster_secret: Option<PathBuf>,

    /// The certificate that this node shows, with those that vouch for it, in PEM form: it then listens with TLS only.
    #[arg(long, value_name = "FILE", requires = "tls_key", requires = "tls_ca")]
    pub(crate) tls_cert: Option<PathBuf>,

    /// The private key of the certificate, in PEM form.
    #[arg(long, value_name = "FILE", requires = "tls_cert")]
    pub(crate) tls_key: Option<PathBuf>,

    /// The authorities that the nodes' certificates must come from, in PEM form: this node calls the others with TLS.
    #[arg(long, value_name = "FILE", requires = "tls_cert")]
    pub(crate) tls_ca: Option<PathBuf>,

    /// The authorities of clients' certificates, in PEM form: a client that shows one of theirs needs no secret. It is
    /// the caller whom the certificate names, with the role and the rules of the credentials file. SIGHUP reads it
    /// again.
    #[arg(long, value_name = "FILE", requires = "tls_cert", requires = "credentials")]
    pub(crate) tls_clients: Option<PathBuf>,

    /// Serve /metrics to callers without credentials, too: for a monitoring system that has none.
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
            Some(member) => Err(format!("the member {} is given twice", member.id)),
            None => Ok(()),
        }
    }

    /// Refuses what would be ignored.
    pub(crate) fn check_listen(&self) -> Result<(), String> {
        if self.listen.len() > usize::from(self.address().is_some()) + usize::from(self.socket().is_some()) {
            return Err("--listen takes one address and one Unix socket; 0.0.0.0:PORT is every address".to_owned());
        }
        if self.unix_mode.is_some() && self.socket().is_none() {
            return Err("--unix-mode is for a Unix socket; give --listen unix:PATH, too".to_owned());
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
            Some("") => Err("the path is missing, as in unix:/run/synod/synod.sock".to_owned()),
            Some(path) => Ok(Self::Socket(path.into())),
            None => to_listen_address(text).map(Self::Address),
        }
    }
}

/// The mode of a file, as `chmod` takes it.
fn to_mode(text: &str) -> Result<u32, String> {
    let mode = u32::from_str_radix(text, 8).ok().filter(|mode| !text.starts_with('+') && *mode <= 0o777);
    mode.ok_or_else(|| "a mode is an octal number up to 777, such as 660".to_owned())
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
        let (id, address) =
            text.split_once('=').ok_or("a member looks like ID=HOST:PORT, as in 8001=127.0.0.1:8001")?;
        let id = to_number(id)
            .filter(|&id| id > 0)
            .ok_or_else(|| format!("the id must be a number from 1 to {}, not '{id}'", u32::MAX))?;
        Ok(Self { id, address: to_address(address)? })
    }
}

pub(crate) const EXAMPLES: &str = "\
Examples:
  synod serve --id 8000 --listen 127.0.0.1:8000 \\
      --member 8000=127.0.0.1:8000 --member 8001=127.0.0.1:8001 --member 8002=127.0.0.1:8002
  synod serve --id 8001 --cluster cluster.toml --data /var/lib/synod
  synod serve --id 8005 --listen 127.0.0.1:8005 --join --member 8000=127.0.0.1:8000
      (then, at a member: cluster.add(8005, '127.0.0.1:8005'), or in its shell: members add 8005)";

pub(crate) const UP_EXAMPLES: &str = "\
Examples:
  synod up
  synod up --nodes 3 --base-port 9000 --data /tmp/synod";
