//! Refuses a peer whose release is too old for a rolling upgrade: its messages are dropped, and it gets none.
//!
//! Every envelope and every response names the sender's release. 0.6.0 and older releases name none, so this node asks
//! such a process with `synod.version`. Its messages count until that call returns. Otherwise a restarted node could miss
//! the report of a 0.6.0 peer that its directory was rolled back. A refused peer is asked again whenever messages for it
//! are dropped, at most once a second, so that its upgrade is noticed.
//!
//! Any process can call with a member's ID, but only the member responds at its address. So only responses close the
//! gate, and a stray process of an old release cannot cut a healthy member off.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use log::error;
use parking_lot::Mutex;
use synod_api::release::{Release, UPGRADE_PROCEDURE};
use synod_base::clock;
use synod_protocol::host::Problem;
use synod_protocol::recovery::state::BootId;
use synod_protocol::types::NodeId;

/// The least time between two calls of `synod.version` to one process.
const QUERY_INTERVAL: Duration = Duration::from_secs(1);

/// What this node knows of the release at one peer's address.
#[derive(Debug)]
pub(super) struct ReleaseGate {
    peer: NodeId,
    /// The last process that has responded without naming a supported release.
    process: Mutex<Option<Process>>,
    /// Whether that process is refused. This copy spares the messages of supported peers the lock.
    is_closed: AtomicBool,
}

#[derive(Debug)]
struct Process {
    /// `None` for an early release, and for a student's server that is a member of a lab.
    boot_id: Option<BootId>,
    release: Option<Release>,
    queried: Option<Instant>,
}

impl Process {
    fn has(&self, boot_id: Option<BootId>) -> bool {
        match (self.boot_id, boot_id) {
            (Some(own), Some(other)) => own.is_same_process(other),
            (own, other) => own == other,
        }
    }

    fn is_refused(&self) -> bool {
        self.release.is_some_and(|release| !release.is_supported())
    }
}

impl ReleaseGate {
    pub(super) fn new(peer: NodeId) -> Self {
        Self { peer, process: Mutex::default(), is_closed: AtomicBool::new(false) }
    }

    /// Whether this node must send nothing to the peer.
    pub(super) fn is_closed(&self) -> bool {
        self.is_closed.load(Ordering::Relaxed)
    }

    /// Whether a call with this peer's ID may be handled.
    pub(super) fn admits_call(&self, release: Option<Release>) -> bool {
        release.map_or_else(|| !self.is_closed(), |release| self.admits_named(release))
    }

    /// A supported release opens the gate at once. If an old process still has the address, its next response closes it.
    fn admits_named(&self, release: Release) -> bool {
        if release.is_supported() && self.is_closed() {
            self.forget();
        }
        release.is_supported()
    }

    /// Whether a response from this peer's address may be handled.
    pub(super) fn admits_response(&self, release: Option<Release>, boot_id: Option<BootId>) -> bool {
        if release.is_some_and(|release| self.admits_named(release)) {
            return true;
        }
        let mut process = self.process.lock();
        process.take_if(|process| !process.has(boot_id));
        let process = process.get_or_insert(Process { boot_id, release: None, queried: None });
        self.update(process, release);
        !process.is_refused()
    }

    /// Whether the caller must now call `synod.version` at the peer's address, and report the result to this gate.
    pub(super) fn begin_query(&self) -> bool {
        let mut process = self.process.lock();
        let Some(process) = process.as_mut() else { return false };
        let is_due = (process.release.is_none() || process.is_refused())
            && process.queried.is_none_or(|at| clock::since(at) >= QUERY_INTERVAL);
        if is_due {
            process.queried = Some(clock::now());
        }
        is_due
    }

    /// Whether the peer is a Synod process whose release is still unknown.
    pub(super) fn awaits_release(&self) -> bool {
        self.process.lock().as_ref().is_some_and(|process| process.boot_id.is_some() && process.release.is_none())
    }

    /// Records the release that the peer's address has reported.
    pub(super) fn on_release(&self, release: Release) {
        self.process.lock().iter_mut().for_each(|process| self.update(process, Some(release)));
    }

