//! The guided tour. The page and the shell's `tutorial` both play [`SCENES`] on the simulator, so every state that they
//! show comes from the real protocol, or from a mutant of the museum.

pub(super) mod page;
mod scenes;

pub(crate) use scenes::{NEXT, SCENES};
use synod::sim::manual::{Choice, Session, Setup, View};
use synod::sim::{Protocol, museum};

/// One idea: a situation, a prediction, and what really happens.
#[derive(Debug)]
pub(crate) struct Scene {
    pub(crate) title: &'static str,
    protocol: Protocol,
    /// The exhibit whose mistake the nodes make.
    pub(crate) mistake: Option<&'static str>,
    /// Whether ballots have been introduced by now.
    pub(crate) shows_ballots: bool,
    pub(crate) text: &'static str,
    pub(crate) question: &'static str,
    pub(crate) choices: &'static [&'static str],
    /// The index of the right choice.
    pub(crate) right: usize,
    /// The first leads to the question; the others answer it.
    steps: &'static [Step],
    pub(crate) lesson: &'static str,
}

/// One picture of a scene. Its choices are those of the explorer, separated by `; `.
#[derive(Debug)]
struct Step {
    caption: &'static str,
    /// Whether it first repeats the scene so far on correct nodes.
    corrects: bool,
    /// Choices whose messages would distract.
    undrawn: &'static [&'static str],
    drawn: &'static str,
}

/// Something to try after the tour.
pub(crate) struct Suggestion {
    pub(crate) text: &'static str,
    pub(crate) command: &'static str,
    path: &'static str,
}

/// A step that has been played.
pub(crate) struct Frame {
    pub(crate) caption: &'static str,
    pub(crate) view: View,
    drawn: Vec<Choice>,
}

impl Scene {
    /// The picture for the question, and those that answer it.
    pub(crate) fn play(&self) -> Result<(Frame, Vec<Frame>), String> {
        let mistake = self.mistake.map(museum::find).transpose()?;
        let mut session = Session::new(Setup::new(self.protocol, 3)?.with_mistake(mistake)?);
        let mut frames = self.steps.iter().map(|step| step.play(&mut session));
        Ok((frames.next().ok_or("a scene has no steps")??, frames.collect::<Result<_, _>>()?))
    }
}

impl Step {
    fn play(&self, session: &mut Session) -> Result<Frame, String> {
        if self.corrects {
            *session = session.with_mistake(None)?.0;
        }
        let parse = |text: &str| text.split_terminator("; ").map(str::parse).collect::<Result<Vec<Choice>, _>>();
        let (undrawn, drawn) = (parse(&self.undrawn.join("; "))?, parse(self.drawn)?);
        undrawn.iter().chain(&drawn).try_for_each(|choice| session.choose(choice.clone()))?;
        Ok(Frame { caption: self.caption, view: session.view(), drawn })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scenes_end_as_their_lessons_say_and_only_mistakes_break_agreement() {
        let learned = [
            "blue blue blue",
            "red - blue",
            "red red red",
            "- - blue",
            "red - red",
            "- red red",
            "blue blue blue",
            "- - -",
        ];
        for (scene, expected) in SCENES.iter().zip(learned) {
            let (question, frames) = scene.play().unwrap();
            let nodes = &frames.last().unwrap().view.nodes;
            let learned: Vec<_> = nodes.iter().map(|node| node.acceptor.decided.as_deref().unwrap_or("-")).collect();
            assert_eq!(learned.join(" "), expected, "{}", scene.title);
            assert!(question.view.conflict.is_none() && scene.right < scene.choices.len());
            assert_eq!(frames.iter().any(|frame| frame.view.conflict.is_some()), scene.mistake.is_some());
            assert!(frames.iter().all(|frame| frame.view.violation.is_none() || frame.view.mistake.is_some()));
        }
    }
}
