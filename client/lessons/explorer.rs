//! The explorer: a simulated cluster in which the user decides what happens next.
//!
//! The process owns the [`Session`]. The page posts an [`Action`], and shows the response.

use serde::Deserialize;
use serde_json::json;
use synod::lab::diagram::svg;
use synod::sim::Protocol;
use synod::sim::manual::{Choice, Found, Goal, Session, Setup, View};
use synod::sim::museum::{self, Exhibit};
use synod_server::drawing::prose;

use super::picture;

/// A request from the page, as JSON: `{"action": "choose", "choice": "crash 8000"}`.
#[derive(Debug, Deserialize)]
#[serde(tag = "action", rename_all = "kebab-case")]
pub(super) enum Action {
    Look,
    New {
        protocol: Protocol,
        nodes: u32,
        mistake: Option<String>,
    },
    Choose {
        choice: String,
    },
    Go {
        position: usize,
    },
    Find {
        goal: Goal,
    },
    /// Makes the suggested path the current branch, and goes to its start.
    Follow,
    Open {
        text: String,
    },
    Exhibit {
        name: String,
    },
    /// Replays the branch with correct nodes.
    Correct,
}

/// The session, and the notes that the page shows above it.
pub(crate) struct Explorer {
    session: Session,
    notes: Vec<String>,
    /// The search result that the notes describe.
    path: Option<Found>,
    /// The view of the last response, for marking changes.
    shown: Option<View>,
}

impl Explorer {
    pub(crate) const fn new(session: Session) -> Self {
        Self { session, notes: Vec::new(), path: None, shown: None }
    }

    pub(crate) fn of_exhibit(exhibit: &Exhibit) -> Result<Self, String> {
        let mut session = exhibit.play()?;
        session.go_to(0)?;
        Ok(Self::new(session))
    }

    /// Opens a file in the explorer. If the file holds a race that the first value won, the explorer also suggests a
    /// path on which the second value wins.
    pub(crate) fn of_file(text: &str) -> Result<Self, String> {
        let (session, notes) = Session::open(text)?;
        let end = session.choices().len();
        let is_race = session.choices().iter().filter(|choice| matches!(choice, Choice::Call(..))).count() == 2;
        let path = is_race.then(|| session.find_nearby(Goal::SecondWins)).flatten().filter(|path| path.from < end);
        let mut explorer = Self { notes, ..Self::new(session) };
        path.into_iter().for_each(|path| explorer.suggest_path(Goal::SecondWins, path));
        Ok(explorer)
    }

    pub(super) fn save(&self) -> String {
        self.session.save()
    }

    fn suggest_path(&mut self, goal: Goal, path: Found) {
        self.notes.push(format!("To {}, choose this after step {}:", goal.words(), path.from));
        self.path = Some(path);
    }

    pub(super) fn act(&mut self, action: Action) -> Result<(), String> {
        match action {
            Action::Look => {}
            Action::New { protocol, nodes, mistake } => {
                let mistake = mistake.as_deref().map(museum::find).transpose()?;
                *self = Self::new(Session::new(Setup::new(protocol, nodes)?.with_mistake(mistake)?));
            }
            Action::Choose { choice } => {
                self.session.choose(choice.parse()?)?;
                // The path stays on the page while the user follows it manually.
                let made = self.session.choices();
                let is_taken = |path: &Found| made.len() > path.from && path.choices.starts_with(&made[path.from..]);
                if !self.path.as_ref().is_some_and(is_taken) {
                    (self.notes, self.path) = (Vec::new(), None);
                }
            }
            Action::Go { position } => self.session.go_to(position)?,
            Action::Find { goal } => self.find(goal),
            Action::Follow => {
                let path = self.path.as_ref().ok_or("no search result to follow; run a search first")?;
                self.session.follow(path)?;
                self.session.go_to(path.from)?;
            }
            Action::Open { text } => *self = Self::of_file(&text)?,
            Action::Exhibit { name } => *self = Self::of_exhibit(museum::find(&name)?)?,
            Action::Correct => {
                let (session, left_out) = self.session.with_mistake(None)?;
                *self = Self::new(session);
                self.notes.push("These are the same choices with correct nodes.".to_owned());
                let note = || format!("They do not send every message of the original run: {left_out} skipped.");
                self.notes.extend((left_out > 0).then(note));
            }
        }
        Ok(())
    }

    fn find(&mut self, goal: Goal) {
        (self.notes, self.path) = (Vec::new(), None);
        match self.session.find(goal) {
            Some(path) if path.choices.is_empty() => {
                self.notes.push("This run has already reached that goal.".to_owned())
            }
            Some(path) => self.suggest_path(goal, path),
            None => {
                let advice = match (goal, self.session.view().mistake) {
                    (Goal::Violation | Goal::TwoValues, None) => "Correct nodes should have none: pick a mistake.",
                    _ => "It is not exhaustive: go back to an earlier step, or use fewer nodes.",
                };
                self.notes.push(format!("The search found no way to {}. {advice}", goal.words()));
            }
        }
    }

    pub(super) fn json(&mut self) -> String {
        let (view, picture) = (self.session.view(), self.session.picture());
        let markup = |text: &str| prose(text, &picture.nodes).into_string();
        let now = view.steps.iter().find(|step| step.position == view.position);
        let path = self.path.iter().flat_map(|path| &path.choices);
        let answer = json!({
            "view": view,
            "scene": picture::interactive(&view, self.shown.as_ref().unwrap_or(&view)).into_string(),
            "sentences": view.steps.iter().map(|step| markup(&step.sentence)).collect::<Vec<_>>(),
            "effects": now.map(|step| markup(&step.effects.join(" "))),
            "picture": svg::embedded(&picture),
            "lanes": svg::lane_names(&picture),
            "notes": self.notes,
            "way": path.map(ToString::to_string).collect::<Vec<_>>(),
        });
        self.shown = Some(view);
        answer.to_string()
    }
}
