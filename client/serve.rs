//! `synod serve` runs one node in the foreground; `synod up` runs a local cluster without a shell.

mod allocator;
pub(crate) mod args;
mod cluster_file;
pub(crate) mod reload;
mod running;

use std::io::{self, BufRead, BufReader, IsTerminal, Read, Write as _};
use std::net::{TcpListener, ToSocketAddrs};
use std::os::fd::AsFd;
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::time::Duration;
use std::{env, thread};

use args::{ServeArgs, UpArgs};
use cluster_file::Listed;
pub(crate) use cluster_file::members_in;
use log::error;
use reload::ReloadSocket;
use rustix::process::{Pid, Signal, kill_process};
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM, SIGUSR1};
use signal_hook::iterator::Signals;
use synod::lab::parent::Parent;
use synod::node::NodeError;
use synod::protocol::types::NodeId;
use synod::protocol::{paxos, strong};
use synod::rpc::access::{Access, Secret};
use synod::rpc::client::{Calling, PEER_TIMEOUT};
use synod::rpc::http::ServerCertificate;
use synod::server::{LocalSocket, Node, Settings};
use synod::store::{StoreError, check_seal_location, mode};

use crate::cluster::args::LocalArgs;
use crate::cluster::{Cluster, ClusterError};
use crate::data_dir::{self, DataDir};
use crate::output;
use crate::process::this_program;
use crate::status::Status;
use crate::tls::authorities;

/// How often a foreground process checks that its nodes are still running.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Runs one node until it receives a stop request.
pub(crate) fn serve(args: &ServeArgs) -> Status {
    allocator::configure();
    let Err((status, text)) = try_serve(args) else { return Status::Done };
    error!("{text}");
    status
}

type Failure = (Status, String);

fn try_serve(args: &ServeArgs) -> Result<(), Failure> {
    let usage = |text: String| (Status::Usage, text);
    let unavailable = |text: String| (Status::Unavailable, text);
    #[cfg(debug_assertions)]
    switch_mutant_on(args).map_err(usage)?;
    let (listen, Listed { members, zero }) = resolve_addresses(args).map_err(usage)?;
    let id = NodeId::new(args.node_id()).ok_or_else(|| usage(format!("{} is not a valid node ID", args.node_id())))?;
    let listener = bind(&listen).map_err(unavailable)?;
    let signals = [SIGINT, SIGTERM, SIGHUP, SIGUSR1];
    let requests = requests(&signals, args.until_stdin_closes);
    let requests = requests.map_err(|error| unavailable(format!("cannot install signal handlers: {error}")))?;
    data_dir::keep_private();
    let cluster_secret = args.cluster_secret.as_deref().map(Secret::read).transpose();
    let cluster_secret = cluster_secret.map_err(|error| usage(error.to_string()))?;
    let authorization = cluster_secret.as_ref().map(Secret::header);
    let access = Access::load(args.credentials.as_deref(), cluster_secret).map_err(|error| usage(error.to_string()))?;
    let authorities = args.tls_ca.as_deref().map(authorities).transpose().map_err(usage)?;
    let calling = Calling { timeout: PEER_TIMEOUT, authorization, authorities, identity: None };
    let tls = args.tls_cert.as_deref().zip(args.tls_key.as_deref());
    let read = |(cert, key): (&Path, &Path)| match &args.tls_clients {
        None => ServerCertificate::read(cert, key),
        Some(authorities) => ServerCertificate::read_for_clients_of(cert, key, authorities),
    };
    let tls = tls.map(read).transpose().map_err(|error| usage(error.to_string()))?;
    // Lab nodes follow the textbook: they send each message to all nodes, and send none without a client call.
    // Production nodes omit messages wherever they can.
    let (mut paxos, mut strong) = (paxos::Options::default(), strong::Options::default());
    if !args.lab {
        (paxos, strong) = (paxos.for_service(), strong.for_service());
    }
    let host = members.get(&id).and_then(|address| address.rsplit_once(':'));
    let host = host.map(|(host, _)| host.trim_matches(['[', ']']).to_owned());
    let reloadable = tls.clone().zip(calling.authorities.clone());
    let reloadable = reloadable.map(|(certificate, authorities)| running::Tls { certificate, authorities, host });
    let join = args.join || args.join_if_unlisted && !members.contains_key(&id);
    let (lab, new, trace, generation) = (args.lab, args.new, !args.no_trace, args.generation);
    let (seal, hosts) = (args.seal.clone(), args.hosts.clone());
    let data = make_directories(args, id)?;
    let mode = args.unix_mode.unwrap_or(0o600);
    let local = args.socket().map(|path| LocalSocket::bind(path, mode).map_err(|why| socket_failure(path, &why)));
    let local = local.transpose()?;
    let reloads = args.reload_socket.as_deref();
    let reloads = reloads.map(|path| ReloadSocket::bind(path).map_err(|why| socket_failure(path, &why))).transpose()?;
    let parent = args.parent_on_stdout.then(parent).transpose();
    let parent = parent.map_err(|error| unavailable(format!("stdout: {error}")))?;
    let settings = Settings {
        id,
        members,
        join,
        new,
        generation,
        data,
        seal,
        lab,
        parent,
        trace,
        decided_files: !args.no_decided_files,
        decided_format: args.decided_format.filter(|_| !lab).map(Into::into).unwrap_or_default(),
        lessons: lab.then(crate::lessons::Pages::for_lab),
        zero,
        access,
        all_local_users: args.all_local_users,
        trusted_network: args.trusted_network,
        open_metrics: args.open_metrics,
        tls,
        listen: Some(listen),
        hosts,
        local,
        calling,
        paxos,
        strong,
    };
    let node = Node::start(settings, listener).map_err(|error| failure(&error))?;
    running::run(args, &node, reloadable.as_ref(), &requests, reloads.as_ref()).map_err(|error| failure(&error))
}

