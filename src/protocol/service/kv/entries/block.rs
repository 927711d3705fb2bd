//! A block: adjacent rows packed into one allocation. Blocks exist only in memory, so their format may change.
//!
//! The tree stores the *low key* of a block, a lower bound on its keys. A block contains the *heads* of all rows,
//! followed by the text of their values, so a search reads only a few cache lines. A head contains, in postcard:
//!
//! 1. the length of the prefix that its key shares with the low key, and the rest of the key;
//! 2. the length of its text;
//! 3. its *details*: the form of the value, version and position, and the row's hash unless the value is short.
//!
//! The form records which XML tags were stripped from the text, or that the value is large. A large value has its own
//! allocation, shared with watchers and responses, and its row has no text.

use std::cmp::Ordering;
use std::hint::black_box;
use std::ops::Range;
use std::sync::Arc;
use std::{iter, str};

use smol_str::SmolStr;
use xxhash_rust::xxh64::xxh64;

use crate::service::chunks::encode;
use crate::service::kv::KvEntry;
use crate::service::reply::Position;
use crate::types::Value;

/// The size above which a block is split. The first write to a block after a snapshot copies the whole block. Larger
/// blocks would make the tree smaller, but these copies would use more memory.
const MAX_BYTES: usize = if crate::config::TESTING { 256 } else { 2048 };
/// The maximum size of a value that is stored inline. A longer value is *large*.
const INLINE_BYTES: usize = MAX_BYTES / 4;
/// The maximum size of a *short* value. The row of a short value stores no hash, because recomputing it is cheap and
/// saves eight bytes.
const SHORT_BYTES: usize = INLINE_BYTES / 4;
/// A large value is stored outside its block, but counts as this many bytes of the block's size, because copying the
/// block must clone the value's reference.
const LARGE_BYTES: usize = MAX_BYTES / 8;

/// The maximum size of a row's encoded details: the value's form, three numbers of at most ten bytes each, and a hash.
const DETAILS_BYTES: usize = 1 + 3 * 10 + 8;

/// The XML tags stripped from a stored value, indexed by the row's form byte. The last pair matches any value.
const TAGS: [(&str, &str); 3] = [("<string>", "</string>"), ("<int>", "</int>"), ("", "")];
/// The form byte of a value that is too large to be stored inline.
const LARGE: u8 = TAGS.len() as u8;

/// The rows, in the order of their keys.
#[derive(Debug, Clone, Default)]
pub(super) struct Block {
    bytes: Arc<[u8]>,
    /// The offset at which the row headers end and the value texts begin.
    heads: usize,
    /// The large values, in the order of their rows.
    large: Option<Arc<Vec<Value>>>,
}

/// A key and its entry, borrowed from a block.
#[derive(Debug, Clone, Copy)]
pub(in crate::service) struct Row<'a> {
    /// The first part of the key, which it shares with the block's lower bound. The whole key is `common` followed by
    /// `rest`.
    common: &'a [u8],
    rest: &'a [u8],
    details: &'a [u8],
    text: &'a [u8],
    large: Option<&'a Value>,
}

/// A search result: the key's row if it exists, and the row's location or insertion point.
pub(super) struct Found<'a> {
    pub(super) row: Option<Row<'a>>,
    pub(super) span: RowSpan,
}

/// The ranges that a row occupies in a block's bytes and large values; empty if the row does not exist.
pub(super) struct RowSpan {
    head: Range<usize>,
    text: Range<usize>,
    large: Range<usize>,
}

impl RowSpan {
    /// An empty span at the start of this row, where a new row can be inserted before it.
    const fn before(&self) -> Self {
        Self::empty(self.head.start, self.text.start, self.large.start)
    }

    const fn empty(head: usize, text: usize, large: usize) -> Self {
        Self { head: head..head, text: text..text, large: large..large }
    }
}

impl Block {
    pub(super) fn is_empty(&self) -> bool {
        self.bytes.is_empty()
    }

