//! SQL on replicated pages: the engine on top of the log and the page store.
//!
//! [limbo_core](https://docs.rs/turso_core) is an SQL engine in Rust that reads and writes ordinary SQLite files. Only
//! this crate and its internal parts, `ferrolite-sql-*`, depend on it. They give the engine two "files":
//!
//! - the database file, a [`PageFile`](ferrolite_pager::PageFile) that only a checkpoint writes to;
//! - the `-wal` file, a [`WalView`](ferrolite_wal::view::WalView), in which each commit of the engine appears as a list
//!   of changed pages, ready to be replicated.
//!
//! # A write
//!
//! 1. A [`Session`] prepares a [`Statement`]. If the statement [needs the write lock](Statement::needs_write_lock), the
//!    caller joins the database's [write queue](Database::write_queue).
//! 2. With the [`WriteLock`] the session [steps](Session::step) the statement. The engine commits into the view and
//!    returns. Nothing is durable yet, and the client has no response.
//! 3. [`Session::settle`] hands out the [transaction's pages](ferrolite_wal::view::TakenTransaction). The caller
//!    appends transactions to the log in this order, and responds to its client when a quorum has stored them.
//!
//! # Replication
//!
//! Pages are replicated, not statements. `random()` and `datetime('now')` run once, on the leader. Followers need no
//! engine: they write the pages from the log to their copy of the file. A node opens the engine when it becomes the
//! leader, with a file that holds everything committed and an empty view. When it loses leadership, it
//! [closes](Database::close) the engine and discards all staged frames. There is thus one way to undo, by discarding,
//! and one way to start, whether after a crash or an election. A follower that serves queries opens its engine in the
//! same way and feeds it the log's transactions through an [`Applier`].
//!
//! # Names
//!
//! The schema stores names as they were written, like SQLite. Earlier releases could store them in lower case; the original
//! names are restored when the database is [migrated](Database::migrate).
//!
//! # Example
//!
//! ```
//! use std::sync::Arc;
//! use ferrolite_sql::{Database, Step, ValueRef};
//! use ferrolite_wal::view::{NoPages, WalView};
//!
//! # fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let dir = tempfile::tempdir()?;
//! # let file = Arc::new(ferrolite_pager::PageFile::open(&dir.path().join("app.sqlite"))?);
//! # let view = Arc::new(WalView::new(4096, 1 << 30, Box::new(NoPages)));
//! let database = Database::open("app", file, view)?;
//! let mut session = database.connect()?;
//! for sql in ["CREATE TABLE t(a)", "INSERT INTO t VALUES (random())"] {
//!     let mut statement = session.prepare(sql)?.ok_or("no statement")?;
//!     session.take_write_lock(database.write_queue().try_take().ok_or("the database is locked")?);
//!     assert_eq!(session.step(&mut statement)?, Step::Done);
//!     session.settle(|transaction| println!("{} pages to replicate", transaction.pages));
//! }
//! let mut statement = session.prepare("SELECT count(*) FROM t")?.ok_or("no statement")?;
//! assert_eq!(session.step(&mut statement)?, Step::Row);
//! assert_eq!(statement.row().next(), Some(ValueRef::Integer(1)));
//! # Ok(())
//! # }
//! ```

mod apply;
pub mod convert;
mod database;
pub mod import_check;
mod page_snapshot;
mod parameters;
mod rewriter;
pub mod rows;
mod session;

pub use crate::apply::{
    Applier, NEWEST_SCHEMA_FORMAT, SCHEMA_COOKIE, SCHEMA_FORMAT, schema_cookie, schema_format,
};
pub use crate::database::Database;
pub use crate::page_snapshot::PageSnapshot;
pub use crate::rewriter::Rewriter;
pub use crate::session::{
    AttachedDatabase, ClientState, Columns, Counters, Recording, Reservation, Session, Slice,
    Statement, Step, parse_decimal,
};
pub use ferrolite_sql_dialect::pragma::{Pragma, Settings, pragma};
pub use ferrolite_sql_functions::application::Functions;
pub use ferrolite_sql_runtime::budget::{
    BorrowedThread, Exceeded, Host, Limits, Memory, Resources,
};
pub use ferrolite_sql_runtime::context::functions::{Accumulator, Function, FunctionKind};
pub use ferrolite_sql_runtime::engine::byte_order::check_engine;
pub use ferrolite_sql_runtime::engine::environment::Environment;
pub use ferrolite_sql_runtime::engine::first_page::is_unwritten;
pub use ferrolite_sql_runtime::engine::page_caches::{Caches, Growth};
pub use ferrolite_sql_runtime::engine::pins::Suspension;
pub use ferrolite_sql_runtime::engine::write_lock::{Waiter, WriteLock, WriteQueue};
pub use ferrolite_sql_runtime::error::{self, Error};
pub use ferrolite_sql_runtime::guard::commit;
pub use ferrolite_sql_runtime::rule::{RuleInfo, RuleKind};
pub use ferrolite_sql_runtime::value::{OwnedValue, ValueRef};
pub use ferrolite_sql_schema::footprint::schema_footprint;