    /// Forgets the process, because it has ended. The next one at its address may run another release.
    pub(super) fn forget(&self) {
        let mut process = self.process.lock();
        *process = None;
        self.is_closed.store(false, Ordering::Relaxed);
    }

    fn update(&self, process: &mut Process, release: Option<Release>) {
        if let Some(release) = release
            && process.release.replace(release) != Some(release)
            && !release.is_supported()
        {
            error!("{}; {UPGRADE_PROCEDURE}", describe(self.peer, release));
        }
        self.is_closed.store(process.is_refused(), Ordering::Relaxed);
    }

    /// The entry for this node's status, if the peer is refused.
    pub(super) fn problem(&self) -> Option<Problem> {
        let release = self.process.lock().as_ref()?.release.filter(|release| !release.is_supported())?;
        let (name, what) = (Problem::UNSUPPORTED_RELEASE.to_owned(), describe(self.peer, release));
        Some(Problem { name, what, peers: vec![self.peer], refuses: false })
    }
}

fn describe(peer: NodeId, release: Release) -> String {
    let (oldest, current) = (Release::OLDEST_SUPPORTED, Release::CURRENT);
    format!(
        "node {peer} is refused: it runs version {release}, but a rolling upgrade to {current} starts from {oldest}"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn gate() -> ReleaseGate {
        ReleaseGate::new(NodeId::new(2).unwrap())
    }

    fn process(start: u64) -> Option<BootId> {
        Some(BootId { start, ..BootId::default() })
    }

    /// A gate whose peer has responded as process 1 without naming its release, and then reported this one.
    fn asked(release: &str) -> ReleaseGate {
        let gate = gate();
        assert!(gate.admits_response(None, process(1)) && gate.begin_query());
        gate.on_release(release.parse().unwrap());
        gate
    }

    #[test]
    fn a_named_release_decides() {
        for (release, is_admitted) in [("0.5.9", false), ("0.6.0", true), ("0.8.0", true)] {
            let (gate, release) = (gate(), release.parse().ok());
            assert_eq!(gate.admits_call(release), is_admitted);
            assert_eq!(gate.admits_response(release, process(1)), is_admitted);
            assert_eq!((gate.is_closed(), gate.problem().is_some()), (!is_admitted, !is_admitted));
        }
    }

    #[test]
    fn each_process_of_the_last_release_is_asked_once() {
        let gate = asked("0.6.0");
        assert!(gate.admits_response(None, process(1)) && gate.admits_call(None) && !gate.begin_query());
        assert!(gate.admits_response(None, process(2)) && gate.begin_query());
    }

    #[test]
    fn an_older_process_is_refused_until_its_address_shows_an_upgrade() {
        let upgrades: [fn(&ReleaseGate); 3] = [
            |gate| assert!(gate.admits_call(Some(Release::CURRENT))),
            |gate| gate.on_release(Release::OLDEST_SUPPORTED),
            ReleaseGate::forget,
        ];
        for upgrade in upgrades {
            let gate = asked("0.5.0");
            assert!(!gate.admits_call(None) && !gate.admits_response(None, process(1)) && gate.is_closed());
            assert!(gate.problem().unwrap().what.starts_with("node 2 is refused: it runs version 0.5.0"));
            upgrade(&gate);
            assert!(!gate.is_closed() && gate.problem().is_none());
        }
    }

    #[test]
    fn a_peer_without_a_boot_id_is_refused_only_if_it_reports_an_old_release() {
        let gate = gate();
        assert!(gate.admits_response(None, None) && gate.admits_call(None) && gate.begin_query());
        gate.on_release("0.1.0".parse().unwrap());
        assert!(!gate.admits_response(None, None) && !gate.admits_call(None));
    }

    #[test]
    fn a_stray_old_process_does_not_cut_off_the_member() {
        let gate = asked("0.6.0");
        assert!(!gate.admits_call("0.5.0".parse().ok()));
        assert!(!gate.is_closed() && gate.admits_response(None, process(1)));
    }
}