/// Creates the data directory and the seal's, unless the seal is misplaced. Returns the former.
fn make_directories(args: &ServeArgs, id: NodeId) -> Result<PathBuf, Failure> {
    let (data, seal) = (data_of(args), args.seal.as_deref());
    if args.lab {
        mode::check_lab(&data).map_err(|why| (Status::Usage, why))?;
    }
    check_seal_location(&data, id, seal).map_err(|error| (Status::Usage, error.to_string()))?;
    let make = |dir, option| data_dir::make(dir, option).map_err(|error| (status_of(error.kind()), error.to_string()));
    make(&data, "--data")?;
    seal.map_or(Ok(()), |seal| make(seal, "--seal"))?;
    Ok(data)
}

/// Maps a node error to a failure. A mistake in the options gets its own exit code, so that a service manager knows not
/// to restart the node.
fn failure(error: &NodeError) -> Failure {
    let status = match error {
        NodeError::Settings(_) | NodeError::Store(StoreError::Foreign { .. }) => Status::Usage,
        _ => Status::Unavailable,
    };
    (status, error.to_string())
}

/// The exit status for a path that cannot be used. A full or failing disk is no mistake in the options.
const fn status_of(kind: io::ErrorKind) -> Status {
    use io::ErrorKind::{AlreadyExists, NotADirectory, NotFound, PermissionDenied, ReadOnlyFilesystem};
    match kind {
        AlreadyExists | NotADirectory | NotFound | PermissionDenied | ReadOnlyFilesystem => Status::Usage,
        _ => Status::Unavailable,
    }
}

/// The failure to listen on a Unix socket. A socket that another process uses may be free at the next start, so that
/// case does not count as a mistake in the options.
fn socket_failure(path: &Path, why: &impl ToString) -> Failure {
    (if UnixStream::connect(path).is_ok() { Status::Unavailable } else { Status::Usage }, why.to_string())
}

/// Gives a lab node the defect that `SYNOD_MUTANT` names, so that tests can show that the grader finds it.
#[cfg(debug_assertions)]
fn switch_mutant_on(args: &ServeArgs) -> Result<(), String> {
    let Some(name) = env::var("SYNOD_MUTANT").ok().filter(|name| !name.is_empty()) else { return Ok(()) };
    if !args.lab {
        return Err("SYNOD_MUTANT is for lab nodes only: add --lab, or unset it".to_owned());
    }
    synod::mutants::switch_on(&name).map_err(|why| format!("SYNOD_MUTANT: {why}"))?;
    log::warn!("this node is a mutant with a deliberate bug: {name}");
    Ok(())
}

fn parent() -> io::Result<Parent> {
    Ok(Parent::new(io::stdout().as_fd().try_clone_to_owned()?.into()))
}

/// The node's data directory. Logs the choice if `./data` has state that is not in the default directory.
pub(crate) fn data_of(args: &ServeArgs) -> PathBuf {
    let id = args.node_id();
    args.data.clone().unwrap_or_else(|| DataDir::of_nodes(&[id]).log_choice().join(id.to_string()))
}

/// This node's listen address, and the addresses of all members.
fn resolve_addresses(args: &ServeArgs) -> Result<(String, Listed), String> {
    args.check_listen()?;
    let Listed { mut members, zero } = args.listed_members()?;
    for member in &args.members {
        let id = NodeId::new(member.id).ok_or_else(|| format!("{} is not a valid node ID", member.id))?;
        members.insert(id, member.address.clone());
    }
    let mut addresses = cluster_file::Addresses::default();
    members.iter().try_for_each(|(id, address)| addresses.claim(*id, address))?;
    let own = NodeId::new(args.node_id()).and_then(|id| members.get(&id));
    let listen = args.address().or(own).cloned();
    let listen = listen.ok_or_else(|| {
        format!("node {} has no address: pass --listen HOST:PORT, or list it with --member", args.node_id())
    })?;
    Ok((listen, Listed { members, zero }))
}

