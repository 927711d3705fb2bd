//! Saves runs, and opens them: its own files, traces of `synod sim`, and traces of real nodes.
//!
//! ```text
//! synod-run 1
//! cluster paxos 3
//! mistake majority-minus-one
//! # A line like this one is a comment.
//! propose 8000 red
//! ```
//!
//! The `mistake` line is optional, and so is a `seed SEED STEPS FAULTS` line after `cluster`. Then each line is a
//! [`Choice`]. A seed's course depends on the release, so a run with a seed names its release in a comment.

use std::collections::BTreeSet;

use synod_api::release::Release;
use synod_lab::trace::{Event, Kind, Name, Trace};
use synod_protocol::types::NodeId;

use super::choice::number;
use super::{Choice, Handling, MAX_STEPS, MessageName, Session, Setup};
use crate::{MAX_NODES, Options, Protocol, museum};

const FIRST_LINE: &str = "synod-run 1";
const OTHER_RELEASE: &str = "Another release saved this run, and its seed may take another course here.";
/// When a seed's trace is opened, its last `LAST_STEPS` steps can be undone one by one. Earlier steps are grouped into
/// `EARLIER_PARTS` undo steps.
const LAST_STEPS: usize = 20;
const EARLIER_PARTS: usize = 10;
/// The longest fault phase of a seed that is opened, in protocol steps.
const MAX_SEED_STEPS: u64 = 100_000;

impl Session {
    /// The choices up to the present step, as a file that [`Session::open`] reads.
    #[must_use]
    pub fn save(&self) -> String {
        let Setup { protocol, nodes, mistake, seed, .. } = self.setup();
        let mut lines = vec![FIRST_LINE.to_owned(), format!("cluster {protocol} {nodes}")];
        lines.extend(mistake.map(|mistake| format!("mistake {}", mistake.name)));
        lines.extend(seed.map(|(seed, options)| format!("seed {seed} {} {}", options.steps, options.faults)));
        lines.extend(seed.map(|_| release_comment()));
        lines.extend(self.choices().iter().map(Choice::to_string));
        lines.join("\n") + "\n"
    }

    /// Opens a saved run, a trace of `synod sim`, or a trace of single-decree Paxos on real nodes, at its last step.
    /// Also returns a sentence for each way in which the run differs from a trace.
    ///
    /// # Errors
    /// The text is none of these, or one of its lines is wrong; the message names the line.
    pub fn open(text: &str) -> Result<(Self, Vec<String>), String> {
        if !text.starts_with('{') {
            return read(text);
        }
        let trace = Trace::read(text)?;
        match (trace.header.seed, Options::of(&trace.header)) {
            (Some(seed), Some(options)) => from_sim_trace(&trace, seed, options),
            (Some(_), None) => Err("line 1 of the trace: the seed's options are missing or unsupported".to_owned()),
            (None, _) => from_real_trace(&trace),
        }
    }
}

fn release_comment() -> String {
    format!("# Saved by Synod {}", Release::CURRENT)
}

fn read(text: &str) -> Result<(Session, Vec<String>), String> {
    let lines = text.lines().map(str::trim).zip(1..).filter(|(line, _)| !line.is_empty() && !line.starts_with('#'));
    let mut lines = lines.peekable();
    if lines.next().is_none_or(|(line, _)| line != FIRST_LINE) {
        return Err(format!("expected a trace, or a saved run that starts with '{FIRST_LINE}'"));
    }
    let mut setup = None;
    let is_setting = |line: &str| ["cluster", "mistake", "seed"].iter().any(|word| line.starts_with(word));
    while let Some((line, at)) = lines.next_if(|(line, _)| is_setting(line)) {
        setup = Some(read_setting(setup, line).map_err(|why| format!("line {at}: {why}"))?);
    }
    let mut session = Session::new(setup.ok_or("a line like 'cluster paxos 5' must come before the choices")?);
    let replayed = lines.clone().take(MAX_STEPS).map_while(|(line, _)| match line.parse::<Choice>() {
        Ok(Choice::Replay(step)) => Some(step),
        _ => None,
    });
    session.state.prepare_replays(replayed.collect());
    let is_foreign = session.setup().seed.is_some() && !text.lines().any(|line| line.trim() == release_comment());
    let cause = if is_foreign { format!(". {OTHER_RELEASE}") } else { String::new() };
    for (line, at) in lines {
        line.parse().and_then(|choice| session.choose(choice)).map_err(|why| format!("line {at}: {why}{cause}"))?;
    }
    Ok((session, Vec::from_iter(is_foreign.then(|| OTHER_RELEASE.to_owned()))))
}

