//! Gives a read transaction the schema of its snapshot.
//!
//! The engine obtains the two separately. A writer commits its pages and then publishes its schema, and a reader that
//! finds a mismatch adopts whichever schema is published at that moment. That schema can be older or newer than the
//! reader's snapshot. Outside a transaction, the engine takes another snapshot. Inside one it cannot, and only moves on
//! to even newer schemas, so that every statement would fail. The session then loads the schema from its own snapshot,
//! which requires neither a wait nor a retry.

use ferrolite_sql_dialect as dialect;
use ferrolite_sql_dialect::Dialect;
use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_runtime::budget;
use ferrolite_sql_runtime::error::Error;
use ferrolite_sql_runtime::guard::Kind;
use ferrolite_sql_runtime::transaction::Nested;
use ferrolite_sql_runtime::virtual_tables::{ID_COLUMN, State};
use limbo_core::LimboError;
use limbo_core::schema::{Schema, Table};

use super::Session;

impl Session {
    /// Returns the version of the schema for which the last statement was compiled. It increases with each change.
    #[must_use]
    pub fn schema_version(&self) -> u32 {
        self.connection.current_schema().schema_version
    }

    pub(super) fn lacks_schema_of_snapshot(&self) -> bool {
        dialect::lacks_schema_of_snapshot(&self.connection)
    }

    /// Runs before a statement is compiled or started. If it `is_urgent`, there is no time to load a schema.
    pub(super) fn match_schema_to_snapshot(
        &self,
        kind: Kind,
        is_urgent: impl FnOnce() -> bool,
    ) -> Result<(), Error> {
        if kind == Kind::Control {
            // SAVEPOINT takes the snapshot without checking the schema, and ROLLBACK TO restores that schema.
            self.connection.maybe_update_schema();
        }
        if kind.is_transaction_control() || !self.lacks_schema_of_snapshot() {
            return Ok(());
        }
        if is_urgent() {
            return Err(Error::AllowanceExceeded);
        }
        let _memory = self.admit_schema_copy()?;
        let loaded = budget::unstoppable(|| self.load_schema_of_snapshot());
        self.client.recompile_statements();
        if let Err(error) = loaded {
            // The incomplete schema must not pass for that of the snapshot.
            self.connection
                .with_schema_mut(|schema| schema.schema_version = 0)?;
            return Err(self.database.explain(error));
        }
        // Otherwise the session could return to an older schema after this transaction.
        self.connection.publish_schema_if_newer();
        Ok(())
    }

    #[cold]
    fn load_schema_of_snapshot(&self) -> Result<(), LimboError> {
        let connection = &self.connection;
        let previous = connection.current_schema();
        let mut schema = Schema::with_options(false, &Dialect)?;
        schema.schema_version = connection.read_schema_version()?;
        for (name, table) in previous.table_names(MAIN).zip(previous.tables(MAIN)) {
            // Table-valued functions have no row in the schema table.
            if matches!(**table, Table::Virtual(_)) && table.get_column_by_name(ID_COLUMN).is_none()
            {
                schema.insert_table(MAIN, name.to_owned(), table.clone());
            }
        }
        schema.set_sequences(MAIN, previous.sequences_by_name(MAIN).clone());
        schema.analyze_stats.clone_from(&previous.analyze_stats);
        drop(previous);
        connection.with_schema_mut(|current| *current = schema)?;
        let (_nested, state) = (Nested::part(connection), State::of(connection)?);
        *state.collected.lock() = Some(Vec::new());
        // This is the engine's only way to load a schema that neither begins a transaction nor writes.
        let loaded = connection.reparse_schema_after_extension_load();
        *state.collected.lock() = None;
        loaded
    }
}

#[cfg(test)]
pub(super) mod tests;