fn bind(address: &str) -> Result<TcpListener, String> {
    let addresses = address.to_socket_addrs().map_err(|error| format!("{address}: {error}"))?;
    TcpListener::bind(&*addresses.collect::<Vec<_>>()).map_err(|error| match error.kind() {
        io::ErrorKind::AddrInUse => {
            format!("{address} is in use by another process; choose another port with --listen (or --base-port)")
        }
        _ => format!("cannot listen on {address}: {error}"),
    })
}

/// A control request to a foreground process.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Request {
    /// Stop, for this reason.
    Stop(&'static str),
    /// Stop on SIGTERM, while the other nodes keep running.
    Terminate,
    /// Reload the configuration files.
    Reload,
    /// Reopen the log file.
    ReopenLog,
}

/// A channel of the requests that these signals cause, and optionally the end of stdin.
fn requests(signals: &[i32], until_stdin_closes: bool) -> io::Result<Receiver<Request>> {
    let (sender, requests) = channel();
    let mut signals = Signals::new(signals)?;
    let on_signal = sender.clone();
    let had_terminal = io::stdin().is_terminal();
    thread::Builder::new().name("signals".to_owned()).spawn(move || {
        for signal in signals.forever() {
            let request = match signal {
                SIGINT => Request::Stop("SIGINT"),
                // SIGHUP is also sent when the terminal is closed. In that case stop, because the user can no longer
                // press Ctrl-C.
                SIGHUP if had_terminal && !io::stdin().is_terminal() => Request::Stop("its terminal was closed"),
                SIGHUP => Request::Reload,
                SIGUSR1 => Request::ReopenLog,
                _ => Request::Terminate,
            };
            // If the receiver is gone, the process is stopping already.
            _ = on_signal.send(request);
        }
    })?;
    if until_stdin_closes {
        thread::Builder::new().name("stdin".to_owned()).spawn(move || {
            let mut sink = [0; 64];
            while io::stdin().read(&mut sink).is_ok_and(|count| count > 0) {}
            _ = sender.send(Request::Stop("its stdin was closed"));
        })?;
    }
    Ok(requests)
}

/// Runs a local cluster until SIGINT or SIGTERM.
pub(crate) fn up(args: &UpArgs) -> Status {
    if args.detach { detach() } else { try_up(&args.local) }.unwrap_or_else(|text| {
        error!("{text}");
        Status::Unavailable
    })
}

/// Runs `synod up` in the background, and repeats its output until its lab is ready.
fn detach() -> Result<Status, String> {
    let failed = |error: io::Error| format!("cannot start the lab in the background: {error}");
    let (output, input) = io::pipe().map_err(failed)?;
    let mut command = Command::new(this_program().map_err(failed)?);
    command.args(env::args_os().skip(1).filter(|word| word != "--detach")).process_group(0).stdin(Stdio::null());
    let mut child = command.stdout(input.try_clone().map_err(failed)?).stderr(input).spawn().map_err(failed)?;
    // `command` holds this process's write ends of the pipe. Close them, so that reading ends when the child exits.
    drop(command);
    let mut nodes = String::new();
    for line in BufReader::new(output).lines().map_while(Result::ok) {
        if line.starts_with("node ") {
            nodes = nodes + &line + "\n";
        } else if line.starts_with("ready") {
            let Err(error) = output::write(&format!("{nodes}ready; stop it with: kill {}\n", child.id())) else {
                return Ok(Status::Done);
            };
            _ = kill_process(Pid::from_child(&child), Signal::TERM);
            return Ok(output::failed(&error, "; the nodes are stopped"));
        } else {
            _ = writeln!(output::stderr(), "{line}");
        }
    }
    let is_usage = child.wait().map_err(failed)?.code() == Some(Status::Usage.code().into());
    Ok(if is_usage { Status::Usage } else { Status::Unavailable })
}

fn try_up(local: &LocalArgs) -> Result<Status, String> {
    let stop =
        requests(&[SIGINT, SIGTERM], false).map_err(|error| format!("cannot install signal handlers: {error}"))?;
    let mut cluster = match Cluster::start_alone(local, || stop.try_recv().is_ok()) {
        Err(ClusterError::Settings(text)) => {
            error!("{text}");
            return Ok(Status::Usage);
        }
        started => started.map_err(|error| error.to_string())?,
    };
    let data = cluster.data().map(Path::to_owned).unwrap_or_default();
    let nodes = cluster.members().map(|(port, member)| format!("node {port} listens on http://{}\n", member.address));
    let ready = nodes.collect::<String>() + "ready; Ctrl-C stops all\n";
    // The program that started this may not read its output.
    if let Err(error) = output::write(&ready) {
        return Ok(output::failed(&error, "; the nodes are stopped"));
    }
    while stop.recv_timeout(POLL_INTERVAL) == Err(RecvTimeoutError::Timeout) {
        for port in cluster.reap() {
            let log: PathBuf = data.join(port.to_string()).join("node.log");
            error!("node {port} exited; see {}", log.display());
        }
    }
    Ok(Status::Done)
}
