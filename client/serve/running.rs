//! The main loop of `synod serve`: lifecycle logging, disk and certificate warnings, and reloading.

use std::fs;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::{Duration, Instant};

use log::{error, info, warn};
use sd_notify::NotifyState;
use synod::node::rate_limiter::RateLimiter;
use synod::node::{FreeSpace, NodeError};
use synod::rpc::client::Authorities;
use synod::rpc::http::{ServerCertificate, TlsError};
use synod::server::Node;

use super::args::ServeArgs;
use super::reload::{FileResults, ReloadSocket};
use super::{POLL_INTERVAL, Request};
use crate::logging;
use crate::tls::{DAY_SECONDS, expiry};

const DAY: Duration = Duration::from_secs(DAY_SECONDS.unsigned_abs());

/// A node's certificate, and the CAs and host name that its peers verify it against.
pub(super) struct Tls {
    pub(super) certificate: ServerCertificate,
    pub(super) authorities: Authorities,
    /// The host of this node's member address.
    pub(super) host: Option<String>,
}

/// Warns when the disk becomes nearly full, and then once a day.
struct DiskWatch {
    checks: RateLimiter,
    warnings: RateLimiter,
}

impl DiskWatch {
    const fn new() -> Self {
        Self { checks: RateLimiter::new(Duration::from_secs(60)), warnings: RateLimiter::new(DAY) }
    }

    /// The warning to log now, if any. Calls `space` at most once a minute.
    fn check(&mut self, now: Instant, space: impl FnOnce() -> Option<FreeSpace>) -> Option<String> {
        if !self.checks.allows(now) {
            return None;
        }
        let Some(alarm) = space()?.alarm() else {
            self.warnings = RateLimiter::new(DAY);
            return None;
        };
        let text = format!("this node has {alarm}: free disk space before it starts rejecting writes");
        self.warnings.allows(now).then_some(text)
    }
}

/// Runs a started node until it is stopped or fails.
///
/// # Errors
/// The error that ended the node.
pub(super) fn run(
    args: &ServeArgs,
    node: &Node,
    tls: Option<&Tls>,
    requests: &Receiver<Request>,
    reloads: Option<&ReloadSocket>,
) -> Result<(), NodeError> {
    let (id, certified) = (args.node_id(), tls.map(|tls| &tls.certificate));
    if id != args.id {
        info!("number {} of the cluster list runs as node {id}, because node IDs start at 1", args.id);
    }
    info!("{}", startup_message(args, node));
    // The loop below reports an expired certificate.
    if let Some(Err(early @ TlsError::TooEarly { .. })) = certified.map(ServerCertificate::check) {
        error!("{early}");
    }
    // Readiness does not wait for a leader, which would depend on other nodes starting.
    notify(NotifyState::Ready);
    let (data, mut disk, mut expiries) = (super::data_of(args), DiskWatch::new(), RateLimiter::new(DAY));
    let mut credential_checks = RateLimiter::new(Duration::from_secs(1));
    let mut credential_errors = RateLimiter::new(Duration::from_secs(60));
    while !node.has_ended() {
        if credential_checks.allows(Instant::now()) && node.access().is_outdated() {
            match reload_credentials(args, node) {
                Some(Ok(text)) => info!("{text}"),
                Some(Err(text)) if credential_errors.allows(Instant::now()) => error!("{text}"),
                _ => {}
            }
        }
        if let Some(seconds) = certified.map(ServerCertificate::expires_in)
            && let Some(when) = expiry(seconds)
            && expiries.allows(Instant::now())
        {
            warn_of_expiry(&when, seconds < 0);
        }
        if let Some(text) = disk.check(Instant::now(), || FreeSpace::on_disk_of(&data).ok()) {
            warn!("{text}");
        }
        if let Some(socket) = reloads {
            socket.poll(|| reload(args, node, tls));
        }
        match requests.recv_timeout(POLL_INTERVAL) {
            Err(RecvTimeoutError::Timeout) => {}
            Ok(Request::Reload) => _ = reload(args, node, tls),
            Ok(Request::ReopenLog) => logging::reopen(),
            Ok(Request::Terminate) => {
                info!("node {id} is stopping: SIGTERM");
                node.drain();
                node.retire();
                break;
            }
            Ok(Request::Stop(why)) => {
                info!("node {id} is stopping: {why}");
                break;
            }
            Err(RecvTimeoutError::Disconnected) => break,
        }
    }
    notify(NotifyState::Stopping);
    node.stop()?;
    info!("node {id} has stopped");
    Ok(())
}

