//! Statement execution on a [session](AnySession), shared by rqlite's API and Hrana.

pub(crate) mod cursor;
pub(crate) mod discard_rows;
pub(crate) mod named_parameters;
pub(crate) mod read_only;
pub(crate) mod retry_guard;
pub(crate) mod script_progress;
pub(crate) mod working_memory;

use std::sync::Arc;

use ferrolite_wire::Value;

use self::discard_rows::DiscardRows;
use crate::access::AccessLevel;
use crate::erased::AnySession;
use crate::node::{Failure, Statement};

impl Statement {
    /// The only statement of `sql`.
    pub(crate) fn single(sql: Arc<str>, parameters: Vec<Value>, extent: AccessLevel) -> Self {
        Self {
            sql,
            at: 0,
            parameters,
            extent,
            alone: true,
        }
    }

    /// A statement of the server's own that returns no rows.
    pub(crate) fn control(sql: &str) -> Self {
        Self::single(sql.into(), Vec::new(), AccessLevel::Writes)
    }
}

/// Runs a statement that returns no rows.
pub(crate) async fn control(session: &mut AnySession, sql: &str) -> Result<(), Failure> {
    let statement = Statement::control(sql);
    session.run(statement, &mut DiscardRows).await.map(drop)
}
