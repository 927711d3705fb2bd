//! Commands for the textbook races, which [`synod::control::race`] runs.

pub(super) mod a_wins;
pub(super) mod b_wins;
pub(super) mod bb_wins;
pub(super) mod livelock;
mod playback;
pub(super) mod race;

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use playback::Playback;
use serde_json::json;
use synod::control::race::{Case, MAX_ROUNDS, Observer, Played, Race, Rounds};
use synod::lab::trace::Name;
use synod::protocol::paxos::methods::committed;
use synod::protocol::types::Instance;
use synod::store::decided_files::Line;

use crate::console::Console;
use crate::repl::command::{
    Arguments, Command, Ended, Failed, Lab, Literal, Notation, Port, Status, Typed, UsageError, and, shown,
};
use crate::repl::shell::pause;
use crate::value::typed;
use synod_client::environment::address::to_number;

/// The longest time between two steps.
const MAX_PACE: Duration = Duration::from_secs(10);
/// The time between two rounds of an endless livelock, unless `--pace` gives one.
const ROUND: Duration = Duration::from_secs(1);

/// The parsed arguments of a race.
#[derive(Debug)]
struct Request {
    case: Case,
    /// The ports of the two proposers, which are always different nodes.
    ports: [Port; 2],
    values: [Literal; 2],
    playback: Playback,
    /// Whether to draw a diagram afterwards.
    diagram: bool,
}

/// `<p1> <p2> <v1> <v2>`, and the options in any order.
fn parse(words: &mut Arguments<'_>, case: Case) -> Result<Command, UsageError> {
    let (ports @ [first, second], values) = proposals(words)?;
    let (mut playback, mut diagram, mut length) = (Playback::default(), false, None);
    while let Some(word) = words.peek() {
        let lacks_rounds = matches!(case, Case::Livelock(_)) && length.is_none();
        if words.takes("--diagram") {
            diagram = true;
        } else if words.takes("--step") {
            playback.step = true;
        } else if words.takes("--quiz") {
            playback.quiz = true;
        } else if words.option("--pace") {
            playback.pace = Some(Duration::from_millis(words.milliseconds("pace", MAX_PACE)?.into()));
        } else if lacks_rounds && (words.option("--rounds") || !word.raw.starts_with("--")) {
            length = Some(rounds(words)?);
        } else {
            break;
        }
    }
    words.end(&format!("for '{}'; a value with spaces needs quotes", case.name()))?;
    if playback.step && playback.pace.is_some() {
        return Err(words.error("--step and --pace cannot be used together"));
    }
    if length == Some(Rounds::Forever) && playback.is_interactive() {
        return Err(words.error("--step and --quiz need a finite livelock; give a number of rounds"));
    }
    let count = and(length.map(|length| match length {
        Rounds::Count(count) => count.to_string(),
        Rounds::Forever => "--rounds forever".to_owned(),
    }));
    let (name, [v1, v2], picture) = (case.name(), &values, and(diagram.then_some("--diagram")));
    let spelling = format!("{name} {first} {second} {v1} {v2}{count}{playback}{picture}");
    let case = length.map_or(case, Case::Livelock);
    Ok(Command::new(spelling, Request { case, ports, values, playback, diagram }, run).beginning_a_run())
}

fn proposals(words: &mut Arguments<'_>) -> Result<([Port; 2], [Literal; 2]), UsageError> {
    let ports @ [first, second] = [words.port("first port")?, words.port("second port")?];
    if first == second {
        return Err(words.error(&format!("a race needs two different nodes, but both ports are {first}")));
    }
    let values = [words.value("first value")?, words.value("second value")?];
    Ok((ports, values))
}

fn rounds(words: &mut Arguments<'_>) -> Result<Rounds, UsageError> {
    let word = words.word("number of rounds")?;
    match to_number(word.raw) {
        Some(count @ 1..=MAX_ROUNDS) => Ok(Rounds::Count(count)),
        _ if word.is("forever") => Ok(Rounds::Forever),
        _ => Err(words.error(&format!(
            "the number of rounds must be from 1 to {MAX_ROUNDS} or forever, not '{}'; a value with spaces needs \
             quotes",
            shown(word.raw)
        ))),
    }
}

fn complete(typed: &Typed<'_>) -> Vec<String> {
    // The two proposers must differ, so the first one is not offered again.
    let first = match typed.words {
        [_] => None,
        [_, first] => Some(first.raw),
        [_, _, _, _, .., last] if !last.is("--pace") && !last.is("--rounds") => {
            return ["--diagram", "--pace ", "--quiz", "--step"].map(str::to_owned).into();
        }
        _ => return Vec::new(),
    };
    let others = typed.any_port().into_iter().filter(|port| Some(port.as_str()) != first);
    others.map(|port| format!("{port} ")).collect()
}

