//! The guided tour. The page and the shell's `tutorial` both play [`CHAPTERS`] on the simulator, so every state that
//! they show comes from the real protocol, or from a mutant of the museum.

mod blackboard;
mod bully;
pub(super) mod page;
mod paxos;

use synod::lab::trace::Name;
use synod::sim::manual::{Choice, FlightView, Handling, Session, Setup, View};
use synod::sim::{Protocol, museum};
use synod_server::drawing::Wire;

/// The chapters of the tour. The first chapter is the default.
pub(crate) static CHAPTERS: [&Chapter; 3] = [&paxos::CHAPTER, &bully::CHAPTER, &blackboard::CHAPTER];

/// The scenes about one topic, beginning with its normal run.
#[derive(Debug)]
pub(crate) struct Chapter {
    /// Its name in commands and URLs.
    pub(crate) name: &'static str,
    title: &'static str,
    pub(crate) scenes: &'static [Scene],
    /// A sentence that introduces the rules.
    summary: &'static str,
    /// The protocol's rules, each with its name.
    rules: &'static [(&'static str, &'static str)],
    remark: &'static str,
    pub(crate) next: &'static [Suggestion],
}

/// One idea: a situation, a prediction, and what really happens.
#[derive(Debug)]
pub(crate) struct Scene {
    pub(crate) title: &'static str,
    pub(crate) subject: Subject,
    /// The museum exhibit whose bug the nodes have in this scene.
    mistake: Option<&'static str>,
    pub(crate) text: &'static str,
    pub(crate) question: &'static str,
    pub(crate) choices: &'static [&'static str],
    /// The index of the right choice.
    pub(crate) right: usize,
    /// The first step leads to the question; the others show the answer.
    steps: &'static [Step],
    pub(crate) lesson: &'static str,
}

/// The protocol that the nodes run, and the state that they show.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Subject {
    /// Paxos, before ballots are introduced.
    Votes,
    Ballots,
    Log,
    Election,
    StrongBoard,
    EventualBoard,
}

/// One step of a scene, drawn as one picture. Its actions use the explorer's syntax, separated by `; `. There are two
/// extra actions: `all KIND` delivers all in-flight messages of that kind, and `await KIND` advances time until such a
/// message is in flight.
#[derive(Debug)]
struct Step {
    caption: &'static str,
    /// Whether the step first replays the scene so far on correct nodes.
    corrects: bool,
    /// Actions that run before the step and are not drawn, because their messages would distract.
    hidden: &'static [&'static str],
    shown: &'static str,
}

/// Something to try after a chapter.
#[derive(Debug)]
pub(crate) struct Suggestion {
    pub(crate) text: &'static str,
    pub(crate) command: &'static str,
    pub(crate) path: &'static str,
}

/// The state of the simulation after a step, ready to be drawn.
pub(crate) struct Frame {
    pub(crate) caption: &'static str,
    pub(crate) view: View,
    /// The messages between nodes, each with its label.
    pub(crate) arrows: Vec<(Wire, String)>,
}

