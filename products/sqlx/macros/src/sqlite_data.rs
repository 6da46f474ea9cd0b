//! A driver that only reads the offline data of SQLite's, and expands to Ferrolite's types.
//!
//! sqlx selects a driver by the name in that data, which is a constant of the trait `Database`. The trait demands connections,
//! rows and values too. None can exist.

use std::borrow::{Borrow, Cow};
use std::future::ready;
use std::str::FromStr;
use std::time::Duration;

use log::LevelFilter;
use serde::{Deserialize, Serialize};
use sqlx_core::arguments::Arguments;
use sqlx_core::column::{Column, ColumnIndex, ColumnOrigin};
use sqlx_core::config::drivers;
use sqlx_core::config::macros::PreferredCrates;
use sqlx_core::connection::{ConnectOptions, Connection};
use sqlx_core::database::Database;
use sqlx_core::describe::Describe;
use sqlx_core::encode::Encode;
use sqlx_core::error::BoxDynError;
use sqlx_core::row::Row;
use sqlx_core::sql_str::SqlStr;
use sqlx_core::statement::Statement;
use sqlx_core::transaction::{Transaction, TransactionManager};
use sqlx_core::type_checking::{self, FmtValue, ParamChecking, TypeChecking};
use sqlx_core::types::Type;
use sqlx_core::value::{Value, ValueRef};
use sqlx_core::{Either, Error, Result, Url};
use sqlx_ferrolite_driver::{Ferrolite, FerroliteTypeInfo as TypeInfo};
use sqlx_macros_core::database::DatabaseExt;

#[derive(Debug)]
pub(crate) struct SqliteData;

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct SavedColumn {
    name: String,
    ordinal: usize,
    type_info: TypeInfo,
    #[serde(default)]
    origin: ColumnOrigin,
}

#[derive(Debug, Clone, Copy)]
pub(crate) enum Never {}

#[derive(Default)]
pub(crate) struct NoArguments;

fn no_file() -> Error {
    let message = "DATABASE_URL names an SQLite file; set it to a ferrolite:// URL, or set SQLX_OFFLINE=true to use `.sqlx`";
    Error::Configuration(message.into())
}

impl Database for SqliteData {
    type Connection = Never;
    type TransactionManager = Never;
    type Row = Never;
    type QueryResult = ();
    type Column = SavedColumn;
    type TypeInfo = TypeInfo;
    type Value = Never;
    type ValueRef<'r> = Never;
    type Arguments = NoArguments;
    type ArgumentBuffer = ();
    type Statement = Never;

    const NAME: &'static str = "SQLite";
    const URL_SCHEMES: &'static [&'static str] = &["sqlite"];
}

impl DatabaseExt for SqliteData {
    const DATABASE_PATH: &'static str = Ferrolite::DATABASE_PATH;
    const ROW_PATH: &'static str = Ferrolite::ROW_PATH;

    fn describe_blocking(_: &str, _: &str, _: &drivers::Config) -> Result<Describe<Self>> {
        Err(no_file())
    }
}

type RustType = std::result::Result<&'static str, type_checking::Error>;

impl TypeChecking for SqliteData {
    const PARAM_CHECKING: ParamChecking = Ferrolite::PARAM_CHECKING;

    fn param_type_for_id(id: &TypeInfo, preferred: &PreferredCrates) -> RustType {
        Ferrolite::param_type_for_id(id, preferred)
    }

    fn return_type_for_id(id: &TypeInfo, preferred: &PreferredCrates) -> RustType {
        Ferrolite::return_type_for_id(id, preferred)
    }

    fn get_feature_gate(id: &TypeInfo) -> Option<&'static str> {
        Ferrolite::get_feature_gate(id)
    }

    fn fmt_value_debug(value: &Never) -> FmtValue<'_, Self> {
        match *value {}
    }
}

impl Column for SavedColumn {
    type Database = SqliteData;

    fn ordinal(&self) -> usize {
        self.ordinal
    }

