//! Refuses a peer whose release is too old for a rolling upgrade: its messages are dropped, and it gets none.
//!
//! Every envelope and every response names the sender's release. 0.6.0 is the only supported release that names none, so
//! a peer without one is judged by [`is_supported_by_content`]. Few messages are conclusive there, so the gate remembers
//! the process that has sent one.
//!
//! Any process can call with a member's ID, but only the member responds at its address. So only a response stops this
//! node from sending, and a stray process of an old release cannot cut a healthy member off.

use std::sync::atomic::{AtomicBool, Ordering};

use log::error;
use parking_lot::Mutex;
use synod_api::release::{Release, UPGRADE_PROCEDURE};
use synod_protocol::host::Problem;
use synod_protocol::recovery::state::BootId;
use synod_protocol::types::NodeId;
use synod_protocol::{Message, bully};

/// The version of the log commands in the heartbeats of 0.6.0.
const COMMANDS_OF_OLDEST_SUPPORTED: u8 = 11;

/// What a call or a response shows of the process that sent it.
#[derive(Clone, Copy)]
pub(super) struct Evidence<'a> {
    pub(super) release: Option<Release>,
    pub(super) boot_id: Option<BootId>,
    /// Whether the sender has reported its progress, or need not, because a lab also takes hand-made envelopes.
    pub(super) is_complete: bool,
    pub(super) message: Option<&'a Message>,
}

impl Evidence<'_> {
    /// Whether the sender's release is supported; `None` if this message does not show it.
    pub(super) fn is_supported(&self) -> Option<bool> {
        match self.release {
            Some(release) => Some(release.is_supported()),
            None => is_supported_by_content(self),
        }
    }
}

fn is_supported_by_content(evidence: &Evidence<'_>) -> Option<bool> {
    match evidence.message {
        _ if !evidence.is_complete => Some(false),
        Some(Message::Bully(bully::Message::Heartbeat(beat))) => Some(beat.version >= COMMANDS_OF_OLDEST_SUPPORTED),
        _ => None,
    }
}

/// Says why a peer is refused.
pub(super) fn refusal(peer: NodeId) -> String {
    let (oldest, current) = (Release::OLDEST_SUPPORTED, Release::CURRENT);
    format!("node {peer} runs a release before {oldest}, which cannot be in one cluster with {current}")
}

/// The entry for a refused peer in this node's status.
pub(super) fn problem(peer: NodeId) -> Problem {
    Problem { name: Problem::UNSUPPORTED_RELEASE.to_owned(), what: refusal(peer), peers: vec![peer], refuses: false }
}

/// What this node knows of one peer's release.
#[derive(Debug)]
pub(super) struct ReleaseGate {
    peer: NodeId,
    /// The refused process that has this peer's ID.
    refused: Mutex<Option<Process>>,
    /// Whether the process at the peer's address is refused.
    is_closed: AtomicBool,
}

/// A process, named by its boot ID if its release sends one.
#[derive(Debug, Clone, Copy)]
struct Process(Option<BootId>);

impl Process {
    fn is(self, other: Self) -> bool {
        match (self.0, other.0) {
            (Some(own), Some(other)) => own.is_same_process(other),
            (own, other) => own == other,
        }
    }
}

impl ReleaseGate {
    pub(super) fn new(peer: NodeId) -> Self {
        Self { peer, refused: Mutex::default(), is_closed: AtomicBool::new(false) }
    }

    /// Whether a call with this peer's ID may be handled.
    pub(super) fn admits_call(&self, evidence: Evidence<'_>) -> bool {
        let is_admitted = self.admits(evidence);
        // The peer may have been upgraded. If it has not, its next response closes the gate again.
        if is_admitted && self.is_closed() {
            self.is_closed.store(false, Ordering::Relaxed);
        }
        is_admitted
    }

    /// Whether a response from this peer's address may be handled.
    pub(super) fn admits_response(&self, evidence: Evidence<'_>) -> bool {
        let is_admitted = self.admits(evidence);
        self.is_closed.store(!is_admitted, Ordering::Relaxed);
        is_admitted
    }

    fn admits(&self, evidence: Evidence<'_>) -> bool {
        let is_supported = evidence.is_supported();
        if is_supported == Some(true) {
            return true;
        }
        let (mut refused, sender) = (self.refused.lock(), Process(evidence.boot_id));
        if refused.is_some_and(|refused| refused.is(sender)) {
            return false;
        }
        if is_supported.is_none() {
            return true;
        }
        error!("{}, so this node refuses it; {UPGRADE_PROCEDURE}", refusal(self.peer));
        *refused = Some(sender);
        false
    }

    /// Called when no process listens at the peer's address. The next one there may run another release.
    pub(super) fn on_exit(&self) {
        self.is_closed.store(false, Ordering::Relaxed);
    }

    /// Whether this node must send nothing to the peer.
    pub(super) fn is_closed(&self) -> bool {
        self.is_closed.load(Ordering::Relaxed)
    }
}

#[cfg(test)]
mod tests {
    use synod_protocol::bully::{Heartbeat, Rank};

    use super::*;

    fn peer() -> NodeId {
        NodeId::new(2).unwrap()
    }

    fn heartbeat(version: u8) -> Message {
        Message::Bully(bully::Message::Heartbeat(Heartbeat {
            rank: Rank { epoch: None, counter: 0, id: peer() },
            coordinator: None,
            hears_coordinator: false,
            eligible: false,
            hears: [].into(),
            asks: false,
            version,
            time: None,
            quiet: false,
        }))
    }

    /// A message without a release number, from the process with this start count.
    fn unnamed(start: u64, message: Option<&Message>) -> Evidence<'_> {
        Evidence { release: None, boot_id: Some(BootId { start, ..BootId::default() }), is_complete: true, message }
    }

    #[test]
    fn a_named_release_decides() {
        for (release, is_admitted) in [("0.5.9", false), ("0.6.0", true), ("0.8.0", true)] {
            let evidence = Evidence { release: release.parse().ok(), ..unnamed(1, None) };
            assert_eq!(ReleaseGate::new(peer()).admits_call(evidence), is_admitted, "{release}");
        }
    }

    #[test]
    fn an_old_heartbeat_refuses_its_process_until_another_starts() {
        let gate = ReleaseGate::new(peer());
        assert!(gate.admits_call(unnamed(1, Some(&heartbeat(11)))));
        assert!(!gate.admits_call(unnamed(2, Some(&heartbeat(10)))));
        assert!(!gate.admits_call(unnamed(2, None)));
        assert!(!gate.admits_response(unnamed(2, None)) && gate.is_closed());
        assert!(gate.admits_call(unnamed(3, None)) && !gate.is_closed());
    }

    #[test]
    fn a_peer_without_progress_is_refused_at_its_first_response() {
        let gate = ReleaseGate::new(peer());
        assert!(!gate.admits_response(Evidence { boot_id: None, is_complete: false, ..unnamed(1, None) }));
        assert!(gate.is_closed());
        gate.on_exit();
        assert!(!gate.is_closed());
    }

    #[test]
    fn a_stray_old_process_does_not_cut_off_the_member() {
        let gate = ReleaseGate::new(peer());
        assert!(!gate.admits_call(unnamed(7, Some(&heartbeat(10)))));
        assert!(!gate.is_closed());
        assert!(gate.admits_response(unnamed(1, None)) && gate.admits_call(unnamed(1, None)));
    }
}
