//! The rows of an altered table: checking them against new constraints, and rewriting their records.

use std::sync::Arc;

use ferrolite_sql_bytecode::programs;
use ferrolite_sql_bytecode::recognition::Recognition;
use ferrolite_sql_bytecode::{InsertFlags, Insn};
use ferrolite_sql_functions::last_edits;
use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_syntax::parser::definition;
use ferrolite_sql_syntax::parser::schema_text::Columns;
use ferrolite_sql_text::literal;
use limbo_core::Value;
use turso_parser::ast::{ColumnConstraint, CreateTableBody, Expr, Stmt, TableConstraint};

use super::Result;
use super::editor::{Editor, quoted};

/// A constraint that each row must satisfy by itself.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Constraint {
    NotNull {
        column: String,
    },
    /// The type of a column in a STRICT table.
    Type {
        column: String,
        declared: String,
    },
    Check {
        condition: String,
    },
}

impl Constraint {
    /// Returns the constraints in the text of a table.
    pub(super) fn all(text: &str) -> Vec<Self> {
        let Some(Stmt::CreateTable {
            body:
                CreateTableBody::ColumnsAndConstraints {
                    columns,
                    constraints,
                    options,
                },
            ..
        }) = definition(text)
        else {
            return Vec::new();
        };
        let check = |condition: &Expr| Self::Check {
            condition: condition.to_string(),
        };
        let mut all = Vec::new();
        for column in &columns {
            let name = || column.col_name.as_str().to_owned();
            let declared = column.col_type.iter().filter(|_| options.contains_strict());
            all.extend(declared.map(|declared| Self::Type {
                column: name(),
                declared: declared.name.to_ascii_uppercase(),
            }));
            for own in &column.constraints {
                match &own.constraint {
                    ColumnConstraint::NotNull { nullable, .. } if !nullable => {
                        all.push(Self::NotNull { column: name() })
                    }
                    ColumnConstraint::Check { expr, .. } => all.push(check(expr)),
                    _ => {}
                }
            }
        }
        all.extend(constraints.iter().filter_map(|own| match &own.constraint {
            TableConstraint::Check { expr, .. } => Some(check(expr)),
            _ => None,
        }));
        all
    }

    /// Returns the constraints that a new text of the table adds.
    pub(super) fn added(editor: &Editor<'_>, text: &str) -> Vec<Self> {
        let (old, mut new) = (Self::all(editor.text()), Self::all(text));
        new.retain(|constraint| !old.contains(constraint));
        new
    }

    /// Whether a row violates the constraint. With `is_uniform` all rows have the same value, and only one is read.
    pub(super) fn is_violated(&self, editor: &Editor<'_>, is_uniform: bool) -> Result<bool> {
        let type_of = |column: &str| format!("typeof({})", literal::identifier(column));
        let violation = match self {
            // The engine would conclude from the declaration that IS NULL is false.
            Self::NotNull { column } => format!("{} = 'null'", type_of(column)),
            Self::Type { column, declared } => {
                let stored = match declared.as_str() {
                    "INT" | "INTEGER" => "integer",
                    "REAL" => "real",
                    "TEXT" => "text",
                    "BLOB" => "blob",
                    _ => return Ok(false),
                };
                format!("{} NOT IN ('null', '{stored}')", type_of(column))
            }
            Self::Check { condition } => format!("NOT ({condition})"),
        };
        let table = format!("{} NOT INDEXED", quoted(&editor.target));
        let rows = match is_uniform {
            true => format!("(SELECT * FROM {table} LIMIT 1)"),
            false => table,
        };
        editor.execute(&format!("SELECT 1 FROM {rows} WHERE {violation} LIMIT 1"))
    }
}

pub(super) fn is_empty(editor: &Editor<'_>) -> Result<bool> {
    let query = format!("SELECT 1 FROM {} LIMIT 1", quoted(&editor.target));
    Ok(!editor.execute(&query)?)
}

/// Whether some record predates a column, and so takes its value from the column's default.
pub(super) fn has_short_records(editor: &Editor<'_>, column: &str) -> Result<bool> {
    const ABSENT: &str = "ferrolite: no value in the record";
    let query = format!(
        "SELECT 1 FROM {} NOT INDEXED WHERE +{} = '{ABSENT}' LIMIT 1",
        quoted(&editor.target),
        literal::identifier(column)
    );
    editor.run(crate::edited(
        editor.connection().prepare(query)?,
        |program| {
            let mut is_recognized = true;
            for instruction in programs::instructions_mut(program) {
                match instruction {
                    Insn::Column { default, .. } => *default = Some(Value::build_text(ABSENT)),
                    Insn::ColumnRange { .. } => is_recognized = false,
                    _ => {}
                }
            }
            Recognition::complete_if(is_recognized).require(&"ALTER TABLE")
        },
    )?)
}

/// Stores `text` as the table's definition, and rewrites each record with a value for every column, converted to the column's
/// affinity. No trigger, constraint or index is involved.
pub(super) fn rewrite(editor: &Editor<'_>, text: &str) -> Result {
    const EXTRA: &str = "ferrolite_extra_column";
    let wider = Columns::of(text).and_then(|columns| columns.with(&format!("{EXTRA} BLOB")));
    editor.store_table(&wider.ok_or_else(|| editor.unreadable())?)?;
    remove_column(editor, EXTRA)?;
    editor.store_table(text)
}

/// Removes a column from all records. Fails if a key, an index or a generated column uses it. The table's new text must be stored
/// next, which also reloads the triggers and foreign keys.
pub(super) fn remove_column(editor: &Editor<'_>, column: &str) -> Result {
    let connection = editor.connection();
    // The engine would analyze all triggers, and refuse to drop a column that has a foreign key.
    if editor.rows.iter().any(|row| row.is_temporary) {
        crate::before_dropping_column(editor.client)?;
    }
    if !editor.target.is_temporary {
        connection.with_schema_mut(|schema| {
            let tables: Vec<String> = schema
                .triggers(MAIN)
                .map(|it| it.table_name.clone())
                .collect();
            for table in tables {
                schema.take_triggers(MAIN, &table);
            }
            let table = schema.table_mut(MAIN, &editor.table.name);
            if let Some(table) = table.and_then(|table| Arc::make_mut(table).btree_mut()) {
                Arc::make_mut(table).foreign_keys.clear();
            }
        })?;
    }
    let (table, column) = (quoted(&editor.target), literal::identifier(column));
    let statement = connection.prepare(format!("ALTER TABLE {table} DROP COLUMN {column}"))?;
    let statement = crate::edited(statement, |program| {
        let mut is_recognized = false;
        for instruction in programs::instructions_mut(program) {
            // This instruction only updates the engine's schema, and compiles all views without the dialect.
            if matches!(instruction, Insn::DropColumn { .. }) {
                *instruction = Insn::Noop;
                is_recognized = true;
            }
            if let Insn::Insert { flag, .. } = instruction {
                flag.0 |= InsertFlags::SKIP_LAST_ROWID;
            }
        }
        Recognition::complete_if(is_recognized).require(&"ALTER TABLE")?;
        last_edits::edit(program, connection, last_edits::Columns::Retyped)
    })?;
    editor.run(statement).map(drop)
}

/// Rebuilds the table's indexes from its rows.
pub(super) fn reindex(editor: &Editor<'_>) -> Result {
    crate::after_change(editor.client)?;
    let reindex = format!("REINDEX {}", quoted(&editor.target));
    editor.execute(&reindex).map(drop)
}
