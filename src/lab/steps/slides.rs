//! Groups the steps of single-decree Paxos as a lecture's slides do: a broadcast with what leads to it, then its responses
//! with what follows from them. Ballots that only repeat a failure share one slide.

use std::collections::BTreeSet;
use std::ops::Range;

use super::Step;
use crate::diagram::{Delivery, Mark, Picture, Row, Shape, Tone};
use crate::rules::AGREEMENT;
use crate::trace::{Event, Name, Trace};

/// Consecutive rows of a picture that are shown at once.
#[derive(Debug, Clone)]
pub struct Slide {
    /// The diagram's rows that the slide covers.
    pub rows: Range<usize>,
    /// The first row, with the label, tone and emphasis of the whole slide.
    pub heading: Row,
    /// The step that the slide shows.
    pub step: Step,
    /// Whether two values are chosen or learned by the end of this slide.
    pub has_disagreed: bool,
    /// Whether it stands for several futile ballots.
    is_folded: bool,
}

/// Groups the rows of a picture into slides, and stores the index of each row's slide in the picture.
#[must_use]
pub fn of(trace: &Trace, picture: &mut Picture) -> Vec<Slide> {
    let deck = Deck { trace, picture, steps: super::of(trace, picture) };
    let mut groups: Vec<Range<usize>> = Vec::new();
    for row in 0..picture.rows.len() {
        match groups.last_mut().filter(|group| deck.continues(group, row)) {
            Some(group) => group.end += 1,
            None => groups.push(row..row + 1),
        }
    }
    let mut slides = Vec::from_iter(groups.into_iter().map(|rows| deck.slide(rows)));
    deck.fold_retries(&mut slides);
    picture.steps = slides.iter().enumerate().flat_map(|(at, slide)| slide.rows.clone().map(move |_| at)).collect();
    slides
}

/// Draws the repeated rounds of a lone proposer as one row, as their slide shows them. Afterwards the row indexes in
/// `slides` are invalid. Competing proposers keep their rows, because each one's messages are the reason for the
/// other's next round.
pub fn fold_rows(trace: &Trace, picture: &mut Picture, slides: &[Slide]) {
    for slide in slides.iter().rev().filter(|slide| slide.is_folded) {
        let rows = &picture.rows[slide.rows.clone()];
        let first = &trace.events[rows[0].first];
        let proposer = |row: &Row| trace.events[row.first].ballot().map(|(_, owner)| owner);
        if rows.iter().all(|row| proposer(row) == first.node) {
            let shape =
                Shape::Marks(Mark::Begins, Vec::from_iter(picture.nodes.iter().position(|&it| Some(it) == first.node)));
            let (label, events) = (format!("{} fail in the same way", slide.heading.label), slide.step.events.clone());
            let row = Row { shape, label, events, is_key: false, ..slide.heading.clone() };
            picture.rows.splice(slide.rows.clone(), [row]);
            picture.steps.drain(slide.rows.start + 1..slide.rows.end);
        }
    }
}

/// [`fold_rows`] for a picture that is shown without its slides.
pub fn fold(trace: &Trace, picture: &mut Picture) {
    let slides = of(trace, picture);
    fold_rows(trace, picture, &slides);
    picture.steps.clear();
}

struct Deck<'a> {
    trace: &'a Trace,
    picture: &'a Picture,
    steps: Vec<Step>,
}

