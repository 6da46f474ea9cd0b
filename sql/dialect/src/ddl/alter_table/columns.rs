//! ADD COLUMN, DROP COLUMN, and libSQL's `ALTER COLUMN a TO a …`, which gives a column a new definition.
//!
//! libSQL only replaces the text, which can leave a file that fails `integrity_check`, and indexes that disagree with
//! their rows. Here the rows also stay as they are wherever they fit the new definition. Otherwise values are converted to the new
//! affinity, as the next UPDATE of their row would do, indexes are rebuilt, and a violated constraint fails the change.

use ferrolite_sql_schema::schema_rows::Row;
use ferrolite_sql_schema::{composite_key, constant_defaults};
use ferrolite_sql_syntax::ast::tables::has_rowid;
use ferrolite_sql_syntax::parser::schema_text::Columns;
use ferrolite_sql_text::lexer::Scanner;
use limbo_core::schema::{BTreeTable, Column};
use limbo_core::{LimboError, Value};
use turso_parser::ast::{ColumnConstraint, ColumnDefinition, Expr, GeneratedColumnType};

use super::dependents::{self, DROP_COLUMN, Dependents};
use super::editor::Editor;
use super::table_rows::{self, Constraint};
use super::{Result, refuse, rename};

pub(super) fn add(editor: &Editor<'_>, column: &ColumnDefinition, text: &str) -> Result {
    let name = column.col_name.as_str();
    if editor.table.get_column(name).is_some() {
        return refuse(format!("duplicate column name: {name}"));
    }
    let text = Columns::of(editor.text()).and_then(|columns| columns.with(text));
    let (text, table) = editor
        .validate(&text.ok_or_else(|| editor.unreadable())?)
        .map_err(|error| dependents::broken(&editor.target, "add column", error))?;
    if table_rows::is_empty(editor)? {
        return editor.store_table(&text);
    }
    let added = table.columns().last().ok_or_else(|| editor.unreadable())?;
    if let Some(reason) = needs_empty_table(editor, column, added) {
        return refuse(reason);
    }
    let has_default = |test: &dyn Fn(&Expr) -> bool| {
        let mut all = column.constraints.iter();
        all.any(|own| matches!(&own.constraint, ColumnConstraint::Default(value) if test(value)))
    };
    if has_default(&|value| constant_defaults::has_two_values(value, added.affinity())) {
        return refuse(
            "this default is not supported for existing rows, which would get another value than new rows; write the exact number or string",
        );
    }
    // The engine, or some versions of SQLite, would read a wrong value from a record that lacks the column.
    let is_ambiguous = constant_defaults::ambiguous(added).is_some();
    match is_ambiguous || has_default(&|value| !constant_defaults::is_plain(value)) {
        true => table_rows::rewrite(editor, &text)?,
        false => editor.store_table(&text)?,
    }
    for constraint in Constraint::added(editor, &text) {
        let (is_uniform, message) = match constraint {
            // The default is known not to be NULL.
            Constraint::NotNull { .. } if !added.is_generated() => continue,
            Constraint::NotNull { .. } => (false, "NOT NULL constraint failed"),
            Constraint::Type { .. } => (!added.is_generated(), "type mismatch on DEFAULT"),
            Constraint::Check { .. } => (false, "CHECK constraint failed"),
        };
        if constraint.is_violated(editor, is_uniform)? {
            return refuse(message);
        }
    }
    Ok(())
}

/// Returns SQLite's reason why existing rows cannot get a value for a new column.
fn needs_empty_table(
    editor: &Editor<'_>,
    written: &ColumnDefinition,
    column: &Column,
) -> Option<&'static str> {
    let mut constraints = written.constraints.iter().map(|own| &own.constraint);
    if column.is_generated() {
        let stored = Some(GeneratedColumnType::Stored);
        return constraints
            .any(|own| matches!(own, ColumnConstraint::Generated { typ, .. } if *typ == stored))
            .then_some("cannot add a STORED column");
    }
    let default = column.default.as_deref();
    let value = default.map_or(Some(Value::Null), constant_defaults::value);
    let has_parent = constraints.any(|own| matches!(own, ColumnConstraint::ForeignKey { .. }));
    match value {
        Some(Value::Null) => column
            .notnull()
            .then_some("Cannot add a NOT NULL column with default value NULL"),
        _ if has_parent && editor.connection().foreign_keys_enabled() => {
            Some("Cannot add a REFERENCES column with non-NULL default value")
        }
        Some(_) => None,
        None => Some("Cannot add a column with non-constant default"),
    }
}

