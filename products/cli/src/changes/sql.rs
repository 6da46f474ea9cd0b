//! Changes as SQL statements that keep a copy of the database up to date.
//!
//! An updated row is deleted and reinserted, replacing any conflicting row. The order of row changes within a
//! transaction therefore does not matter, even with unique constraints. The copy is expected to run without foreign key
//! enforcement and without triggers.

use ferrolite_client::Value;
use ferrolite_client::changes::{Change, ChangedRow, ChangedTable, RowChange};

use crate::render::cell;
use crate::sql::lexer::closed;
use crate::sql::literal::{identifier, real_in_script, text_in_script};

/// Returns the statements that apply a change to a copy of the database, without a trailing semicolon.
#[must_use]
pub fn statement(change: &Change) -> String {
    match change {
        Change::Row(row) => of_row(row),
        Change::Definition(definition) => closed(definition.statement.trim_end_matches(';')),
        _ => "-- the feed does not describe this change: make a new copy\nSELECT 'make a new copy'"
            .to_owned(),
    }
}

/// Returns the table of a changed row that no statement can identify.
pub(super) fn unidentified(change: &Change) -> Option<&str> {
    let Change::Row(change) = change else {
        return None;
    };
    let (table, row) = (&change.table, change.before.as_ref()?);
    let values = table.columns.iter().zip(&row.values);
    let mut key = values.filter(|(column, _)| column.key.is_some()).peekable();
    let has_key = key.peek().is_some() && key.all(|(_, value)| *value != Value::Null);
    (!has_key && row_id(table, row).is_none()).then_some(&table.name)
}

fn of_row(change: &RowChange) -> String {
    let table = &change.table;
    let name = identifier(&table.name);
    let taken = change.before.iter();
    let taken = taken.map(|before| format!("DELETE FROM {name} WHERE {}", key(table, before)));
    let put = change.after.iter().map(|after| {
        let (names, values): (Vec<_>, Vec<_>) = fields(table, after).into_iter().unzip();
        let (names, values) = (names.join(","), values.join(","));
        format!("INSERT OR REPLACE INTO {name}({names}) VALUES({values})")
    });
    taken.chain(put).collect::<Vec<_>>().join(";\n")
}

/// Returns the names and literals of a row's writable columns, including its rowid.
fn fields(table: &ChangedTable, row: &ChangedRow) -> Vec<(String, String)> {
    let row_id = row_id(table, row).map(|(name, id)| (name.to_owned(), id.to_string()));
    let columns = table.columns.iter().zip(&row.values);
    let columns = columns.filter(|(column, _)| !column.is_generated);
    let columns = columns.map(|(column, value)| (identifier(&column.name), written(value)));
    row_id.into_iter().chain(columns).collect()
}

/// Returns the condition that identifies the old row.
fn key(table: &ChangedTable, row: &ChangedRow) -> String {
    if let Some((name, id)) = row_id(table, row) {
        return format!("{name}={id}");
    }
    let columns = table.columns.iter().zip(&row.values);
    let keys = columns.filter(|(column, _)| column.key.is_some());
    let keys = keys.map(|(column, value)| {
        let term = format!("{} IS {}", identifier(&column.name), written(value));
        match value {
            // The key may have a stricter collation than its column. Only the first term is sure to use the index.
            Value::Text(_) => format!("{term} AND {term} COLLATE BINARY"),
            _ => term,
        }
    });
    keys.collect::<Vec<_>>().join(" AND ")
}

fn written(value: &Value) -> String {
    match value {
        Value::Text(text) | Value::Iso8601(text) => text_in_script(text),
        Value::Float(real) => real_in_script(*real),
        other => cell::sql(other),
    }
}

