//! A database as SQL, laid out as sqlite3's `.dump` has it.
//!
//! It is read in one transaction. Foreign keys are off when the text is run, so the order of tables does not matter.

use std::sync::Arc;

use ferrolite_sql_text::lexer::closed;
use ferrolite_sql_text::literal;
use ferrolite_wire::{ErrorCode, Value};

use super::run::control;
use crate::access::Extent;
use crate::body::Output;
use crate::json::{list, number};
use crate::node::{Failure, Head, Rows, Session, Statement};

/// How the names of the engine's own tables begin.
const ENGINES_OWN: &str = "__turso_internal_";

/// Writes the whole database, or the tables of these names with what belongs to them.
pub(super) async fn write(
    session: &mut impl Session,
    tables: Option<&[String]>,
    out: &mut Output,
) -> Result<(), Failure> {
    control(session, "BEGIN").await?;
    out.push("PRAGMA foreign_keys=OFF;\nBEGIN TRANSACTION;\n");
    let schema = "SELECT type, name, tbl_name, sql FROM sqlite_schema ORDER BY tbl_name='sqlite_sequence', rowid";
    let mut entries = Collected::default();
    run(session, schema, &mut entries).await?;
    let entries: Vec<[String; 4]> = entries.rows().filter_map(texts).collect();
    let is_wanted = |table: &String| tables.is_none_or(|tables| tables.contains(table));
    let entries = || entries.iter().filter(|[_, _, table, _]| is_wanted(table));
    for [_, name, _, sql] in entries().filter(|[kind, ..]| kind == "table") {
        match name.as_str() {
            "sqlite_sequence" => out.push("DELETE FROM sqlite_sequence;\n"),
            _ if name.starts_with("sqlite_") || name.starts_with(ENGINES_OWN) => continue,
            _ => {
                out.push(&closed(sql));
                out.push(";\n");
            }
        }
        write_rows(session, name, out).await?;
    }
    for of_kind in ["index", "trigger", "view"] {
        let entries = entries().filter(|[kind, _, _, sql]| kind == of_kind && !sql.is_empty());
        for [.., sql] in entries {
            out.push(&closed(sql));
            out.push(";\n");
        }
    }
    out.push("COMMIT;\n");
    control(session, "ROLLBACK").await
}

/// Writes an INSERT for every row.
async fn write_rows(
    session: &mut impl Session,
    table: &str,
    out: &mut Output,
) -> Result<(), Failure> {
    let table = literal::identifier(table);
    let mut columns = Collected::default();
    // Generated columns are not in this list, and nothing can be inserted into them.
    run(
        session,
        &format!("PRAGMA table_info({table})"),
        &mut columns,
    )
    .await?;
    let names = columns.rows().filter_map(|column| match column.get(1) {
        Some(Value::Text(name)) => Some(literal::identifier(name)),
        _ => None,
    });
    let names = names.collect::<Vec<_>>().join(",");
    let mut inserts = Inserts {
        beginning: format!("INSERT INTO {table}({names}) VALUES("),
        columns: 1,
        out,
    };
    run(
        session,
        &format!("SELECT {names} FROM {table}"),
        &mut inserts,
    )
    .await
}

async fn run(session: &mut impl Session, sql: &str, rows: &mut impl Rows) -> Result<(), Failure> {
    let statement = Statement {
        sql: Arc::from(sql),
        at: 0,
        parameters: Vec::new(),
        extent: Extent::Reads,
        alone: true,
    };
    session.run(statement, rows).await.map(drop)
}

fn texts(row: &[Value]) -> Option<[String; 4]> {
    let text = |value: &Value| match value {
        Value::Text(text) => text.clone(),
        _ => String::new(),
    };
    let [kind, name, table, sql] = row else {
        return None;
    };
    Some([kind, name, table, sql].map(text))
}

/// A few rows.
#[derive(Default)]
struct Collected {
    columns: usize,
    values: Vec<Value>,
}

impl Collected {
    fn rows(&self) -> impl Iterator<Item = &[Value]> {
        self.values.chunks(self.columns.max(1))
    }
}

impl Rows for Collected {
    fn begin(&mut self, head: &Head) {
        self.columns = head.columns.len();
    }

    async fn take(&mut self, values: Vec<Value>) -> Result<(), Failure> {
        self.values.extend(values);
        Ok(())
    }
}

/// Rows as statements that insert them.
struct Inserts<'o> {
    beginning: String,
    columns: usize,
    out: &'o mut Output,
}

impl Rows for Inserts<'_> {
    fn begin(&mut self, head: &Head) {
        self.columns = head.columns.len().max(1);
    }

    async fn take(&mut self, values: Vec<Value>) -> Result<(), Failure> {
        for row in values.chunks(self.columns) {
            self.out.push(&self.beginning);
            list(self.out.text(), row, write_literal);
            self.out.push(");\n");
            self.out.pause().await?;
        }
        Ok(())
    }
}

/// Writes a value as SQL has it.
fn write_literal(out: &mut String, value: &Value) {
    match value {
        Value::Null => out.push_str("NULL"),
        Value::Integer(integer) | Value::UnixTime(integer) => number(out, integer),
        Value::Boolean(truth) => number(out, u8::from(*truth)),
        Value::Float(float) => out.push_str(&literal::real(*float)),
        Value::Text(text) | Value::Iso8601(text) => out.push_str(&literal::text_in_script(text)),
        Value::Blob(bytes) => out.push_str(&literal::blob(bytes)),
    }
}

/// The failure of a dump that cannot be made in a form.
pub(super) fn invalid_format() -> Failure {
    Failure::new(ErrorCode::ERROR, "invalid backup format")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Every value comes back with its type.
    #[test]
    fn literals() {
        for (value, expected) in [
            (Value::Null, "NULL"),
            (Value::Integer(-1), "-1"),
            (Value::Float(1.0), "1.0"),
            (Value::Text("it's".into()), "'it''s'"),
            (Value::Text("a\0".into()), "CAST(X'6100' AS TEXT)"),
            (Value::Blob("hi".into()), "X'6869'"),
        ] {
            let mut out = String::new();
            write_literal(&mut out, &value);
            assert_eq!(out, expected);
        }
    }
}