    fn name(&self) -> &str {
        &self.name
    }

    fn type_info(&self) -> &TypeInfo {
        &self.type_info
    }

    fn origin(&self) -> ColumnOrigin {
        self.origin.clone()
    }
}

impl Arguments for NoArguments {
    type Database = SqliteData;

    fn reserve(&mut self, _: usize, _: usize) {}

    fn add<'t, T: Encode<'t, SqliteData> + Type<SqliteData>>(
        &mut self,
        _: T,
    ) -> std::result::Result<(), BoxDynError> {
        Err(no_file().into())
    }

    fn len(&self) -> usize {
        0
    }
}

/// Defines methods that cannot be called, because the first argument has no value.
macro_rules! unreachable_methods {
    ($($($keyword:ident)+ ($this:ident: $receiver:ty $(, $other:ty)*) $(-> $result:ty)?;)*) => {$(
        $($keyword)+($this: $receiver $(, _: $other)*) $(-> $result)? {
            match *Borrow::<Never>::borrow(&$this) {}
        }
    )*};
}

impl Connection for Never {
    type Database = SqliteData;
    type Options = Self;

    fn begin(&mut self) -> impl Future<Output = Result<Transaction<'_, SqliteData>>> + Send + '_ {
        ready(Err(no_file()))
    }

    unreachable_methods! {
        async fn close(self: Self) -> Result<()>;
        async fn close_hard(self: Self) -> Result<()>;
        async fn ping(self: &mut Self) -> Result<()>;
        async fn flush(self: &mut Self) -> Result<()>;
        fn shrink_buffers(self: &mut Self);
        fn should_flush(self: &Self) -> bool;
    }
}

impl FromStr for Never {
    type Err = Error;

    fn from_str(_: &str) -> Result<Self> {
        Err(no_file())
    }
}

impl ConnectOptions for Never {
    type Connection = Self;

    fn from_url(_: &Url) -> Result<Self> {
        Err(no_file())
    }

    unreachable_methods! {
        async fn connect(self: &Self) -> Result<Self>;
        fn log_statements(self: Self, LevelFilter) -> Self;
        fn log_slow_statements(self: Self, LevelFilter, Duration) -> Self;
    }
}

impl TransactionManager for Never {
    type Database = SqliteData;

    unreachable_methods! {
        async fn begin(connection: &mut Self, Option<SqlStr>) -> Result<()>;
        async fn commit(connection: &mut Self) -> Result<()>;
        async fn rollback(connection: &mut Self) -> Result<()>;
        fn start_rollback(connection: &mut Self);
        fn get_transaction_depth(connection: &Self) -> usize;
    }
}

impl Row for Never {
    type Database = SqliteData;

    fn try_get_raw<I: ColumnIndex<Self>>(&self, _: I) -> Result<Self> {
        match *self {}
    }

    unreachable_methods! {
        fn columns(self: &Self) -> &[SavedColumn];
    }
}

impl Value for Never {
    type Database = SqliteData;

    unreachable_methods! {
        fn as_ref(self: &Self) -> Self;
        fn type_info(self: &Self) -> Cow<'_, TypeInfo>;
        fn is_null(self: &Self) -> bool;
    }
}

impl ValueRef<'_> for Never {
    type Database = SqliteData;

    unreachable_methods! {
        fn to_owned(self: &Self) -> Self;
        fn type_info(self: &Self) -> Cow<'_, TypeInfo>;
        fn is_null(self: &Self) -> bool;
    }
}

impl Statement for Never {
    type Database = SqliteData;

    sqlx_core::impl_statement_query!(NoArguments);

    unreachable_methods! {
        fn into_sql(self: Self) -> SqlStr;
        fn sql(self: &Self) -> &SqlStr;
        fn parameters(self: &Self) -> Option<Either<&[TypeInfo], usize>>;
        fn columns(self: &Self) -> &[SavedColumn];
    }
}

sqlx_core::impl_into_arguments_for_arguments!(NoArguments);
