//! Describes the election's messages for traces.

use std::borrow::Cow;

use super::{Answer, Heartbeat, Message, TextbookKind};
use crate::description::Description;
use crate::description::notes::TAKES_OVER;
use crate::log::trace::format_epoch;

impl Message {
    pub(crate) fn about(&self, name: &'static str) -> Description {
        match self {
            Self::Election(election) => Description {
                counter: Some(election.rank.counter),
                accepted: election.rank.epoch,
                note: election.forced.then_some(Cow::Borrowed("forced")),
                ..Description::new(name, None)
            },
            Self::Answer(answer) => {
                let note = match (answer.coordinator, answer.ok) {
                    (Some(_), _) => Cow::Borrowed("a coordinator exists"),
                    (None, Some(node)) => format!("{TAKES_OVER}, {node} takes over").into(),
                    (None, None) => Cow::Borrowed("yields"),
                };
                Description::new(name, answer.coordinator).with_note(note)
            }
            Self::Coordinator(announcement) | Self::Resign(announcement) => {
                Description::new(name, Some(announcement.epoch))
            }
            Self::Textbook(message) => {
                let name = match message.kind {
                    TextbookKind::Election => "textbook.election",
                    TextbookKind::Ok => "textbook.ok",
                    TextbookKind::Won => "textbook.won",
                    TextbookKind::Alive => "textbook.alive",
                };
                Description::new(name, None)
            }
            Self::Heartbeat(beat) => {
                let hears: Vec<String> = beat.hears.iter().map(ToString::to_string).collect();
                Description::new(name, beat.coordinator).with_note(format!("receives from {}", hears.join(", ")))
            }
        }
    }

    pub(crate) fn in_full(&self) -> String {
        match self {
            Self::Election(election) => {
                let forced = if election.forced { ", forced" } else { "" };
                format!("Election({}{forced})", election.number)
            }
            Self::Answer(Answer { number, ok, coordinator }) => {
                let what = match (ok, coordinator) {
                    (Some(node), _) => format!("ok, {node} takes over"),
                    (None, Some(epoch)) => format!("{epoch} coordinates"),
                    (None, None) => "yields".to_owned(),
                };
                format!("Answer({number}, {what})")
            }
            Self::Coordinator(announcement) => format!("Coordinator({})", announcement.epoch),
            Self::Heartbeat(Heartbeat { rank, coordinator, hears, asks, .. }) => {
                let hears: Vec<String> = hears.iter().map(ToString::to_string).collect();
                let asks = if *asks { ", reply requested" } else { "" };
                let (counter, known) = (rank.counter, format_epoch(*coordinator));
                format!("Heartbeat(length {counter}, coordinator {known}, receives from {}{asks})", hears.join(" "))
            }
            Self::Resign(announcement) => format!("Resign({})", announcement.epoch),
            Self::Textbook(message) => format!("Textbook({:?}, switch {})", message.kind, message.switches),
        }
    }
}
