//! Prints the SQL that transforms one SQLite file into another. `tests/workloads/changes-on-sqlite` uses it to keep a
//! copy in step with stock SQLite.
//!
//! Each input line names two states of one database, separated by a tab; the second is the first state of the next
//! line. The response has one statement per line and ends with an empty line.

use std::error::Error;
use std::fmt::Write as _;
use std::io::{self, BufRead as _, Write as _};
use std::sync::Arc;

use ferrolite_pager::format::RawHeader;
use ferrolite_sql::ValueRef;
use ferrolite_sql::rows::{Change, Event, Reader, State, Transaction};

struct Pages(Vec<Arc<[u8]>>);

impl Pages {
    fn read(path: &str) -> io::Result<Self> {
        let bytes = std::fs::read(path)?;
        let size = RawHeader::new(&bytes).page_size().max(512) as usize;
        Ok(Self(bytes.chunks_exact(size).map(Arc::from).collect()))
    }
}

impl State for Pages {
    fn pages(&self) -> u32 {
        u32::try_from(self.0.len()).unwrap_or(u32::MAX)
    }

    fn page(&self, number: u32) -> io::Result<Arc<[u8]>> {
        let page = self.0.get(number as usize - 1);
        page.cloned().ok_or_else(|| io::ErrorKind::NotFound.into())
    }
}

fn main() -> Result<(), Box<dyn Error>> {
    let mut reader = Reader::new();
    let mut out = io::stdout().lock();
    for line in io::stdin().lock().lines() {
        let line = line?;
        let (before, after) = line.split_once('\t').ok_or("two files are wanted")?;
        let (before, after) = (Pages::read(before)?, Pages::read(after)?);
        let most = before.0.len().max(after.0.len());
        let changed: Vec<u32> = (1..=u32::try_from(most)?)
            .filter(|page| before.0.get(*page as usize - 1) != after.0.get(*page as usize - 1))
            .collect();
        let transaction = Transaction {
            before: &before,
            after: &after,
            changed: &changed,
        };
        reader.read::<Box<dyn Error>>(&transaction, &mut |event| {
            match event {
                Event::Definition(definition) => {
                    writeln!(out, "{}", definition.statement.replace('\n', " "))?;
                }
                Event::Row(change) => out.write_all(statements(&change).as_bytes())?,
                other => return Err(format!("{other:?}").into()),
            }
            Ok(())
        })?;
        writeln!(out)?;
        out.flush()?;
    }
    Ok(())
}

/// Returns statements that delete the old row and insert the new one.
fn statements(change: &Change<'_>) -> String {
    let name = |name: &str| format!("\"{}\"", name.replace('"', "\"\""));
    let table = name(&change.table.name);
    let mut text = String::new();
    if let Some(id) = change.before.and_then(|row| row.row_id) {
        text = format!("DELETE FROM {table} WHERE rowid = {id}\n");
    }
    if let Some(row) = change.after {
        let (mut names, mut values) = (String::new(), String::new());
        if let Some(id) = row.row_id {
            names.push_str("rowid");
            values = id.to_string();
        }
        for (column, value) in change.table.columns.iter().zip(row.values) {
            if !column.is_generated && !column.is_row_id {
                names = names + ", " + &name(&column.name);
                values = values + ", " + &literal(*value);
            }
        }
        text = format!("{text}INSERT OR REPLACE INTO {table}({names}) VALUES ({values})\n");
    }
    text
}

fn literal(value: ValueRef<'_>) -> String {
    let hex = |bytes: &[u8]| {
        bytes.iter().fold(String::from("x'"), |mut hex, byte| {
            // Writing to a `String` cannot fail.
            let _ = write!(hex, "{byte:02x}");
            hex
        }) + "'"
    };
    match value {
        ValueRef::Null => "NULL".to_owned(),
        ValueRef::Integer(integer) => integer.to_string(),
        ValueRef::Real(real) if real.is_infinite() => {
            format!("{}9e999", if real < 0.0 { "-" } else { "" })
        }
        ValueRef::Real(real) => format!("{real:?}"),
        ValueRef::Text(text) => format!("CAST({} AS TEXT)", hex(text.as_bytes())),
        ValueRef::Blob(blob) => hex(blob),
    }
}