pub(super) fn remove(editor: &Editor<'_>, column: &str) -> Result {
    if composite_key::contains(&editor.table, column) {
        return refuse(format!("cannot drop PRIMARY KEY column: \"{column}\""));
    }
    let mut rows = rename::with_string_literals(editor)?;
    let dependents = Dependents::before(editor, &rows, DROP_COLUMN);
    // The reasons why the column itself cannot be dropped come first.
    table_rows::remove_column(editor, column)?;
    let dependents = dependents?;
    let is_target = |row: &&mut Row| {
        row.is_temporary == editor.target.is_temporary && row.rowid == editor.target.rowid
    };
    let target = rows
        .iter_mut()
        .find(is_target)
        .ok_or_else(|| editor.unreadable())?;
    let text = target
        .sql
        .as_deref()
        .and_then(|sql| Columns::of(sql)?.without(column));
    let text = text.ok_or_else(|| editor.unreadable())?;
    // In double quotes, a remaining use of the column would pass as a string.
    let uses: Vec<_> = Scanner::new(&text)
        .filter(|word| word.text.starts_with('"') && word.value().eq_ignore_ascii_case(column))
        .collect();
    target.sql = Some(rename::replaced(&text, &uses, |_| {
        format!("`{}`", column.replace('`', "``"))
    }));
    dependents::check_text(&editor.target, target, DROP_COLUMN)?;
    target.sql = Some(text);
    editor.store(&rows)?;
    dependents.check(editor, &rows)
}

pub(super) fn redefine(
    editor: &Editor<'_>,
    name: &str,
    new_name: &str,
    definition: &str,
) -> Result {
    let Some((nth, old)) = editor.table.get_column(name) else {
        return refuse(format!("no such column: \"{name}\""));
    };
    if !name.eq_ignore_ascii_case(new_name) {
        return refuse(format!(
            "cannot alter column \"{name}\" to the name \"{new_name}\"; use ALTER TABLE RENAME COLUMN"
        ));
    }
    if composite_key::contains(&editor.table, name) && !has_rowid(&editor.table) {
        return refuse(format!(
            "cannot alter column \"{name}\": it is in the PRIMARY KEY of a WITHOUT ROWID table"
        ));
    }
    let range = editor.parts()?.columns.get(nth).map(|part| part.range());
    let mut text = editor.text().to_owned();
    text.replace_range(range.ok_or_else(|| editor.unreadable())?, definition);
    let (text, table) = editor.validate(&text)?;
    let new = table
        .columns()
        .get(nth)
        .ok_or_else(|| editor.unreadable())?;
    if let Some(kind) = changed_layout(&editor.table, &table) {
        return refuse(format!(
            "cannot alter column \"{name}\": {kind} constraint cannot be altered"
        ));
    }

    let is_in_records = !old.is_generated() && !old.is_rowid_alias();
    if is_in_records && old.default != new.default && table_rows::has_short_records(editor, name)? {
        table_rows::rewrite(editor, editor.text())?;
    }
    let converts = old.affinity() != new.affinity();
    match converts && is_in_records {
        true => table_rows::rewrite(editor, &text)?,
        false => editor.store_table(&text)?,
    }
    let changes_values = converts
        || old.collation() != new.collation()
        || old.generated_expr() != new.generated_expr();
    let constraints = match changes_values {
        true => {
            table_rows::reindex(editor)?;
            Constraint::all(&text)
        }
        false => Constraint::added(editor, &text),
    };
    for constraint in constraints {
        if constraint.is_violated(editor, false)? {
            return Err(violation(&editor.target.name, &constraint));
        }
    }
    Ok(())
}

/// Returns the kind of constraint whose change would need other records or other indexes.
fn changed_layout(old: &BTreeTable, new: &BTreeTable) -> Option<&'static str> {
    let primary = |table: &BTreeTable| {
        let key = table.primary_key_columns.iter();
        let key: Vec<_> = key
            .map(|(name, order)| (name.to_ascii_lowercase(), *order))
            .collect();
        let alias = table.get_rowid_alias_column().map(|(nth, _)| nth);
        (key, alias, table.has_autoincrement, has_rowid(table))
    };
    // Their order determines which index belongs to which constraint.
    let unique = |table: &BTreeTable| -> Vec<Vec<_>> {
        let sets = table.unique_sets.iter();
        sets.map(|set| {
            set.columns
                .iter()
                .map(|it| (it.name.to_ascii_lowercase(), it.sort_order))
                .collect()
        })
        .collect()
    };
    let generated = |table: &BTreeTable| -> Vec<bool> {
        table.columns().iter().map(Column::is_generated).collect()
    };
    if primary(old) != primary(new) {
        Some("PRIMARY KEY")
    } else if unique(old) != unique(new) {
        Some("UNIQUE")
    } else {
        (generated(old) != generated(new)).then_some("GENERATED")
    }
}

fn violation(table: &str, constraint: &Constraint) -> LimboError {
    LimboError::Constraint(match constraint {
        Constraint::NotNull { column } => format!("NOT NULL constraint failed: {table}.{column}"),
        Constraint::Type { column, declared } => {
            format!("cannot store an existing value in {declared} column {table}.{column}")
        }
        Constraint::Check { condition } => format!("CHECK constraint failed: {condition}"),
    })
}
