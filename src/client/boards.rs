//! The strong board, which is in the replicated log, and the eventual board, which each node serves alone.

use synod_api::board::{self as strong, BoardRow, PostRow};
use synod_api::calls::ReadOptions;
use synod_api::eventual::{self, EntryRow, ListOptions};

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

    /// Returns all posts, in order.
    pub fn posts(&self) -> Result<Vec<Post>> {
        all_pages(|last: Option<&Post>| {
            let after = last.map(|post| post.id.to_string());
            let page = self.read::<strong::List, _>(|options| (ReadOptions { after: after.clone(), ..options },))?;
            Ok(page.into_iter().map(|PostRow { id, text, .. }| Post { id, text }).collect())
        })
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
        let mut caller = self.caller();
        all_pages(|last: Option<&EventualPost>| {
            let options = ListOptions { after: last.map(|post| post.id.clone()), ..ListOptions::default() };
            let page = caller.call::<eventual::List, _>(Effect::Read, |_| (&options,))?;
            let post = |EntryRow { id, text, .. }| EventualPost { id: id.to_string(), text: text.unwrap_or_default() };
            Ok(page.into_iter().map(post).collect())
        })
    }
}

fn all_pages<T>(mut page_after: impl FnMut(Option<&T>) -> Result<Vec<T>>) -> Result<Vec<T>> {
    let mut all = Vec::new();
    loop {
        let page = page_after(all.last())?;
        if page.is_empty() {
            return Ok(all);
        }
        all.extend(page);
    }
}
