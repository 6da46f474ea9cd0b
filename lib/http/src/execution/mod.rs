//! Statement execution on a [session](AnySession), shared by rqlite's API and Hrana.

pub(crate) mod cursor;
pub(crate) mod named_parameters;
pub(crate) mod read_only;
pub(crate) mod retry_guard;
pub(crate) mod script_progress;
pub(crate) mod sql;
pub(crate) mod working_memory;

use crate::failure::Failure;
use crate::node::Statement;
use crate::node::discard_rows::DiscardRows;
use crate::node::erased::AnySession;

/// Runs a statement that returns no rows.
pub(crate) async fn control(session: &mut AnySession, sql: &str) -> Result<(), Failure> {
    let statement = Statement::control(sql);
    session.run(statement, &mut DiscardRows).await.map(drop)
}
