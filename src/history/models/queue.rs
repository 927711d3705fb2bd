//! A queue with acknowledgement and redelivery.

use std::fmt;

use super::lock::{lasts_until_ns, may_have_expired};
use super::{Call, Model, Monotonic};
use crate::{Answer, Op, Post};

/// A queue delivers its first unclaimed item, to one consumer at a time.
///
/// The consumer holds the item at least for the TTL from the invocation of its call. After that the item may be
/// redelivered, or not yet: no client observes the moment. If the service leaves the caller waiting, the operation's
/// outcome is unknown. An item taken with unknown outcome may be redelivered at any time.
#[derive(Debug, Clone, Copy, Default)]
pub struct Queue;

/// The items of a queue, in order.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct Items {
    items: Vec<Item>,
    /// The token of the last delivery.
    token: Monotonic,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct Item {
    /// The item's id; `None` if the enqueue has an unknown outcome and no client has taken the item.
    id: Option<String>,
    value: String,
    taken: Option<Taken>,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct Taken {
    token: Monotonic,
    /// The earliest time at which the item may be delivered again.
    lasts_until_ns: u64,
}

impl Model for Queue {
    type State = Items;

    fn initial(&self) -> Items {
        Items { items: Vec::new(), token: Monotonic::Is(0) }
    }

    fn step(&self, state: &Items, call: &Call<'_>) -> Option<Items> {
        let mut after = state.clone();
        match (call.op(), call.answer()) {
            (Op::Enqueue { value, .. }, answer) => {
                let id = if let Some(Answer::Posted { id }) = answer { Some(id.clone()) } else { None };
                after.items.push(Item { id, value: value.clone(), taken: None });
            }
            (Op::Take { .. }, Some(Answer::Busy)) => {
                return state.items.iter().all(|item| item.taken.is_some()).then(|| state.clone());
            }
            (Op::Take { ttl_ms, .. }, answer) => {
                let reported =
                    if let Some(Answer::Taken { item, token }) = answer { Some((item, *token)) } else { None };
                let is_known = |post: &Post| state.items.iter().any(|item| item.id.as_ref() == Some(&post.id));
                let is_it = |item: &Item| match reported {
                    Some((post, _)) if is_known(post) => item.id.as_ref() == Some(&post.id),
                    Some((post, _)) => item.id.is_none() && item.value == post.text,
                    None => item.taken.is_none(),
                };
                // A take may skip only items that are claimed. Their claims may have expired, but the model need not
                // assume so.
                let at = after.items.iter().position(|item| is_it(item) || item.taken.is_none())?;
                let item = after.items.get_mut(at).filter(|item| is_it(item))?;
                if item.taken.as_ref().is_some_and(|taken| !may_have_expired(taken.lasts_until_ns, call)) {
                    return None;
                }
                after.token = state.token.next(reported.map(|(_, token)| token))?;
                item.id = reported.map_or_else(|| item.id.take(), |(post, _)| Some(post.id.clone()));
                let lasts_until_ns = lasts_until_ns(call, if reported.is_some() { *ttl_ms } else { 0 });
                item.taken = Some(Taken { token: after.token, lasts_until_ns });
            }
            (Op::Acknowledge { token, .. }, answer) => {
                // A take of unknown outcome returned no token, so it cannot be acknowledged.
                let has = |item: &Item| item.taken.as_ref().is_some_and(|taken| taken.token == Monotonic::Is(*token));
                let at = after.items.iter().position(has);
                match (at, answer) {
                    (Some(at), Some(Answer::NotHeld)) => {
                        let taken = after.items[at].taken.take()?;
                        return may_have_expired(taken.lasts_until_ns, call).then_some(after);
                    }
                    (None, Some(Answer::NotHeld)) => {}
                    (at, _) => _ = after.items.remove(at?),
                }
            }
            _ => return None,
        }
        Some(after)
    }
}

impl fmt::Display for Items {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "it has [")?;
        for (at, Item { id, value, taken }) in self.items.iter().enumerate() {
            write!(f, "{}{:?}: {value:?}", if at > 0 { ", " } else { "" }, id.as_deref().unwrap_or("?"))?;
            if let Some(Taken { token, lasts_until_ns }) = taken {
                write!(f, " taken with token {token}, until at least {} ms", lasts_until_ns / 1_000_000)?;
            }
        }
        write!(f, "], and the last token is {}", self.token)
    }
}
