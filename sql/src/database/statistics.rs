//! Sessions share the statistics of ANALYZE.
//!
//! The engine loads `sqlite_stat1` for each new connection, which gives that connection its own copy of the schema and
//! replaces the shared schema with another copy. Connections are therefore made [without](ferrolite_sql_dialect::ddl::statistics) that
//! step. It runs only when the rows or the schema have changed, in a connection that is then discarded.

use std::hash::Hasher;
use std::hash::{DefaultHasher, Hash};
use std::sync::{Arc, Weak};

use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_runtime::engine::reader;
use limbo_core::schema::Schema;
use limbo_core::{Connection, Database as Engine, LimboError};
use parking_lot::Mutex;

/// The last shared schema that received statistics, and the hash of their rows.
#[derive(Default)]
pub(super) struct Statistics(Mutex<(Weak<Schema>, u64)>);

impl Statistics {
    /// Returns a new connection whose schema has the current statistics.
    pub(super) fn connect(&self, engine: &Arc<Engine>) -> Result<Arc<Connection>, LimboError> {
        let connection = ferrolite_sql_dialect::connections::connect(engine)?;
        let Some(hash) = hash_of_rows(&connection) else {
            return Ok(connection);
        };
        let mut loaded = self.0.lock();
        let is_loaded =
            |schema: &Arc<Schema>| loaded.0.as_ptr() == Arc::as_ptr(schema) && loaded.1 == hash;
        if is_loaded(&connection.current_schema()) {
            return Ok(connection);
        }
        // Another session may have loaded them while this one waited for the lock.
        let connection = ferrolite_sql_dialect::connections::connect(engine)?;
        let before = connection.current_schema();
        if is_loaded(&before) {
            return Ok(connection);
        }
        drop(super::connect_with_statistics(engine)?);
        let connection = ferrolite_sql_dialect::connections::connect(engine)?;
        let after = connection.current_schema();
        // The engine ignores a failure to load them, and another session may have changed the schema.
        if !Arc::ptr_eq(&before, &after) && before.schema_version == after.schema_version {
            *loaded = (Arc::downgrade(&after), hash);
        }
        Ok(connection)
    }
}

/// Returns `None` if there are no statistics that the engine could read.
fn hash_of_rows(connection: &Arc<Connection>) -> Option<u64> {
    connection
        .current_schema()
        .get_btree_table(MAIN, "sqlite_stat1")?;
    let _reader = reader::enter(connection);
    let mut hasher = DefaultHasher::new();
    let query = connection.prepare("SELECT * FROM sqlite_stat1");
    let read = query.ok()?.run_with_row_callback(|row| {
        row.get_values()
            .for_each(|it| it.to_text().hash(&mut hasher));
        Ok(())
    });
    read.ok().map(|()| hasher.finish())
}
