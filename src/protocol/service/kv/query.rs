//! Key queries at any retained revision: by prefix or range, paginated, newest first, or as a count.

use std::cmp::Reverse;
use std::ops::Bound;
use std::sync::Arc;

use smol_str::SmolStr;

use super::entries::Row;
use super::{Kv, KvEntry, Page, page};
use crate::service::Services;
use crate::service::journal::{Event as _, Pager, Watched};
use crate::service::kv::history::{HistoryUsage, KvSeen, Stored};
use crate::service::reply::{Position, Refusal};

/// A range of keys.
#[derive(Debug, Clone, Copy, Default)]
pub struct Range<'a> {
    /// The prefix that all keys in the range have.
    pub prefix: &'a str,
    /// The inclusive lower bound.
    pub from: Option<&'a str>,
    /// The exclusive upper bound.
    pub until: Option<&'a str>,
}

impl Range<'_> {
    /// The range's lower bound, moved past the cursor key `after` if there is one.
    fn lower_bound<'a>(&'a self, after: Option<&'a str>) -> Bound<&'a str> {
        let first = self.from.unwrap_or_default().max(self.prefix);
        after.filter(|after| *after >= first).map_or(Bound::Included(first), Bound::Excluded)
    }

    fn contains(&self, key: &str) -> bool {
        key.starts_with(self.prefix) && self.until.is_none_or(|until| key < until)
    }
}

/// A row in a listing with a delimiter: a key, or a common prefix as in a directory listing.
pub enum Child {
    /// A key, with its entry.
    Key((Arc<str>, KvEntry)),
    /// Represents all keys with this prefix, which ends with the delimiter.
    Prefix(String),
}

/// The lowest string that is greater than every string with this prefix, if there is one.
fn prefix_upper_bound(prefix: &str) -> Option<String> {
    let mut bound = prefix.trim_end_matches(char::MAX).to_owned();
    let next = (bound.pop()?..=char::MAX).nth(1)?;
    bound.push(next);
    Some(bound)
}

impl Kv {
    /// The current keys, in order.
    fn rows_from<'a>(&'a self, begin: Bound<&'a str>) -> impl Iterator<Item = (SmolStr, Row<'a>)> {
        self.entries.rows_from(begin).map(|row| (row.key(), row))
    }

    /// The keys of a range after the key `after`, at a retained revision, in order.
    fn rows_at<'a>(
        &'a self,
        range: &'a Range<'a>,
        after: Option<&'a str>,
        revision: u64,
    ) -> impl Iterator<Item = (SmolStr, Stored<'a>)> {
        let begin = range.lower_bound(after);
        let mut present = self.rows_from(begin).peekable();
        let mut deleted = self.history.deleted_keys_from(begin).peekable();
        // Merges the two sorted sequences; no key is in both.
        let keys = std::iter::from_fn(move || match (present.peek(), deleted.peek()) {
            (Some((key, _)), Some(gone)) if *gone < key.as_str() => deleted.next().map(|key| (key.into(), None)),
            (None, Some(_)) => deleted.next().map(|key| (key.into(), None)),
            _ => present.next().map(|(key, entry)| (key, Some(entry))),
        });
        let keys = keys.take_while(|(key, _)| range.contains(key));
        keys.filter_map(move |(key, entry)| self.history.at(&key, entry, revision).map(|stored| (key, stored)))
    }

    /// The most recently written keys, newest first, after the key `after`: see [`Services::kv_newest`].
    fn newest(
        &self,
        range: &Range<'_>,
        after: Option<&str>,
        revision: u64,
        limit: usize,
    ) -> Result<Page<(Arc<str>, KvEntry)>, Refusal> {
        let stored = |key| self.history.at(key, self.entries.get(key), revision).filter(|_| is_visible(key, range));
        let last = match after.map(|after| (after, stored(after))) {
            Some((key, Some(entry))) => Some(newest_first_key(&(key.into(), entry))),
            Some((key, None)) => return Err(Refusal::NoKey { key: key.into() }),
            None => None,
        };
        let (mut best, mut count, limit) = (Vec::new(), 0, limit.max(1));
        for row in self.rows_at(range, None, revision) {
            if last.as_ref().is_some_and(|last| newest_first_key(&row) <= *last) {
                continue;
            }
            count += 1;
            best.push(row);
            // Truncates the candidates periodically, so that memory use depends on the limit and not on the number of
            // keys.
            if best.len() >= 2 * limit + 1000 {
                best.sort_by_cached_key(newest_first_key);
                best.truncate(limit);
            }
        }
        best.sort_by_cached_key(newest_first_key);
        best.truncate(limit);
        let found = best.len();
        let mut newest = page(best.into_iter().map(to_owned_row), bytes, limit);
        newest.more |= count > found;
        Ok(newest)
    }
}