fn run(lab: &mut Lab, request: &Request) -> Ended {
    let Request { case, ports, values: [v1, v2], playback, diagram } = request;
    if playback.is_interactive() && !lab.can_prompt() {
        let text = "--step and --quiz are interactive: use them at the prompt or with -c, and without JSON output";
        return Err(Failed::usage(text));
    }
    let race = Race { case: *case, proposers: ports.map(Port::node), values: [v1.encoded()?, v2.encoded()?] };
    let endless = (*case == Case::Livelock(Rounds::Forever)).then(|| playback.pace.unwrap_or(ROUND));
    if endless.is_some() {
        lab.console.say("Press Ctrl-C to end the livelock.");
    }
    let is_live = endless.is_some() || *playback == Playback::default();
    let mut narrator = Narrator { console: &mut lab.console, interrupted: &lab.interrupted, is_live, endless };
    let played = race.play(&lab.cluster, &mut narrator)?;
    // Check the files before the playback, because another shell may restart the lab during the playback.
    let notation = Notation::of(&race.values);
    let checked = check_files(lab, &played, notation)?;
    if !is_live {
        playback.show(lab, &played);
    }
    print_responses(&mut lab.console, &played);
    if notation == Notation::Exact {
        let [first, second] = race.values.each_ref().map(|value| notation.quoted(value));
        lab.console.tell(format!("The proposed values look alike above, but differ: {first} and {second}."));
    }
    lab.console.tell(checked);
    lab.trace_cache.race = Some(played.trace);
    lab.draw_race(*diagram);
    Ok(Status::Done)
}

/// Prints the narration of a running race, and paces an endless livelock.
struct Narrator<'a> {
    console: &'a mut Console,
    interrupted: &'a AtomicBool,
    /// Whether the narration is printed while the race runs, instead of being played back afterwards.
    is_live: bool,
    /// The time between two rounds, while an endless livelock runs.
    endless: Option<Duration>,
}

impl Observer for Narrator<'_> {
    fn instance_reset(&mut self, line: &str) {
        self.console.tell(line);
    }

    fn told(&mut self, line: &str) {
        if self.is_live {
            self.console.tell(line);
        }
    }

    fn is_interrupted(&self) -> bool {
        self.endless.is_none() && self.interrupted.load(Ordering::Relaxed)
    }

    fn wants_another_round(&mut self) -> bool {
        self.endless = self.endless.filter(|time| !self.console.is_reader_gone() && pause(*time, self.interrupted));
        if self.endless.is_none() {
            // This Ctrl-C ends only the rounds; the race then runs to completion.
            self.interrupted.store(false, Ordering::Relaxed);
        }
        self.endless.is_some()
    }
}

fn print_responses(console: &mut Console, played: &Played) {
    let mut responses = Vec::new();
    for answer in &played.answers {
        let message = committed(&answer.value);
        console.say_good(format!("Final response from Node {}: {message}", answer.node));
        responses.push(json!({
            "node": answer.node, "value": answer.value, "outcome": if answer.yours { "yours" } else { "another's" },
            "typed_value": typed(&played.chosen), "ballot": answer.ballot, "message": message,
        }));
    }
    let undecided = played.trace.events.iter().take_while(|event| event.name() != Name::Decided);
    let refusals = undecided.map(|event| &event.about).filter(|about| about.promised.is_some());
    let mut rounds: Vec<_> = refusals.map(|about| json!({ "refused": about.ballot, "by": about.promised })).collect();
    rounds.dedup();
    console.put_all(json!({ "rounds": rounds, "responses": responses, "value": played.value, "down": played.down }));
    console.put("typed_value", typed(&played.chosen));
}

/// Checks the files to which nodes write chosen values, if this shell knows their directory. Returns a description of
/// what was checked.
fn check_files(lab: &Lab, played: &Played, notation: Notation) -> Result<String, Failed> {
    let up: Vec<Port> =
        lab.cluster.acceptors().into_iter().filter(|port| !played.down.contains(&port.node())).collect();
    let which = if played.down.is_empty() { "" } else { " that are up" };
    let checked = format!("Checked: all {} nodes{which} have learned {}", up.len(), notation.quoted(&played.chosen));
    let Some(data) = lab.cluster.data() else { return Ok(format!("{checked}.")) };
    let wanted = Line::new(Instance::default(), "", &played.value).text;
    for port in up {
        let path = data.join(port.to_string()).join("decided").join("default.txt");
        let text = std::fs::read_to_string(&path).unwrap_or_default();
        if !text.trim_end_matches('\n').ends_with(&wanted) {
            return Err(Failed::refused(format!(
                "{} contains {text:?}; expected it to end with {wanted:?}",
                path.display()
            )));
        }
    }
    Ok(format!("{checked}, and their decided files agree."))
}
