//! Servers with fixed addresses, each in a network namespace of its own.
//!
//! Inside the namespace of server 1, its supervisor listens on the addresses of the other servers, so it knows both
//! ends of every call. Unix sockets carry the connections between namespaces, because they belong to the file system:
//!
//! ```text
//! server 1 → address of 2 → socket "1-2" │ → proxy 1→2 → port of 2 │ → socket "2-2" → server 2
//!        namespace of server 1           │         the grader      │    namespace of server 2
//! ```
//!
//! While server 2 is down, the first of these hops refuses connections. A later hop could only close them.
//!
//! It needs `unshare`, `nsenter` and `ip`, and no privileges where the system allows user namespaces.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::os::fd::OwnedFd;
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};
use std::process::{self, Command};
use std::sync::Arc;
use std::{env, fs, thread};

use rustix::net::{Shutdown, shutdown, sockopt};
use serde::{Deserialize, Serialize};

use crate::wire::listener::Listener;

/// A command that runs `program` in a new network namespace.
pub(super) fn command(program: &Path) -> Command {
    let mut command = Command::new("unshare");
    command.args(["--user", "--map-root-user", "--net"]).arg(program);
    // Some systems keep `ip` off the path of ordinary users.
    command.env("PATH", format!("{}:/usr/sbin:/sbin", env::var("PATH").unwrap_or_default()));
    command
}

/// Checks whether this machine can give servers these addresses.
pub(super) fn probe(addresses: &[SocketAddr]) -> Result<(), String> {
    let veth = if needs_veth(addresses) { "ip link add type veth; nsenter --version" } else { "" };
    let script = format!("ip link set lo up; {veth}");
    run_checked(command(Path::new("sh")).args(["-ec", &script])).map_err(|error| error.to_string())
}

/// Whether servers use the same port on different hosts. Such a server usually listens on all local addresses, and
/// would receive the calls meant for its peers. So the peers' addresses must be in a second namespace, behind a veth
/// pair.
fn needs_veth(addresses: &[SocketAddr]) -> bool {
    let shares_port = |one: &SocketAddr| addresses.iter().any(|other| other != one && other.port() == one.port());
    addresses.iter().any(|one| !one.ip().is_loopback() && shares_port(one))
}

fn run_checked(command: &mut Command) -> io::Result<()> {
    match command.output() {
        Ok(output) if output.status.success() => Ok(()),
        Ok(output) => Err(io::Error::other(String::from_utf8_lossy(&output.stderr).trim().to_owned())),
        Err(error) => Err(io::Error::other(format!("{}: {error}", command.get_program().display()))),
    }
}

/// The network as one server sees it.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Network {
    pub(super) node: usize,
    /// The fixed addresses of all servers.
    pub(super) addresses: Vec<SocketAddr>,
    /// The servers that are down when this one starts.
    pub(super) refusing: BTreeSet<usize>,
    /// The directory of the Unix sockets.
    pub(super) sockets: PathBuf,
}

impl Network {
    /// Creates the grader's bridges: calls to `link` of this server enter the namespace, and its calls to another server
    /// are forwarded to `link` of that server.
    pub(super) fn bridge_outside(&self, link: impl Fn(usize) -> SocketAddr) -> io::Result<Vec<Listener>> {
        let outgoing = self.others().map(|to| bridge_to_tcp(&self.socket(to), link(to)));
        outgoing.chain([bridge_to_unix(link(self.node), self.socket(self.node))]).collect()
    }

    /// Sets up the addresses, and returns the supervisor's bridges: one to each peer, and the incoming one under `None`.
    pub(super) fn bridge_inside(&self) -> io::Result<BTreeMap<Option<usize>, Listener>> {
        let own = self.addresses[self.node - 1];
        run_checked(Command::new("ip").args(["link", "set", "lo", "up"]))?;
        for ip in self.addresses.iter().map(SocketAddr::ip).filter(|ip| !ip.is_loopback()) {
            if ip != own.ip() || !needs_veth(&self.addresses) {
                run_checked(Command::new("ip").args(["address", "replace", &ip.to_string(), "dev", "lo"]))?;
            }
        }
        let mut bridges = BTreeMap::from([(None, bridge_to_tcp(&self.socket(self.node), own)?)]);
        for to in self.others() {
            let bridge = bridge_to_unix(self.addresses[to - 1], self.socket(to))?;
            bridges.entry(Some(to)).or_insert(bridge).set_refusing(self.refusing.contains(&to));
        }
        Ok(bridges)
    }

    /// The shell with which the supervisor runs the server.
    pub(super) fn shell(&self) -> Command {
        if !needs_veth(&self.addresses) {
            return Command::new("sh");
        }
        let (supervisor, ip) = (process::id(), self.addresses[self.node - 1].ip());
        let script = format!(
            "ip link add name eth0 type veth peer name server netns {supervisor}
             ip link set lo up; ip address add {ip} dev eth0; ip link set eth0 up; ip route add default dev eth0
             nsenter --target {supervisor} --net sh -ec 'ip link set server up; ip route add {ip} dev server'
             exec sh \"$@\""
        );
        let mut command = Command::new("unshare");
        command.args(["--net", "sh", "-ec", &script, "sh"]);
        command
    }

    fn others(&self) -> impl Iterator<Item = usize> {
        (1..=self.addresses.len()).filter(|to| *to != self.node)
    }

    fn socket(&self, to: usize) -> PathBuf {
        self.sockets.join(format!("{}-{to}", self.node))
    }
}

/// Passes each connection to `from` on to the Unix socket `to`.
fn bridge_to_unix(from: SocketAddr, to: PathBuf) -> io::Result<Listener> {
    let serve = move |caller| _ = UnixStream::connect(&to).and_then(|callee| join([caller, callee.into()]));
    Listener::start(TcpListener::bind(from)?.into(), serve)
}

fn bridge_to_tcp(from: &Path, to: SocketAddr) -> io::Result<Listener> {
    // The server's previous run may have left the socket file behind.
    _ = fs::remove_file(from);
    let serve = move |caller| _ = TcpStream::connect(to).and_then(|callee| join([caller, callee.into()]));
    Listener::start(UnixListener::bind(from)?.into(), serve)
}

/// Copies bytes both ways between two sockets, in threads that end with the connection.
fn join(sockets: [OwnedFd; 2]) -> io::Result<()> {
    let [one, other] = sockets.map(|socket| Arc::new(fs::File::from(socket)));
    for (mut from, mut to) in [(one.clone(), other.clone()), (other, one)] {
        _ = sockopt::set_tcp_nodelay(&to, true);
        thread::Builder::new().spawn(move || {
            let mut buffer = [0; 8192];
            while let Ok(length @ 1..) = from.read(&mut buffer)
                && to.write_all(&buffer[..length]).is_ok()
            {}
            shutdown(&to, Shutdown::Write)
        })?;
    }
    Ok(())
}
