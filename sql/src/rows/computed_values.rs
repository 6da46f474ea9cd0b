//! Computation of the values that records do not store: generated columns.
//!
//! The engine evaluates them in an in-memory scratch table with the same columns and no constraints.

use std::fmt;
use std::num::NonZero;
use std::sync::Arc;

use ferrolite_sql_dialect::connections::{connect, open_engine};
use ferrolite_sql_dialect::guard_functions;
use ferrolite_sql_runtime::error::Error;
use ferrolite_sql_runtime::value::ValueRef;
use ferrolite_sql_text::literal;
use limbo_core::{Dialect as _, LimboError, MemoryIO, SqliteDialect, Statement, Value};
use turso_parser::ast::{
    Cmd, ColumnConstraint, CreateTableBody, GeneratedColumnType, Name, QualifiedName, Stmt,
};

pub(super) struct ScratchTable {
    insert: Statement,
    select: Statement,
    delete: Statement,
    /// The positions of the ordinary columns. `generated` has those of the generated ones.
    written: Vec<usize>,
    generated: Vec<usize>,
}

impl fmt::Debug for ScratchTable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Model").finish_non_exhaustive()
    }
}

impl ScratchTable {
    /// Creates the scratch table for this CREATE TABLE statement.
    pub(super) fn new(sql: &str) -> Result<Self, Error> {
        let none = || LimboError::Corrupt(format!("not a CREATE TABLE statement: {sql}"));
        let Some(Cmd::Stmt(mut stmt)) = SqliteDialect.parse(sql)?.0 else {
            return Err(none().into());
        };
        let Stmt::CreateTable { tbl_name, body, .. } = &mut stmt else {
            return Err(none().into());
        };
        *tbl_name = QualifiedName::single(Name::exact("model".to_owned()));
        let CreateTableBody::ColumnsAndConstraints {
            columns,
            constraints,
            options,
        } = body
        else {
            return Err(none().into());
        };
        constraints.clear();
        options.without_rowid_text = None;
        let (mut written, mut generated) = (Vec::new(), Vec::new());
        for (place, column) in columns.iter_mut().enumerate() {
            let mut is_generated = false;
            column
                .constraints
                .retain_mut(|own| match &mut own.constraint {
                    ColumnConstraint::Generated { typ, .. } => {
                        is_generated = true;
                        *typ = Some(GeneratedColumnType::Virtual);
                        true
                    }
                    ColumnConstraint::Collate { .. } => true,
                    _ => false,
                });
            match is_generated {
                true => generated.push(place),
                false => written.push(place),
            }
        }
        let names = |places: &[usize]| {
            let names = places.iter().filter_map(|place| columns.get(*place));
            let names = names.map(|column| literal::identifier(column.col_name.as_str()));
            names.collect::<Vec<_>>().join(", ")
        };
        let marks = vec!["?"; written.len()].join(", ");
        let insert = format!("INSERT INTO model({}) VALUES ({marks})", names(&written));
        let all: Vec<usize> = (0..columns.len()).collect();
        let select = format!("SELECT {} FROM model", names(&all));
        let engine = open_engine(Arc::new(MemoryIO::new()), ":memory:")?;
        let connection = connect(&engine)?;
        connection.execute(stmt.to_string())?;
        Ok(Self {
            insert: guard_functions(connection.prepare(insert)?)?,
            select: guard_functions(connection.prepare(select)?)?,
            delete: connection.prepare("DELETE FROM model")?,
            written,
            generated,
        })
    }

    /// Returns and deletes the only row.
    fn only_row(&mut self) -> Result<Vec<Value>, Error> {
        let rows = self.select.run_collect_rows();
        self.select.reset()?;
        self.delete.run_ignore_rows()?;
        self.delete.reset()?;
        Ok(rows?.pop().unwrap_or_default())
    }

    /// Returns the values of the generated columns, with their positions, for a row with these other values.
    pub(super) fn generated(&mut self, row: &[ValueRef<'_>]) -> Result<Vec<(usize, Value)>, Error> {
        for (index, place) in (1..).zip(&self.written) {
            let value = row.get(*place).copied().unwrap_or(ValueRef::Null);
            if let Some(index) = NonZero::new(index) {
                self.insert.bind_at(index, value.to_engine())?;
            }
        }
        let inserted = self.insert.run_ignore_rows();
        self.insert.reset()?;
        let row = inserted.map_err(Error::from).and_then(|()| self.only_row());
        // A query for the column would fail, for example on malformed JSON. The row still exists.
        let mut row = row.unwrap_or_else(|error| {
            log::debug!(error:%; "cannot compute the generated columns of a row");
            Vec::new()
        });
        let take = |place: &usize| {
            let value = row.get_mut(*place);
            let value = value.map(|value| std::mem::replace(value, Value::Null));
            (*place, value.unwrap_or(Value::Null))
        };
        Ok(self.generated.iter().map(take).collect())
    }
}
