//! The interface that every virtual table offers to its host.

use std::any::Any;
use std::fmt::Debug;
use std::sync::Arc;

use crate::{Direction, Error, Result, Store, Value, ValueRef};

/// A virtual table. It is immutable, depends only on its definition, and is shared by all sessions.
pub trait Table: Any + Debug + Send + Sync {
    /// The columns, as `PRAGMA table_xinfo` lists them in SQLite.
    fn columns(&self) -> &[Column];

    /// The shadow tables, in the order in which SQLite creates them.
    fn shadows(&self) -> Vec<Shadow>;

    /// Writes the initial rows to the new, empty shadow tables.
    fn initialize(&self, store: &dyn Store, page_size: usize) -> Result;

    /// Returns how a cursor handles a constraint, in any combination with others.
    fn support(&self, target: Target, operator: Operator) -> Support;

    /// Returns whether a cursor can produce rows in this order.
    fn can_order(&self, order: Order) -> bool;

    /// The lower-case names of the auxiliary functions that [`Cursor::call`] accepts.
    fn functions(&self) -> &'static [&'static str] {
        &[]
    }

    /// Returns whether a query may depend on changes that a writer has buffered.
    fn needs_flush(&self, _query: &Query<'_>) -> bool {
        true
    }

    /// Opens a cursor before its first row. The host has flushed the table's writer if the query needs that.
    fn search(self: Arc<Self>, store: &dyn Store, query: &Query<'_>) -> Result<Box<dyn Cursor>>;

    /// Creates a writer, or returns `None` if the table is read-only.
    fn writer(self: Arc<Self>) -> Option<Box<dyn Writer>>;

    /// Returns the lines that `PRAGMA integrity_check` reports for the table; none if it is intact.
    fn check(&self, store: &dyn Store) -> Result<Vec<String>>;
}

/// Converts the result of checking a full-text index to the lines of [`Table::check`].
pub(crate) fn index_problems(
    version: u8,
    schema: &str,
    table: &str,
    checked: Result,
) -> Result<Vec<String>> {
    let index = format!("inverted index for FTS{version} table {schema}.{table}");
    match checked {
        Ok(()) => Ok(Vec::new()),
        Err(Error::Corrupt) => Ok(vec![format!("malformed {index}")]),
        Err(Error::Invalid(why)) => Ok(vec![format!("unable to validate the {index}: {why}")]),
        Err(error) => Err(error),
    }
}

/// A column of a virtual table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Column {
    /// The unquoted name.
    pub name: String,
    /// The declared type, or an empty string.
    pub declared_type: String,
    /// Whether `SELECT *` and an INSERT without a column list omit the column.
    pub hidden: bool,
    /// The column's meaning.
    pub role: Role,
}

impl Column {
    /// Creates a column without a declared type.
    pub(crate) fn new(name: &str, hidden: bool, role: Role) -> Self {
        Self {
            name: name.into(),
            declared_type: String::new(),
            hidden,
            role,
        }
    }
}

/// The meaning of a column.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// An ordinary value.
    Data,
    /// Another name of the rowid: the `docid` of FTS3, or the first column of an R*Tree.
    Rowid,
    /// The column with the table's name. It receives queries and commands, and is the first argument of an auxiliary
    /// function. The host supplies its value.
    Handle,
    /// The `rank` of FTS5.
    Rank,
}

/// An ordinary table that stores part of a virtual table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Shadow {
    /// The part of its name after the virtual table's name and an underscore.
    pub suffix: &'static str,
    /// The CREATE TABLE statement as SQLite stores it.
    pub sql: String,
}

/// The left side of a constraint.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Target {
    /// The rowid, or a column with [`Role::Rowid`].
    Rowid,
    /// An index into [`Table::columns`].
    Column(usize),
}

/// The operator of a constraint.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Operator {
    /// `=`, or an argument of the table-valued form.
    Equal,
    /// `<`
    Less,
    /// `<=`
    LessOrEqual,
    /// `>`
    Greater,
    /// `>=`
    GreaterOrEqual,
    /// `MATCH`
    Match,
    /// `LIKE` without `ESCAPE`.
    Like,
    /// `GLOB`
    Glob,
}

/// How a cursor handles a constraint.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Support {
    /// The constraint must not be passed to the cursor.
    None,
    /// The cursor may return rows that violate it, so the host checks it again.
    Narrows,
    /// The cursor applies it as SQL does, for a value of any type.
    Exact,
    /// Only the cursor can evaluate it.
    Required,
}

