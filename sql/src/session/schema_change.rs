//! Runs the statements that change the schema.

use std::sync::atomic::Ordering;

use ferrolite_sql_corrections::compat::instead_of_ddl::Change;
use ferrolite_sql_dialect as dialect;
use ferrolite_sql_dialect::changed_objects;
use ferrolite_sql_dialect::ddl::Definition;
use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_runtime::context::settings;
use ferrolite_sql_runtime::error::Error;
use ferrolite_sql_runtime::virtual_tables;
use ferrolite_sql_schema::schema_rows::begun;

use super::foreign_keys::drop_table::dropped;
use super::{Session, Statement, Step};
use crate::database::SchemaCopies;

impl Session {
    /// Compiles a DROP again. How it runs depends on the triggers that a view has now, or on whether a table is virtual
    /// now, and is decided before the engine could notice a new schema.
    pub(super) fn recompile_drop(&self, statement: &mut Statement) -> Result<(), Error> {
        let findings = &statement.findings;
        let change = findings.triggers.as_ref().map(|it| &it.change);
        let definition = findings.definition.as_deref();
        let drops_view = matches!(change, Some(Change::Drop { .. }))
            || matches!(definition, Some(Definition::Drop { kind: "view", .. }));
        if (drops_view || self.may_drop_virtual_table(statement))
            && let Some(renewed) =
                self.compile(statement.inner.get_sql(), statement.kind, statement.marks)?
        {
            statement.inner = renewed.inner;
            statement.findings = renewed.findings;
            if self.lacks_write_lock(statement) {
                return Err(Error::Busy);
            }
        }
        Ok(())
    }

    fn may_drop_virtual_table(&self, statement: &Statement) -> bool {
        if !statement.may_change_schema()
            || dropped(statement.inner.get_sql(), &self.client).is_none()
        {
            return false;
        }
        self.connection.maybe_update_schema();
        let definition = statement.findings.definition.as_deref();
        matches!(definition, Some(Definition::VirtualTable(_)))
            || virtual_tables::exist(&self.connection)
    }

    /// Between the commit of a schema change and its publication, other sessions load the schema themselves. If the
    /// statement is stopped meanwhile, the engine leaves an empty schema with the current version, and would keep it.
    pub(super) fn discard_unloaded_schema(&self) {
        if self.budget.stop().is_none() || self.has_snapshot() {
            return;
        }
        let schema = self.connection.current_schema();
        // The first is `sqlite_schema`.
        let mut tables = schema.tables(MAIN).filter_map(|table| table.btree());
        if tables.nth(1).is_some() {
            return;
        }
        match self.connection.with_schema_mut(|it| it.schema_version = 0) {
            Ok(()) => self.connection.maybe_update_schema(),
            Err(error) => self.distrust("load the schema", &error),
        }
    }

    /// Runs a CREATE or DROP of a permanent object outside a transaction with [shallow copies](SchemaCopies) of the
    /// schema, if the session has also made the previous change. Returns `None` if it has not run the statement.
    pub(super) fn continue_schema_changes(
        &self,
        statement: &mut Statement,
    ) -> Result<Option<Step>, Error> {
        if statement.findings.changed.is_none()
            || !self.connection.get_auto_commit()
            || !self.has_write_lock()
            || statement.writes_temporary()
            || self.client.is_on(settings::DEFER_FOREIGN_KEYS)
        {
            return Ok(None);
        }
        let version = self.connection.current_schema().schema_version;
        if version != self.last_schema_change.load(Ordering::Relaxed)
            || !SchemaCopies::are_useful(&self.connection.current_schema())
        {
            return Ok(None);
        }
        begun(&self.connection, "BEGIN", || {
            let step = self.change_schema(statement)?;
            dialect::after_change(&self.client)?;
            if self.connection.current_schema().schema_version != version {
                self.database.commit_schema_change(&self.client)?;
            }
            Ok(Some(step))
        })
    }

    /// Runs the statement, together with its [definition](ferrolite_sql_dialect::ddl::Definition) if it has one.
    pub(super) fn change_schema(&self, statement: &mut Statement) -> Result<Step, Error> {
        let definition = statement.findings.definition.clone();
        let mut act = || self.advance_or_reset(statement);
        let step = match &definition {
            Some(it) => it.run(&self.client, |error| self.explain_write(error), act),
            None => act(),
        }?;
        if matches!(definition.as_deref(), Some(Definition::Alter(_))) {
            let version = self.connection.current_schema().schema_version;
            self.last_schema_change.store(version, Ordering::Relaxed);
        }
        Ok(step)
    }

    /// Steps a CREATE or DROP, and records the objects that it changes.
    pub(super) fn advance_recording(&self, statement: &mut Statement) -> Result<Step, Error> {
        let version = self.connection.current_schema().schema_version;
        let before = changed_objects::take(&self.client);
        self.client.clear_schema_caches();
        self.client.release_schema(&self.connection);
        let step = self.advance_engine(statement)?;
        if let (Some(before), Some(names)) = (before, &statement.findings.changed) {
            changed_objects::record(&self.client, before, names);
        }
        let after = self.connection.current_schema().schema_version;
        if after != version {
            self.last_schema_change.store(after, Ordering::Relaxed);
        }
        Ok(step)
    }
}
