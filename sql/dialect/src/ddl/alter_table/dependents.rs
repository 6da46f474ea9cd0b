//! Validation of dependent objects: a rename or DROP COLUMN fails unless every valid definition remains valid.
//!
//! As in SQLite, it also fails if a trigger is invalid beforehand. A rename ignores a view that is invalid beforehand, so that
//! a table can be replaced under its views.

use ferrolite_sql_schema::schema_rows::Row;
use limbo_core::LimboError;

use super::editor::{Editor, Schemas, quoted};
use super::references::{self, Names};
use super::{Result, refuse};

/// SQLite's names for the changes in error messages.
pub(super) const RENAME: &str = "rename";
pub(super) const DROP_COLUMN: &str = "drop column";

/// The state of the views and triggers before a change.
pub(super) struct Dependents {
    change: &'static str,
    /// For each of the editor's rows, the names that were not resolved.
    errors: Vec<Vec<String>>,
    valid_views: Vec<Row>,
}

impl Dependents {
    /// Examines `rows`, which are the editor's with possibly other texts. Fails if a trigger is invalid.
    pub(super) fn before(editor: &Editor<'_>, rows: &[Row], change: &'static str) -> Result<Self> {
        let schemas = Schemas::of(editor.client)?;
        let mut errors = Vec::new();
        for row in rows {
            let names = resolve(editor, &schemas, row)?;
            let missing = names
                .missing_tables
                .first()
                .or(names.missing_columns.first());
            if let Some(error) = missing.filter(|_| row.kind == "trigger" || change == DROP_COLUMN)
            {
                return refuse(format!("error in {} {}: {error}", row.kind, row.name));
            }
            errors.push(all_errors(names));
        }
        let views = rows.iter().filter(|row| row.kind == "view");
        let is_read = views.clone().any(|view| view.mentions(&editor.target.name));
        let valid_views = views.filter(|view| is_read && compile(editor, view).is_ok());
        Ok(Self {
            change,
            errors,
            valid_views: valid_views.cloned().collect(),
        })
    }

    /// Fails if the change has broken a view or trigger. `rows` are the editor's, as they are stored now.
    pub(super) fn check(&self, editor: &Editor<'_>, rows: &[Row]) -> Result {
        let schemas = Schemas::of(editor.client)?;
        for (row, before) in rows.iter().zip(&self.errors) {
            let after = all_errors(resolve(editor, &schemas, row)?);
            // An error that remains may have the new name in it.
            let new = after.iter().find(|error| !before.contains(error));
            if let Some(error) = new.filter(|_| after.len() > before.len()) {
                let error = LimboError::ParseError(error.clone());
                return Err(broken(row, self.change, error));
            }
        }
        self.valid_views
            .iter()
            .try_for_each(|view| match compile(editor, view) {
                // SQLite compares the numbers of columns only when the view is used.
                Err(LimboError::ParseError(error)) if error.starts_with("expected ") => Ok(()),
                compiled => compiled.map_err(|error| broken(view, self.change, error)),
            })
    }
}

fn resolve(editor: &Editor<'_>, schemas: &Schemas, row: &Row) -> Result<Names> {
    let sql = row.sql.as_deref();
    match sql.filter(|_| matches!(row.kind.as_str(), "view" | "trigger")) {
        Some(sql) => Ok(references::resolve(editor, schemas, row, sql, false)?.unwrap_or_default()),
        None => Ok(Names::default()),
    }
}

fn all_errors(names: Names) -> Vec<String> {
    [
        names.missing_tables,
        names.missing_columns,
        names.unresolved,
    ]
    .concat()
}

fn compile(editor: &Editor<'_>, view: &Row) -> Result {
    let query = format!("SELECT * FROM {}", quoted(view));
    crate::ddl::prepare(editor.client, &query).map(drop)
}

/// Fails if stock SQLite could load the text of a row before the change, and cannot load the new one.
pub(super) fn check_text(before: &Row, after: &Row, change: &str) -> Result {
    let check = |row: &Row| {
        let mut sql = row.sql.iter();
        sql.try_for_each(|sql| crate::check_stored(sql, row.is_temporary))
    };
    if before.sql == after.sql {
        return Ok(());
    }
    match check(after) {
        Err(error) if check(before).is_ok() => Err(broken(after, change, error)),
        _ => Ok(()),
    }
}

/// Returns SQLite's error for a definition that a change has made invalid.
pub(super) fn broken(row: &Row, change: &str, error: LimboError) -> LimboError {
    match error {
        LimboError::ParseError(reason) => LimboError::ParseError(format!(
            "error in {} {} after {change}: {reason}",
            row.kind, row.name
        )),
        other => other,
    }
}
