//! The replicated board.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use super::{Call, Model};
use crate::{Answer, Op, Post};

/// A board lists posts in the order in which they took effect, and never reuses an id.
///
/// The service assigns the ids, and clients learn them from responses. So an id that appears in no response belongs to
/// no post.
#[derive(Debug, Clone, Copy, Default)]
pub struct Board;

/// The posts on a board.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct Posts {
    posts: Vec<LivePost>,
    /// The ids that were certainly used.
    used: Arc<BTreeSet<String>>,
}

/// A post on the board. Its ID is unknown if the call that added it got no response and no listing has shown it yet.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct LivePost {
    id: Option<Arc<str>>,
    text: Arc<str>,
}

impl Model for Board {
    type State = Posts;

    fn initial(&self) -> Posts {
        Posts { posts: Vec::new(), used: Arc::default() }
    }

    fn step(&self, state: &Posts, call: &Call<'_>) -> Option<Posts> {
        match (call.op(), call.answer()) {
            (Op::Post { text }, answer) => {
                let id = match answer {
                    Some(Answer::Posted { id }) => Some(id.as_str()),
                    _ => None,
                };
                let mut after = state.clone();
                after.posts.push(LivePost { id: id.map(Arc::from), text: text.as_str().into() });
                if let Some(id) = id {
                    after.claim_id(id)?;
                }
                Some(after)
            }
            (Op::List, Some(Answer::Listed { posts })) => state.after_listing(posts),
            (Op::List, _) => Some(state.clone()),
            (Op::Modify { id, .. } | Op::DeletePost { id }, Some(Answer::Absent)) => {
                state.index_of(id).is_none().then(|| state.clone())
            }
            (Op::Modify { id, text }, _) => {
                let at = state.index_of(id)?;
                let mut after = state.clone();
                after.posts.get_mut(at)?.text = text.as_str().into();
                Some(after)
            }
            (Op::DeletePost { id }, _) => {
                let at = state.index_of(id)?;
                let mut after = state.clone();
                after.posts.remove(at);
                Some(after)
            }
            _ => None,
        }
    }

    fn leads_to(&self, state: &Posts, read: &Call<'_>) -> bool {
        let Some(Answer::Listed { posts }) = read.answer() else { return true };
        let is_like = |(live, shown): (&LivePost, &Post)| live.is_like(shown);
        posts.len() >= state.posts.len() && state.posts.iter().zip(posts).all(is_like)
    }
}

impl LivePost {
    /// Whether this post may be the one that a listing of the board shows as `shown`.
    fn is_like(&self, shown: &Post) -> bool {
        *self.text == *shown.text && self.id.as_ref().is_none_or(|id| **id == *shown.id)
    }
}

impl Posts {
    /// The index of the post with this id.
    fn index_of(&self, id: &str) -> Option<usize> {
        self.posts.iter().position(|post| post.id.as_deref() == Some(id))
    }

    /// Marks an id as used; `None` if it already is.
    fn claim_id(&mut self, id: &str) -> Option<()> {
        (!self.used.contains(id)).then(|| _ = Arc::make_mut(&mut self.used).insert(id.to_owned()))
    }

    /// The state after a listing has returned these posts, and so revealed their ids; `None` if the listing contradicts
    /// the state.
    fn after_listing(&self, shown: &[Post]) -> Option<Self> {
        if shown.len() != self.posts.len() {
            return None;
        }
        let mut after = self.clone();
        for (at, shown) in shown.iter().enumerate() {
            let live = after.posts.get_mut(at).filter(|live| live.is_like(shown))?;
            if live.id.is_none() {
                live.id = Some(shown.id.as_str().into());
                after.claim_id(&shown.id)?;
            }
        }
        Some(after)
    }
}

impl fmt::Display for Posts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "it shows [")?;
        for (at, LivePost { id, text }) in self.posts.iter().enumerate() {
            let id = id.as_deref().unwrap_or("?");
            write!(f, "{}{id:?}: {text:?}", if at > 0 { ", " } else { "" })?;
        }
        write!(f, "]")?;
        let gone: Vec<&String> = self.used.iter().filter(|id| self.index_of(id).is_none()).collect();
        if gone.is_empty() { Ok(()) } else { write!(f, ", with {gone:?} deleted") }
    }
}
