//! Opens engines and connections that use the [dialect](super::Dialect).

use std::sync::Arc;

use ferrolite_sql_runtime::engine::byte_order::check_engine;
use ferrolite_sql_runtime::engine::page_caches::DEFAULT_CACHE_SIZE;
use ferrolite_sql_runtime::engine::reader;
use ferrolite_sql_runtime::virtual_tables::{State, module};
use limbo_core::{
    ConnectOpts, Connection, Database as Engine, DatabaseOpts, IO, OpenFlags, OpenOptions,
};

use super::Dialect;

/// Opens an engine that cannot be attached.
pub fn open_engine(io: Arc<dyn IO>, path: &str) -> Result<Arc<Engine>, limbo_core::LimboError> {
    check_engine().map_err(|error| limbo_core::LimboError::InternalError(error.to_string()))?;
    module::opening(|| Engine::do_open(Arc::clone(&io), path, options()))
}

/// Returns the options that all databases use.
pub fn options() -> OpenOptions {
    // The engine only compiles VACUUM; the session runs it.
    let features = DatabaseOpts::new()
        .with_attach(true)
        .with_vacuum(true)
        .with_without_rowid(true);
    OpenOptions::new(Arc::new(Dialect))
        .flags(OpenFlags::Create)
        .db_opts(features)
}

/// Makes a connection that shares the engine's schema, with whatever statistics that has.
pub fn connect(engine: &Arc<Engine>) -> Result<Arc<Connection>, limbo_core::LimboError> {
    let connection = crate::ddl::statistics::skipping(|| connect_with_statistics(engine))?;
    let _reader = reader::enter(&connection);
    connection.wal_auto_actions_disable();
    // Only the PRAGMA resizes the cache; changing the setting alone would have no effect.
    connection.execute(format!("PRAGMA cache_size = {DEFAULT_CACHE_SIZE}"))?;
    Ok(connection)
}

pub fn connect_with_statistics(
    engine: &Arc<Engine>,
) -> Result<Arc<Connection>, limbo_core::LimboError> {
    let _reader = reader::leave();
    let mut state = State::default();
    state.statements.compiler = Some(crate::compile_nested);
    engine.connect_with_hooks(ConnectOpts::new(), Arc::new(state))
}