fn read_setting(setup: Option<Setup>, line: &str) -> Result<Setup, String> {
    match (setup, &line.split_whitespace().collect::<Vec<_>>()[..]) {
        (None, ["cluster", protocol, nodes]) => Setup::new(protocol.parse()?, number(nodes, MAX_NODES)?),
        (Some(setup), ["mistake", name]) => setup.with_mistake(Some(museum::find(name)?)),
        (Some(setup), ["seed", seed, steps, faults]) => {
            let whole = |word: &str| word.parse::<u64>().map_err(|_| format!("expected a number, got '{word:.60}'"));
            let (protocol, nodes) = (setup.protocol, Some(setup.nodes));
            with_seed(setup, whole(seed)?, Options { protocol, nodes, steps: whole(steps)?, faults: faults.parse()? })
        }
        _ => Err("expected 'cluster PROTOCOL NODES', then 'mistake NAME' or 'seed SEED STEPS FAULTS'".to_owned()),
    }
}

fn with_seed(setup: Setup, seed: u64, options: Options) -> Result<Setup, String> {
    if options.steps > MAX_SEED_STEPS {
        return Err(format!("a seed can be opened with at most {MAX_SEED_STEPS} steps; run it with a lower --steps"));
    }
    Ok(Setup { seed: Some((seed, options)), ..setup })
}

fn from_sim_trace(trace: &Trace, seed: u64, options: Options) -> Result<(Session, Vec<String>), String> {
    let setup = Setup::new(options.protocol, options.nodes.unwrap_or_default())?;
    let mut session = Session::new(with_seed(setup, seed, options)?);
    let steps: BTreeSet<u64> = trace.events.iter().filter_map(|event| event.step).collect();
    // A violation may come after the last step, when a disk syncs.
    let beyond = steps.last().map(|last| last.saturating_add(1));
    let steps: Vec<u64> = steps.into_iter().chain(beyond).collect();
    let (earlier, last) = steps.split_at(steps.len().saturating_sub(LAST_STEPS));
    let stops: BTreeSet<u64> = earlier.iter().step_by(earlier.len() / EARLIER_PARTS + 1).chain(last).copied().collect();
    session.state.prepare_replays(stops.clone());
    for step in stops {
        if step > session.state.world.steps() && session.state.world.broken().is_none() {
            session.choose(Choice::Replay(step))?;
        }
    }
    let had_failed = trace.events.last().is_some_and(|event| event.kind == Kind::Violation);
    let note = if had_failed && session.state.world.broken().is_none() {
        Some("The trace ends with a violation that this build does not reproduce.")
    } else if !is_reproduced(trace, seed, options) {
        Some(
            "Another build wrote this trace, and its seed takes another course here; 'diagram --from' draws the trace.",
        )
    } else {
        None
    };
    Ok((session, note.into_iter().map(str::to_owned).collect()))
}

/// Whether this build runs the seed as the trace records it. Any change to a protocol can change the course of a seed.
fn is_reproduced(trace: &Trace, seed: u64, options: Options) -> bool {
    let (_, own) = crate::traced(seed, options);
    let outline = |event: &Event| (event.step, event.node, event.kind);
    trace.events.iter().zip(&own.events).all(|(theirs, ours)| outline(theirs) == outline(ours))
}

