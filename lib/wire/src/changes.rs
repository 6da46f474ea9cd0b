//! Change feed messages: the row and schema changes of transactions.
//!
//! A feed message, like a record in a node's journal, holds some [`Changes`] of one transaction. They are encoded with
//! [postcard](https://postcard.jamesmunns.com/wire-format), as `lib/wire/PROTOCOL.md` specifies. Rows are small, and
//! padding each value to a word would make them several times larger. A message describes each table once, before its
//! rows.
//!
//! Each change also has a JSON form; see [`json`].

mod encoding;
mod history;
pub mod json;
mod position;

use std::sync::Arc;

use bytes::Bytes;

pub use self::history::{FullPosition, History, InvalidPosition};
pub use self::position::{InvalidBarePosition, Position};
use crate::{Value, WireError};

/// Consecutive changes of one transaction. An empty list only reports the feed's progress.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Changes {
    /// The index of the log entry that committed the transaction.
    pub index: u64,
    /// Whether these are the transaction's last changes.
    pub is_last: bool,
    /// The commit time by the serving node's clock, in microseconds since the Unix epoch.
    pub time: u64,
    /// The user that committed the transaction, or `None` if there was no login or the user is unknown.
    pub user: Option<Arc<str>>,
    /// The changes, each with its number in the transaction, starting at 1.
    pub changes: Vec<(u64, Change)>,
}

/// A change to a database.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub enum Change {
    /// A row change.
    Row(RowChange),
    /// A schema change.
    Definition(Definition),
    /// The changes are not itemized. The consumer must reload the whole database.
    Replaced,
}

/// An inserted, updated or deleted row.
#[derive(Debug, Clone, PartialEq)]
pub struct RowChange {
    /// The row's table.
    pub table: Arc<ChangedTable>,
    /// The old row, or `None` for an insert.
    pub before: Option<ChangedRow>,
    /// The new row, or `None` for a delete.
    pub after: Option<ChangedRow>,
}

/// The values of a row.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct ChangedRow {
    /// The rowid, unless the table has none.
    pub row_id: Option<i64>,
    /// One value for each column of the table.
    pub values: Vec<Value>,
}

/// A table with changed rows.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ChangedTable {
    /// The table's name.
    pub name: String,
    /// The table's columns, limited to those requested.
    pub columns: Vec<ChangedColumn>,
}

/// A column of a [`ChangedTable`].
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ChangedColumn {
    /// The column's name.
    pub name: String,
    /// The column's zero-based position in the primary key, if any.
    pub key: Option<u32>,
    /// Whether this is a generated column, which cannot be inserted into.
    pub is_generated: bool,
}

/// A table, index, view or trigger that was created, altered or dropped, or other metadata that was altered.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Definition {
    /// `create`, `alter` or `drop`.
    pub deed: String,
    /// `table`, `index`, `view` or `trigger`; or `sequence` for an AUTOINCREMENT counter, `statistics` or `pragma`.
    pub kind: String,
    /// The object's name.
    pub name: String,
    /// The table that the object belongs to. For a table, this is its own name. Empty for statistics and pragmas.
    pub table: String,
    /// The SQL statement that applies the change to a copy of the database.
    pub statement: String,
}

impl RowChange {
    /// Returns `insert`, `update` or `delete`.
    #[must_use]
    pub fn operation(&self) -> &'static str {
        match (&self.before, &self.after) {
            (None, _) => "insert",
            (Some(_), Some(_)) => "update",
            (Some(_), None) => "delete",
        }
    }
}

impl Changes {
    /// Returns the feed position after the change with this number.
    #[must_use]
    pub fn position_of(&self, number: u64) -> Position {
        let last = self.changes.last().map(|(number, _)| *number);
        match self.is_last && last == Some(number) {
            true => Position::after(self.index),
            false => Position {
                index: self.index,
                change: number,
            },
        }
    }

    /// Returns the feed position after all of these changes.
    #[must_use]
    pub fn position(&self) -> Position {
        match self.changes.last() {
            _ if self.is_last => Position::after(self.index),
            Some((number, _)) => self.position_of(*number),
            None => Position::after(self.index.saturating_sub(1)),
        }
    }

    /// Encodes the changes.
    ///
    /// # Errors
    /// Returns [`WireError::TooLarge`] if they exceed the limits of the encoding.
    pub fn encode(&self) -> Result<Bytes, WireError> {
        encoding::encode(self)
    }

    /// Decodes the output of [`encode`](Self::encode).
    ///
    /// # Errors
    /// Returns [`WireError::Changes`] if the bytes are malformed.
    pub fn decode(bytes: &[u8]) -> Result<Self, WireError> {
        encoding::decode(bytes).ok_or(WireError::Changes)
    }
}
