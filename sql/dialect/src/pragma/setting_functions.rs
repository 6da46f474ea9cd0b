//! Table-valued functions for settings: `SELECT foreign_keys FROM pragma_foreign_keys`.

use std::sync::Arc;

use ferrolite_sql_functions::table_arguments::passing;
use ferrolite_sql_runtime::context::{self, Result, settings};
use limbo_core::schema::Schema;
use limbo_core::{Connection, InternalVirtualTable, InternalVirtualTableCursor, Value};
use parking_lot::RwLock;
use turso_ext::{ConstraintInfo, IndexInfo, OrderByInfo, ResultCode};

use super::catalog::{self, FixedValue};

/// Registers the functions in a schema, in place of the engine's own, which do not know these settings.
pub(super) fn register(schema: &mut Schema) -> Result<()> {
    for (name, column, is) in catalog::shown() {
        schema.register_internal_vtab(SettingTable { name, column, is })?;
    }
    Ok(())
}

#[derive(Debug)]
struct SettingTable {
    name: &'static str,
    column: &'static str,
    /// The fixed value, or `None` for a per-session setting.
    is: Option<FixedValue>,
}

impl InternalVirtualTable for SettingTable {
    fn name(&self) -> String {
        format!("pragma_{}", self.name)
    }

    fn sql(&self) -> String {
        format!("CREATE TABLE x(\"{}\")", self.column)
    }

    fn open(
        &self,
        connection: Arc<Connection>,
    ) -> Result<Arc<RwLock<dyn InternalVirtualTableCursor>>> {
        let value = match self.is {
            Some(is) => is.to_value(&connection),
            None => {
                let client = context::current();
                let set = client.map(|client| client.settings().get(self.name));
                Value::from_i64(set.unwrap_or_else(|| settings::default(self.name)))
            }
        };
        Ok(Arc::new(RwLock::new(One(value))))
    }

    fn best_index(
        &self,
        constraints: &[ConstraintInfo],
        _: &[OrderByInfo],
    ) -> std::result::Result<IndexInfo, ResultCode> {
        Ok(IndexInfo {
            constraint_usages: passing(constraints, &[]),
            ..IndexInfo::default()
        })
    }
}

/// A single row with a single value, or no row for NULL.
struct One(Value);

impl InternalVirtualTableCursor for One {
    fn next(&mut self) -> Result<bool> {
        Ok(false)
    }

    fn rowid(&self) -> i64 {
        1
    }

    fn column(&self, _: usize) -> Result<Value> {
        Ok(self.0.clone())
    }

    fn filter(&mut self, _: &[Value], _: Option<String>, _: i32) -> Result<bool> {
        Ok(!matches!(self.0, Value::Null))
    }
}
