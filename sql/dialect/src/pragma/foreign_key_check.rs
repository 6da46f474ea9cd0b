//! `PRAGMA foreign_key_check`: finds orphans, the rows whose parent is missing.
//!
//! Each foreign key, unless it [refers to a rowid](super::rowid_parents) and has no orphans, is checked by one query, which the engine
//! runs when its rows are requested:
//!
//! ```sql
//! SELECT rowid FROM child WHERE key IS NOT NULL AND NOT EXISTS (SELECT 1 FROM parent WHERE parent.id = child.key)
//! ```

use std::sync::Arc;

use ferrolite_sql_functions::refuse;
use ferrolite_sql_runtime::context::Result;
use ferrolite_sql_runtime::context::attached::has_relation;
use ferrolite_sql_runtime::transaction::Nested;
use ferrolite_sql_runtime::{MAIN, budget, context};
use ferrolite_sql_schema::foreign_keys::orphan_queries::{orphans_of, temporary_orphans};
use ferrolite_sql_schema::temporary_tables::temporary_tables;
use ferrolite_sql_syntax::ast::tables::has_rowid;
use limbo_core::schema::{BTreeTable, ForeignKey};
use limbo_core::{Connection, LimboError, Statement, StepResult, Value};

use super::names::References;
use super::rowid_parents::lacks_orphans;
use super::schema_functions::{Arguments, Rows};
use super::stored::Stored;

/// Returns the orphans of all tables, or of the requested one.
pub(super) fn find(connection: &Arc<Connection>, requested: &Arguments) -> Result<Orphans> {
    let queries = match of_temporary(connection, requested)? {
        Some(queries) => queries,
        None => of_main(connection, requested)?,
    };
    Ok(Orphans {
        connection: Arc::clone(connection),
        queries: queries.into_iter(),
        running: None,
    })
}

/// Returns the foreign keys of a table with their numbers. SQLite numbers them from the last one.
fn numbered(child: &BTreeTable) -> impl Iterator<Item = (&Arc<ForeignKey>, u32)> {
    let mut keys: Vec<_> = child.foreign_keys.iter().collect();
    keys.sort_by_key(|key| std::cmp::Reverse(key.decl_order));
    keys.into_iter().zip(0..)
}

/// Returns the queries for the temporary schema, if that schema or one of its tables is requested.
fn of_temporary(connection: &Arc<Connection>, requested: &Arguments) -> Result<Option<Vec<Query>>> {
    let is_named = match &requested.schema {
        Some(schema) if schema.eq_ignore_ascii_case("temp") => true,
        None if requested.about.is_some() => false,
        _ => return Ok(None),
    };
    let tables = {
        let _nested = Nested::part(connection);
        temporary_tables(connection)?
    };
    let is_asked = |table: &&BTreeTable| {
        let name = requested.about.as_ref();
        name.is_none_or(|name| name.eq_ignore_ascii_case(&table.name))
    };
    let children: Vec<&BTreeTable> = tables.iter().filter(is_asked).collect();
    let is_there = |name| context::current().is_some_and(|client| client.temporary.has(name));
    if let Some(name) = requested.about.as_ref().filter(|_| children.is_empty())
        && !is_there(name)
    {
        if !is_named {
            return Ok(None);
        }
        return refuse(format!("no such table: temp.{name}"));
    }
    let schema = context::current().and_then(|client| client.temporary.schema());
    let mut queries = Vec::new();
    for child in children {
        for (key, number) in numbered(child) {
            queries.push(Query {
                sql: match &schema {
                    Some(schema) => orphans_of(schema, child, key)?,
                    None => temporary_orphans(&tables, child, key)?,
                },
                reports_rowid: has_rowid(child),
                child: child.name.clone(),
                parent: key.parent_table.clone(),
                number: number.into(),
            });
        }
    }
    Ok(Some(queries))
}

fn of_main(connection: &Arc<Connection>, requested: &Arguments) -> Result<Vec<Query>> {
    let schema = connection.current_schema();
    let qualifier = match &requested.schema {
        None => "",
        Some(database) if database.eq_ignore_ascii_case("main") => "main.",
        Some(other) => return refuse(format!("unknown database {other}")),
    };
    let mut children = Vec::new();
    match &requested.about {
        Some(name) if has_relation(&schema, name) => {
            children.extend(schema.get_btree_table(MAIN, name))
        }
        Some(name) => return refuse(format!("no such table: {qualifier}{name}")),
        None => {
            let tables = schema.tables(MAIN).filter_map(|table| table.btree());
            children.extend(tables.filter(|table| !table.foreign_keys.is_empty()));
            children.sort_by(|a, b| a.name.cmp(&b.name));
        }
    }
    let stored = Stored::of("main", connection)?;
    let mut queries = Vec::new();
    for child in children {
        let keys: Vec<_> = numbered(&child).collect();
        // A mismatch is an error even without rows.
        let texts = keys.iter().map(|(key, _)| orphans_of(&schema, &child, key));
        let texts: Vec<String> = texts.collect::<Result<_>>()?;
        for ((key, number), sql) in keys.into_iter().zip(texts) {
            let is_intact = lacks_orphans(connection, &schema, &child, key);
            budget::check_cancelled()?;
            if is_intact {
                continue;
            }
            let references = References::of("main", &child.name, connection)?;
            let written = references.get(number as usize);
            queries.push(Query {
                sql,
                reports_rowid: has_rowid(&child),
                child: stored.written(&child.name),
                parent: written.map_or(&key.parent_table, |key| &key.table).clone(),
                number: number.into(),
            });
        }
    }
    Ok(queries)
}

struct Query {
    sql: String,
    reports_rowid: bool,
    child: String,
    parent: String,
    number: i64,
}

/// A cursor over orphans.
pub(super) struct Orphans {
    connection: Arc<Connection>,
    queries: std::vec::IntoIter<Query>,
    running: Option<(Statement, Query)>,
}

impl Rows for Orphans {
    fn next(&mut self) -> Result<Option<Vec<Value>>> {
        loop {
            if self.running.is_none() {
                let Some(query) = self.queries.next() else {
                    return Ok(None);
                };
                let statement = self.connection.prepare_internal(&query.sql)?;
                self.running = Some((statement, query));
            }
            let Some((statement, query)) = &mut self.running else {
                continue;
            };
            match statement.step()? {
                StepResult::Row => {
                    let row = statement.row().filter(|_| query.reports_rowid);
                    let rowid = row.map(|row| row.get_value(0).clone());
                    return Ok(Some(vec![
                        Value::from_text(query.child.clone()),
                        rowid.unwrap_or(Value::Null),
                        Value::from_text(query.parent.clone()),
                        Value::from_i64(query.number),
                    ]));
                }
                StepResult::Done => self.running = None,
                StepResult::Interrupt => return Err(LimboError::Interrupt),
                StepResult::Busy => return Err(LimboError::Busy),
                StepResult::IO | StepResult::Yield | StepResult::Sleep { .. } => {
                    statement._io().step()?;
                }
            }
        }
    }
}
