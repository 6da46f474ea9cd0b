//! What a transaction has changed, as the feed of a database tells it.
//!
//! A message of the feed, and a record of a node's journal, hold some [`Changes`] of one transaction. They are encoded by
//! [postcard](https://postcard.jamesmunns.com/wire-format), as `docs/client-protocol.md` has it: rows are small, and whole words for
//! each value would make them several times as long. A table is described once in a message, before its rows.
//!
//! For people and programs that read no such bytes each change is also a line of JSON ([`json`]).

mod encoding;
mod history;
pub mod json;
mod position;

use std::sync::Arc;

use bytes::Bytes;

pub use self::history::{FullPosition, History, InvalidPosition};
pub use self::position::{InvalidBarePosition, Position};
use crate::{Value, WireError};

/// Some changes of one transaction, in their order. None at all say how far the feed has been read.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Changes {
    /// The log entry that committed the transaction.
    pub index: u64,
    /// Whether the transaction has no changes after these.
    pub is_last: bool,
    /// When it was committed by the clock of the node that tells it, in microseconds since 1970.
    pub time: u64,
    /// The user who has committed it; none if nobody was logged in, or this is not known.
    pub user: Option<Arc<str>>,
    /// The changes, each with its number in the transaction, from 1.
    pub changes: Vec<(u64, Change)>,
}

/// A change.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub enum Change {
    /// Of a row.
    Row(RowChange),
    /// Of the schema.
    Definition(Definition),
    /// More has changed than is told: the whole database is to be read anew.
    Replaced,
}

/// A row that came, went, or is another one.
#[derive(Debug, Clone, PartialEq)]
pub struct RowChange {
    /// Its table.
    pub table: Arc<ChangedTable>,
    /// The row as it was; none if it was inserted.
    pub before: Option<ChangedRow>,
    /// The row as it is; none if it was deleted.
    pub after: Option<ChangedRow>,
}

/// All values of a row.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct ChangedRow {
    /// Its rowid, unless the table has none.
    pub row_id: Option<i64>,
    /// A value for each column of the table.
    pub values: Vec<Value>,
}

/// A table some of whose rows have changed.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ChangedTable {
    /// Its name.
    pub name: String,
    /// Its columns, those left out that were not asked for.
    pub columns: Vec<ChangedColumn>,
}

/// A column of a [`ChangedTable`].
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ChangedColumn {
    /// Its name.
    pub name: String,
    /// Its place in the primary key, from 0, if it is part of that.
    pub key: Option<u32>,
    /// Whether its values are computed from others, so that none can be inserted.
    pub is_generated: bool,
}

/// A table, index, view or trigger that was created, altered or dropped.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Definition {
    /// `create`, `alter` or `drop`.
    pub deed: String,
    /// `table`, `index`, `view` or `trigger`.
    pub kind: String,
    /// Its name.
    pub name: String,
    /// The table that it belongs to; of a table, its own name.
    pub table: String,
    /// The statement that does the same to a copy of the database.
    pub statement: String,
}

impl RowChange {
    /// `insert`, `update` or `delete`.
    #[must_use]
    pub fn operation(&self) -> &'static str {
        match (&self.before, &self.after) {
            (None, _) => "insert",
            (Some(_), Some(_)) => "update",
            (Some(_), None) => "delete",
        }
    }

    // The former name, kept for compatibility.
    #[doc(hidden)]
    #[must_use]
    pub fn deed(&self) -> &'static str {
        self.operation()
    }
}

impl Changes {
    /// How far somebody has read who has read the change of this number.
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

    /// How far somebody has read who has read all of these.
    #[must_use]
    pub fn position(&self) -> Position {
        match self.changes.last() {
            _ if self.is_last => Position::after(self.index),
            Some((number, _)) => self.position_of(*number),
            None => Position::after(self.index.saturating_sub(1)),
        }
    }

    /// The changes as bytes.
    ///
    /// # Errors
    /// [`WireError::TooLarge`].
    pub fn encode(&self) -> Result<Bytes, WireError> {
        encoding::encode(self)
    }

    /// Reads what [`encode`](Self::encode) has written.
    ///
    /// # Errors
    /// [`WireError::Changes`].
    pub fn decode(bytes: &[u8]) -> Result<Self, WireError> {
        encoding::decode(bytes).ok_or(WireError::Changes)
    }
}

// Former names, kept for compatibility.
#[doc(hidden)]
pub use self::InvalidBarePosition as NoPosition;
