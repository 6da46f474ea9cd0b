//! SQL dump of a database, read in one transaction. [`ferrolite_sql_text::dump`] determines the layout.

use ferrolite_sql_text::dump::{self, Cell, Entry, Inserts, Step};
use ferrolite_sql_text::literal;
use ferrolite_wire::{ErrorCode, Value};

use crate::access::AccessLevel;
use crate::body::Output;
use crate::execution::control;
use crate::failure::Failure;
use crate::memory::Footprint;
use crate::node::erased::AnySession;
use crate::node::{ResultHeader, Rows, Statement};

/// How many times its size a row takes while it is converted to SQL, counting the spare capacity of buffers.
const COPIES: usize = 6;

/// Charges the conversion of `values`.
fn charge(memory: &mut Footprint, values: &[Value]) -> Result<(), Failure> {
    let sizes = values.iter().map(|value| cell_bytes(value) * COPIES);
    let charged = memory.grow(sizes.sum());
    charged.map_err(|refusal| Failure::new(ErrorCode::NOMEM, refusal.message))
}

fn cell_bytes(value: &Value) -> usize {
    size_of::<Value>() + value.as_ref().content_len()
}

/// Dumps the whole database, or only `tables` and the objects that belong to them. Returns whether the schema has any entries.
pub(super) async fn write(
    session: &mut AnySession,
    tables: Option<&[String]>,
    out: &mut Output,
) -> Result<bool, Failure> {
    control(session, "BEGIN").await?;
    out.push(dump::BEGIN);
    let schema = "SELECT type, name, tbl_name, sql FROM sqlite_schema ORDER BY tbl_name='sqlite_sequence', rowid";
    let mut schema_rows = Collected::new(out);
    run(session, schema, &mut schema_rows).await?;
    let entries = schema_rows.rows().filter_map(|row| entry(row, tables));
    let entries = dump::select(entries.collect());
    let rowids = dump::rowid_columns(&entries);
    for step in dump::plan(&entries) {
        match step {
            Step::Sql(sql) => out.push(&sql),
            Step::Rows(table) => {
                write_rows(session, table, rowids.get(table).copied(), out).await?
            }
        }
        out.flush_if_full().await?;
    }
    for name in dump::HEADER_PRAGMAS.iter().filter(|_| tables.is_none()) {
        let mut setting = Collected::new(out);
        run(session, &format!("PRAGMA {name}"), &mut setting).await?;
        if let [Value::Integer(value)] = setting.values[..] {
            out.push(&dump::header_pragma(name, value));
        }
    }
    out.push(dump::COMMIT);
    control(session, "ROLLBACK").await?;
    Ok(!schema_rows.values.is_empty())
}

/// Writes an INSERT for every row.
async fn write_rows(
    session: &mut AnySession,
    table: &str,
    rowid: Option<&str>,
    out: &mut Output,
) -> Result<(), Failure> {
    let quoted = literal::identifier(table);
    let mut info = Collected::new(out);
    run(session, &format!("PRAGMA table_xinfo({quoted})"), &mut info).await?;
    // Generated columns count as hidden, and nothing can be inserted into them.
    let stored = info.rows().filter_map(|column| match column {
        [_, Value::Text(name), .., Value::Integer(0)] => Some(literal::identifier(name)),
        _ => None,
    });
    let stored: Vec<String> = rowid.map(str::to_owned).into_iter().chain(stored).collect();
    let columns = (rowid.is_some() || stored.len() < info.rows().count()).then(|| stored.join(","));
    let select = format!("SELECT {} FROM {quoted}", columns.as_deref().unwrap_or("*"));
    let mut writer = Writer {
        inserts: Inserts::new(table, columns.as_deref()),
        columns: 1,
        out,
    };
    run(session, &select, &mut writer).await
}

async fn run(session: &mut AnySession, sql: &str, rows: &mut impl Rows) -> Result<(), Failure> {
    let statement = Statement::single(sql.into(), Vec::new(), AccessLevel::Reads);
    session.run(statement, rows).await.map(drop)
}

/// Converts a row of the schema table, and returns whether it belongs to one of the selected tables.
fn entry(row: &[Value], tables: Option<&[String]>) -> Option<(Entry, bool)> {
    let [
        Value::Text(kind),
        Value::Text(name),
        Value::Text(table),
        sql,
    ] = row
    else {
        return None;
    };
    let is_table = |wanted: &String| wanted.eq_ignore_ascii_case(table);
    let is_wanted = tables.is_none_or(|tables| tables.iter().any(is_table));
    let entry = Entry {
        kind: kind.clone(),
        name: name.clone(),
        sql: match sql {
            Value::Text(sql) => Some(sql.clone()),
            _ => None,
        },
    };
    Some((entry, is_wanted))
}

/// Collects a result in memory.
struct Collected {
    columns: usize,
    values: Vec<Value>,
    memory: Footprint,
}

impl Collected {
    fn new(out: &Output) -> Self {
        Self {
            columns: 0,
            values: Vec::new(),
            memory: out.footprint(),
        }
    }

    fn rows(&self) -> impl Iterator<Item = &[Value]> {
        self.values.chunks(self.columns.max(1))
    }
}

impl Rows for Collected {
    fn begin(&mut self, head: &ResultHeader) {
        self.columns = head.columns.len();
    }

    async fn take(&mut self, values: Vec<Value>) -> Result<(), Failure> {
        charge(&mut self.memory, &values)?;
        self.values.extend(values);
        Ok(())
    }
}

/// Writes rows as INSERT statements.
struct Writer<'o> {
    inserts: Inserts,
    columns: usize,
    out: &'o mut Output,
}

impl Rows for Writer<'_> {
    fn begin(&mut self, head: &ResultHeader) {
        self.columns = head.columns.len().max(1);
    }

    async fn take(&mut self, values: Vec<Value>) -> Result<(), Failure> {
        let mut memory = self.out.footprint();
        for row in values.chunks(self.columns) {
            charge(&mut memory, row)?;
            let cells: Vec<Cell<'_>> = row.iter().map(cell).collect();
            self.inserts.write(self.out.text(), &cells);
            memory.release(memory.bytes());
            self.out.flush_if_full().await?;
        }
        Ok(())
    }
}

fn cell(value: &Value) -> Cell<'_> {
    match value {
        Value::Null => Cell::Null,
        Value::Integer(integer) | Value::UnixTime(integer) => Cell::Integer(*integer),
        Value::Boolean(truth) => Cell::Integer((*truth).into()),
        Value::Float(float) => Cell::Real(*float),
        Value::Text(text) | Value::Iso8601(text) => Cell::Text(text.as_bytes()),
        Value::Blob(bytes) => Cell::Blob(bytes),
    }
}