const fn step(caption: &'static str, hidden: &'static [&'static str], shown: &'static str) -> Step {
    Step { caption, corrects: false, hidden, shown }
}

impl Chapter {
    pub(crate) fn is_default(&self) -> bool {
        self.name == CHAPTERS[0].name
    }
}

impl Scene {
    /// Simulates the scene. Returns the frame shown with the question, and the frames that show the answer.
    pub(crate) fn play(&self) -> Result<(Frame, Vec<Frame>), String> {
        let mistake = self.mistake.map(museum::find).transpose()?;
        let mut session = Session::new(self.subject.setup()?.with_mistake(mistake)?);
        let mut frames = self.steps.iter().map(|step| step.play(&mut session, self.subject));
        Ok((frames.next().ok_or("a scene has no steps")??, frames.collect::<Result<_, _>>()?))
    }
}

impl Subject {
    fn setup(self) -> Result<Setup, String> {
        match self {
            Self::Votes | Self::Ballots => Setup::new(Protocol::Paxos, 3),
            Self::Log | Self::StrongBoard => Setup::new(Protocol::Log, 3),
            Self::Election => Setup::new(Protocol::Log, 3).map(Setup::with_textbook_election),
            Self::EventualBoard => Setup::new(Protocol::Eventual, 3),
        }
    }

    fn view(self, session: &Session) -> View {
        let mut view = session.view();
        for node in &mut view.nodes {
            let mut posts = session.posts(node.id).into_iter().map(|(id, text)| format!("{text} {id}"));
            let cells = match self {
                Self::Votes | Self::Ballots | Self::Log => continue,
                Self::Election => {
                    // A coordinator without a majority does not lead the log, but still claims the role.
                    let coordinator = session.coordinator(node.id);
                    node.acceptor.leads = coordinator == Some(node.id);
                    if !node.acceptor.down {
                        node.status = if node.acceptor.leads { "leads" } else { "up" };
                    }
                    [("coordinator", coordinator.map(|it| it.to_string())), ("post", posts.next())]
                }
                Self::StrongBoard | Self::EventualBoard => {
                    [("first post", posts.next()), ("second post", posts.next())]
                }
            };
            node.cells = cells.map(|(name, text)| (name, text.unwrap_or_else(|| "none".to_owned()))).into();
        }
        view
    }
}

impl Step {
    fn play(&self, session: &mut Session, subject: Subject) -> Result<Frame, String> {
        if self.corrects {
            *session = session.with_mistake(None)?.0;
        }
        choose(session, &self.hidden.join("; "))?;
        let delivered = choose(session, self.shown)?;
        let view = subject.view(session);
        let is_down = |id| view.nodes.iter().any(|node| node.id == id && node.acceptor.down);
        let held = view.flights.iter().filter(|flight| flight.delayed).map(|flight| (flight, "held"));
        let delivered = delivered.iter().map(|flight| (flight, if is_down(flight.to) { "lost" } else { "arrives" }));
        let arrows = held.chain(delivered).filter(|(flight, _)| flight.from != flight.to);
        let arrows =
            arrows.map(|(it, fate)| (Wire { from: it.from, to: it.to, fate, tone: None }, label(it))).collect();
        Ok(Frame { caption: self.caption, view, arrows })
    }
}

/// Applies explorer actions, and returns the messages that they deliver by name or kind.
fn choose(session: &mut Session, choices: &str) -> Result<Vec<FlightView>, String> {
    let mut delivered = Vec::new();
    for line in choices.split_terminator("; ") {
        if let Some(wanted) = line.strip_prefix("await ") {
            await_message(session, wanted)?;
            continue;
        }
        let mut flights = session.view().flights;
        if let Some(wanted) = line.strip_prefix("all ") {
            flights.retain(|flight| flight.kind == wanted);
            flights.first().ok_or_else(|| format!("no {wanted} is in flight"))?;
            for flight in &flights {
                // Older messages of the same name are gone by now, so this one needs no number.
                let name = flight.name.split(" #").next().unwrap_or_default();
                session.choose(format!("deliver {name}").parse()?)?;
            }
        } else {
            let choice = line.parse()?;
            flights.retain(
                |it| matches!(&choice, Choice::Message(Handling::Deliver, name) if name.to_string() == it.name),
            );
            session.choose(choice)?;
        }
        delivered.append(&mut flights);
    }
    Ok(delivered)
}

fn await_message(session: &mut Session, wanted: &str) -> Result<(), String> {
    const MAX_WAITS: usize = 100;
    for _ in 0..MAX_WAITS {
        session.choose(Choice::Settle)?;
        session.choose(Choice::Wait)?;
        if session.view().flights.iter().any(|flight| flight.kind == wanted) {
            return Ok(());
        }
    }
    Err(format!("no node sends {wanted}"))
}

/// The name of a message in the captions.
fn label(flight: &FlightView) -> String {
    let name = match (Name::of(&flight.kind), &flight.value) {
        (Name::Accept | Name::Commit, Some(value)) => return format!("{} {value}", flight.kind),
        (Name::LogForward, _) => "Forward",
        (Name::LogAccept, _) => "Accept",
        (Name::LogAccepted, _) => "Accepted",
        (Name::EventualSpread, _) => "Update",
        (Name::TextbookElection, _) => "Election",
        (Name::TextbookOk, _) => "OK",
        (Name::TextbookWon, _) => "I won",
        _ => &flight.kind,
    };
    name.to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The value that each node has learned or displays at the end of a scene.
    fn ending(scene: &Scene) -> String {
        let (question, frames) = scene.play().unwrap();
        assert!(question.view.conflict.is_none() && scene.right < scene.choices.len(), "{}", scene.title);
        assert!(frames.iter().all(|it| it.view.violation.is_none() || it.view.mistake.is_some()), "{}", scene.title);
        if scene.subject != Subject::Election {
            assert_eq!(frames.iter().any(|frame| frame.view.conflict.is_some()), scene.mistake.is_some());
        }
        let nodes = frames.last().unwrap().view.nodes.iter().map(|node| match scene.subject {
            Subject::Votes | Subject::Ballots | Subject::Log => node.acceptor.decided.clone().unwrap_or_default(),
            _ => Vec::from_iter(node.cells.iter().map(|cell| &*cell.1).filter(|text| *text != "none")).join(" "),
        });
        Vec::from_iter(nodes).join("|")
    }

    #[test]
    fn scenes_end_as_described_and_only_mutants_violate_agreement() {
        let [paxos, bully, boards] = CHAPTERS.map(|chapter| Vec::from_iter(chapter.scenes.iter().map(ending)));
        let (red, blue) = ("red|red|red", "blue|blue|blue");
        assert_eq!(paxos, [red, blue, "red||blue", red, "||blue", "red||blue", "red||red", "|red|red", blue, "||"]);
        assert_eq!(bully, ["8001|8001|", "8002|8002|8002", "8001 red #1|8001 red #1|8002"]);
        let posts = ["red #1", "blue #1 red #2", "blue #1", "red 1.8000", "red 1.8000 blue 1.8002", ""];
        assert_eq!(boards, posts.map(|board| [board; 3].join("|")));
    }

    #[test]
    fn each_chapter_begins_with_the_messages_of_a_normal_run() {
        let labels = CHAPTERS.map(|chapter| {
            let frames = chapter.scenes[0].play().unwrap().1;
            let mut labels = Vec::from_iter(frames.into_iter().flat_map(|frame| frame.arrows).map(|(_, label)| label));
            labels.dedup();
            labels.join(", ")
        });
        let paxos = "Prepare, Promise, Accept red, Accepted, Commit red";
        assert_eq!(labels, [paxos, "Election, OK, Election, I won", "Forward, Accept, Accepted"]);
    }
}