/// Replays a trace of real nodes on simulated nodes. Only the Paxos instance of the last proposal is replayed, from the
/// last restart before that proposal.
fn from_real_trace(trace: &Trace) -> Result<(Session, Vec<String>), String> {
    let last = trace.events.iter().rposition(|event| event.is_a(Kind::Call, Name::Propose)).ok_or(
        "this trace of real nodes has no proposal. Only single-decree Paxos can be replayed from such a trace: it \
         lacks the heartbeats and the earlier state that the other protocols depend on",
    )?;
    let instance = &trace.events[last].about.instance;
    let first = trace.events[..last].iter().rposition(|event| event.kind == Kind::Restart).unwrap_or(0);
    let mut real = trace.header.nodes.clone();
    real.sort_unstable();
    let mut session = Session::new(Setup::new(Protocol::Paxos, u32::try_from(real.len()).unwrap_or(u32::MAX))?);
    let names = Names(real.into_iter().zip(session.state.world.ids().iter().copied()).collect());
    let renamed = names.0.iter().filter(|(real, here)| *real != here.number());
    let renamed: Vec<String> = renamed.map(|(real, here)| format!("{real} is {here}")).collect();
    let mut notes =
        Vec::from_iter((!renamed.is_empty()).then(|| format!("Nodes are renamed: {}.", renamed.join(", "))));
    for (event, line) in trace.events.iter().zip(2..).skip(first) {
        if event.about.instance != *instance && !matches!(event.kind, Kind::Crash | Kind::Start) {
            continue;
        }
        let Some(choice) = names.choice(&session, event) else { continue };
        if let Err(why) = session.choose(choice) {
            notes.push(format!("The replay stops at line {line} of the trace: {why}."));
            break;
        }
    }
    Ok((session, notes))
}

/// Maps real node IDs to simulated ones.
struct Names(Vec<(u32, NodeId)>);

impl Names {
    fn node(&self, real: u32) -> Option<NodeId> {
        self.0.iter().find(|(known, _)| *known == real).map(|(_, here)| *here)
    }

    /// The choice that causes an event; `None` if it follows from earlier choices.
    fn choice(&self, session: &Session, event: &Event) -> Option<Choice> {
        let (node, peer) = (self.node(event.node?)?, event.peer.and_then(|peer| self.node(peer)));
        let name = event.title();
        let ballot = event.ballot().and_then(|(round, owner)| Some(format!("{round}.{}", self.node(owner)?)));
        let message =
            |from, to| Some(MessageName { from, to, label: format!("{name} {}", ballot.as_ref()?), number: 1 });
        let in_flight = |from, to| message(from, to).filter(|name| session.state.find(name).is_ok());
        match (event.kind, event.name()) {
            (Kind::Call, Name::Propose) => format!("propose {node} {}", event.about.value.as_ref()?).parse().ok(),
            (Kind::Crash, _) => session.state.world.host(node).map(|_| Choice::Crash(node)),
            (Kind::Start, _) => (session.position > 0).then_some(Choice::Restart(node)),
            (Kind::Tell, Name::Proposing) => {
                let is_same = |known: &Event| known.is_a(Kind::Tell, Name::Proposing) && known.about.ballot == ballot;
                let has_begun = session.past().rev().flat_map(|step| &step.events).any(is_same);
                (!has_begun).then_some(Choice::Timeout(node))
            }
            // A real node traces a message to itself only if that message was held back. So infer the delivery from the
            // saved acceptance.
            (Kind::Save, Name::Accept) => Some(Choice::Message(Handling::Deliver, in_flight(node, node)?)),
            (Kind::Receive, _) if peer == Some(node) => {
                Some(Choice::Message(Handling::Deliver, in_flight(node, node)?))
            }
            (Kind::Receive, _) => Some(Choice::Message(Handling::Deliver, message(peer?, node)?)),
            (Kind::Lose, _) => {
                Some(Choice::Message(Handling::Drop, in_flight(node, peer?).or_else(|| in_flight(peer?, node))?))
            }
            _ => None,
        }
    }
}
