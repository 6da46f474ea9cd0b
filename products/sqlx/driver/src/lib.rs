//! Ferrolite's implementation of sqlx's driver traits.
//!
//! A [`FerroliteConnection`] wraps a [driver](ferrolite_client::driver) of the Rust client, which follows the leader and never
//! repeats a statement whose outcome is unknown. Values are stored and converted as by sqlx's driver for SQLite.

mod any;
mod arguments;
mod connection;
mod describe;
mod error;
mod execution;
mod migrate;
mod options;
#[cfg(feature = "query-macros")]
mod query_macros;
mod row;
mod script;
mod statement;
mod testing;
mod transact;
mod transaction;
mod type_checking;
mod type_info;
mod types;
mod value;

pub use ferrolite_client as client;
#[doc(hidden)]
pub use sqlx_core;
use sqlx_core::database::{Database, HasStatementCache};
use sqlx_core::executor::Executor;

pub use self::any::DRIVER;
pub use self::arguments::{ArgumentValue, FerroliteArguments, FerroliteArgumentsBuffer};
pub use self::connection::FerroliteConnection;
pub use self::error::{ErrorExt, FerroliteError};
pub use self::execution::FerroliteQueryResult;
pub use self::options::{
    AutoVacuum, FerroliteConnectOptions, JournalMode, LockingMode, Synchronous,
};
pub use self::row::{FerroliteColumn, FerroliteRow};
pub use self::statement::FerroliteStatement;
pub use self::transact::transact_concurrent;
pub use self::transaction::FerroliteTransactionManager;
pub use self::type_info::FerroliteTypeInfo;
pub use self::value::{FerroliteValue, FerroliteValueRef};

/// The driver.
#[derive(Debug)]
pub struct Ferrolite;

/// A pool of connections to one database.
pub type FerrolitePool = sqlx_core::pool::Pool<Ferrolite>;
/// The settings of a [`FerrolitePool`].
pub type FerrolitePoolOptions = sqlx_core::pool::PoolOptions<Ferrolite>;
/// A transaction or a savepoint.
pub type FerroliteTransaction<'c> = sqlx_core::transaction::Transaction<'c, Ferrolite>;

/// A pool, a connection or a transaction.
pub trait FerroliteExecutor<'c>: Executor<'c, Database = Ferrolite> {}
impl<'c, E: Executor<'c, Database = Ferrolite>> FerroliteExecutor<'c> for E {}

impl Database for Ferrolite {
    type Connection = FerroliteConnection;
    type TransactionManager = FerroliteTransactionManager;
    type Row = FerroliteRow;
    type QueryResult = FerroliteQueryResult;
    type Column = FerroliteColumn;
    type TypeInfo = FerroliteTypeInfo;
    type Value = FerroliteValue;
    type ValueRef<'r> = FerroliteValueRef<'r>;
    type Arguments = FerroliteArguments;
    type ArgumentBuffer = FerroliteArgumentsBuffer;
    type Statement = FerroliteStatement;

    const NAME: &'static str = "Ferrolite";
    const URL_SCHEMES: &'static [&'static str] = &["ferrolite"];
}

impl HasStatementCache for Ferrolite {}

sqlx_core::impl_acquire!(Ferrolite, FerroliteConnection);
sqlx_core::impl_column_index_for_row!(FerroliteRow);
sqlx_core::impl_column_index_for_statement!(FerroliteStatement);
sqlx_core::impl_encode_for_option!(Ferrolite);
sqlx_core::impl_into_arguments_for_arguments!(FerroliteArguments);
