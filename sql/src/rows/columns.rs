//! Decoding a record into the column values of its table.
//!
//! A record does not store every value. An INTEGER PRIMARY KEY is the rowid, a generated column is computed, and a
//! column that was added later has its default in older rows. A REAL column may store whole numbers as integers.

use std::borrow::Cow;

use ferrolite_pager::content;
use ferrolite_pager::validate::SchemaEntry;
use ferrolite_sql_dialect as dialect;
use ferrolite_sql_runtime::error::{Error, code};
use ferrolite_sql_runtime::value::ValueRef;
use ferrolite_sql_schema::constant_defaults;
use ferrolite_sql_text::lexer::Scanner;
use limbo_core::schema::Type;
use limbo_core::{Dialect as _, SqliteDialect, Value};
use parking_lot::Mutex;

use super::computed_values::ScratchTable;

/// The description of a table in row events.
#[derive(Debug)]
pub struct Table {
    /// The table's name as it was written.
    pub name: String,
    /// The table's columns, in order.
    pub columns: Vec<Column>,
    pub(super) has_row_ids: bool,
    /// Whether the table has an AUTOINCREMENT key.
    pub(super) has_counter: bool,
    sources: Vec<Source>,
    sql: String,
    /// The values of columns that were added after a row was written.
    defaults: Vec<Value>,
    /// For each column, the literal of a default that a copy must [store](constant_defaults::ambiguous) in older rows.
    pub(super) ambiguous_defaults: Vec<Option<String>>,
    model: Mutex<Option<ScratchTable>>,
}

/// A column of a table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Column {
    /// The column's name as it was written.
    pub name: String,
    /// The column's position in the primary key, counted from 0, if it is part of the key.
    pub key: Option<usize>,
    /// Whether the column is an alias of the rowid.
    pub is_row_id: bool,
    /// Whether the column is generated, and therefore cannot be written.
    pub is_generated: bool,
}

/// The source of a column's value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Source {
    RowId,
    Record { place: usize, is_real: bool },
    Generated,
}

/// The values of a row.
pub(super) struct Values<'r> {
    known: Vec<ValueRef<'r>>,
    /// The values of generated columns, with their positions.
    generated: Vec<(usize, Value)>,
}

impl Values<'_> {
    pub(super) fn all(&self) -> Cow<'_, [ValueRef<'_>]> {
        if self.generated.is_empty() {
            return Cow::Borrowed(&self.known);
        }
        let mut all: Vec<ValueRef<'_>> = self.known.clone();
        for (place, value) in &self.generated {
            if let Some(column) = all.get_mut(*place) {
                *column = value.into();
            }
        }
        Cow::Owned(all)
    }
}

impl Table {
    pub(super) fn new(entry: &SchemaEntry) -> Result<Self, Error> {
        let sql = entry.sql.clone().unwrap_or_default();
        let root = entry.root;
        let stmt =
            SqliteDialect.parse_table_sql_ast(&constant_defaults::with_quoted_words(&sql))?;
        let table = dialect::rewritten_table(stmt, root)?;
        let mut columns = Vec::with_capacity(table.columns().len());
        let mut sources = Vec::with_capacity(table.columns().len());
        for (column, place) in table.columns().iter().zip(&table.logical_to_physical_map) {
            let name = column.name.clone().unwrap_or_default();
            let mut key = table.primary_key_columns.iter();
            let is_row_id = column.is_rowid_alias();
            columns.push(Column {
                key: key
                    .position(|(of_key, _)| of_key.eq_ignore_ascii_case(&name))
                    .or(is_row_id.then_some(0)),
                is_row_id,
                is_generated: column.is_generated(),
                name,
            });
            sources.push(match (is_row_id, column.is_virtual_generated()) {
                (true, _) => Source::RowId,
                (_, true) => Source::Generated,
                _ => Source::Record {
                    place: *place,
                    is_real: column.affinity().to_type() == Type::Real,
                },
            });
        }
        Ok(Self {
            name: entry.name.clone(),
            columns,
            has_row_ids: dialect::has_rowid(&table),
            has_counter: Scanner::new(&sql).any(|token| token.is("autoincrement")),
            sources,
            sql,
            defaults: (table.columns().iter().map(constant_defaults::of_column)).collect(),
            ambiguous_defaults: (table.columns().iter().map(constant_defaults::ambiguous))
                .collect(),
            model: Mutex::default(),
        })
    }

