//! Copies and builds a submitted directory. The grader never writes to the original.

use std::fs::{self, File, TryLockError};
use std::net::TcpStream;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use std::{env, io, thread};

use tempfile::TempDir;

use super::adapter::{self, Environment};
use super::process::Process;
use super::supervisor::{Job, Limits, MB, Notification};
use super::{POLL, Settings, Stop, namespaces};

/// Directories of libraries and compiled code. They are large and hold no state, so servers share them.
const SHARED: [&str; 5] = ["node_modules", "target", "venv", ".venv", "vendor"];
/// A build may use this many times the limits of a server.
const BUILD_FACTOR: u8 = 8;

/// A submission that is ready to run. Its files are deleted with the last clone.
#[derive(Clone)]
pub(crate) struct Submission(Arc<Prepared>);

struct Prepared {
    settings: Settings,
    source: PathBuf,
    root: TempDir,
    environment: Environment,
    /// Whether network namespaces work on this machine, or why not. Set only if the servers start at fixed addresses.
    namespaces: Option<Result<(), String>>,
    _port_lock: Option<File>,
    interrupted: Arc<AtomicBool>,
    began: Instant,
}

impl Submission {
    /// Checks the settings, copies `source` and runs the build command in the copy.
    pub(crate) fn prepare(settings: &Settings, source: &Path, interrupted: Arc<AtomicBool>) -> Result<Self, Stop> {
        settings.validate().map_err(|why| Stop::Setup(format!("[servers]: {why}")))?;
        let source = Path::new(".").join(source).canonicalize().map_err(Stop::cannot("find the submission"))?;
        let root = TempDir::with_prefix("synod-grade-").map_err(Stop::cannot("create a temporary directory"))?;
        let addresses: Vec<_> = settings.addresses.iter().map(|address| address.0).collect();
        let namespaces = (settings.start.is_some() && !addresses.is_empty()).then(|| namespaces::probe(&addresses));
        let shares_ports = matches!(namespaces, Some(Err(_)));
        let _port_lock = shares_ports.then(|| lock_fixed_ports(&interrupted)).transpose()?;
        let listens = |address| TcpStream::connect_timeout(address, Duration::from_secs(5)).is_ok();
        for address in &addresses {
            if shares_ports && listens(address) {
                return Err(Stop::Setup(format!("another program is listening on {address}; stop it first")));
            } else if settings.start.is_none() && !listens(address) {
                return Err(Stop::Setup(format!(
                    "no server is listening on {address}; start it, or specify a start command"
                )));
            }
        }
        let environment =
            adapter::install(settings, &root.path().join("adapter")).map_err(Stop::cannot("install the adapter"))?;
        let (settings, began) = (settings.clone(), Instant::now());
        let this = Self(Arc::new(Prepared {
            settings,
            source,
            root,
            environment,
            namespaces,
            _port_lock,
            interrupted,
            began,
        }));
        if this.settings().start.is_some() {
            this.build()?;
        }
        Ok(this)
    }

    fn build(&self) -> Result<(), Stop> {
        let limits = self.settings().limits();
        let limits = Limits {
            memory_mb: limits.memory_mb.saturating_mul(BUILD_FACTOR.into()),
            disk_mb: limits.disk_mb.saturating_mul(BUILD_FACTOR.into()),
            processes: limits.processes.saturating_mul(BUILD_FACTOR.into()),
        };
        // A build writes to the shared directories, so it gets real copies.
        let links = self.settings().build.is_none();
        self.copy(self.source(), &self.built(), links, &mut limits.disk_mb.saturating_mul(MB))
            .map_err(Stop::cannot("copy the lab file's directory"))?;
        let Some(command) = self.settings().build.clone() else { return Ok(()) };
        let process =
            Process::spawn(&Job { command, listen: None, limits, network: None }, &self.built(), &Vec::new())?;
        self.await_success("The build", process).map_err(|stop| stop.blaming("build"))
    }

    /// Runs a client's command to its end, in a copy of the submission.
    pub(crate) fn run_client(&self, command: String) -> Result<(), Stop> {
        let root = self.new_dir()?;
        let (dir, limits) = (root.path().join("client"), self.settings().limits());
        self.copy_to(&dir)?;
        let job = Job { command, listen: None, limits, network: None };
        let environment = [&self.environment()[..], &[("no_proxy", "*".to_owned())]].concat();
        self.await_success("The client", Process::spawn(&job, &dir, &environment)?)
    }

    fn await_success(&self, name: &str, process: Process) -> Result<(), Stop> {
        loop {
            self.check()?;
            match process.next_notification(10 * POLL) {
                Some(Notification::Ended { is_success: true, .. }) => return Ok(()),
                Some(Notification::Ended { how, .. }) => {
                    return Err(Stop::Server(format!("{name} {how}.{}", process.last_output())));
                }
                _ => {}
            }
        }
    }

    /// Fails after Ctrl-C and after the time limit. Every loop that waits calls it.
    pub(crate) fn check(&self) -> Result<(), Stop> {
        if self.0.interrupted.load(Ordering::Relaxed) {
            Err(Stop::Interrupted)
        } else if self.0.began.elapsed().as_secs() >= self.settings().total_seconds {
            Err(Stop::TimeLimit)
        } else {
            Ok(())
        }
    }

