//! INSERT, UPDATE and DELETE on virtual tables.
//!
//! 1. [`statements`] turns each into an INSERT into the table's [stand-in](ferrolite_sql_runtime::virtual_tables::stand_in), also in triggers. The
//!    engine compiles the query, RETURNING and the start of the write transaction as usual.
//! 2. [`rows`] replaces the instructions that would store a row with a [call](calls) of the table's writer. That function
//!    has no name in SQL, so a client cannot call it.
//! 3. [`flushing`] adds calls to the start and the end of the client's program, which flush the writers where needed.

mod calls;
pub mod flushing;
pub mod last_rowid;
pub(crate) mod rows;
pub mod statements;