/// Returns a row's rowid, with a name for it that no column shadows.
fn row_id(table: &ChangedTable, row: &ChangedRow) -> Option<(&'static str, i64)> {
    let is_free = |name: &&str| {
        let mut columns = table.columns.iter();
        columns.all(|column| !column.name.eq_ignore_ascii_case(name))
    };
    let name = ["rowid", "_rowid_", "oid"].into_iter().find(is_free);
    name.zip(row.row_id)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use ferrolite_client::changes::ChangedColumn;

    use super::*;

    fn column(name: &str, key: Option<u32>, is_generated: bool) -> ChangedColumn {
        ChangedColumn {
            name: name.to_owned(),
            key,
            is_generated,
        }
    }

    /// Rows keep their rowids, which later changes refer to. Generated columns are not inserted.
    #[test]
    fn rows_are_found_again() {
        let table = |columns| {
            Arc::new(ChangedTable {
                name: "a b".to_owned(),
                columns,
            })
        };
        let row = |row_id, values: &[Value]| {
            Some(ChangedRow {
                row_id,
                values: values.to_vec(),
            })
        };
        let plain = table(vec![
            column("rowid", None, false),
            column("twice", None, true),
        ]);
        let (one, two) = ([1.into(), 2.into()], ["x".into(), 4.into()]);
        let change = |table: &Arc<ChangedTable>, before, after| {
            statement(&Change::Row(RowChange {
                table: Arc::clone(table),
                before,
                after,
            }))
        };
        assert_eq!(
            change(&plain, None, row(Some(5), &one)),
            r#"INSERT OR REPLACE INTO "a b"(_rowid_,"rowid") VALUES(5,1)"#
        );
        assert_eq!(
            change(&plain, row(Some(5), &one), row(Some(5), &two)),
            "DELETE FROM \"a b\" WHERE _rowid_=5;\nINSERT OR REPLACE INTO \"a b\"(_rowid_,\"rowid\") VALUES(5,'x')"
        );
        let keyed = table(vec![column("k", Some(0), false), column("v", None, false)]);
        assert_eq!(
            change(&keyed, row(None, &one), None),
            r#"DELETE FROM "a b" WHERE "k" IS 1"#
        );
    }

    /// A row needs a rowid that has a name, or a whole key without NULL.
    #[test]
    fn rows_that_cannot_be_identified() {
        for (key, row_id, value, is_identified) in [
            (None, Some(1), Value::Integer(1), false),
            (Some(0), Some(1), Value::Null, false),
            (Some(0), Some(1), Value::Integer(1), true),
            (None, None, Value::Integer(1), false),
        ] {
            let columns = [("rowid", key), ("_ROWID_", None), ("oid", None)];
            let change = Change::Row(RowChange {
                table: Arc::new(ChangedTable {
                    name: "t".to_owned(),
                    columns: columns.map(|(name, key)| column(name, key, false)).to_vec(),
                }),
                before: Some(ChangedRow {
                    row_id,
                    values: vec![value; 3],
                }),
                after: None,
            });
            assert_eq!(unidentified(&change).is_none(), is_identified);
            if is_identified {
                assert_eq!(statement(&change), r#"DELETE FROM "t" WHERE "rowid" IS 1"#);
            }
        }
    }

    /// Stored strings are neither executed as SQL nor truncated when the script is run.
    #[test]
    fn texts_stay_texts() {
        let row = ChangedRow {
            row_id: None,
            values: vec!["a\0".into(), "b\r\n".into()],
        };
        let table = ChangedTable {
            name: "t".to_owned(),
            columns: vec![column("k", Some(0), false), column("v", None, false)],
        };
        let change = Change::Row(RowChange {
            table: Arc::new(table),
            before: Some(row.clone()),
            after: Some(row),
        });
        assert_eq!(
            statement(&change),
            "DELETE FROM \"t\" WHERE \"k\" IS replace('a\\0','\\0',char(0)) AND \"k\" IS replace('a\\0','\\0',char(0)) COLLATE BINARY;\n\
             INSERT OR REPLACE INTO \"t\"(\"k\",\"v\") VALUES(replace('a\\0','\\0',char(0)),replace('b\\r\n','\\r',char(13)))"
        );
    }
}
