//! Some neighbouring rows, in the bytes of one allocation. They exist only in memory, so their form may change.
//!
//! The tree knows the *low key* of a block: none of its keys is lower. A row has, in postcard:
//!
//! 1. how many first bytes its key has in common with the low key, and the rest of the key;
//! 2. its *body*: the form of the value, version and position, and the value's text.
//!
//! The form says which XML tags the text lacks, or that the value is large. A large value has an allocation of its own,
//! which watchers and answers share, and the row has its hash in place of the text.

use std::cmp::{Ordering, Reverse};
use std::ops::Range;
use std::sync::Arc;
use std::{iter, str};

use smol_str::SmolStr;
use xxhash_rust::xxh64::xxh64;

use crate::protocol::service::kv::KvEntry;
use crate::protocol::service::pieces::encode;
use crate::protocol::service::reply::Position;
use crate::protocol::types::Value;

/// A larger block is split. The first write after a snapshot copies the block, and the snapshot keeps the old one: larger
/// blocks would need less of a tree, but more memory for those copies.
const MOST_BYTES: usize = if cfg!(test) { 256 } else { 2048 };
/// A longer value is large.
const INLINE_BYTES: usize = MOST_BYTES / 4;
/// What a large value counts towards the size of a block. A copy of the block must count a reference to each.
const LARGE_BYTES: usize = MOST_BYTES / 8;

/// The tags around the text, by form. The last fits all values.
const TAGS: [(&str, &str); 3] = [("<string>", "</string>"), ("<int>", "</int>"), ("", "")];
/// The form of a large value.
const LARGE: u8 = TAGS.len() as u8;

/// The rows, in the order of their keys.
#[derive(Debug, Clone, Default)]
pub(super) struct Block {
    bytes: Arc<[u8]>,
    /// The large values, in the order of their rows.
    large: Option<Arc<Vec<Value>>>,
}

/// A key with its entry, where it lies.
#[derive(Debug, Clone, Copy)]
pub(in crate::protocol::service) struct Row<'a> {
    /// The key is these two together.
    common: &'a [u8],
    rest: &'a [u8],
    body: &'a [u8],
    large: Option<&'a Value>,
}

/// The row of a key, if it has one, and where it is or belongs.
pub(super) struct Found<'a> {
    pub(super) row: Option<Row<'a>>,
    pub(super) place: Place,
}

/// What a row has of a block's bytes and large values; nothing, if it does not exist.
pub(super) struct Place {
    bytes: Range<usize>,
    large: Range<usize>,
}

impl Block {
    pub(super) fn is_empty(&self) -> bool {
        self.bytes.is_empty()
    }