    /// Whether both blocks share one allocation. A shared block is never modified in place.
    pub(super) fn is_shared_with(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.bytes, &other.bytes)
    }

    /// Reads the first and the last byte of the row headers, to load them into the CPU cache.
    pub(super) fn touch(&self) {
        let heads = &self.bytes[..self.heads];
        black_box((heads.first().copied(), heads.last().copied()));
    }

    fn large(&self) -> &[Value] {
        self.large.as_ref().map_or(&[], |large| large)
    }

    pub(super) fn rows<'a>(&'a self, low: &'a str) -> impl Iterator<Item = Row<'a>> {
        self.rows_with_spans(low).map(|(row, _)| row)
    }

    fn rows_with_spans<'a>(&'a self, low: &'a str) -> impl Iterator<Item = (Row<'a>, RowSpan)> {
        let (mut unread, mut text_at, mut large_at) = (&self.bytes[..self.heads], self.heads, 0);
        iter::from_fn(move || {
            let head_at = self.heads - unread.len();
            let common = low.as_bytes().get(..take_length(&mut unread)?)?;
            let (rest, length, details) =
                (take_bytes(&mut unread)?, take_length(&mut unread)?, take_bytes(&mut unread)?);
            let large = if details.first() == Some(&LARGE) { self.large().get(large_at) } else { None };
            let span = RowSpan {
                head: head_at..self.heads - unread.len(),
                text: text_at..text_at + length,
                large: large_at..large_at + usize::from(large.is_some()),
            };
            (text_at, large_at) = (span.text.end, span.large.end);
            Some((Row { common, rest, details, text: self.bytes.get(span.text.clone())?, large }, span))
        })
    }

    /// Searches for a key, which must not be below the block's lower bound `low`.
    pub(super) fn find<'a>(&'a self, low: &'a str, key: &str) -> Found<'a> {
        let (common, rest) = split_prefix(low, key);
        for (row, span) in self.rows_with_spans(low) {
            // Both keys are at or above the block's lower bound. The key that shares the longer prefix with that bound
            // is therefore the smaller key.
            match common.cmp(&row.common.len()).then_with(|| row.rest.iter().cmp(rest)) {
                Ordering::Less => {}
                Ordering::Equal => return Found { row: Some(row), span },
                Ordering::Greater => return Found { row: None, span: span.before() },
            }
        }
        Found { row: None, span: RowSpan::empty(self.heads, self.bytes.len(), self.large().len()) }
    }

    /// Writes an entry and its row hash at `span`, which [`Block::find`] returned for this key. `None` removes the row
    /// instead.
    pub(super) fn replace(&mut self, span: RowSpan, low: &str, key: &str, entry: Option<(&KvEntry, u64)>) {
        let large = entry.map(|(entry, _)| &entry.value).filter(|value| value.as_str().len() > INLINE_BYTES);
        if large.is_some() || !span.large.is_empty() {
            Arc::make_mut(self.large.get_or_insert_default()).splice(span.large, large.cloned());
        }
        let (mut head, mut text) = (Vec::with_capacity(key.len() + 2 * DETAILS_BYTES), &[][..]);
        if let Some((KvEntry { value, version, at }, digest)) = entry {
            let form;
            (form, text) = if large.is_some() { (LARGE, text) } else { strip_tags(value.as_str()) };
            let mut buffer = [0; DETAILS_BYTES];
            let details = if value.as_str().len() > SHORT_BYTES {
                postcard::to_slice(&(form, version, at, digest.to_le_bytes()), &mut buffer)
            } else {
                postcard::to_slice(&(form, version, at), &mut buffer)
            };
            push_head(low, key, text.len(), details.unwrap_or_default(), &mut head);
        }
        let is_as_long = (head.len(), text.len()) == (span.head.len(), span.text.len());
        if is_as_long && let Some(own) = Arc::get_mut(&mut self.bytes) {
            own[span.head].copy_from_slice(&head);
            own[span.text].copy_from_slice(text);
        } else {
            let (old, between) = (&self.bytes, span.head.end..span.text.start);
            self.bytes = concat(&[&old[..span.head.start], &head, &old[between], text, &old[span.text.end..]]);
            self.heads = self.heads - span.head.len() + head.len();
        }
    }

    /// Splits off the second half of the rows, if the block is too large. Returns that half with its low key.
    pub(super) fn split(&mut self, low: &str) -> Option<(SmolStr, Self)> {
        if self.bytes.len() + self.large().len() * LARGE_BYTES <= MAX_BYTES {
            return None;
        }
        let half = Some(self.rows(low).count() / 2).filter(|half| *half > 0)?;
        let (first, span) = self.rows_with_spans(low).nth(half)?;
        let (middle, mut heads) = (first.key(), Vec::with_capacity(self.heads));
        for row in self.rows(low).skip(half) {
            push_head(&middle, &row.key(), row.text.len(), row.details, &mut heads);
        }
        let block = |heads: &[u8], texts: &[u8], large: &[Value]| Self {
            bytes: concat(&[heads, texts]),
            heads: heads.len(),
            large: (!large.is_empty()).then(|| Arc::new(large.to_vec())),
        };
        let (lower, upper) = self.large().split_at(span.large.start);
        let second = block(&heads, &self.bytes[span.text.start..], upper);
        *self = block(&self.bytes[..span.head.start], &self.bytes[self.heads..span.text.start], lower);
        Some((middle, second))
    }
}

/// Concatenates the parts in one allocation, without an intermediate vector.
fn concat(parts: &[&[u8]]) -> Arc<[u8]> {
    let mut bytes: Arc<[u8]> = iter::repeat_n(0, parts.iter().map(|part| part.len()).sum()).collect();
    let mut rest = Arc::make_mut(&mut bytes);
    for part in parts {
        let own;
        (own, rest) = rest.split_at_mut(part.len());
        own.copy_from_slice(part);
    }
    bytes
}

