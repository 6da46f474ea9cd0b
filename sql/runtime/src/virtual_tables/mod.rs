//! Hosts the virtual tables of [`ferrolite_search`]: FTS3, FTS4, FTS5 and R*Tree.
//!
//! The engine only reads these tables. Its own support for writing has no triggers, no INSERT … SELECT and no access to
//! the connection, so rules compile each write into a function call, and the session runs CREATE, DROP and RENAME.
//!
//! The engine's schema cannot hold foreign data. Each table therefore has a last, hidden column whose default value is
//! the ID of its [`Hosted`], and [`of`] finds it in any copy of a schema. A session's buffered changes are in its
//! [`State`].

pub mod functions;
pub mod module;
pub mod reading;
pub mod request;
mod scan;
pub mod stand_in;
pub mod state;
pub(crate) mod statements;
pub mod store;
pub mod text;
mod unusable;
pub mod writers;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Weak};

use ferrolite_search::{Catalog, Definition};
use limbo_core::Connection;
use limbo_core::schema::{Schema, Table};
use parking_lot::RwLock;
use turso_parser::ast::{Expr, Literal};

use unusable::Unusable;

use crate::MAIN;

pub use state::State;
pub use text::as_written;
pub use text::loadable_text;
/// The name of the column that identifies a table.
pub const ID_COLUMN: &str = "ferrolite_table";

/// The tables that some schema or program of this process refers to.
static TABLES: RwLock<BTreeMap<usize, Weak<Hosted>>> = RwLock::new(BTreeMap::new());
static NEXT_ID: AtomicUsize = AtomicUsize::new(0);

/// A virtual table of a loaded schema.
#[derive(Debug)]
pub struct Hosted {
    pub definition: Definition,
    pub table: Arc<dyn ferrolite_search::Table>,
    error: Option<String>,
    id: usize,
}

impl Hosted {
    /// Connects a table. If its module rejects the definition, each use of the table returns that error.
    pub fn connect(definition: Definition, catalog: Catalog<'_>) -> Arc<Self> {
        let connected = ferrolite_search::connect(&definition, catalog);
        let error = connected.as_ref().err().map(ToString::to_string);
        let table = connected.unwrap_or_else(|error| Arc::new(Unusable::new(&definition, &error)));
        let hosted = Arc::new(Self {
            definition,
            table,
            error,
            id: NEXT_ID.fetch_add(1, Ordering::Relaxed),
        });
        TABLES.write().insert(hosted.id, Arc::downgrade(&hosted));
        hosted
    }

    /// Returns the reason why the table cannot be used, if there is one.
    pub fn error(&self) -> Option<&str> {
        self.error.as_deref()
    }

    pub fn is_temporary(&self) -> bool {
        self.definition.schema == "temp"
    }

    /// Returns the names of the shadow tables.
    pub fn shadow_names(&self) -> impl Iterator<Item = String> {
        let shadows = self.table.shadows().into_iter();
        shadows.map(|shadow| format!("{}_{}", self.definition.name, shadow.suffix))
    }
}

impl Drop for Hosted {
    fn drop(&mut self) {
        TABLES.write().remove(&self.id);
    }
}

/// Returns the virtual table that a table of the engine represents.
pub fn of(table: &Table) -> Option<Arc<Hosted>> {
    let Table::Virtual(_) = table else {
        return None;
    };
    let column = table.columns().last()?;
    match (column.name.as_deref()?, column.default.as_deref()?) {
        (ID_COLUMN, Expr::Literal(Literal::Numeric(id))) => with_id(id),
        _ => None,
    }
}

fn with_id(id: &str) -> Option<Arc<Hosted>> {
    TABLES.read().get(&id.parse().ok()?)?.upgrade()
}

/// Returns the virtual table with this unqualified name.
pub fn named(schema: &Schema, name: &str) -> Option<Arc<Hosted>> {
    of(&*schema.get_table(MAIN, name)?)
}

/// Returns the virtual tables of a schema, in no particular order.
pub fn all(schema: &Schema) -> impl Iterator<Item = Arc<Hosted>> {
    schema.tables(MAIN).filter_map(|table| of(table))
}

/// Returns whether the main or the temporary schema of a connection has a virtual table.
pub fn exist(connection: &Connection) -> bool {
    let temporary = State::of(connection)
        .ok()
        .and_then(|it| it.temporary.lock().clone());
    let mut schemas = [connection.current_schema()].into_iter().chain(temporary);
    schemas.any(|schema| all(&schema).next().is_some())
}

/// Returns a virtual table of a database of a connection.
pub fn find(connection: &Connection, database: &str, name: &str) -> Option<Arc<Hosted>> {
    let schema = if database.eq_ignore_ascii_case("main") {
        connection.current_schema()
    } else if database.eq_ignore_ascii_case("temp") {
        State::of(connection).ok()?.temporary.lock().clone()?
    } else {
        State::of(connection)
            .ok()?
            .attachment(database)
            .ok()??
            .schema
    };
    named(&schema, name)
}
