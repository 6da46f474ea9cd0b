//! Prepared statements. The server caches the compiled program, so a statement is only its text and its description.

use std::sync::Arc;

use sqlx_core::column::ColumnIndex;
use sqlx_core::sql_str::SqlStr;
use sqlx_core::statement::Statement;
use sqlx_core::{Either, Result};

use crate::row::Header;
use crate::{Ferrolite, FerroliteArguments, FerroliteColumn, FerroliteTypeInfo};

/// A statement that has been checked. It can run on any connection.
#[derive(Debug, Clone)]
pub struct FerroliteStatement {
    pub(crate) sql: SqlStr,
    pub(crate) parameters: usize,
    pub(crate) header: Arc<Header>,
}

impl Statement for FerroliteStatement {
    type Database = Ferrolite;

    fn into_sql(self) -> SqlStr {
        self.sql
    }

    fn sql(&self) -> &SqlStr {
        &self.sql
    }

    fn parameters(&self) -> Option<Either<&[FerroliteTypeInfo], usize>> {
        Some(Either::Right(self.parameters))
    }

    fn columns(&self) -> &[FerroliteColumn] {
        &self.header.columns
    }

    sqlx_core::impl_statement_query!(FerroliteArguments);
}

impl ColumnIndex<FerroliteStatement> for &str {
    fn index(&self, statement: &FerroliteStatement) -> Result<usize> {
        statement.header.ordinal(self)
    }
}