/// Splits a key into the length of the prefix that it shares with the low key, and the rest.
fn split_prefix<'a>(low: &str, key: &'a str) -> (usize, &'a [u8]) {
    let common = common_bytes(low, key);
    (common, &key.as_bytes()[common..])
}

/// The length of the common prefix of two keys.
pub(super) fn common_bytes(one: &str, other: &str) -> usize {
    iter::zip(one.bytes(), other.bytes()).take_while(|(one, other)| one == other).count()
}

/// Strips the XML tags from an inline value. Returns their index in [`TAGS`], and the remaining text.
fn strip_tags(value: &str) -> (u8, &[u8]) {
    let strip =
        |(form, (open, close)): (u8, (&str, &str))| Some((form, value.strip_prefix(open)?.strip_suffix(close)?));
    let (form, text) = iter::zip(0.., TAGS).find_map(strip).unwrap_or_default();
    (form, text.as_bytes())
}

fn push_head(low: &str, key: &str, text_bytes: usize, details: &[u8], out: &mut Vec<u8>) {
    let (common, rest) = split_prefix(low, key);
    encode(&common, out);
    push_bytes(&[rest], out);
    encode(&text_bytes, out);
    push_bytes(&[details], out);
}

/// Appends the concatenated parts as one postcard string.
fn push_bytes(parts: &[&[u8]], out: &mut Vec<u8>) {
    encode(&parts.iter().map(|part| part.len()).sum::<usize>(), out);
    parts.iter().for_each(|part| out.extend_from_slice(part));
}

#[inline]
fn take_length(bytes: &mut &[u8]) -> Option<usize> {
    // Fast path for a length that is encoded in one byte. Most are, and a search decodes four lengths per row.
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

/// A block holds only bytes that this module has written, so decoding cannot fail.
impl<'a> Row<'a> {
    pub(in crate::service) fn key(&self) -> SmolStr {
        let (mut short, length) = ([0; 32], self.common.len() + self.rest.len());
        let Some(key) = short.get_mut(..length) else {
            return String::from_utf8([self.common, self.rest].concat()).unwrap_or_default().into();
        };
        key[..self.common.len()].copy_from_slice(self.common);
        key[self.common.len()..].copy_from_slice(self.rest);
        SmolStr::new(str::from_utf8(key).unwrap_or_default())
    }

    pub(in crate::service) fn version(&self) -> u64 {
        self.decode_details().0
    }

    /// The position of the log entry that wrote this row.
    pub(in crate::service) fn at(&self) -> Position {
        self.decode_details().1
    }

    /// The total size of the key and the value.
    pub(in crate::service) fn bytes(&self) -> usize {
        self.common.len() + self.rest.len() + self.value().iter().map(|part| part.len()).sum::<usize>()
    }

    pub(in crate::service) fn entry(&self) -> KvEntry {
        let joined = || Value::new(str::from_utf8(&self.value().concat()).unwrap_or_default());
        let (version, at, _) = self.decode_details();
        KvEntry { value: self.large.map_or_else(joined, Value::clone), version, at }
    }

    /// Decodes the row's version, its log position, and its hash if it stores one.
    fn decode_details(&self) -> (u64, Position, Option<u64>) {
        let ((_, version, at), rest): ((u8, _, _), _) = postcard::take_from_bytes(self.details).unwrap_or_default();
        (version, at, rest.first_chunk().copied().map(u64::from_le_bytes))
    }

    /// The value in three parts: opening tag, text and closing tag.
    fn value(&self) -> [&'a [u8]; 3] {
        match self.details.first().and_then(|form| TAGS.get(usize::from(*form))) {
            Some((open, close)) => [open.as_bytes(), self.text, close.as_bytes()],
            None => [&[], self.large.map_or("", Value::as_str).as_bytes(), &[]],
        }
    }

    /// Appends the key and the entry in postcard, as in a snapshot.
    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        let (version, at, _) = self.decode_details();
        push_bytes(&[self.common, self.rest], out);
        push_bytes(&self.value(), out);
        encode(&(version, at), out);
    }

    /// The hash of what [`Row::encode`] writes.
    pub(super) fn digest(self) -> u64 {
        self.decode_details().2.unwrap_or_else(|| {
            let mut bytes = Vec::with_capacity(self.bytes() + DETAILS_BYTES);
            self.encode(&mut bytes);
            xxh64(&bytes, 0)
        })
    }

    /// Compares the keys of two rows, which may be in different blocks.
    pub(super) fn cmp_keys(&self, other: &Self) -> Ordering {
        if self.common == other.common {
            return self.rest.cmp(other.rest);
        }
        self.common.iter().chain(self.rest).cmp(other.common.iter().chain(other.rest))
    }

    /// Whether two rows of one key have equal entries. Large values are compared by their hashes.
    pub(super) fn has_same_entry(&self, other: &Self) -> bool {
        (self.details, self.text) == (other.details, other.text)
    }
}
