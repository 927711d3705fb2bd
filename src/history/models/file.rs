//! A file of the file service.

use std::fmt;
use std::sync::Arc;

use super::{Call, Model};
use crate::{Answer, Op};

/// A file can be created, extended, read as a whole, and deleted.
#[derive(Debug, Clone, Copy, Default)]
pub struct TextFile;

/// The content of a file, if it exists. Shared, because a search keeps many states.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct Text(Option<Arc<str>>);

impl Model for TextFile {
    type State = Text;

    fn initial(&self) -> Text {
        Text(None)
    }

    fn step(&self, state: &Text, call: &Call<'_>) -> Option<Text> {
        match (call.op(), call.answer(), &state.0) {
            (Op::Create { .. }, Some(Answer::Exists), Some(_)) => Some(state.clone()),
            (Op::Create { .. }, Some(Answer::Done) | None, None) => Some(Text(Some(Arc::from("")))),
            (Op::Append { text, .. }, Some(Answer::Done) | None, Some(before)) => {
                Some(Text(Some([before, text.as_str()].concat().into())))
            }
            (Op::DeleteFile { .. }, Some(Answer::Done) | None, Some(_)) => Some(Text(None)),
            (Op::ReadFile { .. }, Some(Answer::Content { text }), Some(content)) => {
                (**content == **text).then(|| state.clone())
            }
            (Op::ReadFile { .. }, None, _) | (_, Some(Answer::Absent), None) => Some(state.clone()),
            _ => None,
        }
    }

    fn leads_to(&self, state: &Text, read: &Call<'_>) -> bool {
        match (&state.0, read.answer()) {
            (Some(_), Some(Answer::Absent)) => false,
            (Some(before), Some(Answer::Content { text })) => text.starts_with(&**before),
            _ => true,
        }
    }
}

impl fmt::Display for Text {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0 {
            Some(text) => write!(f, "it holds {text:?}"),
            None => write!(f, "it does not exist"),
        }
    }
}
