//! The strong board, which is in the replicated log, and the eventual board, which each node serves alone.

use synod_api::board::{self as strong, BoardRow, PostRow};
use synod_api::eventual::{self, EntryRow, ListOptions};
use synod_api::pages::all_rows;

use crate::failover::Effect;
use crate::{Client, Result, Watch};

/// A post on the strong board.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Post {
    /// The post's ID, which is never reused.
    pub id: u64,
    /// The post's text.
    pub text: String,
}

/// A change of the strong board.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct PostEvent {
    /// The post's ID.
    pub id: u64,
    /// The new text; `None` if the post was deleted.
    pub text: Option<String>,
    /// The revision of the change.
    pub revision: u64,
}

/// A post on the eventual board.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct EventualPost {
    /// The post's ID: a logical clock and a node, such as `1.8002`.
    pub id: String,
    /// The post's text.
    pub text: String,
}

/// The strong board.
impl Client {
    /// Adds a post, and returns its ID.
    pub fn post(&self, text: &str) -> Result<u64> {
        Ok(self.write::<strong::Post, _>(|options| (text, options))?.id.unwrap_or(0))
    }

    /// Replaces the text of a post.
    pub fn modify_post(&self, id: u64, text: &str) -> Result<()> {
        self.write::<strong::Modify, _>(|options| (id, text, options)).map(drop)
    }

    /// Deletes a post.
    pub fn delete_post(&self, id: u64) -> Result<()> {
        self.write::<strong::Delete, _>(|options| (id, options)).map(drop)
    }

    /// Returns all posts of one revision, in order.
    pub fn posts(&self) -> Result<Vec<Post>> {
        let rows = all_rows(|start| self.read::<strong::List, _>(|options| (start.options(options),)))?;
        Ok(rows.into_iter().map(|PostRow { id, text, .. }| Post { id, text }).collect())
    }

    /// Watches the board for changes after a revision. To miss no change, get the revision from [`Client::revision`]
    /// before listing with [`Client::posts`].
    pub fn watch_posts(&self, revision: u64) -> Watch<PostEvent> {
        Watch::new(self, revision, |caller, position, wait| {
            let watched = caller.poll::<strong::Watch, _>(wait, |wait_ms| (position, wait_ms))?;
            let event = |BoardRow { id, text, counter, .. }| Ok(PostEvent { id, text, revision: counter });
            let position = watched.position.unwrap_or_else(|| watched.next.to_string());
            Ok((watched.events.into_iter().map(event).collect(), position))
        })
    }
}

/// The eventual board. Its writes have no request IDs, so a lost response is an indefinite error. After a failover, the
/// next node may not have a recent post yet.
impl Client {
    /// Adds a post, and returns its ID.
    pub fn post_eventually(&self, text: &str) -> Result<String> {
        Ok(self.caller().call::<eventual::Post, _>(Effect::Unrepeatable, |_| (text,))?.id.to_string())
    }

    /// Replaces the text of a post.
    pub fn modify_eventual_post(&self, id: &str, text: &str) -> Result<()> {
        self.caller().call::<eventual::Modify, _>(Effect::Unrepeatable, |_| (id, text)).map(drop)
    }

    /// Deletes a post.
    pub fn delete_eventual_post(&self, id: &str) -> Result<()> {
        self.caller().call::<eventual::Delete, _>(Effect::Unrepeatable, |_| (id,)).map(drop)
    }

    /// Returns the posts that one node has, in the order of their IDs.
    pub fn eventual_posts(&self) -> Result<Vec<EventualPost>> {
        let (mut caller, mut posts) = (self.caller(), Vec::<EventualPost>::new());
        loop {
            let options = ListOptions { after: posts.last().map(|post| post.id.clone()), ..ListOptions::default() };
            let page = caller.call::<eventual::List, _>(Effect::Read, |_| (&options,))?;
            if page.is_empty() {
                return Ok(posts);
            }
            let post = |EntryRow { id, text, .. }| EventualPost { id: id.to_string(), text: text.unwrap_or_default() };
            posts.extend(page.into_iter().map(post));
        }
    }
}