/// A condition on the rows of a query.
#[derive(Debug, Clone, Copy)]
pub struct Constraint<'a> {
    /// The left side.
    pub target: Target,
    /// The operator.
    pub operator: Operator,
    /// The right side, with no affinity applied.
    pub value: ValueRef<'a>,
}

/// An order of rows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Order {
    /// By rowid.
    Rowid(Direction),
    /// By the column with [`Role::Rank`]; ties in ascending rowid order.
    Rank(Direction),
}

/// A request for rows.
#[derive(Debug, Clone, Copy, Default)]
pub struct Query<'a> {
    /// The conditions, all of which must hold.
    pub constraints: &'a [Constraint<'a>],
    /// The required order.
    pub order: Option<Order>,
}

/// The rows of a query.
pub trait Cursor: Send + Sync {
    /// Moves to the next row and returns its rowid, or `None` at the end.
    fn next(&mut self, store: &dyn Store) -> Result<Option<i64>>;

    /// Returns a column of the current row. Content is read only on demand.
    fn column(&mut self, store: &dyn Store, column: usize) -> Result<Value>;

    /// Calls an auxiliary function on the current row. The arguments exclude the first one, which names the table.
    fn call(
        &mut self,
        _store: &dyn Store,
        name: &str,
        _arguments: &[ValueRef<'_>],
    ) -> Result<Value> {
        Err(Error::invalid(format!(
            "unable to use function {name} in the requested context"
        )))
    }
}

/// The handling of an existing row with the same rowid.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OnConflict {
    /// Return [`Error::Constraint`]. The host implements ABORT, FAIL, IGNORE and ROLLBACK.
    Fail,
    /// Delete the existing row.
    Replace,
}

/// Whether a merge command may spread its work over several transactions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Slicing {
    /// The command must complete.
    Whole,
    /// The command may return [`Written::Unfinished`].
    First,
    /// The command continues, with the state that its previous slice returned.
    Next(i64),
}

/// A change of one row. `values` has an element for each of [`Table::columns`], including the hidden ones.
#[derive(Debug, Clone, Copy)]
pub enum Change<'a> {
    /// An INSERT, or a command if the column with [`Role::Handle`] is not NULL.
    Insert {
        /// The value for `rowid`, or NULL.
        rowid: ValueRef<'a>,
        /// The values; NULL for columns that the statement omits.
        values: &'a [ValueRef<'a>],
        /// The statement's conflict clause.
        on_conflict: OnConflict,
        /// Whether a command may be split.
        slicing: Slicing,
    },
    /// An UPDATE.
    Update {
        /// The row's current rowid.
        old_rowid: i64,
        /// The value for `rowid`, if the statement assigns it.
        rowid: Option<ValueRef<'a>>,
        /// The values; `None` for columns that the statement does not assign.
        values: &'a [Option<ValueRef<'a>>],
        /// The statement's conflict clause.
        on_conflict: OnConflict,
    },
    /// A DELETE.
    Delete {
        /// The row's rowid.
        rowid: i64,
    },
}

/// The outcome of a change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Written {
    /// The change is complete. After an INSERT, this is the value of `last_insert_rowid()`.
    Done(i64),
    /// The index is valid, but the command has work left. The host commits, lets other writers run, and repeats the
    /// change with [`Slicing::Next`] and this state.
    Unfinished(i64),
}

/// Changes a table within one transaction. It buffers a bounded amount of changes plus one row, and may cache
/// shadow rows.
///
/// The host flushes it before a commit, a savepoint and a search. It drops the writer at the end of the transaction,
/// after a rollback to a savepoint, and (after a flush) before a client writes to a shadow table.
pub trait Writer: Send + Sync {
    /// Applies a change. After an error other than [`Error::Constraint`], the host rolls the statement back.
    fn apply(&mut self, store: &dyn Store, change: &Change<'_>) -> Result<Written>;

    /// Returns whether changes are buffered.
    fn is_dirty(&self) -> bool;

    /// Returns the approximate memory of the buffers and caches, in bytes. Dropping the writer frees it.
    fn buffered_bytes(&self) -> usize {
        0
    }

    /// Writes the buffered changes to the store.
    fn flush(&mut self, store: &dyn Store) -> Result;

    /// Records the current state, in amortized constant time. A new writer is at the start of a statement.
    fn begin_statement(&mut self);

    /// Returns to the state at [`Writer::begin_statement`], after the host has undone all writes to the store since
    /// then. Changes of earlier statements that were flushed in the meantime are buffered again.
    fn rollback_statement(&mut self);
}
