//! Describes a choice and its effects in sentences.

use synod_lab::trace::{Detail, Event, Facts, Kind, Name};
use synod_protocol::Message;

use super::cells::cells;
use super::{Choice, Handling, Request, Setup, State};
use crate::Protocol;

/// The most sentences about one step.
const MAX_EFFECTS: usize = 8;

pub(super) fn beginning(setup: &Setup) -> String {
    if let Some((seed, _)) = setup.seed {
        return format!("The nodes of seed {seed} have started.");
    }
    let sentence = match setup.protocol {
        Protocol::Paxos => "No node has promised anything. Let a client propose a value.",
        Protocol::Bully => "The nodes have no leader. Wait for an election to start.",
        Protocol::Log => "The nodes have elected a leader. Let a client write.",
        Protocol::Eventual => "All boards are empty. Let a client add a post.",
        Protocol::Register => "The register is empty. Let a client write.",
        Protocol::Overlay => "The nodes have formed a ring. Let a client set a key.",
        Protocol::Tpc => "Each node has an account with a balance of 100. Let a client transfer money.",
    };
    sentence.to_owned()
}

/// Describes a choice, given the state before it.
pub(super) fn sentence(state: &State, choice: &Choice) -> String {
    match choice {
        Choice::Call(node, request) => format!("A client requests that {node} {}.", describe_request(request)),
        Choice::Message(handling, name) => {
            let (from, to) = (name.from, name.to);
            let text = state.find(name).map(|at| message(&state.world.flights()[at].message)).unwrap_or_default();
            let received = if from == to { format!("its own {text}") } else { format!("{text} from {from}") };
            match handling {
                Handling::Drop => format!("{text} from {from} to {to} is lost."),
                Handling::Double => format!("{text} from {from} to {to} is duplicated."),
                Handling::Delay => format!("{text} from {from} to {to} is delayed."),
                _ if state.world.host(to).is_none() => format!("{text} from {from} is lost, because {to} is down."),
                Handling::Deliver => format!("{to} receives {received}."),
                Handling::Interrupt => format!("{to} receives {received} and crashes before syncing its disk."),
            }
        }
        Choice::Crash(node) => format!("{node} crashes."),
        Choice::Restart(node) if state.world.host(*node).is_none() => {
            format!("{node} restarts from its persistent state.")
        }
        Choice::Restart(node) => format!("{node} crashes and restarts from its persistent state."),
        Choice::Timeout(node) => format!("The clock of {node} runs until its next timeout."),
        Choice::Cut(node, Some(other)) => format!("The link between {node} and {other} is cut."),
        Choice::Cut(node, None) => format!("{node} is partitioned from all other nodes."),
        Choice::Heal => "All links are healed.".to_owned(),
        Choice::Tick(ticks) => format!("{} ms pass, and no message arrives.", ticks * 10),
        Choice::Wait => "Time passes; only heartbeats are delivered.".to_owned(),
        Choice::Settle => "All messages and their responses are delivered.".to_owned(),
        Choice::Run(ticks) => format!("{} ms pass; messages are delivered immediately.", ticks * 10),
        Choice::Replay(step) => format!("The seed is replayed up to step {step}."),
    }
}

fn describe_request(request: &Request) -> String {
    match request {
        Request::Propose(value) => format!("propose '{value}'"),
        Request::Elect => "start an election".to_owned(),
        Request::Write => "write a new value".to_owned(),
        Request::Read => "read".to_owned(),
        Request::Post(text) => format!("post '{text}'"),
        Request::Edit(text) => format!("change the first post to '{text}'"),
        Request::Delete => "delete the first post".to_owned(),
        Request::Set(key) => format!("set '{key}' to a new value"),
        Request::Get(key) => format!("get '{key}'"),
        Request::Leave => "leave the ring".to_owned(),
        Request::Join => "join the ring".to_owned(),
        Request::Transfer(amount) => format!("transfer {amount}"),
    }
}

/// Formats a message briefly, as in `Accept(1.8000, 'red')`.
pub(super) fn message(message: &Message) -> String {
    let about = message.about();
    short(about.name.as_deref(), &Facts::from(&about))
}

