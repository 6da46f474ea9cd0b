//! Rows and their columns.

use std::fmt;
use std::sync::Arc;

use ferrolite_client::Value;
use ferrolite_client::driver::run;
use serde::{Deserialize, Serialize};
use sqlx_core::column::{Column, ColumnIndex};
use sqlx_core::ext::ustr::UStr;
use sqlx_core::row::{Row, debug_row};
use sqlx_core::{Error, HashMap, Result};

use crate::{Ferrolite, FerroliteTypeInfo, FerroliteValueRef};

/// A column of a result.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct FerroliteColumn {
    pub(crate) name: UStr,
    pub(crate) ordinal: usize,
    pub(crate) type_info: FerroliteTypeInfo,
}

impl Column for FerroliteColumn {
    type Database = Ferrolite;

    fn ordinal(&self) -> usize {
        self.ordinal
    }

    fn name(&self) -> &str {
        &self.name
    }

    fn type_info(&self) -> &FerroliteTypeInfo {
        &self.type_info
    }
}

/// The columns that the rows of a result share.
#[derive(Debug, Default)]
pub(crate) struct Header {
    /// The columns as the server has sent them.
    pub(crate) received: Vec<run::Column>,
    pub(crate) columns: Vec<FerroliteColumn>,
    pub(crate) ordinals: Arc<HashMap<UStr, usize>>,
}

impl Header {
    pub(crate) fn new(received: Vec<run::Column>) -> Self {
        let column = |(ordinal, it): (usize, &run::Column)| FerroliteColumn {
            name: UStr::new(&it.name),
            ordinal,
            type_info: FerroliteTypeInfo::declared(&it.declared_type),
        };
        let columns: Vec<_> = received.iter().enumerate().map(column).collect();
        let ordinals = columns.iter().map(|it| (it.name.clone(), it.ordinal));
        Self {
            ordinals: Arc::new(ordinals.collect()),
            received,
            columns,
        }
    }

    pub(crate) fn ordinal(&self, name: &str) -> Result<usize> {
        let found = self.ordinals.get(name).copied();
        found.ok_or_else(|| Error::ColumnNotFound(name.to_owned()))
    }
}

/// A row of a result.
pub struct FerroliteRow {
    pub(crate) header: Arc<Header>,
    pub(crate) values: Vec<Value>,
}

impl Row for FerroliteRow {
    type Database = Ferrolite;

    fn columns(&self) -> &[FerroliteColumn] {
        &self.header.columns
    }

    fn try_get_raw<I: ColumnIndex<Self>>(&self, index: I) -> Result<FerroliteValueRef<'_>> {
        let (index, len) = (index.index(self)?, self.values.len());
        let found = self.values.get(index).zip(self.columns().get(index));
        let (value, column) = found.ok_or(Error::ColumnIndexOutOfBounds { index, len })?;
        let declared = column.type_info;
        Ok(FerroliteValueRef { value, declared })
    }
}

impl ColumnIndex<FerroliteRow> for &str {
    fn index(&self, row: &FerroliteRow) -> Result<usize> {
        row.header.ordinal(self)
    }
}

impl fmt::Debug for FerroliteRow {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        debug_row(self, f)
    }
}
