//! The response to a recovering peer's inquiry. Responding changes no state.

use std::ops::Bound::{Excluded, Unbounded};

use crate::Out;
use crate::durable::InstanceState;
use crate::eventual::Eventual;
use crate::host::directory::Status;
use crate::host::{Host, bootstrap};
use crate::overlay::Overlay;
use crate::paxos::learner;
use crate::recovery::Message as Recovery;
use crate::recovery::message::{Inquiry, InquiryResponse, Page, Referral};
use crate::recovery::state::Part;
use crate::types::{Instance, NodeId};

pub(super) fn respond(host: &Host, from: NodeId, inquiry: Inquiry, is_directory_check: bool, out: &mut Out) {
    let Inquiry { part, incarnation, after, learn, is_forced } = inquiry;
    let known = host.recovery.durable().heard.get(&from).map(|known| known.life.incarnation);
    if !is_directory_check && known != Some(incarnation) {
        return out.ignore(from, "the request is not from the sender's current incarnation");
    }
    let (is_intact, log) = (is_intact(host, part), host.log().filter(|_| part == Part::Log));
    let is_salvaged = is_forced && (!is_intact || log.is_some_and(|log| !log.durable().votes()));
    let responds = if is_directory_check { can_readmit(host) } else { is_intact || is_salvaged };
    let learned = host.paxos.pending_page(learn.as_deref().filter(|_| responds)).map(Box::new);
    let sends_page = responds && may_send_open_instances(learned.as_deref());
    let page = match log {
        Some(log) if is_salvaged => Some(Page::Log(Box::new(log.salvage()))),
        _ => sends_page.then(|| page(host, from, part, after.as_deref(), learned.is_some())).flatten(),
    };
    // Responses about instances carry a referral too, because a new acceptor may lack the addresses of the initial
    // members.
    let referral = matches!(part, Part::Log | Part::Single).then(|| referral(host));
    let retired = retired_prefixes_for(host, page.as_ref());
    let is_new_to_board = part == Part::Board && host.protocol::<Eventual>().is_some_and(|it| it.is_new(from));
    // A node that has lost all its state reports no boot IDs: they may come from a peer's start on a wrong directory.
    let seen = if host.directory.status() == Status::Lost { Vec::new() } else { host.recovery.seen_boots() };
    let response = InquiryResponse {
        part,
        incarnation,
        after,
        page,
        learned,
        referral,
        is_salvaged,
        retired,
        is_new_to_board,
        is_directory_check,
        seen,
    };
    out.send(from, Recovery::Told(response));
}

fn referral(host: &Host) -> Box<Referral> {
    let members = host.log().and_then(|log| log.durable().members_at(u64::MAX).cloned());
    Box::new(Referral { members, initial: bootstrap::proposed_members(host) })
}

fn page(host: &Host, to: NodeId, part: Part, after: Option<&str>, omits_learned: bool) -> Option<Page> {
    match part {
        Part::Single => Some(instance_page(host, after, omits_learned)),
        Part::Log => host.log().map_or(Some(Page::Nothing), |log| log.report().map(|log| Page::Log(Box::new(log)))),
        Part::Overlay => {
            let share = |overlay: &Overlay| overlay.chord().share(to, &host.acceptors().members, after);
            Some(host.protocol().map_or(Page::Nothing, share))
        }
        part => {
            let owner = host.registered.each().find(|protocol| protocol.part() == Some(part));
            Some(owner.map_or(Page::Nothing, |protocol| protocol.page(after)))
        }
    }
}

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; a real node skips it.

/// Whether this node may send a page in response to a directory check. The page tells the requester that this node can
/// restore every part that has votes. A node that lacks such a part sends no page, because it may need the requester's
/// real directory for its own recovery.
fn can_readmit(host: &Host) -> bool {
    mutant!(RecoveringPeerReadmits => return is_intact(host, Part::Log));
    host.directory.status() == Status::Accepted
        && is_intact(host, Part::Log)
        && host.recovery.durable().has_acceptor_state()
}

/// Whether this part of the state is intact, so that the node may send it to a recovering peer. The eventual board
/// and the overlays always count as intact: they have no votes, and every copy that a node still has is needed.
fn is_intact(host: &Host, part: Part) -> bool {
    mutant!(ForgetfulTells => return true);
    matches!(part, Part::Board | Part::Overlay) || !host.recovery.is_lost(part)
}

/// Builds a page with the promises and acceptances of the instances. Decided instances are left out if their values
/// are sent separately.
fn instance_page(host: &Host, after: Option<&str>, omits_learned: bool) -> Page {
    mutant!(AcceptancesUntold => return Page::Single { rows: Vec::new(), more: false });
    let first = after.map_or(Unbounded, Excluded);
    let weight = |_: &Instance, state: &InstanceState| state.weight();
    let (rows, more) = if omits_learned {
        let all = host.paxos.instances().range::<str, _>((first, Unbounded));
        Page::of(all.filter(|(_, state)| state.decided.is_none()), weight)
    } else {
        Page::of(host.paxos.states_from(first), weight)
    };
    Page::Single { rows, more }
}

/// The retired prefixes to send with a page of instances. The receiver needs them, because this node may have
/// deleted their instances.
fn retired_prefixes_for(host: &Host, page: Option<&Page>) -> Vec<Instance> {
    mutant!(RecoveryOmitsRetirements => return Vec::new());
    let has_instances = matches!(page, Some(Page::Single { .. }));
    if has_instances { host.paxos.retired().iter().cloned().collect() } else { Vec::new() }
}

/// The page of open instances marks a response as complete. So it may be sent only after all learned values have been
/// sent.
fn may_send_open_instances(learned: Option<&learner::Answer>) -> bool {
    mutant!(RecoversWithoutArchive => return true);
    learned.is_none_or(|learned| !learned.more)
}