    pub(crate) fn time_limit(&self) -> Duration {
        Duration::from_secs(self.settings().total_seconds)
    }

    /// The fraction of the time limit that has passed.
    pub(crate) fn time_used(&self) -> f64 {
        self.0.began.elapsed().as_secs_f64() / self.settings().total_seconds as f64
    }

    pub(crate) fn environment(&self) -> &Environment {
        &self.0.environment
    }

    pub(crate) fn settings(&self) -> &Settings {
        &self.0.settings
    }

    /// Why the grader cannot put proxies between the servers, if it cannot.
    pub(crate) fn why_no_proxies(&self) -> Option<String> {
        let settings = self.settings();
        let is_routed = settings.is_given_peers() || settings.mentions(&["{peer", "{others}"]);
        if self.has_namespaces() || !settings.proxies.is_empty() || is_routed {
            return None;
        }
        Some(match &self.0.namespaces {
            Some(Err(why)) => {
                format!("the servers have fixed addresses, and network namespaces are unavailable ({why})")
            }
            _ if settings.start.is_some() => "the servers call each other directly; pass them {peers}".to_owned(),
            _ => "the running servers call each other directly; specify proxies or a start command".to_owned(),
        })
    }

    /// Why the grader cannot kill and start servers, if it cannot.
    pub(crate) fn why_no_restarts(&self) -> Option<String> {
        self.settings().start.is_none().then(|| "the lab file has no start command".to_owned())
    }

    /// Why a cluster of `count` servers is impossible, if it is.
    pub(crate) fn why_not_count(&self, count: usize) -> Option<String> {
        let settings = self.settings();
        let takes_list = settings.is_given_peers() || settings.mentions(&["{peers}", "{others}", "{peerports}"]);
        let scales = settings.listed().is_none() && takes_list;
        (count != settings.count() && !scales).then(|| {
            format!("this case needs {count} servers, but the lab file specifies exactly {}", settings.count())
        })
    }

    /// Whether the servers use fixed ports of this machine, so that only one cluster can exist at a time.
    pub(crate) fn is_exclusive(&self) -> bool {
        !self.settings().addresses.is_empty() && !self.has_namespaces()
    }

    pub(crate) fn has_namespaces(&self) -> bool {
        self.0.namespaces == Some(Ok(()))
    }

    pub(super) fn source(&self) -> &Path {
        &self.0.source
    }

    fn built(&self) -> PathBuf {
        self.0.root.path().join("built")
    }

    pub(super) fn new_dir(&self) -> Result<TempDir, Stop> {
        TempDir::with_prefix_in("run-", &self.0.root).map_err(Stop::cannot("create a temporary directory"))
    }

    /// Makes the working directory of a server.
    pub(super) fn copy_to(&self, dir: &Path) -> Result<(), Stop> {
        let mut remaining_bytes = self.settings().limits().disk_mb.saturating_mul(MB);
        self.copy(&self.built(), dir, true, &mut remaining_bytes).map_err(Stop::cannot("copy the submission"))
    }

    /// Copies a tree of at most `remaining_bytes`. With `links`, the [`SHARED`] directories become symbolic links.
    fn copy(&self, from: &Path, to: &Path, links: bool, remaining_bytes: &mut u64) -> io::Result<()> {
        fs::create_dir(to)?;
        for entry in fs::read_dir(from)? {
            let entry = entry?;
            let (name, about) = (entry.file_name(), entry.metadata()?);
            let (from, to) = (entry.path(), to.join(&name));
            if name == ".git" || from == self.0.root.path() {
                continue;
            }
            if about.is_symlink() {
                let target = fs::read_link(&from)?;
                // A relative link that leaves the submission would point to nothing in the copy.
                let is_outside = |real: &PathBuf| !real.starts_with(self.source()) && !real.starts_with(self.built());
                symlink(from.canonicalize().ok().filter(is_outside).unwrap_or(target), to)?;
            } else if about.is_dir() && links && SHARED.iter().any(|shared| name == *shared) {
                symlink(from, to)?;
            } else if about.is_dir() {
                self.copy(&from, &to, links, remaining_bytes)?;
            } else if about.is_file() {
                *remaining_bytes =
                    remaining_bytes.checked_sub(about.len()).ok_or_else(|| io::Error::other("it exceeds disk_mb"))?;
                // Preserve the modification time, which build tools compare.
                fs::copy(from, &to)?;
                File::open(to)?.set_modified(about.modified()?)?;
            }
        }
        Ok(())
    }
}

/// Waits until no other submission of this user runs on the host's own ports. Most submissions of a class use the same
/// ports.
fn lock_fixed_ports(interrupted: &AtomicBool) -> Result<File, Stop> {
    let path = env::temp_dir().join(format!("synod-grade-{}.lock", rustix::process::getuid().as_raw()));
    let file = File::options().create(true).append(true).open(path).map_err(Stop::cannot("create a lock file"))?;
    loop {
        match file.try_lock() {
            Ok(()) => return Ok(file),
            Err(TryLockError::Error(error)) => return Err(Stop::cannot("lock a file")(error)),
            Err(TryLockError::WouldBlock) if interrupted.load(Ordering::Relaxed) => return Err(Stop::Interrupted),
            Err(TryLockError::WouldBlock) => thread::sleep(10 * POLL),
        }
    }
}