    /// Whether one is a copy of the other. A block that has copies does not change.
    pub(super) fn is_shared_with(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.bytes, &other.bytes)
    }

    fn large(&self) -> &[Value] {
        self.large.as_ref().map_or(&[], |large| large)
    }

    pub(super) fn rows<'a>(&'a self, low: &'a str) -> impl Iterator<Item = Row<'a>> {
        self.placed(low).map(|(row, _)| row)
    }

    fn placed<'a>(&'a self, low: &'a str) -> impl Iterator<Item = (Row<'a>, Place)> {
        let (mut unread, mut larger) = (&self.bytes[..], 0);
        iter::from_fn(move || {
            let begin = self.bytes.len() - unread.len();
            let common = low.as_bytes().get(..take_length(&mut unread)?)?;
            let (rest, body) = (take_bytes(&mut unread)?, take_bytes(&mut unread)?);
            let large = if body.first() == Some(&LARGE) { self.large().get(larger) } else { None };
            let before = larger;
            larger += usize::from(large.is_some());
            let place = Place { bytes: begin..self.bytes.len() - unread.len(), large: before..larger };
            Some((Row { common, rest, body, large }, place))
        })
    }

    /// Looks for a key that is not below the low key.
    pub(super) fn find<'a>(&'a self, low: &'a str, key: &str) -> Found<'a> {
        let (common, rest) = divide(low, key);
        let nothing = |bytes, large| Found { row: None, place: Place { bytes: bytes..bytes, large: large..large } };
        for (row, place) in self.placed(low) {
            match rank(row.common.len(), row.rest).cmp(&rank(common, rest)) {
                Ordering::Less => {}
                Ordering::Equal => return Found { row: Some(row), place },
                Ordering::Greater => return nothing(place.bytes.start, place.large.start),
            }
        }
        nothing(self.bytes.len(), self.large().len())
    }

    /// Replaces what [`Block::find`] has found for this key: by an entry with the hash of its row, or by nothing.
    pub(super) fn replace(&mut self, place: Place, low: &str, key: &str, entry: Option<(&KvEntry, u64)>) {
        let large = entry.map(|(entry, _)| &entry.value).filter(|value| value.as_str().len() > INLINE_BYTES);
        if large.is_some() || !place.large.is_empty() {
            Arc::make_mut(self.large.get_or_insert_default()).splice(place.large, large.cloned());
        }
        let mut bytes = Vec::with_capacity(self.bytes.len() + key.len() + 2 * INLINE_BYTES);
        if let Some((KvEntry { value, version, at }, digest)) = entry {
            let digest = digest.to_le_bytes();
            let (form, text) = if large.is_some() { (LARGE, &digest[..]) } else { without_tags(value.as_str()) };
            // A form, and three numbers of at most ten bytes each: they fit.
            let mut room = [0; 31];
            let head = postcard::to_slice(&(form, version, at), &mut room).unwrap_or_default();
            push_row(low, key, [head, text], &mut bytes);
        }
        match Arc::get_mut(&mut self.bytes) {
            Some(own) if bytes.len() == place.bytes.len() => own[place.bytes].copy_from_slice(&bytes),
            _ => {
                let row = bytes.len();
                bytes.extend_from_slice(&self.bytes[..place.bytes.start]);
                bytes.extend_from_within(..row);
                bytes.extend_from_slice(&self.bytes[place.bytes.end..]);
                self.bytes = Arc::from(&bytes[row..]);
            }
        }
    }

    /// Takes the second half of the rows off, if the block is too large. Returns it with its low key.
    pub(super) fn split(&mut self, low: &str) -> Option<(SmolStr, Self)> {
        if self.bytes.len() + self.large().len() * LARGE_BYTES <= MOST_BYTES {
            return None;
        }
        let half = Some(self.rows(low).count() / 2).filter(|half| *half > 0)?;
        let (first, place) = self.placed(low).nth(half)?;
        let (middle, mut bytes) = (first.key(), Vec::with_capacity(self.bytes.len()));
        self.rows(low).skip(half).for_each(|row| push_row(&middle, &row.key(), [row.body, &[]], &mut bytes));
        let block = |bytes: &[u8], large: &[Value]| Self {
            bytes: Arc::from(bytes),
            large: (!large.is_empty()).then(|| Arc::new(large.to_vec())),
        };
        let (lower, upper) = self.large().split_at(place.large.start);
        let second = block(&bytes, upper);
        *self = block(&self.bytes[..place.bytes.start], lower);
        Some((middle, second))
    }
}

/// How many first bytes a key has in common with the low key, and the rest of it.
fn divide<'a>(low: &str, key: &'a str) -> (usize, &'a [u8]) {
    let common = iter::zip(low.bytes(), key.bytes()).take_while(|(low, key)| low == key).count();
    (common, &key.as_bytes()[common..])
}

/// The order of divided keys: none is below the low key, so one that has more in common with it is lower.
const fn rank(common: usize, rest: &[u8]) -> (Reverse<usize>, &[u8]) {
    (Reverse(common), rest)
}

/// The form of a value that is not large, and its text.
fn without_tags(value: &str) -> (u8, &[u8]) {
    let strip =
        |(form, (open, close)): (u8, (&str, &str))| Some((form, value.strip_prefix(open)?.strip_suffix(close)?));
    let (form, text) = iter::zip(0.., TAGS).find_map(strip).unwrap_or_default();
    (form, text.as_bytes())
}