/// A trace's description, without the name of the default instance.
fn short(name: Option<&str>, facts: &Facts) -> String {
    let words = facts.words(name);
    words.strip_suffix(" in default").unwrap_or(&words).to_owned()
}

/// Labels the client calls and responses of any protocol like those in a real Paxos trace, because diagrams show only
/// events with those labels.
pub(super) fn name_clients(choice: &Choice, events: &mut [Event]) {
    for event in events {
        match (event.kind, choice) {
            (Kind::Call, Choice::Call(_, request)) if event.name.is_none() => {
                (event.name, event.about.note) =
                    (Some(Name::Request.as_str().to_owned()), Some(describe_request(request)));
            }
            (Kind::Tell, _) if matches!(event.detail(), Detail::Response { .. }) => {
                event.name = Some(Name::Answered.as_str().to_owned());
            }
            _ => {}
        }
    }
}

/// Describes the effects of a choice: state changes, sent messages, and responses to clients.
pub(super) fn effects(before: &State, after: &State, choice: &Choice, events: &[Event]) -> Vec<String> {
    let mut effects = Vec::new();
    if matches!(choice, Choice::Replay(_)) {
        let causes = [Kind::Receive, Kind::Call, Kind::Crash, Kind::Start, Kind::Quarantine, Kind::Restart];
        let caused = events.iter().filter(|event| causes.contains(&event.kind));
        effects.extend(caused.filter_map(|it| Some(format!("{:?} at {}: {:.200}.", it.kind, it.node?, it.text))));
    }
    let changes = after.world.hosts().filter_map(|host| {
        let old = before.world.host(host.id()).map(|host| cells(before.setup.protocol, host, None));
        let mut new = cells(after.setup.protocol, host, None);
        new.retain(|cell| old.as_ref().is_none_or(|old| !old.contains(cell)));
        let each: Vec<String> = new.iter().map(|(name, value)| format!("{name} {value}")).collect();
        (!each.is_empty()).then(|| (each.join("; "), host.id().number()))
    });
    effects.extend(group_by_text(changes).map(|(change, nodes)| format!("Now at {nodes}: {change}.")));
    if !matches!(choice, Choice::Settle | Choice::Run(_)) {
        let sent = events.iter().filter(|event| event.kind == Kind::Send && event.node != event.peer);
        let sent = sent.filter_map(|event| {
            Some((format!("{} sends {}", event.node?, short(Some(event.title()), &event.about)), event.peer?))
        });
        effects.extend(group_by_text(sent).map(|(sends, nodes)| format!("{sends} to {nodes}.")));
    }
    effects.extend(events.iter().filter_map(describe_notice));
    if effects.len() > MAX_EFFECTS {
        let earlier = effects.len() + 1 - MAX_EFFECTS;
        effects.splice(..earlier, [format!("({earlier} more omitted.)")]);
    }
    effects
}

fn describe_notice(event: &Event) -> Option<String> {
    let node = event.node?;
    match (event.detail(), &event.about.value) {
        (Detail::Response { outcome, .. }, Some(value)) if event.about.ballot.is_none() => {
            Some(format!("{node} responds to its client: {value}, {outcome}."))
        }
        (Detail::Response { .. }, Some(value)) => {
            Some(format!("{node} reports to its client that '{value}' is chosen."))
        }
        (Detail::Response { outcome, .. }, None) => Some(format!("{node} responds to its client: {outcome}.")),
        (Detail::Ignored(reason), _) => Some(format!("{node} ignores a message: {reason}.")),
        _ => None,
    }
}

/// Groups the nodes by text. Returns each distinct text with its list of nodes, in order of first occurrence.
fn group_by_text(texts: impl Iterator<Item = (String, u32)>) -> impl Iterator<Item = (String, String)> {
    let mut groups: Vec<(String, Vec<String>)> = Vec::new();
    for (text, node) in texts {
        match groups.iter_mut().find(|(known, _)| *known == text) {
            Some((_, nodes)) if nodes.contains(&node.to_string()) => {}
            Some((_, nodes)) => nodes.push(node.to_string()),
            None => groups.push((text, vec![node.to_string()])),
        }
    }
    groups.into_iter().map(|(text, nodes)| (text, nodes.join(", ")))
}
