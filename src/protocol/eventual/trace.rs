//! Describes the eventual board's messages and records for traces.

use super::Message;
use super::state::{Operation, Record};
use crate::description::{Description, notes};

/// The length at which traces truncate text.
const MAX_TEXT_CHARS: usize = 60;

impl Message {
    pub(crate) fn about(&self, name: &'static str) -> Description {
        match self {
            Self::Spread(spread) => describe_operation(name, &spread.operation),
            Self::Have(have) => Description::named(name, format!("covers {}", have.versions)),
            Self::Ask(ask) => {
                let what = if ask.whole { "the full state" } else { "missing operations" };
                Description::named(name, format!("requests {what}, covers {}", ask.have.versions))
            }
            Self::Tell(tell) => {
                let operations = Some(tell.operations.len() as u64);
                let (whole, more) = (
                    if tell.whole { "the full state" } else { "missing operations" },
                    if tell.more { ", more follow" } else { "" },
                );
                Description { entries: operations, ..Description::named(name, format!("sends {whole}{more}")) }
            }
        }
    }
}

impl Record {
    pub(crate) fn about(&self) -> Description {
        match self.put.as_slice() {
            [only] => describe_operation("eventual.stands", only),
            put => Description {
                entries: Some(put.len() as u64),
                ..Description::named(
                    "eventual.stands",
                    format!("{} removed, covers {}", self.gone.len(), self.versions),
                )
            },
        }
    }
}

fn describe_operation(name: &'static str, Operation { id, stamp, text }: &Operation) -> Description {
    let what = match text {
        None => format!("{stamp}{}{id}", notes::DELETES),
        Some(_) if id == stamp => format!("{id} is posted"),
        Some(_) => format!("{stamp} modifies {id}"),
    };
    let text = text.as_ref().map(|text| format!(": {}", truncate(text))).unwrap_or_default();
    Description { entry: Some(*id), stamp: Some(*stamp), ..Description::named(name, what + &text) }
}

fn truncate(text: &str) -> String {
    match text.char_indices().nth(MAX_TEXT_CHARS) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}