fn push_row(low: &str, key: &str, body: [&[u8]; 2], out: &mut Vec<u8>) {
    let (common, rest) = divide(low, key);
    encode(&common, out);
    push_bytes(&[rest], out);
    push_bytes(&body, out);
}

/// Appends the parts as postcard has one text.
fn push_bytes(parts: &[&[u8]], out: &mut Vec<u8>) {
    encode(&parts.iter().map(|part| part.len()).sum::<usize>(), out);
    parts.iter().for_each(|part| out.extend_from_slice(part));
}

#[inline]
fn take_length(bytes: &mut &[u8]) -> Option<usize> {
    // A search reads three lengths of each row, and most have one byte.
    let (length, rest) = match *bytes {
        [short @ ..0x80, rest @ ..] => (usize::from(*short), rest),
        _ => postcard::take_from_bytes(bytes).ok()?,
    };
    *bytes = rest;
    Some(length)
}

#[inline]
fn take_bytes<'a>(bytes: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = take_length(bytes)?;
    bytes.split_off(..length)
}

/// A block has only bytes that this file has written, so nothing here can fail.
impl<'a> Row<'a> {
    pub(in crate::protocol::service) fn key(&self) -> SmolStr {
        let (mut short, length) = ([0; 32], self.common.len() + self.rest.len());
        let Some(key) = short.get_mut(..length) else {
            return String::from_utf8([self.common, self.rest].concat()).unwrap_or_default().into();
        };
        key[..self.common.len()].copy_from_slice(self.common);
        key[self.common.len()..].copy_from_slice(self.rest);
        SmolStr::new(str::from_utf8(key).unwrap_or_default())
    }

    pub(in crate::protocol::service) fn version(&self) -> u64 {
        self.parts().0
    }

    /// The entry of the log that wrote it.
    pub(in crate::protocol::service) fn at(&self) -> Position {
        self.parts().1
    }

    /// The bytes of key and value.
    pub(in crate::protocol::service) fn bytes(&self) -> usize {
        self.common.len() + self.rest.len() + self.value().iter().map(|part| part.len()).sum::<usize>()
    }

    pub(in crate::protocol::service) fn entry(&self) -> KvEntry {
        let joined = || Value::new(str::from_utf8(&self.value().concat()).unwrap_or_default());
        let (version, at, _) = self.parts();
        KvEntry { value: self.large.map_or_else(joined, Value::clone), version, at }
    }

    /// Version, position, and the text or the hash.
    fn parts(&self) -> (u64, Position, &'a [u8]) {
        let ((_, version, at), text): ((u8, _, _), _) = postcard::take_from_bytes(self.body).unwrap_or_default();
        (version, at, text)
    }

    /// The value is these three together.
    fn value(&self) -> [&'a [u8]; 3] {
        match self.body.first().and_then(|form| TAGS.get(usize::from(*form))) {
            Some((open, close)) => [open.as_bytes(), self.parts().2, close.as_bytes()],
            None => [&[], self.large.map_or("", Value::as_str).as_bytes(), &[]],
        }
    }

    /// Appends key and entry in postcard, as a snapshot has them.
    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        let (version, at, _) = self.parts();
        push_bytes(&[self.common, self.rest], out);
        push_bytes(&self.value(), out);
        encode(&(version, at), out);
    }

    /// The hash of what [`Row::encode`] writes.
    pub(super) fn digest(self) -> u64 {
        if self.large.is_some() {
            return self.body.last_chunk().map_or(0, |digest| u64::from_le_bytes(*digest));
        }
        let mut bytes = Vec::with_capacity(self.bytes() + 40);
        self.encode(&mut bytes);
        xxh64(&bytes, 0)
    }

    /// The order of the keys, also of rows in different blocks.
    pub(super) fn order(&self, other: &Self) -> Ordering {
        if self.common == other.common {
            return self.rest.cmp(other.rest);
        }
        self.common.iter().chain(self.rest).cmp(other.common.iter().chain(other.rest))
    }

    /// Whether two rows of one key are equal. Equal hashes mean equal large values, as in the sum of the table.
    pub(super) fn has_entry_of(&self, other: &Self) -> bool {
        self.body == other.body
    }
}
