//! `--pace`, `--step` and `--quiz`: replays a race step by step. The nodes have already finished it, so no messages are
//! held while the shell waits for the user.

use std::fmt;
use std::time::Duration;

use synod::control::race::Played;
use synod::lab::diagram::{Picture, terminal};
use synod::lab::steps::Question;
use synod_lab::names::Names;
use synod_lab::steps::slides::{self, Slide};

use crate::repl::command::{Lab, and};
use crate::repl::shell::pause;
use crate::screen;

/// How a race is shown; by default only its narration, at once.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Playback {
    /// The time between two steps.
    pub(super) pace: Option<Duration>,
    /// Whether each step waits for Enter.
    pub(super) step: bool,
    /// Whether a question comes before each turning point.
    pub(super) quiz: bool,
}

/// The options as typed, each with a leading space.
impl fmt::Display for Playback {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let pace = and(self.pace.map(|pace| format!("--pace {}ms", pace.as_millis())));
        write!(f, "{pace}{}{}", and(self.step.then_some("--step")), and(self.quiz.then_some("--quiz")))
    }
}

impl Playback {
    /// Whether it reads user input.
    pub(super) const fn is_interactive(&self) -> bool {
        self.step || self.quiz
    }

    /// Shows the steps, and then the narration. Ctrl-C, Ctrl-D and `q` skip the rest of the steps.
    pub(super) fn show(&self, lab: &mut Lab, played: &Played) {
        if self.is_interactive() {
            let step = if self.step { "Press Enter for the next step. " } else { "" };
            let quiz = if self.quiz { "Answer each question with a number. " } else { "" };
            lab.console.tell(format!("{step}{quiz}Type q to skip to the end."));
        }
        let mut answers = Vec::new();
        self.show_steps(lab, played, &mut answers);
        if !answers.is_empty() {
            let right = answers.iter().filter(|is_right| **is_right).count();
            lab.console.say(format!("You predicted {right} of {} correctly.", answers.len()));
        }
        lab.console.say("Summary:");
        played.narration.iter().for_each(|line| lab.console.tell(&line.text));
    }

    /// Draws the diagram step by step, each with its explanation. Records in `answers` whether each answer was correct.
    fn show_steps(&self, lab: &mut Lab, played: &Played, answers: &mut Vec<bool>) -> Option<()> {
        let mut picture = Picture::brief(&played.trace, usize::MAX, Names::default());
        let (slides, all) = (slides::of(&played.trace, &mut picture), std::mem::take(&mut picture.rows));
        for Slide { rows, heading, step, .. } in slides {
            if let Some(question) = step.question.as_ref().filter(|_| self.quiz) {
                answers.push(ask(lab, question)?);
            }
            picture.rows =
                if step.at.is_empty() && step.messages.is_empty() { vec![heading] } else { all[rows].to_vec() };
            terminal::draw(&picture, screen::width()).lines().for_each(|line| lab.console.tell(line));
            lab.console.say(format!("{} {}", step.what, step.why).trim_end());
            self.wait(lab)?;
        }
        Some(())
    }

    /// Waits for the next step; `None` if the user quits.
    fn wait(&self, lab: &mut Lab) -> Option<()> {
        if self.step {
            return lab.ask("").map(drop);
        }
        lab.console.say("");
        (!lab.console.is_reader_gone() && pause(self.pace.unwrap_or_default(), &lab.interrupted)).then_some(())
    }
}

/// Poses a quiz question, and returns whether the answer was correct.
fn ask(lab: &mut Lab, question: &Question) -> Option<bool> {
    let Question { text, choices, right, explanation } = question;
    let is_right = lab.choose(text, choices)? == *right;
    if is_right {
        lab.console.say_good(format!("Correct. {explanation}"));
    } else {
        lab.console.say(format!("No, the correct answer is {}. {explanation}", right + 1));
    }
    lab.console.say("");
    Some(is_right)
}
