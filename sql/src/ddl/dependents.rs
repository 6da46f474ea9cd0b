//! Validation of dependent objects: ALTER TABLE fails unless every valid definition remains valid.

use std::sync::Arc;

use ferrolite_sql_text::lexer::Scanner;
use ferrolite_sql_text::literal;
use limbo_core::LimboError;

use super::Result;
use crate::context::SessionContext;
use crate::dialect;
use crate::parser::schema_text;
use crate::schema::schema_rows::Row;

/// Returns the views that compile, or none if no view mentions `table`.
pub(super) fn valid_views(client: &Arc<SessionContext>, rows: &[Row], table: &str) -> Vec<Row> {
    let views = || rows.iter().filter(|row| row.kind == "view");
    if !views().any(|view| view.mentions(table)) {
        return Vec::new();
    }
    let valid = views().filter(|view| compile(client, view).is_ok());
    valid.cloned().collect()
}

/// Fails if one of the views no longer compiles. `change` is SQLite's name for the operation.
pub(super) fn check_views(client: &Arc<SessionContext>, views: &[Row], change: &str) -> Result {
    let mut views = views.iter();
    views.try_for_each(|view| compile(client, view).map_err(|error| broken(view, change, error)))
}

/// Fails if stock SQLite could load the text of a row before the change, and cannot load the new one.
pub(super) fn check_text(before: &Row, after: &Row, change: &str) -> Result {
    let check = |row: &Row| {
        let Some(sql) = &row.sql else {
            return Ok(());
        };
        if schema_text::name(sql)
            .is_some_and(|name| !row.is_temporary && !name.eq_ignore_ascii_case(&row.name))
        {
            return Err(LimboError::ParseError(
                "the text defines another object".to_owned(),
            ));
        }
        dialect::check_stored(sql, row.is_temporary)
    };
    if before.sql == after.sql {
        return Ok(());
    }
    match check(after) {
        Err(error) if check(before).is_ok() => Err(broken(before, change, error)),
        _ => Ok(()),
    }
}

/// Fails if an expression of the table still names a dropped column in double quotes, which would be read as a string from now on.
pub(super) fn check_dropped(before: &Row, after: &Row, column: &str) -> Result {
    let sql = after.sql.as_deref().unwrap_or_default();
    let as_name = format!("`{}`", column.replace('`', "``"));
    let quoted = Scanner::new(sql).filter(|word| word.text.starts_with('"'));
    let (mut strict, mut at) = (String::new(), 0);
    for word in quoted.filter(|word| word.value().eq_ignore_ascii_case(column)) {
        strict.push_str(sql.get(at..word.start).unwrap_or_default());
        strict.push_str(&as_name);
        at = word.end();
    }
    strict.push_str(sql.get(at..).unwrap_or_default());
    let after = Row {
        sql: Some(strict),
        ..after.clone()
    };
    check_text(before, &after, "drop column")
}

fn compile(client: &Arc<SessionContext>, view: &Row) -> Result {
    let sql = format!(
        "SELECT * FROM {}.{}",
        view.database(),
        literal::identifier(&view.name)
    );
    let prepare = || client.connection.prepare(&sql).map(drop);
    client.with_context(sql.as_ptr().addr(), prepare).0
}

pub(super) fn broken(row: &Row, change: &str, error: LimboError) -> LimboError {
    match error {
        LimboError::ParseError(reason) => LimboError::ParseError(format!(
            "error in {} {} after {change}: {reason}",
            row.kind, row.name
        )),
        other => other,
    }
}
