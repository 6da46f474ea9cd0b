//! Virtual tables in the results of PRAGMAs.

use std::collections::{BTreeSet, HashSet};
use std::sync::Arc;

use ferrolite_search::{Definition, Error, MODULES};
use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_runtime::context::{Result, current};
use ferrolite_sql_runtime::virtual_tables::store::{SessionStore, engine_error};
use ferrolite_sql_runtime::virtual_tables::{self, Hosted, State, stand_in};
use ferrolite_sql_text::literal;
use ferrolite_sql_text::virtual_table::VirtualTable;
use limbo_core::schema::Schema;
use limbo_core::{Connection, LimboError, Value};

fn schema_of(database: &str, connection: &Connection) -> Option<Arc<Schema>> {
    match database.to_ascii_lowercase().as_str() {
        "main" => Some(connection.current_schema()),
        "temp" => current()?.temporary.schema(),
        _ => None,
    }
}

/// Returns all virtual tables of a schema in the order of their names, or only the one with this name.
fn tables(schema: &Schema, name: Option<&str>) -> Vec<Arc<Hosted>> {
    let mut tables: Vec<_> = match name {
        Some(name) => virtual_tables::named(schema, name).into_iter().collect(),
        None => virtual_tables::all(schema).collect(),
    };
    tables.sort_by(|a, b| a.definition.name.cmp(&b.definition.name));
    tables
}

/// Returns the rows of `table_info`, or of `table_xinfo` if `is_extended`. The engine's include internal columns.
pub(super) fn columns(table: &Hosted, is_extended: bool) -> Vec<Vec<Value>> {
    let columns = table.table.columns().iter();
    let shown = columns.filter(|column| is_extended || !column.hidden);
    let rows = shown.zip(0..).map(|(column, position)| {
        let mut row = vec![
            Value::from_i64(position),
            Value::from_text(column.name.clone()),
            Value::from_text(column.declared_type.clone()),
            Value::from_i64(0),
            Value::Null,
            Value::from_i64(0),
        ];
        row.extend(is_extended.then(|| Value::from_i64(column.hidden.into())));
        row
    });
    rows.collect()
}

/// Adds the supported modules to the rows of `module_list`, and removes the internal ones.
pub(super) fn show_modules(rows: &mut Vec<Vec<Value>>) {
    let mut names: BTreeSet<String> = rows.drain(..).flatten().map(|it| it.to_string()).collect();
    names.retain(|name| !name.starts_with("ferrolite_"));
    names.extend(MODULES.iter().map(|name| (*name).to_owned()));
    rows.extend(names.into_iter().map(|name| vec![Value::from_text(name)]));
}

/// Adds the virtual tables to the rows of `table_list`, marks their shadow tables and removes their stand-ins.
pub(super) fn show_tables(
    rows: &mut Vec<Vec<Value>>,
    about: Option<&str>,
    connection: &Connection,
) {
    for database in ["main", "temp"] {
        let Some(schema) = schema_of(database, connection) else {
            continue;
        };
        let shadows: HashSet<String> = virtual_tables::all(&schema)
            .flat_map(|it| reserved_names(&it))
            .collect();
        rows.retain_mut(|row| match row.as_mut_slice() {
            [owner, name, kind, ..] if owner.to_text() == Some(database) => {
                let name = name.to_string().to_ascii_lowercase();
                let Some(table) = schema.get_btree_table(MAIN, &name) else {
                    return virtual_tables::named(&schema, &name).is_none();
                };
                if shadows.contains(&name) {
                    *kind = Value::from_text("shadow");
                }
                !stand_in::is_stand_in(&table)
            }
            _ => true,
        });
        rows.extend(tables(&schema, about).iter().map(|hosted| {
            let columns = hosted.table.columns().len();
            vec![
                Value::from_text(database),
                Value::from_text(hosted.definition.name.clone()),
                Value::from_text("virtual"),
                Value::from_i64(i64::try_from(columns).unwrap_or(i64::MAX)),
                Value::from_i64(0),
                Value::from_i64(0),
            ]
        }));
    }
}

/// SQLite lists a table as a shadow table by its name, even if the virtual table does not use it.
fn reserved_names(table: &Hosted) -> Vec<String> {
    let (name, module) = (
        literal::identifier(&table.definition.name),
        &table.definition.module,
    );
    let sql = format!("CREATE VIRTUAL TABLE {name} USING {module}").to_ascii_lowercase();
    VirtualTable::parse(&sql)
        .iter()
        .flat_map(VirtualTable::reserved_names)
        .collect()
}

/// Returns the problems of the virtual tables of one database, or of one of them.
pub(super) fn check(
    connection: &Arc<Connection>,
    database: &str,
    table: Option<&str>,
) -> Result<Vec<String>> {
    let mut problems = Vec::new();
    let schema = schema_of(database, connection);
    for hosted in schema.iter().flat_map(|schema| tables(schema, table)) {
        let store = SessionStore::new(connection)?;
        State::of(connection)?
            .flush(&store, &hosted)
            .map_err(engine_error)?;
        let Definition { name, module, .. } = &hosted.definition;
        let is_rtree = module.to_ascii_lowercase().starts_with("rtree");
        match hosted.table.check(&store) {
            Ok(found) if is_rtree && !found.is_empty() => {
                problems.push(format!("In RTree {database}.{name}:\n{}", found.join("\n")));
            }
            Ok(found) => problems.extend(found),
            // A parse error means that a shadow table or one of its columns is missing.
            Err(Error::Store(error))
                if !matches!(error.downcast_ref(), Some(LimboError::ParseError(_))) =>
            {
                return Err(engine_error(Error::Store(error)));
            }
            Err(error) => {
                problems.push(format!(
                    "unable to validate virtual table {database}.{name}: {error}"
                ));
            }
        }
    }
    Ok(problems)
}
