//! SQL on replicated pages: the engine, standing on the log and the page store.
//!
//! [limbo_core](https://docs.rs/turso_core) is an SQL engine in Rust that reads and writes ordinary SQLite
//! files. This crate is the only one that knows it. It gives the engine two "files":
//!
//! - the database file, a [`PageFile`](ferrolite_pager::PageFile) that only a checkpoint writes to;
//! - the `-wal` file, a [`WalView`](ferrolite_wal::view::WalView), in which each commit of the engine
//!   appears as a list of changed pages, ready to be replicated.
//!
//! # A write
//!
//! 1. A [`Session`] prepares a [`Statement`], learns that it [needs the write lock](Statement::needs_write_lock), and
//!    takes a place in the database's [line](Database::line).
//! 2. With the [`WriteLock`] it [steps](Session::step). The engine commits into the view and goes on; nothing
//!    is durable yet, and nobody was told.
//! 3. [`Session::settle`] hands out the
//!    [transaction's pages](ferrolite_wal::view::TakenTransaction). The caller puts them into the log,
//!    in this order, and answers its client when a quorum has them.
//!
//! # What replicates
//!
//! Pages, not statements. `random()` and `datetime('now')` are run once, on the node that leads. The
//! other nodes need no engine at all to follow: they write the pages that the log says into the same
//! file. A node opens the engine when it becomes the leader, on a file that holds everything committed
//! and an empty view; and it [closes](Database::close) the engine with all that it staged when it no longer
//! leads. So there is one way to undo, which is to forget, and one way to start, after a crash or an
//! election. A node that does not lead and is to answer queries all the same opens its engine in the same way, and
//! gives it the pages of the log, transaction by transaction, with an [`Applier`].
//!
//! # Names
//!
//! The schema has names as they were written, as SQLite has them. Releases up to 0.1 write and look for small letters alone: what one
//! of them drops under a name with capitals leaves its row in the schema, and such a row leads to pages that others use by then. So
//! as long as such a node may lead, new names are [written in small letters](Database::write_small_names), and the database gets
//! those that were written when it is [opened](Database::bring_up_to_date) after that.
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
mod ast;
mod budget;
mod checks;
mod compat;
pub mod convert;
mod database;
mod ddl;
mod deprecated;
mod dialect;
mod engine;
pub mod error;
mod error_messages;
mod foreign_keys;
mod functions;
mod guard;
pub mod import_check;
mod optimizer;
mod page_snapshot;
mod parameters;
mod parser;
mod pragma;
pub mod rows;
mod schema;
mod session;
mod sys;
mod transaction;
mod vacuum;
mod value;
mod workarounds;

pub use apply::{
    Applier, NEWEST_SCHEMA_FORMAT, SCHEMA_COOKIE, SCHEMA_FORMAT, schema_cookie, schema_format,
};
pub use budget::{Exceeded, Host, Limits, Memory, Resources};
pub use database::Database;
#[doc(hidden)]
pub use deprecated::{Copy, Surroundings, foreign};
#[allow(deprecated)]
pub use deprecated::{Ticket, Turn, TurnLine};
pub use dialect::Rewriter;
pub use engine::environment::Environment;
pub use engine::first_page::is_unwritten;
pub use engine::page_caches::Caches;
pub use engine::write_lock::{Waiter, WriteLock, WriteQueue};
pub use error::Error;
pub use guard::commit;
pub use page_snapshot::PageSnapshot;
pub use pragma::{Pragma, Settings, pragma};
pub use session::{Columns, Session, Statement, Step};
pub use value::ValueRef;
