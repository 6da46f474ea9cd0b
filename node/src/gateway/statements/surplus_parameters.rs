//! dqlite 1.18's handling of surplus parameter values, for nodes that [replace it](crate::Options::dqlite_parameters):
//! EXEC ignores them, and QUERY fails with dqlite's error.

use ferrolite_sql_text::{Parameters, statements};
use ferrolite_wire::{ErrorCode, Request};

use crate::gateway::Connection;
use crate::sessions::failure::Failure;

impl Connection {
    /// Removes the values of an EXEC or EXEC_SQL request that no parameter consumes.
    pub(super) fn drop_surplus_values(&mut self, request: &mut Request) -> Result<(), Failure> {
        match request {
            Request::Exec { db, stmt, params } => {
                let prepared = self.database((*db).into())?.statements()?;
                if let Some(count) = prepared.parameter_count(*stmt) {
                    params.truncate(count);
                }
            }
            Request::ExecSql { sql, params, .. } if !params.is_empty() => {
                params.truncate(statements(sql).map(|sql| Parameters::of(sql).count()).sum());
            }
            _ => {}
        }
        Ok(())
    }
}

/// Replaces SQLite's error for surplus values with dqlite's.
pub(super) fn query_failure(failure: Failure) -> Failure {
    match failure.code {
        ErrorCode::RANGE => Failure::new(ErrorCode::ERROR, "bind parameters"),
        _ => failure,
    }
}
