//! Changes as human-readable lines.

use ferrolite_client::ChangeEvent;
use ferrolite_client::changes::{Change, ChangedRow, ChangedTable, RowChange, json};

use crate::render::cell;

/// Formats `POSITION  TIME  USER  CHANGE`. The time is in whole seconds, and an unknown user is omitted.
pub(super) fn line(event: &ChangeEvent) -> String {
    let time = json::time(event.time).replace('T', " ");
    let time = time.get(..19).unwrap_or(&time);
    let what = match &event.change {
        Change::Row(row) => of_row(row),
        Change::Definition(definition) => definition.statement.clone(),
        _ => "the changes cannot be listed: read the database again".to_owned(),
    };
    format!(
        "{}  {time}  {}",
        event.full_position(),
        with_user(event.user.as_deref(), &what)
    )
}

/// Prepends the user and escapes control characters, so that no name or value can forge another line.
fn with_user(user: Option<&str>, what: &str) -> String {
    let with_user = user.map_or_else(|| what.to_owned(), |user| format!("{user}  {what}"));
    cell::escape_controls(with_user.into(), false).into_owned()
}

fn of_row(change: &RowChange) -> String {
    let table = &change.table;
    match (&change.before, &change.after) {
        (Some(before), Some(after)) => {
            let columns = table
                .columns
                .iter()
                .zip(before.values.iter().zip(&after.values));
            let columns = columns.filter(|(_, (before, after))| before != after);
            let changes = columns.map(|(column, (before, after))| {
                format!(
                    "{}: {} → {}",
                    column.name,
                    cell::sql(before),
                    cell::sql(after)
                )
            });
            let changes: Vec<_> = changes.collect();
            format!(
                "update {} {}: {}",
                table.name,
                key(table, before),
                changes.join(", ")
            )
        }
        (Some(before), None) => format!("delete {} {}", table.name, fields(table, before)),
        (None, Some(after)) => format!("insert {} {}", table.name, fields(table, after)),
        (None, None) => String::new(),
    }
}

fn fields(table: &ChangedTable, row: &ChangedRow) -> String {
    let columns = table.columns.iter().zip(&row.values);
    let fields = columns.map(|(column, value)| format!("{}={}", column.name, cell::sql(value)));
    fields.collect::<Vec<_>>().join(", ")
}

/// Formats a row's primary key, or its rowid if it has none.
fn key(table: &ChangedTable, row: &ChangedRow) -> String {
    let columns = table.columns.iter().zip(&row.values);
    let keys = columns.filter(|(column, _)| column.key.is_some());
    let keys = keys.map(|(column, value)| format!("{}={}", column.name, cell::sql(value)));
    let keys: Vec<_> = keys.collect();
    match row.row_id {
        Some(row_id) if keys.is_empty() => format!("rowid={row_id}"),
        _ => keys.join(", "),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The user is shown separately from the change, and no name or value can forge another line.
    #[test]
    fn the_user_is_shown() {
        assert_eq!(with_user(None, "insert"), "insert");
        assert_eq!(with_user(Some("ada"), "insert"), "ada  insert");
        assert_eq!(with_user(Some("eve\n1205"), "insert"), "eve\\n1205  insert");
        assert_eq!(with_user(None, "a='x\n1206'"), "a='x\\n1206'");
    }
}
