//! Plans the writes of queue items and posts.
//!
//! A step that no earlier run of this import has completed is always written. An import that has failed halfway
//! writes nothing else, because a worker may have finished its first items. Repeating a complete import writes the items
//! and posts that are gone from the cluster. A step with a forgotten outcome is written unless its values are present.

use std::collections::HashMap;
use std::hash::Hash;

use synod::protocol::service::txn;
use synod::protocol::types::Value;

use super::input::Input;
use super::multicall::batches;
use super::plan::Size;
use super::progress::Progress;
use crate::admin::export::{items, posts};
use crate::cluster::caller::Caller;
use crate::cluster::failed::Failed;

/// The write of one step.
pub(super) enum Append<'a> {
    Item { queue: &'a str, value: &'a Value },
    Posts(Vec<&'a String>),
}

/// Returns the missing writes in order, each with the index of its step, and the size of the board. It lists only the
/// kinds of data in the input, so that a user needs no access to the others.
pub(super) fn missing<'a>(
    caller: &mut Caller,
    input: &'a Input,
    progress: &Progress,
) -> Result<(Vec<(usize, Append<'a>)>, Size), Failed> {
    let (mut missing, mut step) = (Vec::new(), 0);
    let (mut present, mut board) = (Present(HashMap::new()), Size::default());
    if !input.posts.is_empty() {
        posts(caller, None, |post| {
            board.add(post.text.len() as u64);
            present.add_if(post.counter <= progress.revision, post.text);
            Ok(())
        })?;
    }
    for mut batch in batches(input.posts.iter(), txn::MOST, |post| post.len()) {
        if step < progress.possible_steps {
            batch.retain(|post| !present.take(post));
        }
        missing.extend((!batch.is_empty()).then_some((step, Append::Posts(batch))));
        step += 1;
    }

    // Items come last, because only the outcome of an item's write bounds the IDs of the earlier ones.
    for (queue, values) in &input.queues {
        let mut present = Present(HashMap::new());
        if step < progress.possible_steps {
            items(caller, queue, None, |item| {
                present.add_if(item.id <= progress.item_id, item.value);
                Ok(())
            })?;
        }
        for value in values {
            if step >= progress.possible_steps || !present.take(value) {
                missing.push((step, Append::Item { queue, value }));
            }
            step += 1;
        }
    }

    let is_new = |(index, _): &(usize, Append<'_>)| *index >= progress.done_steps;
    if missing.iter().any(is_new) {
        missing.retain(is_new);
    } else {
        // A repeated write takes the index after the last step, so that its request ID shows that all steps are complete.
        for (index, _) in &mut missing {
            *index = step;
        }
    }
    Ok((missing, board))
}

/// How often each value occurs among the items or posts that an earlier run may have written.
struct Present<T>(HashMap<T, u64>);

impl<T: Eq + Hash> Present<T> {
    fn add_if(&mut self, is_early_enough: bool, value: T) {
        if is_early_enough {
            *self.0.entry(value).or_default() += 1;
        }
    }

    /// Removes one occurrence, and returns whether there was one.
    fn take(&mut self, value: &T) -> bool {
        let Some(count @ 1..) = self.0.get_mut(value) else { return false };
        *count -= 1;
        true
    }
}