    /// Encodes the primary key of a row. Different keys have different encodings.
    pub(super) fn key_of(&self, row: &[ValueRef<'_>]) -> Vec<u8> {
        let columns = self.columns.iter().zip(row);
        let key = columns.filter(|(column, _)| column.key.is_some());
        let key: Vec<_> = key.map(|(_, value)| kept(*value)).collect();
        let mut bytes = Vec::new();
        content::encode(&key, &mut bytes);
        bytes
    }

    /// Runs `act` on the scratch table, in which the engine computes values.
    fn with_model<T>(
        &self,
        act: impl FnOnce(&mut ScratchTable) -> Result<T, Error>,
    ) -> Result<T, Error> {
        let mut model = self.model.lock();
        let model = match &mut *model {
            Some(model) => model,
            none => none.insert(ScratchTable::new(&self.sql)?),
        };
        act(model)
    }

    /// Returns the value of a column in a row that predates the column.
    pub(super) fn default(&self, column: usize) -> ValueRef<'_> {
        let value = self.defaults.get(column);
        value.map_or(ValueRef::Null, ValueRef::from)
    }

    /// Returns all values of the row with this record.
    pub(super) fn values<'r>(&'r self, record: &'r [u8], row_id: i64) -> Result<Values<'r>, Error> {
        self.complete(self.stored(record, row_id)?)
    }

    /// Returns the values that need not be computed. Generated columns are NULL.
    pub(super) fn stored<'r>(
        &'r self,
        record: &'r [u8],
        row_id: i64,
    ) -> Result<Vec<ValueRef<'r>>, Error> {
        let stored = content::values(record);
        let stored = stored.map_err(|why| Error::statement(code::CORRUPT, why))?;
        let mut known = Vec::with_capacity(self.sources.len());
        for (column, source) in self.sources.iter().enumerate() {
            known.push(match source {
                Source::RowId => ValueRef::Integer(row_id),
                Source::Generated => ValueRef::Null,
                Source::Record { place, is_real } => match stored.get(*place) {
                    Some(value) => shown(*value, *is_real),
                    None => self.default(column),
                },
            });
        }
        Ok(known)
    }

    /// Computes the generated columns of a row.
    pub(super) fn complete<'r>(&self, known: Vec<ValueRef<'r>>) -> Result<Values<'r>, Error> {
        let generated = match self.sources.contains(&Source::Generated) {
            true => self.with_model(|model| model.generated(&known))?,
            false => Vec::new(),
        };
        Ok(Values { known, generated })
    }
}

pub(super) fn shown(value: content::Value<'_>, is_real: bool) -> ValueRef<'_> {
    match value {
        content::Value::Null => ValueRef::Null,
        // Only exactly representable values are stored as integers.
        #[allow(clippy::cast_precision_loss)]
        content::Value::Integer(integer) if is_real => ValueRef::Real(integer as f64),
        content::Value::Integer(integer) => ValueRef::Integer(integer),
        content::Value::Real(real) => ValueRef::Real(real),
        content::Value::Text(text) => match std::str::from_utf8(text) {
            Ok(text) => ValueRef::Text(text),
            Err(_) => ValueRef::Blob(text),
        },
        content::Value::Blob(blob) => ValueRef::Blob(blob),
    }
}

fn kept(value: ValueRef<'_>) -> content::Value<'_> {
    match value {
        ValueRef::Null => content::Value::Null,
        ValueRef::Integer(integer) => content::Value::Integer(integer),
        ValueRef::Real(real) => content::Value::Real(real),
        ValueRef::Text(text) => content::Value::Text(text.as_bytes()),
        ValueRef::Blob(blob) => content::Value::Blob(blob),
    }
}
