//! The statement with which a dump registers a virtual table, whose shadow tables it creates and fills separately:
//!
//! ```sql
//! PRAGMA writable_schema=ON;
//! INSERT INTO sqlite_schema(type,name,tbl_name,rootpage,sql)VALUES('table','f','f',0,'CREATE VIRTUAL TABLE f USING …');
//! ```
//!
//! It runs as a CREATE VIRTUAL TABLE without shadow tables. The schema table itself stays read-only.

use std::sync::Arc;

use ferrolite_sql_dialect::ddl::Definition;
use ferrolite_sql_dialect::ddl::virtual_tables::Change;
use ferrolite_sql_runtime::context::settings::WRITABLE_SCHEMA;
use ferrolite_sql_runtime::error::Error;
use ferrolite_sql_runtime::guard;
use ferrolite_sql_text::dump;
use ferrolite_sql_text::lexer::Scanner;

use crate::session::{Session, Statement};

impl Session {
    /// Returns the CREATE VIRTUAL TABLE that `sql` registers, if the session allows that.
    pub(super) fn registered_definition(&self, sql: &str) -> Option<String> {
        let is_allowed = self.client.is_on(WRITABLE_SCHEMA);
        is_allowed.then(|| dump::registered_definition(sql))?
    }

    pub(super) fn prepare_registration(
        &self,
        definition: &str,
        sql: &str,
    ) -> Result<Option<Statement>, Error> {
        let change = Change::registration(definition)?;
        Ok(self.prepare_first(definition, false)?.map(|mut statement| {
            statement.findings.definition = Some(Arc::new(Definition::VirtualTable(change)));
            statement.tail = guard::statement_end(Scanner::new(sql));
            statement
        }))
    }
}
