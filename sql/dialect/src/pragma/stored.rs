//! The rows of `sqlite_schema`, by name. That table has no index, so it is read once for each version of the schema.

use std::collections::HashMap;
use std::sync::Arc;

use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_runtime::context::Result;
use ferrolite_sql_runtime::virtual_tables::State;
use ferrolite_sql_syntax::parser::schema_text;
use ferrolite_sql_text::literal;
use limbo_core::schema::{Index, Schema};
use limbo_core::{Connection, Value};

/// The tables, views and indexes of a database, by their names in lower case.
pub(super) struct Stored(HashMap<String, Object>);

pub(super) struct Object {
    /// It is greater for a newer object.
    pub(super) position: usize,
    name: String,
    is_table: bool,
    table: String,
    /// Empty for the index of a constraint.
    pub(super) sql: String,
}

impl Stored {
    pub(super) fn of(database: &str, connection: &Arc<Connection>) -> Result<Arc<Self>> {
        if !database.eq_ignore_ascii_case("main") {
            return Self::read(database, connection).map(Arc::new);
        }
        connection.maybe_update_schema();
        let (cache, schema) = (&State::of(connection)?.stored, connection.current_schema());
        if let Some(known) = cache.known(&schema) {
            return Ok(known);
        }
        // If the query adopts a newer schema, the entry is never used.
        let stored = Self::read(database, connection)?;
        Ok(cache.get(&schema, |_| stored))
    }

    fn read(database: &str, connection: &Arc<Connection>) -> Result<Self> {
        let sql = format!(
            "SELECT type, name, tbl_name, sql FROM {}.sqlite_schema WHERE type <> 'trigger'",
            literal::identifier(database)
        );
        let mut objects = HashMap::new();
        let mut query = connection.prepare_internal(sql)?;
        query.run_with_row_callback(|row| {
            let text = |nth| row.get_value(nth).to_text().unwrap_or_default();
            let object = Object {
                position: objects.len(),
                name: text(1).to_owned(),
                is_table: text(0) == "table",
                table: text(2).to_owned(),
                sql: text(3).to_owned(),
            };
            objects.insert(object.name.to_ascii_lowercase(), object);
            Ok(())
        })?;
        Ok(Self(objects))
    }

    pub(super) fn get(&self, name: &str) -> Option<&Object> {
        self.0.get(&name.to_ascii_lowercase())
    }

    /// Returns the definition of a table. It is empty if there is no such table.
    pub(super) fn table_text(&self, name: &str) -> &str {
        let table = self.get(name).filter(|it| it.is_table);
        table.map_or("", |it| &it.sql)
    }

    /// Finds an index in the `schema` of this database.
    pub(super) fn index<'s>(&self, name: &str, schema: &'s Schema) -> Option<&'s Arc<Index>> {
        let mut indexes = schema.get_indices(MAIN, &self.get(name)?.table);
        indexes.find(|index| index.name.eq_ignore_ascii_case(name))
    }

    /// Returns the name of an object as it was written. Older releases stored the name in lower case, but not the definition.
    pub(super) fn written(&self, name: &str) -> String {
        let written = |it: &Object| schema_text::name(&it.sql).unwrap_or_else(|| it.name.clone());
        self.get(name).map_or_else(|| name.to_owned(), written)
    }

    /// Replaces the engine's name with the name as written.
    pub(super) fn spell(&self, name: &mut Value) {
        if let Some(own) = name.to_text() {
            *name = Value::from_text(self.written(own));
        }
    }
}
