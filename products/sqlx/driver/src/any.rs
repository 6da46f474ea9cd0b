//! The driver behind `AnyConnection`.

use futures_util::future::BoxFuture;
use futures_util::stream::{self, BoxStream};
use futures_util::{FutureExt, StreamExt};
use sqlx_core::any::driver::AnyDriver;
use sqlx_core::any::{
    Any, AnyArguments, AnyColumn, AnyConnectOptions, AnyConnectionBackend, AnyQueryResult, AnyRow,
    AnyStatement, AnyTypeInfo, AnyTypeInfoKind,
};
use sqlx_core::connection::{ConnectOptions, Connection};
use sqlx_core::database::Database;
use sqlx_core::describe::Describe;
use sqlx_core::executor::Executor;
use sqlx_core::migrate::Migrate;
use sqlx_core::query::{Query, query_with};
use sqlx_core::sql_str::SqlStr;
use sqlx_core::transaction::TransactionManager;
use sqlx_core::{Either, Error, Result};

use crate::{
    Ferrolite, FerroliteArguments, FerroliteColumn, FerroliteConnectOptions, FerroliteConnection,
    FerroliteQueryResult, FerroliteRow, FerroliteTransactionManager as Manager, FerroliteTypeInfo,
};

/// The driver for `install_drivers`.
pub const DRIVER: AnyDriver = AnyDriver::with_migrate::<Ferrolite>();

fn query(
    sql: SqlStr,
    is_cached: bool,
    arguments: Option<AnyArguments>,
) -> Result<Query<'static, Ferrolite, FerroliteArguments>> {
    let is_cached = is_cached && arguments.is_some();
    let arguments = arguments.unwrap_or_default().convert_into();
    Ok(query_with(sql, arguments.map_err(Error::Encode)?).persistent(is_cached))
}

fn any_row(row: FerroliteRow) -> Result<AnyRow> {
    AnyRow::map_from(&row, row.header.ordinals.clone())
}

impl AnyConnectionBackend for FerroliteConnection {
    fn name(&self) -> &str {
        Ferrolite::NAME
    }

    fn close(self: Box<Self>) -> BoxFuture<'static, Result<()>> {
        Connection::close(*self).boxed()
    }

    fn close_hard(self: Box<Self>) -> BoxFuture<'static, Result<()>> {
        Connection::close_hard(*self).boxed()
    }

    fn ping(&mut self) -> BoxFuture<'_, Result<()>> {
        Connection::ping(self).boxed()
    }

    fn begin(&mut self, statement: Option<SqlStr>) -> BoxFuture<'_, Result<()>> {
        Manager::begin(self, statement).boxed()
    }

    fn commit(&mut self) -> BoxFuture<'_, Result<()>> {
        Manager::commit(self).boxed()
    }

    fn rollback(&mut self) -> BoxFuture<'_, Result<()>> {
        Manager::rollback(self).boxed()
    }

    fn start_rollback(&mut self) {
        Manager::start_rollback(self);
    }

    fn get_transaction_depth(&self) -> usize {
        Manager::get_transaction_depth(self)
    }

    fn shrink_buffers(&mut self) {}

    fn flush(&mut self) -> BoxFuture<'_, Result<()>> {
        Connection::flush(self).boxed()
    }

    fn should_flush(&self) -> bool {
        Connection::should_flush(self)
    }

    fn as_migrate(&mut self) -> Result<&mut (dyn Migrate + Send + 'static)> {
        Ok(self)
    }

    fn fetch_many(
        &mut self,
        sql: SqlStr,
        is_cached: bool,
        arguments: Option<AnyArguments>,
    ) -> BoxStream<'_, Result<Either<AnyQueryResult, AnyRow>>> {
        let items = match query(sql, is_cached, arguments) {
            Ok(query) => Executor::fetch_many(self, query),
            Err(error) => return stream::iter([Err(error)]).boxed(),
        };
        let converted = items.map(|item| match item? {
            Either::Left(result) => Ok(Either::Left(result.into())),
            Either::Right(row) => any_row(row).map(Either::Right),
        });
        converted.boxed()
    }

    fn fetch_optional(
        &mut self,
        sql: SqlStr,
        is_cached: bool,
        arguments: Option<AnyArguments>,
    ) -> BoxFuture<'_, Result<Option<AnyRow>>> {
        Box::pin(async move {
            let row = Executor::fetch_optional(self, query(sql, is_cached, arguments)?).await?;
            row.map(any_row).transpose()
        })
    }

    fn prepare_with<'c, 'q: 'c>(
        &'c mut self,
        sql: SqlStr,
        _parameters: &[AnyTypeInfo],
    ) -> BoxFuture<'c, Result<AnyStatement>> {
        Box::pin(async move {
            let statement = self.prepare_script(sql).await?;
            let ordinals = statement.header.ordinals.clone();
            AnyStatement::try_from_statement(statement, ordinals)
        })
    }

    fn describe(&mut self, sql: SqlStr) -> BoxFuture<'_, Result<Describe<Any>>> {
        Box::pin(async move { self.describe_script(sql).await?.try_into_any() })
    }
}

impl TryFrom<&FerroliteTypeInfo> for AnyTypeInfo {
    type Error = Error;

    fn try_from(own: &FerroliteTypeInfo) -> Result<Self> {
        use FerroliteTypeInfo as Own;
        let kind = match own {
            Own::Null => AnyTypeInfoKind::Null,
            Own::Int4 => AnyTypeInfoKind::Integer,
            Own::Integer | Own::Bool => AnyTypeInfoKind::BigInt,
            Own::Float => AnyTypeInfoKind::Double,
            Own::Blob => AnyTypeInfoKind::Blob,
            Own::Text | Own::Date | Own::Time | Own::Datetime => AnyTypeInfoKind::Text,
        };
        Ok(Self { kind })
    }
}

impl TryFrom<&FerroliteColumn> for AnyColumn {
    type Error = Error;

    fn try_from(column: &FerroliteColumn) -> Result<Self> {
        Ok(Self {
            ordinal: column.ordinal,
            name: column.name.clone(),
            type_info: (&column.type_info).try_into()?,
        })
    }
}

impl TryFrom<&AnyConnectOptions> for FerroliteConnectOptions {
    type Error = Error;

    fn try_from(any: &AnyConnectOptions) -> Result<Self> {
        let mut options = Self::from_url(&any.database_url)?;
        options.log_settings = any.log_settings.clone();
        Ok(options)
    }
}

impl From<FerroliteQueryResult> for AnyQueryResult {
    fn from(result: FerroliteQueryResult) -> Self {
        Self {
            rows_affected: result.rows_affected(),
            last_insert_id: Some(result.last_insert_rowid()).filter(|id| *id != 0),
        }
    }
}