/// The sort key for newest first.
fn newest_first_key((key, stored): &(SmolStr, Stored<'_>)) -> (Reverse<u64>, SmolStr) {
    (Reverse(stored.at().counter), key.clone())
}

fn to_owned_row((key, stored): (SmolStr, Stored<'_>)) -> (Arc<str>, KvEntry) {
    (key.into(), stored.entry())
}

fn bytes((key, entry): &(Arc<str>, KvEntry)) -> usize {
    key.len() + entry.value.as_str().len()
}

/// Historical reads. A revision is the log index of an entry, and denotes the state after that entry.
impl Services {
    /// Whether the history of keys is kept.
    #[must_use]
    pub(crate) fn keeps_history(&self) -> bool {
        self.state.kv.history.is_kept()
    }

    /// The usage of the key history; `None` if it is disabled.
    #[must_use]
    pub fn kv_history_usage(&self) -> Option<HistoryUsage> {
        self.keeps_history().then(|| self.state.kv.history.usage())
    }

    /// Checks that the changes up to a revision (by default the latest) are retained. Returns the revision at which the
    /// retained changes start.
    pub fn check_changes(&self, through: Option<u64>) -> Result<u64, Refusal> {
        let kv = &self.state.kv;
        if !kv.history.is_kept() && kv.journal.last() > 0 {
            return Err(Refusal::NoHistory);
        }
        let dropped = kv.history.dropped();
        match through {
            Some(revision) if dropped > 0 && revision <= dropped => {
                Err(Refusal::Compacted { revision, oldest: dropped + 1 })
            }
            Some(revision) => self.check_revision(revision.max(kv.history.usage().oldest)),
            None => Ok(()),
        }?;
        Ok(kv.history.usage().oldest)
    }

    /// The state of a key at a revision.
    ///
    /// # Errors
    /// The revision has been compacted, or does not exist yet.
    pub fn kv_get_at(&self, key: &str, revision: u64) -> Result<Option<KvEntry>, Refusal> {
        let kv = &self.state.kv;
        self.check_revision(revision)?;
        Ok(kv.history.at(key, kv.entries.get(key), revision).map(Stored::entry))
    }

    /// The keys of a range at a revision that follow the key `after`, in order.
    pub fn kv_list_at(
        &self,
        range: &Range<'_>,
        after: Option<&str>,
        revision: u64,
        limit: usize,
    ) -> Result<Page<(Arc<str>, KvEntry)>, Refusal> {
        self.check_revision(revision)?;
        Ok(page(self.state.kv.rows_at(range, after, revision).map(to_owned_row), bytes, limit))
    }

    /// The keys that begin with `prefix` and follow the key `after`, in order: at most `limit`, and as many as one
    /// response may contain.
    #[must_use]
    pub fn kv_list(&self, prefix: &str, after: Option<&str>, limit: usize) -> Page<(Arc<str>, KvEntry)> {
        self.kv_list_now(&Range { prefix, ..Range::default() }, after, limit)
    }

    /// The current keys of a range, without consulting the history.
    pub fn kv_list_now(&self, range: &Range<'_>, after: Option<&str>, limit: usize) -> Page<(Arc<str>, KvEntry)> {
        let rows = self.state.kv.rows_from(range.lower_bound(after));
        page(rows.take_while(|(key, _)| range.contains(key)).map(|(key, row)| (key.into(), row.entry())), bytes, limit)
    }

    /// Like [`Services::kv_list_at`], ordered by last write, newest first.
    pub fn kv_newest(
        &self,
        range: &Range<'_>,
        after: Option<&str>,
        revision: u64,
        limit: usize,
    ) -> Result<Page<(Arc<str>, KvEntry)>, Refusal> {
        self.check_revision(revision)?;
        self.state.kv.newest(range, after, revision, limit)
    }

    /// Lists a range at a revision like a directory, grouping keys by the delimiter. Each row costs one search, however
    /// many keys it represents.
    pub fn kv_list_directory(
        &self,
        range: &Range<'_>,
        after: Option<&str>,
        delimiter: &str,
        revision: u64,
        limit: usize,
    ) -> Result<Page<Child>, Refusal> {
        self.check_revision(revision)?;
        let group = |key: &str| {
            let (name, _) = key.strip_prefix(range.prefix)?.split_once(delimiter)?;
            Some([range.prefix, name, delimiter].concat())
        };
        let mut last = after.map(SmolStr::from);
        let children = std::iter::from_fn(|| {
            let past = match last.as_deref().and_then(group) {
                Some(prefix) => Some(prefix_upper_bound(&prefix)?),
                None => None,
            };
            let rest = Range { from: range.from.max(past.as_deref()), ..*range };
            let (key, stored) = self.state.kv.rows_at(&rest, last.as_deref(), revision).next()?;
            let child = group(&key).map_or_else(|| Child::Key(to_owned_row((key.clone(), stored))), Child::Prefix);
            last = Some(key);
            Some(child)
        });
        let size = |child: &Child| match child {
            Child::Key(row) => bytes(row),
            Child::Prefix(prefix) => prefix.len(),
        };
        Ok(page(children, size, limit))
    }

    /// The number of keys in a range after the key `after`, at a revision.
    pub fn kv_count(&self, range: &Range<'_>, after: Option<&str>, revision: u64) -> Result<u64, Refusal> {
        self.check_revision(revision)?;
        Ok(self.state.kv.rows_at(range, after, revision).count() as u64)
    }

    /// A key's retained changes up to a revision, newest first.
    pub fn kv_history(&self, key: &str, through: u64, limit: usize) -> Page<(Position, KvSeen)> {
        let kv = &self.state.kv;
        // A page never splits the changes of one log entry, because the next page starts at an earlier revision.
        let mut pager = Pager::new(limit.max(1));
        for (at, seen) in kv.history.changes_of_key(key, kv.entries.get(key), through) {
            let before = seen.before.as_ref().and_then(|before| before.value.as_ref());
            let bytes = seen.event.bytes() + before.map_or(0, |value| value.as_str().len());
            if !pager.accepts(at, bytes) {
                return Page { entries: pager.until(at.counter).events, more: true };
            }
            pager.push(at, seen, bytes);
        }
        Page { entries: pager.until(0).events, more: false }
    }

    /// The changes after revision `since` to keys with one of these prefixes.
    ///
    /// # Errors
    /// Some of these changes are no longer kept, or the values that they replaced are wanted and not kept.
    pub fn kv_changes(
        &self,
        prefixes: &[String],
        since: u64,
        limit: usize,
        with_values: bool,
    ) -> Result<Watched<KvSeen>, Refusal> {
        let (kv, applied, prefixes) = (&self.state.kv, self.resume_revision(), covering_prefixes(prefixes));
        let wanted = |key: &str| {
            let before = &prefixes[..prefixes.partition_point(|prefix| *prefix <= key)];
            before.last().is_some_and(|prefix| key.starts_with(prefix))
        };
        if kv.history.is_kept() {
            return kv.history.since(since, limit, applied, with_values, wanted);
        }
        let Watched { events, next } = kv.journal.since(since, limit, applied, |event| wanted(&event.key))?;
        if with_values && !events.is_empty() {
            return Err(Refusal::NoHistory);
        }
        let events = events.into_iter().map(|(at, event)| (at, KvSeen { event, before: None })).collect();
        Ok(Watched { events, next })
    }
}

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; a real node skips it.

/// Whether a cursor key may be looked up. The caller may have permission only for the range's prefix, so a key outside
/// that prefix is treated as absent.
fn is_visible(key: &str, range: &Range<'_>) -> bool {
    mutant!(CursorOutsidePrefix => return true);
    key.starts_with(range.prefix)
}

/// Returns a watch's prefixes sorted, without those that start with another of the prefixes. A key can then only match
/// the last prefix that sorts at or before it.
fn covering_prefixes(prefixes: &[String]) -> Vec<&str> {
    let mut covering: Vec<&str> = prefixes.iter().map(String::as_str).collect();
    mutant!(FirstPrefixOnly => covering.truncate(1));
    covering.sort_unstable();
    covering.dedup_by(|longer, shorter| longer.starts_with(*shorter));
    covering
}

impl Services {
    /// A read is served only at a revision that is applied and retained.
    fn check_revision(&self, revision: u64) -> Result<(), Refusal> {
        let (kv, newest) = (&self.state.kv, self.state.applied.counter);
        let oldest = self.revision_after_gap(revision).unwrap_or(0).max(kv.history.usage().oldest);
        mutant!(CompactedIsRead => let oldest = 0);
        if revision > newest {
            Err(Refusal::NotYet { revision, newest })
        } else if !kv.history.is_kept() && revision < kv.journal.last() {
            Err(Refusal::NoHistory)
        } else if revision < oldest {
            Err(Refusal::Compacted { revision, oldest })
        } else {
            Ok(())
        }
    }

    /// A watcher that has caught up resumes after the last applied entry; resuming later would skip a change.
    fn resume_revision(&self) -> u64 {
        mutant!(ToldTooMuch => return self.state.applied.counter + 1);
        self.state.applied.counter
    }
}