impl Deck<'_> {
    fn event(&self, row: usize) -> &Event {
        &self.trace.events[self.picture.rows[row].first]
    }

    fn has_messages(&self, row: usize) -> bool {
        !self.picture.rows[row].arrows().is_empty()
    }

    fn continues(&self, group: &Range<usize>, row: usize) -> bool {
        let (last, event) = (self.event(row - 1), self.event(row));
        let questions = self.steps[group.start..=row].iter().filter(|step| step.question.is_some()).count();
        let is_same_ballot = event.about.instance.is_some() && last.ballot() == event.ballot();
        // Each call of a client that acts as the proposer is a step already.
        let may_group = questions < 2 && !self.picture.has_client();
        may_group
            && match (last.name(), event.name()) {
                (Name::Propose, Name::Proposing) | (Name::Decided, Name::Answered) => {
                    event.node.is_some_and(|node| self.steps[row - 1].at.contains(&node))
                }
                (Name::Proposing, Name::Prepare) => is_same_ballot,
                (Name::Accepted | Name::Commit | Name::Decided | Name::Answered, Name::Decided) => true,
                (before, name) => before == name && is_same_ballot && self.has_messages(row),
            }
    }

    fn slide(&self, rows: Range<usize>) -> Slide {
        let (all, steps) = (&self.picture.rows[rows.clone()], &self.steps[rows.clone()]);
        let main = rows.clone().position(|row| self.has_messages(row)).unwrap_or(0);
        let mut heading = Row { shape: all[0].shape.clone(), ..all[main].clone() };
        heading.is_key = all.iter().any(|row| row.is_key);
        heading.quorum = all.iter().find_map(|row| row.quorum.clone());
        if all.iter().any(|row| !row.arrows().is_empty() && row.label != heading.label) {
            let event = self.event(rows.start + main);
            let ballot = self.picture.names.relabel(event.about.ballot.as_deref().unwrap_or_default());
            heading.label = format!("{} {ballot}", event.title());
        }
        let is_decided = |at: usize| all[at].tone == Tone::Promise && all[..at].iter().any(|row| row.quorum.is_some());
        let what = steps.iter().enumerate().map(|(at, step)| match step.messages.first() {
            Some(message) if message.fate == Delivery::Held && at > main => {
                let receivers = Vec::from_iter(step.messages.iter().map(|message| message.to));
                format!("It is held back from {}.", self.picture.names.list(&receivers))
            }
            Some(message) if message.fate == Delivery::Arrives && is_decided(at) => {
                let senders = Vec::from_iter(step.messages.iter().map(|message| message.from));
                format!("The proposer no longer needs a response from {}.", self.picture.names.list(&senders))
            }
            // The Prepare names the new ballot.
            None if at + 1 == main => String::new(),
            _ => step.what.clone(),
        });
        let step = Step {
            what: sentences(what),
            why: sentences(steps.iter().map(|step| step.why.clone())),
            lecture: Vec::from_iter(BTreeSet::from_iter(steps.iter().flat_map(|step| step.lecture.clone()))),
            at: steps[main].at.clone(),
            messages: steps.iter().flat_map(|step| step.messages.clone()).collect(),
            question: steps.iter().find_map(|step| step.question.clone()),
            events: steps.iter().flat_map(|step| step.events.clone()).collect(),
            ..steps[steps.len() - 1].clone()
        };
        let violations = &self.picture.violations;
        if violations.iter().any(|it| step.events.contains(&it.at)) {
            heading.tone = Tone::Reject;
        }
        let is_shown =
            |at| self.picture.earlier.contains(at) || self.steps[..rows.end].iter().any(|it| it.events.contains(at));
        let has_disagreed = violations.iter().any(|it| *it.rule == AGREEMENT && is_shown(&it.at));
        Slide { rows, heading, step, has_disagreed, is_folded: false }
    }

    /// Replaces each run of retries in which no node accepts anything, up to the last retry, with one slide.
    fn fold_retries(&self, slides: &mut Vec<Slide>) {
        let name = |slide: &Slide| self.event(slide.rows.start).name();
        let is_futile = |slide: &Slide, before: &Slide| {
            use Name::{Accept, Prepare, Promise, Proposing, Reject};
            let mut nodes = slide.step.nodes.iter().zip(&before.step.nodes);
            matches!(name(slide), Proposing | Prepare | Promise | Accept | Reject)
                && nodes.all(|(now, before)| now.accepted_ballot == before.accepted_ballot)
        };
        let mut at = 1;
        while at < slides.len() {
            let run = (at..slides.len()).take_while(|&it| is_futile(&slides[it], &slides[it - 1]));
            let retries = Vec::from_iter(run.filter(|&it| name(&slides[it]) == Name::Proposing));
            if let [first, _, .., last] = retries[..] {
                let proposers = BTreeSet::from_iter(
                    retries.iter().rev().skip(1).flat_map(|&it| self.event(slides[it].rows.start).node),
                );
                let (proposers, count) = (self.picture.names.list(&Vec::from_iter(proposers)), retries.len() - 1);
                let mut slide = self.slide(slides[first].rows.start..slides[last].rows.start);
                let (shape, label) = (Shape::Marks(Mark::Other, Vec::new()), format!("{count} more ballots"));
                let (tone, why) = if self.picture.rows[slide.rows.clone()].iter().any(|row| row.tone == Tone::Reject) {
                    (Tone::Reject, "succeeds only with a majority that no higher ballot reaches first")
                } else {
                    (Tone::Prepare, "succeeds only if a majority responds")
                };
                slide.heading = Row { shape, label, tone, is_key: true, quorum: None, ..slide.heading };
                let (lecture, at, messages, question) = Default::default();
                let what = format!("{count} more ballots of {proposers} follow. Meanwhile no node accepts a value.");
                let why = format!("Paxos is always safe, but a ballot {why}.");
                slide.step = Step { what, why, lecture, at, messages, question, ..slide.step };
                slides.splice(first..last, [Slide { is_folded: true, ..slide }]);
            }
            at += 1;
        }
    }
}

/// Joins the distinct sentences.
fn sentences(all: impl Iterator<Item = String>) -> String {
    let mut seen = BTreeSet::from([String::new()]);
    Vec::from_iter(all.filter(|text| seen.insert(text.clone()))).join(" ")
}
