//! Replicated text files.

use synod_api::files::{Append, Create, Delete, FileRow, List, Read};

use crate::{Client, Result};

/// A file's metadata.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct FileInfo {
    /// The file's name.
    pub name: String,
    /// The number of lines.
    pub lines: u64,
    /// The size in bytes.
    pub bytes: u64,
}

impl Client {
    /// Creates an empty file.
    ///
    /// # Errors
    /// [`AlreadyExists`](crate::ErrorKind::AlreadyExists).
    pub fn create_file(&self, name: &str) -> Result<()> {
        self.write_fenced::<Create, _>(|options| (name, options)).map(drop)
    }

    /// Appends a line to a file.
    ///
    /// # Errors
    /// [`NotFound`](crate::ErrorKind::NotFound), as for [`Client::read_file`] and [`Client::delete_file`].
    pub fn append_to_file(&self, name: &str, line: &str) -> Result<()> {
        self.write_fenced::<Append, _>(|options| (name, line, options)).map(drop)
    }

    /// Returns a file's lines, joined by line feeds.
    pub fn read_file(&self, name: &str) -> Result<String> {
        Ok(self.read::<Read, _>(|options| (name, options))?.text)
    }

    /// Deletes a file.
    pub fn delete_file(&self, name: &str) -> Result<()> {
        self.write_fenced::<Delete, _>(|options| (name, options)).map(drop)
    }

    /// Lists all files.
    pub fn files(&self) -> Result<Vec<FileInfo>> {
        let rows = self.read::<List, _>(|options| (options,))?;
        Ok(rows.into_iter().map(|FileRow { name, lines, bytes, .. }| FileInfo { name, lines, bytes }).collect())
    }
}