fn startup_message(args: &ServeArgs, node: &Node) -> String {
    let data = super::data_of(args);
    let local = args.socket().map(|path| format!(" and on {}", path.display())).unwrap_or_default();
    format!(
        "node {} listens on {} {} TLS{local}, as a {} node; Synod {}, data directory {}",
        args.node_id(),
        node.address(),
        if args.tls_cert.is_some() { "with" } else { "without" },
        if args.lab { "lab" } else { "production" },
        env!("CARGO_PKG_VERSION"),
        fs::canonicalize(&data).unwrap_or(data).display()
    )
}

fn warn_of_expiry(when: &str, has_expired: bool) {
    const ADVICE: &str = "replace it and send this process SIGHUP; if its CA is the cause, see 'synod help tls'";
    if has_expired {
        error!("the certificate of this node {when}, so clients and peers cannot connect with TLS: {ADVICE}");
    } else {
        warn!("the certificate of this node {when}: {ADVICE}");
    }
}

/// Returns the line for the log; `None` if the node has no credentials file.
fn reload_credentials(args: &ServeArgs, node: &Node) -> Option<Result<String, String>> {
    let file = args.credentials.as_ref()?;
    Some(match node.access().reload() {
        Ok(callers) => Ok(format!("reloaded {}: {} users", file.display(), callers.unwrap_or_default())),
        Err(why) => Err(format!("{why}; the old credentials stay in use")),
    })
}

/// Reloads the credentials and the certificate. If a file is invalid, its old content stays in use.
fn reload(args: &ServeArgs, node: &Node, tls: Option<&Tls>) -> FileResults {
    let mut outcome = FileResults::new();
    outcome.extend(reload_credentials(args, node));
    if let (Some(Tls { certificate, authorities, host }), Some(file)) = (tls, &args.tls_cert) {
        outcome.push(match certificate.reload_for_peers(&authorities.certificates(), host.as_deref()) {
            Ok(()) => Ok(format!(
                "reloaded {}: new connections use this certificate, which expires in {} days",
                file.display(),
                certificate.expires_in() / DAY_SECONDS
            )),
            Err(why) => Err(format!("{why}; the old certificate stays in use")),
        });
    }
    if outcome.is_empty() {
        outcome.push(Ok("nothing to reload: this node has neither credentials nor a certificate".to_owned()));
    }
    for file in &outcome {
        match file {
            Ok(text) => info!("{text}"),
            Err(text) => error!("{text}"),
        }
    }
    outcome
}

/// Reports a state to the service manager, if one waits for it.
fn notify(state: NotifyState<'_>) {
    let message = state.to_string();
    if let Err(error) = sd_notify::notify(&[state]) {
        warn!("cannot send {message} to the service manager at NOTIFY_SOCKET: {error}");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn low_disk_warning_is_logged_at_onset_and_then_daily() {
        let (mut disk, start) = (DiskWatch::new(), Instant::now());
        let space = |gigabytes: u64| Some(FreeSpace { free: gigabytes * 1_000_000_000, size: 100_000_000_000 });
        let mut check = |minute: u64, space| disk.check(start + Duration::from_secs(60 * minute), || space);
        assert_eq!(check(0, space(50)), None);
        let text = check(1, space(9)).unwrap();
        assert!(text.contains("9.0 GB of 100.0 GB free on its disk: free disk space"), "{text}");
        assert_eq!([check(2, space(8)), check(3, None), check(1440, space(8))], [None, None, None]);
        assert!(check(1441, space(8)).is_some(), "a day later");
        assert_eq!(check(1442, space(50)), None);
        assert!(check(1443, space(9)).is_some(), "the disk had recovered in between");
    }
}
