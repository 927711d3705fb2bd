//! Reads all pages of a list from one revision.
//!
//! A page that is not the last one names its revision, and the node keeps that state for a while. The next call passes
//! the revision as the option `at`. It fails with fault 123 if the responding node does not have that state.

use crate::board::PostRow;
use crate::calls::ReadOptions;
use crate::endpoints::{EndpointRow, ListedEndpoints};
use crate::kv::{KeyRow, Listed};
use crate::queues::{ItemRow, ListedItems, ListedQueues, QueueRow};
use crate::sessions::{ListedSessions, SessionRow};

/// The number of rows that a client requests per page.
const PAGE_ROWS: u32 = 1000;

/// Where a page begins. The default is the first page of the current state.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PageStart {
    /// The key or ID of the previous page's last row.
    pub after: Option<String>,
    /// The revision of the list.
    pub at: Option<u64>,
}

impl PageStart {
    /// The options that request this page.
    #[must_use]
    pub fn options(&self, options: ReadOptions) -> ReadOptions {
        ReadOptions { after: self.after.clone(), at: self.at, limit: Some(PAGE_ROWS), ..options }
    }
}

/// The result of a method that lists one page.
pub trait Page {
    /// The type of its rows.
    type Row;

    /// The rows, and the start of the next page if there is one.
    fn split(self) -> (Vec<Self::Row>, Option<PageStart>);
}

/// Passes each row of a list to `take`. `read` makes the call for one page. Without `at`, the list has the revision of
/// its first page.
pub fn each_row<P: Page, E>(
    at: Option<u64>,
    mut read: impl FnMut(&PageStart) -> Result<P, E>,
    mut take: impl FnMut(P::Row) -> Result<(), E>,
) -> Result<(), E> {
    let mut next = Some(PageStart { after: None, at });
    while let Some(start) = next {
        let rows;
        (rows, next) = read(&start)?.split();
        rows.into_iter().try_for_each(&mut take)?;
    }
    Ok(())
}

/// All rows of a list. `read` makes the call for one page.
pub fn all_rows<P: Page, E>(read: impl FnMut(&PageStart) -> Result<P, E>) -> Result<Vec<P::Row>, E> {
    let mut rows = Vec::new();
    each_row(None, read, |row| {
        rows.push(row);
        Ok(())
    })?;
    Ok(rows)
}

/// Implements [`Page`] for a result with the members `entries`, `more` and `revision`.
macro_rules! pages {
    ($($page:ty: $row:ty, by $cursor:ident;)*) => {$(
        impl Page for $page {
            type Row = $row;

            fn split(self) -> (Vec<$row>, Option<PageStart>) {
                let last = self.entries.last().filter(|_| self.more);
                let next = last.map(|row| PageStart { after: Some(row.$cursor.to_string()), at: self.revision });
                (self.entries, next)
            }
        }
    )*};
}

pages! {
    Listed: KeyRow, by key;
    ListedItems: ItemRow, by id;
    ListedQueues: QueueRow, by name;
    ListedSessions: SessionRow, by id;
    ListedEndpoints: EndpointRow, by id;
}

impl Page for Vec<PostRow> {
    type Row = PostRow;

    fn split(mut self) -> (Self, Option<PageStart>) {
        let Some(last) = self.last_mut() else { return (self, None) };
        let (more, at) = (last.more.take(), last.revision.take());
        let next = (more != Some(false)).then(|| PageStart { after: Some(last.id.to_string()), at });
        (self, next)
    }
}
